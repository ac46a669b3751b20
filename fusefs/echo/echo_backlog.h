/* Changes that wait while a recursive watcher lists a new tree. Later changes
 * of the same inodes and directories wait behind them, and others overtake
 * them. Not thread-safe. */
#pragma once

#include "common/hash_table.h"
#include "fusefs/echo/echo_change.h"

constexpr unsigned ECHO_BACKLOG_MAX = 65536;

/* A zeroed struct is empty. */
struct echo_backlog {
    /* Owned: the changes that wait behind no other. Each owns the next ones. */
    struct echo_waiting *heads TRANSIENT;
    size_t n TRANSIENT;
    struct hash_table inos TRANSIENT; /* that the changes concern */
    int64_t deadline_ms TRANSIENT; /* for all of them, or 0; clock_mono_ms() */
};

bool echo_backlog_has(const struct echo_backlog *backlog, uint64_t ino);

/* Whether the change must not overtake the backlog. */
bool echo_backlog_precedes(const struct echo_backlog *backlog,
                           const struct echo_change *change);

/* Append a copy. Errors: -ENOMEM */
MUST_CHECK int echo_backlog_add(struct echo_backlog *backlog,
                                const struct echo_change *change);

/* Borrow a change that waits behind no other: one that need not wait for a
 * watcher either, or NULL; any one, of a backlog that is not empty. */
const struct echo_change *echo_backlog_find_due(
    const struct echo_backlog *backlog,
    struct echo_listings *listings);
const struct echo_change *echo_backlog_first(
    const struct echo_backlog *backlog);

/* Remove such a change. */
void echo_backlog_remove(struct echo_backlog *backlog,
                         const struct echo_change *change);

void echo_backlog_close(struct echo_backlog *backlog);
