/* Replacing the damaged database of a replica.
 *
 *   serving ── damage ──► out of service ── restart ──► repairing ─┐
 *      ▲                        ▲─────── no intact copy yet ───────┤
 *      └───────────────────────── restart ◄──── repaired ──────────┘
 *
 * The Raft log of the replica is intact, so the replica keeps its id. Any copy
 * of the database will do that has applied the log's snapshot index: the log
 * has all later entries. Fetching needs neither a leader nor a quorum. The
 * damaged files stay in place until their replacement is durable. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/container.h"
#include "common/log.h"
#include "storaged/meta/shard/shard_internal.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/meta_replace.h"
#include "storaged/sql/page_scrub.h"

/* A replica checks the first 16 MiB of its database before it starts. */
constexpr unsigned START_SCRUB_STEPS = 16;

constexpr int COMPLAINT_PERIOD_MS = 60000;

void shard_note_damage(void *context, const char *why)
{
    struct shard *shard = context;
    struct errmsg text;

    atomic_store(&shard->is_damaged, true);
    (void)pthread_mutex_lock(&shard->store_lock);
    __atomic_store_n(&shard->is_wanted, true, __ATOMIC_RELAXED);
    (void)pthread_mutex_unlock(&shard->store_lock);
    errmsg_set(&text, "the database is damaged: %s", why);
    raft_node_fail(shard->config.host->raft, shard->config.id.shard, text.text);
}

void shard_report_damage(struct shard *shard, const char *why)
{
    if (page_scrub_mark_damaged(shard->path, why) != -EBADMSG) {
        shard_note_damage(shard, why);
    }
}

bool shard_is_damaged(struct shard *shard)
{
    return atomic_load(&shard->is_damaged);
}

/* Open the database and check that it is usable. */
static int open_checked(struct shard *shard,
                        uint64_t applied_min,
                        struct errmsg *msg)
{
    int rc = shard_store_open(shard, msg);

    if (rc == 0) {
        rc = page_scrub_run(shard->path, START_SCRUB_STEPS);
    }
    if (rc == 0 && shard_applied(shard) < applied_min) {
        errmsg_set(msg,
                   "it ends at entry %" PRIu64
                   ", but the Raft log starts after entry %" PRIu64,
                   shard_applied(shard), applied_min);
        shard_report_damage(shard, msg->text);
    }
    if (rc == -EBADMSG) {
        atomic_store(&shard->is_damaged, true);
    }
    return rc;
}

int shard_repair_open(struct shard *shard,
                      uint64_t applied_min,
                      struct errmsg *msg)
{
    int rc = 0;

    if (!shard_is_damaged(shard)) {
        rc = open_checked(shard, applied_min, msg);
    }
    if (rc != 0 || shard_is_damaged(shard)) {
        (void)shard_store_close(shard);
    }
    if (!shard_is_damaged(shard)) {
        return rc;
    }
    shard->repair_index = applied_min;
    atomic_store(&shard->is_repairing, true);
    pool_task_post(&shard->repair_task);
    return -EUCLEAN;
}

/* Fetch a copy from another replica and put it in place. */
static int refetch(struct shard *shard, struct errmsg *msg)
{
    const struct shard_config *config = &shard->config;
    struct shard_fetch fetch = { .id = &config->id,
                                 .applied_min = shard->repair_index,
                                 .cancel = &shard->cancels,
                                 .is_single_attempt = true };
    char *copy;
    int rc;

    if (asprintf(&copy, "%s.install", shard->path) < 0) {
        return -ENOMEM;
    }
    fetch.path = copy;
    rc = config->fetch(config->fetch_context, &fetch, msg);
    if (rc == 0) {
        meta_create_remove(shard->path);
        rc = meta_replace(shard->path, copy, nullptr, msg);
    }
    free(copy);
    return rc;
}

/* A log without a snapshot still has every entry, so the replica can start from
 * an empty database. */
static int start_over(struct shard *shard)
{
    char *aside;
    int rc;

    if (asprintf(&aside, "%s.damaged", shard->path) < 0) {
        return -ENOMEM;
    }
    meta_create_remove(aside);
    rc = meta_create_move(shard->path, aside);
    if (rc == 0) {
        log_warn("damaged database moved aside, rebuilding it from the Raft log"
                 " file=%s",
                 aside);
    }
    free(aside);
    return rc;
}

void shard_repair(struct pool_task *task)
{
    struct shard *shard = CONTAINER_OF(task, struct shard, repair_task);
    struct errmsg why = { "" };
    uint64_t n_dropped;
    int rc = refetch(shard, &why);

    if (rc != 0 && rc != -ECANCELED && shard->repair_index == 0) {
        rc = start_over(shard);
    }
    if (rc == 0) {
        log_info("damaged metadata replica replaced shard=%" PRIu32,
                 shard->config.id.shard);
        atomic_store(&shard->is_damaged, false);
    } else if (rc != -ECANCELED &&
               log_limit_allow(&shard->repair_log_limit, COMPLAINT_PERIOD_MS,
                               &n_dropped)) {
        log_error(
            "no intact copy of a damaged metadata replica is available; "
            "keeping its files and retrying. If no other replica is left, "
            "use 'gabion restore' or 'gabion extract' shard=%" PRIu32
            " file=%s error=\"%s\"",
            shard->config.id.shard, shard->path,
            why.text[0] != '\0' ? why.text : err_text(rc));
    }
    atomic_store(&shard->is_repairing, false);
}
