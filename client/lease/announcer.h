/* Makes a mount's changes reach the feed soon (docs/design/feed.md). While the
 * shards are recording, it writes back early, and reports the closes that no
 * commit reports. Otherwise it does nothing. Thread-safe. */
#pragma once

#include "common/thread/worker.h"

#include "client/lease/leases.h"

/* Zero it. All functions may be called without announcer_start(). */
struct announcer {
    struct leases *leases;           /* borrowed; may be NULL */
    struct session *_Atomic session; /* borrowed; NULL: not started */
    struct file_store *files;        /* borrowed */
    struct worker worker;
    _Atomic size_t n_changes; /* since the last write-back began */
    _Atomic int64_t first_ms; /* of the first of those */
    int64_t due_ms;           /* the worker's: of the next write-back */
    int64_t open_due_ms;      /* of the next one that includes open files */

    pthread_mutex_t lock; /* guards all below */
    uint64_t *closed;     /* owned: inodes */
    size_t n_closed;
} HINT;

/* Errors: -EAGAIN no thread */
MUST_CHECK int announcer_start(struct announcer *announcer,
                               struct session *session,
                               struct leases *leases,
                               struct file_store *files);

/* Ignore all later calls. No file may be closed meanwhile. */
void announcer_stop(struct announcer *announcer, bool may_flush);

/* A change is waiting for write-back. The caller may hold any lock. */
void announcer_note_change(struct announcer *announcer);

void announcer_note_close(struct announcer *announcer, uint64_t ino);

/* Write back, and report the closes. */
void announcer_flush(struct announcer *announcer);
