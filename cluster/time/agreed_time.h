/* The agreed time: the time on which a majority of the nodes' hosts agree
 * (clock_vote.h). Whatever begins a period or issues a certificate uses it, and
 * waits while there is none. Periods end by the expiry clock (expiry_clock.h),
 * which follows it. See docs/design/clocks.md.
 *
 * A worker measures it periodically, and again when the local wall clock has
 * been set. In between it advances with clock_boot_ns(), so the local wall
 * clock has no effect on it. It is exact to about a second, and may go back:
 * by that much, or with a majority of the clocks.
 *
 * Each result also corrects clock_real_ns() for the whole process.
 *
 * Thread-safe. A component that runs without a cluster, as in a test, may pass
 * NULL to the queries, which then use the local clock. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "cluster/map/cluster_map.h"
#include "cluster/time/expiry_clock.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct agreed_time;

struct agreed_time_config {
    struct rpc_client *rpc; /* borrowed */
    uint32_t node;          /* the caller's id; 0: it is a client */

    /* Return a new reference to the newest map. */
    struct cluster_map *(*map)(void *context);
    void *context; /* borrowed, for map */
};

/* Errors: -ENOMEM */
MUST_CHECK int agreed_time_new(const struct agreed_time_config *config,
                               struct agreed_time **ret_time);

/* Start measuring. Errors: -EAGAIN no thread */
MUST_CHECK int agreed_time_start(struct agreed_time *time);

/* Stop measuring. The queries remain usable. */
void agreed_time_stop(struct agreed_time *time);

/* Stops first. NULL is allowed. */
void agreed_time_free(struct agreed_time *time);

/* Get the agreed time in nanoseconds since the epoch. Does not block.
 *
 * Errors: -EAGAIN  The clocks disagree, or too few hosts have replied lately.
 *                  `*ret_ns` is left alone. */
MUST_CHECK int agreed_time_get(struct agreed_time *time, int64_t *ret_ns);

/* The times for deleting, in milliseconds since the epoch. */
struct expiry_time {
    int64_t agreed_ms; /* 0: there is none */
    int64_t begin_ms;  /* of a period: `agreed_ms`, unless that may be stale */
    int64_t due_ms;    /* periods up to it are over; 0 without `agreed_ms` */
    /* The agreed time has not jumped since then, so a period that began later
     * is over by `agreed_ms`. Only for nodes. */
    int64_t steady_since_ms;
};

/* Does not block. */
struct expiry_time agreed_time_get_expiry(struct agreed_time *time);

/* A node's expiry clock, which also runs without an agreed time. */
struct expiry_clock agreed_time_get_clock(struct agreed_time *time);
void agreed_time_set_clock(struct agreed_time *time,
                           const struct expiry_clock *clock);

/* Advance the expiry clock to `time_ms`, but not beyond the agreed time.
 * Errors: -EAGAIN there is none */
MUST_CHECK int agreed_time_confirm(struct agreed_time *time, int64_t time_ms);

/* Whether there is no agreed time because clocks differ, and not merely because
 * hosts are unreachable. */
bool agreed_time_is_disputed(struct agreed_time *time);

/* Measure now, unless that was done in the last second. Blocks for about two
 * seconds if nodes are unresponsive. */
void agreed_time_refresh(struct agreed_time *time);

/* The local wall clock minus the agreed time; 0 while there is none. */
int64_t agreed_time_offset_ms(struct agreed_time *time);

/* Write the metrics to `page` (common/metrics.h). */
void agreed_time_write_metrics(struct agreed_time *time, FILE *page);
