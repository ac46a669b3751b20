#include "cluster/meta/name_filter.h"

#include <assert.h>

#include "common/checksum.h"
#include "common/mix64.h"

/* Each name sets one bit in each of the positions of a byte. */
constexpr unsigned N_BITS = 8;

uint32_t name_filter_hash(const void *name, size_t length)
{
    return checksum_crc32c(name, length);
}

static size_t byte_index(size_t size, uint32_t hash, unsigned bit)
{
    return (size_t)((mix64((uint64_t)hash * N_BITS + bit) >> 32) * size >> 32);
}

void name_filter_add(uint8_t *filter, size_t size, uint32_t hash)
{
    assert(size > 0);
    for (unsigned bit = 0; bit < N_BITS; bit++) {
        filter[byte_index(size, hash, bit)] |= (uint8_t)(1u << bit);
    }
}

bool name_filter_may_have(const uint8_t *filter, size_t size, uint32_t hash)
{
    bool may_have = size > 0;

    for (unsigned bit = 0; bit < N_BITS && may_have; bit++) {
        may_have = (filter[byte_index(size, hash, bit)] & 1u << bit) != 0;
    }
    return may_have;
}
