/* Mutexes, condition variables, read-write locks and semaphores. Their state is
 * kept in the C library's types, whose static initializers are all zeros. */
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>

#include "tests/sim/cluster/os/machine.h"
#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/os/thread.h"

struct mutex {
    const struct thread *owner; /* borrowed; NULL: it is free */
    struct wait_queue waiters;
    unsigned depth;
    int type;
};

struct condition {
    struct wait_queue waiters;
    clockid_t clock;
};

/* Of a read-write lock, `n` is the number of readers, or -1 for a writer. */
struct counter {
    struct wait_queue waiters;
    int n;
};

static_assert(sizeof(struct mutex) <= sizeof(pthread_mutex_t) &&
                  sizeof(struct condition) <= sizeof(pthread_cond_t) &&
                  sizeof(struct counter) <= sizeof(pthread_rwlock_t) &&
                  sizeof(struct counter) <= sizeof(sem_t),
              "the state must fit");

REPLACE(pthread_mutex_init);
REPLACE(pthread_mutex_destroy);
REPLACE(pthread_mutex_lock);
REPLACE(pthread_mutex_trylock);
REPLACE(pthread_mutex_clocklock);
REPLACE(pthread_mutex_unlock);
REPLACE(pthread_cond_init);
REPLACE(pthread_cond_destroy);
REPLACE(pthread_cond_wait);
REPLACE(pthread_cond_timedwait);
REPLACE(pthread_cond_clockwait);
REPLACE(pthread_cond_signal);
REPLACE(pthread_cond_broadcast);
REPLACE(pthread_rwlock_init);
REPLACE(pthread_rwlock_destroy);
REPLACE(pthread_rwlock_rdlock);
REPLACE(pthread_rwlock_wrlock);
REPLACE(pthread_rwlock_unlock);
REPLACE(sem_init);
REPLACE(sem_destroy);
REPLACE(sem_post);
REPLACE(sem_wait);
REPLACE(sem_trywait);
REPLACE(sem_getvalue);

/* ------------------------------------------------------------------ mutexes */

static bool take(struct mutex *mutex, int64_t until_ns)
{
    struct thread *self = thread_self();

    thread_point(POINT_LOCK);
    while (mutex->owner != nullptr &&
           (mutex->owner != self || mutex->type != PTHREAD_MUTEX_RECURSIVE)) {
        assert(mutex->owner != self || until_ns != NEVER);
        if (until_ns <= now_ns() || !thread_wait(&mutex->waiters, until_ns)) {
            return false;
        }
    }
    mutex->owner = self;
    mutex->depth++;
    self->n_mutexes++;
    return true;
}

static void release(struct mutex *mutex)
{
    assert(mutex->owner == thread_self());
    thread_self()->n_mutexes--;
    if (--mutex->depth == 0) {
        mutex->owner = nullptr;
        thread_wake_all(&mutex->waiters);
    }
}

int sim_pthread_mutex_init(pthread_mutex_t *lock,
                           const pthread_mutexattr_t *attr)
{
    struct mutex *mutex = (struct mutex *)lock;

    *mutex = (struct mutex){ .owner = nullptr };
    return attr != nullptr ? pthread_mutexattr_gettype(attr, &mutex->type) : 0;
}

int sim_pthread_mutex_destroy(pthread_mutex_t *lock)
{
    assert(((struct mutex *)lock)->owner == nullptr);
    return 0;
}

int sim_pthread_mutex_lock(pthread_mutex_t *lock)
{
    (void)take((struct mutex *)lock, NEVER);
    return 0;
}

int sim_pthread_mutex_trylock(pthread_mutex_t *lock)
{
    return take((struct mutex *)lock, 0) ? 0 : EBUSY;
}

int sim_pthread_mutex_clocklock(pthread_mutex_t *lock,
                                clockid_t clock,
                                const struct timespec *until)
{
    return take((struct mutex *)lock, machine_deadline_ns(clock, until))
               ? 0
               : ETIMEDOUT;
}

int sim_pthread_mutex_unlock(pthread_mutex_t *lock)
{
    release((struct mutex *)lock);
    thread_point(POINT_LOCK);
    return 0;
}

/* ------------------------------------------------------ condition variables */

int sim_pthread_cond_init(pthread_cond_t *cond, const pthread_condattr_t *attr)
{
    struct condition *condition = (struct condition *)cond;

    *condition = (struct condition){ .clock = CLOCK_REALTIME };
    return attr != nullptr ? pthread_condattr_getclock(attr, &condition->clock)
                           : 0;
}

int sim_pthread_cond_destroy(pthread_cond_t *cond)
{
    assert(LIST_EMPTY(&((struct condition *)cond)->waiters));
    return 0;
}

static int await(pthread_cond_t *cond, pthread_mutex_t *lock, int64_t until_ns)
{
    bool is_woken;

    release((struct mutex *)lock);
    is_woken = thread_wait(&((struct condition *)cond)->waiters, until_ns);
    (void)take((struct mutex *)lock, NEVER);
    return is_woken ? 0 : ETIMEDOUT;
}

int sim_pthread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *lock)
{
    return await(cond, lock, NEVER);
}

int sim_pthread_cond_clockwait(pthread_cond_t *cond,
                               pthread_mutex_t *lock,
                               clockid_t clock,
                               const struct timespec *until)
{
    /* A step of the wall clock would change the length of such a wait. */
    assert(clock != CLOCK_REALTIME);
    return await(cond, lock, machine_deadline_ns(clock, until));
}

int sim_pthread_cond_timedwait(pthread_cond_t *cond,
                               pthread_mutex_t *lock,
                               const struct timespec *until)
{
    return sim_pthread_cond_clockwait(cond, lock,
                                      ((struct condition *)cond)->clock, until);
}

int sim_pthread_cond_signal(pthread_cond_t *cond)
{
    thread_wake_one(&((struct condition *)cond)->waiters);
    return 0;
}

int sim_pthread_cond_broadcast(pthread_cond_t *cond)
{
    thread_wake_all(&((struct condition *)cond)->waiters);
    return 0;
}

/* ------------------------------------------ read-write locks and semaphores */

/* Wait until the count is from `min` to `max`, and then add `change`. */
static int count(struct counter *counter, int min, int max, int change)
{
    thread_point(POINT_LOCK);
    while (counter->n < min || counter->n > max) {
        (void)thread_wait(&counter->waiters, NEVER);
    }
    counter->n += change;
    thread_wake_all(&counter->waiters);
    thread_point(POINT_LOCK);
    return 0;
}

int sim_pthread_rwlock_init(pthread_rwlock_t *lock,
                            const pthread_rwlockattr_t *attr)
{
    assert(attr == nullptr);
    *(struct counter *)lock = (struct counter){ .n = 0 };
    return 0;
}

int sim_pthread_rwlock_destroy(pthread_rwlock_t *lock)
{
    assert(((struct counter *)lock)->n == 0);
    return 0;
}

int sim_pthread_rwlock_rdlock(pthread_rwlock_t *lock)
{
    return count((struct counter *)lock, 0, INT32_MAX, 1);
}

int sim_pthread_rwlock_wrlock(pthread_rwlock_t *lock)
{
    return count((struct counter *)lock, 0, 0, -1);
}

int sim_pthread_rwlock_unlock(pthread_rwlock_t *lock)
{
    struct counter *counter = (struct counter *)lock;

    assert(counter->n != 0);
    return count(counter, -1, INT32_MAX, counter->n < 0 ? 1 : -1);
}

int sim_sem_init(sem_t *semaphore, int is_shared, unsigned value)
{
    assert(!is_shared);
    *(struct counter *)semaphore = (struct counter){ .n = (int)value };
    return 0;
}

int sim_sem_destroy(sem_t *semaphore)
{
    assert(LIST_EMPTY(&((struct counter *)semaphore)->waiters));
    return 0;
}

int sim_sem_post(sem_t *semaphore)
{
    return count((struct counter *)semaphore, 0, INT32_MAX, 1);
}

int sim_sem_wait(sem_t *semaphore)
{
    return count((struct counter *)semaphore, 1, INT32_MAX, -1);
}

int sim_sem_trywait(sem_t *semaphore)
{
    struct counter *counter = (struct counter *)semaphore;

    if (counter->n == 0) {
        errno = EAGAIN;
        return -1;
    }
    counter->n--;
    return 0;
}

int sim_sem_getvalue(sem_t *semaphore, int *ret_value)
{
    *ret_value = ((struct counter *)semaphore)->n;
    return 0;
}
