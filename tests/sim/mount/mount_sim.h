/* Mounts in a simulation: all of fusefs but the way to the kernel and that to
 * the nodes, which shards_sim.h is at the other end of. The calls are what a
 * program sees of the kernel: they take paths, and look a name up again after
 * ESTALE. Made by simulated threads (thread_sim.h). Errors are those of the
 * system calls, negative. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "common/err.h"

struct file_nodes;
struct mount_sim;

/* Never fails. `n_shards`: as in shards_sim_open() */
struct mount_sim *mount_sim_new(bool leases, uint32_t n_shards);

/* Make the kernel forget its oldest lookup instead of a random one. A change of
 * a forgotten file is not deferred. */
void mount_sim_forget_oldest(struct mount_sim *mount);

/* Unmount. Errors: of fs_disconnect() */
int mount_sim_free(struct mount_sim *mount);

/* The storage nodes, which all mounts share. Borrowed while a mount exists. */
struct file_nodes *mount_sim_nodes(void);

/* Paths begin at this directory from now on, unless with "/". No names are kept
 * here, and looking up a leased directory at its shard writes it back. */
int mount_sim_chdir(struct mount_sim *mount, const char *path);

/* Resolve a path to the stored inode number. */
int mount_sim_find(struct mount_sim *mount,
                   const char *path,
                   uint64_t *ret_ino);

/* open(2) with O_CREAT | O_EXCL, or if `is_new` is false with O_TRUNC; then
 * write(2) in pieces, fsync(2) if wanted, and close(2). */
int mount_sim_write(struct mount_sim *mount,
                    const char *path,
                    bool is_new,
                    bool sync,
                    const uint8_t *data,
                    size_t size);

/* open(2), read(2), fstat(2) and close(2); `data` has room for `*size` bytes,
 * which becomes how many there are. */
int mount_sim_read(struct mount_sim *mount,
                   const char *path,
                   uint8_t *data,
                   size_t *size,
                   struct stat *ret_stat);

int mount_sim_mkdir(struct mount_sim *mount, const char *path);
int mount_sim_link(struct mount_sim *mount,
                   const char *path,
                   const char *new_path);
int mount_sim_remove(struct mount_sim *mount,
                     const char *path,
                     bool is_directory);
int mount_sim_rename(struct mount_sim *mount,
                     const char *path,
                     const char *new_path);
int mount_sim_chmod(struct mount_sim *mount, const char *path, mode_t mode);
int mount_sim_stat(struct mount_sim *mount,
                   const char *path,
                   struct stat *ret_stat);

/* `entry` is called for each name but "." and "..". */
int mount_sim_list(struct mount_sim *mount,
                   const char *path,
                   void (*entry)(void *context, const char *name),
                   void *context);
