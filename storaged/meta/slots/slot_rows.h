/* Adding and deleting the rows of moving slots, within a transaction of the
 * shard's writer. All functions may fail with the errors of SQLite. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/slot_set.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

/* Apply the rows of a validated chunk, with the changes of live bytes in the
 * tally. Errors, after which nothing has changed: -EINVAL a row does not fit
 * its table or the slots; -EAGAIN a loan has been refused, or the shard does
 * not have a table yet */
MUST_CHECK int slot_rows_import(struct meta_db *db,
                                const struct slot_set *slots,
                                const Gabion__SlotChunk *chunk);

/* Delete one chunk of the slots' rows. `*ret_is_done`: none remain. */
MUST_CHECK int slot_rows_purge(struct meta_db *db,
                               const struct slot_set *slots,
                               size_t rows_max,
                               bool *ret_is_done);

/* Count the orphans that have been imported and have no number here yet. */
MUST_CHECK int slot_rows_count_staged(struct meta_db *db, int64_t *ret_n);

/* Give those orphans the next numbers, so that heartbeats announce them. */
MUST_CHECK int slot_rows_announce_staged(struct meta_db *db);
