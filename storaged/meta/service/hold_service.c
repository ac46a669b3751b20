#include "storaged/meta/service/hold_service.h"

#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/container.h"
#include "proto/hold_client.h"
#include "storaged/meta/db/meta_migrate.h"
#include "storaged/meta/shard/meta_reply.h"

/* A request whose op is in flight. */
struct pending {
    struct shard_request submission;
    struct shard *shard;     /* borrowed */
    struct rpc_request *rpc; /* owned */
};

static void reply(struct shard *shard, struct rpc_request *rpc, int rc)
{
    const ProtobufCMessageDescriptor *type = &gabion__hold_reply__descriptor;

    if (rc == -EREMCHG || rc == -ECANCELED) {
        meta_reply_not_leader(rpc, type, shard_leader_node(shard));
    } else {
        meta_reply_error(rpc, type, -rc, NULL);
    }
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

/* Errors: -EINVAL; -EOPNOTSUPP the shard has not migrated; -EREMCHG */
static int check(struct shard *shard, const Gabion__ChangeHold *change)
{
    const struct meta_db *db;
    struct raft_view view;
    int rc;

    if (change == NULL || change->action < GABION__HOLD_ACTION__HOLD_OPEN ||
        change->action > GABION__HOLD_ACTION__HOLD_END_ALL ||
        change->ms > (uint64_t)HOLD_S_MAX * 1000) {
        return -EINVAL;
    }
    db = shard_view(shard, &view) == 0 && view.is_leader ? shard_hold(shard)
                                                         : NULL;
    if (db == NULL) {
        return -EREMCHG;
    }
    rc = meta_db_feature_level(db) >= FEATURE_LEVEL_HOLDS ? 0 : -EOPNOTSUPP;
    shard_release(shard);
    return rc;
}

void hold_service_serve(struct shard *shard, struct rpc_request *rpc)
{
    const Gabion__HoldRequest *request =
        (const Gabion__HoldRequest *)rpc_request_message(rpc);
    int rc = check(shard, request->change);
    struct pending *pending = rc == 0 ? malloc(sizeof *pending) : NULL;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Op *ops = &op;

    if (pending == NULL) {
        reply(shard, rpc, rc != 0 ? rc : -ENOMEM);
        return;
    }
    op.now_ns = clock_real_ns();
    op.body_case = GABION__OP__BODY_CHANGE_HOLD;
    op.change_hold = request->change;
    *pending = (struct pending){
        .submission = { .ops = &ops, .n_ops = 1, .done = submitted },
        .shard = shard,
        .rpc = rpc,
    };
    shard_submit(shard, &pending->submission);
}
