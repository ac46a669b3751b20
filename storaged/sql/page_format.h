/* The on-disk layout of checksummed SQLite pages and of SQLite's write-ahead
 * log (https://sqlite.org/fileformat2.html). Pure functions.
 *
 * A page ends with a trailer in the bytes that SQLite reserves for extensions,
 * so the file remains a valid SQLite database. Numbers are little-endian.
 *
 *   4084  generation  8 bytes, never 0; grows with each write of the page
 *   4092  checksum    CRC32C of bytes 0..4091, XOR the page number */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

constexpr unsigned PAGE_BYTES = 4096;

/* Two bits are set: no single bit flip turns it into "no trailer". */
constexpr unsigned PAGE_TRAILER_SIZE = 12;

/* SQLite never writes the page that holds its lock bytes, at 1 GiB. */
constexpr unsigned PAGE_LOCK_NUMBER = (1u << 30) / PAGE_BYTES + 1;

constexpr unsigned WAL_HEADER_SIZE = 32;
constexpr unsigned WAL_FRAME_HEADER_SIZE = 24;
constexpr unsigned WAL_FRAME_SIZE = WAL_FRAME_HEADER_SIZE + PAGE_BYTES;

/* Page numbers and frame numbers start at 1. */
static inline int64_t page_offset(uint32_t number)
{
    return (int64_t)(number - 1) * PAGE_BYTES;
}

static inline int64_t page_frame_offset(uint32_t number)
{
    return WAL_HEADER_SIZE + (int64_t)(number - 1) * WAL_FRAME_SIZE;
}

/* Write the trailer of a page. `generation` is not 0. */
void page_stamp(uint8_t *page, uint32_t number, uint64_t generation);

/* Whether the trailer matches the content and the number of the page. */
bool page_is_intact(const uint8_t *page, uint32_t number);

uint64_t page_generation(const uint8_t *page);
uint32_t page_checksum(const uint8_t *page);

/* Whether the database that starts with the page `first` was written with
 * trailers. Also true if damage has cleared the header field that says so. */
bool page_has_trailers(const uint8_t *first);

/* The size of the database in pages, from its first page. */
uint32_t page_count(const uint8_t *first);

/* The salt in a log header. It differs between any two uses of the log. */
uint64_t page_wal_salt(const uint8_t *header);

/* The page that a frame holds, and whether the frame ends a transaction. */
uint32_t page_frame_number(const uint8_t *frame);
bool page_frame_is_commit(const uint8_t *frame);

/* What SQLite would recover from a log. */
struct page_wal {
    uint64_t salt;        /* 0: the log has no valid header */
    uint32_t n_committed; /* valid frames up to the last commit */
};

/* Called for each valid frame, in order. An error ends the scan. */
typedef int page_frame_cb(void *context, uint32_t number, const uint8_t *frame);

/* Read the log `fd` up to its first invalid frame.
 *
 * Errors: -EBADMSG a bad sector hides where it ends; -EIO; those of `visit` */
MUST_CHECK int page_wal_scan(int fd,
                             page_frame_cb *visit,
                             void *context,
                             struct page_wal *ret_wal);
