/* The index of a block store: maps each block to its place (segment and
 * offset). It is a SQLite database that can be rebuilt from the segments at any
 * time.
 *
 * For each segment the index records an offset, `covered`. Below it, everything
 * is on stable storage and every live block is in the index. Above it, start-up
 * trusts only the segment itself. `covered` is written in the same transaction
 * that makes it true.
 *
 * Only one thread at a time may call the writing functions (under the store's
 * index lock). Any thread may call block_index_lookup(), block_index_list() and
 * block_index_walk() at any time; they see the last commit.
 *
 * Unless stated otherwise, the errors are -ENOSPC the disk is full; -EBADMSG
 * the index is damaged; -EMFILE one of its files could not be opened, usually
 * because too many are open; -EIO; -ENOMEM. Never open the file by other means
 * in the same process: that would drop its POSIX locks. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"
#include "common/sorted.h"
#include "storaged/block/block_store.h"

struct block_index;

struct index_row {
    struct block_key key;
    uint64_t place;           /* see segment.h; not 0 */
    uint32_t length;          /* of the payload */
    enum block_damage damage; /* DAMAGE_NONE in a new row */
};

DEFINE_ORDER(index_row_by_place, struct index_row, row, row->place);

/* A hash of a key, for tables in memory. */
uint64_t index_key_hash(const struct block_key *key);

struct index_segment {
    uint64_t number;
    uint64_t salt;
    uint32_t covered;    /* bytes */
    uint64_t n_live;     /* rows in the segment */
    uint64_t live_bytes; /* sum of their lengths */
    /* The size of the file, once it is sealed and completely covered; else 0.
     * Start-up reads no row of a segment that still has this size. */
    uint32_t final_size;
};

/* Open the index `path`, or create an empty one. An index gets a full integrity
 * check if it is small, or if it lacks page checksums and was not closed
 * cleanly. Other damage is found when a page is read.
 * Errors: also -EBADMSG it is damaged or has another format. */
MUST_CHECK int block_index_open(const char *path,
                                struct block_index **ret_index,
                                struct errmsg *msg);

/* With `clean`, the next start may trust the file without checking it. No other
 * call may be in progress. NULL is allowed. */
void block_index_close(struct block_index *index, bool clean);

/* Remove the files of an index. Errors: those of unlink(2). */
MUST_CHECK int block_index_discard(const char *path);

/* Between these calls, a new index is written without its write-ahead log,
 * which would need as much space again. It must have no readers. If the second
 * call is not reached, as after a rollback or a crash, the index counts as
 * damaged. */
MUST_CHECK int block_index_begin_rebuild(struct block_index *index);
MUST_CHECK int block_index_end_rebuild(struct block_index *index);

MUST_CHECK int block_index_begin(struct block_index *index);
MUST_CHECK int block_index_commit(struct block_index *index);
void block_index_rollback(struct block_index *index);

/* Find the row of `key` in the open transaction. Its place is 0 if there is
 * none. */
MUST_CHECK int block_index_find(struct block_index *index,
                                const struct block_key *key,
                                struct index_row *ret_row);

/* Insert a row, replacing any row with the same key. `*ret_old` is the replaced
 * row; its place is 0 if there was none. */
MUST_CHECK int block_index_insert(struct block_index *index,
                                  const struct index_row *row,
                                  struct index_row *ret_old);

/* Remove all rows of an object and return them. The caller frees
 * `*ret_rows`. */
MUST_CHECK int block_index_remove_object(struct block_index *index,
                                         const struct object_id *object,
                                         struct index_row **ret_rows,
                                         size_t *ret_n);

/* Remove the row of a place; the place of `*ret_row` is 0 if there is none. */
MUST_CHECK int block_index_remove_place(struct block_index *index,
                                        uint64_t place,
                                        struct index_row *ret_row);

/* Mark the block at `place` as damaged, until it is replaced or deleted. */
MUST_CHECK int block_index_mark_damaged(struct block_index *index,
                                        uint64_t place,
                                        enum block_damage damage);

/* Set and read a variable: a number that is meant to be lost when the index is
 * lost. A variable that was never set reads as 0. */
MUST_CHECK int block_index_set_variable(struct block_index *index,
                                        uint32_t id,
                                        uint64_t value);
MUST_CHECK int block_index_get_variable(struct block_index *index,
                                        uint32_t id,
                                        uint64_t *ret_value);

/* Remove the rows with places from..end-1. */
MUST_CHECK int block_index_remove_range(struct block_index *index,
                                        uint64_t from,
                                        uint64_t end);

/* Count the rows with places from..end-1 and sum up their lengths. */
MUST_CHECK int block_index_count(struct block_index *index,
                                 uint64_t from,
                                 uint64_t end,
                                 uint64_t *ret_n,
                                 uint64_t *ret_bytes);

/* Return the nearest rows below and above `place`. A result's place is 0 if
 * there is no such row. */
MUST_CHECK int block_index_neighbours(struct block_index *index,
                                      uint64_t place,
                                      struct index_row *ret_below,
                                      struct index_row *ret_above);

/* Insert or replace a segment's row, remove it, or list all segment rows. The
 * caller frees `*ret_list`. */
MUST_CHECK int block_index_put_segment(struct block_index *index,
                                       const struct index_segment *segment);
MUST_CHECK int block_index_remove_segment(struct block_index *index,
                                          uint64_t number);
MUST_CHECK int block_index_segments(struct block_index *index,
                                    struct index_segment **ret_list,
                                    size_t *ret_n);

/* Make all commits so far durable. Waits a few seconds for readers that started
 * earlier. Errors: also -EAGAIN those readers have not finished. */
MUST_CHECK int block_index_sync(struct block_index *index);

/* Take one short step to return the space of deleted rows, and of a large
 * write-ahead log, to the filesystem. `*ret_has_more` asks for another call.
 * From now on the log is kept below `wal_room` bytes, within limits.
 * Errors: also -EAGAIN as for block_index_sync(). */
MUST_CHECK int block_index_shrink(struct block_index *index,
                                  uint64_t wal_room,
                                  bool *ret_has_more);

/* Find the row of `key`. Callable from any thread. Errors: also -ENOENT. */
MUST_CHECK int block_index_lookup(struct block_index *index,
                                  const struct block_key *key,
                                  struct index_row *ret_row);

/* Return up to `limit` rows in key order after `after` (NULL: from the first).
 * Callable from any thread. */
MUST_CHECK int block_index_list(struct block_index *index,
                                const struct block_key *after,
                                size_t limit,
                                struct index_row *ret_rows,
                                size_t *ret_n);

/* Return up to `limit` rows in place order after `after`. With `damaged`,
 * return only rows marked as damaged. Callable from any thread. */
MUST_CHECK int block_index_walk(struct block_index *index,
                                uint64_t after,
                                bool damaged,
                                size_t limit,
                                struct index_row *ret_rows,
                                size_t *ret_n);
