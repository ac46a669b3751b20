/* The index's table of dead ranges. It is the queue of the eraser, and survives
 * a crash. An erased range stays listed until its segment is removed, so that
 * the page that it shares with a neighbour is freed with that neighbour.
 *
 * The caller holds the index lock. The errors are those of block_index.h. */
#pragma once

#include "storaged/block/block_index.h"
#include "storaged/block/dead_range.h"

/* Add a range, merged with those next to it. Needs a transaction. */
MUST_CHECK int block_index_add_dead(struct block_index *index,
                                    const struct dead_range *range);

/* Find the first range from the place `from` on that has work left. Its place
 * is 0 if there is none. */
MUST_CHECK int block_index_next_dead(struct block_index *index,
                                     uint64_t from,
                                     struct dead_range *ret_range);

/* Find the last range that begins below the place `end`, erased or not. Its
 * place is 0 if there is none. */
MUST_CHECK int block_index_last_dead(struct block_index *index,
                                     uint64_t end,
                                     struct dead_range *ret_range);

/* Confirm that a range may be erased.
 * Errors: also -EBADMSG it overlaps a live block or exceeds its segment */
MUST_CHECK int block_index_check_dead(struct block_index *index,
                                      const struct dead_range *range);

/* Record that the work of a range is done, unless the range has grown. */
MUST_CHECK int block_index_mark_erased(struct block_index *index,
                                       const struct dead_range *range);

/* Forget what is dead at the places from..end-1, the rest of a segment. Needs a
 * transaction. */
MUST_CHECK int block_index_forget_dead(struct block_index *index,
                                       uint64_t from,
                                       uint64_t end);
