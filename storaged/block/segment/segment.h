/* One segment file: reading, writing, erasing and finding records.
 *
 * The file is `segments/<number>-<salt>.seg`, each number as 16 hexadecimal
 * digits. Records are appended and never overwritten. A deleted record is
 * erased: its bytes are zeroed and its whole pages are deallocated. Puts that
 * failed or were interrupted by a crash, and the unused rest of a run
 * (object_runs.h), leave holes between records.
 *
 * These functions keep no state. Any thread may call them on a segment whose
 * file is open (see segment_set.h, which owns the segments). */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>
#include <sys/uio.h>

#include "common/err.h"
#include "common/sorted.h"
#include "storaged/block/segment/disk.h"
#include "storaged/block/segment/record.h"

/* Maximum size of a segment, in bytes. */
constexpr unsigned SEGMENT_SIZE_MAX = 256u << 20;

/* "<16 digits>-<16 digits>.seg" and NUL. */
constexpr unsigned SEGMENT_NAME_SIZE = 38;

/* An upper bound on the page or block size of any filesystem. */
constexpr unsigned PAGE_LIMIT = 65536;

/* A *place* encodes a segment number and an offset in one integer, with the
 * offset in the low PLACE_BITS bits. Later records of an object have greater
 * places. */
constexpr unsigned PLACE_BITS = 22;

struct segment {
    uint64_t number;    /* from 1; never changes */
    uint64_t salt;      /* never changes */
    int fd;             /* owned; -1 while closed. Guard: the set's lock; stays
                           while `n_users` > 0 */
    unsigned n_users;   /* guard: the set's lock */
    unsigned n_runs;    /* open ones. Guard: the set's lock */
    uint32_t tail;      /* end of all that is reserved. Guard: the set's lock */
    uint32_t file_size; /* lower bound of the file's size. Atomic */
    /* everything below this offset is on stable storage. Guard: the set's
     * lock */
    uint32_t synced;
    /* writeback was started below this offset. Guard: the set's lock */
    uint32_t writeback_end;
    bool dirty; /* has changes that no fdatasync has covered. Guard:
                   the set's lock */
    /* unlinked; freed when its last user releases it. Guard: the set's lock */
    bool removed;
    /* start-up could not read parts of it, so it is not appended to or
     * unlinked, and `covered` does not advance. Guard: the set's lock */
    bool unreadable;
    bool is_changing;   /* see segment_set.h. Guard: the set's lock */
    bool measured;      /* `allocated` is current. Guard: the set's lock */
    uint64_t allocated; /* bytes on the disk. Guard: the set's lock */
    /* no put was in progress below this offset when the open transaction began.
     * Guard: the index lock */
    uint32_t completed;
    /* the lesser of `completed` and `synced` when the open transaction began.
     * Guard: the index lock */
    uint32_t stable;
    /* offset up to which the index covers the segment: see block_index.h.
     * Guard: the index lock */
    uint32_t covered;
    /* see index_segment.final_size. Guard: the index lock */
    uint32_t final_size;
    /* no put was in progress when the open transaction began, and nothing more
     * will be appended. Guard: the index lock */
    bool is_sealed;
    /* cannot be compacted, because its live blocks are damaged. Guard: the
     * index lock */
    bool has_only_damaged;
    bool is_in_tx; /* the open transaction lists it. Guard: the index lock */
    /* its enum reclaim_kind, see reclaim_queue.h. Guard: the index lock */
    uint8_t reclaim;
    uint64_t n_live; /* live blocks in the index. Guard: the index lock */
    /* payload bytes of the live blocks. Guard: the index lock */
    uint64_t live_bytes;
    int64_t delta_live; /* change of n_live by the open transaction. Guard: the
                           index lock */
    /* change of live_bytes by the open transaction. Guard: the index lock */
    int64_t delta_bytes;
    TAILQ_ENTRY(segment) open_link;     /* while `fd` is open */
    TAILQ_ENTRY(segment) changing_link; /* while `is_changing` */
    TAILQ_ENTRY(segment) reclaim_link;  /* while `reclaim` is not 0 */
    STAILQ_ENTRY(segment) tx_link;      /* while `is_in_tx` */
};

TAILQ_HEAD(segment_queue, segment);
STAILQ_HEAD(segment_chain, segment);

/* The in-memory data of a block to be stored. */
struct block_payload {
    const struct iovec *iov; /* borrowed */
    size_t n_iov;
    uint32_t length;           /* sum of the iov lengths */
    const uint32_t *checksums; /* borrowed: checksum_units(length) values */
    uint64_t stream;           /* as in PutBlockRequest */
};

/* The end of a full segment is the first place of the next one. */
static inline uint64_t place_make(const struct segment *segment,
                                  uint32_t offset)
{
    return (segment->number << PLACE_BITS) + offset / RECORD_ALIGN;
}

static inline uint64_t place_segment(uint64_t place)
{
    return place >> PLACE_BITS;
}

static inline uint32_t place_offset(uint64_t place)
{
    return (uint32_t)(place & ((1u << PLACE_BITS) - 1)) * RECORD_ALIGN;
}

void segment_name(uint64_t number,
                  uint64_t salt,
                  char ret_name[SEGMENT_NAME_SIZE]);

/* Whether `name` is exactly that of a segment. */
bool segment_parse_name(const char *name,
                        uint64_t *ret_number,
                        uint64_t *ret_salt);

/* A segment file in a directory listing. */
struct segment_file {
    uint64_t number;
    uint64_t salt;
    uint32_t size;      /* bytes, at most SEGMENT_SIZE_MAX */
    uint64_t allocated; /* bytes on the disk */
};

DEFINE_ORDER(segment_file_by_number, struct segment_file, file, file->number);

/* Fill the empty array `*list` with the directory's segment files, sorted by
 * number. The caller frees it, also on failure. With `allow_partial`, an error
 * of readdir(3) only ends the list. */
MUST_CHECK int segment_list(int dir_fd,
                            bool allow_partial,
                            struct segment_file **list,
                            size_t *n);

/* Write a whole record at `offset`. After an error, any part of it may have
 * been written.
 * Errors: -ENOSPC, -EIO and others of pwritev(2). */
MUST_CHECK int segment_write(struct disk *disk,
                             const struct segment *segment,
                             uint32_t offset,
                             const struct record *record,
                             const struct block_payload *payload);

/* Read into `iov` like preadv2(2), continuing after short reads unless `flags`
 * has RWF_NOWAIT. Returns the number of bytes read, which is short at the end
 * of the file, or a negative errno. With RWF_NOWAIT, returns -EAGAIN unless all
 * the data is cached. */
ssize_t segment_read(struct disk *disk,
                     const struct segment *segment,
                     uint32_t offset,
                     const struct iovec *iov,
                     int n_iov,
                     int flags);

/* Read the header at `offset`.
 * Errors: -EBADMSG no valid header; -EIO; -EAGAIN as for segment_read(). */
MUST_CHECK int segment_read_record(struct disk *disk,
                                   const struct segment *segment,
                                   uint32_t offset,
                                   int flags,
                                   struct record *ret_record);

/* Read the payload of the record at `offset` and compare it with its checksums.
 * Errors: -EBADMSG damaged or cut off; -EIO. */
MUST_CHECK int segment_verify(struct disk *disk,
                              const struct segment *segment,
                              uint32_t offset,
                              const struct record *record);

/* Find the first header that starts in from..end-1, `from` a multiple of
 * RECORD_ALIGN. Unreadable parts are skipped.
 * Errors: -ENOENT there is none. */
MUST_CHECK int segment_find_record(struct disk *disk,
                                   const struct segment *segment,
                                   uint32_t from,
                                   uint32_t end,
                                   uint32_t *ret_offset,
                                   struct record *ret_record);

/* Find the first hole at or after `from`. Start-up only. */
bool segment_find_hole(const struct segment *segment,
                       uint32_t from,
                       uint32_t *ret_from,
                       uint32_t *ret_end);

/* Zero the bytes from..end-1, if any, and deallocate their whole pages.
 * Errors: -EBADMSG that is done, except in a bad sector at either end, which
 * other records may share; -EOPNOTSUPP, -EIO and others of fallocate(2). */
MUST_CHECK int segment_punch(const struct segment *segment,
                             uint32_t from,
                             uint32_t end);

/* As segment_punch(), but a bad sector counts as erased. If the
 * filesystem cannot punch holes, only headers are zeroed: that of a record at
 * `from` and any others found after it.
 * Errors: -EIO and others of fallocate(2). */
MUST_CHECK int segment_erase(struct disk *disk,
                             const struct segment *segment,
                             uint32_t from,
                             uint32_t end);

/* Open a segment's file for reading and writing, with further `flags`. Returns
 * the descriptor, or -1 with errno set. */
int segment_open_file(int dir_fd, const char *name, int flags);
