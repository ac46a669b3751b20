/* Requests for extended attributes, including those to flush and to upgrade. */
#include <errno.h>
#include <inttypes.h>
#include <linux/limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/config.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/echo_gate.h"
#include "fusefs/ops/flush_request.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/place_request.h"
#include "fusefs/ops/upgrade_request.h"

#include "client/api/mount_overlap.h"
#include "client/api/options_request.h"

#define ROOT_PREFIX "trusted."

/* The kernel passes on a name with ROOT_PREFIX only for a caller with
 * CAP_SYS_ADMIN, which /proc cannot show for overlayfs or io_uring. */
static struct fs_caller begin_with_name(fuse_req_t req, const char *name)
{
    struct fs_caller caller = ops_begin_caller(req);

    if (caller.uid == FS_UNKNOWN_ID &&
        strncmp(name, ROOT_PREFIX, strlen(ROOT_PREFIX)) == 0) {
        caller.uid = 0;
    }
    return caller;
}

static void reply_changed(fuse_req_t req, uint64_t ino, int rc)
{
    echo_gate_note_own(ino, nullptr);
    ops_reply_error(req, rc);
}

void ops_setxattr(fuse_req_t req,
                  fuse_ino_t node,
                  const char *name,
                  const char *value,
                  size_t size,
                  int flags)
{
    const struct fs_caller caller = begin_with_name(req, name);
    uint64_t ino = ops_ino(caller.client, node);

    reply_changed(req, ino,
                  fs_is_snapshot(ino)
                      ? -EROFS
                      : fs_setxattr(&caller, ino, name, value, size, flags));
}

void ops_removexattr(fuse_req_t req, fuse_ino_t node, const char *name)
{
    const struct fs_caller caller = ops_begin_caller(req);
    uint64_t ino = ops_ino(caller.client, node);

    reply_changed(req, ino,
                  fs_is_snapshot(ino) ? -EROFS
                                      : fs_removexattr(&caller, ino, name));
}

/* Reply with the error `rc`; with the length if `size` is 0; or with the value.
 */
static void reply_value(fuse_req_t req,
                        int rc,
                        const char *value,
                        size_t length,
                        size_t size)
{
    if (rc != 0) {
        ops_reply_error(req, rc);
    } else if (size == 0) {
        (void)fuse_reply_xattr(ops_end(req), length);
    } else if (length > size) {
        ops_reply_error(req, -ERANGE);
    } else {
        (void)fuse_reply_buf(ops_end(req), value, length);
    }
}

/* The kernel may not pass on syncfs(2), and reports umount(2) too late. */
static void flush_for_unmount(fuse_req_t req, size_t size)
{
    struct ops_context *ops = ops_context(req);
    struct errmsg text = { "" };
    int rc = ops_make_durable(ops, &text);

    if (rc != 0) {
        ops->refuse_unmount(ops->channel.context, rc);
    } else {
        struct stat namespace = { 0 };

        ops->expect_unmount(ops->channel.context);
        (void)stat("/proc/self/ns/pid", &namespace);
        errmsg_set(&text, FLUSH_REPLY_FORMAT, (int)getpid(),
                   (unsigned long long)namespace.st_ino);
    }
    reply_value(req, 0, text.text, strlen(text.text), size);
}

/* A query of the value's size has no effect. */
static void upgrade(fuse_req_t req, uid_t uid, const char *rest, size_t size)
{
    const struct ops_context *ops = ops_context(req);
    uint64_t fd = 0;

    if (uid != 0 && uid != geteuid()) {
        ops_reply_error(req, -EPERM);
    } else if (*rest != '\0' &&
               (*rest != '.' ||
                config_parse_uint(rest + 1, 0, INT_MAX, &fd) != 0)) {
        ops_reply_error(req, -ENODATA);
    } else if (size < sizeof(struct errmsg)) {
        reply_value(req, 0, nullptr, sizeof(struct errmsg), size);
    } else {
        ops->upgrade(ops->channel.context, req, *rest != '\0' ? (int)fd : -1);
    }
}

static void describe(fuse_req_t req, size_t size)
{
    const struct ops_context *ops = ops_context(req);
    struct arena arena = { 0 };
    const char *text = ops->describe(ops->channel.context, &arena);

    reply_value(req, 0, text, strlen(text), size);
    arena_close(&arena);
}

static void place(fuse_req_t req, uint64_t top, const char *number, size_t size)
{
    char text[64];
    unsigned depth = 0;
    uint64_t ino;
    int rc = -ENODATA;

    if (!fs_is_snapshot(top) &&
        config_parse_uint(number, 1, INT64_MAX, &ino) == 0) {
        rc = fs_find_depth(ops_context(req)->client, ino, top, &depth);
    }
    (void)snprintf(text, sizeof text, "directory=%" PRIu64 "\ndepth=%d\n", top,
                   rc == 0 ? (int)depth : -1);
    reply_value(req, rc == -ENOENT || rc == -ENOTDIR ? 0 : rc, text,
                strlen(text), size);
}

void ops_getxattr(fuse_req_t req,
                  fuse_ino_t node,
                  const char *name,
                  size_t size)
{
    const struct fs_caller caller = begin_with_name(req, name);
    uint64_t ino = ops_ino(caller.client, node);
    char value[XATTR_SIZE_MAX];
    size_t length = 0;
    int rc;

    if (strncmp(name, UPGRADE_REQUEST_XATTR, strlen(UPGRADE_REQUEST_XATTR)) ==
        0) {
        upgrade(req, ops_identify(caller).uid,
                name + strlen(UPGRADE_REQUEST_XATTR), size);
        return;
    }
    if (strcmp(name, OPTIONS_REQUEST_XATTR) == 0) {
        describe(req, size);
        return;
    }
    if (strncmp(name, PLACE_REQUEST_XATTR, strlen(PLACE_REQUEST_XATTR)) == 0) {
        place(req, ino, name + strlen(PLACE_REQUEST_XATTR), size);
        return;
    }
    if (strcmp(name, FLUSH_REQUEST_XATTR) == 0) {
        flush_for_unmount(req, size);
        return;
    }
    rc = fs_is_snapshot(ino)
             ? fs_snapshot_getxattr(&caller, ino, name, value, &length)
             : fs_getxattr(&caller, ino, name, value,
                           size < sizeof value ? size : sizeof value, &length);
    reply_value(req, rc, value, length, size);
}

/* fs_caller.identify. overlayfs copies a file with the rights of the user who
 * has mounted it. In another user namespace that need not be root, and the copy
 * would fail on a name that it cannot read. */
static struct fs_caller identify_lister(struct fs_caller caller)
{
    uint32_t thread = (uint32_t)caller.pid;

    caller = ops_identify(caller);
    if (caller.uid != 0 && caller_shares_user_namespace(thread) &&
        caller_is_copying_up(thread)) {
        caller.uid = 0;
    }
    return caller;
}

static struct fs_caller begin_listing(fuse_req_t req)
{
    struct fs_caller caller = ops_begin_caller(req);

    caller.identify = identify_lister;
    return caller;
}

void ops_listxattr(fuse_req_t req, fuse_ino_t node, size_t size)
{
    const struct fs_caller caller = begin_listing(req);
    uint64_t ino = ops_ino(caller.client, node);
    char list[XATTR_LIST_MAX];
    size_t length = 0;
    int rc =
        fs_is_snapshot(ino)
            ? fs_snapshot_getxattr(&caller, ino, nullptr, list, &length)
            : fs_listxattr(&caller, ino, list,
                           size < sizeof list ? size : sizeof list, &length);

    reply_value(req, rc, list, length, size);
}
