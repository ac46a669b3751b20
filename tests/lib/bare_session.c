#include "tests/lib/bare_session.h"

#include "common/clock.h"
#include "common/feature.h"

#include "client/meta/session.h"

int bare_session_submit(struct bare_session *session,
                        Gabion__Op *op,
                        uint64_t *ret_ino,
                        struct errmsg *msg)
{
    Gabion__SubmitReply *reply;
    int rc;

    op->session = session->number;
    op->sequence = ++session->sequence;
    op->now_ns = clock_real_ns();
    rc = CALL_SUBMIT(TO_SHARD(session->rpc, session->map, session->shard, msg),
                     &reply, .op = &op, .n_op = 1);
    if (rc == 0) {
        rc = -reply->result[0]->error;
    }
    if (rc == 0) {
        *ret_ino = reply->result[0]->ino;
    }
    gabion__submit_reply__free_unpacked(reply, nullptr);
    return rc;
}

int bare_session_open(struct bare_session *session, struct errmsg *msg)
{
    Gabion__OpenSession body;
    Gabion__Op op;
    char host[] = "gabion";

    gabion__open_session__init(&body);
    body.host = host;
    body.feature_level = FEATURE_LEVEL_MAX;
    op = session_op(&body.base);
    return bare_session_submit(session, &op, &session->number, msg);
}

int bare_session_close(struct bare_session *session)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    Gabion__Op op = session_op(&body.base);
    uint64_t ino;

    return bare_session_submit(session, &op, &ino, nullptr);
}
