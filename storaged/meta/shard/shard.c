#include "storaged/meta/shard/shard.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/thread/lock_guard.h"
#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/shard/shard_internal.h"

constexpr unsigned WAL_PAGES_MAX = 16384;

/* ------------------------------------------------------ the group's side */

/* Wait for all background tasks, and abort the fetch of a copy. */
static void cancel_tasks(struct shard *shard)
{
    atomic_store(&shard->cancels, true);
    pool_task_cancel(&shard->install_task);
    pool_task_cancel(&shard->repair_task);
    atomic_store(&shard->is_repairing, false);
    pool_task_cancel(&shard->checkpoint_task);
    pool_task_cancel(&shard->apply_task);
    atomic_store(&shard->cancels, false);
}

/* Applying and checkpoints post each other for as long as they can hold the
 * database, so they are cancelled again once it is closed. */
static void close_store(struct shard *shard)
{
    (void)shard_store_close(shard);
    cancel_tasks(shard);
}

/* raft_machine.start: reopens the database, because it may have caused the
 * previous failure. */
static int machine_start(void *context,
                         uint64_t *ret_applied,
                         struct errmsg *msg)
{
    struct shard *shard = context;
    int rc;

    if (atomic_load(&shard->is_repairing)) {
        rc = -EUCLEAN;
    } else {
        cancel_tasks(shard);
        shard_drop_queues(shard);
        (void)shard_store_close(shard);
        rc = shard_repair_open(shard, shard->expected, msg);
    }
    if (rc == -EUCLEAN) {
        errmsg_set(msg, "the database %s is damaged and is being replaced",
                   shard->path);
    }
    if (rc == 0) {
        (void)pthread_mutex_lock(&shard->lock);
        shard->has_failed = false;
        (void)pthread_mutex_unlock(&shard->lock);
        *ret_applied = shard_applied(shard);
    }
    return rc;
}

static void machine_expect(void *context, uint64_t index)
{
    struct shard *shard = context;

    shard->expected = index;
}

static void machine_apply(void *context,
                          const struct log_entry *entries,
                          size_t n)
{
    struct shard *shard = context;

    if (shard_queue_committed(shard, entries, n) != 0) {
        shard_fail(shard, "out of memory");
    }
}

static void machine_install(void *context,
                            const struct raft_snapshot_ref *snapshot,
                            uint64_t,
                            uint32_t node)
{
    struct shard *shard = context;

    (void)pthread_mutex_lock(&shard->lock);
    shard->install.index = snapshot->index;
    shard->install.node = node;
    (void)pthread_mutex_unlock(&shard->lock);
    pool_task_post(&shard->install_task);
}

static void fail_waiting_reads(struct shard *shard)
{
    struct shard_read *reads;

    (void)pthread_mutex_lock(&shard->lock);
    reads = shard->reads;
    shard->reads = nullptr;
    (void)pthread_mutex_unlock(&shard->lock);
    shard_end_reads(reads, -EREMCHG);
}

static void set_role(struct shard *shard, bool leads, uint64_t term)
{
    bool led;

    (void)pthread_mutex_lock(&shard->lock);
    led = shard->leads;
    shard->leads = leads;
    shard->term = term;
    (void)pthread_mutex_unlock(&shard->lock);
    if (led) { /* clients retry with the new leader */
        shard_end_all(shard, -EREMCHG);
        fail_waiting_reads(shard);
    }
    if ((led || leads) && shard_queue_role(shard, leads, term) != 0) {
        raft_node_fail(shard->config.host->raft, shard->config.id.shard,
                       "out of memory");
    }
}

static void machine_role(void *context, enum group_role role, uint64_t term)
{
    set_role(context, role == GROUP_LEADER, term);
}

static void machine_failed(void *context, const char *)
{
    struct shard *shard = context;

    set_role(shard, false, 0);
    shard_drop_queues(shard);
}

static uint64_t machine_backlog(void *context)
{
    struct shard *shard = context;

    return atomic_load(&shard->committed_bytes);
}

static const struct raft_machine machine = {
    .start = machine_start,
    .apply = machine_apply,
    .install = machine_install,
    .role = machine_role,
    .failed = machine_failed,
    .expect = machine_expect,
    .backlog = machine_backlog,
    .quiet = shard_note_quiet,
};

/* --------------------------------------------------------------- lifecycle */

int shard_new(const struct shard_config *config, struct shard **ret_shard)
{
    struct shard *shard = calloc(1, sizeof *shard);
    const struct shard_host *host = config->host;
    unsigned number = config->id.shard;

    if (shard == nullptr) {
        return -ENOMEM;
    }
    shard->config = *config;
    if (shard->config.wal_pages_max == 0) {
        shard->config.wal_pages_max = WAL_PAGES_MAX;
    }
    if (shard->config.snapshot_entries == 0) {
        shard->config.snapshot_entries = SHARD_SNAPSHOT_ENTRIES;
    }
    shard->queue_end = &shard->queue;
    (void)pthread_mutex_init(&shard->lock, nullptr);
    (void)pthread_mutex_init(&shard->store_lock, nullptr);
    (void)pthread_cond_init(&shard->store_idle, nullptr);
    (void)pthread_cond_init(&shard->read_end, nullptr);
    pool_task_init(&shard->apply_task, host->appliers, number, shard_apply);
    pool_task_init(&shard->checkpoint_task, host->checkpointers, number,
                   shard_checkpoint);
    pool_task_init(&shard->install_task, host->installers, number,
                   shard_install);
    pool_task_init(&shard->repair_task, host->installers, number, shard_repair);
    if (config->map != nullptr) {
        (void)cluster_map_ref(config->map);
    }
    shard->path = strdup(config->path);
    shard->config.path = shard->path;
    if (shard->path == nullptr || page_watch_new(shard->path, shard_note_damage,
                                                 shard, &shard->watch) != 0) {
        shard_free(shard);
        return -ENOMEM;
    }
    *ret_shard = shard;
    return 0;
}

int shard_start(struct shard *shard,
                const struct raft_saved *first,
                struct errmsg *msg)
{
    int rc;

    assert(!shard->is_started);
    shard->is_started = true;
    rc = raft_node_add(shard->config.host->raft, shard->config.id.shard, first,
                       &machine, shard, msg);
    if (rc != 0) {
        shard->is_started = false;
        cancel_tasks(shard);
        close_store(shard);
    }
    return rc;
}

/* Reads that wait for applying end now, the others when they are checked. */
static void end_all_reads(struct shard *shard)
{
    fail_waiting_reads(shard);
    LOCK_GUARD(&shard->lock);
    while (shard->n_reads > 0) {
        (void)pthread_cond_wait(&shard->read_end, &shard->lock);
    }
}

static int stop(struct shard *shard, bool forget)
{
    int rc;

    (void)pthread_mutex_lock(&shard->lock);
    if (!shard->is_started) {
        (void)pthread_mutex_unlock(&shard->lock);
        return -ECANCELED;
    }
    shard->is_started = false;
    (void)pthread_mutex_unlock(&shard->lock);
    shard_end_all(shard, -ECANCELED);
    end_all_reads(shard);
    rc = raft_node_remove(shard->config.host->raft, shard->config.id.shard,
                          forget);
    cancel_tasks(shard);
    shard_end_all(shard, -ECANCELED);
    shard_drop_queues(shard);
    close_store(shard);
    return rc;
}

void shard_stop(struct shard *shard)
{
    int rc = stop(shard, false);

    (void)rc; /* harmless: already failed or stopped */
}

int shard_leave(struct shard *shard)
{
    return stop(shard, true);
}

void shard_free(struct shard *shard)
{
    if (shard == nullptr) {
        return;
    }
    assert(!shard->is_started && shard->db == nullptr);
    assert(shard->in_flight == nullptr && shard->queue == nullptr);
    page_watch_free(shard->watch);
    free(shard->roles);
    free(shard->committed);
    cluster_map_unref(shard->config.map);
    free(shard->path);
    (void)pthread_cond_destroy(&shard->read_end);
    (void)pthread_cond_destroy(&shard->store_idle);
    (void)pthread_mutex_destroy(&shard->store_lock);
    (void)pthread_mutex_destroy(&shard->lock);
    free(shard);
}

/* --------------------------------------------------------------- accessors */

int shard_view(struct shard *shard, struct raft_view *ret_view)
{
    return raft_node_view(shard->config.host->raft, shard->config.id.shard,
                          ret_view);
}

uint32_t shard_leader_node(struct shard *shard)
{
    struct raft_view view;

    return shard_view(shard, &view) == 0 && view.leader_node != 0
               ? view.leader_node
               : raft_node_heard_leader(shard->config.host->raft,
                                        shard->config.id.shard);
}

uint32_t shard_number(const struct shard *shard)
{
    return shard->config.id.shard;
}

void shard_count_request(struct shard *shard, uint64_t ino)
{
    if (ino != 0 && ino <= INT64_MAX) {
        shard->slot_requests[ino_slot(ino)]++;
    }
}

uint64_t shard_slot_requests(const struct shard *shard, unsigned slot)
{
    return shard->slot_requests[slot];
}

uint64_t shard_applied(struct shard *shard)
{
    return __atomic_load_n(&shard->applied, __ATOMIC_ACQUIRE);
}

void shard_get_stats(struct shard *shard, struct shard_stats *ret_stats)
{
    LOCK_GUARD(&shard->lock);
    *ret_stats = shard->stats;
}

uint32_t shard_feature_level(struct shard *shard)
{
    const struct meta_db *db = shard_hold(shard);
    uint32_t level = 0;

    if (db != nullptr) {
        level = meta_db_feature_level(db);
        shard_release(shard);
    }
    return level;
}

bool shard_is_below(struct shard *shard, uint32_t feature_level)
{
    const struct meta_db *db = shard_hold(shard);
    bool is_below = db != nullptr && meta_db_feature_level(db) < feature_level;

    if (db != nullptr) {
        shard_release(shard);
    }
    return is_below;
}
