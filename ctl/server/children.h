/* Supervises child processes: relays their output to stderr with their names,
 * and restarts those that end. Children die with their parent. For a process
 * with one thread, which may be pid 1. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "common/err.h"
#include "ctl/host/host_disks.h"

constexpr unsigned CHILDREN_MAX = 2 * HOST_DISKS_MAX + 8;

struct child;

/* Runs in the new process, and returns its exit status unless it executes a
 * program. */
typedef int child_main_fn(const struct child *child);

/* The caller zeroes it and sets the first three members, which are borrowed. */
struct child {
    const char *name; /* NULL: a task, which runs once and prints directly */
    child_main_fn *main;
    void *context;

    pid_t pid;          /* 0: not running */
    int status;         /* of waitpid(2), once it has ended */
    bool is_ready;      /* it has reported so: see common/supervisor.h */
    bool is_down;       /* it has ended or reported an outage since then */
    bool is_restarting; /* children_restart() has requested its end */
    unsigned n_ends;
    unsigned n_errors;        /* lines that report one */
    struct errmsg last_error; /* the last line that reports one; or "" */
    int output;               /* owned; -1: closed */
    int64_t start_ms; /* of the current or the next run; INT64_MAX: none */
    int64_t pause_ms; /* before the last restart */
    size_t line_size;
    char line[2048];
};

struct children {
    struct child *list[CHILDREN_MAX]; /* borrowed */
    size_t n;
    int signals;     /* owned: a signalfd */
    bool is_ending;  /* a signal has requested the end */
    bool has_hangup; /* SIGHUP has arrived; the caller resets this */
    bool is_quiet;   /* relay no warnings or audit events, unless verbose */
    bool is_verbose; /* also relay the info lines that are not audit events */
};

/* Take over SIGCHLD, SIGINT, SIGTERM and SIGHUP. Errors: those of signalfd(2)
 */
MUST_CHECK int children_init(struct children *children, bool is_verbose);

/* Stop all children, and release the rest. */
void children_close(struct children *children);

/* Have the next children_poll() start the child. */
void children_add(struct children *children, struct child *child);

/* Start the children that are due, then handle an event, if one comes within
 * half a second. Errors: -EINTR a signal has requested the end, now or earlier
 */
MUST_CHECK int children_poll(struct children *children);

/* End the `n` children of `list`, wait for them and remove them. They get
 * SIGTERM, and SIGKILL if another signal requests the end meanwhile. Zeroed and
 * removed ones are allowed. */
void children_stop(struct children *children,
                   struct child *const *list,
                   size_t n);

/* Kill and remove a child, if it was added. This does not wait, because the
 * process may hang on a disk. */
void children_abandon(struct children *children, struct child *child);

/* Send a running child SIGTERM, and start it again as soon as it has ended. */
void children_restart(struct child *child);
