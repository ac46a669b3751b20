/* W2 needs every earlier promise to have its result before a change destroys
 * data. Within a shard's queue, each op depends on the one before it
 * (session_defer.c). No other shard has promises meanwhile (session_order.h).
 */
#include "client/meta/session_promise.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/ledger/ledger_journal.h"
#include "client/meta/session_impl.h"
#include "client/meta/session_journal.h"
#include "client/meta/unsaved.h"

/* ------------------------------------------------------------------ grants */

/* The pauses of the mount that one submission outlasts. */
constexpr unsigned WAKES_MAX = 8;

/* A shard refuses the ops of a dormant session as it does those of an expired
 * one. The refused attempt has had no effect, so it does not count. */
static int submit_awake(struct session *session,
                        struct meta_submission *submission,
                        Gabion__SubmitReply **ret_reply)
{
    const Gabion__Op *op = submission->ops[0];
    bool may_wake = session->config.may_be_dormant &&
                    op->body_case != GABION__OP__BODY_CLOSE_SESSION;
    int rc = meta_client_submit(session->config.meta, submission, ret_reply);

    for (unsigned i = 0; may_wake && rc == -ESTALE && i < WAKES_MAX; i++) {
        unsigned n_earlier = submission->attempts - 1;

        rc = session_confirm(session, submission->shard, op->session,
                             submission->deadline_ms);
        if (rc != 0) {
            return rc;
        }
        rc = meta_client_submit(session->config.meta, submission, ret_reply);
        submission->attempts += n_earlier;
    }
    return rc;
}

int session_call(struct session *session,
                 struct meta_submission *submission,
                 Gabion__SubmitReply **ret_reply)
{
    int rc;

    if (session_replay_error(session) != 0 &&
        submission->ops[0]->body_case != GABION__OP__BODY_CLOSE_SESSION) {
        return -EIO; /* H9 */
    }
    submission->wants_grant = session->config.wants_grants;
    rc = submit_awake(session, submission, ret_reply);
    if (rc == 0 || rc == -ENOSPC) {
        struct session_shard *shard = &session->shards[submission->shard];

        LOCK_GUARD(&session->lock);
        shard->grant = rc == 0 ? (*ret_reply)->grant : 0;
        if (rc == 0) {
            session_note_feed_locked(session, shard, (*ret_reply)->has_feed);
        }
    }
    return rc;
}

/* Shards share the nodes' disks, so the promises to all shards count against
 * each grant. Only shard 0 divides the space among all mounts. */
static bool is_granted_locked(const struct session *session,
                              const struct session_shard *shard,
                              uint64_t size)
{
    uint64_t overall = session->shards[0].grant;

    return size == 0 ||
           session->promised + size <=
               (overall > 0 ? MIN(overall, shard->grant) : shard->grant);
}

static bool is_protecting_locked(const struct session *session)
{
    return session->protect_left_ms > 0;
}

static bool promise_locked(struct session *session,
                           struct session_shard *shard,
                           uint64_t size,
                           bool destroys)
{
    if (!is_granted_locked(session, shard, size) ||
        session_queue_is_stuck_locked(shard) ||
        (destroys && is_protecting_locked(session)) ||
        !ledger_may_promise(session->ledger)) {
        return false;
    }
    shard->promised += size;
    session->promised += size;
    return true;
}

bool session_promise(struct session *session,
                     uint32_t shard,
                     uint64_t size,
                     bool destroys)
{
    LOCK_GUARD(&session->lock);
    return promise_locked(session, &session->shards[shard], size, destroys);
}

void session_promise_end_locked(struct session *session,
                                struct session_shard *shard,
                                uint64_t size)
{
    assert(size <= shard->promised && shard->promised <= session->promised);
    shard->promised -= size;
    session->promised -= size;
}

void session_promise_end(struct session *session, uint32_t shard, uint64_t size)
{
    LOCK_GUARD(&session->lock);
    session_promise_end_locked(session, &session->shards[shard], size);
}

bool session_has_promises(struct session *session, uint32_t shard)
{
    return session->shards[shard].promised > 0;
}

/* --------------------------------------------------------------------- ops */

uint64_t session_op_victim(const Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_RENAME) {
        return op->rename->replaces;
    }
    return op->body_case == GABION__OP__BODY_UNLINK ? op->unlink->ino : 0;
}

/* Whether data may be lost with the op. */
static bool holds_data(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_CREATE ||
           op->body_case == GABION__OP__BODY_LINK ||
           op->body_case == GABION__OP__BODY_COMMIT_WRITES;
}

bool session_promise_op_locked(struct session *session,
                               struct session_shard *shard,
                               struct deferred *deferred)
{
    Gabion__Op *op = deferred->op;

    /* With snapshots every op adds rows, which only the queue's length limits.
     */
    if (shard->grant == 0) {
        return false;
    }
    op->is_granted = true;
    deferred->promised =
        holds_data(op) || op->body_case == GABION__OP__BODY_SET_XATTR
            ? SESSION_PROMISE_BYTES + deferred->size
            : 0;
    return promise_locked(session, shard, deferred->promised,
                          session_op_victim(op) != 0);
}

/* ---------------------------------------------------------------- refusals */

void session_cancel_removals_locked(struct session *session, uint64_t position)
{
    for (size_t i = 0; i < session->n_shards; i++) {
        for (struct deferred *later =
                 TAILQ_LAST(&session->shards[i].queue, deferred_queue);
             later != nullptr && later->order > position;
             later = TAILQ_PREV(later, deferred_queue, link)) {
            if (!later->is_cancelled && session_op_victim(later->op) != 0) {
                later->is_cancelled = true;
                session_record_op_locked(session, later);
            }
        }
    }
}

static void protect_locked(struct session *session, int rc, bool is_lost)
{
    session->n_data_losses += is_lost;
    session->protect_rc = rc == -ENOSPC ? rc : -EIO;
    session->protect_left_ms = SESSION_PROTECT_MS;
    session->protect_counted_ms = clock_mono_ms();
    session_record_locked(session);
}

static bool misses_a_shard_locked(const struct session *session)
{
    for (uint32_t i = 0; i < session->n_shards; i++) {
        if (session->shards[i].number != 0 &&
            session->shards[i].beats.are_missed) {
            return true;
        }
    }
    return false;
}

/* The period is for programs to reach the removal of their source, so the time
 * in which they wait for a shard or for a paused mount does not count. */
int64_t session_count_protection_locked(struct session *session)
{
    const int64_t now_ms = clock_mono_ms();
    const int64_t passed_ms =
        MIN(now_ms - session->protect_counted_ms, SESSION_SLOW_MS);

    assert(passed_ms >= 0);
    session->protect_counted_ms = now_ms;
    if (!is_protecting_locked(session) || session->is_frozen ||
        misses_a_shard_locked(session)) {
        return INT64_MAX;
    }
    session->protect_left_ms -=
        (uint32_t)MIN(passed_ms, session->protect_left_ms);
    session_record_locked(session);
    return is_protecting_locked(session) ? session->protect_left_ms : INT64_MAX;
}

void session_op_refused_locked(struct session *session,
                               const struct deferred *deferred,
                               int rc)
{
    session->n_lost++;
    for (size_t i = 0; i < SESSION_OP_INODES_MAX; i++) {
        unsaved_note_loss(session->config.unsaved, deferred->inos[i]);
    }
    if (deferred->op->is_late &&
        !session_conflict_loses_data_locked(deferred)) {
        return;
    }
    if (!deferred->is_cancelled) {
        session_cancel_removals_locked(session, deferred->order);
    }
    if (holds_data(deferred->op)) {
        protect_locked(session, rc, true);
    }
}

void session_promise_broken(struct session *session,
                            uint64_t position,
                            int rc,
                            bool is_lost)
{
    LOCK_GUARD(&session->lock);
    session->n_lost += is_lost;
    session_cancel_removals_locked(session, position);
    protect_locked(session, rc, is_lost);
}

uint64_t session_n_data_losses(struct session *session)
{
    return session->n_data_losses;
}

int session_check_destroy(struct session *session)
{
    LOCK_GUARD(&session->lock);
    return is_protecting_locked(session) ? session->protect_rc : 0;
}
