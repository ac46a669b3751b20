/* IOCTL, for chattr(1) and lsattr(1). The kernel checks the caller's rights,
 * and reads the flags with FS_IOC_FSGETXATTR before it changes them. */
#include <errno.h>
#include <linux/fs.h>
#include <string.h>

#include "common/file_flags.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/ops.h"

#include "client/api/fs_cache.h"
#include "client/api/fs_snapshot.h"

static_assert(FILE_FLAG_IMMUTABLE == FS_IMMUTABLE_FL &&
                  FILE_FLAG_APPEND == FS_APPEND_FL &&
                  FILE_FLAG_NODUMP == FS_NODUMP_FL &&
                  FILE_FLAG_NOATIME == FS_NOATIME_FL,
              "the flags have the values of Linux");

/* On ext4 these have no effect, or concern only its layout on the disk. They
 * are dropped, so that an archive from there can be unpacked. */
constexpr int DROPPED_FLAGS = FS_SECRM_FL | FS_UNRM_FL | FS_COMPR_FL |
                              FS_NOTAIL_FL | FS_TOPDIR_FL | FS_EXTENT_FL |
                              FS_INDEX_FL;

static const struct {
    uint32_t flag;
    uint32_t xflag;
} xflags[] = {
    { FILE_FLAG_IMMUTABLE, FS_XFLAG_IMMUTABLE },
    { FILE_FLAG_APPEND, FS_XFLAG_APPEND },
    { FILE_FLAG_NODUMP, FS_XFLAG_NODUMP },
    { FILE_FLAG_NOATIME, FS_XFLAG_NOATIME },
};

constexpr size_t N_XFLAGS = sizeof xflags / sizeof *xflags;

static void get_flags(fuse_req_t req,
                      struct client *client,
                      uint64_t ino,
                      bool as_xflags)
{
    struct fsxattr reply = { 0 };
    struct fs_attr attr;
    int rc = (fs_is_snapshot(ino) ? fs_snapshot_getattr
                                  : fs_getattr)(client, ino, &attr);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    if (!as_xflags) {
        (void)fuse_reply_ioctl(ops_end(req), 0, &attr.file_flags,
                               sizeof attr.file_flags);
        return;
    }
    for (size_t i = 0; i < N_XFLAGS; i++) {
        reply.fsx_xflags |=
            (attr.file_flags & xflags[i].flag) != 0 ? xflags[i].xflag : 0;
    }
    (void)fuse_reply_ioctl(ops_end(req), 0, &reply, sizeof reply);
}

/* Errors: -ENOTTY another request; -EOPNOTSUPP */
static int decode_flags(unsigned command,
                        const void *input,
                        size_t size,
                        uint32_t *ret_flags)
{
    struct fsxattr wanted;

    if (command == FS_IOC_SETFLAGS && size >= sizeof *ret_flags) {
        memcpy(ret_flags, input, sizeof *ret_flags);
        *ret_flags &= ~(uint32_t)DROPPED_FLAGS;
        return 0;
    }
    if (command != FS_IOC_FSSETXATTR || size < sizeof wanted) {
        return -ENOTTY;
    }
    memcpy(&wanted, input, sizeof wanted);
    *ret_flags = 0;
    for (size_t i = 0; i < N_XFLAGS; i++) {
        *ret_flags |=
            (wanted.fsx_xflags & xflags[i].xflag) != 0 ? xflags[i].flag : 0;
        wanted.fsx_xflags &= ~xflags[i].xflag;
    }
    return (wanted.fsx_xflags | wanted.fsx_extsize | wanted.fsx_projid |
            wanted.fsx_cowextsize) == 0
               ? 0
               : -EOPNOTSUPP;
}

struct flags_request {
    fuse_req_t req;
    uint64_t ino;
    uint32_t flags;
};

static void set_flags(const void *argument)
{
    const struct flags_request *request = argument;
    const struct fs_caller caller =
        ops_identify(ops_begin_caller(request->req));
    int rc = caller.uid == 0 || ops_context(request->req)->checks_chattr
                 ? fs_set_flags(&caller, request->ino, request->flags)
                 : -EPERM;

    /* overlayfs would refuse every change of a lower file with such flags. */
    if (rc == -EOPNOTSUPP && caller_is_copying_up((uint32_t)caller.pid)) {
        rc = 0;
    }
    if (rc != 0) {
        ops_reply_error(request->req, rc);
    } else {
        (void)fuse_reply_ioctl(ops_end(request->req), 0, nullptr, 0);
    }
}

/* Dirty pages of mappings are written back while the file still takes them.
 * The prototype is libfuse's. NOLINTNEXTLINE(readability-function-size) */
void ops_ioctl(fuse_req_t req,
               fuse_ino_t node,
               unsigned command,
               void *,
               struct fuse_file_info *,
               unsigned,
               const void *input,
               size_t input_size,
               size_t)
{
    struct client *client = ops_begin(req);
    struct flags_request request = { .req = req, .ino = ops_ino(client, node) };
    int rc;

    if (command == FS_IOC_GETFLAGS || command == FS_IOC_FSGETXATTR) {
        get_flags(req, client, request.ino, command == FS_IOC_FSGETXATTR);
        return;
    }
    rc = decode_flags(command, input, input_size, &request.flags);
    if (rc != 0 || fs_is_snapshot(request.ino) ||
        ops_context(req)->channel.refuses_changes) {
        ops_reply_error(req, rc != 0 ? rc : -EROFS);
        return;
    }
    ops_leave();
    fs_cache_write_mapped(client, request.ino, set_flags, &request,
                          sizeof request);
}
