/* What the file*.c modules share; nobody else includes it.
 *
 * A byte of a file is, newest first, in `active` (written lately), in
 * `flushing` (being committed right now), or in `layout` (committed). A flush
 * moves active to flushing, stores and commits it and lays it over the layout;
 * file_outcome.c describes what happens when that fails.
 *
 * Locks, in their order: a file's flush_lock (one flush, truncation, clone...
 * at a time), a file's lock (all else of it), the store's lock, then those of
 * the lower modules. Nobody who holds a flush_lock waits for another one: the
 * second is only tried. No RPC is made under a file's lock, and no layout is
 * asked for under a flush_lock: the question may wait for a flush. */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/thread/io_pool.h"

#include "client/data/extent_map.h"
#include "client/data/pending.h"
#include "client/data/read_cache.h"
#include "client/data/readahead.h"
#include "client/data/stripe_log.h"
#include "client/data/unsynced.h"
#include "client/data/write_memory.h"
#include "client/file/file.h"
#include "client/meta/commit_ticket.h"

#define FILE_SIZE_MAX   ((uint64_t)INT64_MAX)
#define FILE_BUCKETS    4096u
#define FLUSH_FILES_MAX 256u

/* Pending extents of a file at which the background flushes it at once, and at
 * which its writers must. */
#define EXTENTS_MANY     8192u
#define EXTENTS_TOO_MANY 32768u

/* Later than any moment: see file_order.c. */
#define MOMENT_NEVER UINT64_MAX

/* How far a flush goes. */
enum flush_how {
    FLUSH_COMMIT, /* other mounts see the bytes */
    FLUSH_SYNC,   /* and the blocks are durable, as the commit always is */
    FLUSH_INLINE, /* the same, but a few bytes go inline: see file_fold.c */
};

struct file {
    struct file_store *store; /* borrowed */
    uint64_t ino;
    unsigned refs;             /* guarded by the store's lock */
    struct file *bucket_next;  /* guarded by the store's lock */
    struct file *dirty_next;   /* guarded by the store's lock */
    struct file *dirty_before; /* guarded by the store's lock */
    int64_t dirty_since_ms;    /* guarded by the store's lock; 0: flush soon */
    uint64_t since; /* moment of the oldest that is pending, or MOMENT_NEVER;
                       changed under the store's lock and the file's */

    pthread_mutex_t flush_lock;   /* see the head of this file; guards these: */
    struct commit_ticket *ticket; /* counted, if `flushing` is in doubt */
    uint64_t ticket_version;      /* data version known when that was sent */

    pthread_mutex_t lock;     /* guards all below */
    pthread_cond_t changed;   /* is_loading ended */
    struct pending active;    /* newest bytes */
    struct pending flushing;  /* on their way to the shard */
    struct stripe_log log;    /* where bytes of `active` are appended */
    uint32_t policy;          /* see file_set_policy() */
    uint32_t log_policy;      /* that log.env is for */
    struct extent_map layout; /* committed extents, when layout_valid */
    struct file_attr attr;    /* latest of the shard, when attr_known */
    struct file_basis base;   /* see file_set_base_locked() */
    uint64_t layout_version;  /* data version of layout */
    uint64_t inline_size;     /* bytes of it that are inline, or more */
    uint64_t active_since;    /* `since` of active alone */
    uint64_t removed_at;      /* see file_store_discard(); or MOMENT_NEVER */
    int64_t fold_after_ms;    /* not earlier, clock_mono_ms() */
    uint64_t fetched_size;    /* of the file, when layout was fetched */
    uint64_t truncated_size;  /* largest size it was truncated from here */
    uint64_t n_losses;        /* see file_check_losses() */
    unsigned n_changes;       /* see file_begin_change() */
    bool is_fenced;           /* see file_is_fenced() */
    bool has_failed;          /* the last flush did */
    bool layout_valid;        /* layout is whole */
    bool layout_sure;    /* it was loaded once, and no change guessed since */
    bool is_synced_here; /* in small writes: this mount sees to its folding */
    bool attr_known;     /* attr says something */
    bool is_new;         /* in the making: see file_hold() */
    bool is_closed;      /* by file_close() */
    bool is_left;        /* dirty by it: counted in the store's n_left */
    bool is_flushing;    /* `flushing` may be non-empty */
    bool is_loading;     /* somebody fetches the layout */
    bool is_dirty;       /* in the store's list, which holds a reference */
    int lost_error;      /* bytes were dropped: tell once; or 0 */
    int put_error;       /* atomic: bytes could not be stored so far: tell
                            once; or 0 */
    struct readahead readahead;
};

/* How objects of a policy other than the default are made. */
struct policy_env {
    uint32_t policy;
    struct log_env env;
    struct policy_env *next;
};

struct file_store {
    struct file_store_config config;
    struct log_env env;          /* of the default policy */
    struct log_outage outage;    /* for env */
    struct io_pool *pool;        /* owned */
    struct write_memory *memory; /* owned */
    struct read_cache *cache;    /* owned */
    struct unsynced *unsynced;   /* owned */
    uint64_t ahead_max;          /* bytes of read-ahead per stream */
    bool is_in_trouble;          /* atomic: bytes could not be committed when it
                                    was last tried */
    size_t n_left;               /* atomic: files that are is_left */
    pthread_t writeback;         /* runs run_writeback() */
    pthread_mutex_t lock;        /* guards all below */
    pthread_cond_t wake;         /* writeback has something to do at once */
    bool stopping;               /* writeback ends */
    bool hurry;                  /* a file is to be flushed at once */
    struct file *dirty_first;    /* dirty for longest */
    struct file *dirty_last;     /* dirty since lately */
    struct policy_env *policies; /* owned, each owned, as long as the store */
    struct file *buckets[FILE_BUCKETS];
};

/* file.c --------------------------------------------------------------------
 */

/* There is something to flush: put the file in the store's list of dirty ones,
 * where it stays, with a reference, until nothing is pending or being flushed.
 * The file's lock is held. */
void file_set_dirty_locked(struct file *file);

/* Nobody is going to flush the file, if it is dirty: see
 * file_store_has_closed(). The file's lock is held. */
void file_leave_locked(struct file *file);

/* All that is pending is in `active`. The file's lock is held. */
void file_renew_since_locked(struct file *file);

/* Count the dirty file's age from now on. The file's lock is held. */
void file_restart_age_locked(struct file *file);

/* Take the file out of the list of dirty ones; the list's reference is the
 * caller's when true is returned. The file's lock is held. */
bool file_take_dirty_locked(struct file *file);

/* Size as this mount's programs see it. attr must be known, or the answer is
 * what is pending. */
uint64_t file_size_locked(const struct file *file);

/* The error to tell now, or 0; it is told once. */
int file_take_error_locked(struct file *file);

/* The shard said this of the file, in answer to a change made by this mount. */
void file_set_attr_locked(struct file *file, const struct file_attr *attr);

/* Whether data written at `offset` must be durable before it is committed,
 * because its loss would take durable data with it. */
bool file_replaces_locked(const struct file *file, uint64_t offset);

/* Record the file as known now as what pending data is based on. Due when the
 * file becomes dirty and after each change by this mount, but not when another
 * mount's change is seen: the session may have expired unnoticed by then. */
void file_set_base_locked(struct file *file);

/* Let what is pending be committed only if no other mount writes first. */
void file_set_late_locked(struct file *file);

/* file_outcome.c ------------------------------------------------------------
 */

/* If the file's last commit is in doubt, find out its outcome and act on it.
 * Must precede every other change at the shard; flush_lock is held. Errors: of
 * commit_ticket_resolve() and file_meta.commit(); it stays in doubt then */
MUST_CHECK int file_resolve_held(struct file *file);

/* Put `flushing` back beneath `active`, to be sent again. */
void file_redirty_locked(struct file *file);

/* Release `flushing` and its ticket; flush_lock is held too. */
void file_end_flush_locked(struct file *file);

/* The file has `attr` after a commit of this mount. Late data that is still
 * pending must not mistake that commit for another mount's write. */
void file_rebase_locked(struct file *file, const struct file_attr *attr);

/* Log and count that `size` bytes of written data are discarded. */
void file_discarded_locked(struct file *file,
                           uint64_t size,
                           const char *reason);

/* file_layout.c -------------------------------------------------------------
 */

/* Have the layout; the file's lock is held, and dropped meanwhile. Errors: of
 * get_layout(); -EPROTO; -ENOMEM */
MUST_CHECK int file_load_layout_locked(struct file *file);

void file_drop_layout_locked(struct file *file);

/* The same, if a later version of the file has been heard of. */
void file_drop_old_layout_locked(struct file *file);

/* The shard has committed the write, and answered `attr`. `sources`: borrowed,
 * of each extent; NULL for inline ones. */
void file_committed(struct file *file,
                    const struct file_write *write,
                    struct source *const *sources,
                    const struct file_attr *attr);

/* What is at a place of a file. */
struct file_piece {
    uint64_t length;        /* bytes that are of this kind */
    struct source *source;  /* borrowed; NULL: `data`, or a hole */
    uint64_t source_offset; /* of the first byte */
    uint64_t run;           /* bytes in the whole extent of the source */
    const uint8_t *data;    /* bytes in memory; NULL: `source`, or a hole */
    bool is_unknown;        /* the layout must be loaded first */
};

/* Look up the byte at `offset` and those like it until `end`. */
void file_find_locked(const struct file *file,
                      uint64_t offset,
                      uint64_t end,
                      struct file_piece *ret_piece);

/* file_flush.c --------------------------------------------------------------
 */

/* Flush the files, oldest first, whose flush_locks this thread does not hold.
 * Files flushed together share objects and commits, shard by shard. Returns the
 * first error; `note`: each file's error is noted for its next caller, else it
 * is only returned. */
MUST_CHECK int file_flush_many(struct file_store *store,
                               struct file **files,
                               size_t n,
                               enum flush_how how,
                               bool note);

/* Flush one file whose flush_lock is held. */
MUST_CHECK int file_flush_held(struct file *file, enum flush_how how);

/* file_fold.c ---------------------------------------------------------------
 */

/* Whether a small synced write may be committed inline. */
bool file_may_inline_locked(const struct file *file);

/* file_order.c --------------------------------------------------------------
 */

uint32_t file_shard(const struct file *file);

/* Its `since`; the file's lock is not held. */
uint64_t file_since(struct file *file);

/* Sort by `since`; equals keep their order. The store's lock is held. */
void file_order_sort_locked(struct file **files, size_t n);

struct flush_item;

/* The moment for the commit of a batch, `n` > 0. `now`: as it was before the
 * bytes were taken. */
uint64_t file_order_moment(const struct flush_item *items,
                           size_t n,
                           uint64_t now);

/* file_store.c --------------------------------------------------------------
 */

/* Wait until write memory may be had, making some free by flushing if need be.
 * No lock is held. Errors: of the flush, when it freed nothing */
MUST_CHECK int file_store_wait_memory(struct file_store *store,
                                      uint64_t changes);

/* Due before the file is flushed by itself: commit what was written before the
 * changes of names that go along with it. No lock is held. Errors: as
 * file_is_away() knows them; others are told to the callers of their files */
MUST_CHECK int file_store_commit_older(struct file *file);

/* See file_set_policy(). */
uint32_t file_policy(struct file *file);

/* How objects of the policy are made; borrowed, it lives as long as the store.
 * NULL when out of memory. */
const struct log_env *file_store_env(struct file_store *store, uint32_t policy);

/* Let the background flush the file at once. */
void file_store_hurry(struct file_store *store, struct file *file);
