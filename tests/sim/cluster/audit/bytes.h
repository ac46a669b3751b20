/* Numbers and checksums in the stored formats. */
#pragma once

#include <endian.h>
#include <isa-l/crc.h>
#include <stdint.h>
#include <string.h>

static inline uint32_t little32(const uint8_t *bytes)
{
    uint32_t value;

    memcpy(&value, bytes, sizeof value);
    return le32toh(value);
}

static inline uint64_t little64(const uint8_t *bytes)
{
    return (uint64_t)little32(bytes + 4) << 32 | little32(bytes);
}

static inline uint32_t big32(const uint8_t *bytes)
{
    return __builtin_bswap32(little32(bytes));
}

static inline uint64_t big64(const uint8_t *bytes)
{
    return (uint64_t)big32(bytes) << 32 | big32(bytes + 4);
}

static inline uint32_t crc32c(uint8_t *bytes, size_t size)
{
    return ~crc32_iscsi(bytes, (int)size, UINT32_MAX);
}
