/* Runs the owner's shell command with a notice. */
#pragma once

#include "ctl/notify/notice.h"

#define NOTIFY_SHELL "/bin/sh"
constexpr int NOTIFY_SHELL_TIMEOUT_MS = 60000;

/* Run the command and wait for it. It gets the subject and the details on its
 * standard input, and the variables GABION_SUBJECT and GABION_HEALTH. SIGCHLD
 * must not be ignored.
 *
 * Errors, described in `msg`: those of memfd_create(2) and posix_spawn(3); -EIO
 * the command has failed, or its process group was killed after `timeout_ms` */
MUST_CHECK int notify_shell_run(const char *command,
                                const struct notice *notice,
                                int64_t timeout_ms,
                                struct errmsg *msg);
