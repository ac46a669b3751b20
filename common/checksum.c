#include "common/checksum.h"

#include <isa-l/crc.h>
#include <limits.h>
#include <string.h>

#include "common/vector_state.h"

/* Standard form. The vector registers are left as ISA-L leaves them. */
static uint32_t crc_of(uint32_t previous, const void *data, size_t size)
{
    /* ISA-L leaves the initial value and the final xor to its caller, counts in
     * int, and takes a pointer without const although it only reads. */
    unsigned char *next = (unsigned char *)(uintptr_t)data;
    uint32_t crc = ~previous;

    while (size > 0) {
        int step = size < INT_MAX ? (int)size : INT_MAX;

        crc = crc32_iscsi(next, step, crc);
        next += step;
        size -= (size_t)step;
    }
    return ~crc;
}

uint32_t checksum_extend_crc32c(uint32_t crc, const void *data, size_t size)
{
    crc = crc_of(crc, data, size);
    leave_vector_code();
    return crc;
}

uint32_t checksum_extend_crc32(uint32_t crc, const void *data, size_t size)
{
    crc = crc32_gzip_refl(crc, data, size);
    leave_vector_code();
    return crc;
}

uint32_t checksum_crc32c(const void *data, size_t size)
{
    return checksum_extend_crc32c(0, data, size);
}

/* Size of the unit that begins at `offset`. */
static size_t unit_size(size_t size, size_t offset)
{
    return size - offset < CHECKSUM_UNIT ? size - offset : CHECKSUM_UNIT;
}

void checksum_compute(const void *data, size_t size, uint32_t *ret_checksums)
{
    const uint8_t *bytes = data;

    for (size_t offset = 0; offset < size; offset += CHECKSUM_UNIT) {
        *ret_checksums++ = crc_of(0, bytes + offset, unit_size(size, offset));
    }
    leave_vector_code();
}

#ifdef __x86_64__
/* Data that is verified is seldom in the processor's cache, and the hardware
 * prefetches one stream per page. ISA-L reads three within each unit. Reading
 * several units side by side instead takes half the time. */
#define LANES ((size_t)5)

/* Returns the size of a prefix of whole units that have their checksums. */
__attribute__((target("sse4.2"))) static size_t verify_lanes(
    const uint8_t *data,
    size_t size,
    const uint32_t *checksums)
{
    size_t done = 0;

    for (; size - done >= LANES * CHECKSUM_UNIT;
         done += LANES * CHECKSUM_UNIT) {
        uint64_t crcs[LANES] = { ~0u, ~0u, ~0u, ~0u, ~0u };
        uint64_t word;

        for (size_t at = done; at < done + CHECKSUM_UNIT; at += sizeof word) {
#pragma GCC unroll 5
            for (size_t i = 0; i < LANES; i++) {
                memcpy(&word, data + at + i * CHECKSUM_UNIT, sizeof word);
                crcs[i] = __builtin_ia32_crc32di(crcs[i], word);
            }
        }
        for (size_t i = 0; i < LANES; i++) {
            if ((uint32_t)~crcs[i] != *checksums++) {
                return done;
            }
        }
    }
    return done;
}
#endif

long checksum_verify(const void *data, size_t size, const uint32_t *checksums)
{
    const uint8_t *bytes = data;
    long damaged = -1;
    size_t offset = 0;

#ifdef __x86_64__
    if (__builtin_cpu_supports("sse4.2")) {
        offset = verify_lanes(bytes, size, checksums);
        checksums += offset / CHECKSUM_UNIT;
    }
#endif
    for (; offset < size; offset += CHECKSUM_UNIT) {
        if (crc_of(0, bytes + offset, unit_size(size, offset)) !=
            *checksums++) {
            damaged = (long)(offset / CHECKSUM_UNIT);
            break;
        }
    }
    leave_vector_code();
    return damaged;
}
