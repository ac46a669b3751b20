/* `gabion notify`: watches a cluster, and runs a command of its owner's when
 * the health or the warnings change. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "common/err.h"

/* All pointers are borrowed. */
struct notify_options {
    const char *const *seeds; /* addresses of nodes; at least one */
    size_t n_seeds;
    const char *identity; /* or NULL */
    const char *command;  /* for the shell, or NULL */
    const char *state;    /* the file that records the last message, or NULL */
    uint32_t delay_s;     /* for which a change must last */
};

/* Errors, described in `msg`: -EINVAL the system has no shell for commands */
MUST_CHECK int notify_check_shell(struct errmsg *msg);

/* The shell command that mails a message to root; NULL: the system has no
 * mailer or no shell. */
const char *notify_find_mailer(void);

/* Print a warning to stderr if the first word of a shell command is a program
 * that cannot be run. A word that the shell would expand is not checked. */
void notify_warn_if_missing(const char *command);

/* Watch until SIGINT or SIGTERM arrives, and print each subject to `file`.
 * Whatever prevents the queries is itself a reason to notify. The process must
 * have no other thread yet. */
void notify_watch(const struct notify_options *options, FILE *file);

/* Run the command once with the current condition, and print the subject.
 * Errors, described in `msg`: those of notify_shell_run() */
MUST_CHECK int notify_test(const struct notify_options *options,
                           FILE *file,
                           struct errmsg *msg);

/* Report that the cluster cannot run, unless the last message in `state`, which
 * may be NULL, has reported that. It waits for the command, and starts no
 * thread. A failure is logged. */
void notify_failure(const char *command, const char *state, const char *reason);
