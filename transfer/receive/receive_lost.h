/* In a received tree, a *placeholder* has the names of each file whose contents
 * are lost. It is a symbolic link to RECEIVE_LOST_TARGET, so later streams can
 * rename and remove it, but no program can read or write it. The root of a tree
 * that may have placeholders has the xattr RECEIVE_LOST_XATTR.
 *
 * Errors: those of tree.h */
#pragma once

#include "transfer/diff/diff.h"
#include "transfer/stream/stream_token.h"

#define RECEIVE_LOST_XATTR  STREAM_TOKEN_XATTR "-lost"
#define RECEIVE_LOST_TARGET "/dev/null/gabion-lost"

/* Zeroed at first, and cleared also after an error. */
struct receive_lost {
    char **paths; /* owned, as each path: "/a/b", from the tree's root */
    size_t n_paths;
    bool is_marked;    /* the root has the xattr */
    bool is_suspected; /* set by the caller: search an unmarked tree too */
};

/* Whether a directory has the xattr, in a snapshot or, with 0, now. */
MUST_CHECK int receive_lost_is_marked(struct meta_client *meta,
                                      struct diff_root root,
                                      bool *ret_is_marked);

/* Find the placeholders in a snapshot or, with 0, in the live tree. This lists
 * all directories, but only if the tree is marked or suspected. */
MUST_CHECK int receive_lost_find(struct meta_client *meta,
                                 struct diff_root root,
                                 struct receive_lost *lost);
void receive_lost_clear(struct receive_lost *lost);

/* Look up their paths in the sender's snapshot, for send_config.resent. The
 * caller frees the array, also after an error. */
MUST_CHECK int receive_lost_resolve(const struct receive_lost *lost,
                                    struct meta_client *meta,
                                    struct diff_root root,
                                    uint64_t **ret_inos,
                                    size_t *ret_n);

/* Return the path of a node whose attributes the restore of the snapshot `goal`
 * has lost, or NULL. The caller frees it. */
MUST_CHECK int receive_lost_attributes(struct meta_client *meta,
                                       uint64_t root,
                                       const char *goal,
                                       char **ret_path);
