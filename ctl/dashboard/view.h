/* The JSON document that the page reads from /api/state. It is private to the
 * page, and may change in any release. */
#pragma once

#include "cli/output/json.h"
#include "ctl/dashboard/history.h"
#include "ctl/dashboard/sample.h"

/* Describe the cluster. `before` is the previous sample, or NULL. The result
 * shares the arrays of `history`. Returns NULL if memory runs out. */
json_t *view_cluster(const struct sample *before,
                     const struct sample *now,
                     const struct history *history);

/* Describe a cluster from which there is no sample, because of `reason`. */
json_t *view_unreachable(const char *reason, const struct history *history);
