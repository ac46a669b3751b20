/* A Bloom filter of names. It never misses a name that was added.
 *
 * Shards send such filters to mounts, so the hash and the choice of bits are
 * part of the protocol. A filter is an array of bytes, which are 0 at first. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* At this size, a filter errs for about one absent name in 1,700. With twice as
 * many names, it errs for one in 40. */
constexpr unsigned NAME_FILTER_BYTES_PER_NAME = 2;

/* The limit on LookupRequest.range_limit. */
constexpr unsigned NAME_FILTER_RANGE_MAX = 4096;

uint32_t name_filter_hash(const void *name, size_t length);

/* `size` must not be 0. */
void name_filter_add(uint8_t *filter, size_t size, uint32_t hash);

/* A filter of size 0 has no names. */
bool name_filter_may_have(const uint8_t *filter, size_t size, uint32_t hash);
