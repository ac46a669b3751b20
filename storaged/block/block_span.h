/* Reads neighbouring blocks of a store with one system call, into one buffer.
 * It reports no damage: after any error the caller
 * falls back to block_store_get(). Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/block/block_index.h"

constexpr unsigned BLOCK_SPAN_ROWS_MAX = 32;

struct block_span {
    struct index_row rows[BLOCK_SPAN_ROWS_MAX]; /* in place order */
    size_t n_rows;
    struct buf *buf; /* owned: buf_unref() it */
    size_t start;    /* of the first record in `buf` */
    bool is_pooled;  /* `buf` is from direct_buf.h */
    uint64_t salt;   /* of the segment */
};

/* Whether all of a block is in the page cache. Starts no read. */
bool block_span_is_cached(struct block_store *store,
                          const struct index_row *row);

/* Read the first of `n` rows, which are in place order, and those that closely
 * follow it, up to about 1 MiB. With `is_direct`, bypass the page cache if the
 * filesystem can and a direct buffer is free.
 * Errors: -ENOENT, -EBADMSG the blocks are gone or damaged; -EIO, -ENOMEM */
MUST_CHECK int block_span_read(struct block_store *store,
                               const struct index_row *rows,
                               size_t n,
                               bool is_direct,
                               struct block_span *ret_span);

/* As block_store_get(), for one of `span->rows`. The piece shares the span's
 * buffer, in which its bytes begin at `ret_piece->start`.
 * Errors: -EINVAL, -EBADMSG */
MUST_CHECK int block_span_get(const struct block_span *span,
                              const struct index_row *row,
                              uint32_t offset,
                              uint32_t length,
                              struct block_piece *ret_piece);

/* As block_span_get(), for a block that is read directly and alone.
 * Errors: -EEXIST it is cached; those of the functions above */
MUST_CHECK int block_span_get_direct(struct block_store *store,
                                     const struct block_key *key,
                                     uint32_t offset,
                                     uint32_t length,
                                     struct block_piece *ret_piece);
