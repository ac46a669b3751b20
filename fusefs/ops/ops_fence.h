/* The FUSE operations that change a file, with lock fencing around them.
 *
 * Each fails with EIO if the file is fenced by a lost lock (lost_locks.c).
 * Otherwise it calls the operation of ops.h that has the same name, bracketed
 * as file_fence.h requires. */
#pragma once

#include "fusefs/ops/ops.h"

/* Admit a request that changes the inode, or reply with an error and return
 * false. `fi` is the request's open regular file, or NULL. An admitted request
 * passes `*ret_file` to ops_fence_end(), which may come after its reply. */
bool ops_fence_begin(fuse_req_t req,
                     uint64_t ino,
                     const struct fuse_file_info *fi,
                     struct file **ret_file);
void ops_fence_end(struct file *file);

/* ops_setattr() may finish on another thread, and calls the above itself. */
__typeof__(ops_open) ops_fence_open;
__typeof__(ops_write) ops_fence_write;
__typeof__(ops_setxattr) ops_fence_setxattr;
__typeof__(ops_removexattr) ops_fence_removexattr;
__typeof__(ops_fallocate) ops_fence_fallocate;
__typeof__(ops_copy_file_range) ops_fence_copy_file_range;
