#include "common/coarse_set.h"

#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/bisect.h"

void coarse_set_close(struct coarse_set *set)
{
    free(set->keys);
    *set = (struct coarse_set){ .keys = nullptr };
}

static void add_all(struct coarse_set *set)
{
    coarse_set_close(set);
    set->shift = COARSE_SET_ALL;
}

/* Index of the first key that is not below `key`. */
static size_t lower_bound(const struct coarse_set *set, uint64_t key)
{
    return BISECT(0, set->n_keys, i, set->keys[i] < key);
}

bool coarse_set_may_overlap(const struct coarse_set *set,
                            uint64_t first,
                            uint64_t last)
{
    size_t index;

    if (set->shift >= COARSE_SET_ALL) {
        return true;
    }
    index = lower_bound(set, first >> set->shift);
    return index < set->n_keys && set->keys[index] <= last >> set->shift;
}

bool coarse_set_may_contain(const struct coarse_set *set, uint64_t number)
{
    return coarse_set_may_overlap(set, number, number);
}

static void drop_one_bit(struct coarse_set *set)
{
    size_t n = 0;

    for (size_t i = 0; i < set->n_keys; i++) {
        uint64_t key = set->keys[i] >> 1;

        if (n == 0 || set->keys[n - 1] != key) {
            set->keys[n++] = key;
        }
    }
    set->n_keys = n;
    set->shift++;
}

void coarse_set_add(struct coarse_set *set, uint64_t number)
{
    size_t index;

    while (!coarse_set_may_contain(set, number)) {
        if (set->n_keys == COARSE_SET_KEYS_MAX) {
            drop_one_bit(set);
        } else if (ARRAY_GROW(&set->keys, set->n_keys) != 0) {
            add_all(set);
        } else {
            index = lower_bound(set, number >> set->shift);
            memmove(&set->keys[index + 1], &set->keys[index],
                    (set->n_keys++ - index) * sizeof *set->keys);
            set->keys[index] = number >> set->shift;
        }
    }
}

void coarse_set_merge(struct coarse_set *set,
                      const uint64_t *keys,
                      size_t n_keys,
                      unsigned shift)
{
    if (shift >= COARSE_SET_ALL) {
        add_all(set);
        return;
    }
    while (set->shift < shift) {
        drop_one_bit(set);
    }
    for (size_t i = 0; i < n_keys; i++) {
        coarse_set_add(set, keys[i] << shift);
    }
}
