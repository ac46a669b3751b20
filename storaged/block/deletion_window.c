#include "storaged/block/deletion_window.h"

#include <stdatomic.h>
#include <sys/param.h>

#include "storaged/block/block_state.h"

/* A probe takes a hard disk at least one rotation. A single slow one may only
 * have waited for other work. */
constexpr int SLOW_PROBE_MS = 8;
constexpr unsigned SLOW_PROBES_MIN = 2;

/* A shard waits for all nodes. The window of another node must not count as a
 * pause, or the nodes would delay each portion of a long series in turns. */
constexpr int64_t PAUSE_MS = 2 * (int64_t)DELETION_WINDOW_MS;

struct deletion_window *deletion_window_of(struct block_store *store)
{
    return &store->deletions;
}

void deletion_window_note_probe(struct deletion_window *window,
                                int64_t took_ms,
                                uint64_t available)
{
    window->n_slow_probes =
        took_ms >= SLOW_PROBE_MS && available >= DELETION_URGENT_SIZE
            ? MIN(window->n_slow_probes + 1, SLOW_PROBES_MIN)
            : 0;
}

bool deletion_window_is_useful(const struct deletion_window *window)
{
    return window->n_slow_probes == SLOW_PROBES_MIN;
}

void deletion_window_enter(struct deletion_window *window, int64_t now_ms)
{
    if (atomic_exchange(&window->next_ms, now_ms + PAUSE_MS) <= now_ms &&
        deletion_window_is_useful(window)) {
        window->end_ms = now_ms + DELETION_WINDOW_MS;
    }
}

int64_t deletion_window_left_ms(const struct deletion_window *window,
                                int64_t now_ms)
{
    int64_t left_ms = window->end_ms - now_ms;

    return MAX(left_ms, 0);
}
