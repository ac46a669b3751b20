/* Reading the rows of moving slots in chunks, for their target. The caller
 * holds a transaction on the connection. All functions may fail with the errors
 * of SQLite and -ENOMEM.
 *
 * A chunk ends after `rows_max` rows or SLOT_CHUNK_BYTES, but never between
 * rows with the same key. */
#pragma once

#include <stddef.h>

#include "cluster/map/slot_set.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/sql/meta_sql.h"

constexpr unsigned SLOT_CHUNK_BYTES = 256u << 10;

/* SlotChunk.backlog while tables remain to be scanned. */
constexpr uint64_t SLOT_BACKLOG_UNKNOWN = UINT64_MAX;

/* Read the chunk that follows `cursor`: rows of the tables, in order, and after
 * the last table the rows that have changed since the move began. The caller
 * owns the chunk. It has `next`, `row`, `object` and `backlog`, and a zero
 * `loan` for each object. `rows_max` is 1..LOAN_OBJECTS_MAX. */
MUST_CHECK int slot_export_read(struct meta_sql *sql,
                                const struct slot_set *slots,
                                const Gabion__SlotCursor *cursor,
                                size_t rows_max,
                                Gabion__SlotChunk **ret_chunk);
