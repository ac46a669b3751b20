/* A set of 64-bit numbers in bounded memory, with false positives.
 *
 * The set stores each number without its lowest `shift` bits, as a *key*. It is
 * exact at first. Whenever the keys exceed COARSE_SET_KEYS_MAX it drops one
 * more bit, so it remains selective if the numbers come in runs, as those of
 * inodes do. Out of memory, it contains all numbers. Not thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

constexpr unsigned COARSE_SET_KEYS_MAX = 512;

/* The shift of a set that contains all numbers. */
constexpr unsigned COARSE_SET_ALL = 64;

/* A zeroed set is empty. Callers may read the members. */
struct coarse_set {
    uint64_t *keys; /* owned, ascending */
    size_t n_keys;
    unsigned shift;
};

/* Free the keys. The set is then empty. */
void coarse_set_close(struct coarse_set *set);

void coarse_set_add(struct coarse_set *set, uint64_t number);

/* Add the numbers of another set, given by its keys, in any order, and its
 * shift. A shift from COARSE_SET_ALL on stands for all numbers. */
void coarse_set_merge(struct coarse_set *set,
                      const uint64_t *keys,
                      size_t n_keys,
                      unsigned shift);

/* False only if the number has never been added, or none from `first` to
 * `last`. */
bool coarse_set_may_overlap(const struct coarse_set *set,
                            uint64_t first,
                            uint64_t last);
bool coarse_set_may_contain(const struct coarse_set *set, uint64_t number);
