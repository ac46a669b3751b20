/* The requests of a client of the kind MOUNT_GATEWAY. Paths are absolute, and
 * their directories are looked up one by one. The guarantees and errors are
 * those of client/api/fs_whole.h. -ENOTCONN means that the gateway is not up,
 * or has ended during the request. Any number of threads may call at once. */
#pragma once

#include "tests/sim/cluster/mount/syscall.h"

/* Replace the name by a new file of root with mode 0644, or with
 * `is_exclusive`, fail with -EEXIST if the name exists. */
int gateway_put(struct mount *gateway,
                const char *path,
                const void *data,
                size_t size,
                bool is_exclusive);

/* Read up to `size` bytes from the start of one version of a file, and return
 * their number. Errors: -EISDIR; -EINVAL another type; -ESTALE */
int gateway_get(struct mount *gateway,
                const char *path,
                void *ret_data,
                size_t size);

int gateway_remove(struct mount *gateway, const char *path);
int gateway_mkdir(struct mount *gateway, const char *path); /* mode 0755 */
int gateway_rmdir(struct mount *gateway, const char *path);

/* Sets the mode, owner, size, link count and mtime. */
int gateway_stat(struct mount *gateway,
                 const char *path,
                 struct stat *ret_stat);

/* As sys_list(), but without inode numbers. */
int gateway_list(struct mount *gateway,
                 const char *path,
                 struct sys_entry **ret_entries);

struct client;

/* Call the image's function with this name in the gateway's process. */
typedef int gateway_job(struct client *client, void *argument);
int gateway_run(struct mount *gateway, const char *name, void *argument);
