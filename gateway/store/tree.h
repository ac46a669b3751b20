/* Paths below a directory, and the life of the directories on them.
 *
 * An *implicit* directory exists only for the files below it. A writer creates
 * the missing directories of its path and then its file; if a directory is gone
 * by then, it starts again. A caller that has removed a file, or has failed to
 * create one, prunes the path afterwards. Of several such callers the last one
 * finds the directory empty, so only a killed process leaves one behind. A
 * directory with a property of its own (protection.h) is never pruned.
 *
 * A path consists of valid names with single slashes between them. Symbolic
 * links are not followed. Errors are those of client/api/fs_whole.h. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#include "client/api/fs_whole.h"

constexpr int TREE_DIRECTORY_MODE = 0755;

struct tree {
    struct client *client; /* borrowed */
    uint64_t root;         /* never removed by these functions */
};

/* Find the directory of the last name in `path`. `*ret_name` borrows from
 * `path`. After -ENOENT, its `parent` is the last directory that exists. */
MUST_CHECK int tree_find_parent(struct tree tree,
                                const char *path,
                                struct fs_name *ret_name);

/* Find the deepest directory above the last name in `path`, and the size of its
 * path with the final slash. Both are also set after -ENOENT and -ENOTDIR. */
MUST_CHECK int tree_find_nearest(struct tree tree,
                                 const char *path,
                                 uint64_t *ret_ino,
                                 size_t *ret_size);

/* Get the inode at `path`. A path that ends in a slash names a directory. */
MUST_CHECK int tree_lookup(struct tree tree,
                           const char *path,
                           struct fs_info *ret_info);

/* Get the directory of the last name in `path` or, if that does not exist, the
 * deepest one above it. The result has no annotation, and needs no clearing. */
MUST_CHECK int tree_stat_nearest(struct tree tree,
                                 const char *path,
                                 struct fs_info *ret_info);

/* Get the latest `arrived_ns` of the root and of the directories down to that
 * of the last name in `path`. Costs no RPC if they are cached. */
MUST_CHECK int tree_latest_arrival(struct tree tree,
                                   const char *path,
                                   int64_t *ret_ns);

/* Find the directory named by the first `length` bytes of `path`, and create
 * what is missing, in the slot of its parent.
 * Errors: -ENOENT a directory was removed meanwhile; -ENOTDIR */
MUST_CHECK int tree_make(struct tree tree,
                         const char *path,
                         size_t length,
                         const struct fs_properties *properties,
                         uint64_t *ret_ino);

/* Like tree_find_parent(), and create the missing directories as implicit ones.
 * They get `*slot` or, if `slot` is NULL, the slot of their parent.
 * Errors: those of tree_make() */
MUST_CHECK int tree_make_parent(struct tree tree,
                                const char *path,
                                uid_t uid,
                                gid_t gid,
                                const unsigned *slot,
                                struct fs_name *ret_name);

/* Remove the empty implicit directories above the last name in `path`. A
 * failure is ignored, because it costs no more than an empty directory. */
void tree_prune(struct tree tree, const char *path);

/* Remove a tree of directories, implicit or not, of which none is an object or
 * has a property of its own.
 * Errors: -ENOTEMPTY it is anything else. Nothing has been removed then, unless
 *         the tree has changed during the call. */
MUST_CHECK int tree_remove_unused(struct client *client, struct fs_name name);
