/* Copies a directory tree out of the shards into a directory, with modes,
 * owners (when run as root), times, links and extended attributes, and reports
 * what it cannot recover.
 *
 * Directories that are unreachable from the root because a shard is missing go
 * to lost+found, named by their inode numbers. */
#pragma once

#include <stdint.h>
#include <stdio.h>
#include <time.h>

#include "common/err.h"
#include "common/local_tree.h"
#include "common/terminal/progress.h"
#include "storaged/extract/file_data.h"
#include "storaged/extract/ino_paths.h"
#include "storaged/extract/shard_copies.h"

/* Zero-initialise it. The caller sets the first group of members; all of those
 * are borrowed. */
struct tree_copy {
    const struct shard_copies *shards;
    struct file_data data;
    uint64_t
        top; /* with `data.snapshot`: its directory, which acts as the root */
    /* paths like "/a/b": copy only these subtrees; with n_only 0, copy
     * everything */
    char *const *only;
    size_t n_only;
    int to;       /* an empty directory */
    FILE *report; /* receives one line per missing item */
    struct progress *progress;
    uint64_t n_inodes; /* estimated total */

    struct local_tree target; /* writes to `to` */
    bool *found;              /* owned: which paths of `only` exist */
    /* of the root, for futimens(3) after the last change in `to` */
    struct timespec times[2];
    uint32_t root_flags;    /* to be set after those */
    struct hash_table seen; /* owned: directories and hard-linked files */
    uint64_t n_directories, n_files;
    uint64_t bytes;        /* copied */
    uint64_t n_incomplete; /* files with some data missing */
    uint64_t n_missing;    /* names that are missing entirely */
    /* names whose owner, mode, times, flags or extended attributes the target
     * rejected */
    uint64_t n_without_attrs;
};

/* Copy the tree. Data missing from the sources is not an error.
 * Errors, which abort the copy: -ENOSPC, -EIO and others of the target's
 * filesystem; -ENOMEM */
MUST_CHECK int tree_copy_run(struct tree_copy *copy);
void tree_copy_close(struct tree_copy *copy);

/* Whether `path` is one of the paths in `only`, or a descendant or ancestor of
 * one. */
bool tree_copy_is_wanted(char *const *only, size_t n_only, const char *path);
