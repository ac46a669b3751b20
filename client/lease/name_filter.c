#include "client/lease/name_filter.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/hash_table.h"

#define BYTES_PER_NAME 2u
#define BITS_PER_PROBE 8u

int name_filter_init(struct name_filter *filter, uint64_t n_names)
{
    size_t size =
        BYTES_PER_NAME *
        (size_t)MIN(MAX(n_names, 1), NAME_FILTER_SIZE_MAX / BYTES_PER_NAME);

    filter->bits = calloc(size, 1);
    filter->size = filter->bits != NULL ? size : 0;
    return filter->bits != NULL ? 0 : -ENOMEM;
}

void name_filter_close(struct name_filter *filter)
{
    free(filter->bits);
    *filter = (struct name_filter){ .bits = NULL };
}

/* The position of the `index`th bit of a name with this hash. */
static size_t bit_of(const struct name_filter *filter,
                     uint64_t hash,
                     unsigned index)
{
    return (size_t)(hash_u64(hash + index) % (filter->size * 8));
}

void name_filter_add(struct name_filter *filter, const char *name)
{
    uint64_t hash = hash_buffer(0, name, strlen(name));

    assert(filter->bits != NULL);
    for (unsigned i = 0; i < BITS_PER_PROBE; i++) {
        size_t bit = bit_of(filter, hash, i);

        filter->bits[bit / 8] |= (uint8_t)(1u << bit % 8);
    }
}

bool name_filter_may_have(const struct name_filter *filter, const char *name)
{
    uint64_t hash = hash_buffer(0, name, strlen(name));
    bool may_have = filter->bits != NULL;

    for (unsigned i = 0; i < BITS_PER_PROBE && may_have; i++) {
        size_t bit = bit_of(filter, hash, i);

        may_have = (filter->bits[bit / 8] & 1u << bit % 8) != 0;
    }
    return may_have;
}
