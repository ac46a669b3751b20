/* Makes a mount's changes reach the feed soon (docs/design/feed.md). While the
 * shards are recording, it writes back early, and reports the closes that no
 * commit reports. Otherwise it does nothing. Thread-safe. */
#pragma once

#include "common/thread/worker.h"

#include "client/lease/leases.h"

constexpr unsigned ANNOUNCER_FLUSHES = 64;

/* Zero it. All functions may be called without announcer_start(). */
struct announcer {
    struct leases *leases HINT;           /* borrowed; may be NULL */
    struct session *_Atomic session HINT; /* borrowed; NULL: not started */
    struct file_store *files HINT;        /* borrowed */
    struct worker worker;
    _Atomic size_t n_changes HINT; /* since the last write-back began */
    _Atomic int64_t first_ms HINT; /* of the first of those */
    int64_t due_ms HINT;           /* the worker's: of the next write-back */
    int64_t open_due_ms HINT; /* of the next one that includes open files */

    pthread_mutex_t flush_lock; /* for announcer_flush(); taken before `lock` */
    pthread_mutex_t lock;       /* guards all below */
    pthread_cond_t changed;
    uint64_t *closed HINT; /* owned: inodes, in the order of their closes */
    size_t n_closed HINT;
    /* The first of those, which the present flush reports. */
    size_t n_ready HINT;
    const uint64_t *sending HINT; /* borrowed: those of the op in flight */
    size_t n_sending HINT;
    struct {
        uint64_t ino HINT;
        int64_t until_ms HINT;
    } flushes[ANNOUNCER_FLUSHES] HINT; /* see announcer_note_flush() */
};

/* Errors: -EAGAIN no thread */
MUST_CHECK int announcer_start(struct announcer *announcer,
                               struct session *session,
                               struct leases *leases,
                               struct file_store *files);

/* Ignore all later calls. No file may be closed meanwhile. */
void announcer_stop(struct announcer *announcer, bool may_flush);

/* A change is waiting for write-back. The caller may hold any lock. */
void announcer_note_change(struct announcer *announcer);

/* A handle begins to change the file. Its close will also stand for earlier
 * ones that are not reported yet. */
void announcer_note_writer(struct announcer *announcer, uint64_t ino);

/* A descriptor of such a handle is being closed. If it is the last, the kernel
 * releases the handle after close(2) has returned, so the program's next call
 * can overtake that. */
void announcer_note_flush(struct announcer *announcer, uint64_t ino);

/* A handle for writing is released. See file_remove_writer(). */
void announcer_note_close(struct announcer *announcer,
                          uint64_t ino,
                          bool must_report);

/* Make the file's close precede the change that the caller is about to make.
 * The second function first waits briefly for a release that may be due. That
 * would delay the many programs that close a duplicate and then set attributes,
 * as touch(1) does.
 *
 * `ino` may be 0. The caller must hold no lock. */
void announcer_before_change(struct announcer *announcer, uint64_t ino);
void announcer_before_name_change(struct announcer *announcer, uint64_t ino);

/* Write back, and report the closes. */
void announcer_flush(struct announcer *announcer);
