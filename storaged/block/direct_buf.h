/* Reused buffers for direct I/O, up to 64 for the whole process. They are
 * page-aligned and on huge pages, so that the device gets a transfer in one or
 * two pieces. Thread-safe. */
#pragma once

#include "common/buf.h"
#include "storaged/block/segment/record.h"

/* Alignment of the memory, offset and size of a direct transfer. */
constexpr unsigned DIRECT_ALIGN = 4096;

/* The largest record at any offset. */
constexpr unsigned DIRECT_BUF_SIZE = RECORD_PAYLOAD_MAX + 2 * DIRECT_ALIGN;

static inline uint32_t direct_align(uint32_t size)
{
    return (size + DIRECT_ALIGN - 1) & ~(DIRECT_ALIGN - 1);
}

/* Use at most `size` bytes for buffers. Call it before the first one. */
void direct_buf_set_limit(uint64_t size);

/* Return a buffer of DIRECT_BUF_SIZE bytes, or NULL if none is free. Release it
 * with buf_unref(). */
MUST_CHECK struct buf *direct_buf_new(void);

/* Return the memory to the kernel if no buffer was in use for a while. */
void direct_buf_trim(void);
