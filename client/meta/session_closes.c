#include "client/meta/session_closes.h"

#include <errno.h>

#include "common/clock.h"

#include "client/meta/session_impl.h"
#include "client/meta/session_order.h"

int session_note_closes(struct session *session, uint64_t *inos, size_t n)
{
    const uint32_t shard = meta_client_shard(session->config.meta, inos[0]);
    Gabion__NoteCloses body = GABION__NOTE_CLOSES__INIT;
    Gabion__Op op = session_op(&body.base);
    Gabion__Op *first = &op;
    struct meta_submission submission = {
        .ops = &first,
        .n_ops = 1,
        .deadline_ms = clock_mono_ms() + SESSION_UNREACHABLE_MS,
    };
    struct session_result result = { nullptr, nullptr };
    int rc;

    if (session_order_reach(session, shard) != SESSION_REACHES &&
        !session_is_evicted(session)) {
        return -EHOSTUNREACH;
    }
    body.ino = inos;
    body.n_ino = n;
    rc = session_flush_inode(session, inos[0], true, submission.deadline_ms);
    if (rc == 0) {
        rc = session_submit_routed(session, inos[0], &submission, &result);
    }
    if (rc == -EIO && op.session != 0 &&
        !session_is_current(session, op.session)) {
        rc = session_submit_routed(session, inos[0], &submission, &result);
    }
    session_result_clear(&result);
    return rc;
}
