#include "storaged/block/direct_buf.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"

constexpr unsigned BUFS_MAX = 64;
constexpr size_t HUGE_PAGE_SIZE = (size_t)2 << 20;
constexpr size_t ARENA_SIZE =
    roundup(BUFS_MAX * (size_t)DIRECT_BUF_SIZE, HUGE_PAGE_SIZE);

/* Static, because gRPC may release a buffer after its store was closed. The
 * first free buffer is always taken, so the idle ones are at the end. */
static struct {
    pthread_mutex_t lock; /* guards everything */
    uint8_t *first;       /* owned, and never unmapped; NULL: not mapped yet */
    uint64_t used;        /* one bit for each buffer */
    uint64_t placed;      /* those of `used` from direct_buf_place() */
    uint64_t excluded;    /* the buffers above the limit */
    size_t n_resident;    /* the buffers from here on have no memory */
    int64_t released_ms[BUFS_MAX];
} arena = { .lock = PTHREAD_MUTEX_INITIALIZER };

void direct_buf_set_limit(uint64_t size)
{
    uint64_t n_bufs = size / DIRECT_BUF_SIZE;

    LOCK_GUARD(&arena.lock);
    arena.excluded = n_bufs < BUFS_MAX ? UINT64_MAX << n_bufs : 0;
}

static void release(struct buf *buf, void *)
{
    LOCK_GUARD(&arena.lock);
    size_t at = (size_t)(buf->data - arena.first) / DIRECT_BUF_SIZE;

    assert(at < arena.n_resident);
    arena.used &= ~(UINT64_C(1) << at);
    arena.placed &= arena.used;
    arena.released_ms[at] = clock_mono_ms();
    buf->data = nullptr;
}

static void map_locked(void)
{
    uint8_t *map =
        mmap(nullptr, ARENA_SIZE + HUGE_PAGE_SIZE, PROT_READ | PROT_WRITE,
             /* cppcheck-suppress invalidFunctionArg */
             MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (map != MAP_FAILED) {
        arena.first = map + -(uintptr_t)map % HUGE_PAGE_SIZE;
        (void)madvise(arena.first, ARENA_SIZE, MADV_HUGEPAGE);
    }
    /* cppcheck-suppress memleak ; `arena.first` points into it */
}

static struct buf *take_locked(bool is_placed)
{
    struct buf *buf;
    size_t at;

    if (arena.first == nullptr) {
        map_locked();
    }
    buf = arena.first != nullptr && (arena.used | arena.excluded) != UINT64_MAX
              ? malloc(sizeof *buf)
              : nullptr;
    if (buf == nullptr) {
        return nullptr;
    }
    at = (size_t)__builtin_ctzll(~arena.used);
    arena.used |= UINT64_C(1) << at;
    arena.placed |= (uint64_t)is_placed << at;
    arena.n_resident = MAX(arena.n_resident, at + 1);
    *buf = (struct buf){ .data = arena.first + at * DIRECT_BUF_SIZE,
                         .size = DIRECT_BUF_SIZE,
                         .on_free = release,
                         .refs = 1 };
    return buf;
}

struct buf *direct_buf_new(void)
{
    LOCK_GUARD(&arena.lock);
    return take_locked(false);
}

/* The first page is for the start of the request, which may be longer than the
 * header of the record. */
static size_t payload_offset(size_t length)
{
    static_assert(RECORD_HEADER_MAX <= DIRECT_ALIGN, "the record fits");

    return DIRECT_ALIGN + record_header_size((uint32_t)length);
}

struct buf *direct_buf_place(size_t length, size_t *ret_offset)
{
    LOCK_GUARD(&arena.lock);
    if (length < DIRECT_LENGTH_MIN || length > RECORD_PAYLOAD_MAX ||
        2 * __builtin_popcountll(arena.placed) >=
            __builtin_popcountll(~arena.excluded)) {
        return nullptr;
    }
    *ret_offset = payload_offset(length);
    return take_locked(true);
}

uint8_t *direct_buf_record_of(const struct iovec *payload)
{
    LOCK_GUARD(&arena.lock);
    size_t offset = (uintptr_t)payload->iov_base - (uintptr_t)arena.first;
    size_t at = offset / DIRECT_BUF_SIZE;

    return at < BUFS_MAX && (arena.placed >> at & 1) != 0 &&
                   offset % DIRECT_BUF_SIZE == payload_offset(payload->iov_len)
               ? arena.first + at * DIRECT_BUF_SIZE + DIRECT_ALIGN
               : nullptr;
}

static size_t resident_size_locked(void)
{
    return roundup(arena.n_resident * DIRECT_BUF_SIZE, HUGE_PAGE_SIZE);
}

void direct_buf_trim(int64_t now_ms)
{
    LOCK_GUARD(&arena.lock);
    size_t old_size = resident_size_locked();
    size_t size;

    while (arena.n_resident > 0 && arena.used >> (arena.n_resident - 1) == 0 &&
           now_ms - arena.released_ms[arena.n_resident - 1] >=
               DIRECT_BUF_IDLE_MS) {
        arena.n_resident--;
    }
    size = resident_size_locked();
    if (size < old_size) {
        (void)madvise(arena.first + size, old_size - size, MADV_DONTNEED);
    }
}
