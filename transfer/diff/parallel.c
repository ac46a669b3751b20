#include "transfer/diff/parallel.h"

#include <stdatomic.h>
#include <sys/param.h>

#include "common/thread/thread_pool.h"

#define THREADS_MAX 16u

struct loop {
    parallel_cb *run;
    void *context; /* borrowed */
    size_t n;
    atomic_size_t next;
    atomic_int rc;
};

struct runner {
    struct pool_job job;
    struct loop *loop; /* borrowed */
};

static void run_loop(struct pool_job *job)
{
    struct loop *loop = ((struct runner *)job)->loop;
    size_t index;

    while (loop->rc == 0 && (index = loop->next++) < loop->n) {
        int none = 0;

        (void)atomic_compare_exchange_strong(&loop->rc, &none,
                                             loop->run(loop->context, index));
    }
}

int parallel_for(size_t n, parallel_cb *run, void *context)
{
    struct loop loop = { .run = run, .context = context, .n = n };
    unsigned n_threads = (unsigned)MIN(n, THREADS_MAX);
    struct runner runners[THREADS_MAX];
    struct thread_pool *pool;
    int rc;

    if (n <= 1) {
        return n == 1 ? run(context, 0) : 0;
    }
    rc = thread_pool_new_shared("transfer", n_threads, &pool);
    if (rc != 0) {
        return rc;
    }
    for (unsigned i = 0; i < n_threads; i++) {
        runners[i] = (struct runner){ .job.run = run_loop, .loop = &loop };
        thread_pool_submit(pool, &runners[i].job);
    }
    thread_pool_free(pool);
    return loop.rc;
}
