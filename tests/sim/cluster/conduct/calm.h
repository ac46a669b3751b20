/* Retries, timeouts, repair and elections hide faults, and so they also hide
 * mistakes of the product. A *calm* run has fast machines and no faults, and
 * must therefore need none of them. It uses all features, one after another,
 * because no episode is abandoned there. */
#pragma once

#include <stdint.h>

struct process;

/* Let the seed decide, before it makes any other choice. */
void calm_choose(void);
bool run_is_calm(void);

/* The checks apply between these calls: from the formation to the shutdown. */
void calm_begin(void);
void calm_end(void);

/* Whether the checks apply, and the administrator has changed nothing. */
bool calm_is_steady(void);

/* A program's call has returned. `text` is as in the trace. */
void calm_check_call(int64_t began_ns, const char *text);

/* A command of the administrator that changes nothing has ended. */
void calm_check_inspection(const struct process *command);

/* Only a fault or a change can take this counter above `max`. */
void calm_check_count(const char *name, uint64_t n, uint64_t max);
