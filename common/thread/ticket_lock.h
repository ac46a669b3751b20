/* A ticket lock: threads acquire it in the order of their requests, so a thread
 * waits for each other thread at most once. A mutex, in contrast, usually goes
 * to the thread that has just released it. Thread-safe, except for
 * ticket_lock_init() and ticket_lock_close(). */
#pragma once

#include <pthread.h>
#include <stdint.h>

struct ticket_lock {
    pthread_mutex_t lock; /* protects the fields below */
    pthread_cond_t released;
    uint64_t n_issued;   /* tickets issued */
    uint64_t n_released; /* tickets released */
};

void ticket_lock_init(struct ticket_lock *ticket_lock);
void ticket_lock_close(struct ticket_lock *ticket_lock);

/* Acquire the lock. */
void ticket_lock_acquire(struct ticket_lock *ticket_lock);

/* Release the lock to the next thread. */
void ticket_lock_release(struct ticket_lock *ticket_lock);
