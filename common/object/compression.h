/* The stored form of a compressed stripe. No I/O.
 *
 * The stripe's data is cut into *frames* of COMPRESSION_FRAME_SIZE bytes, which
 * are compressed separately, so that a read fetches only the frames it needs.
 *
 *   "GZS1" | end of frame 0 | end of frame 1 | ... | frame 0 | frame 1 | ... |
 * 0
 *   <------------------ table ------------------->
 *
 * An end is an offset in the stored form, as 32 bits in little-endian order. A
 * frame is one Zstandard frame (RFC 8878) with a checksum, or the data itself
 * if that is not longer. Zeros pad the stored form until the table fits in its
 * first block, so a reader can fetch the table without knowing the block size.
 *
 * Stored bytes are untrusted: whatever they are, these functions stay within
 * their buffers. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/ec.h"
#include "common/object/stripe.h"

constexpr unsigned COMPRESSION_FRAME_SIZE = 64u << 10;
constexpr unsigned COMPRESSION_FRAMES_MAX =
    EC_K_MAX * STRIPE_UNIT_MAX / COMPRESSION_FRAME_SIZE;

/* Upper bound of compression_head_size(). */
constexpr unsigned COMPRESSION_HEAD_MAX =
    4 * COMPRESSION_FRAMES_MAX + EC_BLOCK_ALIGN;

/* Where the frames of a stripe are stored. */
struct frame_table {
    uint32_t length;     /* of the stripe's data */
    uint32_t block_size; /* of the stored form */
    uint32_t ends[COMPRESSION_FRAMES_MAX];
};

/* The number of frames in `length` bytes of data. */
uint32_t compression_count_frames(uint32_t length);

/* The smallest block size of the stored form of `length` bytes. That many bytes
 * at its start contain the table. */
uint32_t compression_head_size(uint32_t length);

/* Compress a stripe of `k` data blocks into `stored`, which has room for
 * `length` bytes. `*ret_length` is the length of the stored form, whose blocks
 * are shorter than those of the data. It is 0 if compression saves too little.
 *
 * The same data always has the same result, so a put that is repeated neither
 * changes a block nor encrypts other bytes with the same key stream.
 *
 * Errors: -ENOMEM */
MUST_CHECK int compression_encode(const uint8_t *data,
                                  uint32_t length,
                                  uint32_t k,
                                  uint8_t *stored,
                                  uint32_t *ret_length);

/* Fill in `table->ends` from the first compression_head_size() bytes of the
 * stored form. The caller has set the other members.
 * Errors: -EBADMSG the table is malformed, or does not match the block size */
MUST_CHECK int compression_parse_table(const uint8_t *head,
                                       uint32_t k,
                                       struct frame_table *table);

/* The range of the stored form with the frames that hold `wanted`, a nonempty
 * range of the stripe's data. */
struct block_range compression_locate(const struct frame_table *table,
                                      struct block_range wanted);

/* Contexts of libzstd that are kept for reuse, because creating one takes
 * about as long as decompressing a frame. A zeroed pool is ready for use. */
struct decompressor_pool {
    struct ZSTD_DCtx_s *idle[4]; /* owned or NULL; each atomic */
};

void decompressor_pool_close(struct decompressor_pool *pool);

/* Write the bytes `wanted` of the stripe's data to `target`. `frames` has the
 * range of the stored form that compression_locate() returns for them.
 * Errors: -EBADMSG a frame is damaged; -ENOMEM */
MUST_CHECK int compression_decode(struct decompressor_pool *pool,
                                  const struct frame_table *table,
                                  struct block_range wanted,
                                  const uint8_t *frames,
                                  uint8_t *target);
