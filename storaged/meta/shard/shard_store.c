/* A shard's database: reference counting, checkpoints, snapshots, and
 * replacement by a copy from another replica. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/container.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/shard/shard_internal.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/meta_replace.h"

/* -------------------------------------------------------------- opening */

int shard_store_open(struct shard *shard, struct errmsg *msg)
{
    const struct shard_config *config = &shard->config;
    struct meta_db *db = nullptr;
    struct reader_pool *readers = nullptr;
    int rc = meta_db_open(config->path, config->cluster, &config->id, &db, msg);

    if (rc == -ENOENT) {
        rc = meta_db_create(config->path, config->cluster, &config->id,
                            config->created_ns, config->map, msg);
        if (rc == 0) {
            rc = meta_db_open(config->path, config->cluster, &config->id, &db,
                              msg);
        }
    }
    if (rc == 0) {
        rc = reader_pool_new(db, &readers);
    }
    if (rc == 0 && config->host->copies != nullptr) {
        rc = copy_source_add(config->host->copies, config->id.shard, db);
    }
    if (rc != 0) {
        reader_pool_free(readers);
        meta_db_close(db);
        return rc;
    }
    __atomic_store_n(&shard->applied, meta_db_applied(db), __ATOMIC_RELEASE);
    (void)pthread_mutex_lock(&shard->lock);
    shard->shrink.is_done = false;
    (void)pthread_mutex_unlock(&shard->lock);
    (void)pthread_mutex_lock(&shard->store_lock);
    assert(shard->db == nullptr);
    shard->db = db;
    shard->readers = readers;
    shard->is_wanted = false;
    (void)pthread_mutex_unlock(&shard->store_lock);
    return 0;
}

int shard_store_close(struct shard *shard)
{
    struct reader_pool *readers;
    struct meta_db *db;
    int rc;

    (void)pthread_mutex_lock(&shard->store_lock);
    __atomic_store_n(&shard->is_wanted, true, __ATOMIC_RELAXED);
    while (shard->n_holders > 0) {
        (void)pthread_cond_wait(&shard->store_idle, &shard->store_lock);
    }
    readers = shard->readers;
    db = shard->db;
    shard->readers = nullptr;
    shard->db = nullptr;
    (void)pthread_mutex_unlock(&shard->store_lock);
    if (db != nullptr && shard->config.host->copies != nullptr) {
        copy_source_remove(shard->config.host->copies, shard->config.id.shard);
    }
    rc = db != nullptr ? meta_db_flush(db) : 0;
    reader_pool_free(readers);
    meta_db_close(db);
    return rc;
}

/* -------------------------------------------------------------- holding */

struct meta_db *shard_hold(struct shard *shard)
{
    struct meta_db *db = nullptr;

    LOCK_GUARD(&shard->store_lock);
    if (shard->db != nullptr && !shard->is_wanted) {
        db = shard->db;
        shard->n_holders++;
    }
    return db;
}

void shard_release(struct shard *shard)
{
    LOCK_GUARD(&shard->store_lock);
    assert(shard->n_holders > 0);
    shard->n_holders--;
    if (shard->n_holders == 0) {
        (void)pthread_cond_broadcast(&shard->store_idle);
    }
}

bool shard_must_release(struct shard *shard)
{
    return __atomic_load_n(&shard->is_wanted, __ATOMIC_RELAXED);
}

int shard_reader_take(struct shard *shard, struct meta_reader **ret_reader)
{
    struct meta_db *db = shard_hold(shard);
    int rc;

    if (db == nullptr) {
        return -EREMCHG;
    }
    rc = meta_db_flush(db);
    if (rc == 0) {
        rc = reader_pool_take(shard->readers, ret_reader);
    }
    if (rc != 0) {
        shard_release(shard);
    }
    return rc;
}

void shard_reader_release(struct shard *shard, struct meta_reader *reader)
{
    struct meta_lease_conflict leased = meta_reader_take_conflict(reader);

    if (leased.ino != 0 && shard->config.leased != nullptr) {
        shard->config.leased(shard->config.context, &leased);
    }
    reader_pool_release(shard->readers, reader);
    shard_release(shard);
}

/* -------------------------------------------------- checkpoint, snapshot */

struct offer {
    uint64_t index;
    uint64_t
        kept_size; /* of entries for slow followers; UINT64_MAX: as usual */
};

static int take_snapshot(struct raft_group *group,
                         uint64_t now_ms,
                         void *context)
{
    const struct offer *offer = context;

    if (offer->kept_size == 0) {
        return raft_group_trim(group, now_ms, offer->index);
    }
    return offer->kept_size == UINT64_MAX
               ? raft_group_snapshot(group, now_ms, offer->index)
               : raft_group_shorten(group, now_ms, offer->index,
                                    offer->kept_size);
}

/* The database is durable up to `index`, so the log may be compacted. The
 * database must not be held, because the Raft node may be waiting for it. */
static void offer_snapshot(struct shard *shard,
                           uint64_t index,
                           uint64_t kept_size)
{
    struct offer offer = { index, kept_size };
    int rc = raft_node_call(shard->config.host->raft, shard->config.id.shard,
                            take_snapshot, &offer);

    if (rc == 0) { /* otherwise a later snapshot covers it */
        (void)pthread_mutex_lock(&shard->lock);
        shard->stats.snapshots++;
        (void)pthread_mutex_unlock(&shard->lock);
    }
}

bool shard_is_snapshot_due_locked(const struct shard *shard, uint64_t log_limit)
{
    return shard->since_entries >= shard->config.snapshot_entries ||
           shard->since_bytes >= MIN(SHARD_SNAPSHOT_BYTES, log_limit);
}

static bool take_snapshot_due(struct shard *shard)
{
    uint64_t log_limit = shard_log_limit(shard);
    bool is_due;

    LOCK_GUARD(&shard->lock);
    is_due = shard_is_snapshot_due_locked(shard, log_limit);
    if (is_due) {
        shard->since_entries = 0;
        shard->since_bytes = 0;
    }
    return is_due;
}

void shard_store_backlog(struct shard *shard)
{
    LOCK_GUARD(&shard->lock);
    if (shard->is_started && shard->unstored_bytes > 0) {
        shard->is_checkpoint_wanted = true;
        pool_task_post(&shard->checkpoint_task);
    }
}

static int checkpoint_if_due(struct shard *shard, struct meta_db *db)
{
    uint64_t unstored_bytes;
    bool is_wanted;
    int rc;

    (void)pthread_mutex_lock(&shard->lock);
    unstored_bytes = shard->unstored_bytes;
    is_wanted = shard->is_checkpoint_wanted;
    shard->is_checkpoint_wanted = false;
    (void)pthread_mutex_unlock(&shard->lock);
    if (!is_wanted && !shard_is_wal_full(shard, db)) {
        return 0;
    }
    rc = shard_reset_wal(shard, db);
    LOCK_GUARD(&shard->lock);
    assert(shard->unstored_bytes >= unstored_bytes);
    shard->unstored_bytes -= unstored_bytes;
    shard->stats.checkpoints++;
    return rc;
}

/* Checkpoint and sync, if due. `*ret_durable` is the durable index, or 0 if no
 * snapshot is due. */
static int checkpoint_and_sync(struct shard *shard,
                               struct meta_db *db,
                               uint64_t *ret_durable)
{
    int rc = checkpoint_if_due(shard, db);

    *ret_durable = 0;
    if (rc == 0 && take_snapshot_due(shard)) {
        *ret_durable = shard_applied(shard);
        rc = meta_db_sync(db);
    }
    return rc;
}

void shard_checkpoint(struct pool_task *task)
{
    struct shard *shard = CONTAINER_OF(task, struct shard, checkpoint_task);
    struct meta_db *db = shard_hold(shard);
    struct errmsg why;
    uint64_t trim_index = 0;
    uint64_t durable;
    int rc;

    if (db == nullptr) {
        return;
    }
    rc = checkpoint_and_sync(shard, db, &durable);
    if (rc == 0) {
        rc = shard_shrink(shard, db, &trim_index);
    }
    shard_release(shard);
    if (rc != 0) {
        errmsg_set(&why, "cannot sync the database: %s", err_text(rc));
        raft_node_fail(shard->config.host->raft, shard->config.id.shard,
                       why.text);
    } else if (durable > 0) {
        offer_snapshot(shard, durable, shard_log_limit(shard));
    } else if (trim_index > 0) {
        offer_snapshot(shard, trim_index, 0);
    }
    if (rc == 0) {
        shard_purge(shard);
    }
}

/* --------------------------------------------------------------- installing */

static int report_installed(struct raft_group *group,
                            uint64_t now_ms,
                            void *context)
{
    const uint64_t *applied = context;

    return raft_group_installed(group, now_ms, *applied);
}

/* Whether the local database has already applied `index`. It may be ahead of
 * both the node's log and the copy, and entries that it has applied or queued
 * are not delivered again. */
static bool has_applied(struct shard *shard, uint64_t index)
{
    return shard_applied(shard) >= index;
}

static int make_durable(struct shard *shard)
{
    struct meta_db *db = shard_hold(shard);
    int rc;

    if (db == nullptr) { /* the restarted replica requests it again */
        return -ECANCELED;
    }
    rc = meta_db_sync(db);
    shard_release(shard);
    return rc;
}

/* Replace the database with the copy, unless it has caught up meanwhile, and
 * reopen it. */
static int replace(struct shard *shard,
                   uint64_t index,
                   const char *copy,
                   struct errmsg *msg)
{
    int rc = shard_store_close(shard);

    if (rc != 0 || has_applied(shard, index)) {
        meta_create_remove(copy);
    } else {
        rc = meta_replace(shard->config.path, copy, nullptr, msg);
    }
    if (rc == 0) {
        rc = shard_store_open(shard, msg);
    }
    pool_task_post(&shard->apply_task); /* resume applying */
    return rc;
}

/* Fetch a copy into the file `copy`, and install it. */
static int fetch_and_replace(struct shard *shard,
                             uint64_t index,
                             uint32_t node,
                             const char *copy,
                             struct errmsg *why)
{
    const struct shard_config *config = &shard->config;
    struct shard_fetch fetch = { &config->id,     node, index, copy,
                                 &shard->cancels, false };
    int rc = config->fetch(config->fetch_context, &fetch, why);

    return rc != 0 ? rc : replace(shard, index, copy, why);
}

/* Bring the database durably to at least `index`. */
static int install(struct shard *shard,
                   uint64_t index,
                   uint32_t node,
                   const char *copy,
                   struct errmsg *why)
{
    const struct shard_config *config = &shard->config;
    uint64_t applied;
    int rc = 0;

    if (!has_applied(shard, index)) {
        rc = fetch_and_replace(shard, index, node, copy, why);
    }
    if (rc == 0) {
        rc = make_durable(shard);
    }
    if (rc != 0) {
        return rc;
    }
    applied = shard_applied(shard);
    log_info("metadata replica installed shard=%" PRIu32 " from=%" PRIu32
             " applied=%" PRIu64,
             config->id.shard, node, applied);
    (void)pthread_mutex_lock(&shard->lock);
    shard->stats.installs++;
    (void)pthread_mutex_unlock(&shard->lock);
    rc = raft_node_call(config->host->raft, config->id.shard, report_installed,
                        &applied);
    return rc == -EINVAL ? rc : 0; /* other errors fail the replica */
}

void shard_install(struct pool_task *task)
{
    struct shard *shard = CONTAINER_OF(task, struct shard, install_task);
    struct errmsg why = { "" };
    uint64_t index;
    uint32_t node;
    char *copy;
    int rc;

    (void)pthread_mutex_lock(&shard->lock);
    index = shard->install.index;
    node = shard->install.node;
    shard->install.index = 0;
    (void)pthread_mutex_unlock(&shard->lock);
    if (index == 0) {
        return;
    }
    rc = asprintf(&copy, "%s.install", shard->config.path) < 0 ? -ENOMEM : 0;
    if (rc == 0) {
        rc = install(shard, index, node, copy, &why);
        free(copy);
    }
    if (rc != 0 && rc != -ECANCELED) { /* the restart requests it again */
        if (why.text[0] == '\0') {
            errmsg_set(&why, "cannot fetch a copy of the database: %s",
                       err_text(rc));
        }
        raft_node_fail(shard->config.host->raft, shard->config.id.shard,
                       why.text);
    }
}
