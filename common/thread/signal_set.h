/* Sets of signals, from lists of their numbers. */
#pragma once

#include <signal.h>

#define SIGNAL_SET(...) signal_set_of((const int[]){ __VA_ARGS__, 0 }, false)

/* Also block them in this thread, and so in those that it starts later. */
#define SIGNAL_SET_BLOCKED(...) \
    signal_set_of((const int[]){ __VA_ARGS__, 0 }, true)

static inline sigset_t signal_set_of(const int *numbers, bool blocks)
{
    sigset_t set;

    (void)sigemptyset(&set);
    for (; *numbers != 0; numbers++) {
        (void)sigaddset(&set, *numbers);
    }
    if (blocks) {
        (void)pthread_sigmask(SIG_BLOCK, &set, nullptr);
    }
    return set;
}
