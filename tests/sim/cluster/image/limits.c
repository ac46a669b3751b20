/* Lets a seed shrink the limits of the nodes, so that a short run with little
 * data takes the paths of a long one with much. Each function changes only the
 * arguments of the product's. `--set 'limit.*.shrinks=0'` keeps them all. */
#include <stdio.h>
#include <sys/param.h>

#include "common/token_bucket.h"
#include "storaged/block/deleted_objects.h"
#include "storaged/block/direct_buf.h"
#include "storaged/block/direct_io.h"
#include "storaged/block/row_cache.h"
#include "storaged/block/segment_set_internal.h"
#include "storaged/membership/slot_relief.h"
#include "storaged/meta/jobs/heal_inbox.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_range.h"
#include "storaged/meta/query/meta_read_repair.h"
#include "storaged/meta/session/lease_quota.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/shard/shard_job.h"
#include "storaged/meta/txn/txn_coordinator.h"
#include "storaged/raft/raft_group.h"
#include "storaged/raft/raft_node.h"
#include "storaged/sql/page_cache.h"
#include "tests/sim/cluster/audit/trial.h"
#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/run/seed.h"

#define WRAP(name) typeof(name) __real_##name, __wrap_##name

constexpr unsigned KIB = 1024;
constexpr unsigned MIB = 1u << 20;

struct limit {
    const char *name;
    unsigned percent; /* of the seeds, which choose a value */
    uint32_t min;
    uint32_t max;
};

enum limit_id {
    SEGMENT_SIZE,
    BLOCK_WEIGHT,
    DIRECT_BUFFERS,
    PAGE_CACHE,
    WAL_PAGES,
    SNAPSHOT_ENTRIES,
    TRAILING,
    RAFT_MEMORY,
    RAFT_WAL,
    RAFT_QUIET_MS,
    RAFT_RESTART_MS,
    MESSAGE_SIZE,
    RETAINED_SIZE,
    LEASE_MEMORY,
    DIR_ENTRIES,
    EXTENTS,
    MOVED_ROWS,
    BALANCE_MS,
    GARBAGE_OBJECTS,
    SCANNED_OBJECTS,
    REPAIRED_OBJECTS,
    REPAIR_WEIGHT,
    N_LIMITS,
};

static const struct limit limits[N_LIMITS] = {
    [SEGMENT_SIZE] = { "segment_size", 75, 16 * KIB, 2 * MIB },
    [BLOCK_WEIGHT] = { "block_weight", 50, 8, 1024 },
    [DIRECT_BUFFERS] = { "direct_buffers", 25, MIB, 4 * MIB },
    [PAGE_CACHE] = { "page_cache", 30, 128 * KIB, MIB },
    [WAL_PAGES] = { "wal_pages", 60, 16, 256 },
    [SNAPSHOT_ENTRIES] = { "snapshot_entries", 70, 16, 512 },
    [TRAILING] = { "trailing", 70, 1, 256 },
    [RAFT_MEMORY] = { "raft_memory", 40, 8 * KIB, MIB },
    [RAFT_WAL] = { "raft_wal", 50, 64 * KIB, MIB },
    [RAFT_QUIET_MS] = { "raft_quiet_ms", 30, 1000, 10000 },
    [RAFT_RESTART_MS] = { "raft_restart_ms", 50, 500, 5000 },
    [MESSAGE_SIZE] = { "raft_message_size", 30, 512, 64 * KIB },
    [RETAINED_SIZE] = { "raft_retained_size", 20, 16 * KIB, MIB },
    [LEASE_MEMORY] = { "lease_memory", 20, 12 * KIB, 32 * KIB },
    [DIR_ENTRIES] = { "dir_entries", 40, 1, 16 },
    [EXTENTS] = { "extents", 40, 1, 16 },
    [MOVED_ROWS] = { "moved_rows", 60, 2, 64 },
    [BALANCE_MS] = { "balance_ms", 40, 300, 2000 },
    [GARBAGE_OBJECTS] = { "garbage_objects", 30, 4, 32 },
    [SCANNED_OBJECTS] = { "scanned_objects", 30, 4, 32 },
    [REPAIRED_OBJECTS] = { "repaired_objects", 30, 8, 32 },
    [REPAIR_WEIGHT] = { "repair_weight", 80, 32, 512 },
};

/* The seed's value, or else `usual`. */
static uint64_t chosen(enum limit_id id, uint64_t usual)
{
    static int64_t values[N_LIMITS]; /* 0: not yet chosen; -1: none */
    const struct limit *limit = &limits[id];

    if (values[id] == 0) {
        char name[64];
        char flag[64];

        (void)snprintf(name, sizeof name, "limit.%s", limit->name);
        (void)snprintf(flag, sizeof flag, "limit.%s.shrinks", limit->name);
        values[id] = choose_flag(flag, limit->percent)
                         ? choose_scale(name, limit->min, limit->max)
                         : -1;
    }
    return values[id] > 0 ? (uint64_t)values[id] : usual;
}

/* Never more than `usual`, unless that is 0, which stands for a default. */
static uint64_t shrunk(enum limit_id id, uint64_t usual)
{
    uint64_t value = chosen(id, usual);

    return usual > 0 ? MIN(value, usual) : value;
}

/* ---------------------------------------------------------- the block store */

WRAP(segment_set_init);
WRAP(segment_set_prepare_locked);
WRAP(object_runs_get);
WRAP(object_runs_plan);
WRAP(direct_io_suits_put);
WRAP(direct_io_suits_get);
WRAP(direct_buf_set_limit);
WRAP(row_cache_init);

/* At its usual size, it would be half of the memory that a run touches. */
int __wrap_row_cache_init(struct row_cache *cache, uint32_t n_slots)
{
    uint32_t n = (uint32_t)choose_scale("limit.cached_rows", 1, 4096);

    return __real_row_cache_init(cache, MIN(n, n_slots));
}

void __wrap_segment_set_init(struct segment_set *set,
                             int dir_fd,
                             uint32_t size_max,
                             struct disk *disk)
{
    __real_segment_set_init(set, dir_fd, size_max, disk);
    set->size_max = direct_align((uint32_t)shrunk(SEGMENT_SIZE, size_max));
}

/* A segment has room for two of the largest records so far. */
int __wrap_segment_set_prepare_locked(struct segment_set *set, uint32_t size)
{
    set->size_max = MAX(set->size_max, 2 * direct_align(size));
    return __real_segment_set_prepare_locked(set, size);
}

/* Small blocks count as large where that decides on runs and direct I/O. */
static uint32_t weighted(uint64_t size)
{
    return (uint32_t)MIN(size * chosen(BLOCK_WEIGHT, 1), UINT32_MAX);
}

struct object_run *__wrap_object_runs_get(struct object_runs *runs,
                                          const struct object_id *object,
                                          uint32_t size)
{
    return __real_object_runs_get(runs, object, weighted(size));
}

uint32_t __wrap_object_runs_plan(const struct object_runs *runs,
                                 const struct object_run *run,
                                 uint32_t size,
                                 uint64_t end_place)
{
    struct object_run large = *run;
    uint32_t planned;

    large.n_bytes = weighted(run->n_bytes);
    planned = __real_object_runs_plan(runs, &large, size, end_place);
    return MAX(planned / weighted(1) / size, 1) * size;
}

bool __wrap_direct_io_suits_put(const struct block_store *store,
                                uint32_t length)
{
    return __real_direct_io_suits_put(store, weighted(length));
}

bool __wrap_direct_io_suits_get(const struct block_store *store,
                                uint32_t length)
{
    return __real_direct_io_suits_get(store, weighted(length));
}

void __wrap_direct_buf_set_limit(uint64_t size)
{
    __real_direct_buf_set_limit(shrunk(DIRECT_BUFFERS, size));
}

/* --------------------------------------------------------------------- Raft */

WRAP(raft_node_new);
WRAP(raft_group_new);

int __wrap_raft_node_new(const struct raft_node_config *config,
                         struct raft_node **ret_node,
                         struct errmsg *msg)
{
    struct raft_node_config small = *config;

    small.trailing = shrunk(TRAILING, config->trailing);
    small.memory = shrunk(RAFT_MEMORY, config->memory);
    small.wal_limit = shrunk(RAFT_WAL, config->wal_limit);
    small.quiet_ms = (unsigned)shrunk(RAFT_QUIET_MS, config->quiet_ms);
    small.restart_ms = (unsigned)shrunk(RAFT_RESTART_MS, config->restart_ms);
    return __real_raft_node_new(&small, ret_node, msg);
}

int __wrap_raft_group_new(const struct raft_group_config *config,
                          const struct raft_saved *saved,
                          uint64_t applied,
                          uint64_t now_ms,
                          struct raft_group **ret_group)
{
    struct raft_group_config small = *config;

    small.message_bytes = shrunk(MESSAGE_SIZE, config->message_bytes);
    small.retained_bytes = shrunk(RETAINED_SIZE, config->retained_bytes);
    return __real_raft_group_new(&small, saved, applied, now_ms, ret_group);
}

/* ------------------------------------------------------------------- shards */

WRAP(shard_new);
WRAP(page_cache_set_limit);
WRAP(lease_quota_set);
WRAP(meta_read_dir);
WRAP(meta_read_range);
WRAP(meta_read_layout);
WRAP(txn_coordinator_new);
WRAP(slot_relief_limits);

struct slot_relief_limits __wrap_slot_relief_limits(void)
{
    const struct slot_relief_limits small = {
        .excess = { .n_inodes = 2, .requests_per_min = 60 },
        .sample_ms = (int64_t)chosen(BALANCE_MS, 0),
        .n_samples = 1,
    };

    return small.sample_ms != 0 ? small : __real_slot_relief_limits();
}

int __wrap_shard_new(const struct shard_config *config,
                     struct shard **ret_shard)
{
    struct shard_config small = *config;

    small.wal_pages_max = shrunk(WAL_PAGES, config->wal_pages_max);
    small.snapshot_entries = shrunk(SNAPSHOT_ENTRIES, config->snapshot_entries);
    return __real_shard_new(&small, ret_shard);
}

void __wrap_page_cache_set_limit(uint64_t limit)
{
    __real_page_cache_set_limit(shrunk(PAGE_CACHE, limit));
}

void __wrap_lease_quota_set(uint64_t bytes)
{
    __real_lease_quota_set(shrunk(LEASE_MEMORY, bytes));
}

int __wrap_meta_read_dir(struct meta_reader *reader,
                         const Gabion__ReadDirRequest *request,
                         Gabion__ReadDirReply **ret_reply)
{
    Gabion__ReadDirRequest small = *request;

    small.limit = (uint32_t)shrunk(DIR_ENTRIES, request->limit);
    return __real_meta_read_dir(reader, &small, ret_reply);
}

int __wrap_meta_read_range(struct meta_reader *reader,
                           const Gabion__LookupRequest *request,
                           Gabion__AttrReply *reply)
{
    Gabion__LookupRequest small = *request;

    small.range_limit = (uint32_t)shrunk(DIR_ENTRIES, request->range_limit);
    return __real_meta_read_range(reader, &small, reply);
}

int __wrap_meta_read_layout(struct meta_reader *reader,
                            const Gabion__GetLayoutRequest *request,
                            Gabion__GetLayoutReply **ret_reply)
{
    Gabion__GetLayoutRequest small = *request;

    small.limit = (uint32_t)shrunk(EXTENTS, request->limit);
    return __real_meta_read_layout(reader, &small, ret_reply);
}

/* All coordinators have the same host. */
int __wrap_txn_coordinator_new(uint32_t shard,
                               const struct txn_host *host,
                               void *context,
                               struct txn_coordinator **ret_coordinator)
{
    static struct txn_host small;

    small = *host;
    small.move_rows_max = (uint32_t)shrunk(MOVED_ROWS, host->move_rows_max);
    return __real_txn_coordinator_new(shard, &small, context, ret_coordinator);
}

/* ------------------------------------------- garbage collection and repair */

WRAP(meta_read_garbage);
WRAP(meta_read_objects);
WRAP(shard_job_round_advance);
WRAP(meta_read_repairs);
WRAP(heal_inbox_assess);

/* A job takes a short batch for the last of its round. If the batch was only
 * shrunk, the round goes on after `batch_end`. */
static thread_local bool is_batch_full;
static thread_local struct object_id batch_end;

/* An assessment also ends at a short batch, and so keeps the usual size. */
static thread_local bool is_assessing;

int __wrap_meta_read_garbage(struct meta_reader *reader,
                             const struct meta_garbage *after,
                             size_t limit,
                             struct meta_garbage *ret_objects,
                             size_t *ret_n)
{
    size_t n = shrunk(GARBAGE_OBJECTS, limit);
    int rc = __real_meta_read_garbage(reader, after, n, ret_objects, ret_n);

    is_batch_full = rc == 0 && *ret_n == n;
    if (is_batch_full) {
        object_id_decode(ret_objects[n - 1].object, &batch_end);
    }
    return rc;
}

int __wrap_meta_read_objects(struct meta_reader *reader,
                             const struct object_id *after,
                             size_t limit,
                             struct meta_stored_object *ret_objects,
                             size_t *ret_n)
{
    size_t n = shrunk(SCANNED_OBJECTS, limit);
    int rc = __real_meta_read_objects(reader, after, n, ret_objects, ret_n);

    is_batch_full = rc == 0 && *ret_n == n;
    if (is_batch_full) {
        batch_end = ret_objects[n - 1].id;
    }
    return rc;
}

int __wrap_shard_job_round_advance(struct shard_job_round *round,
                                   const struct object_id *last)
{
    if (last == nullptr && is_batch_full) {
        last = &batch_end;
    }
    is_batch_full = false;
    return __real_shard_job_round_advance(round, last);
}

int __wrap_meta_read_repairs(struct meta_reader *reader,
                             uint64_t next_mark,
                             const struct meta_stored_object *after,
                             size_t limit,
                             struct meta_stored_object *ret_objects,
                             size_t *ret_n)
{
    size_t n = is_assessing ? limit : shrunk(REPAIRED_OBJECTS, limit);

    return __real_meta_read_repairs(reader, next_mark, after, n, ret_objects,
                                    ret_n);
}

int __wrap_heal_inbox_assess(struct heal_inbox *inbox,
                             struct shard *shard,
                             struct heal_work *work,
                             struct heal_reports *urgent)
{
    int rc;

    is_assessing = true;
    rc = __real_heal_inbox_assess(inbox, shard, work, urgent);
    is_assessing = false;
    return rc;
}

WRAP(token_bucket_take);

/* Even the lowest `repair_limit` would move all data of a run within a second.
 * Only repair takes bytes without an op. */
void __wrap_token_bucket_take(struct token_bucket *token_bucket,
                              const struct token_count *rates,
                              const struct token_count *cost,
                              int64_t now_ns)
{
    struct token_count weighted = *cost;

    weighted.bytes *= cost->ops == 0 ? chosen(REPAIR_WEIGHT, 1) : 1;
    __real_token_bucket_take(token_bucket, rates, &weighted, now_ns);
}

WRAP(block_store_put_unless_deleted);

int __wrap_block_store_put_unless_deleted(struct block_store *store,
                                          uint64_t generation,
                                          const struct block_key *key,
                                          const struct block_payload *payload)
{
    if (trial_move_delay_ns() > 0) {
        thread_sleep(trial_move_delay_ns());
    }
    return __real_block_store_put_unless_deleted(store, generation, key,
                                                 payload);
}
