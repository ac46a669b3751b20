#include "storaged/meta/db/recent_objects.h"

#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"

void recent_objects_init(struct recent_objects *recent)
{
    *recent = (struct recent_objects){ .complete_ms = clock_mono_ms() };
    (void)pthread_mutex_init(&recent->lock, nullptr);
}

void recent_objects_close(struct recent_objects *recent)
{
    (void)pthread_mutex_destroy(&recent->lock);
    free(recent->entries);
}

void recent_objects_add(struct recent_objects *recent,
                        const struct object_id *id)
{
    int64_t now_ms = clock_mono_ms();
    size_t at;
    int rc = 0;

    LOCK_GUARD(&recent->lock);
    at = recent->n_added % RECENT_OBJECTS_MAX;
    if (recent->n_added < RECENT_OBJECTS_MAX) {
        rc = ARRAY_GROW(&recent->entries, at);
    } else if (recent->entries[at].ms >= recent->complete_ms) {
        recent->complete_ms = recent->entries[at].ms + 1;
    }
    if (rc == 0) {
        recent->entries[at] = (struct recent_object){ *id, now_ms };
        recent->n_added++;
    } else {
        recent->complete_ms = now_ms + 1;
    }
}

static int list_locked(const struct recent_objects *recent,
                       int64_t since_ms,
                       struct object_id **ret_ids,
                       size_t *ret_n)
{
    size_t n_entries = recent->n_added < RECENT_OBJECTS_MAX
                           ? (size_t)recent->n_added
                           : RECENT_OBJECTS_MAX;
    struct object_id *ids;
    size_t n = 0;

    if (since_ms < recent->complete_ms) {
        return -ERANGE;
    }
    ids = calloc(n_entries + 1, sizeof *ids);
    if (ids == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n_entries; i++) {
        if (recent->entries[i].ms >= since_ms) {
            ids[n++] = recent->entries[i].id;
        }
    }
    *ret_ids = ids;
    *ret_n = n;
    return 0;
}

int recent_objects_list(struct recent_objects *recent,
                        int64_t since_ms,
                        struct object_id **ret_ids,
                        size_t *ret_n)
{
    int rc;

    (void)pthread_mutex_lock(&recent->lock);
    rc = list_locked(recent, since_ms, ret_ids, ret_n);
    (void)pthread_mutex_unlock(&recent->lock);
    if (rc == 0) {
        SORT(*ret_ids, *ret_n, by_object_id);
    }
    return rc;
}
