/* Permissions and ownership of the files that a node keeps in its data
 * directory. Other files in it, such as lost+found or an administrator's
 * copies, are ignored. Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* Check that this process has the permissions that a node needs on the
 * directory `data` and its files. The segment files, which are many, are
 * checked only `with_segments`. Missing files and I/O errors are not reported.
 *
 * Errors: -EACCES  `msg` names the first such file, its owner and the remedy */
MUST_CHECK int data_dir_check_access(const char *data,
                                     bool with_segments,
                                     struct errmsg *msg);

/* Give the node's files that root owns to the owner and group of `data`. If
 * root owns `data` itself, the owner and group of its superblock are used. Does
 * nothing unless this process runs as root.
 *
 * Errors, described in `msg`: those of open(2) and chown(2) */
MUST_CHECK int data_dir_restore_owner(const char *data, struct errmsg *msg);

/* Like data_dir_restore_owner(), for the entry `name` that this process has
 * created in `parent`, outside `data`.
 *
 * Errors: -EACCES only root can write to `parent`, as is usual for a mount
 * point without its disk; those of open(2) and chown(2) */
MUST_CHECK int data_dir_give(const char *data,
                             const char *parent,
                             const char *name);

/* The disk space of the node's files, apart from the segments. */
struct data_dir_size {
    uint64_t index; /* the part that block_store_stats.used includes */
    uint64_t others;
};

/* Files that cannot be examined are left out. */
struct data_dir_size data_dir_measure(const char *data);

/* Whether `path` is a readable directory with no entry but lost+found. */
bool data_dir_is_empty(const char *path);
