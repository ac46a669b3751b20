/* The disk space that a node keeps free for preallocated ranges, as the shards'
 * leaders have requested (docs/design/usage.md). A request is valid until the
 * next one. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "cluster/validate/validate.h"

/* The largest request. */
constexpr uint64_t SET_ASIDE_MAX = UINT64_C(1) << 55;

struct set_aside_request {
    uint64_t term; /* with `serial`, it orders the requests of a shard */
    uint64_t serial;
    uint64_t size;
};

/* Initialize with only `lock`. */
struct set_aside {
    _Atomic uint64_t total; /* of `requests` */
    pthread_mutex_t lock;   /* guards what follows, and changes of `total` */
    struct set_aside_request requests[SHARDS_MAX];
};

/* Replace the shard's request, unless that is the later one. */
void set_aside_put(struct set_aside *aside,
                   uint32_t shard,
                   struct set_aside_request request);

void set_aside_list(struct set_aside *aside, uint64_t ret_sizes[SHARDS_MAX]);

/* The sum of the requests, in bytes. `aside` may be NULL. */
uint64_t set_aside_total(const struct set_aside *aside);
