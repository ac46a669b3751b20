/* Following slots to other shards.
 *
 * A shard refuses an op with ERR_SLOT_MOVED if it no longer serves one of the
 * op's inodes. That result is final and the op has had no effect, so it is
 * submitted as a new op once the map names the new shard. An op without a
 * result is only ever retried at the shard to which it was first sent.
 *
 * A shard recalls all exclusive leases before it hands slots over, and grants
 * none to a mount that has not seen the move. Deferred ops therefore meet a
 * move only when they are replayed after a lost session. */

#include "cluster/meta/op.h"
#include "common/clock.h"

#include "client/meta/session_impl.h"

constexpr int ATTACH_MS = 1000;

/* The result of an op that ERR_SLOT_MOVED has ended, or -ERR_SLOT_MOVED if it
 * is to be sent to the new shard. Some ops were made for the old one. */
static int result_after_move(const Gabion__Op *op)
{
    int error = op_replay(op).moved_error;

    return error != 0 ? -error : -ERR_SLOT_MOVED;
}

int session_submit_routed(struct session *session,
                          uint64_t ino,
                          struct meta_submission *submission,
                          struct session_result *ret_result)
{
    struct meta_client *meta = session->config.meta;

    for (;;) {
        uint64_t version = meta_client_slots_version(meta);
        int rc;

        submission->shard = meta_client_shard(meta, ino);
        rc = session_submit_ops(session, submission, ret_result);
        rc = rc == -ERR_SLOT_MOVED ? result_after_move(submission->ops[0]) : rc;
        if (rc != -ERR_SLOT_MOVED) {
            return rc;
        }
        rc = meta_client_await_slots(meta, version, submission->deadline_ms);
        if (rc != 0) {
            return rc;
        }
    }
}

void session_resubmit(struct session *session,
                      const struct deferred *deferred,
                      Gabion__OpResult *ret_result)
{
    Gabion__Op op = *deferred->op;
    Gabion__Op *first = &op;
    struct meta_submission submission = {
        .ops = &first,
        .n_ops = 1,
        .deadline_ms = meta_client_deadline_ms(session->config.meta),
    };
    struct session_result result;
    int rc;

    op.session = 0;
    op.depends_on = 0;
    if (op.body_case == GABION__OP__BODY_CREATE) {
        op.cross_shard = nullptr; /* it may need a plan by now */
    }
    rc =
        session_submit_routed(session, deferred->inos[0], &submission, &result);
    ret_result->error = -rc;
    ret_result->ino = submission.first_ino;
    session_result_clear(&result);
}

/* The target of a move adopts the sessions of the source, and expires those
 * that do not attach. After several moves at once the sources are unknown. */
void session_follow_slots(struct session *session)
{
    const struct meta_client *meta = session->config.meta;
    uint64_t version = meta_client_slots_version(meta);
    uint16_t shards[METADATA_SLOTS];
    bool is_one_move;

    if (version == session->followed_version) {
        return;
    }
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        shards[slot] = (uint16_t)meta_client_slot_shard(meta, slot);
    }
    is_one_move =
        meta_client_slots_version(meta) == session->followed_version + 1;
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        uint32_t from = session->followed[slot];
        uint32_t to = shards[slot];

        if (from != to && (!is_one_move || session->shards[from].number != 0) &&
            session->shards[to].number == 0 &&
            session_attach(session, to, clock_mono_ms() + ATTACH_MS) != 0) {
            return; /* until the next call */
        }
    }
    LOCK_GUARD(&session->lock);
    memcpy(session->followed, shards, sizeof shards);
    session->followed_version = version;
}
