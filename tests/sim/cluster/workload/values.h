/* A small set of numbers. If it outgrows its space, it stands for all numbers
 * except perhaps 0, which makes a check weaker but never wrong. */
#pragma once

#include <stdint.h>
#include <stdio.h>

constexpr unsigned VALUES_MAX = 11;

/* All zeros is the empty set. */
struct values {
    bool has_zero;
    bool has_all_others;
    uint8_t n_others;
    uint32_t others[VALUES_MAX];
};

#define VALUES_NONZERO ((struct values){ .has_all_others = true })
#define VALUES_ALL     ((struct values){ .has_zero = true, .has_all_others = true })

struct values values_of(uint32_t value);
void values_add(struct values *values, const struct values *more);
struct values values_common(const struct values *a, const struct values *b);
bool values_have(const struct values *values, uint32_t value);
bool values_meet(const struct values *a, const struct values *b);
bool values_are_several(const struct values *values);
void values_print(const struct values *values, FILE *file);
