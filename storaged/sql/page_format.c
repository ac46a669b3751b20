#include "storaged/sql/page_format.h"

#include <assert.h>
#include <endian.h>
#include <string.h>

#include "common/checksum.h"
#include "storaged/state/bad_sector.h"

constexpr unsigned GENERATION_AT = PAGE_BYTES - PAGE_TRAILER_SIZE;
constexpr unsigned CHECKSUM_AT = PAGE_BYTES - 4u;

/* Fields of the database header. */
constexpr unsigned RESERVED_AT = 20;
constexpr unsigned COUNT_AT = 28;

/* Fields of the log header and of a frame header. The lowest bit of the magic
 * number is set if the checksums add big-endian words. */
constexpr unsigned WAL_MAGIC = 0x377f0682;
constexpr unsigned WAL_PAGE_AT = 8;
constexpr unsigned WAL_SALT_AT = 16;
constexpr unsigned WAL_SUM_AT = 24;
constexpr unsigned FRAME_COMMIT_AT = 4;
constexpr unsigned FRAME_SALT_AT = 8;
constexpr unsigned FRAME_SUM_AT = 16;

static uint32_t get_be32(const uint8_t *bytes)
{
    uint32_t value;

    memcpy(&value, bytes, sizeof value);
    return be32toh(value);
}

static uint32_t get_le32(const uint8_t *bytes)
{
    return __builtin_bswap32(get_be32(bytes));
}

static uint64_t get_le64(const uint8_t *bytes)
{
    return get_le32(bytes) | (uint64_t)get_le32(bytes + 4) << 32;
}

void page_stamp(uint8_t *page, uint32_t number, uint64_t generation)
{
    uint64_t stored = htole64(generation);
    uint32_t checksum;

    assert(generation != 0);
    memcpy(page + GENERATION_AT, &stored, sizeof stored);
    checksum = htole32(checksum_crc32c(page, CHECKSUM_AT) ^ number);
    memcpy(page + CHECKSUM_AT, &checksum, sizeof checksum);
}

uint64_t page_generation(const uint8_t *page)
{
    return get_le64(page + GENERATION_AT);
}

uint32_t page_checksum(const uint8_t *page)
{
    return get_le32(page + CHECKSUM_AT);
}

bool page_is_intact(const uint8_t *page, uint32_t number)
{
    return page_generation(page) != 0 &&
           page_checksum(page) == (checksum_crc32c(page, CHECKSUM_AT) ^ number);
}

bool page_has_trailers(const uint8_t *first)
{
    uint8_t repaired[PAGE_BYTES];

    if (first[RESERVED_AT] != 0) {
        return true;
    }
    memcpy(repaired, first, sizeof repaired);
    repaired[RESERVED_AT] = PAGE_TRAILER_SIZE;
    return page_is_intact(repaired, 1);
}

uint32_t page_count(const uint8_t *first)
{
    return get_be32(first + COUNT_AT);
}

uint64_t page_wal_salt(const uint8_t *header)
{
    return get_le64(header + WAL_SALT_AT);
}

uint32_t page_frame_number(const uint8_t *frame)
{
    return get_be32(frame);
}

bool page_frame_is_commit(const uint8_t *frame)
{
    return get_be32(frame + FRAME_COMMIT_AT) != 0;
}

/* The running checksum of a log. */
struct wal_sum {
    uint32_t words[2];
    bool is_big_endian;
};

static void sum_add(struct wal_sum *sum, const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size / 4; i++) {
        uint32_t word = sum->is_big_endian ? get_be32(bytes + 4 * i)
                                           : get_le32(bytes + 4 * i);

        sum->words[i % 2] += word + sum->words[1 - i % 2];
    }
}

static bool sum_matches(const struct wal_sum *sum, const uint8_t *stored)
{
    return sum->words[0] == get_be32(stored) &&
           sum->words[1] == get_be32(stored + 4);
}

static bool is_valid_header(const uint8_t *header, struct wal_sum *ret_sum)
{
    *ret_sum = (struct wal_sum){ .is_big_endian = (get_be32(header) & 1) != 0 };
    sum_add(ret_sum, header, WAL_SUM_AT);
    return (get_be32(header) & ~1u) == WAL_MAGIC &&
           get_be32(header + WAL_PAGE_AT) == PAGE_BYTES &&
           sum_matches(ret_sum, header + WAL_SUM_AT);
}

static bool is_valid_frame(const uint8_t *frame,
                           uint64_t salt,
                           struct wal_sum *sum)
{
    sum_add(sum, frame, FRAME_SALT_AT);
    sum_add(sum, frame + WAL_FRAME_HEADER_SIZE, PAGE_BYTES);
    return page_frame_number(frame) != 0 &&
           get_le64(frame + FRAME_SALT_AT) == salt &&
           sum_matches(sum, frame + FRAME_SUM_AT);
}

int page_wal_scan(int fd,
                  page_frame_cb *visit,
                  void *context,
                  struct page_wal *ret_wal)
{
    uint8_t bytes[WAL_FRAME_SIZE];
    struct wal_sum sum;
    ssize_t n = bad_sector_pread(fd, bytes, WAL_HEADER_SIZE, 0);
    int rc = 0;

    *ret_wal = (struct page_wal){ 0 };
    if (n != WAL_HEADER_SIZE || !is_valid_header(bytes, &sum)) {
        return n < 0 ? (int)n : 0;
    }
    ret_wal->salt = page_wal_salt(bytes);
    for (uint32_t number = 1; rc == 0; number++) {
        n = bad_sector_pread(fd, bytes, sizeof bytes,
                             (uint64_t)page_frame_offset(number));
        if (n != WAL_FRAME_SIZE ||
            !is_valid_frame(bytes, ret_wal->salt, &sum)) {
            return n < 0 ? (int)n : 0;
        }
        if (page_frame_is_commit(bytes)) {
            ret_wal->n_committed = number;
        }
        rc = visit(context, number, bytes);
    }
    return rc;
}
