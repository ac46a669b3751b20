/* Holding a mutex until the end of a block. */
#pragma once

#include <pthread.h>

/* Lock `mutex`, and unlock it when the enclosing block is left, after any
 * return value has been computed. The mutex must exist until then. Several
 * guards unlock in reverse order. No `goto` may jump past a guard. */
#define LOCK_GUARD(mutex)                                      \
    pthread_mutex_t *const LOCK_GUARD_NAME(__LINE__)           \
        __attribute__((cleanup(lock_guard_release), unused)) = \
            lock_guard_acquire(mutex)

#define LOCK_GUARD_NAME(line)  LOCK_GUARD_PASTE(line)
#define LOCK_GUARD_PASTE(line) lock_guard_##line

static inline pthread_mutex_t *lock_guard_acquire(pthread_mutex_t *mutex)
{
    (void)pthread_mutex_lock(mutex);
    return mutex;
}

static inline void lock_guard_release(pthread_mutex_t *const *mutex)
{
    (void)pthread_mutex_unlock(*mutex);
}
