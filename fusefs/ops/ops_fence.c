#include "fusefs/ops/ops_fence.h"

#include <fcntl.h>

#include "client/file/file_fence.h"
#include "client/inode/inode_pages.h"

void ops_fence_end(struct file *file)
{
    if (file != NULL) {
        file_end_change(file);
        file_put(file);
    }
}

static int check_locks(struct client *client,
                       uint64_t ino,
                       const struct fuse_file_info *fi)
{
    const struct file_lock_holder *holder =
        fi != NULL ? &ops_handle(fi)->locks : NULL;
    int rc = holder != NULL ? file_locks_check(client->locks, ino, holder) : 0;

    return rc != 0 ? rc
                   : file_locks_check_change(client->locks, ino, holder,
                                             fi != NULL && fi->writepage);
}

bool ops_fence_begin(fuse_req_t req,
                     uint64_t ino,
                     const struct fuse_file_info *fi,
                     struct file **ret_file)
{
    struct client *client = ops_begin(req);
    struct file *file = file_find(client->files, ino);
    int rc = file != NULL ? file_begin_change(file) : 0;

    if (rc != 0) {
        file_put(file);
    } else if (file != NULL) {
        rc = check_locks(client, ino, fi);
        if (rc != 0) {
            ops_fence_end(file);
        }
    }
    if (rc == 0) {
        *ret_file = file;
        return true;
    }
    if (fi != NULL && fi->writepage) {
        /* The kernel keeps a page that it has failed to write. */
        inode_pages_mark_stale(ops_handle(fi)->inode, 0);
    }
    ops_reply_error(req, rc);
    return false;
}

static bool begin(fuse_req_t req,
                  fuse_ino_t node,
                  const struct fuse_file_info *fi,
                  struct file **ret_file)
{
    uint64_t ino = fi != NULL ? inode_number(ops_handle(fi)->inode)
                              : ops_ino(ops_context(req)->client, node);

    return ops_fence_begin(req, ino, fi, ret_file);
}

void ops_fence_open(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    struct file *file = NULL;

    if ((fi->flags & O_TRUNC) == 0 || begin(req, node, NULL, &file)) {
        ops_open(req, node, fi);
        ops_fence_end(file);
    }
}

void ops_fence_write(fuse_req_t req,
                     fuse_ino_t node,
                     const char *data,
                     size_t size,
                     off_t offset,
                     struct fuse_file_info *fi)
{
    struct file *file;

    if (begin(req, node, fi, &file)) {
        ops_write(req, node, data, size, offset, fi);
        ops_fence_end(file);
    }
}

void ops_fence_setxattr(fuse_req_t req,
                        fuse_ino_t node,
                        const char *name,
                        const char *value,
                        size_t size,
                        int flags)
{
    struct file *file;

    if (begin(req, node, NULL, &file)) {
        ops_setxattr(req, node, name, value, size, flags);
        ops_fence_end(file);
    }
}

void ops_fence_removexattr(fuse_req_t req, fuse_ino_t node, const char *name)
{
    struct file *file;

    if (begin(req, node, NULL, &file)) {
        ops_removexattr(req, node, name);
        ops_fence_end(file);
    }
}

void ops_fence_fallocate(fuse_req_t req,
                         fuse_ino_t node,
                         int mode,
                         off_t offset,
                         off_t length,
                         struct fuse_file_info *fi)
{
    struct file *file;

    if (begin(req, node, fi, &file)) {
        ops_fallocate(req, node, mode, offset, length, fi);
        ops_fence_end(file);
    }
}

/* The prototype is libfuse's. NOLINTNEXTLINE(readability-function-size) */
void ops_fence_copy_file_range(fuse_req_t req,
                               fuse_ino_t node_in,
                               off_t offset_in,
                               struct fuse_file_info *fi_in,
                               fuse_ino_t node_out,
                               off_t offset_out,
                               struct fuse_file_info *fi_out,
                               size_t length,
                               int flags)
{
    struct file *file;

    if (begin(req, node_out, fi_out, &file)) {
        ops_copy_file_range(req, node_in, offset_in, fi_in, node_out,
                            offset_out, fi_out, length, flags);
        ops_fence_end(file);
    }
}
