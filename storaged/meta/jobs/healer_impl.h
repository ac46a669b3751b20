/* What healer.c and heal_pass.c share. Only the healer's thread calls these. */
#pragma once

#include "storaged/meta/jobs/heal_inbox.h"
#include "storaged/meta/jobs/heal_margins.h"
#include "storaged/meta/jobs/heal_verify.h"
#include "storaged/meta/jobs/heal_work.h"
#include "storaged/meta/jobs/healer.h"
#include "storaged/meta/jobs/rate_meter.h"

/* The time between passes while the layout is unchanged. */
constexpr int64_t PASS_PERIOD_MS = (int64_t)24 * 3600 * 1000;

struct healer {
    struct shard_job job;
    struct cluster_map *map;  /* counted: the map of `nodes` */
    struct heal_nodes *nodes; /* owned */
    struct worker *listener;  /* borrowed; may be NULL */
    struct heal_work work;
    struct heal_verify *verify;   /* owned */
    struct heal_margins *margins; /* owned */
    int64_t next_verify_ms;       /* no pass for unverified nodes before then */
    uint64_t layout;              /* of `map` */
    uint64_t term;                /* of the last step; 0: as a follower */
    size_t n_up;                  /* nodes that were up at the last check */
    int64_t next_parking_ms;
    uint64_t parked_until;   /* objects that died before this mark are marked */
    int64_t next_pass_ms;    /* if the layout does not change */
    int64_t next_recheck_ms; /* the pass after a return; 0: none is due */
    int64_t recheck_since_ms; /* it scans the objects since then */
    int64_t next_round_ms;    /* after an incomplete round */
    int64_t back_off_ms;      /* the delay before that round */
    int64_t begin_ms;         /* of the rounds since there were marked objects;
                                 0: there are none */
    uint64_t n_repaired;      /* objects; only grows, like n_bytes */
    uint64_t n_bytes;         /* restored */
    uint64_t begin_repaired;  /* n_repaired at begin_ms */
    uint64_t begin_bytes;     /* n_bytes at begin_ms */
    struct rate_meter rate_meter;
    struct heal_inbox inbox;
    struct heal_reports urgent; /* assessed, but not yet repaired */

    /* Guarded by the job's lock. */
    bool is_pass_requested; /* a pass is to begin now */
    bool is_passing;        /* a pass is in progress */
    uint64_t n_passes;      /* completed */
};

/* Whether the newest map has a different layout, or a further dead node. */
bool healer_is_outdated(const struct healer *healer);

/* Have the objects since `since_ms` scanned in `delay_ms` at the latest. */
void healer_schedule_recheck(struct healer *healer,
                             int64_t since_ms,
                             int64_t delay_ms);

/* Returns whether an unverified node has appeared. */
bool healer_poll_nodes(struct healer *healer);

/* Repair the objects with new damage, until further reports arrive. A round
 * follows, for any that remain. */
int healer_heal_reported(struct healer *healer);

/* Run a pass if one is due. */
int heal_pass_run_due(struct healer *healer);
