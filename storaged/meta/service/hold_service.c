#include "storaged/meta/service/hold_service.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/calls/hold_client.h"
#include "cluster/meta/trash_key.h"
#include "common/clock.h"
#include "common/container.h"
#include "storaged/meta/shard/meta_reply.h"

/* A request whose op is in flight. */
struct pending {
    struct shard_request submission;
    struct shard *shard;     /* borrowed */
    struct rpc_request *rpc; /* owned */
};

static void reply(struct shard *shard, struct rpc_request *rpc, int rc)
{
    /* After a redirection the caller repeats the request. */
    meta_reply_result(rpc, shard, rc == -EINPROGRESS ? -EREMCHG : rc, nullptr);
}

/* shard_request.done */
static void submitted(struct shard_request *submission)
{
    struct pending *pending =
        CONTAINER_OF(submission, struct pending, submission);

    reply(pending->shard, pending->rpc,
          submission->rc != 0 ? submission->rc
                              : -submission->results[0]->error);
    free(pending);
}

static void submit(struct shard *shard, struct rpc_request *rpc, Gabion__Op *op)
{
    struct pending *pending = malloc(sizeof *pending);

    if (pending == nullptr) {
        reply(shard, rpc, -ENOMEM);
        return;
    }
    op->now_ns = clock_real_ns();
    *pending = (struct pending){
        .submission = { .ops = &op, .n_ops = 1, .done = submitted },
        .shard = shard,
        .rpc = rpc,
    };
    shard_submit(shard, &pending->submission);
}

void hold_service_serve(struct shard *shard, struct rpc_request *rpc)
{
    Gabion__ChangeHold *change =
        ((const Gabion__HoldRequest *)rpc_request_message(rpc))->change;
    Gabion__Op op = GABION__OP__INIT;

    if (change == nullptr || change->action < GABION__HOLD_ACTION__HOLD_OPEN ||
        change->action > GABION__HOLD_ACTION__HOLD_END_ALL ||
        change->ms > (uint64_t)HOLD_S_MAX * 1000) {
        reply(shard, rpc, -EINVAL);
        return;
    }
    op.body_case = GABION__OP__BODY_CHANGE_HOLD;
    op.change_hold = change;
    submit(shard, rpc, &op);
}

void hold_service_serve_trash(struct shard *shard, struct rpc_request *rpc)
{
    Gabion__ChangeTrash *change =
        ((const Gabion__TrashRequest *)rpc_request_message(rpc))->change;
    Gabion__Op op = GABION__OP__INIT;
    bool is_valid = change != nullptr && change->n_entry <= TRASH_PAGE_MAX;

    for (size_t i = 0; is_valid && i < change->n_entry; i++) {
        is_valid = change->entry[i]->until_ms >= 0 &&
                   trash_key_is_valid(&change->entry[i]->key);
    }
    if (!is_valid) {
        reply(shard, rpc, -EINVAL);
        return;
    }
    op.body_case = GABION__OP__BODY_CHANGE_TRASH;
    op.change_trash = change;
    submit(shard, rpc, &op);
}
