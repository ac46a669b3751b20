#include "common/thread/ticket_lock.h"

#include "common/thread/lock_guard.h"

void ticket_lock_init(struct ticket_lock *ticket_lock)
{
    *ticket_lock = (struct ticket_lock){ .n_issued = 0 };
    (void)pthread_mutex_init(&ticket_lock->lock, nullptr);
    (void)pthread_cond_init(&ticket_lock->released, nullptr);
}

void ticket_lock_close(struct ticket_lock *ticket_lock)
{
    (void)pthread_cond_destroy(&ticket_lock->released);
    (void)pthread_mutex_destroy(&ticket_lock->lock);
}

void ticket_lock_acquire(struct ticket_lock *ticket_lock)
{
    uint64_t n_before;

    LOCK_GUARD(&ticket_lock->lock);
    n_before = ticket_lock->n_issued++;
    while (ticket_lock->n_released != n_before) {
        (void)pthread_cond_wait(&ticket_lock->released, &ticket_lock->lock);
    }
}

void ticket_lock_release(struct ticket_lock *ticket_lock)
{
    LOCK_GUARD(&ticket_lock->lock);
    ticket_lock->n_released++;
    (void)pthread_cond_broadcast(&ticket_lock->released);
}
