/* The seal of a database: the small file `NAME-seal` beside `NAME`.
 *
 * Page checksums cannot show that a whole file is an older copy of itself, and
 * SQLite treats a damaged, truncated or missing write-ahead log as one that
 * ends early. The seal records what both files are known to hold.
 *
 * S1 The seal only records what has been synced. It may therefore lag, and
 *    needs no sync when it advances.
 * S2 Before SQLite overwrites, truncates or deletes the log, the seal is marked
 *    `is_wal_retired` and synced.
 * S3 Before a checkpoint, the seal records its frames and is synced. A log that
 *    ended earlier would hide some of the newer pages, and show others.
 *
 * A seal that is missing, has a bad sector or fails its own checksum claims
 * nothing. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/sql/page_format.h"

#define PAGE_SEAL_SUFFIX "-seal"

struct page_seal {
    uint32_t page;       /* last page that a checkpoint synced; 0: none */
    uint64_t generation; /* minimum generation of `page` */
    uint64_t salt;       /* of the log */
    uint32_t n_frames;   /* minimum number of committed frames in the log */
    bool is_wal_retired; /* the log may also be empty, or have `next_salt` */
    uint64_t next_salt;
    bool is_damaged; /* the database must not be used again */
};

/* Open the seal of the database `path` with these flags of open(2). Returns the
 * descriptor, which the caller closes, or the -errno of open(2). */
MUST_CHECK int page_seal_open(const char *path, int flags);

/* Errors: -ENOENT the file holds no valid seal; -EIO */
MUST_CHECK int page_seal_read(int fd, struct page_seal *ret_seal);

/* Read the seal of the database `path`. Errors: those of page_seal_open() and
 * page_seal_read() */
MUST_CHECK int page_seal_load(const char *path, struct page_seal *ret_seal);

/* Overwrite the seal by one write within one sector, without a sync.
 * Errors: -ENOSPC, -EIO */
MUST_CHECK int page_seal_write(int fd, const struct page_seal *seal);

/* Durably mark the database `path`, which is not open, as damaged.
 * Errors: those of page_seal_open() and page_seal_write() */
MUST_CHECK int page_seal_mark_damaged(const char *path);

/* Remove the seal of the database `path`, if it has one. The caller syncs the
 * directory. Errors: those of unlink(2) */
MUST_CHECK int page_seal_remove(const char *path);

/* Whether `wal` is a state that the sealed log can have after a crash. */
bool page_seal_allows(const struct page_seal *seal, const struct page_wal *wal);
