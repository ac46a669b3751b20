/* Lets the machine suspend or hibernate while programs use the mount.
 *
 * The kernel first freezes all processes, in no order. A program cannot freeze
 * while it waits for the reply to a request, and gets none from a client that
 * is frozen already, so the kernel aborts the attempt. A thread therefore
 * delays the sleep (fusefs/sleep/sleep_gate.h), holds the callers
 * (fusefs/sleep/sleep_hold.h) and waits until their requests have ended. It
 * releases them once the machine has woken. */
#pragma once

#include "common/err.h"

struct inflight;
struct sleep_watch;

/* Start the thread. `inflight` is borrowed until sleep_watch_free().
 * Errors: -EOPNOTSUPP see sleep_gate_is_needed(); those of sleep_gate_init();
 * -ENOMEM; -EAGAIN no thread */
MUST_CHECK int sleep_watch_new(struct inflight *inflight,
                               struct sleep_watch **ret_watch);

/* Releases all that it delays or holds. NULL is allowed. */
void sleep_watch_free(struct sleep_watch *watch);
