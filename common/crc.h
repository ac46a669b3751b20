/* Cyclic redundancy checks that can be extended and concatenated.
 *
 * All values have the standard form: reflected, with an initial value and a
 * final xor of all ones. The CRC of no bytes is 0. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Each with the CRC of "123456789". */
enum crc_kind {
    CRC_32,      /* of gzip: 0xcbf43926 */
    CRC_32C,     /* Castagnoli: 0xe3069283 */
    CRC_64_NVME, /* 0xae8b14860a799888 */
};

/* Given the CRC of some bytes, return the CRC of those bytes followed by
 * `data`. */
uint64_t crc_extend(enum crc_kind kind,
                    uint64_t crc,
                    const void *data,
                    size_t size);

/* Given the CRCs of two byte strings, return the CRC of their concatenation.
 * The time is logarithmic in `second_size`. */
uint64_t crc_concatenate(enum crc_kind kind,
                         uint64_t first,
                         uint64_t second,
                         uint64_t second_size);
