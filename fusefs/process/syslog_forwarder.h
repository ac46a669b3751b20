/* Forwards the stderr output of a background process to syslog(3). */
#pragma once

#include "common/err.h"

/* Start a thread that sends each line written to `*ret_fd` to syslog, with the
 * priority of its level (common/log.h), for as long as the process lives. The
 * caller owns `*ret_fd`. Errors: -EMFILE ..., -EAGAIN no thread */
MUST_CHECK int syslog_forwarder_start(int *ret_fd);

/* Let the journal list the messages under the unit of this mount point too, for
 * a client that is not in that unit. Call before syslog_forwarder_start(). */
void syslog_forwarder_set_mountpoint(const char *mountpoint);

/* Wait briefly until all lines that have been written to stderr are forwarded,
 * if the pipe has been made stderr. Call before the process exits. */
void syslog_forwarder_drain(void);
