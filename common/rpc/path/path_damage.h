/* Reports of the paths that damage messages. TLS discards such a message and
 * its sender repeats it, so no route changes, but some device is faulty.
 * Thread-safe. */
#pragma once

#include "common/rpc/path/path_watch.h"

/* Store up to `n_max` paths that have damaged a message within the last
 * hour. Returns their number. */
size_t path_damage_list(struct rpc_client *client,
                        struct path_report *ret_reports,
                        size_t n_max);

/* Write the metric to `page` (common/metrics.h). */
void path_damage_write_metrics(struct rpc_client *client, FILE *page);
