#include "storaged/meta/shard/shard_job.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_repair.h"
#include "storaged/meta/shard/meta_reply.h"

constexpr int LOG_PERIOD_MS = 60000;

void shard_job_add(struct shard_job *owner,
                   struct shard_job *job,
                   const struct shard_job_type *type)
{
    struct shard_jobs *jobs = owner->host;

    *job = (struct shard_job){ .host = jobs,
                               .shard = jobs->shard,
                               .type = type,
                               .state = owner,
                               .previous = jobs->last };
    (void)pthread_mutex_init(&job->lock, nullptr);
    jobs->last = job;
}

void *shard_job_new(struct shard_jobs *jobs, const struct shard_job_type *type)
{
    struct shard_job *job;

    assert(type->size >= sizeof *job);
    if (jobs->rc != 0) {
        return nullptr;
    }
    job = calloc(1, type->size);
    if (job == nullptr) {
        jobs->rc = -ENOMEM;
        return nullptr;
    }
    job->host = jobs;
    shard_job_add(job, job, type);
    jobs->rc = type->init != nullptr ? type->init(job) : 0;
    return jobs->rc == 0 ? job : nullptr;
}

void shard_job_redirect(struct shard_job *job)
{
    struct shard_job_request request;

    while (shard_job_take(job, 1, &request) > 0) {
        meta_reply_not_leader(request.rpc, shard_leader_node(job->shard));
    }
}

static int64_t step(void *context)
{
    struct shard_job *job = context;

    if (job->host->term != 0) {
        return job->type->lead(job->state);
    }
    shard_job_redirect(job);
    return job->type->follow != nullptr ? job->type->follow(job->state)
                                        : WORKER_NO_TIMER;
}

int shard_jobs_start(struct shard_jobs *jobs)
{
    int rc = 0;

    assert(jobs->rc == 0);
    for (struct shard_job *job = jobs->last; job != nullptr && rc == 0;
         job = job->previous) {
        rc = (job->type->has_own_thread ? worker_start : worker_start_shared)(
            &job->worker, job->type->name, step, job, job->type->pause_ms);
    }
    return rc;
}

void shard_jobs_stop(struct shard_jobs *jobs)
{
    /* A step may poll the worker of the job whose state it shares. */
    for (struct shard_job *job = jobs->last; job != nullptr;
         job = job->previous) {
        worker_request_stop(&job->worker);
    }
    for (struct shard_job *job = jobs->last; job != nullptr;
         job = job->previous) {
        worker_stop(&job->worker);
        shard_job_redirect(job);
        if (job->type->stop != nullptr) {
            job->type->stop(job->state);
        }
    }
}

void shard_jobs_free(struct shard_jobs *jobs)
{
    while (jobs->last != nullptr) {
        struct shard_job *job = jobs->last;

        assert(job->n_requests == 0);
        jobs->last = job->previous;
        if (job->type->close != nullptr) {
            job->type->close(job->state);
        }
        (void)pthread_mutex_destroy(&job->lock);
        free(job->requests);
        if (job->state == job) {
            free(job);
        }
    }
}

bool shard_job_should_abort(void *state)
{
    const struct shard_job *job = state;

    return worker_is_stopping(&job->worker) || job->host->term == 0;
}

struct cluster_map *shard_job_map(const struct shard_job *job)
{
    return job->host->view->map(job->host->view->context);
}

int shard_job_enqueue(struct shard_job *job, struct rpc_request *rpc)
{
    LOCK_GUARD(&job->lock);
    if (worker_is_stopping(&job->worker)) {
        return -ECANCELED;
    }
    if (job->n_requests == SHARD_JOB_REQUESTS_MAX) {
        return -EAGAIN;
    }
    if (ARRAY_RESERVE(&job->requests, &job->capacity, job->n_requests + 1) !=
        0) {
        return -ENOMEM;
    }
    job->requests[job->n_requests++] =
        (struct shard_job_request){ rpc, clock_mono_ms() };
    worker_wake(&job->worker);
    return 0;
}

size_t shard_job_take(struct shard_job *job,
                      size_t n_max,
                      struct shard_job_request *ret_requests)
{
    LOCK_GUARD(&job->lock);
    size_t n = MIN(n_max, job->n_requests);

    if (n > 0) {
        memcpy(ret_requests, job->requests, n * sizeof *ret_requests);
        job->n_requests -= n;
        memmove(job->requests, job->requests + n,
                job->n_requests * sizeof *ret_requests);
    }
    return n;
}

int shard_job_round_begin(struct shard_job_round *round, struct shard *shard)
{
    int rc;

    *round = (struct shard_job_round){ .shard = shard };
    rc = SHARD_QUERY(shard, meta_read_next_mark, &round->next_mark);
    return rc != 0 ? rc
                   : SHARD_QUERY(shard, meta_read_last_object, INT64_MAX,
                                 &round->last);
}

int shard_job_round_advance(struct shard_job_round *round,
                            const struct object_id *last)
{
    assert(!round->is_over);
    if (last == nullptr || object_id_compare(last, &round->last) > 0) {
        round->is_over = true;
        return 0;
    }
    round->after = *last;
    if (last->session != round->session_last.session) {
        return SHARD_QUERY(round->shard, meta_read_last_object, last->session,
                           &round->session_last);
    }
    if (last->serial > round->session_last.serial) {
        round->after.serial = INT64_MAX;
    }
    return 0;
}

void shard_job_report(struct shard *shard,
                      struct log_limit *limit,
                      const char *failure,
                      int rc)
{
    uint64_t n_dropped;

    if (rc != 0 && !shard_has_stepped_down(rc) &&
        log_limit_allow(limit, LOG_PERIOD_MS, &n_dropped)) {
        log_warn("%s, will retry shard=%" PRIu32 " error=\"%s\"", failure,
                 shard_number(shard), err_text(rc));
    }
}
