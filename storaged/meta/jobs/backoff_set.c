#include "storaged/meta/jobs/backoff_set.h"

void backoff_set_add(struct backoff_set *backoff_set,
                     uint64_t key,
                     uint64_t subkey,
                     int64_t until_ms)
{
    backoff_set->items[backoff_set->next] =
        (struct backoff_set_item){ { key, subkey }, until_ms };
    backoff_set->next = (backoff_set->next + 1) % BACKOFF_SET_MAX;
}

bool backoff_set_has(const struct backoff_set *backoff_set,
                     uint64_t key,
                     uint64_t subkey,
                     int64_t now_ms)
{
    for (size_t i = 0; i < BACKOFF_SET_MAX; i++) {
        const struct backoff_set_item *item = &backoff_set->items[i];

        if (item->key[0] == key && item->key[1] == subkey &&
            now_ms < item->until_ms) {
            return true;
        }
    }
    return false;
}
