/* The members of struct file, for the few modules that change its pending data.
 * scripts/check-includes.sh lists them. All others use its parts (file_view.h,
 * file_order.h) and its events (file_state.h).
 *
 * Lock order: a file's flush_lock (serializes flush, truncate, clone and so
 * on), a file's lock (all its other state), the store's lock, then the locks of
 * lower modules. A thread that holds a flush_lock never blocks on a second one;
 * it uses trylock. No RPC is made under a file's lock. No layout is requested
 * under a flush_lock, because that request may wait for a flush. */
#pragma once

#include "client/file/flush_batch.h"
#include "client/meta/lost_reply.h"
#include "client/meta/session_promise.h"

/* A file is *new* from its creation by this mount until its first flush. */
enum file_age_state {
    AGE_UNKNOWN,
    AGE_NEW,          /* attributes can join its data: file_defer_attr() */
    AGE_NEW_WITH_OPS, /* they no longer can: file_stop_deferring_attr() */
    AGE_OLD
};

extern const struct state_machine file_age_machine;

/* The pieces in the ledger: see file_record.c. */
struct file_recorded {
    uint64_t first; /* of `flushing` */
    uint64_t split; /* the first of `active` */
    uint64_t end;
    uint64_t flushing_size REBUILT;
    uint64_t active_size REBUILT;
    uint64_t commit; /* the id of the commit of `flushing`; 0: none yet */
    struct file_changes flushing SAVED_AS(first_change); /* `first` is pinned */
    struct file_changes active SAVED_AS(first_change);   /* likewise */
};

struct file {
    struct file_store *store REBUILT; /* borrowed */
    uint64_t ino SAVED_AS(ino);
    unsigned refs REBUILT; /* guarded by the store's lock */
    struct hash_link link; /* guarded by the store's lock */
    struct file_order order;
    _Atomic int64_t urgent_until_ms HINT; /* a lock waits for it until then */
    _Atomic int64_t syncs_until_ms HINT;  /* an fsync is likely until then */

    /* Guarded by order.flush_lock. */
    /* Counted, if `flushing` is in doubt. */
    struct commit_ticket *ticket SAVED_AS(commit);
    uint64_t ticket_version;   /* data version known at that commit */
    bool is_sent_late REBUILT; /* `flushing` was late when it was taken */

    pthread_mutex_t lock; /* guards all below */
    struct file_view view;

    /* Only file_state.c changes these four. */
    _Atomic state_id state REBUILT;  /* enum file_state */
    _Atomic bool has_failed REBUILT; /* its last flush was not FLUSH_OK */
    _Atomic bool is_stuck TRANSIENT; /* see file_is_stuck() */
    /* It is dirty, and no close or fsync is going to flush it. The saved field
     * keeps its released name. */
    bool is_left_dirty SAVED_AS(is_closed);

    /* The calls of applications. */
    state_id age_state REBUILT;   /* enum file_age_state */
    bool has_close_promise HINT;  /* a close has promised its data */
    bool is_gone CACHED;          /* the shard does not have the inode */
    bool is_fenced TRANSIENT;     /* see file_is_fenced() */
    unsigned n_changes TRANSIENT; /* see file_begin_change() */
    unsigned n_writers REBUILT;   /* see file_add_writer() */
    /* Data was discarded; reported once; 0: none. */
    int lost_error SAVED_AS(has_loss);
    /* Data is not stored yet; reported once; or 0. */
    _Atomic int put_error TRANSIENT;
    bool is_unfinished REBUILT;
    bool reports_no_close TRANSIENT;      /* only for commands */
    uint64_t n_losses SAVED_AS(has_loss); /* see file_check_losses() */

    /* The pending data. */
    struct pending active;                      /* newest bytes */
    struct pending flushing SAVED_AS(flushing); /* being committed */
    struct stripe_log log REBUILT;   /* where bytes of `active` are appended */
    _Atomic uint32_t policy;         /* see file_set_policy() */
    uint32_t log_policy REBUILT;     /* the policy of log.env */
    struct file_basis base;          /* see file_set_base_locked() */
    uint64_t checked_version CACHED; /* known not to overtake the late data */
    uint64_t removed_at; /* see file_store_discard(); or OP_POSITION_NONE */
    /* Start of a flush's LOG_WAIT_FULL; 0: none. */
    int64_t storing_since_ms TRANSIENT;
    _Atomic bool is_stream HINT; /* see file_expect_stream() */
    bool is_removed; /* see file_store_note_removal(); only while dirty */
    struct file_recorded recorded;

    /* The promise of that data. */
    _Atomic bool is_refused TRANSIENT; /* see file_promise_refused() */
    uint32_t promise_shard REBUILT;    /* that has granted `promised` */
    _Atomic uint64_t promised REBUILT; /* the granted bytes that it holds */
    /* Owned, or NULL: only while it is dirty. */
    struct file_origin *origin SAVED_AS(name);
};

static inline bool file_is_dirty(const struct file *file)
{
    return file->state != FILE_CLEAN;
}

static inline bool file_is_flushing(const struct file *file)
{
    return state_is_in(file->state,
                       STATE_BIT(FILE_FLUSHING) | STATE_BIT(FILE_IN_DOUBT));
}

static inline bool file_is_new_locked(const struct file *file)
{
    return file->age_state == AGE_NEW || file->age_state == AGE_NEW_WITH_OPS;
}

/* ------------------------------------------------------------- file_state.c */

/* Assert that the state agrees with the file's other members. */
void file_check_locked(const struct file *file);

/* Add the file to the store's dirty list. The list holds a reference until
 * nothing is pending or being flushed. The file's lock must be held. */
void file_set_dirty_locked(struct file *file);

/* If the file is dirty, record that no caller is going to flush it: see
 * file_store_has_closed(). The file's lock must be held. */
void file_leave_dirty_locked(struct file *file);

/* Let every flush include the file again, if it is stuck. */
void file_unstick_locked(struct file *file);

/* Move `active` to `flushing`; flush_lock is held too. */
void file_begin_flush_locked(struct file *file);

/* Put `flushing` back beneath `active`, to be sent again. */
void file_redirty_locked(struct file *file);

/* Release `flushing` and its ticket; flush_lock is held too. */
void file_end_flush_locked(struct file *file);

/* The commit of `flushing` is in doubt. Takes over `ticket`. */
void file_set_in_doubt_locked(struct file *file, struct commit_ticket *ticket);

/* Fetch the file's attributes with an empty commit. Unlike a read, that never
 * waits for a flush, so the caller may hold flush_lock. */
MUST_CHECK int file_fetch_attr(struct file *file,
                               struct file_attr *ret_attr,
                               struct file_last_write *ret_last);

/* A replay of the mount's journal has applied some of its data, so the cached
 * layout and pages may be outdated. `attr` is current. */
void file_replayed_locked(struct file *file, const struct file_attr *attr);

/* Return and clear the error that is waiting to be reported; 0 if none. Data
 * that could not be stored becomes late. */
int file_take_error_locked(struct file *file);

/* Log and count that `size` bytes of written data are discarded. */
void file_discarded_locked(struct file *file,
                           uint64_t size,
                           const char *reason);

/* Discard the data of `active`, with its promise. */
void file_discard_active_locked(struct file *file);

/* ----------------------------------------------------------- file_promise.c */

/* Promise all pending data. Returns false if it must be committed now. */
MUST_CHECK bool file_promise_locked(struct file *file);

/* Prepare for a deferred rename that awaits the pending data. Returns the data
 * version that its commit is certain to reach, or 0 if the data is not
 * promised, or could destroy any. flush_lock is held too. */
uint64_t file_promise_version_locked(struct file *file);

/* Whether the pending data must stay in memory until it is committed. */
bool file_is_pinned_locked(const struct file *file);

/* Whether pinned data must be committed before `length` more bytes are
 * written. */
bool file_outgrows_promise_locked(const struct file *file, size_t length);

/* Return the granted space of data that is no longer pending. */
void file_trim_promise_locked(struct file *file);

/* A flush of promised data has been refused with `rc`, and will be retried. */
void file_promise_refused(struct file *file, int rc);

/* Call after a write or cut that begins at `offset`. If it destroys data, it
 * follows all promises so far. */
void file_note_change_locked(struct file *file, uint64_t offset);

/* Whether `flushing` may destroy data (W2): FLUSH_OK, FLUSH_LOST if it never
 * may, otherwise the reason why it may not yet. */
struct flush_result file_check_destroy_locked(const struct file *file);

/* Record the file's currently known state as the basis of its pending data.
 * Call when the file becomes dirty and after each change by this mount, but not
 * when another mount's change is seen: the session may have expired unnoticed
 * by then. */
void file_set_base_locked(struct file *file);

/* As file_set_late(), with the file's lock held. */
void file_set_late_locked(struct file *file);

/* A flush has not committed the pending data. If its lease may end without that
 * data, the data becomes late (W3). */
void file_left_behind_locked(struct file *file);

/* ------------------------------------------------------------ file_record.c */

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
                            uint64_t hidden_end,
                            uint64_t preallocated_end);

/* Call when a program has changed `active` without a write or a cut, before
 * file_record_locked(). */
void file_record_change_locked(struct file *file);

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
