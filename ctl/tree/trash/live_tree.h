/* A cache of the live tree by path, which follows no symbolic link. All
 * functions may fail with the errors of inode_call(), described in `msg`. */
#pragma once

#include "cli/tree_command.h"
#include "common/hash_table.h"
#include "common/memory/arena.h"
#include "proto/metadata.pb-c.h"

struct live_node {
    struct hash_link link;
    const char *name;
    struct live_node *parent, *children, *sibling;
    Gabion__Attr attr; /* `ino` 0: absent; `nlink` 0: only `ino` and type */
    bool is_listed;    /* `children` has all that exist */
    bool is_checked;   /* for the tree's user */
};

/* Zero it, and set the first three members, which are borrowed. */
struct live_tree {
    const struct tree_call *call;
    struct errmsg *msg;
    struct arena *arena; /* has the nodes */
    struct live_node root;
    struct hash_table nodes; /* owned */
};

void live_tree_close(struct live_tree *tree);

/* Get the node of an absolute path, also if that does not exist. `lists` reads
 * its whole directory at once. */
MUST_CHECK int live_tree_find(struct live_tree *tree,
                              const char *path,
                              bool lists,
                              struct live_node **ret_node);

/* Complete the attributes of a node that exists. */
MUST_CHECK int live_tree_stat(const struct live_tree *tree,
                              struct live_node *node);

/* Call `visit` for the entries of a directory, without the cache, until it
 * fails. A removed directory has none. */
MUST_CHECK int live_tree_list(const struct tree_call *call,
                              uint64_t directory,
                              int (*visit)(void *context,
                                           uint64_t directory,
                                           const Gabion__DirEntry *entry),
                              void *context,
                              struct errmsg *msg);

/* Look up a name in `ino` or, if it is empty, `ino` itself, without the cache.
 * `*ret_attr` is as in struct live_node. */
MUST_CHECK int live_tree_look_up(const struct tree_call *call,
                                 uint64_t ino,
                                 ProtobufCBinaryData name,
                                 Gabion__Attr *ret_attr,
                                 struct errmsg *msg);
