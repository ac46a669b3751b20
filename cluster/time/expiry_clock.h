/* The clock of whatever deletes by time. It advances by the running time, and
 * its reading never passes the agreed time. If that jumps forward, as after a
 * shutdown or with a wrong date, the jump counts only after
 * EXPIRY_CLOCK_WAIT_MS of running time. Each jump waits on its own, so daily
 * shutdowns delay no earlier one. A stale date, as just after a boot, sets the
 * clock back only after EXPIRY_CLOCK_STALE_MS.
 *
 * The functions are pure. Times are in milliseconds since the epoch. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Messages and the manual call it a day. */
constexpr int64_t EXPIRY_CLOCK_WAIT_MS = 86400000;

/* Jumps count at once while their sum is within this, so that a reboot delays
 * nothing. */
constexpr int64_t EXPIRY_CLOCK_TOLERANCE_MS = 300000;

/* For this much running time, the clock ignores an agreed time that is before
 * it by more than the tolerance. */
constexpr int64_t EXPIRY_CLOCK_STALE_MS = 3600000;

/* A further jump joins the newest one, which then waits again. */
constexpr unsigned EXPIRY_CLOCK_JUMPS_MAX = 16;

struct expiry_clock {
    int64_t time_ms; /* without the jumps; 0: it is not set */
    size_t n_jumps;
    struct expiry_jump {
        int64_t size_ms;
        int64_t left_ms;             /* of running time, until it counts */
    } jumps[EXPIRY_CLOCK_JUMPS_MAX]; /* the oldest first */

    /* These are not stored. */
    bool is_ahead;    /* of an agreed time that it ignores */
    int64_t ahead_ms; /* the running time since that began */
};

/* Let running time pass. A clock that is not set stays so. */
void expiry_clock_run(struct expiry_clock *clock, int64_t elapsed_ms);

/* Note the agreed time, which also sets a new clock. A step back cancels the
 * newest jumps first. */
void expiry_clock_follow(struct expiry_clock *clock, int64_t agreed_ms);

/* Accept that `time_ms` has come, because another node's clock or an
 * administrator has confirmed it. This also sets a new clock. */
void expiry_clock_raise(struct expiry_clock *clock, int64_t time_ms);

/* The time with all jumps that are waiting. */
int64_t expiry_clock_latest_ms(const struct expiry_clock *clock);

/* The time up to which things expire, by the `time_ms` of a clock. It is at
 * most `agreed_ms`. */
int64_t expiry_clock_read(int64_t time_ms, int64_t agreed_ms);

/* The running time since the newest jump that is waiting; INT64_MAX: none is.
 */
int64_t expiry_clock_steady_ms(const struct expiry_clock *clock);
