#include "client/data/io_window.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/thread/lock_guard.h"

#include "client/ledger/handover_marks.h"

/* The window is this many times the product, plus one. */
constexpr int GAIN = 2;

/* The weights of a sample that is above the estimate, and of one below. A stall
 * of a few transfers must not close the window. */
constexpr double WEIGHT_UP = 0.5;
constexpr double WEIGHT_DOWN = 0.03;

/* The lowest latency is replaced after this time, since the path may have
 * become longer. Only a transfer that began alone replaces it: the latency of
 * the others includes the queue that the window itself causes. If there has
 * been no such transfer, the window *drains*: one thread runs jobs until the
 * others have finished theirs and it has had one transfer alone. */
constexpr int64_t LATENCY_VALID_NS = 10000000000;

/* A drain lasts for the running transfers and this many more: one that the
 * remaining thread may begin beside them, and one that it can begin alone. */
constexpr int DRAIN_EXTRA_TRANSFERS = 2;

struct io_window {
    struct thread_pool *pool HINT; /* owned */
    unsigned n_max HINT;
    pthread_mutex_t lock; /* guards the fields below; before the pool's */
    _Atomic unsigned size HINT;
    unsigned n_threads HINT;     /* of the pool: `size`, or 1 while it drains */
    unsigned n_running HINT;     /* transfers between begin and end */
    unsigned n_draining HINT;    /* transfers that must end before it reopens */
    uint64_t n_finished HINT;    /* full transfers so far */
    int64_t latency_ns HINT;     /* the lowest; INT64_MAX: none yet */
    int64_t latency_set_ns HINT; /* when that was measured */
    int64_t drained_ns HINT; /* when a transfer last began alone, or a drain */
    double product HINT;     /* the estimate, in transfers */
};

int io_window_new(const char *name,
                  uint64_t n_max,
                  struct io_window **ret_window)
{
    struct io_window *window = calloc(1, sizeof *window);
    int rc;

    if (window == nullptr) {
        return -ENOMEM;
    }
    window->n_max = (unsigned)MIN(MAX(n_max, IO_WINDOW_MIN), IO_WINDOW_MAX);
    window->size = window->n_threads = IO_WINDOW_MIN;
    window->latency_ns = INT64_MAX;
    rc = thread_pool_new_resizable(name, window->n_max, &window->pool);
    if (rc != 0) {
        free(window);
        return rc;
    }
    thread_pool_resize(window->pool, window->size);
    (void)pthread_mutex_init(&window->lock, nullptr);
    *ret_window = window;
    return 0;
}

void io_window_free(struct io_window *window)
{
    if (window != nullptr) {
        thread_pool_free(window->pool);
        (void)pthread_mutex_destroy(&window->lock);
        free(window);
    }
}

void io_window_submit(struct io_window *window, struct pool_job *job)
{
    thread_pool_submit(window->pool, job);
}

unsigned io_window_size(struct io_window *window)
{
    return window->size;
}

struct io_sample io_window_begin(struct io_window *window, int64_t now_ns)
{
    struct io_sample sample = { .begin_ns = now_ns };

    LOCK_GUARD(&window->lock);
    sample.n_finished = window->n_finished;
    sample.n_running = ++window->n_running;
    if (sample.n_running == 1) {
        window->drained_ns = now_ns;
    }
    return sample;
}

static void learn_locked(struct io_window *window,
                         const struct io_sample *sample,
                         int64_t now_ns)
{
    int64_t took_ns = MAX(now_ns - sample->begin_ns, 1);
    double product;

    if (took_ns <= window->latency_ns ||
        (sample->n_running == 1 &&
         now_ns - window->latency_set_ns > LATENCY_VALID_NS)) {
        window->latency_ns = took_ns;
        window->latency_set_ns = now_ns;
    }
    window->n_finished++;
    product = (double)MAX(window->n_finished - sample->n_finished,
                          sample->n_running) *
              (double)window->latency_ns / (double)took_ns;
    window->product += (product - window->product) *
                       (product > window->product ? WEIGHT_UP : WEIGHT_DOWN);
}

static void resize_locked(struct io_window *window)
{
    double wanted = GAIN * window->product + 1;
    unsigned n_threads;

    window->size = (unsigned)MIN(MAX(wanted, IO_WINDOW_MIN), window->n_max);
    n_threads = window->n_draining > 0 ? 1 : window->size;
    if (n_threads != window->n_threads) {
        window->n_threads = n_threads;
        thread_pool_resize(window->pool, n_threads);
    }
}

void io_window_end(struct io_window *window,
                   const struct io_sample *sample,
                   bool is_full,
                   int64_t now_ns)
{
    LOCK_GUARD(&window->lock);
    assert(window->n_running > 0 && sample->n_finished <= window->n_finished);
    window->n_running--;
    if (is_full) {
        learn_locked(window, sample, now_ns);
    }
    if (window->n_draining > 0) {
        window->n_draining--;
    } else if (is_full && now_ns - window->drained_ns > LATENCY_VALID_NS) {
        window->drained_ns = now_ns;
        window->n_draining = window->n_running + DRAIN_EXTRA_TRANSFERS;
    }
    resize_locked(window);
}
