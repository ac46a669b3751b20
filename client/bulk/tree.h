/* The part of a snapshot's tree that is known so far. It grows downwards by
 * listing directories, and upwards by locating inodes. Not thread-safe.
 *
 * Errors: -ENOMEM; -ESTALE the snapshot has been deleted; those of
 * bulk.h */
#pragma once

#include "common/hash_table.h"

#include "client/bulk/bulk.h"

struct tree_name {
    struct tree_name *next TRANSIENT;   /* owned: another name of the inode */
    struct tree_node *parent TRANSIENT; /* borrowed */
    char text[] TRANSIENT;
};

enum tree_place {
    TREE_UNKNOWN, /* until tree_locate() */
    TREE_INSIDE,  /* the root, or has a name below it */
    TREE_OUTSIDE, /* is elsewhere, or does not exist */
};

struct tree_node {
    struct hash_link link;
    uint64_t ino TRANSIENT;
    /* Owned: the known ones below the root. */
    struct tree_name *names TRANSIENT;
    uint32_t depth TRANSIENT; /* of a directory; the root has 0 */
    enum tree_place place TRANSIENT;
};

struct tree {
    struct meta_client *meta; /* borrowed */
    uint64_t snapshot;
    struct tree_node *root;    /* borrowed from `nodes` */
    struct hash_table nodes;   /* owned, by inode number */
    struct tree_node **wanted; /* owned array: for tree_locate() */
    size_t n_wanted;
    bool is_complete; /* all names are known */
};

/* The caller closes the tree also after an error. */
MUST_CHECK int tree_init(struct tree *tree,
                         struct meta_client *meta,
                         uint64_t snapshot,
                         uint64_t root);
void tree_close(struct tree *tree);

/* The node of an inode that is known to be inside the tree, or NULL. */
struct tree_node *tree_find(const struct tree *tree, uint64_t ino);

/* Get the node of an inode. A new one awaits the next tree_locate(). */
MUST_CHECK int tree_want(struct tree *tree,
                         uint64_t ino,
                         struct tree_node **ret_node);

/* Find the place and all names of each node whose place is unknown. This takes
 * two rounds of RPCs for each level of the tree. Defined in tree_locate.c. */
MUST_CHECK int tree_locate(struct tree *tree);

/* A directory entry. All is borrowed. */
struct tree_entry {
    struct tree_node *parent;
    ProtobufCBinaryData name;
    uint64_t ino;
    uint32_t type;
};

/* Give a name to a node, unless it has that name. The place stays. */
MUST_CHECK int tree_add_name(struct tree_node *node,
                             struct tree_node *parent,
                             ProtobufCBinaryData text,
                             const struct tree_name **ret_name);

/* Record an entry of a directory that is inside the tree. */
MUST_CHECK int tree_add(struct tree *tree,
                        const struct tree_entry *entry,
                        const struct tree_name **ret_name);

/* Pass all entries of `n` directories to `visit`, one call at a time. */
typedef int tree_visit_cb(void *context, const struct tree_entry *entry);
MUST_CHECK int tree_list(const struct tree *tree,
                         struct tree_node *const *directories,
                         size_t n,
                         tree_visit_cb *visit,
                         void *context);

/* The path of a name, or with NULL of the root, if the root's path is `root`.
 * The caller frees it. Returns NULL when out of memory. */
char *tree_name_path(const struct tree_name *name, const char *root);
