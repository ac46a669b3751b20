#include "client/inode/dir_placement.h"

#include <assert.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "common/hash_table.h"
#include "common/thread/lock_guard.h"

/* How long the size of a shard is used, and how long a query for it may take.
 */
#define FRESH_MS 10000
#define QUERY_MS 250

#define SLOT_BITS 10

_Static_assert(METADATA_SLOTS == 1u << SLOT_BITS, "bits of a slot");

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
                           size_t n)
{
    int64_t now_ms = clock_mono_ms();
    bool is_fresh = true;

    for (size_t i = first; i < first + n; i++) {
        is_fresh = is_fresh && now_ms < placement->fresh_until_ms[i];
    }
    if (is_fresh) {
        return;
    }
    meta_client_count_shards(placement->meta, first, n, now_ms + QUERY_MS,
                             &placement->n_inodes[first]);
    for (size_t i = first; i < first + n; i++) {
        placement->fresh_until_ms[i] = now_ms + FRESH_MS;
    }
}

/* The other shards are queried only if this one may be overloaded. */
static uint32_t choose_shard_locked(struct dir_placement *placement,
                                    uint32_t shard)
{
    size_t n_shards = meta_client_n_shards(placement->meta);
    struct shard_load loads[SHARDS_MAX] = { { 0 } };

    refresh_locked(placement, shard, 1);
    if (placement->n_inodes[shard] <= DIR_PLACEMENT_SMALL &&
        session_n_writers(placement->session, shard) == 0) {
        return shard;
    }
    refresh_locked(placement, 0, n_shards);
    for (uint32_t i = 0; i < n_shards; i++) {
        loads[i].n_inodes = placement->n_inodes[i];
        loads[i].n_writers = session_n_writers(placement->session, i);
    }
    return dir_placement_choose(loads, n_shards, shard,
                                session_number(placement->session));
}

/* The slot of the shard that `seed` selects, or `fallback` if it has none. */
static unsigned find_slot(const struct meta_client *meta,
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

/* Whether a new directory in `parent` is worth an operation across shards. A
 * program that copies a tree fills one subdirectory before it creates the next,
 * so the inodes created since the previous one predict the size of this one. */
static bool may_leave(struct dir_placement *placement,
                      uint64_t parent,
                      uint64_t n_created)
{
    struct dir_placement_parent *known =
        &placement->parents[hash_u64(parent) % DIR_PLACEMENT_PARENTS];
    LOCK_GUARD(&placement->history_lock);
    bool may = n_created >= placement->left_at + DIR_PLACEMENT_RUN ||
               (known->ino == parent &&
                n_created >= known->n_created + DIR_PLACEMENT_SUBTREE &&
                n_created >= placement->left_at + DIR_PLACEMENT_SUBTREE);

    *known = (struct dir_placement_parent){ parent, n_created };
    return may;
}

static uint32_t choose_shard(struct dir_placement *placement,
                             uint32_t shard,
                             uint64_t n_created)
{
    uint32_t chosen;

    (void)pthread_mutex_lock(&placement->lock);
    chosen = choose_shard_locked(placement, shard);
    (void)pthread_mutex_unlock(&placement->lock);
    if (chosen != shard) {
        LOCK_GUARD(&placement->history_lock);
        placement->left_at = n_created;
    }
    return chosen;
}

unsigned dir_placement_slot(struct dir_placement *placement,
                            const struct dir_slot_tree *tree,
                            uint64_t parent,
                            uint32_t mode)
{
    uint64_t n_created =
        __atomic_add_fetch(&placement->n_created, 1, __ATOMIC_RELAXED);
    uint64_t run = n_created / DIR_PLACEMENT_SLOT_RUN;
    uint32_t shard = meta_client_shard(placement->meta, parent);
    uint32_t chosen = shard;

    if (!S_ISDIR(mode)) {
        return ino_slot(parent);
    }
    if (tree->n_shards > 1 && (may_leave(placement, parent, n_created) ||
                               is_near_root(tree, parent))) {
        chosen = choose_shard(placement, shard, n_created);
    }
    if (chosen == shard && run == 0) {
        return ino_slot(parent);
    }
    return find_slot(placement->meta, chosen,
                     hash_u64(session_number(placement->session)) + run,
                     ino_slot(parent));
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
