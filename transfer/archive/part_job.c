#include "transfer/archive/part_job.h"

#include <assert.h>

static void *run_job(void *context)
{
    struct part_job *job = context;

    job->rc = job->run(job->context, &job->msg);
    return nullptr;
}

void part_job_start(struct part_job *job)
{
    assert(!job->has_thread);
    job->has_thread = pthread_create(&job->thread, nullptr, run_job, job) == 0;
    if (!job->has_thread) {
        (void)run_job(job);
    }
}

int part_job_wait(struct part_job *job, struct errmsg *msg)
{
    if (job->has_thread) {
        (void)pthread_join(job->thread, nullptr);
        job->has_thread = false;
    }
    if (job->rc != 0) {
        errmsg_set(msg, "%s",
                   *job->msg.text != '\0' ? job->msg.text : err_text(job->rc));
    }
    return job->rc;
}
