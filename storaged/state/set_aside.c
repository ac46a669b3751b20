#include "storaged/state/set_aside.h"

#include <assert.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"

static uint64_t sum_locked(struct set_aside *aside, int64_t now_ms)
{
    uint64_t total = 0;

    for (size_t i = 0; i < SHARDS_MAX; i++) {
        total += now_ms < aside->until_ms[i] ? aside->requests[i].size : 0;
    }
    aside->total = total;
    return total;
}

void set_aside_put(struct set_aside *aside,
                   uint32_t shard,
                   struct set_aside_request request)
{
    struct set_aside_request *last = &aside->requests[shard];
    int64_t now_ms = clock_mono_ms();

    assert(shard < SHARDS_MAX && request.size <= SET_ASIDE_MAX);
    LOCK_GUARD(&aside->lock);
    if (now_ms >= aside->until_ms[shard] || request.term > last->term ||
        (request.term == last->term && request.serial > last->serial)) {
        *last = request;
        aside->until_ms[shard] = now_ms + SET_ASIDE_MS;
        (void)sum_locked(aside, now_ms);
    }
}

uint64_t set_aside_total(struct set_aside *aside)
{
    if (aside == NULL || aside->total == 0) {
        return 0;
    }
    LOCK_GUARD(&aside->lock);
    return sum_locked(aside, clock_mono_ms());
}
