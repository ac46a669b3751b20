/* The healer's work on one batch of objects: locate their blocks, and restore
 * those that are missing from their *home*, the node that the placement assigns
 * to them. Not thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/ec.h"
#include "common/object/placement.h"
#include "storaged/meta/jobs/heal_nodes.h"
#include "storaged/meta/query/meta_read_repair.h"

constexpr unsigned HEAL_BATCH = 256; /* objects per batch */

/* The nodes that a round of queries covers, for each object. */
enum heal_scope {
    HEAL_HOMES,    /* those assigned to its blocks */
    HEAL_SPARES,   /* the rest of its list, if a home lacks its block */
    HEAL_UNLISTED, /* all others, if too few blocks for a rebuild were found */
};

/* Blocks that nodes have for only some stripes of an object. A writer leaves
 * these when nodes fill up or fail during the object, and so does damage. Every
 * stripe may be readable although no node has the same block of all of them. */
struct heal_partial {
    uint32_t holders[EC_BLOCKS_MAX]; /* these nodes */
    uint32_t n_holders;
    uint32_t n_stripes;
    struct heal_stripe {
        uint32_t found; /* as in struct heal_object */
        uint32_t home;
    } stripes[];
};

/* An object of the batch. Bit i of a mask stands for block i of every
 * stripe. */
struct heal_object {
    struct meta_stored_object stored;
    const uint32_t *list; /* borrowed: nodes of its partition */
    uint32_t home;        /* blocks known to be on their home node */
    uint32_t found;       /* blocks present on some node */
    uint32_t no_reply;    /* blocks whose home node has not replied */
    uint32_t wanted;      /* blocks to restore, not attempted yet */
    uint32_t sources[EC_BLOCKS_MAX]; /* a node with block i; 0: none known */
    /* A matching of nodes to blocks: all that the node for block i has. */
    uint32_t matching[EC_BLOCKS_MAX];
    int32_t n_unmatched;   /* blocks in `found` without a node of their own */
    enum heal_scope scope; /* of the last round that included it */
    struct heal_partial *partial; /* owned; NULL: there are none */
    bool is_parked;               /* `list` is that of heal_parking.h */
};

struct heal_work {
    struct heal_nodes *nodes;          /* borrowed */
    uint64_t cluster;                  /* id */
    const struct placement *placement; /* borrowed: of the nodes' map */
    uint64_t layout;                   /* layout fingerprint of that map */
    uint64_t bytes_per_s_max;          /* its repair limit; 0: none */
    bool (*is_stopping)(void *context);
    bool (*should_yield)(void *context); /* more urgent work is waiting */
    /* Whether there is a newer map than that of `layout`. NULL is allowed. */
    bool (*is_outdated)(void *context);
    /* Progress callback: `bytes` of blocks have just been restored. */
    void (*restored)(void *context, uint64_t bytes);
    /* May give objects other lists before they are located. NULL is allowed. */
    int (*choose_lists)(void *context);
    void *context; /* borrowed, for the callbacks */
    struct heal_object objects[HEAL_BATCH];
    uint32_t parked_lists[HEAL_BATCH][PLACEMENT_WIDTH_MAX];
    size_t n;
    enum heal_scope scope;       /* of the current round of queries */
    uint64_t survey;             /* number of the current round of queries */
    int64_t productive_until_ms; /* until then, slow nodes are put off */
    bool has_progressed; /* this heal_work_restore() has restored a block */
};

/* Free what the objects own. The batch remains usable. */
void heal_work_clear(struct heal_work *work);

/* Locate the blocks of the batch's objects, whose `stored` the caller has set.
 * With `sync`, blocks on their home nodes are also made durable. Errors:
 * -ECANCELED; -EAGAIN nodes refuse the layout, which is outdated; those of
 * `choose_lists` */
MUST_CHECK int heal_work_locate(struct heal_work *work, bool sync);

/* Restore the blocks that are missing from their home nodes, as far as the
 * required nodes are up. Slow nodes restore only some of theirs, and none while
 * other nodes have work.
 * Errors: -ECANCELED; -EINTR it has yielded. It does so only after it has
 *         restored a block, so repeated attempts come to an end. */
MUST_CHECK int heal_work_restore(struct heal_work *work);

/* The mask of all blocks of an object. */
uint32_t heal_object_all(const struct heal_object *object);

/* How many more of the blocks that were found or restored may be lost, in the
 * stripe that has the fewest. */
int32_t heal_object_reachable_margin(const struct heal_object *object);

/* Whether a home that has replied lacks a block that can be copied or rebuilt,
 * in any stripe. */
bool heal_object_is_restorable(const struct heal_object *object);

/* The blocks that are only assumed to exist: their homes have not replied, and
 * their writer has stored them. */
uint32_t heal_object_assumed(const struct heal_object *object);

/* The margin to record, in which a node counts once. An assumed block counts as
 * present, unless the recorded margin implies that it is lost. */
int32_t heal_object_margin(const struct heal_object *object);
