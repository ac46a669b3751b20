/* Restarting the daemon in place after a fault of its data directory.
 *
 * An orderly stop would wait for threads that hang on the disk. The daemon
 * therefore shuts down its sockets, so that the cluster sees it as down at
 * once, and executes its own program again. It keeps its pid and needs no
 * supervisor. For the stored data this is a crash, which the node tolerates. */
#pragma once

#include <stdint.h>

#include "storaged/health/data_watch.h"

/* What one run of the daemon passes to the next. */
struct restart {
    int64_t delay_ms;      /* before this run could start; 0: it is the first */
    int64_t not_before_ms; /* when that delay ends, by clock_mono_ms() */
    bool is_outage;        /* the disk itself has failed */
};

/* What the previous run has passed. Call before any thread is created. */
struct restart restart_inherit(void);

/* The restart after `fault` at `now_ms`, when this run began with `last`. The
 * delay doubles while sporadic faults keep coming, so that a failing disk ends
 * up down for longer than dead_after. */
struct restart restart_plan(const struct restart *last,
                            enum data_fault fault,
                            int64_t now_ms);

/* Shut down all network sockets of the process. Does not touch the disk. */
void restart_disconnect(void);

/* Execute this program with `argv`. Returns only on failure: a negative errno.
 */
int restart_exec(const struct restart *restart, char *const *argv);
