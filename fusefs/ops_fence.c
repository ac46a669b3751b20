#include "fusefs/ops_fence.h"

#include <fcntl.h>

#include "fusefs/file_fence.h"

/* End a request that begin() has admitted. */
static void end(struct file *file)
{
    if (file != NULL) {
        file_end_change(file);
        file_put(file);
    }
}

/* Admit a request that changes the inode, or reply with an error and return
 * false. `fi` is its descriptor, or NULL.
 *
 * `*ret_file` has its own reference, because the handle may be released as soon
 * as the request has its reply. It is NULL if the file is not open, and so not
 * locked. */
static bool begin(fuse_req_t req,
                  fuse_ino_t node,
                  const struct fuse_file_info *fi,
                  struct file **ret_file)
{
    struct client *client = ops_context(req)->client;
    const struct handle *handle = fi != NULL ? ops_handle(fi) : NULL;
    uint64_t ino =
        handle != NULL ? inode_number(handle->inode) : ops_ino(client, node);
    struct file *file = file_find(client->files, ino);
    int rc = file != NULL ? file_begin_change(file) : 0;

    if (rc != 0) {
        file_put(file);
    } else if (file != NULL) {
        rc = file_locks_check_change(client->locks, ino,
                                     handle != NULL ? &handle->locks : NULL,
                                     fi != NULL && fi->writepage);
        if (rc != 0) {
            end(file);
        }
    }
    if (rc != 0) {
        ops_reply_error(req, rc);
    }
    *ret_file = file;
    return rc == 0;
}

void ops_fence_open(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    struct file *file = NULL;

    if ((fi->flags & O_TRUNC) == 0 || begin(req, node, NULL, &file)) {
        ops_open(req, node, fi);
        end(file);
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
        end(file);
    }
}

/* Only a truncation is certain to come with the handle of a regular file. */
void ops_fence_setattr(fuse_req_t req,
                       fuse_ino_t node,
                       struct stat *stat,
                       int to_set,
                       struct fuse_file_info *fi)
{
    bool is_truncation = (to_set & FUSE_SET_ATTR_SIZE) != 0;
    struct file *file;

    if (begin(req, node, is_truncation ? fi : NULL, &file)) {
        ops_setattr(req, node, stat, to_set, fi);
        end(file);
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
        end(file);
    }
}

void ops_fence_removexattr(fuse_req_t req, fuse_ino_t node, const char *name)
{
    struct file *file;

    if (begin(req, node, NULL, &file)) {
        ops_removexattr(req, node, name);
        end(file);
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
        end(file);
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
        end(file);
    }
}
