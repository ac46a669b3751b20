#include "common/memory/slices.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/checksum.h"

/* TLS delivers slices of at most this size. */
constexpr unsigned SHORT_SLICE_MAX = 16u << 10;
constexpr unsigned FETCHED_SLICES = 4;
constexpr unsigned CACHE_LINE_SIZE = 64;

struct flat {
    struct iovec iov;
    max_align_t data[];
};

uint8_t *slices_init(struct slices *slices, size_t size)
{
    struct flat *flat = malloc(sizeof *flat + size);

    if (flat == nullptr) {
        return nullptr;
    }
    flat->iov = (struct iovec){ flat->data, size };
    *slices = (struct slices){ &flat->iov, 1, free, flat };
    /* cppcheck-suppress memleak ; `slices` owns it */
    return flat->iov.iov_base;
}

void slices_close(struct slices *slices)
{
    if (slices->release != nullptr) {
        slices->release(slices->owner);
    }
    *slices = (struct slices){ .iov = nullptr };
}

/* The part of a range that is in slice `index`. `*offset` is relative to that
 * slice. Afterwards, `*offset` and `*length` describe the rest for the next. */
static struct iovec take_part(const struct slices *slices,
                              size_t index,
                              size_t *offset,
                              size_t *length)
{
    assert(index < slices->n_iov);
    struct iovec slice = slices->iov[index];
    size_t skip = MIN(*offset, slice.iov_len);
    size_t size = MIN(*length, slice.iov_len - skip);

    *offset -= skip;
    *length -= size;
    return (struct iovec){ (uint8_t *)slice.iov_base + skip, size };
}

void slices_copy(const struct slices *slices,
                 size_t offset,
                 size_t length,
                 uint8_t *target)
{
    for (size_t i = 0; length > 0; i++) {
        struct iovec part = take_part(slices, i, &offset, &length);

        memcpy(target, part.iov_base, part.iov_len);
        target += part.iov_len;
    }
}

size_t slices_select(const struct slices *slices,
                     size_t offset,
                     size_t length,
                     struct iovec *ret_iov)
{
    size_t n = 0;

    for (size_t i = 0; length > 0; i++) {
        ret_iov[n] = take_part(slices, i, &offset, &length);
        n += ret_iov[n].iov_len > 0;
    }
    return n;
}

/* Short slices end before the hardware begins to prefetch them. Fetching
 * several side by side saves a third of the time for their checksums. */
static void prefetch_short(const struct iovec iov[FETCHED_SLICES])
{
    for (size_t at = 0; iov->iov_len <= SHORT_SLICE_MAX && at < iov->iov_len;
         at += CACHE_LINE_SIZE) {
        for (size_t i = 0; i < FETCHED_SLICES; i++) {
            __builtin_prefetch((const uint8_t *)iov[i].iov_base +
                                   MIN(at, iov[i].iov_len),
                               0, 2);
            __asm__ volatile(""); /* GCC would remove a loop without effects */
        }
    }
}

bool slices_verify(const struct slices *slices, const uint32_t *checksums)
{
    size_t in_unit = 0;
    uint32_t crc = 0;

    for (size_t i = 0; i < slices->n_iov; i++) {
        const uint8_t *data = slices->iov[i].iov_base;

        if (i % FETCHED_SLICES == 0 && i + FETCHED_SLICES <= slices->n_iov) {
            prefetch_short(&slices->iov[i]);
        }
        for (size_t left = slices->iov[i].iov_len; left > 0;) {
            size_t step = MIN(left, CHECKSUM_UNIT - in_unit);

            if (step == CHECKSUM_UNIT) {
                step = left - left % CHECKSUM_UNIT;
                if (checksum_verify(data, step, checksums) >= 0) {
                    return false;
                }
                checksums += step / CHECKSUM_UNIT;
            } else {
                crc = checksum_extend_crc32c(in_unit > 0 ? crc : 0, data, step);
                in_unit = (in_unit + step) % CHECKSUM_UNIT;
                if (in_unit == 0 && crc != *checksums++) {
                    return false;
                }
            }
            data += step;
            left -= step;
        }
    }
    return in_unit == 0 || crc == *checksums;
}
