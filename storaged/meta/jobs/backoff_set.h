/* A backoff set: failed work items are skipped for a while, so that they
 * neither consume all the time nor delay other items. Beyond BACKOFF_SET_MAX
 * items, the oldest are evicted and thus retried sooner. Not thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

constexpr unsigned BACKOFF_SET_MAX = 256;

/* A zeroed struct is an empty set. */
struct backoff_set {
    struct backoff_set_item {
        uint64_t key[2]; /* caller-defined identity of the item */
        int64_t until_ms;
    } items[BACKOFF_SET_MAX];
    size_t next; /* index of the slot to fill next */
};

void backoff_set_add(struct backoff_set *backoff_set,
                     uint64_t key,
                     uint64_t subkey,
                     int64_t until_ms);

bool backoff_set_has(const struct backoff_set *backoff_set,
                     uint64_t key,
                     uint64_t subkey,
                     int64_t now_ms);
