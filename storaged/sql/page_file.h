/* The state of one open database that all connections of this process share.
 * Used by page_file.c (opening, the seal), page_vfs.c (SQLite's I/O) and
 * page_scrub.c.
 *
 * The trailer proves that a page was once written at its position. The tables
 * here also prove that it is the latest version: they hold the checksum of
 * every page and of every log frame that this process has written or verified.
 * Log frames have only this protection while the database is open. SQLite
 * verifies its own frame checksums only during recovery, and it computes them
 * before the VFS could update a trailer. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/err.h"
#include "storaged/sql/page_seal.h"
#include "storaged/sql/page_shm.h"

/* Values indexed by page number or frame number; 0 means "unknown". */
struct page_table {
    uint32_t *values; /* owned */
    size_t capacity;
};

/* Lock order: the lock of the list of open files, then io_lock, then lock. */
struct page_file {
    struct page_file *next; /* borrowed; guard: the list's lock */
    unsigned n_connections; /* guard: the list's lock */
    char *path;             /* owned: SQLite's full path name */
    char *wal_path;         /* owned */
    int fd; /* owned: the main file. Closing it drops the process's POSIX locks,
               so it stays open until the last connection has closed */
    int seal_fd;              /* owned; -1: the database has no seal */
    atomic_bool has_trailers; /* false: nothing is checked */
    atomic_bool is_damaged;   /* all I/O fails; only with a seal */
    atomic_bool is_log_named; /* the log's name is durable */
    struct page_shm shm;
    struct page_wal recovered; /* the log as it was found; constant */

    /* Held to write the main file, and to read it other than through SQLite. */
    pthread_mutex_t io_lock;
    uint64_t generation; /* guard: io_lock. Of the last page written */
    uint32_t last_page;  /* guard: io_lock. Last page written; 0: none */

    pthread_mutex_t lock;          /* guards what follows */
    struct page_table pages;       /* checksums in the trailers */
    struct page_table frames;      /* CRC32C of the pages in the log */
    struct page_table frame_pages; /* numbers of the pages in the log */
    struct page_seal seal;         /* kept up to date even without seal_fd */
    uint32_t last_commit;          /* the last commit frame written */
    uint32_t n_committed;          /* frames of completed transactions */
};

/* Register one more connection to the existing database `path`. The first
 * connection checks the files against the seal, unless it is read-only. A
 * mismatch is not an error here, but sets `is_damaged`. Errors: -EIO, -ENOMEM,
 * those of open(2) */
MUST_CHECK int page_file_open(const char *path,
                              bool is_writable,
                              struct page_file **ret_file);
void page_file_close(struct page_file *file);

/* Return the open database `path` with its io_lock held, which keeps it open
 * until the caller unlocks it. Returns NULL if the database is not open. */
struct page_file *page_file_find_and_lock(const char *path);

/* Record and report damage. Returns -EBADMSG. The caller must not hold `lock`,
 * here and in all functions below. */
int page_file_damage(struct page_file *file, const char *format, ...)
    PRINTF_LIKE(2, 3);

/* Whether the bytes are the latest version of the page or of the frame. */
bool page_file_accepts_page(struct page_file *file,
                            uint32_t number,
                            const uint8_t *page);
bool page_file_accepts_frame(struct page_file *file,
                             uint32_t number,
                             const uint8_t *page);

/* Whether this process has written or verified the page in the main file. */
bool page_file_knows_page(struct page_file *file, uint32_t number);

/* What is wrong with a page or frame that is not accepted, given the result of
 * reading it with bad_sector.h. Static. */
const char *page_file_describe_fault(ssize_t n_read);

/* Read a page of the main file and check it, with io_lock held. A page that a
 * checkpoint has yet to write is not checked, and `*ret_page` is zeroed.
 * Errors: -EBADMSG, reported by page_file_damage(); -EIO */
MUST_CHECK int page_file_read_locked(struct page_file *file,
                                     uint32_t number,
                                     uint8_t ret_page[PAGE_BYTES]);

/* Set an entry of one of the file's tables. Errors: -ENOMEM, never for 0 */
MUST_CHECK int page_file_remember(struct page_file *file,
                                  struct page_table *table,
                                  uint32_t number,
                                  uint32_t value);

/* SQLite is about to restart the log with `next_salt`, or (0) to truncate or
 * delete it: S2 of page_seal.h. Errors: -EIO, -ENOSPC */
MUST_CHECK int page_file_retire_wal(struct page_file *file, uint64_t next_salt);

/* SQLite is about to write this frame header. Errors: -ENOMEM */
MUST_CHECK int page_file_add_frame(struct page_file *file,
                                   uint32_t number,
                                   const uint8_t *header);

/* Record that the write transaction has committed or failed. */
void page_file_end_transaction(struct page_file *file, bool is_committed);

/* page_file_get_wal() returns the committed part of the log. Once that part has
 * been synced, page_file_seal_wal() records it in the seal. */
struct page_wal page_file_get_wal(struct page_file *file);
void page_file_seal_wal(struct page_file *file, const struct page_wal *wal);

/* SQLite has synced the log, and is about to copy it to the main file: S3 of
 * page_seal.h. Errors: -EIO, -ENOSPC */
int page_file_begin_checkpoint(struct page_file *file);

/* Record in the seal that the main file has been synced. */
void page_file_seal_pages(struct page_file *file);

/* The main file is about to shrink to `n_pages`: durably forget the pages
 * behind them. The caller holds io_lock. Errors: -EIO, -ENOSPC */
MUST_CHECK int page_file_forget_locked(struct page_file *file,
                                       uint32_t n_pages);

/* Write the seal again if its file is missing or differs from the state in
 * memory. Errors: -EIO, -ENOSPC, those of open(2) */
MUST_CHECK int page_file_refresh_seal(struct page_file *file);
