/* Threads that take turns, by a seed: a program that runs under it is replayed
 * exactly, whatever its threads do to each other. One runs at a time; it may
 * lose its turn where it locks a mutex, and does where it waits. Time stands
 * still while anybody can run, but for microseconds, and then jumps to what the
 * first one waits for.
 *
 * The test is linked with --wrap for the functions that `thread_sim` lists in
 * meson.build. To the system there is one thread: thread-local variables are
 * shared. */
#pragma once

#include <stdint.h>

/* The calling thread becomes the first one. `eagerness`: of 1024 locks so many
 * cost the turn. */
void thread_sim_begin(uint64_t seed, unsigned eagerness);

/* All other threads have been joined. */
void thread_sim_end(void);

/* Nanoseconds since an unknown moment, as all clocks say. */
int64_t thread_sim_now_ns(void);

/* Give up the turn for so long. */
void thread_sim_sleep_ms(int64_t ms);

/* From a call with true to one with false locks do not cost the turn. */
void thread_sim_stay(bool stays);

/* A number below `n`, which is not 0, by the seed. */
uint64_t thread_sim_random(uint64_t n);
