/* What is wrong with a cluster, and what its operator should do. Pure. */
#pragma once

#include "cli/output/json.h"
#include "ctl/dashboard/history.h"
#include "ctl/dashboard/sample.h"

/* List the problems in a sample, the most severe first. Each is an object
 * {severity, problem, action, commands: [{command, purpose}]}. The texts begin
 * in lower case, like those of `gabion status`. Returns NULL if memory runs
 * out. */
json_t *advice_list(const struct sample *sample, const struct history *history);

/* The list for a cluster from which there is no sample, because of `reason`. */
json_t *advice_list_unreachable(const char *reason);
