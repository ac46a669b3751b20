#include "storaged/meta/session/lease_waits.h"

#include <stddef.h>

void lease_waits_add(struct lease_waits *waits,
                     uint64_t waiter,
                     uint64_t holder,
                     int64_t now_ms)
{
    struct lease_wait *slot = &waits->waits[0];
    int64_t since_ms = now_ms;

    for (size_t i = 0; i < LEASE_WAITS_MAX; i++) {
        struct lease_wait *wait = &waits->waits[i];

        if (wait->waiter == waiter && wait->holder == holder) {
            slot = wait;
            since_ms = now_ms < wait->until_ms ? wait->since_ms : now_ms;
            break;
        }
        slot = wait->until_ms < slot->until_ms ? wait : slot;
    }
    *slot =
        (struct lease_wait){ waiter, holder, since_ms, now_ms + LEASE_WAIT_MS };
}

/* Whether a chain of waits leads from one session to the other. */
static bool waits_for(const struct lease_waits *waits,
                      uint64_t from,
                      uint64_t to,
                      int64_t now_ms)
{
    bool is_followed[LEASE_WAITS_MAX] = { false };
    uint64_t reached[1 + LEASE_WAITS_MAX] = { from };
    size_t n_reached = 1;

    for (size_t next = 0; next < n_reached; next++) {
        if (reached[next] == to) {
            return true;
        }
        for (size_t i = 0; i < LEASE_WAITS_MAX; i++) {
            const struct lease_wait *wait = &waits->waits[i];

            if (!is_followed[i] && wait->waiter == reached[next] &&
                now_ms < wait->until_ms) {
                is_followed[i] = true;
                reached[n_reached++] = wait->holder;
            }
        }
    }
    return false;
}

uint64_t lease_waits_break(struct lease_waits *waits,
                           uint64_t waiter,
                           int64_t now_ms)
{
    for (size_t i = 0; i < LEASE_WAITS_MAX; i++) {
        struct lease_wait *wait = &waits->waits[i];

        if (wait->waiter == waiter && now_ms < wait->until_ms &&
            waits_for(waits, wait->holder, waiter, now_ms)) {
            wait->until_ms = 0;
            return wait->holder;
        }
    }
    return 0;
}

uint64_t lease_waits_overdue(const struct lease_waits *waits,
                             uint64_t waiter,
                             int64_t now_ms)
{
    for (size_t i = 0; i < LEASE_WAITS_MAX; i++) {
        const struct lease_wait *wait = &waits->waits[i];

        if (wait->waiter == waiter && now_ms < wait->until_ms &&
            now_ms - wait->since_ms >= LEASE_WAIT_OVERDUE_MS) {
            return wait->holder;
        }
    }
    return 0;
}
