/* Running the real `gabion` command on the console, from the simulation's own
 * threads. Several commands may run at the same time. */
#pragma once

#include <jansson.h>

#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/run/report.h"

/* `format` gives the arguments, with spaces between them: "node drain %u". */
PRINTF_LIKE(1) struct process *gabion_start(const char *format, ...);

/* Wait for its end, or kill it after `limit_ns`. Returns its exit status or
 * PROCESS_KILLED. */
int gabion_wait(struct process *command, int64_t limit_ns);

/* Start a command and wait for it. The ended process has `status`, `output` and
 * `last_error`. */
PRINTF_LIKE(2)
struct process *gabion_run(int64_t limit_ns, const char *format, ...);

/* Repeat a command until it exits with 0. The run fails if that takes longer
 * than `limit_ns`. */
PRINTF_LIKE(2)
struct process *gabion_require(int64_t limit_ns, const char *format, ...);

/* The output of an ended command with --json, or NULL if it has printed none.
 * The caller releases it with json_decref(). */
json_t *gabion_json(const struct process *command);
