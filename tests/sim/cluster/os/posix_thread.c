/* The calls of POSIX threads that are not locks. */
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/run/report.h"

/* A pthread_t points to one. It is never freed, so no id is used twice. */
struct posix_thread {
    struct thread *thread; /* borrowed; NULL: it has returned */
    void *(*run)(void *argument);
    void *value; /* the argument, and then the result */
    struct wait_queue joiner;
    bool is_released; /* it is joined or detached */
};

enum {
    ONCE_NEW = PTHREAD_ONCE_INIT,
    ONCE_RUNNING,
    ONCE_DONE
};

typeof(pthread_create) posix_thread_start; /* see image/thread_start.c */
REPLACE(pthread_join);
REPLACE(pthread_detach);
REPLACE(pthread_self);
REPLACE(pthread_setname_np);
REPLACE(pthread_once);
REPLACE(pthread_key_create);
REPLACE(pthread_key_delete);
REPLACE(pthread_getspecific);
REPLACE(pthread_setspecific);

static void run_posix(void *context)
{
    struct posix_thread *posix = context;

    posix->value = posix->run(posix->value);
}

void posix_thread_finish(void)
{
    struct thread *self = thread_self();

    for (unsigned key = 0; key < THREAD_KEYS_MAX; key++) {
        void *value = self->specific[key];

        self->specific[key] = nullptr;
        if (value != nullptr && self->process->keys[key].destroy != nullptr) {
            self->process->keys[key].destroy(value);
        }
    }
    if (self->n_mutexes > 0) {
        sim_fail("leak of locks", "the thread ends with %u", self->n_mutexes);
    }
    if (self->posix != nullptr) {
        self->posix->thread = nullptr;
        thread_wake_all(&self->posix->joiner);
    }
}

int posix_thread_start(pthread_t *ret_id,
                       const pthread_attr_t *attr,
                       void *(*run)(void *argument),
                       void *argument)
{
    struct posix_thread *posix = sim_alloc(sizeof *posix);

    assert(attr == nullptr);
    posix->run = run;
    posix->value = argument;
    posix->thread = thread_start(process_self(), "thread", run_posix, posix);
    posix->thread->posix = posix;
    process_self()->n_joinable++;
    *ret_id = (pthread_t)posix;
    thread_point(POINT_LOCK);
    return 0;
}

int sim_pthread_join(pthread_t id, void **ret_result)
{
    struct posix_thread *posix = (struct posix_thread *)id;

    while (posix->thread != nullptr) {
        (void)thread_wait(&posix->joiner, NEVER);
    }
    if (ret_result != nullptr) {
        *ret_result = posix->value;
    }
    return sim_pthread_detach(id);
}

int sim_pthread_detach(pthread_t id)
{
    struct posix_thread *posix = (struct posix_thread *)id;

    assert(!posix->is_released);
    posix->is_released = true;
    process_self()->n_joinable--;
    return 0;
}

pthread_t sim_pthread_self(void)
{
    struct thread *self = thread_self();

    if (self->posix == nullptr) {
        self->posix = sim_alloc(sizeof *self->posix);
        self->posix->thread = self;
    }
    return (pthread_t)self->posix;
}

int sim_pthread_setname_np(pthread_t id, const char *name)
{
    struct thread *thread = ((struct posix_thread *)id)->thread;

    if (thread != nullptr) {
        (void)snprintf(thread->name, sizeof thread->name, "%s", name);
    }
    return 0;
}

int sim_pthread_once(pthread_once_t *once, void (*run)(void))
{
    if (*once == ONCE_NEW) {
        *once = ONCE_RUNNING;
        run();
        *once = ONCE_DONE;
    }
    while (*once != ONCE_DONE) {
        thread_sleep(100 * MICROSECOND);
    }
    return 0;
}

int sim_pthread_key_create(pthread_key_t *ret_key, void (*destroy)(void *value))
{
    struct process *process = process_self();
    unsigned key = 0;

    while (process->keys[key].is_used) {
        key++;
        assert(key < THREAD_KEYS_MAX);
    }
    process->keys[key].is_used = true;
    process->keys[key].destroy = destroy;
    *ret_key = key;
    return 0;
}

int sim_pthread_key_delete(pthread_key_t key)
{
    process_self()->keys[key].destroy = nullptr;
    process_self()->keys[key].is_used = false;
    threads_clear_key(process_self(), key);
    return 0;
}

void *sim_pthread_getspecific(pthread_key_t key)
{
    return thread_self()->specific[key];
}

int sim_pthread_setspecific(pthread_key_t key, const void *value)
{
    thread_self()->specific[key] = (void *)(uintptr_t)value;
    return 0;
}
