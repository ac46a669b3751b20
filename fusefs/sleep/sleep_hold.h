/* Stops each thread that makes a request, as soon as its system call returns.
 *
 * The hold is a ptrace(2) stop. Unlike SIGSTOP, a parent does not notice it,
 * and it ends with the tracing thread, also if this process dies. A wait for a
 * lock is interrupted, and the kernel restarts it afterwards. Threads that have
 * another tracer or are not visible go on. So do the init process and the
 * services of systemd that put the machine to sleep, with their hooks. */
#pragma once

#include <pthread.h>

#include "common/err.h"
#include "fusefs/ops/inflight.h"

#include "client/ledger/handover_marks.h"

/* All members are private. */
struct sleep_hold {
    struct inflight *inflight; /* borrowed */
    int pipe_fds[2];           /* owned: for the ids of the callers */
    pthread_t tracer;
};

/* Hold the callers of the present requests, and of all later ones.
 * Errors: those of pipe(2); -EAGAIN no thread */
MUST_CHECK int sleep_hold_begin(struct sleep_hold *hold,
                                struct inflight *inflight);

/* Let them all go on. */
void sleep_hold_end(struct sleep_hold *hold);
