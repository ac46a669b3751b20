/* The scheduler runs on the stack of main(), between any two turns. */
#include "tests/sim/cluster/os/thread.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/conduct/rest.h"
#include "tests/sim/cluster/os/fiber.h"
#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/run/report.h"
#include "tests/sim/cluster/run/seed.h"

constexpr unsigned READY_MAX = 1u << 20;

/* A turn takes up to this long. All machines share that time. */
constexpr unsigned TURN_NS = 4096;

/* One in so many threads that lose the processor stays away for a while. */
constexpr unsigned STALL_ONE_IN = 64;

static LIST_HEAD(, thread) all;
static struct thread *ready[READY_MAX]; /* and ended ones, to be freed */
static size_t n_ready;
static struct thread *self;
static uint64_t n_started;
static struct rng rng;
static int64_t points_per_turn; /* on average */
static int64_t points_left;
static int64_t stall_ns_max;
static int64_t turn_ns;
static bool is_reporting;      /* threads run only to print their stacks */
static struct fiber *reporter; /* borrowed: where they go afterwards */

struct thread *thread_self(void)
{
    return self;
}

const char *thread_name(void)
{
    return self != nullptr ? self->name : "-";
}

/* ------------------------------------------------------------------ waiting */

static void make_ready(struct thread *thread)
{
    assert(n_ready < READY_MAX);
    if (thread->is_queued) {
        LIST_REMOVE(thread, in_queue);
        thread->is_queued = false;
    }
    timer_cancel(&thread->timeout);
    thread->state = THREAD_READY;
    ready[n_ready++] = thread;
}

static void time_out(void *context)
{
    struct thread *thread = context;

    thread->has_timed_out = true;
    make_ready(thread);
}

static void enqueue(struct thread *thread, struct wait_queue *queue)
{
    thread->state = THREAD_WAITING;
    thread->is_queued = queue != nullptr;
    if (queue != nullptr) {
        LIST_INSERT_HEAD(queue, thread, in_queue);
    }
}

static void report_if_asked(void)
{
    if (is_reporting) {
        trace(TRACE_STACKS, "is at");
        report_stack();
        fiber_switch(reporter);
    }
}

bool thread_wait(struct wait_queue *queue, int64_t until_ns)
{
    int error = errno;

    assert(self != nullptr);
    if (self->state != THREAD_ENDED) {
        self->has_timed_out = false;
        enqueue(self, queue);
        timer_set(&self->timeout, until_ns);
    }
    fiber_switch(nullptr);
    report_if_asked();
    errno = error;
    return !self->has_timed_out;
}

void thread_sleep(int64_t ns)
{
    (void)thread_wait(nullptr, now_ns() + ns);
}

void thread_wake_one(struct wait_queue *queue)
{
    struct thread *chosen = nullptr;
    struct thread *thread;
    uint64_t n = 0;

    LIST_FOREACH (thread, queue, in_queue) {
        if (++n == 1 || rng_one_in(&rng, n)) {
            chosen = thread;
        }
    }
    if (chosen != nullptr) {
        make_ready(chosen);
    }
}

void thread_wake_all(struct wait_queue *queue)
{
    while (!LIST_EMPTY(queue)) {
        make_ready(LIST_FIRST(queue));
    }
}

void thread_point(enum point point)
{
    struct process *process = self != nullptr ? self->process : nullptr;

    if (process == nullptr) {
        return;
    }
    process->n_points[point]++;
    rest_note_point(point);
    if (process->points_to_stop[point] > 1 &&
        --process->points_to_stop[point] == 1) {
        process_pause(process);
        thread_sleep(0);
    } else if (--points_left < 0) {
        points_left = (int64_t)rng_below(&rng, 2 * points_per_turn);
        thread_sleep(rng_one_in(&rng, STALL_ONE_IN)
                         ? rng_scale(&rng, MICROSECOND, stall_ns_max)
                         : 0);
    }
}

/* --------------------------------------------------------------- life cycle */

static void end(struct thread *thread)
{
    if (thread->state == THREAD_WAITING || thread == self) {
        make_ready(thread);
    }
    thread->state = THREAD_ENDED;
}

static void run_thread(void)
{
    report_if_asked();
    errno = 0;
    self->run(self->context);
    if (self->process != nullptr) {
        posix_thread_finish();
    }
    end(self);
    fiber_switch(nullptr);
}

struct thread *thread_start(struct process *process,
                            const char *name,
                            void (*run)(void *context),
                            void *context)
{
    struct thread *thread = sim_alloc(sizeof *thread);

    assert(process == nullptr || process->is_alive);
    thread->process = process;
    thread->fiber = fiber_new(run_thread);
    thread->number = ++n_started;
    thread->timeout = (struct timer){ .fire = time_out, .context = thread };
    thread->run = run;
    thread->context = context;
    (void)snprintf(thread->name, sizeof thread->name, "%s", name);
    LIST_INSERT_HEAD(&all, thread, in_all);
    make_ready(thread);
    return thread;
}

void threads_end(const struct process *process)
{
    struct thread *thread;

    LIST_FOREACH (thread, &all, in_all) {
        if (thread->process == process) {
            end(thread);
        }
    }
}

void threads_freeze(const char *const *spared)
{
    struct thread *thread;

    LIST_FOREACH (thread, &all, in_all) {
        thread->is_frozen = thread->process == nullptr && thread != self;
        for (size_t i = 0; spared[i] != nullptr; i++) {
            thread->is_frozen &= strcmp(thread->name, spared[i]) != 0;
        }
    }
}

void threads_report_stacks(void)
{
    struct thread *caller = self;

    is_reporting = true;
    reporter = fiber_current();
    LIST_FOREACH (self, &all, in_all) {
        if (self != caller && self->state != THREAD_ENDED) {
            fiber_switch(self->fiber);
        }
    }
    self = caller;
}

/* ---------------------------------------------------------------- scheduler */

static struct thread *take_next(void)
{
    struct thread *thread;
    size_t i;

    timers_fire();
    while (n_ready == 0) {
        if (!time_jump()) {
            sim_fail("deadlock", "all threads wait without a time limit");
        }
        timers_fire();
    }
    i = n_ready > 1 ? rng_below(&rng, n_ready) : 0;
    thread = ready[i];
    ready[i] = ready[--n_ready];
    return thread;
}

static void run_turn(struct thread *thread)
{
    self = thread;
    report_hash(thread->number << 40 ^ (uint64_t)now_ns());
    if (is_traced(TRACE_THREADS)) {
        trace(TRACE_THREADS, "turn %016" PRIx64, report_hash_value());
    }
    process_enter();
    fiber_switch(thread->fiber);
    process_leave();
    self = nullptr;
    time_spend((int64_t)(rng_next(&rng) % turn_ns));
}

void threads_run(void (*run)(void *context), void *context)
{
    rng = rng_named("scheduler", 0);
    turn_ns = choose("cpu.turn_ns", TURN_NS, TURN_NS);
    points_per_turn = choose_scale("cpu.points_per_turn", 8, 1000);
    stall_ns_max = choose_scale("cpu.stall_us", 100, 20000) * MICROSECOND;
    (void)thread_start(nullptr, "scenario", run, context);
    for (;;) {
        struct thread *thread = take_next();

        if (thread->state == THREAD_ENDED) {
            LIST_REMOVE(thread, in_all);
            fiber_free(thread->fiber);
            free(thread);
        } else if (thread->is_frozen) {
            enqueue(thread, nullptr);
        } else if (thread->process != nullptr &&
                   thread->process->n_pauses > 0) {
            enqueue(thread, &thread->process->paused);
        } else {
            run_turn(thread);
        }
    }
}

void threads_clear_key(const struct process *process, unsigned key)
{
    struct thread *thread;

    LIST_FOREACH (thread, &all, in_all) {
        if (thread->process == process) {
            thread->specific[key] = nullptr;
        }
    }
}
