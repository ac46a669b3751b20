/* Removes the remains of the clear master secret of S3 from a replica's
 * database and from its node's Raft log. Each replica does so on its own. The
 * database and the log each record their last purge, so a replica that was
 * absent, or has received a copy, catches up. */
#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "storaged/meta/db/meta_purge.h"
#include "storaged/meta/shard/shard_internal.h"

/* The first pause also lets the followers get the entries that are to be
 * dropped. A member that is absent will need a copy. */
constexpr int PAUSE_MS = 2000;
constexpr int FAILURE_PAUSE_MS = 60000;

/* raft_node_function. A later snapshot keeps earlier entries for followers. */
static int drop_entries(struct raft_group *group,
                        uint64_t now_ms,
                        void *context)
{
    const struct raft_purge *purge = context;
    struct raft_group_status status;

    raft_group_get_status(group, &status);
    return status.first <= purge->index
               ? raft_group_trim(group, now_ms,
                                 MAX(purge->index, status.snapshot))
               : 0;
}

/* Also make the database durable for purge_log(). Errors: -EAGAIN; those of
 * meta_purge.h */
static int purge_database(struct shard *shard, struct meta_db *db)
{
    uint32_t number = 0;
    bool is_done = false;
    int rc = meta_purge_get(db, &number, &is_done);

    if (rc != 0 || number == 0) {
        return rc;
    }
    if (number != shard->purge.log.number) {
        shard_suspend(shard); /* so that the index covers the commit */
        shard->purge.log = (struct raft_purge){ number, shard_number(shard),
                                                shard_applied(shard) };
        shard_resume(shard);
        shard->purge.is_log_done = false;
        return -EAGAIN;
    }
    if (!is_done) {
        shard_suspend(shard);
        rc = meta_purge_run(db, number);
        shard_resume(shard);
    }
    if (rc != 0 || shard->purge.is_log_done) {
        return rc;
    }
    /* A repair may have brought an older copy. */
    return shard_applied(shard) >= shard->purge.log.index ? meta_db_sync(db)
                                                          : -EAGAIN;
}

/* Errors: those of raft_node_purge() */
static int purge_log(struct shard *shard)
{
    struct raft_node *raft = shard->config.host->raft;
    struct raft_purge *purge = &shard->purge.log;
    int rc = raft_node_purge(raft, purge);

    if (rc == -EAGAIN &&
        raft_node_call(raft, purge->group, drop_entries, purge) == -ENOMEM) {
        return -ENOMEM;
    }
    shard->purge.is_log_done = rc == 0;
    return rc;
}

void shard_purge(struct shard *shard)
{
    int64_t now_ms = clock_mono_ms();
    struct meta_db *db;
    int64_t pause_ms;
    int rc;

    if (now_ms < shard->purge.next_ms) {
        pool_task_post_later(&shard->checkpoint_task,
                             shard->purge.next_ms - now_ms);
        return;
    }
    db = shard_number(shard) == 0 ? shard_hold(shard) : nullptr;
    if (db == nullptr) {
        return;
    }
    rc = purge_database(shard, db);
    shard_release(shard);
    if (rc == 0 && shard->purge.log.number != 0 && !shard->purge.is_log_done) {
        rc = purge_log(shard);
    }
    if (rc == 0) {
        return;
    }
    if (rc != -EAGAIN) {
        log_warn("cannot remove the clear secret of S3 from the metadata files "
                 "error=\"%s\"",
                 err_text(rc));
    }
    pause_ms = rc == -EAGAIN ? PAUSE_MS : FAILURE_PAUSE_MS;
    shard->purge.next_ms = clock_mono_ms() + pause_ms;
    pool_task_post_later(&shard->checkpoint_task, pause_ms);
}
