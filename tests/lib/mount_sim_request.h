/* Requests to a simulated mount, for tests that call ops_table themselves to
 * work on open files. */
#pragma once

#include "fusefs/ops/ops.h"
#include "tests/sim/mount/mount_sim.h"

#include "client/fs/fs_impl.h"

/* A request, and what its reply brings. */
struct fuse_req {
    struct ops_context *context; /* borrowed */
    struct fuse_ctx caller;
    bool is_replied;
    int error; /* positive */
    struct fuse_entry_param entry;
    struct fuse_file_info file;
    struct stat stat;
    void *data; /* owned */
    size_t size;
};

struct fuse_req mount_sim_begin(struct mount_sim *mount);

/* The request must have its reply. Returns its error, negative. */
int mount_sim_end(struct fuse_req *req);

/* open(2) of an existing file, and the last close(2). */
int mount_sim_open(struct mount_sim *mount,
                   const char *path,
                   int flags,
                   struct fuse_file_info *ret_file);
int mount_sim_close(struct mount_sim *mount, struct fuse_file_info *file);
