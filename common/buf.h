/* Reference-counted byte buffers, shared between threads and with gRPC.
 *
 * The reference count is atomic. No lock protects the bytes, so a buffer must
 * not be written once it is shared. Large buffers are recycled by malloc, which
 * main() tunes for that (see buf_tune_malloc()). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

struct buf {
    uint8_t *data; /* owned, aligned to 64 bytes; not zeroed */
    size_t size;   /* bytes at data */
    /* Called by the last buf_unref() before the memory is freed; may be NULL.
     * It runs on any thread, including gRPC's, so it must be short and not
     * block. */
    void (*on_free)(struct buf *buf, void *context);
    void *context; /* borrowed by on_free */
    int refs;      /* atomic; use buf_ref() and buf_unref() */
};

/* A new buffer with one reference. NULL when out of memory. */
MUST_CHECK struct buf *buf_new(size_t size);

struct buf *buf_ref(struct buf *buf);

/* Drop a reference; NULL is allowed. */
void buf_unref(struct buf *buf);

/* Free the `data` of a buffer, for a caller that has taken or replaces it. NULL
 * is allowed. */
void buf_free_data(uint8_t *data);

/* Tune malloc for large messages: keep freed memory, two arenas. Call first
 * thing in main(), before any thread: glibc's defaults cost ten times the CPU
 * on bulk data. */
void buf_tune_malloc(void);
