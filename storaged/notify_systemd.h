/* Reports the service's state to systemd with the sd_notify(3) protocol. The
 * functions do nothing unless systemd has set NOTIFY_SOCKET or WATCHDOG_USEC,
 * respectively. No thread may modify the environment during a call. */
#pragma once

#include <stdint.h>

#include "common/thread/worker.h"

/* Send a line such as "READY=1", "STOPPING=1" or "WATCHDOG=1". A delivery
 * failure is logged. Callable from any thread. */
void notify_send(const char *state);

/* Return the interval for sending "WATCHDOG=1", including a safety margin; 0:
 * the watchdog is disabled. */
int64_t notify_watchdog_ms(void);

/* Send "WATCHDOG=1" from a zeroed worker until worker_stop(), for work that has
 * no time limit. Errors: those of worker_start() */
MUST_CHECK int notify_keep_alive(struct worker *worker);
