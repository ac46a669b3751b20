/* Private to the modules of this folder.
 *
 * A byte of a file is looked up, newest first, in `active` (recently written),
 * `flushing` (being committed) and `layout` (committed). A flush moves `active`
 * to `flushing`, stores and commits it, and merges it into the layout.
 * file_outcome.c describes what happens when that fails.
 *
 * Lock order: a file's flush_lock (serializes flush, truncate, clone and so
 * on), a file's lock (all its other state), the store's lock, then the locks of
 * lower modules. A thread that holds a flush_lock never blocks on a second one;
 * it uses trylock. No RPC is made under a file's lock. No layout is requested
 * under a flush_lock, because that request may wait for a flush. */
#pragma once

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/hash_table.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

#include "client/data/extent_map.h"
#include "client/data/fetch.h"
#include "client/data/io_window.h"
#include "client/data/layout_map.h"
#include "client/data/pending.h"
#include "client/data/read_cache.h"
#include "client/data/readahead.h"
#include "client/data/stripe_log.h"
#include "client/data/unsynced.h"
#include "client/data/write_memory.h"
#include "client/file/file.h"
#include "client/file/file_list.h"
#include "client/file/file_state.h"
#include "client/meta/lost_reply.h"
#include "client/meta/session.h"
#include "client/meta/session_order.h"
#include "client/meta/session_promise.h"

#define FILE_SIZE_MAX   ((uint64_t)INT64_MAX)
#define FLUSH_FILES_MAX 256u

/* A synced or deferred commit of at most this many bytes has them inline. */
#define FILE_INLINE_WRITE_MAX (64u << 10)

/* How long small writes go inline after a lock has been handed over. */
#define FILE_HAND_OVER_MS 1000

/* The result of a flush that has stopped waiting for nodes (LOG_WAIT_BRIEF). It
 * is not an error for applications. */
#define FLUSH_STALLED (-EINPROGRESS)

/* The result of a flush that would destroy data before an earlier promise is
 * kept. */
#define FLUSH_POSTPONED (-EALREADY)

/* Numbers of pending extents in a file at which background writeback flushes it
 * immediately (MANY), and at which its writers must flush it (TOO_MANY). */
#define EXTENTS_MANY     8192u
#define EXTENTS_TOO_MANY 32768u

/* Later than any *op position*, which is an index into the sequence of deferred
 * namespace changes: see file_order.c. */
#define OP_POSITION_NONE UINT64_MAX

/* The guarantee that a flush provides. */
enum flush_how {
    FLUSH_COMMIT, /* the data is visible to other mounts */
    FLUSH_SYNC,   /* also sync the blocks; the commit is always durable */
    FLUSH_INLINE, /* as FLUSH_SYNC, but inline small writes: file_inline.c */
    FLUSH_DEFER,  /* inline, with file_commit.is_deferred */
};

/* The promises that precede a file's pending changes: see file_order.c. Guarded
 * by the store's lock. */
struct file_order {
    _Atomic uint64_t follows;     /* session_order.last at the latest change */
    _Atomic uint64_t op_position; /* at that time */
    _Atomic bool is_interleaved;  /* some are younger than its oldest change */
    bool is_frozen;               /* a flush relies on these members */
    _Atomic bool may_retry; /* its flush has begun, and not yet succeeded */
    /* Of the last write, unless a flush has reported its result since. */
    _Atomic uint64_t write_number; /* 0: none */
    _Atomic pid_t write_thread;
    /* Guarded by the file's lock instead. */
    _Atomic state_id hold; /* enum file_hold_state */
    _Atomic uint64_t own;  /* those after `follows` up to this are the file's */
};

/* The committed data that is inline: see file_inline.c. */
struct file_inlined {
    struct extent_map ranges; /* committed since the last packing */
    uint64_t end;             /* of the last inline write */
    int64_t pack_after_ms;    /* earliest next packing; clock_mono_ms() */
    bool is_known;            /* little is inline apart from `ranges` */
    bool is_synced_here;      /* has small synced writes of this mount */
};

/* The pieces in the ledger: see file_record.c. */
struct file_recorded {
    uint64_t first; /* of `flushing` */
    uint64_t split; /* the first of `active` */
    uint64_t end;
    uint64_t flushing_size;
    uint64_t active_size;
    uint64_t commit; /* the id of the commit of `flushing`; 0: none yet */
};

/* The loading_offset while no thread fetches the layout. */
#define LOADING_NONE UINT64_MAX

struct file {
    struct file_store *store; /* borrowed */
    uint64_t ino;
    unsigned refs;                /* guarded by the store's lock */
    struct hash_link link;        /* guarded by the store's lock */
    TAILQ_ENTRY(file) dirty_link; /* guarded by the store's lock */
    int64_t dirty_since_ms; /* guarded by the store's lock; 0: flush soon */
    /* The position of the oldest pending data, or OP_POSITION_NONE. It changes
     * under both the store's and the file's lock. */
    _Atomic uint64_t since;
    struct file_order order;

    /* Ascends as files become dirty, or have committed data destroyed. */
    _Atomic uint64_t dirty_number;
    _Atomic int64_t urgent_until_ms; /* a lock waits for its data until then */
    _Atomic int64_t syncs_until_ms;  /* another fsync is likely until then */

    pthread_mutex_t flush_lock;   /* see above; guards the next two */
    struct commit_ticket *ticket; /* counted, if `flushing` is in doubt */
    uint64_t ticket_version;      /* data version known at that commit */

    pthread_mutex_t lock; /* guards all below */

    /* See file_state.h. */
    state_id dirty_state;
    state_id flushing_state;
    _Atomic state_id flushed_state;
    state_id known_state;
    state_id age_state;

    /* The calls of applications. */
    bool is_closed;        /* file_close() was called */
    bool is_gone;          /* the shard does not have the inode */
    bool is_fenced;        /* see file_is_fenced() */
    unsigned n_changes;    /* see file_begin_change() */
    int lost_error;        /* data was discarded; reported once; 0: none */
    _Atomic int put_error; /* data is not stored yet; reported once; or 0 */
    uint64_t n_losses;     /* see file_check_losses() */

    /* The pending data. */
    struct pending active;         /* newest bytes */
    struct pending flushing;       /* being committed */
    struct stripe_log log;         /* where bytes of `active` are appended */
    _Atomic uint32_t policy;       /* see file_set_policy() */
    uint32_t log_policy;           /* the policy of log.env */
    struct file_basis base;        /* see file_set_base_locked() */
    uint64_t checked_version;      /* known not to overtake the late data */
    _Atomic uint64_t active_since; /* `since` of active alone */
    uint64_t removed_at; /* see file_store_discard(); or OP_POSITION_NONE */
    int64_t storing_since_ms; /* start of a flush's LOG_WAIT_FULL; 0: none */
    _Atomic bool is_stream;   /* see file_expect_stream() */
    struct file_recorded recorded;

    /* The promise of that data. */
    _Atomic bool is_refused;    /* see file_promise_refused() */
    uint32_t promise_shard;     /* that has granted `promised` */
    _Atomic uint64_t promised;  /* the granted bytes that it holds */
    struct file_origin *origin; /* owned, or NULL: only while it is dirty */

    /* The committed data, as far as known_state specifies. */
    struct file_attr attr; /* latest from the shard */
    struct layout_map layout;
    uint64_t layout_version; /* data version of layout */
    uint64_t layout_base;    /* see layout_fetch.c */
    uint64_t fetched_size;   /* file size when layout was fetched */
    uint64_t truncated_size; /* largest size before a local truncation */
    uint64_t loading_offset; /* of the first page that is being fetched */
    pthread_cond_t changed;  /* signaled when that becomes LOADING_NONE */
    struct file_inlined inlined;
    struct readahead readahead;
};

static inline bool file_is_dirty_locked(const struct file *file)
{
    return file->dirty_state != DIRTY_NO;
}

static inline bool file_is_flushing_locked(const struct file *file)
{
    return file->flushing_state != FLUSHING_NONE;
}

static inline bool file_is_stuck(const struct file *file)
{
    return file->flushed_state == FLUSHED_STUCK;
}

static inline bool file_has_attr_locked(const struct file *file)
{
    return file->known_state != KNOWN_NOTHING;
}

static inline bool file_has_layout_locked(const struct file *file)
{
    return file->known_state == KNOWN_LAYOUT;
}

static inline bool file_is_new_locked(const struct file *file)
{
    return file->age_state == AGE_NEW || file->age_state == AGE_NEW_WITH_OPS;
}

/* A bit for the policy of file_store_env(), which is never stored. Blocks are
 * up to LARGE_BLOCK_FACTOR times the cluster's unit, which saves RPCs. */
#define ENV_LARGE_BLOCKS   (1u << 31)
#define LARGE_BLOCK_FACTOR 4u
#define LARGE_STRIPE_MAX   (4u << 20) /* data bytes */

/* Parameters for creating objects of a non-default policy. */
struct policy_env {
    struct log_env env;
    struct hash_link link;
};

/* How often `writeback` runs while data is dirty or not yet durable. */
#define FILE_STORE_TICK_MS 250

struct file_store {
    struct file_store_config config;
    struct log_env env;          /* of the configured policy; owns its window */
    struct log_outage outage;    /* for env */
    struct io_window *reads;     /* owned */
    struct write_memory *memory; /* owned */
    struct read_cache *cache;    /* owned */
    struct unsynced unsynced;
    int64_t retry_ms;             /* when writeback next retries a stuck file */
    _Atomic bool is_failing;      /* the last commit attempt failed */
    _Atomic uint64_t n_dirtied;   /* the last dirty_number */
    _Atomic uint64_t n_writes;    /* the last write_number */
    _Atomic uint64_t n_losses;    /* of all files, also the freed ones */
    _Atomic int refusal_rc;       /* see file_store_refusal() */
    _Atomic size_t n_refused;     /* files with is_refused set */
    _Atomic uint64_t promised;    /* the sum over the files */
    _Atomic size_t n_left;        /* files in DIRTY_CLOSED */
    _Atomic uint64_t short_bytes; /* buffers held by short objects */
    _Atomic uint64_t n_cursors;   /* layout cursors that may cache */
    _Atomic uint64_t n_extents_fetched;
    _Atomic uint64_t n_commits;     /* the last file_commit.id */
    _Atomic uint64_t recorded_size; /* the sum over the files */
    int64_t trim_ms;                /* when writeback trims the ledger */
    struct worker writeback;
    _Atomic int64_t delayed_ms;     /* when an fsync last met closed files */
    _Atomic int64_t eager_until_ms; /* until then, closes limit their backlog */
    struct log_limit flush_limit;   /* for writeback failures */
    struct log_limit sync_limit;    /* for background sync failures */
    pthread_mutex_t lock;           /* guards all below */
    TAILQ_HEAD(, file) dirty;       /* counted, oldest first */
    uint64_t followed;              /* the greatest file_order.follows */
    struct hash_table policies;     /* owned: never shrinks */
    struct hash_table files;        /* by inode number */
};

/* file.c --------------------------------------------------------------------
 */

/* Add the file to the store's dirty list. The list holds a reference until
 * nothing is pending or being flushed. The file's lock must be held. */
void file_set_dirty_locked(struct file *file);

/* If the file is dirty, record that no caller is going to flush it: see
 * file_store_has_closed(). The file's lock must be held. */
void file_mark_closed_dirty_locked(struct file *file);

/* Reset `since` to `active_since`. Call when all pending data is in `active`.
 * The file's lock must be held. */
void file_renew_since_locked(struct file *file);

/* Restart the dirty file's writeback timer. The file's lock must be held. */
void file_restart_age_locked(struct file *file);

/* Remove the file from the dirty list. The caller holds the file's lock, and a
 * reference besides that of the list. */
void file_set_clean_locked(struct file *file);

/* Let every flush include the file again, if it is stuck. */
void file_unstick_locked(struct file *file);

/* The file size that applications on this mount see. If `attr` is not known,
 * the result covers only the pending data. */
uint64_t file_size_locked(const struct file *file);

/* The latest ctime that is known, apart from that of `active`. */
int64_t file_ctime_locked(const struct file *file);

/* Return and clear the error that is waiting to be reported; 0 if none. Data
 * that could not be stored becomes late. */
int file_take_error_locked(struct file *file);

/* Store the attributes that the shard returned for a change by this mount. */
void file_set_attr_locked(struct file *file, const struct file_attr *attr);

/* Whether data written at `offset` must be durable before it is committed,
 * because its loss would take durable data with it. */
bool file_replaces_locked(const struct file *file, uint64_t offset);

/* Record the file's currently known state as the basis of its pending data.
 * Call when the file becomes dirty and after each change by this mount, but not
 * when another mount's change is seen: the session may have expired unnoticed
 * by then. */
void file_set_base_locked(struct file *file);

/* Make the pending data conditional (`is_late`): it is committed only if no
 * other mount writes to the file first. */
void file_set_conditional_locked(struct file *file);

/* file_promise.c ------------------------------------------------------------
 */

/* Promise all pending data. Returns false if it must be committed now. */
MUST_CHECK bool file_promise_locked(struct file *file);

/* Whether the pending data is promised or guarded, and thus pinned. */
bool file_is_pinned_locked(const struct file *file);

/* Whether promised data must be committed before `length` more bytes are
 * written. */
bool file_outgrows_promise_locked(const struct file *file, size_t length);

/* Return the granted space of data that is no longer pending. */
void file_trim_promise_locked(struct file *file);

/* A flush of promised data has been refused with `rc`, and will be retried. */
void file_promise_refused(struct file *file, int rc);

/* Whether the generation removes or overwrites committed data. */
bool file_destroys_locked(const struct file *file,
                          const struct pending *pending);

/* Call after a write or cut that begins at `offset`. If it destroys data, it
 * follows all promises so far. */
void file_note_change_locked(struct file *file, uint64_t offset);

/* Whether `flushing` may destroy data (W2). Errors: -ECANCELED never;
 * FLUSH_POSTPONED and those of file_store_refusal() not yet */
MUST_CHECK int file_check_destroy_locked(const struct file *file);

/* The shard does not have the inode, so all further calls fail. */
void file_set_gone_locked(struct file *file);

/* A flush has not committed the pending data. If a lease has protected that
 * data, it may end now, so the data becomes conditional (W3). */
void file_left_behind_locked(struct file *file);

/* file_conflict.c -----------------------------------------------------------
 */

/* `flushing` has conflicted with another client's change. If it is promised,
 * try to save it in a new file, which ends the promise. The caller holds only
 * flush_lock, and discards the data afterwards.
 * Errors: those that file_error_is_transient() matches */
int file_keep_conflict_held(struct file *file);

/* `active` is promised, and has conflicted. Try to keep it, then discard it.
 * flush_lock is held too; the file's lock is released meanwhile.
 * Errors: as file_keep_conflict_held(); the data is still pending */
MUST_CHECK int file_drop_conflict_locked(struct file *file);

/* file_outcome.c ------------------------------------------------------------
 */

/* If the file's last commit is in doubt, determine its outcome and act on it.
 * Must precede every other change at the shard. flush_lock must be held.
 * Errors: those of commit_ticket_resolve() and file_meta.commit(); the commit
 *         then stays in doubt. */
MUST_CHECK int file_resolve_held(struct file *file);

/* Move `active` to `flushing`; flush_lock is held too. */
void file_begin_flush_locked(struct file *file);

/* Put `flushing` back beneath `active`, to be sent again. */
void file_redirty_locked(struct file *file);

/* Release `flushing` and its ticket; flush_lock is held too. */
void file_end_flush_locked(struct file *file);

/* The file has `attr` after a commit of this mount. Late data that is still
 * pending must not mistake that commit for another mount's write. */
void file_rebase_locked(struct file *file, const struct file_attr *attr);

/* As file_may_be_overtaken(), with the file's lock held. */
bool file_may_be_overtaken_locked(const struct file *file);

/* Log and count that `size` bytes of written data are discarded. */
void file_discarded_locked(struct file *file,
                           uint64_t size,
                           const char *reason);

/* layout_fetch.c ------------------------------------------------------------
 */

/* Fetch the attributes and the layout of a range, as far as they are not
 * cached. Other ranges may be dropped. The file's lock must be held; it is
 * released during the RPCs. Errors: those of get_layout(); -EPROTO; -ENOMEM */
MUST_CHECK int file_load_layout_locked(struct file *file,
                                       uint64_t offset,
                                       uint64_t length);

/* file_layout.c -------------------------------------------------------------
 */

/* Start a layout, with no byte known yet, of the file as `attr` describes it.
 * The old one must have been dropped. */
void file_begin_layout_locked(struct file *file, const struct file_attr *attr);

void file_drop_layout_locked(struct file *file);

/* Drop the cached attributes, and the layout with them. */
void file_drop_attr_locked(struct file *file);

/* Drop the cached layout if a later data version of the file is known. */
void file_drop_old_layout_locked(struct file *file);

/* Update the file after the shard has committed `write` and returned `attr`. */
void file_committed(struct file *file,
                    const struct file_write *write,
                    const struct file_attr *attr);

/* The location of a contiguous range of file data. */
struct file_piece {
    uint64_t length;        /* of the range, in bytes */
    struct source *source;  /* borrowed; NULL: `data`, or a hole */
    uint64_t source_offset; /* of the first byte */
    uint64_t run;           /* bytes in the whole extent of the source */
    const uint8_t *data;    /* bytes in memory; NULL: `source`, or a hole */
    bool is_unknown;        /* the layout must be loaded first */
};

/* The bytes offset..end-1 of an extent, or of a hole if that is NULL. */
struct file_piece file_piece_of(const struct map_extent *extent,
                                uint64_t offset,
                                uint64_t end);

/* Look up the contiguous range that starts at `offset`, up to `end`. */
void file_find_locked(const struct file *file,
                      uint64_t offset,
                      uint64_t end,
                      struct file_piece *ret_piece);

/* file_read.c ---------------------------------------------------------------
 */

/* fetch_pieces(), retried for as long as objio_must_retry() requires.
 * Errors: also -EINTR */
MUST_CHECK int file_store_fetch(struct file_store *store,
                                struct fetch_piece *pieces,
                                size_t n);

/* file_flush.c --------------------------------------------------------------
 */

/* Flush the files, oldest first. The calling thread must not hold their
 * flush_locks. Files of the same shard share objects and commits. Files whose
 * data waits for nodes are left behind (W4). Each file's error is recorded for
 * its next caller. Returns a transient error if there is one, otherwise the
 * first error. */
MUST_CHECK int file_flush_many(struct file_store *store,
                               const struct file_list *list,
                               enum flush_how how);

/* The error to report for several flushes, as file_flush_many() chooses it. */
int file_flush_combine(int first_rc, int rc);

/* As file_flush_many() for one file, but wait for the nodes. */
MUST_CHECK int file_flush_waiting(struct file *file,
                                  uint64_t last,
                                  enum flush_how how);

/* Take the file's flush_lock. Returns false, and leaves the file behind, if its
 * holder waits for nodes. */
MUST_CHECK bool file_lock_unless_stalled(struct file *file);

/* Commit one file whose flush_lock is held. */
MUST_CHECK int file_flush_held(struct file *file);

/* file_inline.c
 * ---------------------------------------------------------------
 */

/* Whether a small synced write may be committed inline. */
bool file_may_inline_locked(const struct file *file);

/* file_order.c --------------------------------------------------------------
 */

/* The file's pool (common/object_id.h) and shard, which change if its slot
 * moves. */
uint32_t file_pool(const struct file *file);
uint32_t file_shard(const struct file *file);

/* Call before a pending change, with no lock held. Records the promises that it
 * must follow, or keeps them first. Errors: those of session_order_flush() that
 * file_error_is_transient() matches */
MUST_CHECK int file_order_change(struct file *file);

/* As file_order_change(), before a change that is a promise itself. */
MUST_CHECK int file_order_promise(struct file *file);

/* Later changes in any shard must follow the file's pending ones. Returns false
 * if it is another shard's turn. */
MUST_CHECK bool file_order_hold_locked(struct file *file);
void file_order_release_locked(struct file *file);

/* Call with the flush_lock held, for a flush that has dealt with the promises
 * up to `last`. Returns false if the file is to be skipped: another flush has
 * committed it since, and its new changes follow later promises. */
bool file_order_freeze(struct file *file, uint64_t last);

/* A flush takes the pending changes, if there are any. */
void file_order_taken_locked(struct file *file);

struct flush_item;

/* Choose the position up to which deferred namespace changes are sent with the
 * commit of a batch. `n` > 0. `now` is the position from before the batch took
 * the files' pending data. */
uint64_t file_order_position(const struct flush_item *items,
                             size_t n,
                             uint64_t now);

/* file_store.c --------------------------------------------------------------
 */

/* Wait until write memory may be available, flushing files to free some if
 * necessary. No lock may be held. Errors: those of the flush, if it freed
 * nothing */
MUST_CHECK int file_store_wait_memory(struct file_store *store,
                                      uint64_t changes);

/* Commit what this file's commit must follow: earlier promises, data that was
 * written before the namespace changes that it will carry, and all older data
 * if it destroys any. That may commit the file too. Call before flushing the
 * file on its own, with no lock held. `*ret_last`: for file_order_freeze().
 * Errors: those that file_error_is_transient() matches; other errors are
 * reported to the callers of the affected files. */
MUST_CHECK int file_store_commit_older(struct file *file, uint64_t *ret_last);

/* The parameters for creating objects of the policy. Borrowed; valid as long as
 * the store. Returns NULL when out of memory. */
const struct log_env *file_store_env(struct file_store *store, uint32_t policy);

/* file_write.c ------------------------------------------------------------- */

/* Add bytes of a crashed process to `active`, and change nothing else. If
 * `is_small`, the start of the file goes to the small buffer. Errors: those of
 * stripe_log_reserve() */
MUST_CHECK int file_write_again_locked(struct file *file,
                                       uint64_t offset,
                                       const uint8_t *data,
                                       size_t length,
                                       bool is_small);

/* file_record.c ------------------------------------------------------------ */

static inline struct ledger *file_ledger(const struct file *file)
{
    return file->store->config.meta->ledger;
}

/* Each change of the pending data must be followed by one of these three before
 * the file's lock is released. A cut has dropped the pending bytes from..to-1,
 * and hides the older ones from..hidden_end-1. */
void file_record_locked(struct file *file);
void file_record_write_locked(struct file *file,
                              uint64_t offset,
                              const uint8_t *data,
                              size_t length);
void file_record_cut_locked(struct file *file,
                            uint64_t from,
                            uint64_t to,
                            uint64_t hidden_end);

/* `active` has become `flushing`; `flushing` has been merged into `active`. */
void file_record_split_locked(struct file *file);
void file_record_merge_locked(struct file *file);

enum file_backlog {
    BACKLOG_SMALL,
    BACKLOG_LARGE,    /* background writeback flushes the file at once */
    BACKLOG_TOO_LARGE /* its writers must flush it */
};

/* By the memory that the file takes in the ledger. */
enum file_backlog file_record_backlog_locked(const struct file *file);
