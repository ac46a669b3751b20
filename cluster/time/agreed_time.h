/* The agreed time: the time on which a majority of the nodes' hosts agree
 * (clock_vote.h). Whatever deletes by age, ends a lock or issues a certificate
 * uses it, and waits while there is none. See docs/design/clocks.md.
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
