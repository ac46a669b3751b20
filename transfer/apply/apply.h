/* Makes a live tree that equals the source of a diff equal to its goal, with
 * ordinary ops. Kept inodes keep their numbers, and file data is shared.
 *
 * This is not atomic. At every moment the tree is a valid one that contains all
 * kept inodes, so a new diff from that state completes the work. A new file
 * gets its name when it is complete, and a rollback changes the bytes of a kept
 * one in one step. */
#pragma once

#include "cli/tree_command.h"
#include "cluster/meta/property_table.h"

#include "client/api/fs.h"
#include "transfer/diff/diff.h"
#include "transfer/stream/stream.h"

/* All pointers are borrowed. */
struct apply_config {
    struct client *client; /* without leases */
    struct diff *diff;
    enum property_operation operation;
    /* The live inode that takes the place of the goal's root. If that is 0, the
     * tree is built in `parent`, and gets `name` when it is complete. */
    uint64_t root;
    uint64_t parent;
    const char *name;
    bool makes_volume;     /* of a new root, even if the goal's is none */
    const char *temporary; /* start of temporary names: KIND-UNIQUE */
    const char *path;      /* of the root, for messages */
    FILE *problems;        /* NULL: the first one is an error, with `msg` */
    struct errmsg *msg;
    struct progress *progress; /* may be NULL */
    bool keeps_token;          /* as in struct properties_target */
    /* A name that object lock keeps is no problem, but a *leftover*. So is a
     * directory with one. A plan *adopts* the leftovers that it would create.
     */
    bool has_leftovers;
    /* A stream follows, which may create any removed directory again. */
    bool is_refilled;
    /* If the goal is not a snapshot, this describes its new inodes, by the
     * sequence in their numbers. Only names are applied then. */
    const struct stream_plan *plan;
    /* For a rollback, the command with its `rpc`, and otherwise NULL. No
     * directory is then replaced needlessly. */
    const struct tree_call *rollback;
};

struct apply_totals {
    uint64_t cloned_size;
    uint64_t copied_size; /* data cannot be shared between realms */
    uint64_t n_problems;
    int64_t n_leftovers; /* new ones minus adopted ones */
    /* Inodes in which the property differs from the goal, by its rule. */
    uint64_t n_kept[PROPERTIES];
    uint64_t n_buckets; /* that have got the settings of the goal */
};

/* A change that a shard refuses, because a file is retained or protected, or
 * another client has interfered, is a *problem*. It is printed, and the work
 * continues. Errors: -EXDEV a rollback has changed nothing, and needs
 * diff_keep_nothing(); -ESTALE a snapshot has been deleted; those of op_queue.h
 */
MUST_CHECK int apply_diff(const struct apply_config *config,
                          struct apply_totals *ret_totals);
