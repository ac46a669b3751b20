/* The client's end of fusefs/echo/echo_call.h. One thread uses it at a time,
 * and the process is killed when the thread that has started it ends. */
#pragma once

#include "fusefs/echo/echo_call.h"
#include "fusefs/ops/echo_reply.h"

struct echo_process {
    pid_t pid;             /* 0: none */
    uint64_t started;      /* process_start_time() */
    bool is_child REBUILT; /* otherwise it is that of a crashed client */
    bool is_usable REBUILT;
    int socket REBUILT; /* owned, if it is usable */
    /* Unless it is 0, calls fail from this time of clock_mono_ms() on. Any
     * thread may set it. */
    _Atomic int64_t deadline_ms TRANSIENT;
};

/* Errors: -EBUSY the last process has not ended; those of posix_spawn(3) and
 * process_start_time() */
MUST_CHECK int echo_process_start(struct echo_process *process);

/* Kill the process, without waiting. Returns whether it has ended. */
bool echo_process_end(struct echo_process *process);

/* Make the call, with the names of the script, and return its result.
 * Additional errors: -EPIPE the process is no longer usable; -EXDEV the request
 * of ECHO_ATTACH has not come to this client */
int echo_process_call(struct echo_process *process,
                      struct echo_call *call,
                      const struct echo_script *script);
