#include "tests/sim/mount/thread_sim.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <ucontext.h>

#include "common/mix64.h"

#define NS_PER_S    INT64_C(1000000000)
#define BEGINS_NS   (1000 * NS_PER_S)
#define STEP_NS     20000u /* at most, for what a thread does in its turn */
#define THREADS_MAX 256u
#define KEYS_MAX    8u
#define STACK_SIZE  ((size_t)2 << 20)

struct thread {
    pthread_t number; /* as its starter knows it */
    ucontext_t context;
    void *stack;      /* owned; NULL: the first thread's */
    const void *what; /* that it waits for: a mutex, a condition, a thread, or
                         itself for a time; NULL: it can run */
    int64_t until_ns; /* it waits no longer */
    bool is_late;     /* the time was over */
    bool is_done;
    void *(*run)(void *argument);
    void *argument;
    void *result;
    void *specific[KEYS_MAX]; /* pthread_getspecific(), by key */
};

static struct thread *threads[THREADS_MAX]; /* owned */
static size_t n_threads;
static uint64_t random_state;
static unsigned eager;
static bool is_staying;
static int64_t now_ns;
static pthread_t last_number;
static struct thread *self; /* whose turn it is; NULL: nothing is simulated */

int __real_pthread_create(pthread_t *ret_thread,
                          const pthread_attr_t *attr,
                          void *(*run)(void *),
                          void *argument);
int __real_pthread_join(pthread_t thread, void **ret_result);
int __real_pthread_mutex_lock(pthread_mutex_t *mutex);
int __real_pthread_mutex_trylock(pthread_mutex_t *mutex);
int __real_pthread_mutex_unlock(pthread_mutex_t *mutex);
int __real_pthread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex);
int __real_pthread_cond_timedwait(pthread_cond_t *cond,
                                  pthread_mutex_t *mutex,
                                  const struct timespec *until);
int __real_pthread_cond_signal(pthread_cond_t *cond);
int __real_pthread_cond_broadcast(pthread_cond_t *cond);
int __real_nanosleep(const struct timespec *time, struct timespec *ret_left);
void *__real_pthread_getspecific(pthread_key_t key);
int __real_pthread_setspecific(pthread_key_t key, const void *value);
int __real_clock_gettime(clockid_t id, struct timespec *ret_now);

int __wrap_pthread_create(pthread_t *ret_thread,
                          const pthread_attr_t *attr,
                          void *(*run)(void *),
                          void *argument);
int __wrap_pthread_join(pthread_t thread, void **ret_result);
int __wrap_pthread_mutex_lock(pthread_mutex_t *mutex);
int __wrap_pthread_mutex_trylock(pthread_mutex_t *mutex);
int __wrap_pthread_mutex_unlock(pthread_mutex_t *mutex);
int __wrap_pthread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex);
int __wrap_pthread_cond_timedwait(pthread_cond_t *cond,
                                  pthread_mutex_t *mutex,
                                  const struct timespec *until);
__typeof__(pthread_mutex_clocklock) __wrap_pthread_mutex_clocklock;
int __wrap_pthread_cond_signal(pthread_cond_t *cond);
int __wrap_pthread_cond_broadcast(pthread_cond_t *cond);
int __wrap_nanosleep(const struct timespec *time, struct timespec *ret_left);
void *__wrap_pthread_getspecific(pthread_key_t key);
int __wrap_pthread_setspecific(pthread_key_t key, const void *value);
int __wrap_clock_gettime(clockid_t id, struct timespec *ret_now);

/* ------------------------------------------------------------------- turns */

uint64_t thread_sim_random(uint64_t n)
{
    random_state += 0x9e3779b97f4a7c15u;
    return mix64(random_state) % n;
}

int64_t thread_sim_now_ns(void)
{
    return now_ns;
}

/* End the waits whose time is over. */
static void wake_late(void)
{
    for (size_t i = 0; i < n_threads; i++) {
        struct thread *thread = threads[i];

        if (thread->what != NULL && thread->until_ns <= now_ns) {
            thread->what = NULL;
            thread->is_late = true;
        }
    }
}

/* No thread can run: let time pass until one can. */
static void jump(void)
{
    int64_t next_ns = INT64_MAX;

    for (size_t i = 0; i < n_threads; i++) {
        if (!threads[i]->is_done && threads[i]->until_ns < next_ns) {
            next_ns = threads[i]->until_ns;
        }
    }
    if (next_ns == INT64_MAX) {
        (void)fprintf(stderr, "all threads wait for each other\n");
        abort();
    }
    now_ns = next_ns > now_ns ? next_ns : now_ns;
    wake_late();
}

static struct thread *choose(void)
{
    struct thread *ready[THREADS_MAX];
    size_t n = 0;

    now_ns += (int64_t)thread_sim_random(STEP_NS);
    wake_late();
    while (n == 0) {
        for (size_t i = 0; i < n_threads; i++) {
            if (threads[i]->what == NULL && !threads[i]->is_done) {
                ready[n++] = threads[i];
            }
        }
        if (n == 0) {
            jump();
        }
    }
    return ready[thread_sim_random(n)];
}

/* Let another one run, or this one go on. */
static void pass(void)
{
    struct thread *before = self;

    self = choose();
    if (self != before) {
        (void)swapcontext(&before->context, &self->context);
    }
}

/* Returns whether the time was over first. */
static bool wait_for(const void *what, int64_t until_ns)
{
    self->what = what;
    self->until_ns = until_ns;
    self->is_late = false;
    pass();
    self->until_ns = INT64_MAX;
    return self->is_late;
}

static void wake_all(const void *what)
{
    for (size_t i = 0; i < n_threads; i++) {
        if (threads[i]->what == what) {
            threads[i]->what = NULL;
        }
    }
}

static void wake_one(const void *what)
{
    struct thread *waiting[THREADS_MAX];
    size_t n = 0;

    for (size_t i = 0; i < n_threads; i++) {
        if (threads[i]->what == what) {
            waiting[n++] = threads[i];
        }
    }
    if (n > 0) {
        waiting[thread_sim_random(n)]->what = NULL;
    }
}

void thread_sim_stay(bool stays)
{
    is_staying = stays;
}

static void maybe_pass(void)
{
    if (!is_staying && thread_sim_random(1024) < eager) {
        pass();
    }
}

/* ----------------------------------------------------------- in their place */

int __wrap_pthread_mutex_lock(pthread_mutex_t *mutex)
{
    if (self == NULL) {
        return __real_pthread_mutex_lock(mutex);
    }
    maybe_pass();
    while (__real_pthread_mutex_trylock(mutex) != 0) {
        (void)wait_for(mutex, INT64_MAX);
    }
    return 0;
}

int __wrap_pthread_mutex_trylock(pthread_mutex_t *mutex)
{
    if (self != NULL) {
        maybe_pass();
    }
    return __real_pthread_mutex_trylock(mutex);
}

int __wrap_pthread_mutex_clocklock(pthread_mutex_t *mutex,
                                   clockid_t clock,
                                   const struct timespec *until)
{
    (void)clock;
    assert(self != NULL);
    maybe_pass();
    while (__real_pthread_mutex_trylock(mutex) != 0) {
        int64_t until_ns = until->tv_sec * NS_PER_S + until->tv_nsec;

        if (now_ns >= until_ns) {
            return ETIMEDOUT;
        }
        (void)wait_for(mutex, until_ns);
    }
    return 0;
}

int __wrap_pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    int rc = __real_pthread_mutex_unlock(mutex);

    if (self != NULL) {
        wake_all(mutex);
    }
    return rc;
}

static int wait_cond(const pthread_cond_t *cond,
                     pthread_mutex_t *mutex,
                     int64_t until_ns)
{
    bool is_late;

    (void)__wrap_pthread_mutex_unlock(mutex);
    is_late = wait_for(cond, until_ns);
    (void)__wrap_pthread_mutex_lock(mutex);
    return is_late ? ETIMEDOUT : 0;
}

int __wrap_pthread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex)
{
    return self == NULL ? __real_pthread_cond_wait(cond, mutex)
                        : wait_cond(cond, mutex, INT64_MAX);
}

int __wrap_pthread_cond_timedwait(pthread_cond_t *cond,
                                  pthread_mutex_t *mutex,
                                  const struct timespec *until)
{
    return self == NULL
               ? __real_pthread_cond_timedwait(cond, mutex, until)
               : wait_cond(cond, mutex,
                           until->tv_sec > INT64_MAX / NS_PER_S - 1
                               ? INT64_MAX
                               : until->tv_sec * NS_PER_S + until->tv_nsec);
}

int __wrap_pthread_cond_signal(pthread_cond_t *cond)
{
    if (self == NULL) {
        return __real_pthread_cond_signal(cond);
    }
    wake_one(cond);
    return 0;
}

int __wrap_pthread_cond_broadcast(pthread_cond_t *cond)
{
    if (self == NULL) {
        return __real_pthread_cond_broadcast(cond);
    }
    wake_all(cond);
    return 0;
}

void thread_sim_sleep_ms(int64_t ms)
{
    (void)wait_for(self, now_ns + ms * 1000000);
}

int __wrap_nanosleep(const struct timespec *time, struct timespec *ret_left)
{
    if (self == NULL) {
        return __real_nanosleep(time, ret_left);
    }
    (void)wait_for(self, now_ns + time->tv_sec * NS_PER_S + time->tv_nsec);
    return 0;
}

int __wrap_clock_gettime(clockid_t id, struct timespec *ret_now)
{
    if (self == NULL) {
        return __real_clock_gettime(id, ret_now);
    }
    *ret_now = (struct timespec){ .tv_sec = now_ns / NS_PER_S,
                                  .tv_nsec = now_ns % NS_PER_S };
    return 0;
}

void *__wrap_pthread_getspecific(pthread_key_t key)
{
    return self == NULL ? __real_pthread_getspecific(key)
                        : self->specific[key % KEYS_MAX];
}

int __wrap_pthread_setspecific(pthread_key_t key, const void *value)
{
    if (self == NULL) {
        return __real_pthread_setspecific(key, value);
    }
    self->specific[key % KEYS_MAX] = (void *)(uintptr_t)value;
    return 0;
}

/* -------------------------------------------------------------------- life */

static struct thread *add_thread(void)
{
    struct thread *thread = calloc(1, sizeof *thread);

    if (thread == NULL || n_threads == THREADS_MAX) {
        abort();
    }
    thread->until_ns = INT64_MAX;
    thread->number = ++last_number;
    threads[n_threads++] = thread;
    return thread;
}

static void run_thread(void)
{
    self->result = self->run(self->argument);
    self->is_done = true;
    wake_all(self);
    pass();
    abort(); /* it never has a turn again */
}

int __wrap_pthread_create(pthread_t *ret_thread,
                          const pthread_attr_t *attr,
                          void *(*run)(void *),
                          void *argument)
{
    struct thread *thread;

    if (self == NULL) {
        return __real_pthread_create(ret_thread, attr, run, argument);
    }
    thread = add_thread();
    thread->run = run;
    thread->argument = argument;
    thread->stack = malloc(STACK_SIZE);
    if (thread->stack == NULL || getcontext(&thread->context) != 0) {
        abort();
    }
    thread->context.uc_stack.ss_sp = thread->stack;
    thread->context.uc_stack.ss_size = STACK_SIZE;
    makecontext(&thread->context, run_thread, 0);
    *ret_thread = thread->number;
    return 0;
}

__typeof__(pthread_self) __real_pthread_self, __wrap_pthread_self;

pthread_t __wrap_pthread_self(void)
{
    return self != NULL ? self->number : __real_pthread_self();
}

__typeof__(pthread_setname_np) __wrap_pthread_setname_np;

int __wrap_pthread_setname_np(pthread_t thread, const char *name)
{
    (void)thread, (void)name;
    return 0;
}

static size_t place_of(pthread_t number)
{
    size_t i = 0;

    while (threads[i]->number != number) {
        i++;
    }
    return i;
}

int __wrap_pthread_join(pthread_t number, void **ret_result)
{
    struct thread *thread;

    if (self == NULL) {
        return __real_pthread_join(number, ret_result);
    }
    thread = threads[place_of(number)];
    while (!thread->is_done) {
        (void)wait_for(thread, INT64_MAX);
    }
    if (ret_result != NULL) {
        *ret_result = thread->result;
    }
    threads[place_of(number)] = threads[n_threads - 1];
    n_threads--;
    free(thread->stack);
    free(thread);
    return 0;
}

void thread_sim_begin(uint64_t seed, unsigned eagerness)
{
    random_state = seed;
    eager = eagerness;
    now_ns = BEGINS_NS;
    self = add_thread();
}

void thread_sim_end(void)
{
    if (n_threads != 1) {
        abort();
    }
    free(self);
    self = NULL;
    n_threads = 0;
}
