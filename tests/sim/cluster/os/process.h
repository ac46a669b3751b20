/* A simulated process: a copy of the image, threads, and standard streams. The
 * struct outlives the process, so others may keep pointers to it. */
#pragma once

#include <stdio.h>
#include <sys/types.h>

#include "tests/sim/cluster/os/heap.h"
#include "tests/sim/cluster/os/machine.h"
#include "tests/sim/cluster/os/thread.h"
#include "tests/sim/cluster/run/seed.h"

constexpr unsigned PROCESS_VARIABLES_MAX = 16;

/* In place of an exit status. */
enum {
    PROCESS_KILLED = -1,
    PROCESS_EXECUTES = -2, /* by execve(2): continue with process_repeat() */
};

/* What a process has sent and received so far, as a client or a server. */
struct traffic {
    uint64_t n_packets; /* about two for each RPC */
    uint64_t n_bytes;
    uint64_t n_opened; /* connections */
    uint64_t n_open;
};

struct process {
    char name[16];
    struct machine *machine; /* borrowed */
    pid_t pid;
    bool is_alive;
    bool is_ready;               /* it has told systemd so */
    bool has_failed_sync;        /* with EIO */
    int status;                  /* once it has ended */
    unsigned n_pauses;           /* it runs while this is 0 */
    char *output;                /* owned: standard output, as far as flushed */
    char last_error[1024];       /* the last line on standard error */
    struct wait_queue changed;   /* woken when it is ready, pauses or ends */
    struct process_files *files; /* owned by disk/; NULL at first */
    struct traffic *traffic;     /* owned; net/ counts it */
    uint64_t n_points[N_POINTS]; /* that its threads have passed */
    mode_t umask;                /* in addition to 022 */

    /* It gets a copy of standard error, and must not wait; may be NULL. */
    void (*relay)(struct process *process, const char *text, size_t size);

    /* Only os/ uses the rest. */
    struct image *image; /* owned */
    const char *entry;   /* borrowed: the name of its main function, or NULL */
    char **argv;         /* owned */
    char *environment[PROCESS_VARIABLES_MAX + 1];
    struct heap heap;
    unsigned n_joinable; /* threads */
    FILE *out;
    FILE *err;
    size_t output_size;
    int signal;
    struct wait_queue signalled;
    struct wait_queue paused;
    unsigned points_to_stop[N_POINTS];
    struct rng rng;
    struct {
        bool is_used;
        void (*destroy)(void *value);
    } keys[THREAD_KEYS_MAX];
    LIST_ENTRY(process) link;
};

/* A process without threads. It lasts until it is killed. */
struct process *process_new(struct machine *machine, const char *name);

/* A process that runs `entry`, which is "storaged_main" or "ctl_main". `argv`
 * ends with NULL, and is copied. It starts when the caller next waits. */
struct process *process_run(struct machine *machine,
                            const char *name,
                            const char *entry,
                            const char *const *argv);

/* Run the program of an ended process again, with its last environment. */
struct process *process_repeat(const struct process *old);

/* `text` is "NAME=VALUE", or "NAME" to remove it. */
void process_set_variable(struct process *process, const char *text);

/* The address of a variable of its image, such as a table of functions. */
void *process_symbol(const struct process *process, const char *name);

/* Call `run` on a new thread of the process, and wait for it. Returns false if
 * the process has ended first. */
bool process_call(struct process *process,
                  void (*run)(void *context),
                  void *context);

/* NULL for the simulation's own threads and timers. */
struct process *process_self(void);

/* Returns whether it has ended by then. */
bool process_wait(struct process *process, int64_t until_ns);

/* SIGKILL, SIGTERM, SIGSTOP and SIGCONT. Pauses nest. The process may have
 * ended already. */
void process_kill(struct process *process);
void process_terminate(struct process *process);
void process_pause(struct process *process);
void process_resume(struct process *process);

void processes_kill_if(bool (*is_doomed)(const struct process *process));

/* Wait, and pause the process at the `n`th such point from now, or else at
 * `until_ns`. At a random time it would nearly always be idle. */
void process_pause_at(struct process *process,
                      enum point point,
                      unsigned n,
                      int64_t until_ns);

/* End the current process as by a return from main(). With status 0, it must
 * have released its threads, files and memory. */
[[noreturn]] void process_return(int status);

/* write(2) of the current process to descriptor 1 or 2. */
ssize_t process_write(int fd, const void *bytes, size_t size);

/* ------------------------------------------------------------- only for os/ */

[[noreturn]] void process_exit(int status);
void processes_kill_on(const struct machine *machine);

/* End all pauses, and cancel those of process_pause_at(). */
void processes_resume(void);

/* Around the current thread's turn: exchange what the C library keeps in
 * global variables. */
void process_enter(void);
void process_leave(void);

/* When a thread of a process returns: destroy its values, and wake a joiner. */
void posix_thread_finish(void);
