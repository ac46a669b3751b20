/* A backoff set: failed work items are skipped for a while, so that they
 * neither consume all the time nor delay other items. Beyond PUT_OFF_MAX items,
 * the oldest are evicted and thus retried sooner. Not thread-safe. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PUT_OFF_MAX 256u

/* A zeroed struct is an empty set. */
struct put_off {
    struct put_off_item {
        uint64_t key[2]; /* caller-defined identity of the item */
        int64_t until_ms;
    } items[PUT_OFF_MAX];
    size_t next; /* index of the slot to fill next */
};

void put_off_add(struct put_off *put_off,
                 uint64_t key,
                 uint64_t subkey,
                 int64_t until_ms);

bool put_off_has(const struct put_off *put_off,
                 uint64_t key,
                 uint64_t subkey,
                 int64_t now_ms);
