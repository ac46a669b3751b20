#include "cluster/time/expiry_clock.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

/* A smaller difference may be an error of the measurement. */
constexpr int JUMP_MS_MIN = 1000;

void expiry_clock_raise(struct expiry_clock *clock, int64_t time_ms)
{
    int64_t gain_ms = MAX(time_ms - clock->time_ms, 0);

    clock->time_ms += gain_ms;
    while (clock->n_jumps > 0 && clock->jumps[0].size_ms <= gain_ms) {
        gain_ms -= clock->jumps[0].size_ms;
        memmove(clock->jumps, clock->jumps + 1,
                --clock->n_jumps * sizeof *clock->jumps);
    }
    if (clock->n_jumps > 0) {
        clock->jumps[0].size_ms -= gain_ms;
    }
}

void expiry_clock_run(struct expiry_clock *clock, int64_t elapsed_ms)
{
    int64_t due_ms = 0;

    assert(elapsed_ms >= 0);
    if (clock->time_ms == 0) {
        return;
    }
    clock->time_ms += elapsed_ms;
    clock->ahead_ms += clock->is_ahead ? elapsed_ms : 0;
    for (size_t i = 0; i < clock->n_jumps; i++) {
        clock->jumps[i].left_ms -= elapsed_ms;
        due_ms += clock->jumps[i].left_ms <= 0 ? clock->jumps[i].size_ms : 0;
    }
    expiry_clock_raise(clock, clock->time_ms + due_ms);
}

static void add_jump(struct expiry_clock *clock, int64_t size_ms)
{
    if (clock->n_jumps == EXPIRY_CLOCK_JUMPS_MAX) {
        size_ms += clock->jumps[--clock->n_jumps].size_ms;
    }
    clock->jumps[clock->n_jumps++] =
        (struct expiry_jump){ size_ms, EXPIRY_CLOCK_WAIT_MS };
}

static void step_back(struct expiry_clock *clock, int64_t size_ms)
{
    while (clock->n_jumps > 0 &&
           clock->jumps[clock->n_jumps - 1].size_ms <= size_ms) {
        size_ms -= clock->jumps[--clock->n_jumps].size_ms;
    }
    if (clock->n_jumps > 0) {
        clock->jumps[clock->n_jumps - 1].size_ms -= size_ms;
    } else {
        clock->time_ms -= size_ms;
    }
}

int64_t expiry_clock_latest_ms(const struct expiry_clock *clock)
{
    int64_t latest_ms = clock->time_ms;

    for (size_t i = 0; i < clock->n_jumps; i++) {
        latest_ms += clock->jumps[i].size_ms;
    }
    return latest_ms;
}

void expiry_clock_follow(struct expiry_clock *clock, int64_t agreed_ms)
{
    int64_t step_ms = agreed_ms - expiry_clock_latest_ms(clock);

    clock->is_ahead = clock->time_ms - agreed_ms > EXPIRY_CLOCK_TOLERANCE_MS &&
                      clock->ahead_ms < EXPIRY_CLOCK_STALE_MS;
    if (clock->is_ahead) {
        return;
    }
    clock->ahead_ms = 0;
    if (clock->time_ms == 0) {
        clock->time_ms = agreed_ms;
    } else if (step_ms >= JUMP_MS_MIN) {
        add_jump(clock, step_ms);
    } else if (step_ms < 0) {
        step_back(clock, -step_ms);
    }
    assert(clock->time_ms <= agreed_ms);
}

int64_t expiry_clock_read(int64_t time_ms, int64_t agreed_ms)
{
    return agreed_ms - time_ms <= EXPIRY_CLOCK_TOLERANCE_MS ? agreed_ms
                                                            : time_ms;
}

int64_t expiry_clock_steady_ms(const struct expiry_clock *clock)
{
    return clock->n_jumps > 0
               ? EXPIRY_CLOCK_WAIT_MS - clock->jumps[clock->n_jumps - 1].left_ms
               : INT64_MAX;
}
