#include "storaged/block/direct_buf.h"

#include <stdlib.h>
#include <sys/mman.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"

constexpr size_t ARENA_SIZE = 64 * (size_t)DIRECT_BUF_SIZE;
constexpr unsigned HUGE_PAGE_SIZE = 2u << 20;
constexpr int IDLE_MS = 2000;

/* Static, because gRPC may release a buffer after its store was closed. */
static struct {
    pthread_mutex_t lock; /* guards everything */
    uint8_t *map;         /* owned; NULL: not mapped */
    uint8_t *first;       /* the first buffer, within `map` */
    uint64_t used;        /* one bit for each buffer */
    uint64_t excluded;    /* the buffers above the limit */
    int64_t released_ms;
} arena = { .lock = PTHREAD_MUTEX_INITIALIZER };

void direct_buf_set_limit(uint64_t size)
{
    LOCK_GUARD(&arena.lock);
    arena.excluded =
        size < ARENA_SIZE ? UINT64_MAX << size / DIRECT_BUF_SIZE : 0;
}

static void release(struct buf *buf, void *)
{
    LOCK_GUARD(&arena.lock);
    arena.used &= ~(UINT64_C(1) << (buf->data - arena.first) / DIRECT_BUF_SIZE);
    arena.released_ms = clock_mono_ms();
    buf->data = nullptr;
}

static void map_locked(void)
{
    uint8_t *map =
        mmap(nullptr, ARENA_SIZE + HUGE_PAGE_SIZE, PROT_READ | PROT_WRITE,
             /* cppcheck-suppress invalidFunctionArg */
             MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (map != MAP_FAILED) {
        arena.map = map;
        arena.first = map + -(uintptr_t)map % HUGE_PAGE_SIZE;
        (void)madvise(arena.first, ARENA_SIZE, MADV_HUGEPAGE);
    }
}

struct buf *direct_buf_new(void)
{
    struct buf *buf;
    size_t at;

    LOCK_GUARD(&arena.lock);
    if (arena.map == nullptr) {
        map_locked();
    }
    buf = arena.map != nullptr && (arena.used | arena.excluded) != UINT64_MAX
              ? malloc(sizeof *buf)
              : nullptr;
    if (buf == nullptr) {
        return nullptr;
    }
    at = (size_t)__builtin_ctzll(~arena.used);
    arena.used |= UINT64_C(1) << at;
    *buf = (struct buf){ .data = arena.first + at * DIRECT_BUF_SIZE,
                         .size = DIRECT_BUF_SIZE,
                         .on_free = release,
                         .refs = 1 };
    return buf;
}

void direct_buf_trim(void)
{
    LOCK_GUARD(&arena.lock);
    if (arena.map != nullptr && arena.used == 0 &&
        clock_mono_ms() - arena.released_ms >= IDLE_MS) {
        (void)munmap(arena.map, ARENA_SIZE + HUGE_PAGE_SIZE);
        arena.map = nullptr;
    }
}
