#include "client/fs/fs_bypass.h"

#include <assert.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"

/* The unread files after which a series begins. */
constexpr unsigned SERIES_MIN = 3;

void bypass_init(struct bypass *bypass)
{
    (void)pthread_mutex_init(&bypass->lock, nullptr);
    clock_cond_init(&bypass->writeback_ended);
}

void bypass_close(struct bypass *bypass)
{
    assert(LIST_EMPTY(&bypass->ranges));
    (void)pthread_cond_destroy(&bypass->writeback_ended);
    (void)pthread_mutex_destroy(&bypass->lock);
}

/* ------------------------------------------------------------------- series */

bool bypass_note_new(struct bypass *bypass, uint32_t thread, uint64_t ino)
{
    struct bypass_series *series = &bypass->series[thread % BYPASS_N_SERIES];
    LOCK_GUARD(&bypass->lock);
    bool continues = thread != 0 && series->thread == thread &&
                     series->ino != 0 && series->is_closed;

    *series = (struct bypass_series){
        .thread = thread,
        .n_unread = continues ? MIN(series->n_unread + 1, SERIES_MIN) : 0,
        .ino = ino,
    };
    return series->n_unread == SERIES_MIN;
}

void bypass_note_read(struct bypass *bypass, uint64_t ino)
{
    LOCK_GUARD(&bypass->lock);
    for (size_t i = 0; i < BYPASS_N_SERIES; i++) {
        if (bypass->series[i].ino == ino) {
            bypass->series[i].ino = 0;
        }
    }
}

void bypass_note_close(struct bypass *bypass, uint64_t ino)
{
    LOCK_GUARD(&bypass->lock);
    for (size_t i = 0; i < BYPASS_N_SERIES; i++) {
        bypass->series[i].is_closed |= bypass->series[i].ino == ino;
    }
}

/* ----------------------------------------------------------------- mappings */

/* The lowest range of the other kind that overlaps this one, or NULL. */
static const struct bypass_range *find_crossing_locked(
    const struct bypass *bypass,
    const struct bypass_range *range)
{
    const struct bypass_range *lowest = nullptr;
    const struct bypass_range *other;

    LIST_FOREACH (other, &bypass->ranges, link) {
        if (other->ino == range->ino &&
            other->is_writeback != range->is_writeback &&
            other->offset < range->end && range->offset < other->end &&
            (lowest == nullptr || other->offset < lowest->offset)) {
            lowest = other;
        }
    }
    return lowest;
}

void bypass_begin_write(struct bypass *bypass, struct bypass_range *range)
{
    assert(!range->is_writeback);
    LOCK_GUARD(&bypass->lock);
    LIST_INSERT_HEAD(&bypass->ranges, range, link);
    while (find_crossing_locked(bypass, range) != nullptr) {
        (void)pthread_cond_wait(&bypass->writeback_ended, &bypass->lock);
    }
}

bool bypass_begin_writeback(struct bypass *bypass, struct bypass_range *range)
{
    const struct bypass_range *write;

    assert(range->is_writeback);
    LOCK_GUARD(&bypass->lock);
    while (range->offset < range->end &&
           (write = find_crossing_locked(bypass, range)) != nullptr) {
        if (write->offset > range->offset) {
            range->end = write->offset;
        } else {
            range->offset = write->end;
        }
    }
    if (range->offset >= range->end) {
        return false;
    }
    LIST_INSERT_HEAD(&bypass->ranges, range, link);
    return true;
}

void bypass_end(struct bypass *bypass, struct bypass_range *range)
{
    LOCK_GUARD(&bypass->lock);
    LIST_REMOVE(range, link);
    if (range->is_writeback) {
        (void)pthread_cond_broadcast(&bypass->writeback_ended);
    }
}
