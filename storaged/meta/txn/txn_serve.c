#include "storaged/meta/txn/txn_serve.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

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

    if (request->ops != &job->op) {
        free(request->ops);
    }
    if (request->rc != 0) {
        end(job, request->rc);
        return;
    }
    gabion__txn_reply__init(&reply);
    reply.result = request->results[0];
    reply.n_more = request->n_ops - 1;
    reply.more = request->results + 1;
    job->done(job, &reply);
}

static void submit(struct txn_job *job)
{
    const Gabion__TxnRequest *message = job->message;
    size_t n = 1 + message->n_more;
    Gabion__Op **ops = n > 1 ? calloc(n, sizeof(Gabion__Op *)) : &job->op;

    job->op = message->op;
    if (ops == nullptr) {
        end(job, -ENOMEM);
        return;
    }
    ops[0] = message->op;
    for (size_t i = 1; i < n; i++) {
        ops[i] = message->more[i - 1];
    }
    job->request =
        (struct shard_request){ .ops = ops, .n_ops = n, .done = op_done };
    shard_submit(job->shard, &job->request);
}

static void read_ready(struct shard_read *read, int rc)
{
    struct txn_job *job = CONTAINER_OF(read, struct txn_job, read);
    struct meta_reader *reader;
    Gabion__TxnReply *reply = nullptr;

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
    gabion__txn_reply__free_unpacked(reply, nullptr);
}

/* Whether a read must be linearizable. A move is correct with chunks from any
 * committed state. */
static bool must_be_current(const Gabion__TxnRequest *message)
{
    return message->body_case == GABION__TXN_REQUEST__BODY_PEEK
               ? !message->peek->is_hint
               : message->body_case != GABION__TXN_REQUEST__BODY_SLOT_EXPORT;
}

void txn_serve(struct shard *shard, struct txn_job *job)
{
    job->shard = shard;
    if (job->message->body_case == GABION__TXN_REQUEST__BODY_OP) {
        submit(job);
    } else if (!must_be_current(job->message)) {
        read_ready(&job->read, 0);
    } else {
        assert(job->message->body_case != GABION__TXN_REQUEST__BODY__NOT_SET);
        job->read = (struct shard_read){ .ready = read_ready };
        shard_read(shard, &job->read);
    }
}
