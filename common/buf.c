#include "common/buf.h"

#include <assert.h>
#include <malloc.h>
#include <stdckdint.h>
#include <stdlib.h>

constexpr unsigned ALIGNMENT = 64;

/* aligned_alloc(3) returns the slivers around each block to the heap, where
 * small allocations take them. The freed block is then too short for the next
 * request of its size, and a stream of writes triples the heap. So this aligns
 * by itself, and notes the distance in the byte before the data. */
static uint8_t *allocate_data(size_t size)
{
    uint8_t *start;
    size_t skipped;

    if (ckd_add(&size, size, 2 * ALIGNMENT - 1)) {
        return nullptr;
    }
    start = malloc(size / ALIGNMENT * ALIGNMENT);
    if (start == nullptr) {
        return nullptr;
    }
    skipped = ALIGNMENT - (uintptr_t)start % ALIGNMENT;
    start[skipped - 1] = (uint8_t)skipped;
    return start + skipped;
}

void buf_free_data(uint8_t *data)
{
    if (data != nullptr) {
        assert(data[-1] > 0 && data[-1] <= ALIGNMENT);
        free(data - data[-1]);
    }
}

struct buf *buf_new(size_t size)
{
    struct buf *buf = calloc(1, sizeof *buf);

    if (buf == nullptr) {
        return nullptr;
    }
    buf->data = allocate_data(size);
    if (buf->data == nullptr) {
        free(buf);
        return nullptr;
    }
    buf->size = size;
    buf->refs = 1;
    return buf;
}

struct buf *buf_ref(struct buf *buf)
{
    (void)__atomic_fetch_add(&buf->refs, 1, __ATOMIC_RELAXED);
    return buf;
}

void buf_unref(struct buf *buf)
{
    if (buf == nullptr ||
        __atomic_sub_fetch(&buf->refs, 1, __ATOMIC_ACQ_REL) > 0) {
        return;
    }
    if (buf->on_free != nullptr) {
        buf->on_free(buf, buf->context);
    }
    buf_free_data(buf->data);
    free(buf);
}

void buf_tune_malloc(void)
{
    // NOLINTBEGIN(concurrency-mt-unsafe): there are no threads yet
    (void)mallopt(M_ARENA_MAX, 2);
    (void)mallopt(M_TRIM_THRESHOLD, 256 << 20);
    (void)mallopt(M_TOP_PAD, 16 << 20);
    (void)mallopt(M_MMAP_THRESHOLD, 32 << 20);
    // NOLINTEND(concurrency-mt-unsafe)
}
