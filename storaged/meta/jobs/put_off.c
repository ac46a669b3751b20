#include "storaged/meta/jobs/put_off.h"

void put_off_add(struct put_off *put_off,
                 uint64_t key,
                 uint64_t subkey,
                 int64_t until_ms)
{
    put_off->items[put_off->next] =
        (struct put_off_item){ { key, subkey }, until_ms };
    put_off->next = (put_off->next + 1) % PUT_OFF_MAX;
}

bool put_off_has(const struct put_off *put_off,
                 uint64_t key,
                 uint64_t subkey,
                 int64_t now_ms)
{
    for (size_t i = 0; i < PUT_OFF_MAX; i++) {
        const struct put_off_item *item = &put_off->items[i];

        if (item->key[0] == key && item->key[1] == subkey &&
            now_ms < item->until_ms) {
            return true;
        }
    }
    return false;
}
