#include "storaged/block/object_runs.h"

#include <assert.h>
#include <stddef.h>
#include <sys/param.h>

/* A smaller record creates no entry, and a smaller object is not large. */
constexpr unsigned RECORD_SIZE_MIN = 16u << 10;
constexpr unsigned OBJECT_SIZE_MIN = 512u << 10;

/* An object that begins with a full block may well be large. */
constexpr unsigned FULL_SIZE = 256u << 10;

/* Objects with such blocks within this time are written together. At most
 * GUESSES_MAX of them have a run before they prove large. */
constexpr int TOGETHER_MS = 50;
constexpr unsigned GUESSES_MAX = 8;

/* A hard disk transfers this much in the time of five seeks. */
constexpr unsigned RUN_SIZE_MAX = 8u << 20;

/* The index cannot cover the log beyond an open run, so these times limit
 * what a restart scans. */
constexpr int IDLE_MS = 3000;
constexpr int AGE_MS_MAX = 20000;

static void forget(struct object_runs *runs, struct object_run *run)
{
    assert(run->segment == nullptr);
    if (run->had_run) {
        runs->is_uniform = runs->last_size == run->n_bytes;
        runs->last_size = run->n_bytes;
    }
    *run = (struct object_run){ .n_bytes = 0 };
}

struct object_run *object_runs_get(struct object_runs *runs,
                                   const struct object_id *object,
                                   uint32_t size)
{
    struct object_run *oldest = nullptr;

    for (size_t i = 0; i < OBJECT_RUNS_MAX; i++) {
        struct object_run *run = &runs->entries[i];

        if (run->n_bytes > 0 && object_id_compare(&run->object, object) == 0) {
            return run;
        }
        if (run->segment == nullptr &&
            (oldest == nullptr || run->used_ms < oldest->used_ms)) {
            oldest = run;
        }
    }
    if (oldest == nullptr || size < RECORD_SIZE_MIN) {
        return nullptr;
    }
    forget(runs, oldest);
    oldest->object = *object;
    return oldest;
}

/* While several large objects have runs, as many new ones get a run at once. So
 * do a few that begin together. */
static bool expects_streams(const struct object_runs *runs, int64_t now_ms)
{
    unsigned n_large = 0;
    unsigned n_small = 0;
    unsigned n_busy = 0;

    for (size_t i = 0; i < OBJECT_RUNS_MAX; i++) {
        const struct object_run *run = &runs->entries[i];

        n_large += run->had_run && run->n_records > 2;
        n_small += run->had_run && run->n_records <= 2;
        n_busy += run->is_streamed && run->n_bytes >= FULL_SIZE &&
                  now_ms - run->used_ms < TOGETHER_MS;
    }
    return (n_large > 2 && n_small < n_large) ||
           (n_busy > 1 && n_small < GUESSES_MAX);
}

uint32_t object_runs_plan(const struct object_runs *runs,
                          const struct object_run *run,
                          uint32_t size,
                          uint64_t end_place)
{
    uint64_t expected = runs->last_size * (runs->is_uniform ? 1 : 2);
    uint64_t wanted = RUN_SIZE_MAX;

    if (run->end_place == end_place ||
        (run->n_bytes < OBJECT_SIZE_MIN &&
         (size < FULL_SIZE || !expects_streams(runs, run->used_ms)))) {
        return size;
    }
    /* Objects that are written together have similar sizes. */
    if (expected > run->n_bytes) {
        wanted = MIN(wanted, expected - run->n_bytes);
    }
    return (uint32_t)((wanted + size - 1) / size * size);
}

bool object_run_has_expired(const struct object_run *run, int64_t now_ms)
{
    return now_ms - run->used_ms >= IDLE_MS ||
           now_ms - run->opened_ms >= AGE_MS_MAX;
}

void object_runs_forget_idle(struct object_runs *runs, int64_t now_ms)
{
    for (size_t i = 0; i < OBJECT_RUNS_MAX; i++) {
        struct object_run *run = &runs->entries[i];

        if (run->segment == nullptr && now_ms - run->used_ms >= IDLE_MS) {
            forget(runs, run);
        }
    }
}
