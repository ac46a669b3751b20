/* Finds files whose data has an outdated coding (meta_read_outdated()).
 *
 * A request for statistics runs on a poller thread, and takes only the first
 * step of the search. That is enough unless the shard has much data in weak
 * codings. For that case, this job of the leader keeps the result of a complete
 * search. It repeats the search regularly, because files also return from the
 * trash and from snapshots.
 *
 * Thread-safe. */
#pragma once

#include "proto/metadata.pb-c.h"
#include "storaged/meta/shard/shard_job.h"

struct coding_search; /* the state of the job */

extern const struct shard_job_type coding_search_job;

/* Discard the result, because a file's policy, the slots or the leader have
 * changed. */
void coding_search_restart(struct coding_search *search);

/* Set `outdated_policy` or `searches_outdated`. Errors: those of SQLite */
MUST_CHECK int coding_search_report(struct coding_search *search,
                                    struct meta_reader *reader,
                                    Gabion__ShardStatsReply *reply);
