#include "storaged/meta/jobs/reaper.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/feature.h"
#include "common/log.h"
#include "storaged/meta/jobs/dormancy.h"
#include "storaged/meta/jobs/dormant_orphans.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_cut.h"
#include "storaged/meta/session/session_dormancy.h"
#include "storaged/meta/snapshot/rows/history_report.h"

/* Maximum orphans per log entry, because other ops wait for it. */
constexpr unsigned PORTION = 64;
static_assert(PORTION <= DORMANT_ORPHANS_MAX);

/* Entries made in one step. */
constexpr unsigned ENTRIES_MAX = 1024;

/* Time limit for the orphans in one step, so that sessions expire on time. */
constexpr int REAP_MS = 2000;

/* Time limit for the cuts in one step. */
constexpr int CUTS_MS = 500;

/* Time limit for pruning the history in one step. */
constexpr int PRUNE_MS = 500;

/* Time limit for expiring sessions in one step. */
constexpr int EXPIRE_MS = 500;

/* The pause between steps while a writer waits. */
constexpr int URGED_MS = 50;

/* A longer gap between steps means that the process or machine was stopped, or
 * that nothing could be committed, which also blocks heartbeats. */
constexpr int LATE_MS = REAPER_PERIOD_MS + REAP_MS + PRUNE_MS + 2000;

struct reaper {
    struct shard_job job;
    struct dormant_orphans dormant;
    int64_t pause_end_ms; /* only an urged step begins earlier */
    atomic_bool is_urged;
};

static int run_reap(struct shard_job *reaper, Gabion__ReapOrphans *body)
{
    return shard_run_op(reaper->shard, GABION__OP__BODY_REAP_ORPHANS, body);
}

/* Returns whether the session has been closed. */
static bool close_session(struct shard_job *reaper, uint64_t id)
{
    int error;
    int rc = dormancy_submit(reaper->shard, id,
                             GABION__DORMANCY__DORMANCY_UNCHANGED, &error);

    rc = rc < 0 ? rc : -error;
    return rc == 0 || rc == -ESTALE;
}

/* Do not expire sessions whose heartbeats this node could not receive. */
static void pardon_if_late(struct shard_job *reaper)
{
    int64_t late_ms = sessions_detect_stall(reaper->host->sessions, LATE_MS);

    if (late_ms > 0) {
        log_warn("process was stalled, extending session timeouts "
                 "milliseconds=%" PRId64,
                 late_ms);
    }
}

static int begin_grace(void *sessions, uint64_t id, uint64_t next_orphan)
{
    return sessions_begin_grace(sessions, id, next_orphan);
}

/* Learn from the database which sessions are in their grace period. */
static int begin_graces(struct shard_job *reaper)
{
    return SHARD_QUERY(reaper->shard, meta_read_expired, begin_grace,
                       reaper->host->sessions);
}

/* Expire a portion of the sessions, `*ret_n` of them. One that cannot be closed
 * stays marked, and is tried again in the next step. */
static int expire_portion(struct shard_job *reaper, size_t *ret_n)
{
    uint64_t ids[PORTION];
    size_t n = sessions_expired(reaper->host->sessions, ids, PORTION);
    size_t n_closed = 0;
    int rc;

    while (n_closed < n && close_session(reaper, ids[n_closed])) {
        n_closed++;
    }
    rc = begin_graces(reaper);
    for (size_t i = 0; i < n_closed; i++) {
        log_info("session expired session=%" PRIx64, ids[i]);
        sessions_remove(reaper->host->sessions, ids[i]);
    }
    *ret_n = n_closed;
    return rc;
}

/* An evicted mount never returns. */
static void prepare_dormancy(struct shard_job *reaper)
{
    struct cluster_map *map = shard_job_map(reaper);

    if (shard_feature_level(reaper->shard) >= FEATURE_LEVEL_DORMANCY) {
        sessions_enable_dormancy(reaper->host->sessions);
    }
    for (size_t i = 0; i < map->n_evicted; i++) {
        sessions_allow_dormancy(reaper->host->sessions, map->evicted[i], false);
    }
    cluster_map_unref(map);
}

static int expire(struct shard_job *reaper)
{
    int64_t end_ms = clock_mono_ms() + EXPIRE_MS;
    size_t n;
    int rc;

    do {
        rc = expire_portion(reaper, &n);
    } while (rc == 0 && n == PORTION && clock_mono_ms() < end_ms);
    return rc;
}

static int end_graces(struct shard_job *reaper)
{
    Gabion__ReapOrphans body = GABION__REAP_ORPHANS__INIT;
    uint64_t ids[PORTION];
    int rc;

    body.grace_over = ids;
    body.n_grace_over =
        sessions_grace_over(reaper->host->sessions, ids, PORTION);
    if (body.n_grace_over == 0) {
        return 0;
    }
    rc = run_reap(reaper, &body);
    for (size_t i = 0; rc == 0 && i < body.n_grace_over; i++) {
        log_info("grace period of an expired session ended session=%" PRIx64,
                 ids[i]);
        sessions_end_grace(reaper->host->sessions, ids[i]);
    }
    return rc;
}

/* Free the orphans that no session has open, `*ret_n` of them. */
static int reap_portion(struct shard_job *reaper,
                        const struct meta_orphan *orphans,
                        size_t n,
                        size_t *ret_n)
{
    Gabion__ReapOrphans body = GABION__REAP_ORPHANS__INIT;
    struct sessions_orphan candidates[PORTION];
    uint64_t inos[PORTION];

    body.ino = inos;
    for (size_t i = 0; i < n; i++) {
        candidates[i] = (struct sessions_orphan){ .number = orphans[i].number,
                                                  .ino = orphans[i].ino };
    }
    dormant_orphans_find_needed(
        &CONTAINER_OF(reaper, struct reaper, job)->dormant, reaper, candidates,
        n);
    for (size_t i = 0; i < n; i++) {
        if (!candidates[i].is_needed) {
            inos[body.n_ino++] = candidates[i].ino;
        }
    }
    *ret_n = body.n_ino;
    if (body.n_ino == 0) {
        return 0;
    }
    return run_reap(reaper, &body);
}

/* Process all orphans; `*ret_more`: some are left.
 *
 * Each portion is read before the sessions are checked: a session opened after
 * the read cannot have these inodes open. If any were freed, the portion is
 * read again, because one entry frees only part of a file with very many
 * extents. */
static int reap(struct shard_job *reaper, bool *ret_more)
{
    struct meta_orphan orphans[PORTION] = { 0 };
    int64_t end_ms = clock_mono_ms() + REAP_MS;
    uint64_t after = 0;
    size_t n = PORTION;
    size_t n_entries = 0;
    size_t n_freed = 0;
    int rc = 0;

    while (rc == 0 && (n == PORTION || n_freed > 0)) {
        if (n_entries == ENTRIES_MAX || clock_mono_ms() > end_ms ||
            worker_is_stopping(&reaper->worker)) {
            *ret_more = true;
            return 0;
        }
        n_freed = 0;
        rc = SHARD_QUERY(reaper->shard, meta_read_orphans, after, PORTION,
                         orphans, &n);
        if (rc == 0 && n > 0) {
            rc = reap_portion(reaper, orphans, n, &n_freed);
        }
        if (n_freed > 0) {
            n_entries++;
        } else if (n > 0) {
            after = orphans[n - 1].number;
        }
    }
    *ret_more = false;
    return rc;
}

/* Delete the extents in cuts, an entry at a time. A file is passed over if an
 * entry has changed nothing, because it is then locked. */
static int reap_cuts(struct shard_job *reaper)
{
    Gabion__ReapOrphans body = GABION__REAP_ORPHANS__INIT;
    int64_t end_ms = clock_mono_ms() + CUTS_MS;
    uint64_t last_start = 0;
    uint64_t after = 0;
    int rc = 0;

    while (rc == 0 && clock_mono_ms() < end_ms &&
           !worker_is_stopping(&reaper->worker)) {
        uint64_t ino;
        uint64_t start;

        rc =
            SHARD_QUERY(reaper->shard, meta_read_cut_file, after, &ino, &start);
        if (rc == 0 && ino == body.cut_file && start == last_start) {
            after = ino;
        } else if (rc == 0) {
            body.cut_file = ino;
            last_start = start;
            rc = run_reap(reaper, &body);
        }
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Delete the rows that only deleted snapshots have seen. */
static int prune(struct shard_job *reaper)
{
    Gabion__ChangeHistory body = GABION__CHANGE_HISTORY__INIT;
    int64_t end_ms = clock_mono_ms() + PRUNE_MS;
    struct history_summary summary = { 0 };
    int rc = 0;

    body.action = GABION__HISTORY_ACTION__HISTORY_PRUNE;
    while (rc == 0 && clock_mono_ms() < end_ms &&
           !worker_is_stopping(&reaper->worker) &&
           (rc = SHARD_QUERY(reaper->shard, meta_read_history_summary,
                             &summary)) == 0 &&
           summary.is_pruning) {
        rc =
            shard_run_op(reaper->shard, GABION__OP__BODY_CHANGE_HISTORY, &body);
    }
    return rc;
}

static int64_t reaper_step(void *context)
{
    static struct log_limit limit;
    struct reaper *state = context;
    struct shard_job *reaper = &state->job;
    int64_t wait_ms = state->pause_end_ms - clock_mono_ms();
    bool more = false;
    int rc;

    if (!atomic_exchange(&state->is_urged, false) && wait_ms > 0) {
        return wait_ms;
    }
    pardon_if_late(reaper);
    prepare_dormancy(reaper);
    rc = expire(reaper);
    if (rc == 0) {
        rc = end_graces(reaper);
    }
    if (rc == 0) {
        rc = reap(reaper, &more);
    }
    if (rc == 0) {
        rc = reap_cuts(reaper);
    }
    if (rc == 0) {
        rc = prune(reaper);
    }
    shard_job_report(reaper->shard, &limit, "cannot delete unlinked inodes",
                     rc);
    state->pause_end_ms = clock_mono_ms() + REAPER_PERIOD_MS;
    wait_ms = sessions_next_expiry_ms(reaper->host->sessions);
    if (more || wait_ms > REAPER_PERIOD_MS) {
        wait_ms = REAPER_PERIOD_MS;
    }
    return wait_ms;
}

void reaper_urge(struct shard_job *job)
{
    CONTAINER_OF(job, struct reaper, job)->is_urged = true;
    worker_wake(&job->worker);
}

const struct shard_job_type reaper_job = {
    .name = "reaper",
    .size = sizeof(struct reaper),
    .pause_ms = URGED_MS,
    .lead = reaper_step,
};
