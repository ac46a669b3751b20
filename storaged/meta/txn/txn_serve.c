#include "storaged/meta/txn/txn_serve.h"

#include <assert.h>
#include <errno.h>

#include "common/container.h"
#include "storaged/meta/query/meta_read_txn.h"

static void end(struct txn_job *job, int rc)
{
    Gabion__TxnReply reply;

    gabion__txn_reply__init(&reply);
    reply.error = rc == -ECANCELED ? EREMCHG : -rc;
    reply.leader = shard_leader_node(job->shard);
    job->done(job, &reply);
}

static void op_done(struct shard_request *request)
{
    struct txn_job *job = CONTAINER_OF(request, struct txn_job, request);
    Gabion__TxnReply reply;

    if (request->rc != 0) {
        end(job, request->rc);
        return;
    }
    gabion__txn_reply__init(&reply);
    reply.result = request->results[0];
    job->done(job, &reply);
}

static void read_ready(struct shard_read *read, int rc)
{
    struct txn_job *job = CONTAINER_OF(read, struct txn_job, read);
    struct meta_reader *reader;
    Gabion__TxnReply *reply = NULL;

    if (rc == 0) {
        rc = shard_reader_take(job->shard, &reader);
    }
    if (rc == 0) {
        rc = meta_read_txn(reader, job->message, &reply);
        shard_reader_release(job->shard, reader);
    }
    if (rc != 0) {
        end(job, rc);
        return;
    }
    job->done(job, reply);
    gabion__txn_reply__free_unpacked(reply, NULL);
}

void txn_serve(struct shard *shard, struct txn_job *job)
{
    job->shard = shard;
    if (job->message->body_case == GABION__TXN_REQUEST__BODY_OP) {
        job->op = job->message->op;
        job->request = (struct shard_request){ .ops = &job->op,
                                               .n_ops = 1,
                                               .done = op_done };
        shard_submit(shard, &job->request);
    } else {
        assert(job->message->body_case != GABION__TXN_REQUEST__BODY__NOT_SET);
        job->read = (struct shard_read){ .ready = read_ready };
        shard_read(shard, &job->read);
    }
}
