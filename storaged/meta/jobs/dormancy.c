#include "storaged/meta/jobs/dormancy.h"

#include <inttypes.h>

#include "common/clock.h"
#include "storaged/meta/query/meta_read_mounts.h"
#include "storaged/meta/session/session_dormancy.h"

/* The delay after a failure. */
constexpr int RETRY_MS = 250;

int dormancy_submit(struct shard *shard,
                    uint64_t session,
                    Gabion__Dormancy dormancy,
                    int *ret_error)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.expired = true;
    body.dormancy = dormancy;
    op.now_ns = clock_real_ns();
    op.session = session;
    op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    op.close_session = &body;
    return shard_run(shard, &op, ret_error);
}

static void note_dormant(void *sessions, uint64_t id, uint64_t next_orphan)
{
    sessions_note_dormant(sessions, id, next_orphan);
}

/* The reaper logs the end of a session. */
static int make_change(struct shard_job *job, struct sessions_change change)
{
    uint64_t term = job->host->term;
    int error;
    int rc = dormancy_submit(job->shard, change.id, change.dormancy, &error);

    if (rc != 0 || job->host->term != term) {
        return rc; /* a new term loads the sessions from the database */
    }
    if (error == 0 && change.dormancy == GABION__DORMANCY__DORMANCY_BEGINS) {
        log_info("session is dormant session=%" PRIx64, change.id);
        rc = SHARD_QUERY(job->shard, meta_read_dormant_sessions, change.id,
                         note_dormant, job->host->sessions);
    } else if (error == 0 &&
               change.dormancy == GABION__DORMANCY__DORMANCY_ENDS) {
        log_info("session has woken session=%" PRIx64, change.id);
    }
    if (rc == 0) {
        sessions_end_change(job->host->sessions, change, error != 0);
    }
    return rc;
}

static int64_t dormancy_step(void *context)
{
    static struct log_limit limit;
    struct shard_job *job = context;
    struct sessions_change change;
    int rc;

    if (sessions_next_change(job->host->sessions, &change) != 0) {
        return WORKER_NO_TIMER;
    }
    rc = make_change(job, change);
    shard_job_report(job->shard, &limit, "cannot change a dormant session", rc);
    return rc == 0 ? 0 : RETRY_MS;
}

const struct shard_job_type dormancy_job = {
    .name = "dormancy",
    .size = sizeof(struct shard_job),
    .lead = dormancy_step,
};
