#include "storaged/block/erase_tracker.h"

#include <stdlib.h>

#include "common/sorted.h"
#include "common/thread/lock_guard.h"

void erase_tracker_init(struct erase_tracker *erase_tracker)
{
    *erase_tracker = (struct erase_tracker){ .rows = nullptr };
    (void)pthread_mutex_init(&erase_tracker->lock, nullptr);
}

void erase_tracker_close(struct erase_tracker *erase_tracker)
{
    free(erase_tracker->rows);
    (void)pthread_mutex_destroy(&erase_tracker->lock);
}

void erase_tracker_begin(struct erase_tracker *erase_tracker,
                         struct index_row *rows,
                         size_t n)
{
    (void)pthread_mutex_lock(&erase_tracker->lock);
    free(erase_tracker->rows);
    erase_tracker->rows = rows;
    erase_tracker->n_rows = n;
    (void)pthread_mutex_unlock(&erase_tracker->lock);
    (void)__atomic_add_fetch(&erase_tracker->generation, 1, __ATOMIC_SEQ_CST);
}

void erase_tracker_end(struct erase_tracker *erase_tracker)
{
    (void)__atomic_add_fetch(&erase_tracker->generation, 1, __ATOMIC_SEQ_CST);
}

bool erase_tracker_contains(struct erase_tracker *erase_tracker, uint64_t place)
{
    LOCK_GUARD(&erase_tracker->lock);
    return SEARCH(erase_tracker->rows, erase_tracker->n_rows,
                  index_row_by_place, .place = place) != nullptr;
}

uint64_t erase_tracker_generation(const struct erase_tracker *erase_tracker)
{
    return __atomic_load_n(&erase_tracker->generation, __ATOMIC_SEQ_CST);
}

bool erase_tracker_has_changed(const struct erase_tracker *erase_tracker,
                               uint64_t generation)
{
    return generation % 2 != 0 ||
           erase_tracker_generation(erase_tracker) != generation;
}
