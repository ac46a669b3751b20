#include "client/inode/dir_placement.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "common/hash_table.h"
#include "common/thread/lock_guard.h"

/* How long the size of a shard is used, and how long a query for it may take.
 */
constexpr int FRESH_MS = 10000;
constexpr int QUERY_MS = 250;

/* A rotation omits the shards that reply late, and is used under load. */
constexpr int ROTATION_QUERY_MS = 1000;

constexpr int SLOT_BITS = 10;

static_assert(METADATA_SLOTS == 1u << SLOT_BITS, "bits of a slot");

/* Whether the directory's depth is known and within the limits. The kernel
 * holds the directories above one that it uses, so they are in the table, with
 * their parents as last reported by the shard. */
static bool is_near_root(const struct dir_slot_tree *tree, uint64_t ino)
{
    unsigned max = tree->is_leased ? DIR_SLOT_DEPTH_LEASED : DIR_SLOT_DEPTH_MAX;
    unsigned depth = tree->top_depth;

    while (ino != tree->top && ino != 0 && depth <= max) {
        ino = inode_info_of(tree->inodes, ino).parent;
        depth++;
    }
    return ino == tree->top && depth <= max;
}

unsigned dir_slot(const struct dir_slot_tree *tree,
                  uint64_t parent,
                  const char *name)
{
    uint64_t hash;

    if (tree->n_shards <= 1 || !is_near_root(tree, parent)) {
        return ino_slot(parent);
    }
    hash = parent * 0xff51afd7ed558ccdu ^ checksum_crc32c(name, strlen(name));
    hash *= 0x9e3779b97f4a7c15u;
    return (unsigned)(hash >> (64 - SLOT_BITS));
}

/* ---------------------------------------------------------------- choosing */

/* The size above which a shard is too large: clearly more than the mean of the
 * shards that have replied. */
static uint64_t size_limit(const struct shard_load *loads, size_t n_shards)
{
    uint64_t sum = 0;
    uint64_t n = 0;

    for (size_t i = 0; i < n_shards; i++) {
        if (loads[i].n_inodes != META_COUNT_UNKNOWN) {
            sum += loads[i].n_inodes;
            n++;
        }
    }
    return DIR_PLACEMENT_SMALL + (n > 0 ? sum / n * 3 / 2 : 0);
}

uint32_t dir_placement_choose(const struct shard_load *loads,
                              size_t n_shards,
                              uint32_t shard,
                              uint64_t seed)
{
    uint64_t limit = size_limit(loads, n_shards);
    bool is_too_large = loads[shard].n_inodes != META_COUNT_UNKNOWN &&
                        loads[shard].n_inodes > limit;
    uint32_t n_writers = is_too_large ? UINT32_MAX : loads[shard].n_writers;
    uint32_t best = shard;

    assert(shard < n_shards);
    for (size_t i = 0; i < n_shards; i++) {
        uint32_t other = (uint32_t)((hash_u64(seed) % n_shards + i) % n_shards);

        if (loads[other].n_inodes <= limit &&
            loads[other].n_writers < n_writers) {
            best = other;
            n_writers = loads[other].n_writers;
        }
    }
    return best;
}

/* Query the sizes of `n` shards from `first` on, unless all are fresh. */
static void refresh_locked(struct dir_placement *placement,
                           uint32_t first,
                           size_t n,
                           int64_t timeout_ms)
{
    int64_t now_ms = clock_mono_ms();
    bool is_fresh = true;

    for (size_t i = first; i < first + n; i++) {
        is_fresh = is_fresh && now_ms < placement->fresh_until_ms[i];
    }
    if (is_fresh) {
        return;
    }
    meta_client_count_shards(placement->meta, first, n, now_ms + timeout_ms,
                             &placement->n_inodes[first]);
    for (size_t i = first; i < first + n; i++) {
        placement->fresh_until_ms[i] = now_ms + FRESH_MS;
    }
}

static void get_loads_locked(struct dir_placement *placement,
                             size_t n_shards,
                             int64_t timeout_ms,
                             struct shard_load *ret_loads)
{
    refresh_locked(placement, 0, n_shards, timeout_ms);
    for (uint32_t i = 0; i < n_shards; i++) {
        ret_loads[i].n_inodes = placement->n_inodes[i];
        ret_loads[i].n_writers = session_n_writers(placement->session, i);
    }
}

uint32_t dir_placement_rotate(struct dir_placement *placement,
                              uint32_t shard,
                              bool prefers_parent,
                              uint64_t turn)
{
    size_t n_shards = meta_client_n_shards(placement->meta);
    struct shard_load loads[SHARDS_MAX] = { { 0 } };
    uint32_t usable[SHARDS_MAX];
    size_t n_usable = 0;
    uint64_t limit;

    if (n_shards == 1) {
        return shard;
    }
    LOCK_GUARD(&placement->lock);
    get_loads_locked(placement, n_shards, ROTATION_QUERY_MS, loads);
    limit = size_limit(loads, n_shards);
    if (prefers_parent && loads[shard].n_inodes <= limit) {
        return shard;
    }
    for (uint32_t i = 0; i < n_shards; i++) {
        if (loads[i].n_inodes <= limit) {
            usable[n_usable++] = i;
        }
    }
    return n_usable > 0 ? usable[turn % n_usable] : shard;
}

/* The other shards are queried only if this one may be overloaded. */
static uint32_t choose_shard_locked(struct dir_placement *placement,
                                    uint32_t shard)
{
    size_t n_shards = meta_client_n_shards(placement->meta);
    struct shard_load loads[SHARDS_MAX] = { { 0 } };

    refresh_locked(placement, shard, 1, QUERY_MS);
    if (placement->n_inodes[shard] <= DIR_PLACEMENT_SMALL &&
        session_n_writers(placement->session, shard) == 0) {
        return shard;
    }
    get_loads_locked(placement, n_shards, QUERY_MS, loads);
    return dir_placement_choose(loads, n_shards, shard,
                                session_number(placement->session));
}

unsigned dir_placement_find_slot(const struct meta_client *meta,
                                 uint32_t shard,
                                 uint64_t seed,
                                 unsigned fallback)
{
    unsigned slots[METADATA_SLOTS];
    unsigned n = 0;

    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        if (meta_client_slot_shard(meta, slot) == shard) {
            slots[n++] = slot;
        }
    }
    return n > 0 ? slots[hash_u64(seed) % n] : fallback;
}

/* What the mount has created before a new directory. A program that copies a
 * tree fills one subdirectory before it creates the next, so the size of the
 * previous sibling predicts that of this one. */
struct forecast {
    uint64_t n_created;    /* inodes, including this one */
    uint64_t n_since_left; /* since a directory last left a shard */
    uint64_t n_of_sibling; /* including the sibling itself; 0: none is known */
};

static struct forecast note_directory(struct dir_placement *placement,
                                      uint64_t parent)
{
    struct dir_placement_parent *known =
        &placement->parents[hash_u64(parent) % DIR_PLACEMENT_PARENTS];
    LOCK_GUARD(&placement->history_lock);
    uint64_t n = __atomic_add_fetch(&placement->n_created, 1, __ATOMIC_RELAXED);
    struct forecast forecast = {
        .n_created = n,
        .n_since_left = n - placement->left_at,
        .n_of_sibling = known->ino == parent ? n - known->n_created : 0,
    };

    *known = (struct dir_placement_parent){ parent, n };
    return forecast;
}

/* Whether the directory is worth an operation across shards. */
static bool may_leave(const struct forecast *forecast)
{
    return forecast->n_since_left >= DIR_PLACEMENT_RUN ||
           MIN(forecast->n_of_sibling, forecast->n_since_left) >=
               DIR_PLACEMENT_SUBTREE;
}

/* Whether it is worth one because `n_writers` other mounts fill the shard too.
 * In a parent that is not leased, the mount waits for the shard anyway. */
static bool may_leave_crowd(const struct forecast *forecast,
                            bool is_leased,
                            uint32_t n_writers)
{
    bool has_left = forecast->n_since_left < forecast->n_created;

    if (has_left && forecast->n_since_left < DIR_PLACEMENT_CROWDED) {
        return false;
    }
    return forecast->n_of_sibling >= DIR_PLACEMENT_CROWDED
               ? n_writers >= (is_leased ? 2 : 1)
               : n_writers >= 2 && !is_leased;
}

static uint32_t choose_shard(struct dir_placement *placement,
                             const struct dir_slot_tree *tree,
                             uint64_t parent,
                             const struct forecast *forecast)
{
    uint32_t shard = meta_client_shard(placement->meta, parent);
    uint32_t n_writers = session_n_writers(placement->session, shard);
    bool is_due = may_leave(forecast) || is_near_root(tree, parent);
    uint32_t chosen;

    if (!is_due && !may_leave_crowd(forecast, tree->is_leased, n_writers)) {
        return shard;
    }
    (void)pthread_mutex_lock(&placement->lock);
    chosen = choose_shard_locked(placement, shard);
    (void)pthread_mutex_unlock(&placement->lock);

    /* If all shards are crowded, frequent changes between them gain nothing. */
    if (chosen == shard ||
        (!is_due &&
         session_n_writers(placement->session, chosen) > n_writers / 2)) {
        return shard;
    }
    LOCK_GUARD(&placement->history_lock);
    placement->left_at = forecast->n_created;
    return chosen;
}

unsigned dir_placement_slot(struct dir_placement *placement,
                            const struct dir_slot_tree *tree,
                            uint64_t parent,
                            uint32_t mode)
{
    uint32_t shard = meta_client_shard(placement->meta, parent);
    struct forecast forecast;
    uint32_t chosen;
    uint64_t run;

    if (!S_ISDIR(mode)) {
        (void)__atomic_add_fetch(&placement->n_created, 1, __ATOMIC_RELAXED);
        return ino_slot(parent);
    }
    forecast = note_directory(placement, parent);
    chosen = tree->n_shards > 1
                 ? choose_shard(placement, tree, parent, &forecast)
                 : shard;
    run = forecast.n_created / DIR_PLACEMENT_SLOT_RUN;
    if (chosen == shard && run == 0) {
        /* Different mounts may be about to fill the subdirectories of a shared
         * parent, or a series of empty ones. A move can separate their slots.
         */
        if (tree->is_leased && forecast.n_of_sibling != 1) {
            return ino_slot(parent);
        }
        run = hash_u64(forecast.n_created);
    }
    return dir_placement_find_slot(
        placement->meta, chosen,
        hash_u64(session_number(placement->session)) + run, ino_slot(parent));
}

void dir_placement_init(struct dir_placement *placement,
                        struct meta_client *meta,
                        struct session *session)
{
    *placement =
        (struct dir_placement){ .meta = meta,
                                .session = session,
                                .history_lock = PTHREAD_MUTEX_INITIALIZER,
                                .lock = PTHREAD_MUTEX_INITIALIZER };
}
