/* Writes a tree into a directory of this machine, for all kinds of extraction.
 *
 * A path is "" for the root, and otherwise has the form "/a/b" and any length.
 * The caller has validated its names, so none is "." or "..". Nothing outside
 * the root is reached, because each system call gets a directory's descriptor
 * and one name, and follows no symbolic link. Each name is created exclusively.
 *
 * A new inode is accessible to its creator only. It gets its attributes after
 * its contents. Errors: -ENOMEM; those of the system calls */
#pragma once

#include "common/local_inode.h"

/* Zero it, and set `root`. */
struct local_tree {
    int root;      /* borrowed */
    char *entered; /* owned: the path of the last directory used, or NULL */
    int dir;       /* owned with `entered` */
    struct local_flags *deferred; /* owned */
    size_t n_deferred;
};

void local_tree_close(struct local_tree *tree);

/* Create an inode with the type in `mode`. `rdev` is for a device, and `target`
 * for a symbolic link. */
MUST_CHECK int local_tree_create(struct local_tree *tree,
                                 const char *path,
                                 mode_t mode,
                                 dev_t rdev,
                                 const char *target);

/* Open a regular file, or create it if it `is_new`. Returns a descriptor, which
 * the caller closes, or an error. */
MUST_CHECK int local_tree_open_file(struct local_tree *tree,
                                    const char *path,
                                    bool is_new);

/* Give the inode at `first` another name. */
MUST_CHECK int local_tree_link(struct local_tree *tree,
                               const char *first,
                               const char *path);

/* `flags` is 0 or AT_REMOVEDIR. */
int local_tree_remove(struct local_tree *tree, const char *path, int flags);

/* Change the last component of a path to a free `name`. Errors: also -EEXIST */
MUST_CHECK int local_tree_rename(struct local_tree *tree,
                                 const char *path,
                                 const char *name);

/* Prepare `inode` for setting the attributes of `path`. It borrows the path,
 * and is valid until the next call. */
MUST_CHECK int local_tree_find(struct local_tree *tree,
                               const char *path,
                               struct local_inode *inode);

/* Note the flags (common/file_flags.h) for a file or directory below the root.
 * They may forbid its further names and entries, so they are set last. */
MUST_CHECK int local_tree_defer_flags(struct local_tree *tree,
                                      const char *path,
                                      uint32_t flags);

/* Set the deferred flags of the paths that still exist. Returns the number of
 * those that have refused them. */
size_t local_tree_set_flags(struct local_tree *tree);

/* For the place of a root: as renameat(2), but it fails with -EEXIST instead of
 * replacing a name. */
MUST_CHECK int local_tree_move(int dir,
                               const char *name,
                               int new_dir,
                               const char *new_name);

/* Returns a descriptor, which the caller closes, or an error. */
MUST_CHECK int local_tree_open_directory(int dir, const char *name);
