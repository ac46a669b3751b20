/* A CRC is the remainder of a polynomial over GF(2). In reflected form the
 * highest bit of a value is the coefficient of x^0, so a shift to the right
 * multiplies by x.
 *
 * ISA-L computes the 32-bit CRCs. Its version 2.30 has no CRC-64/NVME,
 * so that one is computed here. */
#include "common/crc.h"

#include <endian.h>
#include <pthread.h>
#include <string.h>
#if defined(__x86_64__)
#include <wmmintrin.h>
#endif

#include "common/checksum.h"

struct polynomial {
    uint64_t terms; /* without the highest one */
    uint64_t one;   /* the bit of x^0 */
};

static const struct polynomial polynomials[] = {
    [CRC_32] = { 0xedb88320, UINT64_C(1) << 31 },
    [CRC_32C] = { 0x82f63b78, UINT64_C(1) << 31 },
    [CRC_64_NVME] = { 0x9a6c9329ac4bc9b5, UINT64_C(1) << 63 },
};

/* --------------------------------------------------------------- arithmetic */

static uint64_t multiply(const struct polynomial *modulus,
                         uint64_t a,
                         uint64_t b)
{
    uint64_t product = 0;

    for (uint64_t bit = modulus->one; bit != 0; bit >>= 1) {
        product ^= (a & bit) != 0 ? b : 0;
        b = b >> 1 ^ ((b & 1) != 0 ? modulus->terms : 0);
    }
    return product;
}

/* Return `value` times x^(8 * size): the effect of `size` zero bytes. */
static uint64_t shift(const struct polynomial *modulus,
                      uint64_t value,
                      uint64_t size)
{
    for (uint64_t power = modulus->one >> 8; size != 0; size >>= 1) {
        if ((size & 1) != 0) {
            value = multiply(modulus, value, power);
        }
        power = multiply(modulus, power, power);
    }
    return value;
}

uint64_t crc_concatenate(enum crc_kind kind,
                         uint64_t first,
                         uint64_t second,
                         uint64_t second_size)
{
    return shift(&polynomials[kind], first, second_size) ^ second;
}

/* ------------------------------------------------------------- CRC-64/NVME */

/* Bytes in one step of divide_by_folding(). */
constexpr unsigned FOLD_SIZE = 64;

/* tables[i][b] is the remainder of the byte b followed by i zero bytes. */
static uint64_t tables[8][256];
/* They move the two halves of a 16-byte value ahead by FOLD_SIZE bytes. */
static uint64_t fold_factors[2];
static pthread_once_t tables_once = PTHREAD_ONCE_INIT;

static void fill_tables(void)
{
    const struct polynomial *modulus = &polynomials[CRC_64_NVME];
    /* A carry-less product of reflected values has an extra factor x, so the
     * factors are one power lower: x^7 stands in for one byte. */
    uint64_t x7 = modulus->one >> 7;

    for (unsigned i = 0; i < 8; i++) {
        for (unsigned byte = 0; byte < 256; byte++) {
            tables[i][byte] = shift(modulus, byte, i + 1);
        }
    }
    fold_factors[0] = shift(modulus, x7, FOLD_SIZE + 7);
    fold_factors[1] = shift(modulus, x7, FOLD_SIZE - 1);
}

/* Continue the division, eight bytes at a time. */
static uint64_t divide_by_tables(uint64_t remainder,
                                 const uint8_t *data,
                                 size_t size)
{
    for (; size >= 8; data += 8, size -= 8) {
        uint64_t word;

        memcpy(&word, data, sizeof word);
        word = le64toh(word) ^ remainder;
        remainder = 0;
        for (unsigned i = 0; i < 8; i++) {
            remainder ^= tables[7 - i][word >> 8 * i & 0xff];
        }
    }
    for (size_t i = 0; i < size; i++) {
        remainder = remainder >> 8 ^ tables[0][(remainder ^ data[i]) & 0xff];
    }
    return remainder;
}

#if defined(__x86_64__)
/* Reduce the data to FOLD_SIZE bytes that have the same remainder, by
 * carry-less multiplication. `size` is a nonzero multiple of FOLD_SIZE. */
__attribute__((target("pclmul"))) static uint64_t divide_by_folding(
    uint64_t remainder,
    const uint8_t *data,
    size_t size)
{
    __m128i lanes[FOLD_SIZE / sizeof(__m128i)];
    __m128i factors;

    memcpy(&factors, fold_factors, sizeof factors);
    memcpy(lanes, data, sizeof lanes);
    lanes[0] ^= _mm_cvtsi64_si128((long long)remainder);
    for (size_t offset = FOLD_SIZE; offset < size; offset += FOLD_SIZE) {
        for (size_t i = 0; i < sizeof lanes / sizeof *lanes; i++) {
            __m128i next;

            memcpy(&next, data + offset + i * sizeof next, sizeof next);
            lanes[i] = _mm_clmulepi64_si128(lanes[i], factors, 0x00) ^
                       _mm_clmulepi64_si128(lanes[i], factors, 0x11) ^ next;
        }
    }
    return divide_by_tables(0, (const uint8_t *)lanes, sizeof lanes);
}
#endif

static uint64_t extend_crc64(uint64_t crc, const uint8_t *data, size_t size)
{
    uint64_t remainder = ~crc;

    (void)pthread_once(&tables_once, fill_tables);
#if defined(__x86_64__)
    if (size >= FOLD_SIZE && __builtin_cpu_supports("pclmul")) {
        size_t folded = size - size % FOLD_SIZE;

        remainder = divide_by_folding(remainder, data, folded);
        data += folded;
        size -= folded;
    }
#endif
    return ~divide_by_tables(remainder, data, size);
}

uint64_t crc_extend(enum crc_kind kind,
                    uint64_t crc,
                    const void *data,
                    size_t size)
{
    switch (kind) {
    case CRC_32:
        return checksum_extend_crc32((uint32_t)crc, data, size);
    case CRC_32C:
        return checksum_extend_crc32c((uint32_t)crc, data, size);
    default:
        return extend_crc64(crc, data, size);
    }
}
