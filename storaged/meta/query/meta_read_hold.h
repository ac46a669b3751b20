/* Reads the holds of backups (meta_hold.h). All functions can fail with the
 * errors of SQLite. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

/* A summary of all holds; zeros if there are none. */
struct meta_holds {
    uint64_t stamp;      /* rises whenever the time of a hold is set */
    int64_t left_ms_min; /* 0: a hold has ended and must be swept */
    int64_t left_ms_max;
    uint64_t kept_size; /* as in ShardStatsReply */
    bool has_restore;   /* the hold of a restore has not ended */
};

MUST_CHECK int meta_read_holds(struct meta_reader *reader,
                               struct meta_holds *ret_holds);

/* Whether any of the `n` live objects would be kept if it died now. That is
 * assumed of a borrowed object while any hold lasts. */
MUST_CHECK int meta_read_any_covered(struct meta_reader *reader,
                                     const struct object_id *ids,
                                     size_t n,
                                     bool *ret_any);

/* Whether the object is kept, and of a class above the slowest. Its blocks then
 * belong on slower disks (storaged/meta/jobs/heal_parking.h). */
MUST_CHECK int meta_read_is_parked(struct meta_reader *reader,
                                   const struct object_id *id,
                                   bool *ret_is_parked);

constexpr unsigned META_PARKED_MAX = 64;

/* Zero it, and set `first_death`. The deaths are marks (meta_hold.h). */
struct meta_parked_cursor {
    uint64_t first_death;  /* objects that have died earlier are left out */
    uint64_t latest_death; /* of those that have been passed */
    struct object_id after;
    bool is_done;
};

/* List such objects among the next kept ones, in ascending order. */
MUST_CHECK int meta_read_parked(struct meta_reader *reader,
                                struct meta_parked_cursor *cursor,
                                struct object_id ret_ids[META_PARKED_MAX],
                                size_t *ret_n);

/* Add the figures of holds to `stats`. Unreadable objects that are kept are
 * taken out of its figures of repair, because no file is affected. */
MUST_CHECK int meta_read_hold_stats(struct meta_reader *reader,
                                    Gabion__ShardStatsReply *stats);
