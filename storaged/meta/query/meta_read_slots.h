/* Reads for moving slots between shards. All may fail with the errors of SQLite
 * and -ENOMEM. */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/query/meta_read.h"

/* Fill in the reply's `slot_state`. If the request has a cursor and the shard
 * has rows to copy, also fill in `chunk`, from the same snapshot. */
MUST_CHECK int meta_read_slot_export(struct meta_reader *reader,
                                     const Gabion__SlotExport *request,
                                     Gabion__TxnReply *reply);

/* Fill in `moved` and `moving`, and with `by_slot` also `slot_inodes`. */
MUST_CHECK int meta_read_slot_stats(struct meta_reader *reader,
                                    const Gabion__ShardStatsRequest *request,
                                    Gabion__ShardStatsReply *reply);

typedef void meta_lease_found(void *context,
                              const struct meta_lease_conflict *lease);

/* Call `found` for up to 4096 of the shard's exclusive leases, of all kinds; or
 * for one lease of each session that has other leases than range leases. */
MUST_CHECK int meta_read_leases(struct meta_reader *reader,
                                meta_lease_found *found,
                                void *context);
MUST_CHECK int meta_read_lease_holders(struct meta_reader *reader,
                                       meta_lease_found *found,
                                       void *context);

/* Report one range lease of each session that has any. */
MUST_CHECK int meta_read_range_holders(struct meta_reader *reader,
                                       meta_lease_found *found,
                                       void *context);
