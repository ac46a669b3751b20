#include "tests/sim/cluster/workload/values.h"

bool values_have(const struct values *values, uint32_t value)
{
    for (unsigned i = 0; i < values->n_others; i++) {
        if (values->others[i] == value) {
            return true;
        }
    }
    return value == 0 ? values->has_zero : values->has_all_others;
}

static void add_one(struct values *values, uint32_t value)
{
    if (values_have(values, value)) {
        return;
    }
    if (value == 0) {
        values->has_zero = true;
    } else if (values->n_others < VALUES_MAX) {
        values->others[values->n_others++] = value;
    } else {
        values->has_all_others = true;
    }
}

struct values values_of(uint32_t value)
{
    struct values values = { 0 };

    add_one(&values, value);
    return values;
}

void values_add(struct values *values, const struct values *more)
{
    values->has_zero |= more->has_zero;
    values->has_all_others |= more->has_all_others;
    for (unsigned i = 0; i < more->n_others; i++) {
        add_one(values, more->others[i]);
    }
}

struct values values_common(const struct values *a, const struct values *b)
{
    const struct values *listed = a->has_all_others ? b : a;
    struct values common = {
        .has_zero = a->has_zero && b->has_zero,
        .has_all_others = a->has_all_others && b->has_all_others,
    };

    for (unsigned i = 0; i < listed->n_others; i++) {
        if (values_have(b, listed->others[i])) {
            add_one(&common, listed->others[i]);
        }
    }
    return common;
}

bool values_meet(const struct values *a, const struct values *b)
{
    struct values common = values_common(a, b);

    return common.has_zero || common.has_all_others || common.n_others > 0;
}

bool values_are_several(const struct values *values)
{
    return values->has_all_others || values->n_others + values->has_zero > 1;
}

void values_print(const struct values *values, FILE *file)
{
    (void)fputs(values->has_zero ? "{ 0" : "{", file);
    for (unsigned i = 0; i < values->n_others; i++) {
        (void)fprintf(file, " %u", values->others[i]);
    }
    (void)fputs(values->has_all_others ? " nonzero }" : " }", file);
}
