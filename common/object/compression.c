#include "common/object/compression.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <zstd.h>
#include <zstd_errors.h>

constexpr unsigned TABLE_MAGIC = 0x31535a47; /* "GZS1" */
constexpr unsigned WORD_SIZE = 4;

constexpr int LEVEL = 3;

/* A stripe is compressed if that saves one part in so many. A smaller gain is
 * not worth the work of every later read. */
constexpr unsigned GAIN_PARTS = 16;

#define N_IDLE(pool) (sizeof(pool)->idle / sizeof(struct ZSTD_DCtx_s *))

static void put_word(uint8_t *bytes, size_t index, uint32_t value)
{
    value = htole32(value);
    memcpy(bytes + index * WORD_SIZE, &value, WORD_SIZE);
}

static uint32_t get_word(const uint8_t *bytes, size_t index)
{
    uint32_t value;

    memcpy(&value, bytes + index * WORD_SIZE, WORD_SIZE);
    return le32toh(value);
}

/* ----------------------------------------------------------------- geometry */

uint32_t compression_count_frames(uint32_t length)
{
    assert(length <= EC_K_MAX * STRIPE_UNIT_MAX);
    return (length + COMPRESSION_FRAME_SIZE - 1) / COMPRESSION_FRAME_SIZE;
}

static uint32_t table_size(uint32_t length)
{
    return WORD_SIZE * (1 + compression_count_frames(length));
}

uint32_t compression_head_size(uint32_t length)
{
    return stripe_block_size(table_size(length), 1);
}

/* The length of a stored form whose last frame ends at `end`. */
static uint32_t padded_length(uint32_t length, uint32_t k, uint32_t end)
{
    return MAX(end, k * compression_head_size(length));
}

/* Bytes of data in frame `index` of a stripe of `length` bytes. */
static uint32_t frame_length(uint32_t length, uint32_t index)
{
    return MIN(COMPRESSION_FRAME_SIZE, length - index * COMPRESSION_FRAME_SIZE);
}

static uint32_t frame_start(const struct frame_table *table, uint32_t index)
{
    return index > 0 ? table->ends[index - 1] : table_size(table->length);
}

struct block_range compression_locate(const struct frame_table *table,
                                      struct block_range wanted)
{
    uint32_t last = (wanted.start + wanted.length - 1) / COMPRESSION_FRAME_SIZE;
    uint32_t start = frame_start(table, wanted.start / COMPRESSION_FRAME_SIZE);

    assert(wanted.length > 0 && wanted.start + wanted.length <= table->length);
    return (struct block_range){ start, table->ends[last] - start };
}

/* ----------------------------------------------------------------- encoding */

/* A stored form being built. */
struct encoder {
    ZSTD_CCtx *context; /* owned */
    uint8_t *stored;    /* borrowed */
    uint32_t end;       /* of the frames so far */
    uint32_t end_max;
};

/* Errors: -EFBIG the frame would end beyond `end_max`; -ENOMEM */
static int add_frame(struct encoder *encoder,
                     const uint8_t *data,
                     uint32_t length)
{
    uint8_t *frame = encoder->stored + encoder->end;
    uint32_t room = encoder->end_max - encoder->end;
    size_t size = ZSTD_compress2(encoder->context, frame, MIN(room, length - 1),
                                 data, length);

    if (ZSTD_isError(size)) {
        if (ZSTD_getErrorCode(size) != ZSTD_error_dstSize_tooSmall) {
            return -ENOMEM;
        }
        if (length > room) {
            return -EFBIG;
        }
        memcpy(frame, data, length);
        size = length;
    }
    encoder->end += (uint32_t)size;
    return 0;
}

static int add_frames(struct encoder *encoder,
                      const uint8_t *data,
                      uint32_t length)
{
    ZSTD_CCtx *context = encoder->context;
    int rc = 0;

    (void)ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, LEVEL);
    (void)ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1);
    put_word(encoder->stored, 0, TABLE_MAGIC);
    for (uint32_t i = 0; i < compression_count_frames(length) && rc == 0; i++) {
        rc = add_frame(encoder, data + (size_t)i * COMPRESSION_FRAME_SIZE,
                       frame_length(length, i));
        put_word(encoder->stored, 1 + (size_t)i, encoder->end);
    }
    return rc;
}

int compression_encode(const uint8_t *data,
                       uint32_t length,
                       uint32_t k,
                       uint8_t *stored,
                       uint32_t *ret_length)
{
    uint32_t shorter_max = k * (stripe_block_size(length, k) - EC_BLOCK_ALIGN);
    struct encoder encoder = {
        .stored = stored,
        .end = table_size(length),
        .end_max = MIN(shorter_max, length - length / GAIN_PARTS),
    };
    int rc;

    assert(length > 0);
    *ret_length = 0;
    if (padded_length(length, k, 0) > encoder.end_max) {
        return 0;
    }
    encoder.context = ZSTD_createCCtx();
    rc = encoder.context != nullptr ? add_frames(&encoder, data, length)
                                    : -ENOMEM;
    (void)ZSTD_freeCCtx(encoder.context);
    if (rc != 0) {
        return rc == -EFBIG ? 0 : rc;
    }
    *ret_length = padded_length(length, k, encoder.end);
    memset(stored + encoder.end, 0, *ret_length - encoder.end);
    return 0;
}

/* ----------------------------------------------------------------- decoding */

int compression_parse_table(const uint8_t *head,
                            uint32_t k,
                            struct frame_table *table)
{
    uint32_t end = table_size(table->length);

    if (get_word(head, 0) != TABLE_MAGIC) {
        return -EBADMSG;
    }
    for (uint32_t i = 0; i < compression_count_frames(table->length); i++) {
        uint32_t start = end;

        end = get_word(head, 1 + (size_t)i);
        if (end <= start || end - start > frame_length(table->length, i)) {
            return -EBADMSG;
        }
        table->ends[i] = end;
    }
    end = padded_length(table->length, k, end);
    return stripe_block_size(end, k) == table->block_size ? 0 : -EBADMSG;
}

void decompressor_pool_close(struct decompressor_pool *pool)
{
    for (size_t i = 0; i < N_IDLE(pool); i++) {
        (void)ZSTD_freeDCtx(pool->idle[i]);
        pool->idle[i] = nullptr;
    }
}

/* Returns NULL when out of memory. */
static ZSTD_DCtx *take_context(struct decompressor_pool *pool)
{
    ZSTD_DCtx *context = nullptr;

    for (size_t i = 0; i < N_IDLE(pool) && context == nullptr; i++) {
        context =
            __atomic_exchange_n(&pool->idle[i], nullptr, __ATOMIC_ACQ_REL);
    }
    return context != nullptr ? context : ZSTD_createDCtx();
}

static void release_context(struct decompressor_pool *pool, ZSTD_DCtx *context)
{
    for (size_t i = 0; i < N_IDLE(pool) && context != nullptr; i++) {
        context =
            __atomic_exchange_n(&pool->idle[i], context, __ATOMIC_ACQ_REL);
    }
    (void)ZSTD_freeDCtx(context);
}

/* One stored frame. */
struct frame {
    const uint8_t *bytes; /* borrowed */
    uint32_t size;        /* of `bytes` */
    uint32_t length;      /* of its data */
};

/* libzstd would also accept several frames in a row, and its formats from
 * before RFC 8878. Their decoders are not exposed to stored bytes. */
static int decompress(ZSTD_DCtx *context,
                      const struct frame *frame,
                      uint8_t *target)
{
    bool is_one_frame =
        frame->size >= WORD_SIZE &&
        get_word(frame->bytes, 0) == ZSTD_MAGICNUMBER &&
        ZSTD_findFrameCompressedSize(frame->bytes, frame->size) == frame->size;

    return is_one_frame && ZSTD_decompressDCtx(context, target, frame->length,
                                               frame->bytes,
                                               frame->size) == frame->length
               ? 0
               : -EBADMSG;
}

/* Write the range `part` of the frame's data to `target`. */
static int decode_frame(ZSTD_DCtx *context,
                        const struct frame *frame,
                        struct block_range part,
                        uint8_t *target)
{
    uint8_t *whole;
    int rc;

    if (frame->size == frame->length) {
        memcpy(target, frame->bytes + part.start, part.length);
        return 0;
    }
    if (part.length == frame->length) {
        return decompress(context, frame, target);
    }
    whole = malloc(COMPRESSION_FRAME_SIZE);
    rc = whole != nullptr ? decompress(context, frame, whole) : -ENOMEM;
    if (rc == 0) {
        memcpy(target, whole + part.start, part.length);
    }
    free(whole);
    return rc;
}

int compression_decode(struct decompressor_pool *pool,
                       const struct frame_table *table,
                       struct block_range wanted,
                       const uint8_t *frames,
                       uint8_t *target)
{
    uint32_t end = compression_count_frames(wanted.start + wanted.length);
    ZSTD_DCtx *context = take_context(pool);
    int rc = context != nullptr ? 0 : -ENOMEM;

    for (uint32_t i = wanted.start / COMPRESSION_FRAME_SIZE; i < end && rc == 0;
         i++) {
        struct frame frame = { frames, table->ends[i] - frame_start(table, i),
                               frame_length(table->length, i) };
        struct block_range part = stripe_block_range(
            COMPRESSION_FRAME_SIZE, i, wanted.start, wanted.length);

        rc = decode_frame(context, &frame, part, target);
        frames += frame.size;
        target += part.length;
    }
    release_context(pool, context);
    return rc;
}
