/* Private to client/inode/. Functions with "_locked" in their names are called
 * with the table's lock held. */
#pragma once

#include <pthread.h>
#include <sys/queue.h>

#include "cluster/validate/validate.h"
#include "common/hash_table.h"
#include "common/state_machine.h"
#include "common/thread/lock_guard.h"

#include "client/inode/inode.h"
#include "client/inode/inode_state.h"

constexpr unsigned INODE_HISTORY_SLOTS = 16384;

/* See inode_orphan.c. */
constexpr unsigned INODE_UNCONFIRMED_MAX = 1024;

/* The kernel starts a cache timeout when the waiting process resumes. On a busy
 * machine that is up to this much later. */
constexpr int KERNEL_LATE_MS = 200;

struct inode_xattr_entry;
struct pages_waiter;
struct pages_worker;

constexpr unsigned INODE_STORES_THREADS_MAX = 4;
constexpr unsigned INODE_STORES_BUDGETS = 64;

/* See inode_stores.h. It is reset when the last O_RDWR handle is closed. */
struct inode_stores {
    uint32_t threads[INODE_STORES_THREADS_MAX] HINT; /* the latest first */
    int64_t next_check_ns HINT;                      /* clock_mono_ns() */
    int64_t next_search_ns HINT;                     /* likewise */
    unsigned n_threads HINT;
    unsigned n_checks HINT;
    unsigned n_searches HINT;
    bool is_mapped HINT; /* the result of the last check */
    bool may_be_direct HINT;
    /* From a write-back, and the kernel has older ones. */
    bool has_new_times HINT;
};

/* See inode_use.h. The times are seconds; 0: never. */
struct inode_use {
    uint64_t end HINT;      /* of the last read */
    uint32_t passed_s HINT; /* when it was opened, or read further */
    uint32_t visited_s HINT;
    uint32_t returned_s HINT; /* see inode_use_claim_return() */
    /* Its policy and its size if it is to return: see atime_writer.c. */
    uint32_t return_policy HINT, return_mib HINT;
    uint8_t era HINT; /* likewise */
    uint8_t n_visits HINT;
};

/* The step of the one thread that refreshes an inode's pages. A round raises
 * the kernel's size too if `is_short` was set when it began.
 *
 *     NONE <-> READY <-> DROPPING
 *                ^
 *                +-> SIZING <-> DROPPING_TO_RAISE
 *                      ^
 *                      +-> RAISING */
enum refresh_state {
    REFRESH_NONE,     /* there is no thread */
    REFRESH_READY,    /* it is about to begin a round, or calls the waiters */
    REFRESH_DROPPING, /* the kernel drops the stale pages */
    REFRESH_SIZING,   /* the thread determines the file's size */
    REFRESH_DROPPING_TO_RAISE, /* the kernel drops them, and a raise follows */
    REFRESH_RAISING,           /* the kernel is being given `raised_size` */
};

/* What the scanner does with an inode. Each of its lists holds a reference.
 *
 *     NONE <-> WATCHED <-> QUEUED
 *                 ^
 *                 +-> RESTING */
enum scan_state {
    SCAN_NONE,
    SCAN_WATCHED, /* each scan visits it */
    SCAN_QUEUED,  /* it is also waiting for a revalidation, or in one */
    SCAN_RESTING, /* it needs no visit until inode_pages_rouse_locked() */
};

/* The turns of short READs: see inode_size.c.
 *
 *     NONE <-> OFFERED -> TAKEN or LAST -> NONE */
enum turn_state {
    TURN_NONE,
    TURN_OFFERED, /* to the READ with `lowest_end`, unless a lower one comes */
    TURN_TAKEN,   /* that READ is being answered */
    TURN_LAST,    /* it is being answered, and ends where the file does */
};

/* The state of a file in the kernel's page cache: see inode_pages.h. */
struct inode_pages {
    LIST_ENTRY(inode) watched_link;         /* unless SCAN_NONE */
    SLIST_ENTRY(inode) queued_link;         /* if SCAN_QUEUED */
    LIST_ENTRY(inode) read_write_link;      /* if n_read_write > 0 */
    struct pages_waiter *waiters TRANSIENT; /* owned: for the next round */
    uint64_t version RECOVERED;     /* if is_cached: of the data, or `owned` */
    uint64_t marked_from REBUILT;   /* an offset, if is_marked */
    uint64_t cached_end REBUILT;    /* no page is cached from this offset on */
    uint64_t kernel_size RECOVERED; /* see inode_size.c; UINT64_MAX: unknown */
    uint64_t sure_size REBUILT;     /* likewise */
    uint64_t longest_size REBUILT;  /* likewise */
    uint64_t least_end REBUILT;     /* see struct kernel_end */
    uint64_t lowest_end TRANSIENT;  /* of the short READs that take turns */
    uint64_t raised_size TRANSIENT; /* the size that a raise will make sure */
    uint64_t scanned_version HINT;  /* the last whose size the scanner took */
    uint64_t append_end RECOVERED;  /* see inode_size_appended() */
    int64_t retry_ms HINT;        /* no revalidation before; clock_mono_ms() */
    int64_t polled_ms HINT;       /* the last revalidation by the scanner */
    int64_t written_ms HINT;      /* see inode_pages_note_write() */
    int64_t crossed_ms TRANSIENT; /* see inode_size_note_crossing() */
    int64_t turn_ms TRANSIENT;    /* when the READ that has its turn came */
    /* The kernel may have unread pages in this range, whose READs were refused.
     */
    uint64_t refused_from, refused_end;
    int64_t refused_ms HINT;        /* the last time, or that of the load */
    uint32_t n_lowerings TRANSIENT; /* see inode_size_begin_lowering() */
    uint32_t n_turns TRANSIENT;     /* that have ended */
    uint32_t n_awaited TRANSIENT;   /* jobs for which requests wait briefly */
    uint32_t n_raises TRANSIENT;    /* see inode_size_stamp() */
    uint32_t n_read_write REBUILT;  /* handles opened with O_RDWR */
    uint32_t n_users REBUILT;       /* handles opened without O_NOATIME */
    int32_t n_broken REBUILT;       /* see inode_pages_count_broken() */
    uint32_t n_reading TRANSIENT;   /* see inode_pages_begin_read() */
    uint32_t n_getattrs TRANSIENT;  /* see inode_pages_begin_getattr() */
    uint32_t n_scans_stale HINT;    /* scans that have found stale pages */
    uint32_t kernel_rights HINT;    /* see inode_stores.c; 0: not known */
    struct inode_stores stores HINT;
    bool was_opened REBUILT;
    bool was_exported REBUILT;  /* the kernel has been given a size */
    bool is_cached RECOVERED;   /* the kernel may have pages */
    bool is_marked RECOVERED;   /* some pages are stale, whatever the version */
    bool is_short REBUILT;      /* see inode_size_require() */
    bool is_readable REBUILT;   /* a handle allows reading, or did */
    bool was_read HINT;         /* a READ has filled some of the pages */
    state_id refresh TRANSIENT; /* enum refresh_state */
    state_id scan REBUILT;      /* enum scan_state */
    state_id turn TRANSIENT;    /* enum turn_state */
    uint8_t cover REBUILT;      /* if SCAN_RESTING: see inode_scan.c */
};

static inline bool inode_pages_are_being_dropped(
    const struct inode_pages *pages)
{
    return pages->refresh == REFRESH_DROPPING ||
           pages->refresh == REFRESH_DROPPING_TO_RAISE;
}

/* Whether the kernel may have pages that a mapping has changed. */
static inline bool inode_pages_may_be_dirty(const struct inode_pages *pages)
{
    return pages->n_read_write > 0 &&
           (pages->cached_end > 0 || inode_pages_are_being_dropped(pages));
}

/* See inode_name.h. */
struct inode_name {
    char *text SAVED_AS(name); /* owned, or NULL */
    uint64_t hash REBUILT;
    struct hash_link link; /* in the index of names, if is_indexed */
    /* The directory whose lease covers the name in use. For names in several
     * directories it is the inode itself, whose ctime a rename changes. */
    uint64_t covered_by CACHED;
    inode_stamp stamp CACHED;        /* of that lease */
    int64_t used_until_ms RECOVERED; /* clock_mono_ms(); 0: no name is in use */
    int64_t inherited_ms REBUILT;    /* see inode_inherited_move_ms() */
    int64_t loaded_ms REBUILT;       /* see inode_loaded_ms() */
    int64_t set_ms REBUILT;          /* when it was last indexed */
    bool is_exclusive CACHED;        /* the kind of that lease */
    bool is_moving;                  /* see inode_name_set_moving() */
    bool is_indexed SAVED_AS(has_lost_name);
    bool may_go HINT; /* see inode_name_let_go() */
    bool is_wal_index REBUILT;
    uint32_t database REBUILT; /* hash of NAME in NAME-shm and NAME-wal, or 0 */
};

/* Upper bounds of the stamps of an inode that is not in the table. */
struct inode_history {
    inode_stamp touched TRANSIENT;
    inode_stamp recalled TRANSIENT;
};

/* The histories of all inodes with one hash of their number. That of the last
 * one to be recorded is kept apart, so that a change of one inode does not
 * outdate the listed attributes of another. */
struct inode_trace {
    uint64_t ino TRANSIENT;
    struct inode_history own TRANSIENT;    /* of `ino` */
    struct inode_history others TRANSIENT; /* of all the rest */
    /* The latest that inode_orphaned() has released. */
    uint64_t released_ino TRANSIENT;
};

/* See inode_program.h. */
struct inode_program {
    uint64_t ino REBUILT;
    size_t n_handles REBUILT;
};

/* The shared leases from one shard. */
struct inode_term {
    inode_stamp recalled CACHED;    /* when all of them were last recalled */
    int64_t until_ms CACHED;        /* clock_boot_ms() */
    inode_stamp no_programs CACHED; /* see inode_program_note_none() */
    size_t n_draining CACHED;       /* the shard's inodes in OWN_DRAINING */
    int64_t used_ms CACHED; /* see inode_table_use_term(); clock_boot_ms() */
    struct worker *waiter CACHED; /* borrowed: see inode_table_suspend_term() */
};

/* See inode_bucket.h. */
struct inode_bucket {
    inode_stamp stamp CACHED; /* of the request behind `kind` */
    uint8_t kind CACHED;      /* enum bucket_kind */
    bool was_owned CACHED;    /* otherwise a shared lease covers `kind` */
    bool may_be_above HINT;
};

/* Guarded by the table's lock, except `table` and `ino`, which never change. */
struct inode {
    struct inode_table *table REBUILT; /* borrowed */
    uint64_t ino SAVED_AS(ino);
    struct hash_link link;          /* in the table */
    TAILQ_ENTRY(inode) idle_link;   /* if INODE_FILE_IDLE */
    TAILQ_ENTRY(inode) recent_link; /* if KERNEL_RECENT */
    struct file *file REBUILT;      /* counted: one reference, or NULL */
    struct inode_xattr_entry *xattrs CACHED; /* owned, or NULL */
    /* The kernel's lookup count. */
    uint64_t lookups SAVED_AS(lookups) RECOVERED;
    uint64_t found_in SAVED_AS(found_in); /* see struct inode_info */
    uint32_t refs REBUILT;                /* inode_get() minus inode_put() */
    uint32_t generation;                  /* see struct inode_info */
    uint32_t n_open REBUILT;              /* handles */
    uint32_t n_changing TRANSIENT;        /* local changes in progress */
    uint32_t n_removing TRANSIENT;        /* of those, removals of a name */
    uint32_t n_committing TRANSIENT;      /* of those, commits of data */
    uint32_t n_deferred REBUILT;          /* changes not yet at the shard */
    uint32_t n_owned_uses TRANSIENT;      /* see inode_begin_owned() */
    /* Last cacheable reply of attr; 0: never. */
    int64_t attr_exported_ms RECOVERED;
    int64_t attr_expires_ms RECOVERED; /* see may_have_attr_locked() */
    int64_t named_until_ms REBUILT;    /* expiry of its names in the kernel */
    /* Expiry of its entries in the kernel's cache. */
    int64_t names_until_ms RECOVERED;
    int64_t contended_until_ms HINT; /* it has been recalled lately */
    int64_t no_names_until_ms HINT;  /* until then, no entries are cached */
    inode_stamp recalled CACHED;     /* last recall of its shared lease */
    inode_stamp swept CACHED; /* latest inode_term.recalled applied to it */
    inode_stamp xattrs_changed CACHED; /* when xattrs were dropped or edited */
    inode_stamp owned CACHED;          /* when it last became owned */
    inode_stamp touched TRANSIENT; /* when a local change last began or ended */
    inode_stamp arrived TRANSIENT; /* when a deferred change last arrived */
    inode_stamp attr_stamp CACHED; /* of the request or change behind attr */
    uint64_t last_deferred REBUILT; /* see inode_deferred() */
    uint64_t own_epoch CACHED;      /* the table's, if owned: see inode_own() */
    state_id attr_state CACHED;     /* enum inode_attr_state */
    state_id own_state CACHED;      /* enum inode_own_state */
    state_id link_state RECOVERED;  /* enum inode_link_state */
    state_id file_state REBUILT;    /* enum inode_file_state */
    state_id kernel_state REBUILT;  /* enum inode_kernel_state */
    uint8_t draining_shard TRANSIENT; /* whose n_draining counts it */
    bool was_written;                 /* see struct inode_info */
    bool may_run_elsewhere CACHED;    /* if owned: see inode_program.h */
    bool has_all_xattrs CACHED; /* `xattrs` is complete: see inode_xattr.c */
    bool is_read_unsaved TRANSIENT; /* read_ns has not been taken yet */
    int64_t read_ns TRANSIENT;      /* see atime_writer.c */
    int64_t opened_ns HINT; /* see atime_writer_expect_read(); 0: none */
    struct inode_use use HINT;
    struct inode_bucket bucket CACHED;
    /* Among unconfirmed orphans, from 1; 0: none. */
    uint64_t unconfirmed_number HINT;
    int64_t edited_ns HINT; /* see struct inode_info */
    Gabion__Attr attr;      /* last known */
    struct inode_pages pages;
    struct inode_name name;
};

struct inode_table {
    struct ledger *ledger REBUILT; /* borrowed; may be NULL */
    /* Each is held while its callback runs, and never with `lock`. Changing the
     * next three members takes both, in this order. */
    pthread_mutex_t kernel_lock;
    pthread_mutex_t prune_lock;
    inode_invalidate *invalidate; /* NULL: there is no kernel */
    inode_prune *prune;           /* likewise */
    void *kernel REBUILT;         /* borrowed, for both */

    pthread_mutex_t lock;
    uint8_t shards[METADATA_SLOTS] CACHED; /* by slot */
    pthread_cond_t removed; /* n_removing or n_draining has decreased */
    struct file_store *store REBUILT; /* borrowed; NULL until the first open */
    int64_t attr_ms REBUILT;          /* maximum kernel cache timeout */
    size_t idle_max REBUILT;          /* idle files to keep */
    /* The rest is guarded by lock. */
    struct hash_table inodes SAVED_AS(inode); /* owned, by number */
    TAILQ_HEAD(, inode) idle CACHED; /* with an unused file, oldest first */
    size_t n_idle CACHED;
    struct hash_table names REBUILT;    /* borrowed inodes, by their name */
    TAILQ_HEAD(, inode) recent REBUILT; /* by their last lookup, oldest first */
    size_t n_recent REBUILT;
    size_t recent_max REBUILT;
    struct inode_program *programs REBUILT; /* owned */
    size_t n_programs REBUILT;
    uint64_t n_unconfirmed HINT; /* orphans so far: see inode_orphan.c */
    inode_stamp clock REBUILT;
    inode_stamp released CACHED; /* when an orphan was last released */
    struct inode_trace traces[INODE_HISTORY_SLOTS] TRANSIENT;
    struct inode_term terms[SHARDS_MAX] CACHED; /* by shard */
    uint64_t own_epoch REBUILT;                 /* of owned inodes, from 1 */
    int64_t owned_until_ms CACHED; /* see inode_table_extend_ownership() */
    _Atomic int64_t awaited_until_ms HINT; /* see inode_is_used_alone() */
    int64_t no_names_until_ms HINT;        /* see inode_recall() */
    bool may_inherit_move REBUILT;  /* see inode_name_doubt_inherited() */
    int64_t busy_until_ms HINT;     /* see inode_table_expect_recalls() */
    int64_t busy_since_ns HINT;     /* the ctime from which that applies */
    struct worker *watcher REBUILT; /* see inode_table_watch_recalls() */
    struct pages_worker *pages_worker REBUILT; /* owned, or NULL */
    LIST_HEAD(, inode) read_write REBUILT;     /* those with O_RDWR handles */
    size_t n_read_write REBUILT;
    int64_t next_check_ns[INODE_STORES_BUDGETS] HINT; /* see inode_stores.c */
};

/* inode.c -------------------------------------------------------------------
 */

struct inode *inode_find_locked(struct inode_table *table, uint64_t ino);
struct inode_trace *inode_trace_locked(struct inode_table *table, uint64_t ino);
struct inode_history inode_history_locked(struct inode_table *table,
                                          uint64_t ino);

/* Raise the stamps in the inode's history to at least those of `added`. */
void inode_record_locked(struct inode_table *table,
                         uint64_t ino,
                         struct inode_history added);

/* Release the table's lock, and free the inode if it is unreferenced. Drops the
 * reference to `file` after unlocking. */
void inode_release_and_unlock(struct inode *inode, struct file *file);

/* Whether the cached attributes are valid under a lease. */
bool inode_is_fresh_locked(const struct inode *inode);
void inode_set_attr_locked(struct inode *inode, const Gabion__Attr *attr);
void inode_outdate_attr_locked(struct inode *inode);
bool inode_is_untouched_locked(const struct inode *inode,
                               inode_stamp request_stamp);

/* inode_lookups.c -----------------------------------------------------------
 */

/* If the kernel has the inode, store it with its name in the ledger. */
void inode_update_ledger_locked(const struct inode *inode);

/* Raise and lower the kernel's lookup count by `n`. */
void inode_lookups_add_locked(struct inode *inode, uint64_t n);
void inode_lookups_drop_locked(struct inode *inode, uint64_t n);

/* Call the prune callback without the table's lock. Returns whether the kernel
 * has accepted the request. */
bool inode_prune_from_kernel(struct inode_table *table,
                             const uint64_t *inos,
                             size_t n);

/* inode_name.c --------------------------------------------------------------
 */

/* Remove the inode from the index of names, if it is in it. */
void inode_name_unindex_locked(struct inode *inode);

/* Whether its name has been dropped, or given to another inode. */
bool inode_name_is_lost_locked(const struct inode *inode);

/* inode_name_set(), for a name from an earlier process. */
void inode_name_restore(struct inode *inode,
                        uint64_t parent,
                        const char *name,
                        bool is_lost);

/* As inode_name_use(), for calls that begin up to `until_ms`. */
void inode_name_use_locked(struct inode *inode,
                           uint64_t parent,
                           inode_stamp stamp,
                           int64_t until_ms);

/* inode_orphan.c ------------------------------------------------------------
 */

/* See struct inode_info. NULL is allowed. */
bool inode_is_referenced_locked(const struct inode *inode);

/* A request with this stamp has found that the inode has a name. */
void inode_note_named_locked(struct inode *inode, inode_stamp request_stamp);

/* Whether this mount has removed the last name or created the inode without
 * one, and has not released it. */
bool inode_is_unlinked_here_locked(const struct inode *inode);

/* inode_own.c ---------------------------------------------------------------
 */

bool inode_is_owned_locked(const struct inode *inode);

/* Disown a closed inode whose removal has reached the shard. No lease covers it
 * any more, and it may come back from the trash. */
void inode_disown_removed_locked(struct inode *inode);

/* inode_size.c --------------------------------------------------------------
 */

/* The pages are good for this size. */
void inode_size_raise_locked(struct inode_pages *pages, uint64_t size);

/* inode_pages.c, inode_refresh.c and inode_scan.c ------------------------- */

/* Wait until any refresh has made progress. Returns false at `until_ms`. */
bool inode_pages_wait_locked(struct inode *inode, int64_t until_ms);

bool inode_pages_are_valid_locked(const struct inode *inode);

/* Have the scanner visit a resting inode again, if it needs that. Call after a
 * change of its attributes, its lease, its pages or its handles. */
void inode_pages_rouse_locked(struct inode *inode);

/* Likewise after a change that may have ended the leases of many inodes. */
void inode_pages_rouse_all_locked(struct inode_table *table);

/* Start to drop the listing of an open directory that is no longer owned. */
void inode_pages_disowned_locked(struct inode *inode);

/* The inode's attributes are the result of this mount's change. */
void inode_pages_changed_locked(struct inode *inode,
                                const struct inode_change *change);

/* inode_lease.c -------------------------------------------------------------
 */

/* Whether the shard's term lasts. This counts as a use of it. */
bool inode_table_is_in_term_locked(struct inode_table *table, uint32_t shard);

/* Whether a shared lease requested at `request_stamp` is still valid. */
bool inode_has_lease_locked(const struct inode *inode,
                            inode_stamp request_stamp);

/* Invalidate the attributes that inode_export_attr() allowed the kernel to
 * cache. */
void inode_invalidate_kernel_attr(struct inode_table *table, uint64_t ino);

/* inode_xattr.c -------------------------------------------------------------
 */

/* Drop the cached extended attributes, and reject replies still in flight. */
void inode_drop_xattrs_locked(struct inode *inode);
void inode_free_xattrs(struct inode *inode);

/* inode_file.c --------------------------------------------------------------
 */

/* Detach the inode's file and return its reference to the caller. */
struct file *inode_take_file_locked(struct inode *inode);

/* Keep the now unused file for the next open, evicting the file that has been
 * idle longest. Returns the file that the caller must put. */
struct file *inode_retire_file_locked(struct inode *inode);

/* Make the kernel discard the attributes that it is about to be given. */
void inode_overtake_kernel_attr(struct inode_table *table, uint64_t ino);
