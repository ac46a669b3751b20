#include "common/thread/turns.h"

void turns_init(struct turns *turns)
{
    *turns = (struct turns){ .n_asked = 0 };
    (void)pthread_mutex_init(&turns->lock, NULL);
    (void)pthread_cond_init(&turns->passed, NULL);
}

void turns_close(struct turns *turns)
{
    (void)pthread_cond_destroy(&turns->passed);
    (void)pthread_mutex_destroy(&turns->lock);
}

void turns_take(struct turns *turns)
{
    uint64_t n_before;

    (void)pthread_mutex_lock(&turns->lock);
    n_before = turns->n_asked++;
    while (turns->n_done != n_before) {
        (void)pthread_cond_wait(&turns->passed, &turns->lock);
    }
    (void)pthread_mutex_unlock(&turns->lock);
}

void turns_pass(struct turns *turns)
{
    (void)pthread_mutex_lock(&turns->lock);
    turns->n_done++;
    (void)pthread_cond_broadcast(&turns->passed);
    (void)pthread_mutex_unlock(&turns->lock);
}
