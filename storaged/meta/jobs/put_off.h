/* What has failed and is left alone for a while, so that it neither takes all
 * the time nor holds up others. Of more than PUT_OFF_MAX things the first are
 * tried again sooner. For one thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PUT_OFF_MAX 256u

/* Zeros: none. */
struct put_off {
    struct put_off_item {
        uint64_t key[2]; /* what it is, to the caller */
        int64_t until_ms;
    } items[PUT_OFF_MAX];
    size_t next; /* place for the next one */
};

void put_off_add(struct put_off *put_off,
                 uint64_t key,
                 uint64_t subkey,
                 int64_t until_ms);

bool put_off_has(const struct put_off *put_off,
                 uint64_t key,
                 uint64_t subkey,
                 int64_t now_ms);
