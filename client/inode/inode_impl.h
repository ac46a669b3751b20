/* What the inode*.c modules share; nobody else includes it. Functions with
 * "_locked" in their names are called with the table's lock held. */
#pragma once

#include <pthread.h>

#include "proto/validate.h"

#include "client/inode/inode.h"

#define INODE_TRACES 16384u

/* See inode_orphan.c. */
#define INODE_DOUBTFUL_MAX 1024u

struct inode_xattr_entry;
struct pages_waiter;
struct pages_worker;

/* What the kernel caches of a file: see inode_pages.h. */
struct inode_pages {
    struct inode *next_watched;   /* if is_watched */
    struct inode *next_queued;    /* if is_queued */
    struct pages_waiter *waiters; /* owned: for the next invalidation */
    uint64_t version;             /* of the data, if is_cached */
    uint64_t marked_from;         /* an offset, if is_marked */
    uint64_t cached_end;          /* no page is cached from this offset on */
    uint64_t kernel_size;         /* the file size that it was last given */
    uint64_t resized_version;     /* of the attributes that changed that size */
    uint64_t append_end;          /* see inode_pages_appended() */
    int64_t retry_ms;             /* no revalidation before; clock_mono_ms() */
    uint32_t n_read_write;        /* handles opened with O_RDWR */
    uint32_t n_reading;           /* see inode_pages_begin_read() */
    uint32_t n_scans_stale;       /* scans that have found stale pages */
    bool was_opened;
    bool is_cached; /* it may have pages */
    bool is_marked; /* some are stale, whatever the version */
    bool is_watched;
    bool is_queued;
    bool is_invalidating;
    bool has_thread; /* that invalidates, and calls the waiters */
};

/* What is left of inodes that are not in the table, by hash of their numbers:
 * the latest of their stamps. */
struct inode_trace {
    inode_stamp touched;
    inode_stamp recalled;
    uint64_t released_ino; /* the latest that inode_orphaned() has released */
};

/* The shared leases from one shard. */
struct inode_term {
    inode_stamp recalled; /* when all of them last were */
    int64_t until_ms;     /* clock_boot_ms() */
};

/* Guarded by the table's lock, but for `table` and `ino`, which never change.
 */
struct inode {
    struct inode_table *table; /* borrowed */
    uint64_t ino;
    struct inode *next;               /* in the bucket */
    struct inode *idle_previous;      /* in the list of idle files: older */
    struct inode *idle_next;          /* newer */
    struct file *file;                /* counted: one reference, or NULL */
    struct inode_xattr_entry *xattrs; /* owned, or NULL */
    uint64_t lookups;                 /* that the kernel will forget */
    uint64_t found_in;                /* see inode_found_in() */
    uint32_t refs;                    /* inode_get() less inode_put() */
    uint32_t n_open;                  /* handles */
    uint32_t n_pins;                  /* of file */
    uint32_t n_changing;              /* own changes under way */
    uint32_t n_removing;              /* of them: removals of a name */
    uint32_t n_committing;            /* of them: commits of bytes */
    uint32_t n_deferred;              /* changes that no shard has yet */
    uint32_t n_xattrs;                /* entries in use */
    int64_t attr_told_ms; /* when the kernel last got attr to keep; 0: never */
    int64_t named_until_ms;     /* it may believe in a name of the inode */
    int64_t names_until_ms;     /* it may believe in names in the directory */
    int64_t contended_until_ms; /* it gets none to keep */
    uint64_t quiet_version;     /* of the bytes, before that time began */
    inode_stamp recalled;       /* when its shared lease last was */
    inode_stamp swept; /* latest inode_term.recalled that has come to it */
    inode_stamp xattrs_dropped; /* when they last were */
    inode_stamp owned;          /* when it last became own */
    inode_stamp touched;        /* when an own change last began or ended */
    inode_stamp arrived;        /* when a deferred one last got to its shard */
    inode_stamp answered;   /* before the question or change that told attr */
    uint64_t last_deferred; /* see inode_deferred() */
    bool is_sure;           /* attr has all that this mount has done */
    bool has_attr;          /* attr has been set at all */
    uint64_t own_epoch;     /* the table's: see inode_own(); else not own */
    uint64_t listed_epoch;  /* own_epoch when the kernel began to keep names */
    bool is_idle;           /* in the list of idle files */
    bool is_read_unsaved; /* read_ns has not been taken by inode_save_read() */
    int64_t read_ns;      /* see inode_read() */
    uint64_t doubtful_number; /* among doubtful orphans, from 1; 0: none */
    bool is_unlinked_here;    /* this mount has removed its last name */
    bool is_released;         /* see inode_orphaned() */
    bool is_discardable;      /* see inode_discard_on_forget() */
    Gabion__Attr attr;        /* as last heard */
    struct inode_pages pages;
};

struct inode_table {
    pthread_mutex_t kernel_lock;  /* guards the next two; never with lock */
    inode_invalidate *invalidate; /* NULL: there is no kernel */
    void *kernel;                 /* borrowed, for invalidate */

    pthread_mutex_t prune_lock; /* guards the next two; never with lock */
    inode_prune *prune;         /* NULL: there is no kernel */
    void *prune_context;        /* borrowed */

    pthread_mutex_t lock;
    uint8_t shards[METADATA_SLOTS]; /* by slot */
    pthread_cond_t removed;         /* some inode's n_removing has gone down */
    struct file_store *store; /* borrowed; NULL until something is opened */
    int64_t attr_ms;          /* the kernel keeps nothing for longer */
    size_t idle_max;          /* idle files to keep */
    /* The rest is guarded by lock. */
    struct inode **buckets; /* owned */
    size_t n_buckets;       /* a power of two */
    size_t n_inodes;
    struct inode *idle_oldest;
    struct inode *idle_newest;
    size_t n_idle;
    uint64_t n_doubtful; /* orphans so far: see inode_orphan.c */
    inode_stamp clock;
    struct inode_trace traces[INODE_TRACES];
    struct inode_term terms[SHARDS_MAX]; /* by shard */
    uint64_t own_epoch;                  /* of inodes that are own, from 1 */
    int64_t trusted_until_ms;            /* see inode_table_trust() */
    struct pages_worker *pages_worker;   /* owned; see inode_pages_start() */
};

/* inode.c -------------------------------------------------------------------
 */

struct inode *inode_find_locked(struct inode_table *table, uint64_t ino);
struct inode_trace *inode_trace_locked(struct inode_table *table, uint64_t ino);

/* Free the inode when nobody has it any more. Releases the lock; `file` is put
 * afterwards. */
void inode_settle_and_unlock(struct inode *inode, struct file *file);

/* Whether the attributes count. */
bool inode_is_fresh_locked(const struct inode *inode);
void inode_set_attr_locked(struct inode *inode, const Gabion__Attr *attr);
bool inode_is_untouched_locked(const struct inode *inode, inode_stamp asked);

/* inode_orphan.c ------------------------------------------------------------
 */

/* See inode_is_referenced(). NULL is allowed. */
bool inode_is_referenced_locked(const struct inode *inode);

/* inode_own.c ---------------------------------------------------------------
 */

bool inode_is_own_locked(const struct inode *inode);

/* inode_pages.c -------------------------------------------------------------
 */

bool inode_pages_are_valid_locked(const struct inode *inode);

/* The kernel is about to be given these attributes. */
void inode_pages_tell_locked(struct inode *inode, const Gabion__Attr *attr);

/* The inode's attributes are the result of a commit of data by this mount. */
void inode_pages_committed_locked(struct inode *inode);

/* inode_share.c -------------------------------------------------------------
 */

/* Whether a shared lease still counts that was asked for then. */
bool inode_is_shared_locked(const struct inode *inode, inode_stamp asked);

/* Have the kernel forget the attributes that inode_tell_attr() has let it keep.
 */
void inode_take_from_kernel(struct inode_table *table, uint64_t ino);

/* inode_xattr.c -------------------------------------------------------------
 */

/* Forget them, also those that have been asked for and are yet to come. */
void inode_drop_xattrs_locked(struct inode *inode);

/* inode_file.c --------------------------------------------------------------
 */

/* The inode has no file any more: the caller has the reference. */
struct file *inode_take_file_locked(struct inode *inode);

/* Nobody uses the file any more: keep it for the next open, at the cost of the
 * one that has been idle for longest. Returns what the caller must put. */
struct file *inode_retire_file_locked(struct inode *inode);

/* Files are let go of with the lock released. NULL is allowed. */
void inode_put_file(struct file *file);
