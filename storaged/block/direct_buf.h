/* Reused buffers for direct I/O, up to 64 for the whole process. They are
 * page-aligned and on huge pages, so that the device gets a transfer in one or
 * two pieces. Thread-safe. */
#pragma once

#include <sys/uio.h>

#include "common/buf.h"
#include "storaged/block/segment/record.h"

/* Alignment of the memory, offset and size of a direct transfer. */
constexpr unsigned DIRECT_ALIGN = 4096;

/* The largest record at any offset. */
constexpr unsigned DIRECT_BUF_SIZE = RECORD_PAYLOAD_MAX + 2 * DIRECT_ALIGN;

/* Only streams have blocks of this length. Shorter ones are not direct. */
constexpr unsigned DIRECT_LENGTH_MIN = 512u << 10;

/* An unused buffer keeps its memory this long. Fresh pages cost as much as
 * several transfers, and the files of one job often come with pauses. */
constexpr int DIRECT_BUF_IDLE_MS = 20000;

static inline uint32_t direct_align(uint32_t size)
{
    return (size + DIRECT_ALIGN - 1) & ~(DIRECT_ALIGN - 1);
}

/* Use at most `size` bytes for buffers. Call it before the first one. */
void direct_buf_set_limit(uint64_t size);

/* Return a buffer of DIRECT_BUF_SIZE bytes, or NULL if none is free. Release it
 * with buf_unref(). */
MUST_CHECK struct buf *direct_buf_new(void);

/* An express_payload_cb, which puts a block of a stream where an aligned record
 * has its payload. Senders may be slow, so it leaves half of the buffers free.
 */
MUST_CHECK struct buf *direct_buf_place(size_t length, size_t *ret_offset);

/* If direct_buf_place() has placed `payload`, return the start of its record,
 * which the caller may complete. Otherwise return NULL. */
uint8_t *direct_buf_record_of(const struct iovec *payload);

/* Return the memory of idle buffers to the kernel. Call it periodically. */
void direct_buf_trim(int64_t now_ms);
