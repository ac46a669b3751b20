/* A live tree that no client can change, because its inodes are sealed (see
 * PinChange). Each function may be interrupted, and repeated after a new walk.
 *
 * Invariant: the ancestors of a sealed directory are sealed, up to the root.
 *
 * Errors: those of tree.h and op_queue.h */
#pragma once

#include "client/bulk/tree.h"

struct client;

struct sealed_inode {
    struct tree_node *node; /* borrowed */
    uint32_t n_links;
    bool is_directory;
    bool is_sealed;
};

struct sealed_tree {
    struct client *client; /* borrowed */
    struct tree tree;
    struct sealed_inode *inodes; /* owned; each after a parent */
    size_t n_inodes;
    _Atomic uint64_t size; /* of the files' data */
};

/* Read the sealed part of a tree, which with `seals` becomes all of it. The
 * caller closes the tree also after an error.
 * Errors: also -EPERM an inode is retained or pinned */
MUST_CHECK int sealed_tree_walk(struct sealed_tree *sealed,
                                struct client *client,
                                uint64_t root,
                                bool seals);
void sealed_tree_close(struct sealed_tree *sealed);

/* Whether the inode also has a name outside the tree. */
bool sealed_tree_is_shared(const struct sealed_inode *inode);

MUST_CHECK int sealed_tree_unseal(const struct sealed_tree *sealed);

/* Exchange the root, which is `name` in `parent`, with the entry `other`. */
MUST_CHECK int sealed_tree_exchange(const struct sealed_tree *sealed,
                                    uint64_t parent,
                                    const char *name,
                                    const char *other);

/* Remove the tree, whose root is `name` in `parent`. Shared inodes remain,
 * without their seals. */
MUST_CHECK int sealed_tree_remove(const struct sealed_tree *sealed,
                                  uint64_t parent,
                                  const char *name);
