/* Deadlock detection for the leases of files.
 *
 * A mount sends its pending changes in order before it releases a lease. One of
 * them may be blocked by another mount's lease on a file, if that was
 * granted just before a deferred removal or rename arrived. The leader
 * records which session's ops wait for which holder. If the waits form a cycle,
 * it lets one session's ops pass (Op.overrides).
 *
 * A cycle can also span shards, because a mount may have ops of one shard in
 * the queue of another. No leader sees such a cycle, so it is assumed when a
 * wait lasts too long.
 *
 * Zero-initialise. Not thread-safe. */
#pragma once

#include <stdint.h>

/* A blocked op is retried, and so reported again, well within this time. */
constexpr int LEASE_WAIT_MS = 500;

/* Longer than a session outlives its mount, so the holder is alive. */
constexpr int LEASE_WAIT_OVERDUE_MS = 20000;

constexpr unsigned LEASE_WAITS_MAX = 256;

struct lease_waits {
    struct lease_wait {
        uint64_t waiter; /* session */
        uint64_t holder; /* session */
        int64_t since_ms;
        int64_t until_ms;
    } waits[LEASE_WAITS_MAX];
};

/* Record that a lease of `holder` has blocked an op of `waiter`. A full table
 * drops its oldest record. */
void lease_waits_add(struct lease_waits *waits,
                     uint64_t waiter,
                     uint64_t holder,
                     int64_t now_ms);

/* If `waiter` waits for a session that directly or indirectly waits for
 * `waiter`, return that session and forget the wait. Otherwise return 0. */
uint64_t lease_waits_break(struct lease_waits *waits,
                           uint64_t waiter,
                           int64_t now_ms);

/* A session for which `waiter` has been waiting for LEASE_WAIT_OVERDUE_MS; 0 if
 * there is none. */
uint64_t lease_waits_overdue(const struct lease_waits *waits,
                             uint64_t waiter,
                             int64_t now_ms);
