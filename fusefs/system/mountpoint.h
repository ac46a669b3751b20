/* Validation of the mount point, and lookup of the mount and its device. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/config/mountpoint_line.h"
#include "common/err.h"

/* Check that `path` is a directory that can be mounted on, and that FUSE is
 * available. On success `*ret_path` is its absolute path without symbolic
 * links, owned by the caller. A dead mount there is no error: see
 * mountpoint_is_dead().
 *
 * Errors, with the reason in `msg`:
 *         -ENOENT, -ENOTDIR, -EACCES ...  from resolving the path
 *         -EBUSY      a Gabion filesystem is already mounted there
 *         -ENODEV     /dev/fuse does not exist
 *         -ENOMEM */
MUST_CHECK int mountpoint_check(const char *path,
                                char **ret_path,
                                struct errmsg *msg);

/* Whether a mount at the absolute `path` would hide files. */
bool mountpoint_has_entries(const char *path);

/* Whether the topmost mount at the absolute `path` is a cover. */
bool mountpoint_is_covered(const char *path);

/* Open the directory below all mounts at the absolute `path`, and return its
 * descriptor. Errors: -EPERM no privilege; those of open(2) */
int mountpoint_open_bare(const char *path);

/* The id of the mount that has that directory; 0 if there is none, or if it is
 * one of FUSE, such as another Gabion mount. */
unsigned mountpoint_find_local_parent(const char *path);

/* If `path` is /dev/fd/N, check that N is a mounted FUSE device, and set
 * `*ret_fd` to it. It must have a request, as a new mount has INIT.
 * Errors: described in `msg` */
MUST_CHECK int mountpoint_take_descriptor(const char *path,
                                          int *ret_fd,
                                          struct errmsg *msg);

/* Describe the error that the descriptor `path` has had a client before. */
void mountpoint_explain_used(const char *path, struct errmsg *msg);

/* Run a program with the mount point as its last argument, and return whether
 * it succeeded. A client must not access its own mount: if it were killed
 * meanwhile, it could not exit before replying to itself. */
bool mountpoint_run(const char *program,
                    const char *option,
                    const char *mountpoint);

/* Unmount lazily. Returns whether that has succeeded. */
bool mountpoint_detach(const char *path);

/* Whether the topmost mount at the absolute `path` is a Gabion filesystem or a
 * cover whose process has died. Takes a few seconds if its client does not
 * respond. */
bool mountpoint_is_dead(const char *path);

/* All Gabion mounts, or with `like` those of its filesystem, in the order of
 * the table. The caller frees `*ret_lines`, also after an error. Errors:
 * -ENOMEM; those of the table */
MUST_CHECK int mountpoint_list(const struct mountpoint_line *like,
                               struct mountpoint_line **ret_lines,
                               size_t *ret_n);

static inline bool mountpoint_is_same_filesystem(
    const struct mountpoint_line *a,
    const struct mountpoint_line *b)
{
    return a->device_major == b->device_major &&
           a->device_minor == b->device_minor;
}

/* Whether the mount's path leads to its filesystem. Sends it no request. */
bool mountpoint_is_reachable(const struct mountpoint_line *mount);

/* Whether this process is in the process group of an automounter. Any other
 * process that accesses its mount points waits until they are mounted. */
bool mountpoint_is_automounter(void);

/* Whether mount(8) has started this program. */
bool mountpoint_is_helper(void);

/* Whether a bind mount shows the directory `path`, which is relative to the
 * root of the filesystem of `mount`. */
bool mountpoint_is_bound(const struct mountpoint_line *mount, const char *path);

/* Check that unmounting `mount->path` would remove this mount and nothing else.
 * Updates the path if the mount has been moved. The kernel reuses ids and
 * device numbers, so the result holds only if the filesystem still exists
 * afterwards. Sends no request to the filesystem.
 *
 * Errors: -ENOENT the mount is detached, or hidden by another one
 *         -EBUSY  the path leads to it, but it has other mounts below it
 *         those of the table */
MUST_CHECK int mountpoint_locate(struct mountpoint_line *mount);

/* As mountpoint_locate(), but a hidden mount is no error. It reads only the
 * mount table, so it never makes the mount busy. With `is_shared`, both go over
 * to another mount of the filesystem if this one is detached. */
MUST_CHECK int mountpoint_update(struct mountpoint_line *mount);

/* Give the mount, but not its filesystem, these MOUNT_ATTR_ flags.
 * Errors: those of mount_setattr(2) */
int mountpoint_restrict(const char *path, uint64_t attributes);

/* Mount a filesystem without a mount point, and return a descriptor of its
 * root. It lasts as long as it is in use. `options` is NULL, or has keys and
 * values in turn and ends with NULL. A flag has the value NULL.
 * Errors: -EPERM no privilege; those of fsopen(2) and fsconfig(2) */
MUST_CHECK int mountpoint_open_private(const char *type,
                                       const char *const *options);
