/* Read functions that the other modules of a block store use. */
#pragma once

#include "common/err.h"
#include "storaged/block/block_index.h"
#include "storaged/block/segment/record.h"

struct block_store;

/* Look up a block. The row may be stale (row_cache.h).
 * Errors: -ENOENT, -EIO, -ENOMEM */
MUST_CHECK int block_get_find_row(struct block_store *store,
                                  const struct block_key *key,
                                  struct index_row *ret_row);

/* Widen a range of a block to whole checksum units. Sets neither the buffer nor
 * the checksums. Errors: -EINVAL as for block_store_get(); -EBADMSG */
MUST_CHECK int block_get_plan_piece(const struct index_row *row,
                                    uint32_t offset,
                                    uint32_t length,
                                    struct block_piece *ret_piece);

/* Check that `header` belongs to `row` in the segment with this salt, and copy
 * the checksums of the planned piece from it. Errors: -EBADMSG */
MUST_CHECK int block_get_check_header(const uint8_t *header,
                                      uint64_t salt,
                                      const struct index_row *row,
                                      struct block_piece *piece);

/* Add a successful get to the store's counters. */
void block_get_count(struct block_store *store,
                     const struct block_piece *piece);

/* Read and verify the block at `row`, and return its header in `*ret_record`.
 * Errors: -ENOENT its segment no longer exists; -EBADMSG, -EIO */
MUST_CHECK int block_get_verify_row(struct block_store *store,
                                    const struct index_row *row,
                                    struct record *ret_record);

/* Classify `error`, with which reading the block at `row` has failed. Returns
 * -EAGAIN the block has moved; -ENOENT it was deleted, or is being deleted; an
 * error of the index; otherwise `error`, and damage is logged once. */
MUST_CHECK int block_get_classify_error(struct block_store *store,
                                        const struct index_row *row,
                                        int error);
