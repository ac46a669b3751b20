/* The internal state of a block store, shared by its modules:
 *
 *   block_store    opening, closing, listing, statistics
 *   block_put, block_get
 *   block_delete   deletion
 *   block_eraser   erasing dead records, unlinking empty segments
 *   block_check    finding and marking damaged blocks
 *   block_compact  moving blocks out of segments that are mostly dead
 *   block_files    detecting files that were removed, replaced or truncated
 *   erase_tracker  what is being erased
 *   index_tx       index transactions
 *   reclaim_queue  segments to unlink or to compact
 *   block_flusher  the thread that writes the index and starts writeback
 *   recovery       start-up recovery */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "common/log.h"
#include "common/metrics.h"
#include "storaged/block/block_eraser.h"
#include "storaged/block/block_flusher.h"
#include "storaged/block/block_index.h"
#include "storaged/block/block_store.h"
#include "storaged/block/deleted_objects.h"
#include "storaged/block/deletion_window.h"
#include "storaged/block/direct_io.h"
#include "storaged/block/disk_scheduler.h"
#include "storaged/block/erase_tracker.h"
#include "storaged/block/group_sync.h"
#include "storaged/block/pending.h"
#include "storaged/block/reclaim_queue.h"
#include "storaged/block/row_cache.h"
#include "storaged/block/segment_set.h"
#include "storaged/state/set_aside.h"
#include "storaged/state/space.h"

/* The index variables that hold the instance after a clean close, and from the
 * time it was opened. */
constexpr uint32_t VAR_CLOSED = UINT32_MAX;
constexpr uint32_t VAR_OPENED = UINT32_MAX - 1;

/* The first of those that hold what is set aside, one for each shard. */
constexpr uint32_t VAR_ASIDE = VAR_OPENED - SHARDS_MAX;

/* Size of the table of blocks for which a warning has been logged. */
constexpr unsigned REPORTED_SLOTS = 1024;

/* Lock order: placement_lock; the eraser's lock; index_lock; totals_lock or the
 * lock of `sync`; the locks of flusher, set, pending, erase_tracker and space.
 * No other lock is taken while one of the last five is held. Puts, gets, syncs
 * and statistics take none of the first three, unless a put meets a bad sector.
 */
struct block_store {
    int dir_fd;                         /* owned: the data directory */
    bool is_index_apart;                /* see index_stamp.h */
    char *index_path;                   /* owned */
    struct disk *disk;                  /* borrowed */
    struct segment_set set;             /* the segments */
    struct direct_io direct;            /* when to bypass the page cache */
    struct pending pending;             /* blocks not yet in the index */
    struct row_cache rows;              /* places of recently used blocks */
    struct erase_tracker erase_tracker; /* what is being erased */
    struct space space;                 /* free disk space */
    struct set_aside aside;             /* of `space` */
    uint64_t saved_aside[SHARDS_MAX];   /* the flusher's: as in the index */
    struct disk_scheduler scheduler;    /* paces background work */
    struct group_sync sync;             /* runs segment_set_sync() */
    struct block_flusher flusher;       /* the background thread */
    pthread_rwlock_t placement_lock;    /* see block_store_lock_placement() */
    pthread_mutex_t index_lock;         /* serializes writers of the index */
    struct block_index *index;          /* owned */
    struct reclaim_queue reclaim;       /* guard: index_lock */
    struct block_eraser eraser;
    struct deletion_window deletions;
    struct deleted_objects deleted;
    uint64_t compacting; /* number of a partly moved segment; 0: none */
    /* compaction has copies to index yet. Guard: index_lock */
    bool is_moving;
    pthread_mutex_t totals_lock;
    uint64_t n_blocks;    /* live, in the index. Guard: totals_lock */
    uint64_t block_bytes; /* of those blocks. Guard: totals_lock */
    /* bytes that `covered` has advanced since the flusher last synced the
     * index. Atomic */
    uint64_t covered_bytes;
    /* the last transaction left records uncovered. Atomic */
    bool is_index_behind;
    uint64_t instance;          /* random id, new for each open */
    uint64_t previous;          /* see block_store_previous_instance() */
    uint64_t last_instance;     /* see struct block_history */
    uint64_t intact_end;        /* see struct block_history */
    bool has_lost_blocks;       /* recovery found blocks missing */
    uint64_t filesystem;        /* see space_identity() */
    struct block_counts counts; /* each member is atomic */
    _Atomic uint64_t n_marked;  /* see block_store_n_marked() */
    struct metric_calls syncs;  /* of the segments */
    int failure;                /* atomic: the negative errno that has stopped
                                   all writing, or 0 */
    bool index_broken;          /* atomic: to be rebuilt at the next start */
    /* limits log messages about failed index writes */
    struct log_limit flush_limit;
    /* atomic: places for which a warning was logged */
    uint64_t reported[REPORTED_SLOTS];
};

/* Handle a disk failure: log it once and stop all writing. */
void block_store_fail(struct block_store *store, const char *what, int error);

bool block_store_has_failed(const struct block_store *store);

/* Handle the result `rc` of a block_index.h function. If the index is damaged
 * or unreadable, the store stops writing and the next start rebuilds the index.
 * Returns -EIO in those cases and for -EMFILE, which is transient and does not
 * stop the store. Otherwise returns `rc`. */
int block_store_index_result(struct block_store *store, int rc);

/* Whether to log a warning about the block at `place`; true only once. */
bool block_store_should_log(struct block_store *store, uint64_t place);

/* Append a record to the log, ignoring the space reserve. On success the caller
 * completes the reservation with segment_set_complete().
 * Errors: -ENOSPC, -EIO, -ENOMEM */
MUST_CHECK int block_store_append(struct block_store *store,
                                  const struct record *record,
                                  const struct block_payload *payload,
                                  struct reservation *ret_reservation);
