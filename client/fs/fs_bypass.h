/* Writing new files past the front end's cache. Thread-safe.
 *
 * The pages that a write fills serve no later read, because the kernel drops
 * them at the new mtime. So a creator that cannot read its file bypasses the
 * cache. One that can would then pay a request for each read, and bypasses it
 * only in a *series*, as when rsync receives files from mkstemp(3): its thread
 * has closed its last few such files without reading or mapping them.
 *
 * A program may map such a file through another handle. The kernel drops the
 * pages before a direct write, but a store can bring one back with its old
 * bytes before the write arrives here. Writing that page back would undo the
 * write. Write-backs therefore omit the bytes of a direct write until its pages
 * have been dropped once more. A store to those bytes was concurrent with the
 * write, and so may count as the earlier of the two. */
#pragma once

#include <pthread.h>
#include <stdint.h>
#include <sys/queue.h>

#include "client/ledger/handover_marks.h"

/* The bytes of a direct write or a write-back in progress. */
struct bypass_range {
    LIST_ENTRY(bypass_range) link;
    uint64_t ino TRANSIENT;
    uint64_t offset TRANSIENT, end TRANSIENT;
    bool is_writeback TRANSIENT;
};

struct bypass_series {
    uint32_t thread HINT;
    unsigned n_unread HINT; /* files before the latest one */
    uint64_t ino HINT;      /* the latest; 0 once it has been read */
    bool is_closed HINT;
};

constexpr unsigned BYPASS_N_SERIES = 32;

/* All members are private. */
struct bypass {
    pthread_mutex_t lock; /* guards all below; no other is taken with it */
    pthread_cond_t writeback_ended;
    LIST_HEAD(, bypass_range) ranges TRANSIENT;        /* borrowed */
    struct bypass_series series[BYPASS_N_SERIES] HINT; /* by their thread */
};

/* The struct must be zeroed. */
void bypass_init(struct bypass *bypass);
void bypass_close(struct bypass *bypass);

/* The thread has created a file that it can read. Returns whether that belongs
 * to a series. */
bool bypass_note_new(struct bypass *bypass, uint32_t thread, uint64_t ino);

/* The creator has read pages of such a file; it has closed a descriptor. */
void bypass_note_read(struct bypass *bypass, uint64_t ino);
void bypass_note_close(struct bypass *bypass, uint64_t ino);

/* Begin a direct write. Waits for the write-backs that have its bytes. */
void bypass_begin_write(struct bypass *bypass, struct bypass_range *range);

/* Narrow a write-back to its first part that no direct write has, and begin
 * that. Returns false if there is none. */
bool bypass_begin_writeback(struct bypass *bypass, struct bypass_range *range);

/* End either. For a direct write, its pages must have been dropped. */
void bypass_end(struct bypass *bypass, struct bypass_range *range);
