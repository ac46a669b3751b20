/* The threads on which all shared workers of a process run.
 *
 * A thread is *busy* while it runs a step, *idle* while it waits to be called,
 * and otherwise *watching* for a step that is due. The last watcher calls an
 * idle thread, or starts a new one, before it becomes busy. A step that blocks
 * therefore delays no other worker. One watcher is enough, so further ones
 * become idle, or exit if there are enough idle threads. */
#include <errno.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker_impl.h"

constexpr unsigned IDLE_MAX = 3;

static struct {
    pthread_mutex_t lock;   /* guards the fields below and all shared workers */
    pthread_cond_t changed; /* for watchers: a step is due earlier */
    pthread_cond_t called;  /* for idle threads */
    pthread_cond_t ended;   /* a step of a stopping worker, or a thread */
    TAILQ_HEAD(, worker) workers; /* borrowed; sorted by next_step_ms() */
    int64_t watched_until_ms;     /* when the watcher wakes by itself */
    unsigned n_threads;
    unsigned n_watching; /* including those that are being started or called */
    unsigned n_idle;
    unsigned n_calls; /* that no idle thread has answered yet */
    bool has_exited;  /* `exited` must be joined */
    pthread_t exited;
} shared = { .lock = PTHREAD_MUTEX_INITIALIZER,
             .called = PTHREAD_COND_INITIALIZER,
             .ended = PTHREAD_COND_INITIALIZER,
             .workers = TAILQ_HEAD_INITIALIZER(shared.workers) };

static void *run_thread(void *context);

/* Errors: -EAGAIN */
static int ensure_watcher_locked(void)
{
    pthread_t thread;

    if (shared.n_watching > 0) {
        return 0;
    }
    if (shared.n_idle > 0) {
        shared.n_idle--;
        shared.n_calls++;
        (void)pthread_cond_signal(&shared.called);
    } else if (pthread_create(&thread, nullptr, run_thread, nullptr) == 0) {
        shared.n_threads++;
    } else {
        return -EAGAIN;
    }
    shared.n_watching++;
    return 0;
}

/* INT64_MAX for NULL, and for a worker that is not waiting for a time. */
static int64_t next_step_ms(const struct worker *worker)
{
    return worker == nullptr || worker->is_running || worker->is_stopping
               ? INT64_MAX
               : worker_due_ms_locked(worker);
}

/* Restore the order after a change of the worker. A node has hundreds, but
 * those that change often are near the head. */
static void sort_in_locked(struct worker *worker)
{
    int64_t due_ms = next_step_ms(worker);
    struct worker *later;

    TAILQ_REMOVE(&shared.workers, worker, link);
    later = due_ms < INT64_MAX ? TAILQ_FIRST(&shared.workers) : nullptr;
    while (later != nullptr && next_step_ms(later) <= due_ms) {
        later = TAILQ_NEXT(later, link);
    }
    if (later != nullptr) {
        TAILQ_INSERT_BEFORE(later, worker, link);
    } else {
        TAILQ_INSERT_TAIL(&shared.workers, worker, link);
    }
}

static void run_step_locked(struct worker *worker)
{
    shared.n_watching--;
    /* Without another thread, the other workers wait for a step to end. */
    (void)ensure_watcher_locked();
    worker->is_running = true;
    sort_in_locked(worker);
    (void)pthread_setname_np(pthread_self(), worker->name);
    job_local_adopt(&worker->values);
    worker_step_locked(worker);
    job_local_adopt(nullptr);
    (void)pthread_setname_np(pthread_self(), "worker");
    worker->is_running = false;
    shared.n_watching++;
    if (worker->is_stopping) {
        (void)pthread_cond_broadcast(&shared.ended);
    } else {
        shared_worker_notify_locked(worker);
    }
}

/* Wait as an idle thread until called. Returns false if the thread must exit
 * instead. */
static bool wait_for_call_locked(void)
{
    if (shared.n_idle >= IDLE_MAX) {
        return false;
    }
    shared.n_idle++;
    while (shared.n_calls == 0 && !TAILQ_EMPTY(&shared.workers)) {
        (void)pthread_cond_wait(&shared.called, &shared.lock);
    }
    if (shared.n_calls == 0) {
        shared.n_idle--;
        return false;
    }
    shared.n_calls--;
    return true;
}

/* Unlock, and join the thread that exited last. If `is_exiting`, the calling
 * thread takes its place. */
static void unlock_and_join(bool is_exiting)
{
    pthread_t thread = shared.exited;
    bool has_exited = shared.has_exited;

    shared.exited = pthread_self();
    shared.has_exited = is_exiting;
    (void)pthread_mutex_unlock(&shared.lock);
    if (has_exited) {
        (void)pthread_join(thread, nullptr);
    }
}

static void *run_thread(void *context)
{
    bool is_needed = true;

    (void)pthread_setname_np(pthread_self(), "worker");
    (void)pthread_mutex_lock(&shared.lock);
    while (is_needed) {
        struct worker *worker = TAILQ_FIRST(&shared.workers);
        int64_t due_ms = next_step_ms(worker);

        if (worker != nullptr && due_ms <= clock_mono_ms()) {
            run_step_locked(worker);
        } else if (shared.n_watching == 1 && !TAILQ_EMPTY(&shared.workers)) {
            shared.watched_until_ms = due_ms;
            (void)clock_cond_wait(&shared.changed, &shared.lock, due_ms);
        } else {
            shared.n_watching--;
            is_needed = wait_for_call_locked();
        }
    }
    shared.n_threads--;
    (void)pthread_cond_broadcast(&shared.ended);
    unlock_and_join(true);
    return context;
}

static void init_shared(void)
{
    clock_cond_init(&shared.changed);
}

int worker_start_shared(struct worker *worker,
                        const char *name,
                        worker_step *step,
                        void *context,
                        int64_t pause_ms)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    int rc;

    (void)pthread_once(&once, init_shared);
    worker->name = name;
    worker->step = step;
    worker->context = context;
    worker->pause_ms = pause_ms;
    worker->lock = &shared.lock;
    LOCK_GUARD(&shared.lock);
    rc = ensure_watcher_locked();
    if (rc == 0) {
        worker->is_started = true;
        TAILQ_INSERT_TAIL(&shared.workers, worker, link);
        sort_in_locked(worker);
        (void)pthread_cond_signal(&shared.changed);
        (void)pthread_cond_broadcast(&shared.ended);
    }
    return rc;
}

/* A worker may be woken after its removal. */
void shared_worker_notify_locked(struct worker *worker)
{
    if (worker->link.tqe_prev != nullptr) {
        sort_in_locked(worker);
    }
    if (next_step_ms(worker) < shared.watched_until_ms) {
        (void)pthread_cond_signal(&shared.changed);
    }
}

/* The threads end with the last worker, so that none outlives the libraries
 * that it has used. */
void shared_worker_remove(struct worker *worker)
{
    (void)pthread_mutex_lock(&shared.lock);
    while (worker->is_running) {
        (void)pthread_cond_wait(&shared.ended, &shared.lock);
    }
    TAILQ_REMOVE(&shared.workers, worker, link);
    worker->link.tqe_prev = nullptr;
    while (TAILQ_EMPTY(&shared.workers) && shared.n_threads > 0) {
        (void)pthread_cond_broadcast(&shared.changed);
        (void)pthread_cond_broadcast(&shared.called);
        (void)pthread_cond_wait(&shared.ended, &shared.lock);
    }
    unlock_and_join(false);
    job_local_release_all(&worker->values);
}
