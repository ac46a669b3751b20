/* The conditions of a cluster as this machine sees them, as text and JSON. */
#pragma once

#include "ctl/status/status.h"

/* Add what this machine knows to `findings->observer`, and call
 * conditions_find(). The caller has set the status and the arena. Unless
 * `is_complete`, long runs of one condition are cut. */
void status_conditions_find(struct findings *findings, bool is_complete);

/* Print a line for a finding, and optionally one for each of its commands. */
void status_conditions_print_one(const struct finding *finding,
                                 bool with_commands,
                                 FILE *file);

/* Call status_conditions_print_one() for each finding. */
void status_conditions_print(const struct findings *findings,
                             bool with_commands,
                             FILE *file);

/* An array of {condition, severity, problem, action, commands: [{command,
 * purpose}]}, or NULL if memory runs out. */
json_t *status_conditions_json(const struct findings *findings);
