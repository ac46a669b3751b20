#include "common/object/recent_syncs.h"

#include "common/clock.h"
#include "common/thread/lock_guard.h"

/* An older reply no longer shows that the node is up and has its disk. */
constexpr int AGE_MS_MAX = 1000;

void recent_syncs_init(struct recent_syncs *recent)
{
    *recent = (struct recent_syncs){ .syncs[0].node = 0 };
    (void)pthread_mutex_init(&recent->lock, nullptr);
}

void recent_syncs_close(struct recent_syncs *recent)
{
    (void)pthread_mutex_destroy(&recent->lock);
}

void recent_syncs_add(struct recent_syncs *recent, struct node_sync sync)
{
    LOCK_GUARD(&recent->lock);
    recent->syncs[sync.node % RECENT_SYNCS_MAX] = sync;
}

bool recent_syncs_cover(struct recent_syncs *recent,
                        uint32_t node,
                        uint64_t instance,
                        uint64_t mark)
{
    const struct node_sync *sync = &recent->syncs[node % RECENT_SYNCS_MAX];

    LOCK_GUARD(&recent->lock);
    return sync->node == node && sync->instance == instance &&
           sync->mark > mark && clock_mono_ms() - sync->end_ms <= AGE_MS_MAX;
}
