/* The state of the thread that made a system call, as /proc shows it.
 * Thread-safe; does not wait for that call. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum caller_state {
    CALLER_UNKNOWN, /* gone, or not visible from this pid namespace */
    CALLER_RUNNING, /* continues when its call returns */
    CALLER_EXITING, /* has called exit(2) and is closing its files */
    CALLER_KILLED,  /* a signal is ending it, or will when its call returns */
};

/* `tid` is a thread id in this process's pid namespace, as FUSE reports it: 0
 * for a thread outside that namespace. */
enum caller_state caller_state(uint32_t tid);

/* Whether the thread is known to be in sync(2). */
bool caller_is_in_sync(uint32_t tid);
