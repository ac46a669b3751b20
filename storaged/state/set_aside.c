#include "storaged/state/set_aside.h"

#include <assert.h>

#include "common/thread/lock_guard.h"

void set_aside_put(struct set_aside *aside,
                   uint32_t shard,
                   struct set_aside_request request)
{
    struct set_aside_request *last = &aside->requests[shard];

    assert(shard < SHARDS_MAX && request.size <= SET_ASIDE_MAX);
    LOCK_GUARD(&aside->lock);
    if (request.term > last->term ||
        (request.term == last->term && request.serial >= last->serial)) {
        aside->total += request.size - last->size;
        *last = request;
    }
}

void set_aside_list(struct set_aside *aside, uint64_t ret_sizes[SHARDS_MAX])
{
    LOCK_GUARD(&aside->lock);
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        ret_sizes[i] = aside->requests[i].size;
    }
}

uint64_t set_aside_total(const struct set_aside *aside)
{
    return aside != nullptr ? aside->total : 0;
}
