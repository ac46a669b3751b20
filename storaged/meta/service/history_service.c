#include "storaged/meta/service/history_service.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/snapshot/snapshot_rules.h"
#include "cluster/validate/validate.h"
#include "common/container.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/jobs/retention_expiry.h"
#include "storaged/meta/service/meta_service_impl.h"
#include "storaged/meta/shard/meta_reply.h"

/* A request whose ops are in flight. */
struct pending {
    struct shard_request submission;
    struct shard *shard;     /* borrowed */
    struct rpc_request *rpc; /* owned */
    Gabion__Op ops[SNAPSHOT_CHANGES_MAX];
    Gabion__Op *pointers[SNAPSHOT_CHANGES_MAX];
};

static void reply(struct shard *shard, struct rpc_request *rpc, int rc)
{
    meta_reply_result(rpc, shard, rc,
                      rc == -ENOSPC
                          ? "the disks for metadata are full: delete files "
                            "or snapshots, or add space"
                          : nullptr);
}

/* shard_request.done */
static void submitted(struct shard_request *submission)
{
    struct pending *pending =
        CONTAINER_OF(submission, struct pending, submission);
    int rc = submission->rc;

    for (size_t i = 0; rc == 0 && i < submission->n_ops; i++) {
        rc = -submission->results[i]->error;
    }
    reply(pending->shard, pending->rpc, rc);
    free(pending);
}

/* Build the ops, and have them admitted. Errors: -EINVAL; those of
 * meta_admission_take() */
static int prepare(const struct meta_service *service,
                   const Gabion__ChangeHistoryRequest *request,
                   struct pending *pending)
{
    Gabion__SubmitRequest submit =
        SUBMIT_REQUEST(.is_undo = request->is_undo, .op = pending->pointers,
                       .n_op = request->n_change);
    int rc = request->n_change <= SNAPSHOT_CHANGES_MAX ? 0 : -EINVAL;

    for (size_t i = 0; rc == 0 && i < request->n_change; i++) {
        Gabion__Op *op = &pending->ops[i];

        gabion__op__init(op);
        op->body_case = GABION__OP__BODY_CHANGE_HISTORY;
        op->change_history = request->change[i];
        op->change_history->agreed_ms = retention_expiry_now_ms(service->time);
        pending->pointers[i] = op;
        rc = validate_op(op, nullptr);
    }
    pending->submission.ops = pending->pointers;
    pending->submission.n_ops = request->n_change;
    return rc != 0 ? rc : meta_admission_take(service->admission, &submit);
}

void history_service_serve(struct meta_service *service,
                           struct rpc_request *rpc)
{
    const Gabion__ChangeHistoryRequest *request =
        (const Gabion__ChangeHistoryRequest *)rpc_request_message(rpc);
    struct pending *pending = calloc(1, sizeof *pending);
    int rc;

    if (pending == nullptr) {
        reply(service->shard, rpc, -ENOMEM);
        return;
    }
    pending->submission.done = submitted;
    pending->shard = service->shard;
    pending->rpc = rpc;
    rc = serves(service) ? prepare(service, request, pending) : -EREMCHG;
    if (rc == 0 && request->pause != 0) {
        rc = meta_pause_end_with(service->pause, request->pause,
                                 &pending->submission);
    } else if (rc == 0) {
        shard_submit(service->shard, &pending->submission);
    }
    if (rc != 0) {
        reply(service->shard, rpc, rc);
        free(pending);
    }
}
