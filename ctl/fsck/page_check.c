#include "ctl/fsck/page_check.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/container.h"
#include "common/thread/lock_guard.h"
#include "common/thread/thread_pool.h"

constexpr unsigned THREADS = 4;

/* What the threads share. */
struct page_work {
    const struct page_check *check; /* borrowed */
    struct checked_object *objects; /* borrowed: n of them */
    size_t n;
    pthread_mutex_t lock; /* guards what follows */
    size_t next;
    int rc; /* the first failure */
};

/* Checks objects until none is left, reusing one set of buffers. */
struct checker {
    struct pool_job job;
    struct page_work *work; /* borrowed */
};

void checked_object_clear(struct checked_object *object)
{
    free(object->damages);
    free(object->bad);
    object->damages = nullptr;
    object->bad = nullptr;
    object->n_damages = 0;
    object->n_bad = 0;
    object->n_missing = 0;
    object->state = DATA_INTACT;
}

/* The next object to be checked; NULL: there is none, or something failed.
 * `rc` is the result of checking `last`. */
static struct checked_object *next_object(struct page_work *work,
                                          const struct checked_object *last,
                                          int rc)
{
    struct checked_object *found = nullptr;

    LOCK_GUARD(&work->lock);
    if (last != nullptr && work->check->on_checked != nullptr) {
        work->check->on_checked(work->check->context, last->info.size);
    }
    work->rc = work->rc != 0 ? work->rc : rc;
    while (work->rc == 0 && found == nullptr && work->next < work->n) {
        struct checked_object *object = &work->objects[work->next++];

        found = object->needs_check ? object : nullptr;
    }
    return found;
}

/* Take over what was found. */
static void take(struct object_check *check, struct checked_object *object)
{
    checked_object_clear(object);
    object->needs_check = false;
    object->state = check->state;
    object->n_missing = check->n_missing;
    object->damages = check->damages;
    object->n_damages = check->n_damages;
    object->bad = check->bad;
    object->n_bad = check->n_bad;
    check->damages = nullptr;
    check->bad = nullptr;
}

static void run(struct pool_job *job)
{
    struct page_work *work = CONTAINER_OF(job, struct checker, job)->work;
    struct object_check check = { .io = work->check->io,
                                  .placement = work->check->placement };
    struct checked_object *object = next_object(work, nullptr, 0);

    while (object != nullptr) {
        int rc = object_check_run(&check, &object->info);

        take(&check, object);
        object = next_object(work, object, rc);
    }
    object_check_close(&check);
}

int page_check(const struct page_check *check,
               struct checked_object *objects,
               size_t n)
{
    struct page_work work = { .check = check, .objects = objects, .n = n };
    struct checker checkers[THREADS];
    struct thread_pool *pool;
    int rc = thread_pool_new("fsck", THREADS, &pool);

    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_init(&work.lock, nullptr);
    for (size_t i = 0; i < THREADS; i++) {
        checkers[i] = (struct checker){ .job.run = run, .work = &work };
        thread_pool_submit(pool, &checkers[i].job);
    }
    thread_pool_free(pool); /* waits for the jobs */
    (void)pthread_mutex_destroy(&work.lock);
    return work.rc;
}
