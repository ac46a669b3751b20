/* Carries the *rules* of a tree: its directories' quotas and trash rules.
 *
 * Each stream has all of them. The target lists those that it has copied in an
 * xattr of the tree's root, so that only these end with their originals.
 *
 * Errors, which may be described in `msg`: those of bulk.h,
 * usage_client.h and trash_view.h */
#pragma once

#include "cli/tree_command.h"
#include "common/memory/arena.h"
#include "proto/carried.pb-c.h"

#include "client/api/fs.h"

/* All pointers are borrowed. */
struct carry_tree {
    struct client *client;
    uint64_t root;
    const char *path; /* of the root */
    struct arena *arena;
    struct errmsg *msg;
};

/* Set `carried->rule` to the present rules, with the paths of the snapshot. */
MUST_CHECK int carry_rules_read(const struct carry_tree *tree,
                                uint64_t snapshot,
                                Gabion__Carried *carried);

/* Give them to the live tree. A path that leads to no directory is skipped. */
MUST_CHECK int carry_rules_apply(const struct carry_tree *tree,
                                 const Gabion__Carried *carried);
