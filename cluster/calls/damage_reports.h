/* Reports to nodes the blocks that a reader has found damaged (VerifyBlock).
 *
 * A thread, which the first report starts, sends them one at a time, so no read
 * waits for a report. A node that does not reply is retried for a minute.
 * Reports beyond DAMAGE_REPORTS_MAX are dropped, because a disk with so many
 * errors is scrubbed anyway. Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/object_id.h"
#include "common/rpc/rpc_client.h"

constexpr unsigned DAMAGE_REPORTS_MAX = 4096;

struct damage_reports;

/* `rpc` is borrowed. Errors: -ENOMEM */
MUST_CHECK int damage_reports_new(struct rpc_client *rpc,
                                  uint64_t cluster,
                                  struct damage_reports **ret_reports);

/* Send the remaining reports, for a few seconds at most, and free the queue.
 * NULL is allowed. */
void damage_reports_free(struct damage_reports *reports);

/* Queue a report for the node `peer`, unless the same one is waiting. */
void damage_reports_add(struct damage_reports *reports,
                        struct rpc_peer *peer,
                        const struct block_key *key);
