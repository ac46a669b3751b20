/* Turns at something that one thread at a time may do, in the order in which
 * they ask: nobody waits for longer than the others take once each. A mutex
 * mostly goes to whoever has just had it. Thread-safe, but for init and close.
 */
#pragma once

#include <pthread.h>
#include <stdint.h>

struct turns {
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t passed;
    uint64_t n_asked; /* threads, ever */
    uint64_t n_done;  /* of them */
};

void turns_init(struct turns *turns);
void turns_close(struct turns *turns);

/* Wait for one's turn. */
void turns_take(struct turns *turns);

/* It is the next one's. */
void turns_pass(struct turns *turns);
