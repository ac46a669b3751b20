/* `gabion status`: the state that the nodes of a cluster report. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "cli/output/json.h"
#include "cli/output/mirror_figures.h"
#include "cluster/conditions/condition.h"
#include "cluster/health/cluster_status.h"
#include "cluster/health/repair_status.h"

/* Call status_query(), and correct this process's clock by those of the nodes.
 * Errors: those of status_query() */
MUST_CHECK int status_collect(struct rpc_client *rpc,
                              struct cluster_map *map,
                              int64_t deadline_ms,
                              struct cluster_status *ret_status);

/* Like status_collect(), but waits out transient states, because the result may
 * trigger an alert. A shard with a quorum soon has a leader again, as after a
 * leadership transfer, and a small shard verifies a restarted node equally
 * quickly. All nodes are queried repeatedly until then, for at most
 * `patience_ms`. A round is also repeated if it has missed a node that a relay
 * reaches. Each round, and each search for relays, has `timeout_ms` to
 * complete. Errors: those of status_collect() */
MUST_CHECK int status_collect_stable(struct rpc_client *rpc,
                                     struct cluster_map *map,
                                     int64_t timeout_ms,
                                     int64_t patience_ms,
                                     struct cluster_status *ret_status);

/* Print the status as text, starting with the health and its reasons. Shards
 * are listed only if they have a problem, or with `verbose`. So are the nodes
 * of a large cluster. */
void status_print(const struct cluster_status *status,
                  bool verbose,
                  FILE *file);

/* Return "healthy", "unknown", "degraded" or "at risk". Static. */
const char *status_health_name(enum status_health health);

/* List the reasons for the health, such as "1 node down, 3 objects to
 * repair". */
void status_describe_health(const struct cluster_status *status,
                            struct errmsg *ret_text);

/* Print the status as one JSON object. */
void status_print_json(const struct cluster_status *status, FILE *file);

/* Summarize the progress of repair, such as "3 objects to repair, 1 endangered,
 * 12 MiB/s, about 2 minutes left". */
void status_describe_repair(const struct repair_status *repair,
                            struct errmsg *ret_text);

/* What the repair waits for, such as "1 more node"; "" if it can finish. */
struct errmsg status_describe_obstacle(const struct repair_status *repair);

/* Print the state of the blocks, and how many more nodes may fail. */
void status_print_repair(const struct cluster_status *status, FILE *file);

/* Add the members "repair" and "rewrite" to a JSON object. */
void status_put_repair(const struct cluster_status *status, json_t **object);

/* As the leader of shard 0 reports them; zeros if there is none. */
struct mirror_figures status_mirrors(const struct cluster_status *status);
