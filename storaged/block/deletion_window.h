/* Lets deletions on a hard disk share their syncs.
 *
 * A deletion costs one sync of the log and one of the erasures, or 60 ms of a
 * hard disk, however little it frees. Each shard sends its own part of what one
 * command has removed. The first deletion after a pause therefore opens a
 * *window*, and all syncs and erasures of deletions wait for its end. A long
 * series of deletions waits only once.
 *
 * Thread-safe. Times are those of clock_mono_ms(). */
#pragma once

#include <stdint.h>

constexpr int DELETION_WINDOW_MS = 2000;

/* With less space than this, writers wait for it, and freeing it is urgent. */
constexpr unsigned DELETION_URGENT_SIZE = 256u << 20;

struct block_store;

/* Zeroed at first. All fields are private. */
struct deletion_window {
    _Atomic unsigned n_slow_probes; /* in a row, while space was ample */
    _Atomic int64_t end_ms;
    _Atomic int64_t next_ms; /* no window opens earlier */
};

/* The store's window, borrowed. */
struct deletion_window *deletion_window_of(struct block_store *store);

/* Record how long a probe of the disk took, and the bytes that are available.
 * For one thread. */
void deletion_window_note_probe(struct deletion_window *window,
                                int64_t took_ms,
                                uint64_t available);

/* Whether syncs are expensive, and nobody needs the space urgently. */
bool deletion_window_is_useful(const struct deletion_window *window);

/* Record that a deletion begins, which may open a window. */
void deletion_window_enter(struct deletion_window *window, int64_t now_ms);

/* The time until the window ends; 0: none is open. */
int64_t deletion_window_left_ms(const struct deletion_window *window,
                                int64_t now_ms);
