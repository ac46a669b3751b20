/* Checks the open SQLite databases of a node in the background.
 *
 * A thread probes each database once a second (page_scrub_probe()). It reads
 * all pages once per scrub_period, and on request. The progress of that pass is
 * saved in the block index. After a start it reads the log and the first
 * DB_SCRUB_START_PAGES of each database, and then resumes the pass.
 *
 * A damaged shard database is repaired by its replica. The Raft log and the
 * block index are repaired when the node starts, so their damage calls for a
 * restart. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/block/block_store.h"
#include "storaged/state/cluster_view.h"

constexpr unsigned DB_SCRUB_START_PAGES = 4096;

struct db_scrubber;

/* Call it before the Raft log and the block index of the data directory `data`
 * are opened: it watches them (page_watch.h). Errors: -ENOMEM, -ENAMETOOLONG */
MUST_CHECK int db_scrubber_new(const char *data,
                               struct db_scrubber **ret_scrubber);

/* The scrubber must be stopped or never started. NULL is allowed. */
void db_scrubber_free(struct db_scrubber *scrubber);

/* `view` and `store` are borrowed; only the map of `view` is used.
 * Errors: -EAGAIN no more threads */
MUST_CHECK int db_scrubber_start(struct db_scrubber *scrubber,
                                 const struct cluster_view *view,
                                 struct block_store *store);

/* Does nothing when not started. */
void db_scrubber_stop(struct db_scrubber *scrubber);

/* Start a new pass now. Any thread, like the functions below. */
void db_scrubber_request_pass(struct db_scrubber *scrubber);

/* Whether a pass that db_scrubber_request_pass() has requested is unfinished.
 */
bool db_scrubber_has_request(struct db_scrubber *scrubber);

/* Whether the Raft log or the block index is damaged. */
bool db_scrubber_needs_restart(struct db_scrubber *scrubber);
