/* Submits ops under the session and waits for their results. Each op gets a
 * sequence number, by which the shard recognizes a repeated request. */
#include <assert.h>
#include <errno.h>

#include "cluster/meta/op.h"
#include "common/clock.h"

#include "client/meta/session_impl.h"

/* Polling interval while waiting for room in a sequence window. */
constexpr int ROOM_SLICE_MS = 50;

/* Timeout for closing the session at all shards. */
constexpr int CLOSE_MS = 5000;

/* Timeout of session_set_idle(), whose reply may wait for a lease term. */
constexpr int IDLENESS_MS = 5000;

/* Timeout of session_give_up(). */
constexpr int GIVE_UP_MS = 1000;

/* ---------------------------------------------------------- ops and results */

Gabion__Op session_op(ProtobufCMessage *body)
{
    const ProtobufCFieldDescriptor *field = gabion__op__descriptor.fields;
    Gabion__Op op = GABION__OP__INIT;

    while (field->descriptor != body->descriptor ||
           field->offset != offsetof(Gabion__Op, create)) {
        field++;
        assert(field <
               op.base.descriptor->fields + op.base.descriptor->n_fields);
    }
    op.body_case = (Gabion__Op__BodyCase)field->id;
    op.create = (Gabion__Create *)body; /* the bodies share a union */
    return op;
}

uint64_t session_op_changed_ino(const Gabion__Op *op)
{
    return op_has(op, OP_EDITS) ? op_home(op) : 0;
}

void session_result_clear(struct session_result *result)
{
    gabion__submit_reply__free_unpacked(result->reply, nullptr);
    result->reply = nullptr;
    result->op = nullptr;
}

const Gabion__Attr *session_result_attr(const struct session_result *result,
                                        uint64_t ino)
{
    for (size_t i = 0; result->op != nullptr && i < result->op->n_attr; i++) {
        if (result->op->attr[i]->ino == ino) {
            return result->op->attr[i];
        }
    }
    return nullptr;
}

/* -------------------------------------------------------------- one attempt */

void session_add_abandoned_locked(const struct session_shard *shard,
                                  Gabion__Op *op,
                                  struct given_up *space)
{
    op->n_given_up = shard->window.n_given_up;
    op->given_up = space->sequences;
    memcpy(space->sequences, shard->window.given_up,
           op->n_given_up * sizeof space->sequences[0]);
}

void session_clear_abandoned(Gabion__Op *op)
{
    op->n_given_up = 0;
    op->given_up = nullptr;
}

/* Ops that do not fit in the window are dropped from the submission. */
static void number_ops_locked(struct session *session,
                              struct session_shard *shard,
                              struct meta_submission *submission)
{
    size_t n = 0;

    while (n < submission->n_ops && !sequence_window_is_full(&shard->window)) {
        Gabion__Op *op = submission->ops[n++];

        session_number_op_locked(session, shard, op);
        op->acked = sequence_window_acked(&shard->window);
        op->now_ns = op->now_ns != 0 ? op->now_ns : clock_real_ns();
    }
    submission->n_ops = n;
}

static bool is_commit(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_COMMIT_WRITES;
}

static bool is_giving_up(const Gabion__Op *op)
{
    return is_commit(op) && op->commit_writes->n_file == 0;
}

static bool is_idleness(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_GIVE_LEASES &&
           op->give_leases->idleness != GABION__IDLENESS__IDLENESS_UNCHANGED;
}

/* Assign sequence numbers to the ops. `*ret_attached` is false if the session
 * is not attached to the shard.
 * Errors: -ETIMEDOUT too many ops are in flight, or the session is frozen; -EIO
 * the op is bound to another session */
static int begin_ops(struct session *session,
                     struct meta_submission *submission,
                     int64_t deadline_ms,
                     struct given_up *space,
                     bool *ret_attached)
{
    struct session_shard *shard = &session->shards[submission->shard];
    const Gabion__Op *op = submission->ops[0];
    int rc = 0;

    LOCK_GUARD(&session->lock);
    while (rc == 0 &&
           (session->is_frozen || (shard->number == session->number &&
                                   sequence_window_is_full(&shard->window)))) {
        if (clock_mono_ms() >=
            meta_client_extend_deadline(session->config.meta, deadline_ms)) {
            rc = -ETIMEDOUT;
        } else {
            (void)clock_cond_wait(&session->room, &session->lock,
                                  clock_mono_ms() + ROOM_SLICE_MS);
        }
    }
    if ((is_commit(op) || is_idleness(op)) && op->session != 0 &&
        op->session != session->number) {
        rc = -EIO;
    }
    *ret_attached = shard->number == session->number;
    if (rc == 0 && *ret_attached) {
        number_ops_locked(session, shard, submission);
        session_add_abandoned_locked(shard, submission->ops[0], space);
    }
    return rc;
}

void session_notify_abandoned(struct session *session, uint32_t index, int rc)
{
    bool is_reply = rc == 0 || rc == -ENOSPC || rc == -ENOLCK ||
                    rc == -ESTALE || rc == -EACCES;

    if (!is_reply && session->config.abandoned != nullptr) {
        session->config.abandoned(session->config.context, index);
    }
}

void session_end_op_locked(struct session_shard *shard,
                           const Gabion__Op *op,
                           bool has_result)
{
    if (op->sequence != 0 && op->session == shard->number) {
        (has_result ? sequence_window_end
                    : sequence_window_abandon)(&shard->window, op->sequence);
    }
}

/* `rc`: of meta_client_submit() */
static void end_ops(struct session *session,
                    const struct meta_submission *submission,
                    int rc)
{
    struct session_shard *shard = &session->shards[submission->shard];

    (void)pthread_mutex_lock(&session->lock);
    for (size_t i = 0; i < submission->n_ops; i++) {
        session_end_op_locked(shard, submission->ops[i], rc == 0);
    }
    (void)pthread_cond_broadcast(&session->room);
    (void)pthread_mutex_unlock(&session->lock);
    session_clear_abandoned(submission->ops[0]);
    if (!is_idleness(submission->ops[0]) && !is_giving_up(submission->ops[0])) {
        session_notify_abandoned(session, submission->shard, rc);
    }
}

/* The result is that of the first op. */
static int submit_once(struct session *session,
                       struct meta_submission *submission,
                       struct session_result *ret_result)
{
    int64_t deadline_ms = submission->deadline_ms;
    int64_t room_ms = deadline_ms != 0
                          ? deadline_ms
                          : meta_client_deadline_ms(session->config.meta);
    struct given_up space;
    bool is_attached = false;
    int rc = 0;

    memset(ret_result, 0, sizeof *ret_result);
    while (rc == 0 && !is_attached) {
        rc = session_attach(session, submission->shard, deadline_ms);
        if (rc == 0) {
            rc = begin_ops(session, submission, room_ms, &space, &is_attached);
        }
    }
    if (rc != 0) {
        return rc;
    }
    rc = session->config.is_fenced != nullptr &&
                 session->config.is_fenced(session->config.context,
                                           submission->ops[0])
             ? -EIO
             : session_call(session, submission, &ret_result->reply);
    if (rc == -ENOSPC) {
        rc = lost_reply_recheck_full(session, submission, &ret_result->reply);
    }
    session_record_result(session, submission->ops[0], rc, ret_result->reply);
    end_ops(session, submission, rc);
    if (rc != 0) {
        return rc;
    }
    ret_result->op = ret_result->reply->result[0];
    submission->first_ino = ret_result->op->ino;
    rc = -ret_result->op->error;
    if (rc != 0) {
        session_result_clear(ret_result);
    }
    return rc;
}

/* Submit an op that concerns only the attached session, and is therefore not
 * retried under a new one. */
static int submit_own(struct session *session,
                      uint32_t index,
                      Gabion__Op *op,
                      int64_t deadline_ms)
{
    struct meta_submission submission = {
        .shard = index, .ops = &op, .n_ops = 1, .deadline_ms = deadline_ms
    };
    struct session_result result;
    int rc = submit_once(session, &submission, &result);

    session_result_clear(&result);
    return rc;
}

int session_send_numbered(struct meta_client *meta,
                          uint32_t index,
                          Gabion__Op *op,
                          int64_t deadline_ms,
                          struct session_result *ret_result)
{
    struct meta_submission submission = {
        .shard = index, .ops = &op, .n_ops = 1, .deadline_ms = deadline_ms
    };
    int rc;

    assert(op->sequence != 0);
    op->now_ns = clock_real_ns();
    ret_result->reply = nullptr;
    rc = meta_client_submit(meta, &submission, &ret_result->reply);
    ret_result->op = rc == 0 ? ret_result->reply->result[0] : nullptr;
    return rc;
}

/* --------------------------------------------------------------- submitting */

/* Retries under a new session if the shard has expired this one. A commit is
 * not retried, because its caller must decide whether the data is still
 * valid. */
int session_submit_ops(struct session *session,
                       struct meta_submission *submission,
                       struct session_result *ret_result)
{
    const Gabion__Op *op = submission->ops[0];
    int rc = submit_once(session, submission, ret_result);

    if (rc != -ESTALE) {
        return rc;
    }
    rc = session_replace_if_lost(session, submission->shard, op->session,
                                 submission->deadline_ms);
    if (rc == -EEXIST) {
        return -ESTALE; /* the op's target is stale, not the session */
    }
    if (rc != 0 || submission->attempts > 1 || is_commit(op)) {
        return -EIO;
    }
    rc = submit_once(session, submission, ret_result);
    return rc == -ESTALE ? -EIO : rc;
}

int session_submit_to(struct session *session,
                      uint32_t index,
                      Gabion__Op *op,
                      int64_t deadline_ms,
                      struct session_result *ret_result)
{
    struct meta_submission submission = {
        .shard = index, .ops = &op, .n_ops = 1, .deadline_ms = deadline_ms
    };

    return session_submit_ops(session, &submission, ret_result);
}

int session_set_idle(struct session *session,
                     uint32_t shard,
                     uint64_t number,
                     bool is_idle)
{
    Gabion__GiveLeases body = GABION__GIVE_LEASES__INIT;
    Gabion__Op op = session_op(&body.base);
    uint64_t current;

    if (!session_is_attached(session, shard, &current) || current != number) {
        return -EIO;
    }
    body.idleness = is_idle ? GABION__IDLENESS__IDLENESS_BEGINS
                            : GABION__IDLENESS__IDLENESS_ENDS;
    op.session = number;
    return submit_own(session, shard, &op, clock_mono_ms() + IDLENESS_MS);
}

/* As a granted op, it passes a full shard, and is no step of the call that
 * happens to send it. */
int session_give_up(struct session *session,
                    uint32_t shard,
                    Gabion__CommitWrites *body)
{
    Gabion__Op op = session_op(&body->base);

    assert(body->n_file == 0 && body->n_object > 0);
    op.is_granted = true;
    return submit_own(session, shard, &op, clock_mono_ms() + GIVE_UP_MS);
}

/* Whether the deferred ops before this op can be flushed with their data.
 * Callers that change extents have flushed already, and hold a lock that
 * flushing needs. */
static bool needs_flush(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_SET_ATTR
               ? (op->set_attr->valid & SET_ATTR_SIZE) == 0
               : op->body_case != GABION__OP__BODY_ALLOCATE &&
                     op->body_case != GABION__OP__BODY_CLONE &&
                     op->body_case != GABION__OP__BODY_LEND_OBJECTS;
}

int session_submit_batch(struct session *session,
                         uint64_t ino,
                         Gabion__Op *ops,
                         size_t n,
                         struct session_result *ret_result)
{
    Gabion__Op *list[SESSION_MESSAGE_OPS] = { ops };
    struct meta_submission submission = {
        .ops = list,
        .n_ops = n < SESSION_MESSAGE_OPS ? n : SESSION_MESSAGE_OPS,
        .deadline_ms = meta_client_deadline_ms(session->config.meta),
    };
    int rc = session_flush_inode(session, ino, needs_flush(ops),
                                 submission.deadline_ms);

    for (size_t i = 1; i < submission.n_ops; i++) {
        list[i] = &ops[i];
    }
    memset(ret_result, 0, sizeof *ret_result);
    return rc != 0
               ? rc
               : session_submit_routed(session, ino, &submission, ret_result);
}

int session_submit(struct session *session,
                   uint64_t ino,
                   Gabion__Op *op,
                   struct session_result *ret_result)
{
    int rc = session_submit_batch(session, ino, op, 1, ret_result);

    return rc == -EIO && op->session != 0 &&
                   !session_is_current(session, op->session)
               ? lost_reply_resolve(session, ino, op, ret_result)
               : rc;
}

/* Close at the numbering shard last, so that it knows the session for as long
 * as any other shard may. */
int session_close_at_shards(struct session *session)
{
    int64_t deadline_ms = clock_mono_ms() + CLOSE_MS;
    int first_rc = 0;

    for (uint32_t i = (uint32_t)session->n_shards; i-- > 0;) {
        Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
        Gabion__Op op = session_op(&body.base);
        uint64_t number;
        int rc = 0;

        if (session_is_attached(session, i, &number)) {
            rc = clock_mono_ms() < deadline_ms
                     ? submit_own(session, i, &op, deadline_ms)
                     : -ETIMEDOUT;
        }
        first_rc = first_rc != 0 ? first_rc : rc;
    }
    return first_rc;
}
