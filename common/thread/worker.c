#include "common/thread/worker.h"

#include "common/clock.h"

/* clock_mono_ms() after `ms`; INT64_MAX if `ms` is negative or too large. */
static int64_t deadline_after(int64_t ms)
{
    int64_t now_ms = clock_mono_ms();

    return ms < 0 || ms > INT64_MAX - now_ms ? INT64_MAX : now_ms + ms;
}

static void *run(void *context)
{
    struct worker *worker = context;
    int64_t earliest_ms = 0;      /* the end of the pause */
    int64_t timer_ms = INT64_MAX; /* when to run without a wake-up */

    (void)pthread_setname_np(pthread_self(), worker->name);
    (void)pthread_mutex_lock(&worker->lock);
    while (!worker->is_stopping) {
        int64_t begin_ms = worker->is_up_to_date && timer_ms > earliest_ms
                               ? timer_ms
                               : earliest_ms;

        if (clock_mono_ms() < begin_ms) {
            (void)clock_cond_wait(&worker->changed, &worker->lock, begin_ms);
            continue;
        }
        __atomic_store_n(&worker->is_up_to_date, true, __ATOMIC_SEQ_CST);
        (void)pthread_mutex_unlock(&worker->lock);
        timer_ms = deadline_after(worker->step(worker->context));
        earliest_ms = deadline_after(worker->pause_ms);
        (void)pthread_mutex_lock(&worker->lock);
    }
    (void)pthread_mutex_unlock(&worker->lock);
    return NULL;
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
    (void)pthread_mutex_init(&worker->lock, NULL);
    clock_cond_init(&worker->changed);
    rc = pthread_create(&worker->thread, NULL, run, worker);
    worker->is_started = rc == 0;
    return -rc;
}

void worker_request_stop(struct worker *worker)
{
    if (!worker->is_started) {
        __atomic_store_n(&worker->is_stopping, true, __ATOMIC_RELEASE);
        return;
    }
    (void)pthread_mutex_lock(&worker->lock);
    __atomic_store_n(&worker->is_stopping, true, __ATOMIC_RELEASE);
    (void)pthread_cond_signal(&worker->changed);
    (void)pthread_mutex_unlock(&worker->lock);
}

void worker_stop(struct worker *worker)
{
    worker_request_stop(worker);
    if (worker->is_started) {
        (void)pthread_join(worker->thread, NULL);
        worker->is_started = false;
    }
}

void worker_wake(struct worker *worker)
{
    if (!__atomic_load_n(&worker->is_up_to_date, __ATOMIC_SEQ_CST)) {
        return;
    }
    (void)pthread_mutex_lock(&worker->lock);
    __atomic_store_n(&worker->is_up_to_date, false, __ATOMIC_SEQ_CST);
    (void)pthread_cond_signal(&worker->changed);
    (void)pthread_mutex_unlock(&worker->lock);
}

bool worker_is_stopping(const struct worker *worker)
{
    return __atomic_load_n(&worker->is_stopping, __ATOMIC_ACQUIRE);
}

bool worker_is_current(const struct worker *worker)
{
    return pthread_equal(pthread_self(), worker->thread);
}
