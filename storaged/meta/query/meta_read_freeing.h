/* Queries for data that a shard has yet to free (jobs/freeing.h).
 * Errors: those of SQLite */
#pragma once

#include "storaged/meta/query/meta_read.h"

/* As meta_read_orphans(), without those that have neither data in objects nor
 * a reservation. */
MUST_CHECK int meta_read_sized_orphans(struct meta_reader *reader,
                                       uint64_t after,
                                       size_t limit,
                                       struct meta_orphan *ret_orphans,
                                       size_t *ret_n);

/* Whether the trash has an entry that no rule has been applied to yet. */
MUST_CHECK int meta_read_has_new_trash(struct meta_reader *reader,
                                       bool *ret_has);

/* The first object after the serial `after` whose copy has been neither
 * committed nor discarded. It needs FEATURE_LEVEL_DORMANCY. Errors: -ENOENT */
MUST_CHECK int meta_read_claim(struct meta_reader *reader,
                               uint64_t after,
                               struct object_id *ret_id);

constexpr uint64_t META_MOVE_PURGES = UINT64_MAX;

/* How far the shard's part in a move of slots has come: 0 without a move,
 * META_MOVE_PURGES while it deletes the rows that it has handed over, and
 * otherwise its SlotPhase, plus a number that changes with the imported rows.
 */
MUST_CHECK int meta_read_move_progress(struct meta_reader *reader,
                                       uint64_t *ret_progress);

/* Errors: -EAGAIN a move of slots keeps the shard from serving the inode */
MUST_CHECK int meta_read_check_served(struct meta_reader *reader, uint64_t ino);
