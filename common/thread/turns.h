/* A ticket lock: threads acquire it in the order of their requests, so a thread
 * waits for each other thread at most once. A mutex, in contrast, usually goes
 * to the thread that has just released it. Thread-safe, except for turns_init()
 * and turns_close(). */
#pragma once

#include <pthread.h>
#include <stdint.h>

struct turns {
    pthread_mutex_t lock; /* protects the fields below */
    pthread_cond_t passed;
    uint64_t n_asked; /* tickets issued */
    uint64_t n_done;  /* tickets released */
};

void turns_init(struct turns *turns);
void turns_close(struct turns *turns);

/* Acquire the lock. */
void turns_take(struct turns *turns);

/* Release the lock to the next thread. */
void turns_pass(struct turns *turns);
