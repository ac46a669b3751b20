/* The further ranges of a GetBlock request (`more` in block.proto). */
#pragma once

#include <stddef.h>

#include "common/err.h"
#include "common/object/block_io.h"
#include "proto/block.pb-c.h"
#include "storaged/block/block_store.h"

/* The data of the ranges, ready to be sent as GetBlockReply.more. Do not move
 * it, because it points into itself. */
struct more_ranges {
    size_t n;
    Gabion__BlockRangeData *replies[BLOCK_MORE_MAX];
    Gabion__BlockRangeData data[BLOCK_MORE_MAX];
    struct block_piece pieces[BLOCK_MORE_MAX];
};

/* Errors: -EINVAL too many ranges, or an invalid one; described in `msg` */
MUST_CHECK int more_ranges_check(const Gabion__GetBlockRequest *request,
                                 struct errmsg *msg);

/* Read the ranges of a valid request. Each has its own error in its reply. With
 * `cached`, returns false if any of them would block; the disk then reads all
 * such ranges in parallel. Call more_ranges_close() in any case. */
bool more_ranges_read(struct more_ranges *more,
                      struct block_store *store,
                      const Gabion__GetBlockRequest *request,
                      bool cached);

void more_ranges_close(struct more_ranges *more);
