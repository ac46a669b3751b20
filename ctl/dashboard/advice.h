/* The conditions of a cluster, with what the dashboard knows of its past. */
#pragma once

#include "cli/output/json.h"
#include "ctl/dashboard/history.h"
#include "ctl/dashboard/sample.h"

/* The findings in a sample, as status_conditions_json() returns them. */
json_t *advice_list(const struct sample *sample, const struct history *history);

/* The list for a cluster from which there is no sample, because of `reason`. */
json_t *advice_list_unreachable(const char *reason);
