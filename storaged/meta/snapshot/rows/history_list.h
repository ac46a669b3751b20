/* A shard's epoch and its list of snapshots. The functions are for the writer,
 * from FEATURE_LEVEL_HISTORY on, and take validated messages. All can fail with
 * the errors of SQLite; after any other error nothing has changed. */
#pragma once

#include "proto/metadata.pb-c.h"
#include "storaged/meta/snapshot/rows/history_prune.h"

/* Apply the op. Errors: see HistoryAction */
MUST_CHECK int history_list_change(struct history *history,
                                   const Gabion__ChangeHistory *op,
                                   const struct history_pruner *pruner);

/* Raise the epoch to at least `epoch`. */
MUST_CHECK int history_list_advance(struct history *history, uint64_t epoch);

/* Reconcile the list with that in the last chunk of a move. A snapshot stays
 * listed only if the shard has all of its rows afterwards. `is_empty`: the
 * shard has served no slots so far. */
MUST_CHECK int history_list_merge(struct history *history,
                                  const Gabion__SlotChunk *last,
                                  bool is_empty);
