#include "client/data/write_memory.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/uio.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"

#include "client/data/io_window.h"
#include "client/ledger/ledger_journal.h"

/* Stripe buffers kept for reuse. */
constexpr unsigned FREE_MAX = 16;

/* Stripes that may wait for a place in the window; while some are large. The
 * same limit holds for all writers, so that none starves. */
constexpr unsigned BACKLOG_MAX = 9;
constexpr unsigned BACKLOG_LARGE_MAX = 2;

/* Small files can always use this fraction of the limit. */
constexpr unsigned SMALL_SHARE = 32;

constexpr uintptr_t HUGE_PAGE_SIZE = (uintptr_t)2 << 20;

struct write_memory {
    pthread_mutex_t lock;   /* guards all below */
    pthread_cond_t changed; /* `changes` was incremented */
    uint64_t limit REBUILT; /* bytes */
    uint64_t loan HINT;     /* see write_memory_set_loan() */
    _Atomic uint64_t n_overflows HINT;
    _Atomic int64_t taken_ms HINT;
    _Atomic uint64_t used REBUILT;       /* bytes in buffers that live */
    _Atomic uint64_t small_used REBUILT; /* of those, in small files */
    size_t stripe_size REBUILT;        /* bytes of an ordinary stripe buffer */
    _Atomic unsigned window REBUILT;   /* stripes */
    uint64_t streams_size REBUILT;     /* see write_memory_add_stream() */
    _Atomic unsigned n_unsent REBUILT; /* stripes queued or being stored */
    _Atomic uint64_t changes REBUILT;  /* see write_memory_changes() */
    bool making_room REBUILT;          /* a thread is freeing memory */
    size_t refs REBUILT;               /* buffers that live, and the owner */
    size_t free_size REBUILT;          /* bytes in free_list */
    size_t n_free REBUILT;             /* in free_list */
    struct iovec free_list[FREE_MAX] REBUILT; /* owned */
};

int write_memory_new(uint64_t limit,
                     size_t stripe_size,
                     struct write_memory **ret_memory)
{
    struct write_memory *memory = calloc(1, sizeof *memory);

    if (memory == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&memory->lock, nullptr);
    clock_cond_init(&memory->changed);
    memory->limit = limit;
    memory->stripe_size = stripe_size;
    memory->window = IO_WINDOW_MIN;
    memory->refs = 1;
    *ret_memory = memory;
    return 0;
}

/* Drop a reference and the lock. */
static void unref_and_unlock(struct write_memory *memory)
{
    bool last = --memory->refs == 0;

    (void)pthread_mutex_unlock(&memory->lock);
    if (!last) {
        return;
    }
    for (size_t i = 0; i < memory->n_free; i++) {
        buf_free_data(memory->free_list[i].iov_base);
    }
    (void)pthread_cond_destroy(&memory->changed);
    (void)pthread_mutex_destroy(&memory->lock);
    free(memory);
}

void write_memory_free(struct write_memory *memory)
{
    if (memory != nullptr) {
        (void)pthread_mutex_lock(&memory->lock);
        unref_and_unlock(memory);
    }
}

static void note_change(struct write_memory *memory)
{
    memory->changes++;
    (void)pthread_cond_broadcast(&memory->changed);
}

/* Called on a buffer's last unref: update the accounting and keep the memory
 * for reuse. */
static void released(struct buf *buf, void *context)
{
    struct write_memory *memory = context;

    (void)pthread_mutex_lock(&memory->lock);
    assert(memory->used >= buf->size);
    memory->used -= buf->size;
    if (buf->data != nullptr && buf->size >= memory->stripe_size &&
        memory->n_free < FREE_MAX &&
        memory->free_size + buf->size <= memory->limit / 3) {
        memory->free_list[memory->n_free++] =
            (struct iovec){ buf->data, buf->size };
        memory->free_size += buf->size;
        buf->data = nullptr;
    }
    note_change(memory);
    unref_and_unlock(memory);
}

/* Take the latest free buffer of `size` bytes, or return NULL. Later ones of
 * other sizes go back to malloc, so the list follows the size in demand. */
static uint8_t *recycle_locked(struct write_memory *memory, size_t size)
{
    while (size >= memory->stripe_size && memory->n_free > 0) {
        struct iovec last = memory->free_list[--memory->n_free];

        memory->free_size -= last.iov_len;
        if (last.iov_len == size) {
            return last.iov_base;
        }
        buf_free_data(last.iov_base);
    }
    return nullptr;
}

static bool is_full_locked(const struct write_memory *memory, size_t size)
{
    uint64_t limit = memory->limit;

    if (memory->loan > 0) {
        assert(memory->free_size <= memory->limit / 3);
        limit += memory->loan + memory->limit / 3 - memory->free_size;
    }
    return memory->used > 0 && memory->used + size > limit;
}

static bool must_wait_locked(const struct write_memory *memory, size_t size)
{
    unsigned backlog =
        memory->streams_size > 0 ? BACKLOG_LARGE_MAX : BACKLOG_MAX;

    return is_full_locked(memory, size) ||
           (size >= memory->stripe_size &&
            memory->n_unsent >= memory->window + backlog);
}

/* A stream cycles through most of the write memory, whose small pages would
 * cost as much to fault in as to fill. */
static void prefer_huge_pages(const struct buf *buf)
{
    size_t skipped = -(uintptr_t)buf->data % HUGE_PAGE_SIZE;

    if (buf->size >= 2 * HUGE_PAGE_SIZE) {
        (void)madvise(buf->data + skipped,
                      (buf->size - skipped) / HUGE_PAGE_SIZE * HUGE_PAGE_SIZE,
                      MADV_HUGEPAGE);
    }
}

/* The context of a buffer in the journal. */
struct journaled {
    struct write_memory *memory TRANSIENT; /* borrowed */
    struct ledger *ledger TRANSIENT;       /* borrowed */
    size_t counted_size TRANSIENT;
};

static void journaled_released(struct buf *buf, void *context)
{
    struct journaled *journaled = context;

    ledger_release_stripe(journaled->ledger, buf->data);
    buf->data = nullptr;
    buf->size = journaled->counted_size;
    released(buf, journaled->memory);
    free(journaled);
}

/* Count a buffer that is about to be allocated. */
static int reserve(struct write_memory *memory, size_t size, bool force)
{
    LOCK_GUARD(&memory->lock);
    if (!force && must_wait_locked(memory, size)) {
        memory->n_overflows += is_full_locked(memory, size);
        return -EAGAIN;
    }
    memory->taken_ms = clock_mono_ms();
    memory->used += size;
    memory->refs++;
    return 0;
}

/* Give an empty buffer `size` bytes that exist already. */
static void fill(struct buf *buf, uint8_t *data, size_t size)
{
    buf_free_data(buf->data);
    buf->data = data;
    buf->size = size;
}

/* NULL if the journal has no room, or when out of memory. */
static struct buf *new_journaled(struct journaled wanted, size_t size)
{
    struct journaled *journaled = malloc(sizeof *journaled);
    struct buf *buf = journaled != nullptr ? buf_new(0) : nullptr;
    uint8_t *data =
        buf != nullptr ? ledger_take_stripe(wanted.ledger, size) : nullptr;

    if (data == nullptr) {
        buf_unref(buf);
        free(journaled);
        return nullptr;
    }
    fill(buf, data, size);
    *journaled = wanted;
    buf->on_free = journaled_released;
    buf->context = journaled;
    return buf;
}

/* NULL when out of memory. */
static struct buf *new_plain(struct write_memory *memory, size_t size)
{
    uint8_t *data = nullptr;
    struct buf *buf;

    if (size >= memory->stripe_size) {
        LOCK_GUARD(&memory->lock);
        data = recycle_locked(memory, size);
    }
    buf = buf_new(data != nullptr ? 0 : size);
    if (buf == nullptr) {
        buf_free_data(data);
        return nullptr;
    }
    if (data != nullptr) {
        fill(buf, data, size);
    } else {
        prefer_huge_pages(buf);
    }
    buf->on_free = released;
    buf->context = memory;
    return buf;
}

int write_memory_take_journaled(struct write_memory *memory,
                                struct ledger *ledger,
                                size_t size,
                                size_t data_size,
                                bool force,
                                struct buf **ret_buf)
{
    int rc = reserve(memory, size, force);
    struct buf *buf = nullptr;

    assert(data_size <= size);
    if (rc != 0) {
        return rc;
    }
    if (ledger != nullptr) {
        buf = new_journaled((struct journaled){ memory, ledger, size },
                            data_size);
    }
    buf = buf != nullptr ? buf : new_plain(memory, size);
    if (buf == nullptr) {
        (void)pthread_mutex_lock(&memory->lock);
        memory->used -= size;
        unref_and_unlock(memory);
        return -ENOMEM;
    }
    *ret_buf = buf;
    return 0;
}

int write_memory_take(struct write_memory *memory,
                      size_t size,
                      bool force,
                      struct buf **ret_buf)
{
    return write_memory_take_journaled(memory, nullptr, size, size, force,
                                       ret_buf);
}

int64_t write_memory_taken_ms(struct write_memory *memory)
{
    return memory->taken_ms;
}

void write_memory_trim(struct write_memory *memory)
{
    LOCK_GUARD(&memory->lock);
    while (memory->n_free > 0) {
        buf_free_data(memory->free_list[--memory->n_free].iov_base);
    }
    memory->free_size = 0;
}

static void small_released(struct buf *buf, void *context)
{
    struct write_memory *memory = context;

    memory->small_used -= buf->size;
    released(buf, memory);
}

int write_memory_take_small(struct write_memory *memory,
                            size_t size,
                            bool force,
                            struct buf **ret_buf)
{
    bool is_reserved = memory->small_used + size <= memory->limit / SMALL_SHARE;
    int rc = write_memory_take(memory, size, force || is_reserved, ret_buf);

    if (rc == 0) {
        memory->small_used += size;
        (*ret_buf)->on_free = small_released;
    }
    return rc;
}

bool write_memory_add_stream(struct write_memory *memory, size_t size)
{
    LOCK_GUARD(&memory->lock);
    bool has_room = memory->streams_size + size <= memory->limit / 2;

    memory->streams_size += has_room ? size : 0;
    return has_room;
}

void write_memory_remove_stream(struct write_memory *memory, size_t size)
{
    LOCK_GUARD(&memory->lock);
    assert(memory->streams_size >= size);
    memory->streams_size -= size;
}

void write_memory_set_window(struct write_memory *memory, unsigned window)
{
    memory->window = window;
}

void write_memory_queued(struct write_memory *memory)
{
    memory->n_unsent++;
}

void write_memory_done(struct write_memory *memory)
{
    LOCK_GUARD(&memory->lock);
    assert(memory->n_unsent > 0);
    memory->n_unsent--;
    note_change(memory);
}

uint64_t write_memory_changes(struct write_memory *memory)
{
    return memory->changes;
}

bool write_memory_wait(struct write_memory *memory, uint64_t changes)
{
    bool changed;

    LOCK_GUARD(&memory->lock);
    while (memory->changes == changes &&
           (memory->n_unsent > 0 || memory->making_room)) {
        (void)pthread_cond_wait(&memory->changed, &memory->lock);
    }
    changed = memory->changes != changes;
    if (!changed) {
        memory->making_room = true;
    }
    return changed;
}

bool write_memory_begin_room(struct write_memory *memory)
{
    LOCK_GUARD(&memory->lock);
    bool was_free = !memory->making_room;

    memory->making_room = true;
    return was_free;
}

void write_memory_made_room(struct write_memory *memory)
{
    LOCK_GUARD(&memory->lock);
    memory->making_room = false;
    (void)pthread_cond_broadcast(&memory->changed);
}

void write_memory_wait_release(struct write_memory *memory, int64_t timeout_ms)
{
    int64_t until_ms = clock_mono_ms() + timeout_ms;
    LOCK_GUARD(&memory->lock);
    uint64_t changes = memory->changes;

    while (memory->changes == changes && memory->used > 0 &&
           clock_cond_wait(&memory->changed, &memory->lock, until_ms)) {
    }
}

bool write_memory_set_loan(struct write_memory *memory, uint64_t size)
{
    LOCK_GUARD(&memory->lock);
    if (size < memory->loan && memory->used > memory->limit + size) {
        return false;
    }
    memory->loan = size;
    note_change(memory);
    return true;
}

uint64_t write_memory_overflows(struct write_memory *memory)
{
    return memory->n_overflows;
}

uint64_t write_memory_used(struct write_memory *memory)
{
    return memory->used;
}

bool write_memory_is_scarce(struct write_memory *memory)
{
    return write_memory_used(memory) > memory->limit / 2;
}
