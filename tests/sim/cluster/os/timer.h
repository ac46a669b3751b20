/* Simulated time. It jumps ahead whenever no thread can run. */
#pragma once

#include <stddef.h>
#include <stdint.h>

constexpr int64_t MICROSECOND = 1000;
constexpr int64_t MILLISECOND = 1000000;
constexpr int64_t SECOND = 1000000000;
constexpr int64_t NEVER = INT64_MAX;

struct timer {
    void (*fire)(void *context); /* runs outside any thread, so cannot wait */
    void *context;
    size_t place; /* in the heap; 0: not set */
};

/* The true time since the run began. */
int64_t now_ns(void);

/* Timers for the same time fire in the order in which they were set. */
void timer_set(struct timer *timer, int64_t at_ns);
void timer_cancel(struct timer *timer);

/* Account for computing. No other thread runs meanwhile. */
void time_spend(int64_t ns);

/* For the scheduler: fire the timers that are due; go to the time of the next
 * one, or return false if there is none. */
void timers_fire(void);
bool time_jump(void);
