/* Carries a node's expiry clock (cluster/time/expiry_clock.h) over restarts, in
 * the file "clock" of its data directory, and serves ConfirmTime. A save that
 * is lost only delays expiry. */
#pragma once

#include <limits.h>
#include <pthread.h>

#include "cluster/time/agreed_time.h"
#include "common/rpc/rpc_server.h"

/* All members are private. */
struct clock_keeper {
    char dir[PATH_MAX];
    uint64_t cluster;
    struct agreed_time *time; /* borrowed */
    pthread_mutex_t lock;     /* guards the file and what follows */
    int64_t saved_time_ms;    /* of the expiry clock, at the last attempt */
    int64_t saved_at_ms;      /* clock_mono_ms() */
};

/* If `dir` has no clock, as after an upgrade, store one that stands at
 * `known_ms`, a time that the node has reached before. With 0, or after an
 * error, every date is a jump until other nodes confirm it. Call it before a
 * database gets a date. */
void clock_keeper_create(const char *dir, int64_t known_ms);

/* Give the stored clock to `time`, which has not been started. */
void clock_keeper_init(struct clock_keeper *keeper,
                       const char *dir,
                       uint64_t cluster,
                       struct agreed_time *time);

/* Start the clock from the date, because the node has just taken part in
 * forming a cluster. If that was created earlier, start from `created_ms`.
 * Blocks like clock_keeper_save(). */
void clock_keeper_bootstrap(struct clock_keeper *keeper, int64_t created_ms);

void clock_keeper_bind(struct clock_keeper *keeper,
                       struct rpc_bindings *bindings);

/* Store the clock if that is due, or if `is_final`. Call it about every second.
 * Blocks for as long as the disk does. */
void clock_keeper_save(struct clock_keeper *keeper, bool is_final);
