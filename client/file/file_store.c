/* The file store of a mount: setup and background writeback. */
#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/object/policy.h"
#include "common/object/stripe.h"
#include "common/resident.h"

#include "client/api/client_config.h"
#include "client/data/log_env.h"
#include "client/file/file_handover.h"
#include "client/file/file_memory.h"
#include "client/file/file_writeback.h"
#include "client/file/flush_batch.h"
#include "client/ledger/ledger.h"

/* Default age at which dirty data is written back. */
constexpr int WRITEBACK_DEFAULT_MS = 1000;

/* Minimum interval between messages about background failures. */
constexpr int LOG_PERIOD_MS = 10000;

/* How long after the last read or write a mount returns its free memory, and
 * its read cache beyond IDLE_CACHE_SIZE. The kernel still has those bytes. */
constexpr int TRIM_AFTER_MS = 30000;
constexpr uint64_t IDLE_CACHE_SIZE = (uint64_t)16 << 20;

/* Parameters for creating objects of a non-default policy. */
struct policy_env {
    struct log_env env REBUILT;
    struct log_env spilled REBUILT; /* only with ENV_TIERED */
    struct hash_link link;
};

/* ---------------------------------------------------------------- writeback */

/* Commit a batch of the files that are due, and all older ones. `*ret_n` is
 * their number. */
static struct flush_result commit_due(struct file_store *store,
                                      int64_t now_ms,
                                      size_t *ret_n)
{
    const struct file_selection wanted = {
        .shard = UINT32_MAX,
        .before_ms = now_ms - store->config.writeback_ms,
        .max = FLUSH_FILES_MAX,
        .omits_stuck = true
    };
    struct file_list list = file_list_collect(store, wanted);

    *ret_n = list.n;
    return flush_list(store, list, HOW_COMMIT, LOG_WAIT_BRIEF);
}

static void log_failure(struct file_store *store, struct flush_result result)
{
    uint64_t dropped;

    if (!log_limit_allow(&store->flush_limit, LOG_PERIOD_MS, &dropped)) {
        return;
    }
    if (result.outcome == FLUSH_STALLED) {
        log_warn("data writeback is delayed, waiting for %s more=%llu",
                 write_room_is_short(&store->env) ? "free space" : "nodes",
                 (unsigned long long)dropped);
    } else {
        log_warn("data writeback failed error=\"%s\" more=%llu",
                 err_text(result.error), (unsigned long long)dropped);
    }
}

bool file_store_has_unsaved(struct file_store *store)
{
    LOCK_GUARD(&store->lock);
    return !TAILQ_EMPTY(&store->dirty);
}

/* The stuck file that has waited longest, with a reference; or NULL. */
static struct file *oldest_stuck(struct file_store *store)
{
    const struct file_order *order;

    LOCK_GUARD(&store->lock);
    TAILQ_FOREACH (order, &store->dirty, dirty_link) {
        if (file_is_stuck(order->file)) {
            return file_ref_locked(order->file);
        }
    }
    return nullptr;
}

/* Retry the stuck files in turn, and pause when one fails again. The load on
 * the nodes then does not grow with their number. */
static struct flush_result retry_stuck(struct file_store *store)
{
    struct file *file;
    struct flush_result result = { .outcome = FLUSH_OK };

    while (clock_mono_ms() >= store->retry_ms &&
           (file = oldest_stuck(store)) != nullptr) {
        const struct file_selection wanted = { .shard = file_shard(file),
                                               .also = file,
                                               .omits_stuck = true };

        result = flush_list(store, file_list_collect(store, wanted), HOW_COMMIT,
                            LOG_WAIT_BRIEF);
        if (file_is_stuck(file)) {
            store->retry_ms = clock_mono_ms() + store->config.writeback_ms;
        }
        file_put(file);
    }
    return result;
}

/* Returns the delay until the next step of the writeback. */
static int64_t trim_when_idle(struct file_store *store)
{
    struct ledger *ledger = store->config.meta->ledger;
    int64_t now_ms = clock_mono_ms();
    bool is_idle = !file_store_has_unsaved(store);
    int64_t used_ms;

    if (!file_memory_repay(store, is_idle) || !is_idle) {
        store->trim_ms = now_ms + TRIM_AFTER_MS;
        return FILE_STORE_TICK_MS;
    }
    used_ms = MAX(write_memory_taken_ms(store->memory),
                  read_cache_used_ms(store->cache));
    if (ledger == nullptr || (used_ms == 0 && store->trim_ms == 0)) {
        ledger_trim(ledger); /* that of a predecessor */
        return WORKER_NO_TIMER;
    }
    store->trim_ms = MAX(store->trim_ms, used_ms + TRIM_AFTER_MS);
    if (now_ms < store->trim_ms) {
        return store->trim_ms - now_ms;
    }
    ledger_trim(ledger);
    write_memory_trim(store->memory);
    read_cache_trim(store->cache, IDLE_CACHE_SIZE);
    (void)resident_trim(0);
    return WORKER_NO_TIMER;
}

/* A worker_step: commit the data that is due, and make room for more. */
static int64_t write_back(void *context)
{
    struct file_store *store = context;
    int64_t now_ms = clock_mono_ms();
    struct flush_result result;
    size_t n;

    do {
        result = commit_due(store, now_ms, &n);
    } while (result.outcome == FLUSH_OK && n >= FLUSH_FILES_MAX);
    if (result.outcome == FLUSH_OK) {
        result = file_memory_write_behind(store);
    }
    result = flush_result_combine(result, retry_stuck(store));
    if (result.outcome != FLUSH_OK) {
        log_failure(store, result);
    }
    return log_discard_send(&store->discard, store->config.meta)
               ? FILE_STORE_TICK_MS
               : trim_when_idle(store);
}

/* --------------------------------------------------------------------- life */

/* Compressed stripes keep their size, which is the cost of a random read. */
static void enlarge_blocks(const struct file_store *store,
                           struct objio_policy *policy)
{
    uint32_t unit_max =
        MIN(MIN(policy->unit * LARGE_BLOCK_FACTOR, STRIPE_UNIT_MAX),
            LARGE_STRIPE_MAX / policy->k);

    while (!policy->is_compressed && policy->unit * 2 <= unit_max &&
           objio_stripe_buf_size(policy) * 2 <= store->config.cache_size / 16) {
        policy->unit *= 2;
    }
}

static void init_env(const struct file_store *store,
                     uint32_t tier,
                     bool is_large,
                     struct log_env *env)
{
    struct objio_policy how = policy_to_objio(tier, &store->config.policy);
    uint32_t unit = how.unit;

    if (is_large) {
        enlarge_blocks(store, &how);
    }
    *env = store->env;
    log_env_set_policy(env, &how);
    env->is_large = how.unit > unit;
}

/* The store's lock is held. NULL when out of memory. */
static struct policy_env *add_policy(struct file_store *store, uint32_t policy)
{
    struct policy_env *added = calloc(1, sizeof *added);
    bool is_large = (policy & ENV_LARGE_BLOCKS) != 0;

    if (added == nullptr) {
        return nullptr;
    }
    init_env(store, policy_hot(policy), is_large, &added->env);
    if ((policy & ENV_TIERED) != 0) {
        init_env(store, policy_cold(policy), is_large, &added->spilled);
        added->spilled.policy.is_spilled = true;
        added->spilled.other_tier = &added->env;
        added->env.other_tier = &added->spilled;
    }
    hash_table_insert(&store->policies, &added->link, hash_u64(policy));
    return added;
}

uint32_t file_store_resolve(const struct file_store *store, uint32_t policy)
{
    const struct file_store_config *config = &store->config;
    uint32_t tier;

    if (policy == 0 && config->newest_policy != nullptr) {
        policy = __atomic_load_n(config->newest_policy, __ATOMIC_RELAXED);
    }
    tier = policy_for_writes(
        policy, config->spilling != nullptr
                    ? __atomic_load_n(config->spilling, __ATOMIC_RELAXED)
                    : 0);
    if (policy_has_tiers(policy)) {
        return (policy & ~(ENV_LARGE_BLOCKS | ENV_SPILLED)) | ENV_TIERED |
               (tier != policy_hot(policy) ? ENV_SPILLED : 0);
    }
    return tier != policy_pack(config->policy.k, config->policy.m) ? tier : 0;
}

const struct log_env *file_store_env(struct file_store *store, uint32_t policy)
{
    uint32_t key = policy & ~ENV_SPILLED;
    struct policy_env *found;

    if (policy == 0) {
        return &store->env;
    }
    LOCK_GUARD(&store->lock);
    found = HASH_ENTRY(hash_table_find(&store->policies, hash_u64(key)),
                       struct policy_env, link);
    if (found == nullptr) {
        found = add_policy(store, key);
    }
    if (found == nullptr) {
        return nullptr;
    }
    return key != policy ? &found->spilled : &found->env;
}

static int init_parts(struct file_store *store)
{
    struct file_store_config *config = &store->config;
    struct log_env *env = &store->env;
    /* A quarter of the writers' half is for free buffers. */
    uint64_t write_limit = config->cache_size / 8 * 3;
    uint64_t cache_limit = config->cache_size / READ_CACHE_PART;
    int rc;

    if (config->writeback_ms == 0) {
        config->writeback_ms = WRITEBACK_DEFAULT_MS;
    }
    ledger_limit_spare(config->meta->ledger, config->cache_size / 4);
    env->objio = config->objio;
    env->meta = config->meta;
    env->outage = &store->outage;
    env->room = &store->room;
    env->discard = &store->discard;
    env->narrow = &store->narrow_envs;
    log_env_set_policy(env, &config->policy);
    rc = write_memory_new(write_limit, env->stripe_buf_size, &store->memory);
    env->memory = store->memory;
    if (rc == 0) {
        rc = io_window_new("io-write", write_limit / env->stripe_buf_size,
                           &env->window);
    }
    if (rc == 0) {
        rc = io_window_new("io-read", cache_limit / 2 / READ_CHUNK_MAX,
                           &store->reads);
    }
    if (rc == 0) {
        rc = read_cache_new(config->objio, store->reads, cache_limit,
                            &store->cache);
    }
    if (rc == 0 && config->meta->ledger != nullptr) {
        read_cache_set_trimmer(store->cache, &store->writeback, TRIM_AFTER_MS);
    }
    return rc;
}

void file_store_free(struct file_store *store)
{
    if (store == nullptr) {
        return;
    }
    worker_stop(&store->writeback);
    assert(store->files.n_entries == 0);
    HASH_TABLE_FOR_EACH (link, &store->policies) {
        free(HASH_ENTRY(link, struct policy_env, link));
    }
    hash_table_close(&store->policies);
    log_env_free_narrow(&store->env);
    io_window_free(store->env.window);
    io_window_free(store->reads);
    read_cache_free(store->cache);
    write_memory_free(store->memory);
    hash_table_close(&store->files);
    write_room_close(&store->room);
    log_discard_close(&store->discard);
    (void)pthread_mutex_destroy(&store->lock);
    free(store);
}

int file_store_start(struct file_store *store)
{
    /* The pause lets a caller have a file whose commits keep timing out. */
    return worker_start(&store->writeback, "data-writeback", write_back, store,
                        1);
}

int file_store_new(const struct file_store_config *config,
                   struct file_store **ret_store)
{
    struct file_store *store;
    int rc;

    if (config->cache_size < CLIENT_CACHE_SIZE_MIN || config->policy.k == 0 ||
        config->policy.unit == 0) {
        return -EINVAL;
    }
    store = calloc(1, sizeof *store);
    if (store == nullptr) {
        return -ENOMEM;
    }
    store->config = *config;
    (void)pthread_mutex_init(&store->lock, nullptr);
    write_room_init(&store->room);
    log_discard_init(&store->discard);
    TAILQ_INIT(&store->dirty);
    rc = init_parts(store);
    if (rc == 0) {
        rc = file_store_start(store);
    }
    if (rc != 0) {
        file_store_free(store);
        return rc;
    }
    *ret_store = store;
    return 0;
}

void file_store_get_stats(struct file_store *store,
                          struct file_store_stats *ret_stats)
{
    struct read_cache_stats cache;

    read_cache_get_stats(store->cache, &cache);
    *ret_stats = (struct file_store_stats){
        .write_bytes = write_memory_used(store->memory),
        .read_bytes = cache.used,
        .hits = cache.hits,
        .misses = cache.misses,
        .copied_bytes = cache.bytes,
        .n_extents_fetched = store->n_extents_fetched,
        .write_window = io_window_size(store->env.window),
        .read_window = io_window_size(store->reads),
    };
}

/* ------------------------------------------------------------------- syncfs */

void file_store_visit_unsaved(struct file_store *store,
                              file_unsaved_cb *visit,
                              void *context)
{
    struct file_list list = file_list_dirty(store);

    for (size_t i = 0; i < list.n; i++) {
        const struct file_view *view = file_view(list.files[i]);
        uint64_t n_bytes;

        (void)pthread_mutex_lock(view->lock);
        n_bytes = view->active->map.bytes + view->flushing->map.bytes;
        (void)pthread_mutex_unlock(view->lock);
        visit(context, view->ino, n_bytes);
    }
    file_list_release(list);
}

/* A file_unsaved_cb. */
static void add_bytes(void *sum, uint64_t, uint64_t n_bytes)
{
    *(uint64_t *)sum += n_bytes;
}

static uint64_t count_pending(struct file_store *store)
{
    uint64_t sum = 0;

    file_store_visit_unsaved(store, add_bytes, &sum);
    return sum;
}

void file_store_session_lost(struct file_store *store)
{
    struct file_list list = file_list_collect(store, FILES_ALL_DIRTY);

    if (list.files == nullptr) {
        log_error("out of memory: data written before the session expired may "
                  "overwrite newer data");
        return;
    }
    for (size_t i = 0; i < list.n; i++) {
        file_set_late(list.files[i]);
    }
    file_list_release(list);
}

static struct flush_result commit_before(struct file_store *store,
                                         uint32_t shard,
                                         uint64_t op_position)
{
    const struct file_selection wanted = { .shard = shard,
                                           .before = op_position,
                                           .omits_stuck = true };

    return flush_list(store, file_list_collect(store, wanted), HOW_COMMIT,
                      LOG_WAIT_BRIEF);
}

int file_store_commit(struct file_store *store, uint32_t shard)
{
    return commit_before(store, shard, OP_POSITION_NONE).error;
}

/* Data that fills a hole counts, although the size stays the same. */
uint64_t file_growth(struct file *file)
{
    const struct file_view *view = file_view(file);

    LOCK_GUARD(view->lock);
    uint64_t size = file_view_size(view);
    uint64_t allocated = file_view_has_attr(view) ? view->attr.allocated : 0;
    uint64_t unallocated = size - MIN(size, allocated);

    return MIN(view->active->map.bytes + view->flushing->map.bytes,
               unallocated);
}

static bool has_stuck(struct file_store *store)
{
    struct file *file = oldest_stuck(store);

    if (file == nullptr) {
        return false;
    }
    file_put(file);
    return true;
}

/* After a success, the other dirty files have only newer data. Listing them
 * would freeze their order, and so make their writers wait for flushes. */
int file_store_commit_all(struct file_store *store, uint64_t *ret_growth)
{
    const struct flush_result result =
        commit_before(store, UINT32_MAX, OP_POSITION_NONE);
    struct file_list list;

    *ret_growth = 0;
    if (result.outcome == FLUSH_OK && !has_stuck(store)) {
        return 0;
    }
    list = file_list_collect(store, FILES_ALL_DIRTY);
    for (size_t i = 0; i < list.n; i++) {
        if (result.outcome != FLUSH_OK || file_is_stuck(list.files[i])) {
            *ret_growth += file_growth(list.files[i]);
        }
    }
    file_list_release(list);
    return result.error;
}

int file_store_commit_before(struct file_store *store, uint64_t op_position)
{
    return commit_before(store, UINT32_MAX, op_position).error;
}

bool file_store_has_closed(struct file_store *store)
{
    return store->promised > 0 ||
           (store->n_left_dirty > 0 && !store->is_failing);
}

bool file_store_is_stalled(struct file_store *store, int64_t since_ms)
{
    return log_outage_check_stall(&store->outage, store->config.objio,
                                  since_ms);
}

void file_store_stop(struct file_store *store)
{
    if (store != nullptr) {
        worker_stop(&store->writeback);
    }
}

void file_store_abandon(struct file_store *store)
{
    if (store == nullptr) {
        return;
    }
    file_store_stop(store);
    while (!TAILQ_EMPTY(&store->dirty)) {
        struct file *file =
            file_find(store, file_view(TAILQ_FIRST(&store->dirty)->file)->ino);

        file_drop_pending(file);
        file_put(file);
    }
    io_window_free(store->env.window);
    store->env.window = nullptr;
}

int file_store_sync(struct file_store *store, uint64_t *ret_lost)
{
    int rc = flush_list(store, file_list_collect(store, FILES_ALL_DIRTY),
                        HOW_COMMIT, LOG_WAIT_FULL)
                 .error;

    *ret_lost = rc != 0 ? count_pending(store) : 0;
    return rc;
}

int file_store_try_sync(struct file_store *store)
{
    struct flush_result result =
        flush_list(store, file_list_collect(store, FILES_ALL_DIRTY), HOW_COMMIT,
                   LOG_WAIT_BRIEF);

    return result.outcome == FLUSH_STALLED ? -EAGAIN : result.error;
}

uint64_t file_store_n_losses(struct file_store *store)
{
    return store->n_losses;
}
