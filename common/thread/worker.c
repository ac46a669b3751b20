#include "common/thread/worker.h"

#include "common/clock.h"
#include "common/thread/worker_impl.h"

/* clock_mono_ms() after `ms`; INT64_MAX if `ms` is negative or too large. */
static int64_t deadline_after(int64_t ms)
{
    int64_t now_ms = clock_mono_ms();

    return ms < 0 || ms > INT64_MAX - now_ms ? INT64_MAX : now_ms + ms;
}

int64_t worker_due_ms_locked(const struct worker *worker)
{
    return worker->is_up_to_date && worker->timer_ms > worker->earliest_ms
               ? worker->timer_ms
               : worker->earliest_ms;
}

static void advance_timer_locked(struct worker *worker, int64_t due_ms)
{
    if (due_ms < worker->timer_ms) {
        __atomic_store_n(&worker->timer_ms, due_ms, __ATOMIC_SEQ_CST);
    }
}

void worker_step_locked(struct worker *worker)
{
    int64_t delay_ms;

    __atomic_store_n(&worker->timer_ms, INT64_MAX, __ATOMIC_SEQ_CST);
    __atomic_store_n(&worker->is_up_to_date, true, __ATOMIC_SEQ_CST);
    (void)pthread_mutex_unlock(worker->lock);
    delay_ms = worker->step(worker->context);
    (void)pthread_mutex_lock(worker->lock);
    advance_timer_locked(worker, deadline_after(delay_ms));
    worker->earliest_ms = deadline_after(worker->pause_ms);
}

static bool is_shared(const struct worker *worker)
{
    return worker->lock != &worker->own_lock;
}

static void *run(void *context)
{
    struct worker *worker = context;

    (void)pthread_setname_np(pthread_self(), worker->name);
    (void)pthread_mutex_lock(worker->lock);
    while (!worker->is_stopping) {
        int64_t due_ms = worker_due_ms_locked(worker);

        if (clock_mono_ms() < due_ms) {
            (void)clock_cond_wait(&worker->changed, worker->lock, due_ms);
        } else {
            worker_step_locked(worker);
        }
    }
    (void)pthread_mutex_unlock(worker->lock);
    return nullptr;
}

/* A thread that is woken often preempts the waker, and would then have to sleep
 * again for the lock. */
static void unlock_and_notify(struct worker *worker)
{
    if (is_shared(worker)) {
        shared_worker_notify_locked(worker);
        (void)pthread_mutex_unlock(worker->lock);
    } else {
        (void)pthread_mutex_unlock(worker->lock);
        (void)pthread_cond_signal(&worker->changed);
    }
}

/* Request a step or a stop, and wake the thread that waits for that. */
static void request(struct worker *worker, bool is_stop)
{
    (void)pthread_mutex_lock(worker->lock);
    if (is_stop) {
        __atomic_store_n(&worker->is_stopping, true, __ATOMIC_RELEASE);
    } else {
        __atomic_store_n(&worker->is_up_to_date, false, __ATOMIC_SEQ_CST);
    }
    unlock_and_notify(worker);
}

int worker_start(struct worker *worker,
                 const char *name,
                 worker_step *step,
                 void *context,
                 int64_t pause_ms)
{
    int rc;

    worker->name = name;
    worker->step = step;
    worker->context = context;
    worker->pause_ms = pause_ms;
    /* worker_wake() does not use these until the first step begins. They are
     * never destroyed, so that it stays safe after worker_stop(); on Linux they
     * hold no resources. */
    (void)pthread_mutex_init(&worker->own_lock, nullptr);
    worker->lock = &worker->own_lock;
    clock_cond_init(&worker->changed);
    rc = pthread_create(&worker->thread, nullptr, run, worker);
    worker->is_started = rc == 0;
    return -rc;
}

void worker_request_stop(struct worker *worker)
{
    if (worker->is_started) {
        request(worker, true);
    } else {
        __atomic_store_n(&worker->is_stopping, true, __ATOMIC_RELEASE);
    }
}

void worker_stop(struct worker *worker)
{
    worker_request_stop(worker);
    if (worker->is_started && is_shared(worker)) {
        shared_worker_remove(worker);
    } else if (worker->is_started) {
        (void)pthread_join(worker->thread, nullptr);
    }
    worker->is_started = false;
}

void worker_wake(struct worker *worker)
{
    if (__atomic_load_n(&worker->is_up_to_date, __ATOMIC_SEQ_CST)) {
        request(worker, false);
    }
}

/* The timer is 0 until the first step begins. */
void worker_wake_in(struct worker *worker, int64_t delay_ms)
{
    int64_t due_ms = deadline_after(delay_ms);

    if (due_ms < __atomic_load_n(&worker->timer_ms, __ATOMIC_SEQ_CST)) {
        (void)pthread_mutex_lock(worker->lock);
        advance_timer_locked(worker, due_ms);
        unlock_and_notify(worker);
    }
}

bool worker_is_stopping(const struct worker *worker)
{
    return __atomic_load_n(&worker->is_stopping, __ATOMIC_ACQUIRE);
}

bool worker_is_current(const struct worker *worker)
{
    return pthread_equal(pthread_self(), worker->thread);
}
