#include "storaged/block/service/request_job.h"

#include <errno.h>
#include <stdlib.h>

struct request_job {
    struct pool_job job;         /* first */
    struct rpc_request *request; /* owned */
    void (*serve)(struct rpc_request *request, void *context);
    void *context; /* borrowed */
};

static void run(struct pool_job *pool_job)
{
    struct request_job *job = (struct request_job *)pool_job;

    job->serve(job->request, job->context);
    free(job);
}

bool request_job_submit(struct thread_pool *pool,
                        struct rpc_request *request,
                        void (*serve)(struct rpc_request *request,
                                      void *context),
                        void *context)
{
    struct request_job *job = malloc(sizeof *job);

    if (job == nullptr) {
        rpc_reject(request, -ENOMEM, "out of memory");
        return false;
    }
    *job = (struct request_job){ { .run = run }, request, serve, context };
    thread_pool_submit(pool, &job->job);
    return true;
}
