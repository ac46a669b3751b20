#include "client/data/log_discard.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/thread/lock_guard.h"

#include "client/data/file_types.h"

/* Further objects are left to `orphan_after`. */
constexpr size_t OBJECTS_MAX = 4096;

/* The pause after a shard has not replied, so that it delays few writers. */
constexpr int RETRY_MS = 3000;

void log_discard_init(struct log_discard *discard)
{
    *discard = (struct log_discard){ .lock = PTHREAD_MUTEX_INITIALIZER };
}

void log_discard_close(struct log_discard *discard)
{
    free(discard->objects);
    (void)pthread_mutex_destroy(&discard->lock);
}

void log_discard_add(struct log_discard *discard,
                     const struct object_info *object)
{
    assert(object->size > 0);
    LOCK_GUARD(&discard->lock);
    if (discard->n_objects < OBJECTS_MAX &&
        ARRAY_GROW(&discard->objects, discard->n_objects) == 0) {
        discard->objects[discard->n_objects++] = *object;
    }
}

static bool take_due(struct log_discard *discard,
                     struct object_info *ret_object)
{
    LOCK_GUARD(&discard->lock);
    if (discard->n_objects == 0 || clock_mono_ms() < discard->retry_ms) {
        return false;
    }
    *ret_object = discard->objects[0];
    discard->objects[0] = discard->objects[--discard->n_objects];
    return true;
}

/* Each object has an op of its own, because the shard may have refused some. */
bool log_discard_send(struct log_discard *discard, struct file_meta *meta)
{
    struct object_info object;

    while (take_due(discard, &object)) {
        if (meta->give_up != nullptr &&
            meta->give_up(meta, &object) == -EAGAIN) {
            log_discard_add(discard, &object);
            LOCK_GUARD(&discard->lock);
            discard->retry_ms = clock_mono_ms() + RETRY_MS;
        }
    }
    LOCK_GUARD(&discard->lock);
    return discard->n_objects > 0;
}
