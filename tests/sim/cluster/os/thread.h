/* Simulated threads. One runs at a time, until it waits or passes a *point*.
 * The simulation's own code therefore needs no locks. But a thread of a process
 * vanishes in any wait and at any point if that process is killed, and its
 * stack is then used again. */
#pragma once

#include <sys/queue.h>

#include "tests/sim/cluster/os/timer.h"

constexpr unsigned THREAD_KEYS_MAX = 32;
constexpr unsigned THREAD_LOCALS_MAX = 384;

struct process;

/* Threads that wait for something. All zeros is an empty queue. */
LIST_HEAD(wait_queue, thread);

/* Where a thread may lose the processor, and its process may be stopped. */
enum point {
    POINT_LOCK,  /* before taking and after releasing a lock */
    POINT_SEND,  /* before and after sending a call or a reply */
    POINT_WRITE, /* before a change of a file or directory */
    POINT_SYNC,  /* before and after syncing one */
    N_POINTS,
};

/* Only os/ uses the members. */
struct thread {
    struct process *process; /* borrowed; NULL: the simulation's own */
    struct fiber *fiber;     /* owned */
    enum {
        THREAD_READY,
        THREAD_WAITING,
        THREAD_ENDED
    } state;
    bool is_queued;
    bool has_timed_out;
    unsigned n_mutexes; /* that it holds */
    bool is_frozen;
    uint64_t number;
    struct timer timeout;
    LIST_ENTRY(thread) in_queue;
    LIST_ENTRY(thread) in_all;
    char name[16];
    void (*run)(void *context);
    void *context;
    struct posix_thread *posix; /* borrowed; NULL: none yet */
    alignas(
        max_align_t) char locals[THREAD_LOCALS_MAX]; /* the image's thread_local
                                                        variables */
    void *specific[THREAD_KEYS_MAX]; /* for pthread_getspecific(3) */
};

/* Run the simulation, beginning with one thread. */
[[noreturn]] void threads_run(void (*run)(void *context), void *context);

/* Only threads of a process may call its image. The result is valid until the
 * thread ends. */
struct thread *thread_start(struct process *process,
                            const char *name,
                            void (*run)(void *context),
                            void *context);

/* NULL and "-" in a timer. */
struct thread *thread_self(void);
const char *thread_name(void);

/* Returns false if `until_ns` came first. `queue` may be NULL. */
bool thread_wait(struct wait_queue *queue, int64_t until_ns);
void thread_sleep(int64_t ns);
void thread_wake_one(struct wait_queue *queue);
void thread_wake_all(struct wait_queue *queue);

void thread_point(enum point point);

/* For process.c. If the caller is among them, its next wait does not return. */
void threads_end(const struct process *process);

/* For branch.c, which describes it. */
void threads_freeze(const char *const *spared);

void threads_report_stacks(void);

/* Forget the values that the threads of a process have for a deleted key. */
void threads_clear_key(const struct process *process, unsigned key);
