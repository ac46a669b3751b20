#include "client/data/read_cache.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "common/clock.h"
#include "common/hash_table.h"
#include "common/object/small_read.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

#include "client/ledger/handover_marks.h"

/* A chunk is cached once this many small files have been read from it. The
 * count is kept for N_TOUCHED chunks. */
constexpr unsigned NEIGHBOURS_MIN = 3;
constexpr unsigned N_TOUCHED = 64;

/* An object of up to this size is cached at its first read, because a node
 * sends whole blocks of it anyway. Small updates leave many in one page. */
constexpr unsigned TINY_OBJECT_MAX = 4096;

/* An entry counts as at least this size, because its struct takes memory too.
 */
constexpr unsigned ENTRY_COST_MIN = 1024;

/* After this many small files of a cached chunk, the next one is read ahead. */
constexpr unsigned NEIGHBOURS_AHEAD = 8;

/* Read-ahead is renewed when half of it has been read, and what is left then
 * must still fill the window. */
constexpr unsigned AHEAD_WINDOWS = 3;

/* The files of a tree differ in size and in their nodes, so a reader of a tree
 * needs more slack than one of a single file. */
constexpr uint64_t TREE_AHEAD_MIN = (uint64_t)16 << 20;

/* The credit is at most this part of the cache. A byte earns HIT_GAIN if a
 * guess has it, and otherwise one MISS_PART-th. */
constexpr unsigned CREDIT_PART = 4;
constexpr unsigned HIT_GAIN = 2;
constexpr unsigned MISS_PART = 32;

/* Read-ahead is not evicted for this long, because its reader may be waiting
 * for a disk while other readers fill the cache. */
constexpr int AHEAD_KEPT_MS = 3000;

/* A larger file passes through, however large the cache is. Its chunks then
 * reuse their memory, and the kernel has its pages anyway. */
constexpr uint64_t STREAM_KEPT_MAX = (uint64_t)128 << 20;

/* The most chunks of a degraded stripe that are loaded together. */
constexpr unsigned GROUP_MAX = 4;

/* The most parts in a batch. That fills a few RPCs for each node. */
constexpr unsigned BATCH_MAX = 512;

enum entry_state {
    ENTRY_QUEUED,  /* it waits for its reader, or an I/O thread */
    ENTRY_LOADING, /* a thread is reading it */
    ENTRY_READY,
    ENTRY_FAILED, /* not in the table; freed on the last unpin */
};

struct read_chunk {
    struct pool_job job CACHED;       /* first, so that run() can cast it */
    struct read_cache *cache CACHED;  /* borrowed */
    struct hash_link link;            /* not while FAILED */
    TAILQ_ENTRY(read_chunk) lru_link; /* not while FAILED */
    struct object_info object CACHED;
    uint64_t start CACHED;      /* in the object */
    struct slices bytes CACHED; /* once READY */
    size_t size CACHED;
    size_t wanted_size CACHED;  /* that read-ahead expects to be read from it */
    size_t read_size CACHED;    /* of all reads from it */
    struct batch *batch CACHED; /* borrowed, while it is QUEUED; or NULL */
    int64_t kept_until_ms CACHED; /* while it is not used */
    enum read_need need CACHED;
    enum entry_state state CACHED;
    bool is_part CACHED;
    bool is_used CACHED;     /* a reader has used it */
    unsigned n_small CACHED; /* small files read from it */
    unsigned pins CACHED;    /* readers and the queued job; prevent eviction */
    int rc CACHED;           /* FAILED: why */
};

/* Small parts that are loaded together, by the job of the first one or by a
 * reader of any. That thread frees the batch. */
struct batch {
    size_t n CACHED;
    struct read_chunk *parts[BATCH_MAX] CACHED; /* pinned */
    struct small_read reads[BATCH_MAX] CACHED;
};

/* A chunk from which small files have been read without caching it. */
struct touched {
    uint64_t hash CACHED;
    uint64_t offsets[NEIGHBOURS_MIN - 1] CACHED; /* of the first files */
    unsigned n CACHED;                           /* of offsets */
};

struct read_cache {
    struct objio *objio CACHED;      /* borrowed */
    struct io_window *window CACHED; /* borrowed */
    _Atomic uint64_t limit CACHED;   /* bytes */
    pthread_mutex_t lock;            /* guards all below and the entries */
    pthread_cond_t done;             /* an entry is no longer LOADING */
    struct read_cache_stats stats CACHED;
    struct worker *trimmer CACHED; /* borrowed; or NULL */
    int64_t trim_delay_ms CACHED;
    int64_t used_ms CACHED;
    uint64_t ahead CACHED;               /* bytes of entries not yet used */
    int64_t credit CACHED;               /* bytes that guesses may load */
    uint64_t last_touched CACHED;        /* hash of a chunk */
    TAILQ_HEAD(, read_chunk) lru CACHED; /* owned, least recently used first */
    struct touched touched[N_TOUCHED] CACHED; /* by hash */
    struct hash_table entries CACHED;         /* by object and chunk */
};

int read_cache_new(struct objio *objio,
                   struct io_window *window,
                   uint64_t limit,
                   struct read_cache **ret_cache)
{
    struct read_cache *cache = calloc(1, sizeof *cache);

    if (cache == nullptr) {
        return -ENOMEM;
    }
    cache->objio = objio;
    cache->window = window;
    cache->limit = limit;
    cache->credit = (int64_t)(limit / CREDIT_PART);
    TAILQ_INIT(&cache->lru);
    (void)pthread_mutex_init(&cache->lock, nullptr);
    (void)pthread_cond_init(&cache->done, nullptr);
    *ret_cache = cache;
    return 0;
}

uint32_t read_cache_chunk_size(const struct object_info *object)
{
    uint32_t unit = object_unit(object);
    uint32_t stripe = object->k * unit;

    return stripe <= READ_CHUNK_MAX ? stripe * (READ_CHUNK_MAX / stripe)
                                    : unit * (READ_CHUNK_MAX / unit);
}

/* ---------------------------------------------------------- list and table */

/* The whole chunk that has the byte at `offset`. */
static struct read_range chunk_at(const struct object_info *object,
                                  uint64_t offset)
{
    uint64_t chunk = read_cache_chunk_size(object);
    uint64_t start = offset - offset % chunk;
    size_t size = MIN(chunk, object->size - start);

    return (struct read_range){ object, start, size, size };
}

static uint64_t hash_of(const struct object_info *object, uint64_t offset)
{
    uint64_t h = (object->id.session * 31 + object->id.serial) * 131 +
                 offset / read_cache_chunk_size(object);

    return (h * 0x9e3779b97f4a7c15u) >> 32;
}

/* An entry that has the whole range. A part comes before its chunk, because it
 * stays until it is read. */
static struct read_chunk *find(struct read_cache *cache,
                               const struct object_info *object,
                               uint64_t offset,
                               size_t length)
{
    struct read_chunk *found = nullptr;

    HASH_TABLE_FOR_EACH_MATCH (link, &cache->entries, hash_of(object, offset)) {
        struct read_chunk *entry = HASH_ENTRY(link, struct read_chunk, link);

        if (entry->start <= offset &&
            offset + length <= entry->start + entry->size &&
            object_id_compare(&entry->object.id, &object->id) == 0) {
            if (entry->is_part) {
                return entry;
            }
            found = entry;
        }
    }
    return found;
}

static size_t cost_of(const struct read_chunk *entry)
{
    return MAX(entry->size, ENTRY_COST_MIN);
}

/* Remove the entry from the cache without freeing it. */
static void unlink_entry(struct read_cache *cache, struct read_chunk *entry)
{
    hash_table_remove(&cache->entries, &entry->link);
    TAILQ_REMOVE(&cache->lru, entry, lru_link);
    cache->stats.used -= cost_of(entry);
    if (!entry->is_used) {
        cache->ahead -= cost_of(entry);
    }
}

static void free_entry(struct read_chunk *entry)
{
    slices_close(&entry->bytes);
    free(entry);
}

void read_cache_free(struct read_cache *cache)
{
    if (cache == nullptr) {
        return;
    }
    HASH_TABLE_FOR_EACH (link, &cache->entries) {
        struct read_chunk *entry = HASH_ENTRY(link, struct read_chunk, link);

        assert(entry->pins == 0);
        free_entry(entry);
    }
    hash_table_close(&cache->entries);
    (void)pthread_cond_destroy(&cache->done);
    (void)pthread_mutex_destroy(&cache->lock);
    free(cache);
}

/* ----------------------------------------------------------------- entries */

static bool is_guess(enum read_need need)
{
    return need == READ_GUESS || need == READ_PASSING_GUESS ||
           need == READ_TREE;
}

/* Make room for `size` bytes within `limit`. */
static void evict(struct read_cache *cache, size_t size, uint64_t limit)
{
    struct read_chunk *entry = TAILQ_FIRST(&cache->lru);
    int64_t now_ms = clock_mono_ms();

    while (entry != nullptr && cache->stats.used + size > limit) {
        struct read_chunk *newer = TAILQ_NEXT(entry, lru_link);

        if (entry->pins == 0 &&
            (entry->is_used || now_ms >= entry->kept_until_ms)) {
            unlink_entry(cache, entry);
            free_entry(entry);
        }
        entry = newer;
    }
}

void read_cache_set_limit(struct read_cache *cache, uint64_t limit)
{
    LOCK_GUARD(&cache->lock);
    cache->limit = limit;
    evict(cache, 0, limit);
}

void read_cache_set_trimmer(struct read_cache *cache,
                            struct worker *worker,
                            int64_t delay_ms)
{
    LOCK_GUARD(&cache->lock);
    cache->trimmer = worker;
    cache->trim_delay_ms = delay_ms;
}

int64_t read_cache_used_ms(struct read_cache *cache)
{
    LOCK_GUARD(&cache->lock);
    return cache->used_ms;
}

void read_cache_trim(struct read_cache *cache, uint64_t size)
{
    LOCK_GUARD(&cache->lock);
    evict(cache, 0, size);
}

/* A new entry in the cache. NULL when out of memory or credit. */
static struct read_chunk *add(struct read_cache *cache,
                              struct read_range range,
                              enum read_need need)
{
    struct read_chunk *entry = !is_guess(need) || cache->credit > 0
                                   ? calloc(1, sizeof *entry)
                                   : nullptr;

    if (entry == nullptr) {
        return nullptr;
    }
    entry->size = range.length;
    evict(cache, cost_of(entry), cache->limit);
    cache->used_ms = clock_mono_ms();
    if (cache->trimmer != nullptr) {
        worker_wake_in(cache->trimmer, cache->trim_delay_ms);
    }
    entry->cache = cache;
    entry->object = *range.object;
    entry->start = range.offset;
    entry->is_part = range.length < chunk_at(range.object, range.offset).length;
    entry->need = need;
    cache->credit -= is_guess(need) ? (int64_t)entry->size : 0;
    hash_table_insert(&cache->entries, &entry->link,
                      hash_of(range.object, range.offset));
    TAILQ_INSERT_TAIL(&cache->lru, entry, lru_link);
    cache->stats.used += cost_of(entry);
    cache->ahead += cost_of(entry);
    return entry;
}

/* Only eviction removes abandoned read-ahead, so passing chunks stay while
 * there may be much of that: more than one reader has ahead of it. */
static bool has_passed(const struct read_chunk *entry)
{
    return (entry->need == READ_PASSING || entry->need == READ_PASSING_GUESS ||
            entry->need == READ_TREE || entry->is_part) &&
           entry->wanted_size > 0 && entry->read_size >= entry->wanted_size &&
           entry->cache->ahead <= entry->cache->limit / 8 * 3;
}

static void unpin(struct read_chunk *entry)
{
    assert(entry->pins > 0);
    entry->pins--;
    if (entry->pins == 0 && entry->state == ENTRY_FAILED) {
        free_entry(entry);
    } else if (entry->pins == 0 && has_passed(entry)) {
        unlink_entry(entry->cache, entry);
        free_entry(entry);
    }
}

/* Rebuilding a block takes the rest of its stripe. So that this is fetched only
 * once, pin the following chunks of a degraded stripe for the same read as
 * group[0]. Returns the size of the group. */
static size_t extend_group(struct read_cache *cache,
                           struct read_chunk *group[GROUP_MAX])
{
    const struct read_chunk *first = group[0];
    const struct object_info *object = &first->object;
    uint64_t chunk = read_cache_chunk_size(object);
    uint64_t stripe = (uint64_t)object->k * object_unit(object);
    uint64_t end = MIN(roundup(first->start + 1, stripe), object->size);
    size_t n = 1;

    if (first->is_part || stripe <= chunk ||
        !objio_is_degraded(cache->objio, object)) {
        return 1;
    }
    while (n < GROUP_MAX && first->start + n * chunk < end) {
        struct read_range range = chunk_at(object, first->start + n * chunk);
        struct read_chunk *next =
            find(cache, object, range.offset, range.length);

        if (next == nullptr && cache->ahead < cache->limit / 2) {
            next = add(cache, range, first->need);
        }
        if (next == nullptr || next->state != ENTRY_QUEUED) {
            break;
        }
        next->state = ENTRY_LOADING;
        next->pins++;
        group[n++] = next;
    }
    return n;
}

/* Read consecutive chunks, without the lock. */
static int read_group(struct objio *objio, struct read_chunk **group, size_t n)
{
    struct read_chunk *first = group[0];
    size_t chunk = read_cache_chunk_size(&first->object);
    struct slices all = { .n_iov = 0 };
    int rc = objio_read_slices(objio, &first->object, first->start,
                               (n - 1) * chunk + group[n - 1]->size,
                               n > 1 ? &all : &first->bytes);

    for (size_t i = 0; rc == 0 && n > 1 && i < n; i++) {
        uint8_t *data = slices_init(&group[i]->bytes, group[i]->size);

        if (data != nullptr) {
            slices_copy(&all, i * chunk, group[i]->size, data);
        } else {
            rc = -ENOMEM;
        }
    }
    slices_close(&all);
    return rc;
}

static void end_loading(struct read_chunk *entry, int rc)
{
    assert(entry->state == ENTRY_LOADING);
    entry->rc = rc;
    entry->state = rc == 0 ? ENTRY_READY : ENTRY_FAILED;
    if (rc != 0) {
        unlink_entry(entry->cache, entry);
    }
}

static void load_group(struct read_cache *cache, struct read_chunk *entry)
{
    bool is_full = entry->size == read_cache_chunk_size(&entry->object);
    struct read_chunk *group[GROUP_MAX] = { entry };
    size_t n = extend_group(cache, group);
    struct io_sample sample;
    int rc;

    entry->state = ENTRY_LOADING;
    (void)pthread_mutex_unlock(&cache->lock);
    sample = io_window_begin(cache->window, clock_mono_ns());
    rc = read_group(cache->objio, group, n);
    io_window_end(cache->window, &sample, rc == 0 && is_full, clock_mono_ns());
    (void)pthread_mutex_lock(&cache->lock);
    for (size_t i = 0; i < n; i++) {
        end_loading(group[i], rc);
        if (i > 0) {
            unpin(group[i]);
        }
    }
}

static void load_batch(struct read_cache *cache, struct batch *batch)
{
    struct io_sample sample;
    size_t n = 0;

    for (size_t i = 0; i < batch->n; i++) {
        assert(batch->parts[i]->state == ENTRY_QUEUED);
        batch->parts[i]->state = ENTRY_LOADING;
        batch->parts[i]->batch = nullptr;
    }
    (void)pthread_mutex_unlock(&cache->lock);
    for (; n < batch->n; n++) {
        batch->reads[n].target =
            slices_init(&batch->parts[n]->bytes, batch->reads[n].length);
        if (batch->reads[n].target == nullptr) {
            break;
        }
    }
    sample = io_window_begin(cache->window, clock_mono_ns());
    small_read_all(cache->objio, batch->reads, n);
    io_window_end(cache->window, &sample, false, clock_mono_ns());
    (void)pthread_mutex_lock(&cache->lock);
    for (size_t i = 0; i < batch->n; i++) {
        end_loading(batch->parts[i], batch->reads[i].is_done ? 0 : -EIO);
        unpin(batch->parts[i]);
    }
    free(batch);
}

/* Read the pinned and queued entry. The lock is dropped meanwhile. */
static void load(struct read_cache *cache, struct read_chunk *entry)
{
    if (entry->batch != nullptr) {
        load_batch(cache, entry->batch);
    } else {
        load_group(cache, entry);
    }
    (void)pthread_cond_broadcast(&cache->done);
}

static void earn(struct read_cache *cache, size_t size)
{
    cache->credit = MIN(cache->credit + (int64_t)size,
                        (int64_t)(cache->limit / CREDIT_PART));
}

/* Count the small file at `offset` of a chunk that is not cached. Returns
 * whether that makes NEIGHBOURS_MIN different ones. */
static bool touch(struct read_cache *cache,
                  uint64_t hash,
                  uint64_t offset,
                  size_t length)
{
    struct touched *touched = &cache->touched[hash % N_TOUCHED];

    /* A guess at the previous file would have served this one. */
    earn(cache, hash == cache->last_touched ? HIT_GAIN * length : 0);
    cache->last_touched = hash;
    if (touched->hash != hash) {
        *touched = (struct touched){ .hash = hash };
    }
    for (unsigned i = 0; i < touched->n; i++) {
        if (touched->offsets[i] == offset) {
            return false;
        }
    }
    if (touched->n == NEIGHBOURS_MIN - 1) {
        return true;
    }
    touched->offsets[touched->n++] = offset;
    return false;
}

enum read_presence read_cache_find(struct read_cache *cache,
                                   const struct object_info *object,
                                   uint64_t offset,
                                   size_t length)
{
    LOCK_GUARD(&cache->lock);
    const struct read_chunk *entry = find(cache, object, offset, length);

    if (entry == nullptr) {
        return READ_ABSENT;
    }
    return entry->state == ENTRY_QUEUED && entry->pins == 0 ? READ_ADMITTED
                                                            : READ_PRESENT;
}

bool read_cache_admit(struct read_cache *cache,
                      const struct object_info *object,
                      uint64_t offset,
                      size_t length,
                      enum read_hint hint)
{
    uint64_t chunk = read_cache_chunk_size(object);
    uint64_t index = offset / chunk;
    bool is_small = hint == READ_SMALL_FILE;
    struct read_chunk *entry;
    bool is_scan;

    assert(offset % chunk + length <= chunk);
    (void)pthread_mutex_lock(&cache->lock);
    entry = find(cache, object, offset, length);
    is_scan =
        is_small && entry != nullptr && ++entry->n_small == NEIGHBOURS_AHEAD;
    if (entry == nullptr && object->size <= TINY_OBJECT_MAX) {
        entry = add(cache, chunk_at(object, offset), READ_WANTED);
    } else if (entry == nullptr &&
               (is_small ? touch(cache, hash_of(object, offset), offset, length)
                         : hint == READ_SEQUENTIAL)) {
        entry = add(cache, chunk_at(object, offset), READ_GUESS);
    }
    earn(cache, entry != nullptr && is_guess(entry->need) ? HIT_GAIN * length
                                                          : length / MISS_PART);
    (void)pthread_mutex_unlock(&cache->lock);
    if (is_scan && (index + 1) * chunk < object->size) {
        read_cache_prefetch(cache, object, (index + 1) * chunk, READ_GUESS);
    }
    return entry != nullptr;
}

static void run_ahead(struct pool_job *job)
{
    struct read_chunk *entry = (struct read_chunk *)job;
    struct read_cache *cache = entry->cache;

    LOCK_GUARD(&cache->lock);
    if (entry->state == ENTRY_QUEUED) {
        load(cache, entry);
    }
    unpin(entry);
}

int read_cache_pin(struct read_cache *cache,
                   const struct object_info *object,
                   uint64_t offset,
                   size_t length,
                   struct read_chunk **ret_chunk)
{
    int rc;
    LOCK_GUARD(&cache->lock);
    struct read_chunk *entry = find(cache, object, offset, length);

    entry = entry != nullptr
                ? entry
                : add(cache, chunk_at(object, offset), READ_WANTED);
    if (entry == nullptr) {
        return -ENOMEM;
    }
    entry->pins++;
    cache->used_ms = clock_mono_ms();
    TAILQ_REMOVE(&cache->lru, entry, lru_link);
    TAILQ_INSERT_TAIL(&cache->lru, entry, lru_link);
    if (!entry->is_used) {
        entry->is_used = true;
        cache->ahead -= cost_of(entry);
    }
    if (entry->state == ENTRY_QUEUED || entry->state == ENTRY_LOADING) {
        cache->stats.misses++;
    } else {
        cache->stats.hits++;
    }
    if (entry->state == ENTRY_QUEUED) {
        load(cache, entry);
    }
    while (entry->state == ENTRY_LOADING) {
        (void)pthread_cond_wait(&cache->done, &cache->lock);
    }
    rc = entry->rc;
    if (rc == 0) {
        assert(offset - entry->start + length <= entry->size);
        cache->stats.bytes += length;
        *ret_chunk = entry;
        entry->read_size += length;
    } else {
        unpin(entry);
    }
    return rc;
}

void read_cache_unpin(struct read_chunk *chunk)
{
    struct read_cache *cache = chunk->cache;

    LOCK_GUARD(&cache->lock);
    unpin(chunk);
}

const struct slices *read_cache_bytes(const struct read_chunk *chunk)
{
    return &chunk->bytes;
}

uint64_t read_cache_start(const struct read_chunk *chunk)
{
    return chunk->start;
}

enum read_need read_cache_stream_need(const struct read_cache *cache,
                                      uint64_t size)
{
    return size > MIN(cache->limit, STREAM_KEPT_MAX) ? READ_PASSING
                                                     : READ_WANTED;
}

uint64_t read_cache_ahead_max(struct read_cache *cache)
{
    uint64_t n_chunks = (uint64_t)io_window_size(cache->window) * AHEAD_WINDOWS;

    return MIN(n_chunks * READ_CHUNK_MAX, cache->limit / 4);
}

uint64_t read_cache_tree_max(struct read_cache *cache)
{
    return MAX(read_cache_ahead_max(cache),
               MIN(TREE_AHEAD_MIN, cache->limit / 4));
}

/* Note that the range will be read. Returns its entry, or NULL if the limits
 * allow none. A new entry is pinned, and the caller must have it loaded. */
static struct read_chunk *expect(struct read_cache *cache,
                                 struct read_range range,
                                 enum read_need need,
                                 bool *ret_is_new)
{
    struct read_chunk *entry =
        find(cache, range.object, range.offset, range.length);

    *ret_is_new = false;
    if (entry == nullptr && cache->ahead < cache->limit / 2 &&
        (entry = add(cache, range, need)) != nullptr) {
        entry->pins++;
        entry->kept_until_ms = clock_mono_ms() + AHEAD_KEPT_MS;
        entry->job.run = run_ahead;
        *ret_is_new = true;
    }
    /* A tree's chunk also has later files, and each file's reader announces the
     * same bytes again. */
    if (*ret_is_new && need == READ_TREE) {
        entry->wanted_size = entry->is_part ? range.wanted_size : entry->size;
    } else if (entry != nullptr && entry->need != READ_TREE &&
               need != READ_TREE) {
        entry->wanted_size += range.wanted_size;
    }
    return entry;
}

bool read_cache_prefetch_chunk(struct read_cache *cache,
                               const struct read_range *range,
                               enum read_need need)
{
    struct read_range chunk = chunk_at(range->object, range->offset);
    struct read_chunk *entry;
    bool is_new;

    chunk.wanted_size = range->wanted_size;
    LOCK_GUARD(&cache->lock);
    entry = find(cache, range->object, range->offset, range->length);
    if (entry != nullptr && entry->is_part && entry->need == READ_TREE) {
        return false; /* the rest of the chunk is not of this file */
    }
    entry = expect(cache, chunk, need, &is_new);
    if (is_new) {
        io_window_submit(cache->window, &entry->job);
    }
    return entry != nullptr;
}

void read_cache_prefetch(struct read_cache *cache,
                         const struct object_info *object,
                         uint64_t offset,
                         enum read_need need)
{
    const struct read_range chunk = chunk_at(object, offset);

    (void)read_cache_prefetch_chunk(cache, &chunk, need);
}

/* Pass a new entry and its pin to `*batch`, or to a new batch if that is NULL
 * or full. Returns false if the entry must be loaded alone. No batch starts
 * while the lock is held. */
static bool join_batch(struct read_chunk *entry, struct batch **batch)
{
    const struct small_read read = { .object = &entry->object,
                                     .offset = entry->start,
                                     .length = entry->size };

    if (!entry->is_part || !small_read_suits(entry->cache->objio, &read)) {
        return false;
    }
    if (*batch == nullptr || (*batch)->n == BATCH_MAX) {
        *batch = calloc(1, sizeof **batch);
        if (*batch == nullptr) {
            return false;
        }
        entry->pins++;
        io_window_submit(entry->cache->window, &entry->job);
    }
    entry->batch = *batch;
    (*batch)->reads[(*batch)->n] = read;
    (*batch)->parts[(*batch)->n++] = entry;
    return true;
}

void read_cache_prefetch_parts(struct read_cache *cache,
                               const struct read_range *ranges,
                               size_t n,
                               enum read_need need)
{
    struct batch *batch = nullptr;

    LOCK_GUARD(&cache->lock);
    for (size_t i = 0; i < n; i++) {
        bool is_new;
        struct read_chunk *entry = expect(cache, ranges[i], need, &is_new);

        if (is_new && !join_batch(entry, &batch)) {
            io_window_submit(cache->window, &entry->job);
        }
    }
}

void read_cache_get_stats(struct read_cache *cache,
                          struct read_cache_stats *ret_stats)
{
    LOCK_GUARD(&cache->lock);
    *ret_stats = cache->stats;
}
