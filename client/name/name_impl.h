/* Private to name_*.c. All functions need the cache's lock. */
#pragma once

#include <pthread.h>
#include <sys/queue.h>

#include "cluster/validate/validate.h"
#include "common/hash_table.h"

#include "client/name/name_cache.h"
#include "client/name/name_ranges.h"

/* The cookie after all entries. */
constexpr uint64_t NAME_COOKIE_END = (uint64_t)INT64_MAX;

constexpr unsigned NAME_RUNS = 32;
constexpr int NAME_WALK_MS = 2000; /* a pause of this length ends a walk */

/* Attributes from a reply, and any bytes that came with them. */
struct name_attr {
    inode_stamp stamp CACHED; /* of the request */
    Gabion__Attr attr CACHED;
    size_t size CACHED; /* of `bytes` */
    uint8_t bytes[] CACHED;
};

/* An entry is *live* if it has its directory's epoch, and otherwise a hint. */
struct name_entry {
    struct hash_link link;             /* by inode_name_hash() */
    TAILQ_ENTRY(name_entry) by_cookie; /* if it is live and has a cookie */
    TAILQ_ENTRY(name_entry) by_age;    /* in `pinned` or `unpinned` */
    struct name_dir *dir CACHED;       /* borrowed */
    struct name_attr *attr CACHED;     /* owned, or NULL */
    struct name_target target CACHED;
    uint64_t cookie CACHED;   /* 0: not known */
    inode_stamp stamp CACHED; /* taken before the target was determined */
    uint64_t epoch CACHED;
    uint64_t predicted CACHED; /* cookie, see name_predict.h; 0: none */
    bool is_pinned CACHED;
    bool is_indexed CACHED; /* it is in name_dir.index */
    /* It was prefetched, and no lookup has found it yet. */
    bool is_unused CACHED;
    char name[] CACHED;
};

TAILQ_HEAD(name_list, name_entry);

enum name_cover {
    NAME_UNCOVERED,
    NAME_SHARED,
    NAME_LEASED
};

/* How programs use a directory, which decides what is prefetched. */
struct name_usage {
    int64_t fetched_ms CACHED; /* of the first page; clock_mono_ms() */
    uint64_t position CACHED;  /* cookie that the lookups have reached */
    uint64_t n_back CACHED; /* lookups in a row that have lowered it a little */
    uint64_t n_lookups CACHED; /* see struct name_query */
    /* Lookups at the shard that have paid for no page. */
    uint64_t n_misses CACHED;
    /* Last cookie of the latest page; 0: none follows. */
    uint64_t page_end CACHED;
    uint64_t n_hits CACHED; /* first uses of entries since the last prefetch */
    /* The last inode whose attributes were missing. */
    uint64_t last_stat CACHED;
    uint64_t last_child CACHED; /* the last subdirectory to want leases ahead */
    int64_t child_until_ms CACHED; /* for how long that counts */
    uint64_t last_read CACHED;     /* the child in which a file was last read */
    /* Until then, all of it is likely to be read. */
    int64_t walked_until_ms CACHED;
    int64_t loading_until_ms CACHED; /* lookups wait for a page until then */
    bool was_listed CACHED;
    bool is_used CACHED;   /* since the last reply */
    bool is_unpaid CACHED; /* its next use earns credit */
};

struct name_dir {
    struct hash_link link;
    TAILQ_ENTRY(name_dir) by_use; /* if is_queued */
    bool is_queued CACHED;
    uint64_t ino CACHED;
    /* Of its own entry, if a lookup has fetched it. */
    uint64_t name_hash CACHED;

    enum name_cover cover CACHED;
    /* Of the request or lease that made it current. */
    inode_stamp synced CACHED;
    inode_stamp own_stamp CACHED; /* it has this client's changes up to then */
    /* Replies to earlier requests are not stored (N3). */
    inode_stamp fence CACHED;
    uint64_t version CACHED; /* of the shard's log (N1); 0: none */
    uint64_t epoch CACHED;
    uint64_t scanned CACHED;     /* a cookie (N2) */
    uint64_t next_cookie CACHED; /* as last reported by the shard */
    uint64_t n_reported CACHED;  /* its number of names, as last reported */

    /* `next_cookie` after the deferred ops, or 0. */
    uint64_t next_predicted CACHED;
    /* Of the request on which that is based. */
    inode_stamp predicted_from CACHED;

    struct name_list listed CACHED; /* ascending by cookie */
    /* Borrowed: the entry that was listed last. */
    struct name_entry *finger CACHED;
    struct name_list pinned CACHED;   /* owned */
    struct name_list unpinned CACHED; /* owned, oldest first */
    /* Owned: a sample of `listed`, ascending, for searches far from `finger`.
     */
    struct name_entry **index CACHED;
    size_t n_indexed CACHED;
    size_t n_listed CACHED;
    size_t n_unlisted CACHED; /* live names that exist and have no cookie */
    /* Of `unpinned`, the blobs, the ranges and this struct. */
    size_t size CACHED;
    /* Owned, or NULL: a Bloom filter of evicted names. */
    uint8_t *filter CACHED;
    size_t filter_size CACHED;
    struct name_ranges ranges CACHED;           /* see N5 */
    struct name_attr *blobs[NAME_BLOBS] CACHED; /* owned, or NULL */
    inode_stamp annotated CACHED; /* when the annotation arrived */
    struct name_usage usage CACHED;
};

/* Lookups at the shard that follow the order of a listing, in either direction.
 */
struct name_run {
    uint64_t ino CACHED;   /* of the directory; 0: unused */
    uint64_t first CACHED; /* cookie */
    /* Cookie that the lookups or their pages have reached. */
    uint64_t last CACHED;
    uint64_t length CACHED; /* entries looked up or fetched */
    bool is_fetching CACHED;
};

/* The orders in which programs read the entries of a directory. */
enum name_order {
    NAME_BY_COOKIE, /* as listed: tar, find */
    NAME_BY_NAME,   /* with the subdirectories last: rsync */
    NAME_BY_INODE,  /* cp */
    NAME_ORDERS
};

struct name_cache {
    struct name_cache_config config CACHED;
    pthread_mutex_t lock;          /* guards all below */
    pthread_cond_t loaded;         /* see name_usage.loading_until_ms */
    struct hash_table dirs CACHED; /* owned */
    struct hash_table entries CACHED;
    TAILQ_HEAD(name_dirs, name_dir) by_use CACHED; /* evictable, oldest first */
    size_t size CACHED; /* of those, and of all filters */
    _Atomic size_t n_pinned CACHED;
    _Atomic size_t n_leased CACHED; /* directories */
    struct name_run runs[NAME_RUNS] CACHED;
    /* The steps in a row from one file or subtree to the next that have been in
     * each order, and the order that is expected. */
    size_t n_ordered[NAME_ORDERS] CACHED;
    enum name_order order CACHED;
    size_t n_runs CACHED;      /* ever added */
    unsigned n_useless CACHED; /* first pages that were prefetched in vain */
    size_t budget CACHED;      /* entries of subtrees that may be prefetched */
    int64_t earned_ms CACHED;  /* when `budget` last rose; clock_mono_ms() */
    /* A request for subtrees is in flight. Another would fetch the same ones.
     */
    int64_t spending_until_ms CACHED;
};

/* name_table.c */

/* NULL if the directory is not cached. */
struct name_dir *name_dir_find(const struct name_cache *cache, uint64_t ino);

/* Find or add the directory in order to change it. NULL when out of memory. */
struct name_dir *name_dir_use(struct name_cache *cache, uint64_t ino);

/* Turn all entries into hints. */
void name_dir_restart(struct name_cache *cache, struct name_dir *dir);
void name_dir_drop_filter(struct name_cache *cache, struct name_dir *dir);

/* Whether a name that has no live entry is known not to exist (N2, N5). */
bool name_dir_lacks(const struct name_dir *dir, const char *name);

/* Whether the cache has room for all entries of the directory. */
bool name_dir_fits(const struct name_cache *cache, const struct name_dir *dir);

/* Whether a new range would replace another. */
bool name_dir_has_max_ranges(const struct name_cache *cache,
                             const struct name_dir *dir);

/* Store the reply to a Lookup of a missing name under the present lease. */
void name_dir_add_range(struct name_cache *cache,
                        struct name_dir *dir,
                        const char *name,
                        const Gabion__AttrReply *reply);

/* The first listed entry after the cookie, or NULL. */
struct name_entry *name_dir_seek(struct name_dir *dir, uint64_t after);

struct name_entry *name_entry_find(const struct name_cache *cache,
                                   uint64_t parent,
                                   const char *name);

static inline bool name_entry_is_live(const struct name_entry *entry)
{
    return entry != nullptr && entry->epoch == entry->dir->epoch;
}

/* Set the target, cookie, stamp and epoch of a name to those of `state`, and
 * pin it if that is pinned. Cookie 0 keeps that of a live name. Returns NULL if
 * the name needs no entry, or when out of memory; the directory then stops
 * claiming that names do not exist. */
struct name_entry *name_entry_set(struct name_cache *cache,
                                  struct name_dir *dir,
                                  const char *name,
                                  const struct name_entry *state);
void name_entry_pin(struct name_cache *cache,
                    struct name_entry *entry,
                    bool is_pinned);

/* Keep the attributes with the entry, unless it has later ones. */
void name_entry_set_attr(struct name_cache *cache,
                         struct name_entry *entry,
                         const Gabion__Attr *attr,
                         inode_stamp stamp);

/* Whether the attributes, which may be NULL, are valid under their lease. */
bool name_attr_is_valid(const struct name_cache *cache,
                        const struct name_attr *attr);

/* Evict what exceeds the limit, and release the lock. */
void name_cache_unlock(struct name_cache *cache);

/* As LOCK_GUARD() for the cache's lock, but ends with name_cache_unlock(). */
#define NAME_CACHE_GUARD(cache)                                  \
    struct name_cache *const guarded                             \
        __attribute__((cleanup(name_cache_end_guard), unused)) = \
            ((void)pthread_mutex_lock(&(cache)->lock), (cache))

static inline void name_cache_end_guard(struct name_cache *const *cache)
{
    name_cache_unlock(*cache);
}

/* name_cache.c */

/* Whether the copy, which may be NULL, is valid for a call that began then. */
bool name_dir_is_current(const struct name_cache *cache,
                         const struct name_dir *dir,
                         inode_stamp began);

/* Store the reply to the request of `stamp`. */
void name_cache_merge(struct name_cache *cache,
                      const Gabion__ReadDirRequest *request,
                      const Gabion__ReadDirReply *reply,
                      inode_stamp stamp);

/* name_walk.c */

/* Record that a program has used the directory, and `n` entries for the first
 * time. */
void name_walk_earn(struct name_cache *cache, struct name_dir *dir, size_t n);

/* Add the subtrees to a request for a first page. */
void name_walk_plan(struct name_cache *cache, Gabion__ReadDirRequest *request);

/* See name_query.is_copied. */
bool name_walk_is_copied(const struct name_cache *cache,
                         const struct name_dir *dir);

/* Record a lookup of a listed entry. */
void name_walk_note(const struct name_entry *entry);

/* Record that a lookup at the shard has found the cookie. Returns the run that
 * it continues or begins. */
struct name_run *name_walk_extend_run(struct name_cache *cache,
                                      const struct name_dir *dir,
                                      uint64_t cookie);

/* The entry after this one in its directory, in the direction of the lookups;
 * after the last, the first. */
struct name_entry *name_walk_next(const struct name_entry *entry);
