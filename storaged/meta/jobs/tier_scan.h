/* Finds the data in hot tiers that is due for its cold tier, and has the
 * rewriter's mover move it (docs/design/tiers.md). Data that has a narrower
 * code than its policy is one more tier, and is always due. So is a *single*
 * copy that only snapshots keep, once its file's policy has redundancy: no
 * command can convert it.
 *
 * A *pass* visits the objects of all hot tiers, so its cost does not grow with
 * the cold data. It keeps no state on disk: a new leader begins a new pass. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "storaged/meta/jobs/extent_mover.h"

/* Of a pass so far. */
struct tier_scan_cost {
    int64_t queries_ns; /* the time that it has spent searching */
    int64_t n_pieces;   /* that it has examined */
};

/* Zero it. All members are private. */
struct tier_scan {
    size_t tier_index;             /* in hot_tiers; then narrow, then single */
    struct object_id after;        /* the objects up to this one are done */
    struct object_id singly_until; /* after a failure, each has its own plan */
    struct meta_piece first;       /* of the last plan */
    int64_t due_ms;                /* of the next step */
    struct tier_scan_cost cost;
    bool has_left_narrow; /* because its move was not admitted */
    int64_t refused_ms;   /* the last pause for a refused copy; 0: none */

    /* Single copies can be many, and mostly stay. They have pauses of their
     * own, which do not delay the other tiers. */
    struct tier_scan_cost singles_cost;
    int64_t singles_due_ms;

    /* By class: the longest time without use of the data that has stayed hot,
     * in this pass and in the previous one. */
    int64_t longest_ns[DISK_CLASSES];
    int64_t longest_before_ns[DISK_CLASSES];
    int64_t
        evicts_ms[DISK_CLASSES]; /* from then on; 0: the class is not full */
};

/* How long ago `time_ns` was. A time far in the future comes from a wrong
 * clock, and gives INT64_MAX. */
int64_t tier_scan_age_ns(int64_t time_ns, int64_t now_ns);

/* Search a portion, and move at most one plan. `plan` is scratch space.
 * Errors: -EALREADY no step is due; those of extent_mover_run(), except -EIO
 * and -EAGAIN */
MUST_CHECK int tier_scan_step(struct tier_scan *scan,
                              const struct cluster_map *map,
                              const struct extent_mover *mover,
                              struct rewrite_plan *plan,
                              int64_t now_ns);
