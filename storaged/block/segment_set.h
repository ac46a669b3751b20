/* All segments of a store: tracks which exist, where the next record goes, and
 * what needs a sync. Thread-safe unless a function states otherwise.
 *
 * Records are appended to one segment, the active one. A writer reserves a
 * place under the lock, writes without the lock, and then completes
 * the reservation. Until then the writer has exclusive use of the place.
 *
 * While an object has an open run (object_runs.h), all its records go there,
 * even if the segment is no longer active. The records of one object thus have
 * increasing places, and recovery can tell the later copy of a block. Below a
 * segment's first incomplete reservation and the unused parts of its open runs,
 * everything is a complete record or a hole.
 *
 * A segment is *changing* from its creation, discovery or an erasure until it
 * is sealed, synced and covered by the index. Syncs, transactions and space
 * accounting visit only those, so their cost does not grow with the disk. */
#pragma once

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/err.h"
#include "storaged/block/object_runs.h"
#include "storaged/block/segment/segment.h"

/* A run expires once this many segments follow its own, because a restart would
 * scan them all. */
constexpr unsigned LAG_SEGMENTS_MAX = 4;

/* Only so many last segments can have records in progress or unsynced ones, so
 * recovery verifies no others without an index. */
constexpr size_t RECENT_SEGMENTS = 2 * (size_t)LAG_SEGMENTS_MAX;

/* Further ranges are left to the next sync. */
constexpr unsigned WRITEBACKS_MAX = 128;

/* The bytes from..end-1 of a segment, which are due for writeback. */
struct writeback_range {
    uint64_t number;
    uint32_t from;
    uint32_t end; /* 0: none */
};

/* A place that is being written. The writer provides the memory. */
struct reservation {
    struct segment *segment;          /* counted by n_users */
    uint32_t offset;                  /* bytes */
    uint32_t size;                    /* bytes, a multiple of RECORD_ALIGN */
    bool is_direct;                   /* it consists of whole pages */
    struct writeback_range writeback; /* due once it is written */
    TAILQ_ENTRY(reservation) link;    /* guard: the set's lock */
};

struct segment_set {
    pthread_mutex_t lock;      /* guards what follows and parts of segments;
                                  never held while reading or writing data */
    int dir_fd;                /* owned: segments/; never changes */
    struct disk *disk;         /* borrowed; never changes */
    uint32_t size_max;         /* bytes of a segment; never changes */
    uint32_t fs_type;          /* as in statfs(2); never changes */
    struct segment **segments; /* owned, sorted by number */
    size_t n_segments;
    struct segment *active; /* borrowed; NULL: the next put creates one */
    bool is_rolling;        /* a thread is creating the next active segment */
    bool is_trimming; /* a thread punches beyond the active segment's tail */
    pthread_cond_t rolled; /* either has finished, or an old reservation */
    struct object_runs runs;
    struct writeback_range writebacks[WRITEBACKS_MAX];
    size_t n_writebacks;
    TAILQ_HEAD(, reservation)
    reservations; /* borrowed: those in progress, oldest first */
    struct segment_queue changing; /* borrowed */
    /* borrowed: segments with an open file, least recently used first */
    struct segment_queue open;
    unsigned n_open;     /* their number */
    unsigned n_open_max; /* above this, idle files are closed */
    /* highest segment number so far; none is reused while the set exists, so
     * places increase */
    uint64_t last_number;
    uint64_t next_trim;     /* see segment_set_trim() */
    size_t next_check;      /* see segment_set_check_files() */
    uint64_t allocated;     /* sum of the segments' `allocated` */
    int64_t dirty_since_ms; /* clock_mono_ms() of the oldest change that no
                               sync has covered; 0: none */
    /* the first segment with a record that no sync has begun to cover, and
     * that with one whose sync has not ended; UINT64_MAX: none */
    uint64_t first_unsynced;
    uint64_t first_syncing;
    _Atomic bool is_sync_due; /* either is LAG_SEGMENTS_MAX behind; no guard */
    /* a segment was created, unlinked or discovered, and the directory may not
     * be synced */
    bool dir_dirty;
};

/* Takes ownership of `dir_fd`, even on failure. `size_max` must be at most
 * SEGMENT_SIZE_MAX and large enough for the largest record. */
void segment_set_init(struct segment_set *set,
                      int dir_fd,
                      uint32_t size_max,
                      struct disk *disk);

/* No thread may still be using the set, and no run may be open. */
void segment_set_close(struct segment_set *set);

/* Add a segment that was found on the disk. Start-up only, in
 * order of segment numbers. The last segment added becomes the active one if it
 * has room.
 * Errors: -ENOMEM; -EEXIST a segment with that number exists. */
MUST_CHECK int segment_set_add(struct segment_set *set,
                               const struct segment_file *file);

/* Return the segment with this number, or NULL. It remains valid while the
 * index lock is held. */
struct segment *segment_set_find(struct segment_set *set, uint64_t number);

/* Return the segment with this number. Its file stays open until
 * segment_set_release().
 * Errors: -ENOENT no such segment, or its file is missing; -EIO and others of
 *         open(2). */
MUST_CHECK int segment_set_use(struct segment_set *set,
                               uint64_t number,
                               struct segment **ret_segment);
void segment_set_release(struct segment_set *set, struct segment *segment);

/* Reserve `size` bytes, a multiple of RECORD_ALIGN, in the run of `object`, or
 * at the end of the log. `object` is NULL for a record that is not a block.
 * With `is_direct`, the reservation is widened to whole pages. It may wait for
 * an old reservation, so the caller must hold none, nor the index lock.
 * Errors: -ERESTART the set must be synced first, to keep to RECENT_SEGMENTS;
 *         -ENOSPC, -ENOMEM; -EIO and others of open(2).
 *
 * `stream` is as in PutBlockRequest. */
MUST_CHECK int segment_set_reserve(struct segment_set *set,
                                   const struct object_id *object,
                                   uint64_t stream,
                                   uint32_t size,
                                   bool is_direct,
                                   struct reservation *ret_reservation);

/* Close all open runs, or only the idle and old ones. Returns whether it has
 * left any open. */
bool segment_set_close_runs(struct segment_set *set, bool only_expired);

/* Close the open runs, and return a lower bound for the places of all future
 * reservations. */
uint64_t segment_set_next_place(struct segment_set *set);

/* Return a place above those of all reservations so far. */
uint64_t segment_set_end_place(struct segment_set *set);

/* Complete a reservation after writing. If the record was not `stored`, its
 * place is reclaimed and nothing of the record remains. Returns whether
 * segment_set_start_writeback() has new work. */
bool segment_set_complete(struct segment_set *set,
                          struct reservation *reservation,
                          bool stored);

/* Record the progress of each changing segment in its `completed`, `stable` and
 * `is_sealed` fields, and append it to `chain` unless it `is_in_tx`. Those
 * fields are final in all other segments. The caller holds the index lock. */
void segment_set_snapshot(struct segment_set *set, struct segment_chain *chain);

/* Record that the index covers all of this sealed segment. Unless it needs a
 * sync, it is then no longer changing. The caller holds the index lock. */
void segment_set_mark_covered(struct segment_set *set, struct segment *segment);

/* Truncate a segment that was added at start-up to `tail` bytes.
 * Errors: those of ftruncate(2). */
MUST_CHECK int segment_set_truncate(struct segment_set *set,
                                    struct segment *segment,
                                    uint32_t tail);

/* Record that the whole segment is on stable storage. Start-up only. */
void segment_set_mark_synced(struct segment_set *set, struct segment *segment);

/* Stop appending to this segment, if it is the active one. */
void segment_set_seal(struct segment_set *set, const struct segment *segment);

/* Record that parts of a segment were unreadable and may contain records.
 * Start-up only. */
void segment_set_mark_unreadable(struct segment_set *set,
                                 struct segment *segment);

/* Erase from..end-1 of a segment in use. Errors: those of segment_erase(). */
MUST_CHECK int segment_set_erase(struct segment_set *set,
                                 struct segment *segment,
                                 uint32_t from,
                                 uint32_t end);

/* Make all completed writes and all erasures so far durable. One call at a
 * time. Errors: -ENOMEM nothing was done; -EIO, -ENOSPC, ... data written since
 * the last successful sync may be lost, and a retry would not detect that. */
MUST_CHECK int segment_set_sync(struct segment_set *set);

/* Start kernel writeback of the long ranges that have been written since the
 * last call. This bounds the work of the next sync. */
void segment_set_start_writeback(struct segment_set *set);

/* Milliseconds since the oldest change that no sync has covered; 0: there is
 * none. */
int64_t segment_set_dirty_ms(struct segment_set *set);

/* Unlink a segment, and free it once its last user has released it. It must not
 * be the active segment. The caller holds the eraser's lock.
 * Errors: those of unlink(2); the segment then remains. */
MUST_CHECK int segment_set_remove(struct segment_set *set,
                                  struct segment *segment);

/* Free what is allocated beyond the end of the newly sealed segments. XFS would
 * keep as much as their size for minutes, and the set would count it until the
 * next start. A failure only wastes that space. One call at a time. */
void segment_set_trim(struct segment_set *set);

/* As segment_set_trim(), for the active segment, unless it is being written.
 * Reservations wait meanwhile. The caller holds the eraser's lock. */
void segment_set_trim_active(struct segment_set *set);

/* Whether a segment counts with its whole size. Btrfs keeps an extent of up to
 * 128 MiB until all of it is punched, and does not show that in `st_blocks`.
 * Only compaction is sure to free the space there. */
bool segment_set_counts_holes(const struct segment_set *set);

/* Bytes that a segment takes on the disk. */
uint64_t segment_set_measure(struct segment_set *set, struct segment *segment);

/* Account for an erasure in a segment. The caller holds the eraser's lock. */
void segment_set_remeasure(struct segment_set *set, uint64_t number);

/* Bytes that the segments take on the disk. */
uint64_t segment_set_allocated(struct segment_set *set);

/* Check that the next `n` segments, in turn, still have their files, with all
 * that was written to them. Errors: -ESTALE one was removed, replaced or
 * truncated; -EIO and others of fstatat(2) */
MUST_CHECK int segment_set_check_files(struct segment_set *set, size_t n);
