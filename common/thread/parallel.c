#include "common/thread/parallel.h"

#include <assert.h>
#include <stdatomic.h>
#include <sys/param.h>

#include "common/thread/thread_pool.h"

constexpr unsigned CHUNK_MIN = 8;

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

int parallel_for_on(unsigned n_threads,
                    size_t n,
                    parallel_cb *run,
                    void *context)
{
    struct loop loop = { .run = run, .context = context, .n = n };
    struct runner runners[PARALLEL_READS];
    struct thread_pool *pool;
    int rc;

    if (n <= 1) {
        return n == 1 ? run(context, 0) : 0;
    }
    assert(n_threads <= PARALLEL_READS);
    n_threads = (unsigned)MIN(n, n_threads);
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

int parallel_for(size_t n, parallel_cb *run, void *context)
{
    return parallel_for_on(PARALLEL_THREADS, n, run, context);
}

struct chunks {
    parallel_chunk_cb *run;
    void *context; /* borrowed */
    size_t n;
    size_t n_each;
};

static int run_chunk(void *context, size_t index)
{
    const struct chunks *chunks = context;
    size_t first = index * chunks->n_each;

    return chunks->run(chunks->context, first,
                       MIN(chunks->n - first, chunks->n_each));
}

int parallel_for_chunks(unsigned n_threads,
                        size_t n,
                        parallel_chunk_cb *run,
                        void *context)
{
    size_t n_each = MAX(howmany(n, PARALLEL_THREADS), CHUNK_MIN);
    struct chunks chunks = { run, context, n, MIN(n_each, PARALLEL_CHUNK_MAX) };

    return parallel_for_on(n_threads, howmany(n, chunks.n_each), run_chunk,
                           &chunks);
}
