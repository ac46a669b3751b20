/* Read functions that the other modules of a block store use. */
#pragma once

#include "common/err.h"
#include "storaged/block/block_index.h"
#include "storaged/block/segment/record.h"

struct block_store;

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
