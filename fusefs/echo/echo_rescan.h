/* Makes up for missing events, by reporting all that may have changed. No
 * system call raises IN_Q_OVERFLOW. Not thread-safe. */
#pragma once

#include "fusefs/echo/echo_change.h"

constexpr unsigned ECHO_RESCAN_MAX = 64;

/* The directories to scan. */
struct echo_scope {
    uint64_t directories[ECHO_RESCAN_MAX] REBUILT;
    size_t n REBUILT;
    bool is_all REBUILT;
};

/* A zeroed struct is idle. */
struct echo_rescan {
    struct echo_scope wanted SAVED_AS(must_rescan); /* for the next scan */
    struct echo_scope scope TRANSIENT;
    uint64_t *inos TRANSIENT; /* owned: those of the kernel; NULL: no scan */
    size_t n_inos TRANSIENT;
    size_t n_done TRANSIENT;   /* in two passes over `inos` */
    uint64_t offset TRANSIENT; /* in the current directory */
    int64_t next_ms HINT;      /* no step before; clock_mono_ms() */
};

/* Request a scan of one directory, which may be 0 for none. */
void echo_rescan_add(struct echo_rescan *rescan, uint64_t directory);

bool echo_rescan_is_pending(const struct echo_rescan *rescan);
bool echo_rescan_is_due(const struct echo_rescan *rescan);

/* Do a small part of the work that is due. The tree must be attached. */
void echo_rescan_step(struct echo_rescan *rescan, struct echo_changes *changes);

void echo_rescan_close(struct echo_rescan *rescan);
