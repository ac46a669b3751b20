#include "ctl/util/shard_session.h"

#include <errno.h>

#include "common/clock.h"
#include "common/log.h"
#include "ctl/util/shard_call.h"
#include "proto/services.pb-c.h"

int shard_session_submit_all(struct shard_session *session,
                             Gabion__Op **ops,
                             size_t n,
                             Gabion__SubmitReply **ret_reply,
                             struct errmsg *msg)
{
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    struct call_spec spec = {
        .shard = session->shard,
        RPC_CALL(rpc_meta_submit, &request),
    };
    ProtobufCMessage *message = NULL;
    int rc;

    request.is_undo = session->is_undo;
    for (size_t i = 0; i < n; i++) {
        ops[i]->session = session->number;
        ops[i]->sequence = ++session->sequence;
        ops[i]->now_ns = clock_real_ns();
    }
    request.cluster = session->map->id;
    request.shard = session->shard;
    request.op = ops;
    request.n_op = n;
    rc = shard_call(session->rpc, session->map, &spec, &message, msg);
    if (rc != 0) {
        return rc;
    }
    *ret_reply = (Gabion__SubmitReply *)message;
    if ((*ret_reply)->n_result != n) {
        errmsg_set(msg, "cannot %s: %s", session->purpose, err_text(-EPROTO));
        protobuf_c_message_free_unpacked(message, NULL);
        return -EPROTO;
    }
    return 0;
}

int shard_session_submit(struct shard_session *session,
                         Gabion__Op *op,
                         uint64_t *ret_ino,
                         struct errmsg *msg)
{
    Gabion__SubmitReply *reply = NULL;
    int rc = shard_session_submit_all(session, &op, 1, &reply, msg);

    if (rc != 0) {
        return rc;
    }
    rc = -reply->result[0]->error;
    if (rc == 0) {
        *ret_ino = reply->result[0]->ino;
    } else {
        errmsg_set(msg, "cannot %s: %s", session->purpose, err_text(rc));
    }
    gabion__submit_reply__free_unpacked(reply, NULL);
    return rc;
}

int shard_session_open(struct shard_session *session, struct errmsg *msg)
{
    Gabion__OpenSession body;
    Gabion__Op op = GABION__OP__INIT;
    char host[] = "gabion";

    gabion__open_session__init(&body);
    body.host = host;
    op.body_case = GABION__OP__BODY_OPEN_SESSION;
    op.open_session = &body;
    return shard_session_submit(session, &op, &session->number, msg);
}

void shard_session_close(struct shard_session *session)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct errmsg msg;
    uint64_t ino;
    int rc;

    if (session->number == 0) {
        return;
    }
    op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    op.close_session = &body;
    rc = shard_session_submit(session, &op, &ino, &msg);
    if (rc != 0) {
        log_debug("session not closed error=%s", err_text(rc));
    }
}

int shard_session_run(const struct shard_session *settings,
                      Gabion__Op **ops,
                      size_t n,
                      Gabion__SubmitReply **ret_reply,
                      struct errmsg *msg)
{
    struct shard_session first = *settings;
    struct shard_session other = *settings;
    int rc;

    first.shard = 0;
    rc = shard_session_open(&first, msg);
    if (rc == 0 && other.shard != 0) {
        other.number = first.number;
        rc = shard_session_open(&other, msg);
    }
    if (rc == 0) {
        rc = shard_session_submit_all(other.shard != 0 ? &other : &first, ops,
                                      n, ret_reply, msg);
    }
    shard_session_close(&other);
    shard_session_close(&first);
    return rc;
}
