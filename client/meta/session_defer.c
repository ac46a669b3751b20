/* Sending deferred ops: those that have returned success to applications but
 * have not reached their shard. session_defer() has put each into its shard's
 * queue, oldest first. From there an op takes this path:
 *
 * 1. session_flush() reaches flush_queue(), whose thread becomes the queue's
 *    only sender. A commit of data joins the queue there, so the shard applies
 *    everything in call order (session_submit_writes()).
 * 2. send_first() calls send_front() for one message after another.
 * 3. begin_ops() gives the op a sequence number, and makes it depend on the op
 *    before it. Nothing is thus applied after a failure until the mount has
 *    seen it.
 * 4. take_results() reads the reply, and complete_first() ends the promise.
 *
 * This can go wrong:
 *
 * - No reply arrives. The ops stay queued with their sequence numbers, so they
 *   are applied once. The mount makes no promise for the shard until a send
 *   succeeds. A commit leaves the queue, and is in doubt.
 * - The shard refuses one op. complete_first() reports the loss, and cancels
 *   what would destroy data (W2). take_back() lets the rest go as new ops.
 * - The shard rejects the whole message, as when it is full. send_one() sends
 *   the first op alone, which is lost only if it is rejected again.
 * - The session has expired. session_take_over_lost() finds out which ops were
 *   applied, and makes the others late ops of the new session (W3). A commit
 *   fails instead, and its flush restarts.
 * - The op's slot has moved, or another client has taken the name of a late op.
 *   take_reply() has it sent to the new shard, or under a conflict name.
 * - A replay of the mount's journal has applied the op already. It counts as
 *   applied (H8).
 * - A rename arrives before the data that it awaits, whose commit has failed or
 *   was withdrawn. The shard refuses it, and it stays first in the queue until
 *   the file's next flush puts a commit before it. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/meta/session_impl.h"
#include "client/meta/session_journal.h"

/* Bytes of ops after which no more are added to a message. */
constexpr size_t MESSAGE_BYTES = (size_t)2 << 20;

/* Far nodes get longer runs of unlinks. Other calls need room in the window. */
constexpr unsigned UNLINKS_MAX = SEQUENCE_WINDOW_SIZE - 16;

/* Sending has stopped at a rename that awaits the commit of its file. */
constexpr int ERR_AWAITS_DATA = EINPROGRESS;

/* Interval at which a waiting thread checks for an interruption. */
constexpr int SLICE_MS = 50;

/* ----------------------------------------------------------------- sending */

/* Become the only thread that sends the shard's deferred ops. A signal does not
 * interrupt a short wait.
 * Errors: -ETIMEDOUT, -EINTR another thread is still sending */
static int begin_sending_locked(struct session *session,
                                struct session_shard *shard,
                                int64_t deadline_ms)
{
    int64_t since_ms = clock_mono_ms();

    while (shard->is_sending) {
        int64_t now_ms = clock_mono_ms();

        if (now_ms >= deadline_ms) {
            return -ETIMEDOUT;
        }
        if (now_ms - since_ms > SESSION_SLOW_MS &&
            meta_client_is_interrupted(session->config.meta)) {
            return -EINTR;
        }
        (void)clock_cond_wait(&session->room, &session->lock,
                              now_ms + SLICE_MS);
    }
    assert(TAILQ_EMPTY(&shard->queue) == (shard->n_deferred == 0));
    shard->is_sending = true;
    shard->sending_since_ms = clock_mono_ms();
    return 0;
}

/* Complete the first op of the queue, which has its reply or will never get
 * one. */
static void complete_first(struct session *session,
                           struct session_shard *shard,
                           int rc)
{
    struct deferred *first = TAILQ_FIRST(&shard->queue);

    (void)pthread_mutex_lock(&session->lock);
    assert(shard->is_sending && first != nullptr);
    if (rc != 0 && first->result == nullptr) {
        session_op_refused_locked(session, first, rc);
    }
    shard->sending_since_ms = clock_mono_ms(); /* sending makes progress */
    session_queue_take_locked(session, shard);
    session_end_op_locked(shard, first->op, rc == 0);
    (void)pthread_cond_broadcast(&session->room);
    (void)pthread_mutex_unlock(&session->lock);
    if (first->result != nullptr) {
        assert(!first->is_done);
        first->rc = rc;
        first->is_done = true;
        return;
    }
    if (rc != 0) {
        session->config.refused(session->config.context, first->op, rc);
    }
    if (session->config.arrived != nullptr) {
        session->config.arrived(session->config.context, first->inos,
                                SESSION_OP_INODES_MAX);
    }
    session_deferred_free(first);
}

/* Whether the op's session is attached to the shard. */
static bool is_known_locked(const struct session *session,
                            const struct session_shard *shard,
                            const struct deferred *deferred)
{
    return shard->number == session->number &&
           deferred->number == session->number;
}

/* The kernel refers to the victim during every unlink, and usually forgets it
 * right afterwards. The shard can then free it without making it an orphan. */
static void update_held_open(const struct session *session, Gabion__Op *op)
{
    if (session_op_victim(op) != 0 && op->held_open &&
        session->config.is_referenced != nullptr) {
        op->held_open = session->config.is_referenced(session->config.context,
                                                      session_op_victim(op));
    }
}

/* Whether the op must not be sent. */
static bool is_cancelled_locked(const struct session *session,
                                const struct deferred *deferred)
{
    return deferred->is_cancelled || deferred->past == PAST_APPLIED ||
           deferred->past == PAST_FORGOTTEN ||
           (deferred->result != nullptr &&
            session->n_data_losses > deferred->losses_max);
}

/* Assign a sequence number to the op, unless it has one. Returns false if its
 * session is detached or replaced, or if the window is full and `may_wait` is
 * false. */
static bool begin_one_locked(struct session *session,
                             struct session_shard *shard,
                             struct deferred *deferred,
                             bool may_wait)
{
    Gabion__Op *op = deferred->op;

    assert(shard->is_sending);
    while (op->sequence == 0 && is_known_locked(session, shard, deferred) &&
           sequence_window_is_full(&shard->window)) {
        if (!may_wait) {
            return false;
        }
        (void)pthread_cond_wait(&session->room, &session->lock);
    }
    if (!is_known_locked(session, shard, deferred)) {
        return false;
    }
    assert(deferred->past == PAST_NONE || op->is_late); /* W3 */
    if (op->sequence == 0) {
        update_held_open(session, op);
        session_number_op_locked(session, shard, op);
        session_record_op_locked(session, deferred);
    }
    return true;
}

/* Make a message of the first ops of the queue, at most `limit`, and number
 * them. Returns how many, or 0 if the session is no longer attached or the
 * first is cancelled. Ops that were sent before come first, and may need a
 * reply before the window has room for more. */
static size_t begin_ops(struct session *session,
                        struct session_shard *shard,
                        size_t limit,
                        Gabion__Op *ops[UNLINKS_MAX],
                        struct given_up *space)
{
    bool is_long =
        meta_client_round_trip_ms(session->config.meta) >= META_FAR_MS;
    size_t size = 0;
    size_t n = 0;
    LOCK_GUARD(&session->lock);
    struct deferred *next = TAILQ_FIRST(&shard->queue);

    assert(limit > 0 && limit <= shard->n_deferred);
    while (n < MIN(limit, is_long ? UNLINKS_MAX : SESSION_MESSAGE_OPS) &&
           size < MESSAGE_BYTES && !is_cancelled_locked(session, next) &&
           begin_one_locked(session, shard, next, n == 0)) {
        next->op->acked = sequence_window_acked(&shard->window);
        next->op->depends_on = n > 0 ? ops[n - 1]->sequence : 0;
        is_long = is_long && next->op->body_case == GABION__OP__BODY_UNLINK &&
                  next->op->cross_shard == nullptr;
        ops[n++] = next->op;
        size += next->size;
        next = TAILQ_NEXT(next, link);
    }
    if (n > 0) {
        session_add_abandoned_locked(shard, ops[0], space);
    }
    return n;
}

/* The number of results before the first failure. */
static size_t count_applied(const Gabion__SubmitReply *reply)
{
    size_t n = 0;

    while (n < reply->n_result && reply->result[n]->error == 0) {
        n++;
    }
    return n;
}

/* The queued ops that were sent depend on one that has failed, so none has been
 * applied. Give up their sequence numbers, so that they are sent as new ops. */
static void take_back(struct session *session, struct session_shard *shard)
{
    LOCK_GUARD(&session->lock);
    assert(shard->is_sending);
    for (struct deferred *next = TAILQ_FIRST(&shard->queue);
         next != nullptr && next->op->sequence != 0;
         next = TAILQ_NEXT(next, link)) {
        session_end_op_locked(shard, next->op, false);
        next->op->sequence = 0;
        session_record_op_locked(session, next);
    }
    (void)pthread_cond_broadcast(&session->room);
}

/* Whether the op is to be sent again because it has overtaken its file's data.
 * `*ret_rc` is set if it must wait. Otherwise the commit may have gone to
 * another shard since, so the op gets one more attempt. */
static bool was_early(const struct session *session,
                      struct deferred *deferred,
                      const Gabion__OpResult *result,
                      int *ret_rc)
{
    const Gabion__Op *op = deferred->op;

    if (result->error != EUCLEAN || !deferred->may_await ||
        deferred->has_data || session->config.is_behind == nullptr) {
        return false;
    }
    deferred->has_data = !session->config.is_behind(
        session->config.context, op->rename->ino, op->rename->data_version);
    *ret_rc = deferred->has_data ? 0 : -ERR_AWAITS_DATA;
    return true;
}

/* Complete the first `n` ops with their results. The first of them for which a
 * thread waits takes ownership of the reply; otherwise the reply is freed.
 * `*ret_done` is `n`, less one if the last op is to be sent again.
 * Errors: why that op must wait */
static int take_reply(struct session *session,
                      struct session_shard *shard,
                      Gabion__SubmitReply *reply,
                      size_t n,
                      size_t *ret_done)
{
    bool is_taken = false;
    int rc = 0;

    assert(n <= reply->n_result);
    for (size_t i = 0; i < n; i++) {
        struct deferred *first = TAILQ_FIRST(&shard->queue);
        const Gabion__OpResult *result = reply->result[i];
        Gabion__OpResult repeated = GABION__OP_RESULT__INIT;
        int relocation;

        if (result->error == ERR_SLOT_MOVED && first->result == nullptr) {
            session_resubmit(session, first, &repeated);
            result = &repeated;
        }
        if (result->error == ERR_DUPLICATE && first->result == nullptr) {
            session_note_duplicates(session, shard, result->marks);
            complete_first(session, shard, 0);
            continue;
        }
        rc = session_check_replayed(session, -result->error);
        if (rc != 0 || was_early(session, first, result, &rc) ||
            session_rename_conflict(session, first, result)) {
            n = i;
            break;
        }
        relocation = session_relocate_conflict(session, first->op, result);
        if (relocation == 0) {
            complete_first(session, shard, 0);
            continue;
        }
        if (relocation != -EPERM) {
            rc = relocation;
            n = i;
            break;
        }
        if (first->result != nullptr) {
            first->result->reply = is_taken ? nullptr : reply;
            first->result->op = result;
            is_taken = true;
        }
        complete_first(
            session, shard,
            lost_reply_is_no_loss(first->op, result) ? 0 : -result->error);
    }
    if (!is_taken) {
        gabion__submit_reply__free_unpacked(reply, nullptr);
    }
    *ret_done = n;
    return rc;
}

/* Complete the ops of the session `number` that have a final result. Consumes
 * `reply`. Errors: those of session_replace_if_lost() and take_reply() */
static int take_results(struct session *session,
                        uint32_t index,
                        uint64_t number,
                        int64_t deadline_ms,
                        Gabion__SubmitReply *reply,
                        size_t *ret_done)
{
    size_t n = count_applied(reply);
    int error = n < reply->n_result ? reply->result[n]->error : 0;
    int reply_rc;
    int rc = 0;

    if (error == ESTALE) {
        rc = session_replace_if_lost(session, index, number, deadline_ms);
        /* If the session is alive, the op's target is stale. */
        error = rc == -EEXIST || rc == -EIO ? error : 0;
        rc = error != 0 ? 0 : rc;
    }
    n += error != 0 && error != ECANCELED;
    reply_rc = take_reply(session, &session->shards[index], reply, n, ret_done);
    if (error != 0) {
        take_back(session, &session->shards[index]);
    }
    return rc != 0 ? rc : reply_rc;
}

/* Send the first ops of the queue in one message, at most `limit` of them.
 * `*ret_done`: how many have been completed.
 * Errors: of session_attach(), session_replace_if_lost() and
 * meta_client_submit() */
static int send_front(struct session *session,
                      uint32_t index,
                      size_t limit,
                      int64_t deadline_ms,
                      size_t *ret_done)
{
    struct session_shard *shard = &session->shards[index];
    Gabion__Op *ops[UNLINKS_MAX];
    struct meta_submission submission = { .shard = index,
                                          .ops = ops,
                                          .deadline_ms = deadline_ms };
    struct given_up space;
    Gabion__SubmitReply *reply;
    uint64_t number;
    int rc = session_attach(session, index, deadline_ms);

    *ret_done = 0;
    submission.n_ops =
        rc == 0 ? begin_ops(session, shard, limit, ops, &space) : 0;
    if (submission.n_ops == 0) {
        return rc; /* the caller retries under the new session */
    }
    assert(submission.n_ops <= limit && ops[0]->depends_on == 0);
    number = ops[0]->session;
    rc = session_call(session, &submission, &reply);
    session_clear_abandoned(ops[0]);
    session_notify_abandoned(session, index, rc);
    if (rc == -ESTALE) {
        rc = session_replace_if_lost(session, index, number, deadline_ms);
        return rc == -EEXIST ? -EIO : rc;
    }
    if (rc != 0) {
        return rc;
    }
    return take_results(session, index, number, deadline_ms, reply, ret_done);
}

/* Whether the shard has rejected the message as a whole. */
static bool is_refusal(int rc)
{
    return rc == -ENOSPC || rc == -ENOLCK || rc == -EINVAL || rc == -EROFS;
}

/* Complete the first op if it is cancelled. Returns whether it is. */
static bool drop_cancelled(struct session *session, struct session_shard *shard)
{
    enum deferred_past past;
    bool is_cancelled;

    (void)pthread_mutex_lock(&session->lock);
    assert(shard->is_sending && shard->n_deferred > 0);
    is_cancelled = is_cancelled_locked(session, TAILQ_FIRST(&shard->queue));
    past = TAILQ_FIRST(&shard->queue)->past;
    (void)pthread_mutex_unlock(&session->lock);
    if (past == PAST_APPLIED) {
        complete_first(session, shard, 0);
    } else if (is_cancelled) {
        complete_first(session, shard,
                       past == PAST_FORGOTTEN ? -ESTALE : -ECANCELED);
    }
    return is_cancelled;
}

/* The message of the first `n` ops has been rejected. If it has a commit of
 * promised data, that may be older than the ops before it, which must not
 * destroy anything without it. */
static void protect_commit(struct session *session,
                           const struct session_shard *shard,
                           size_t n)
{
    LOCK_GUARD(&session->lock);
    assert(n > 0 && n <= shard->n_deferred);
    for (const struct deferred *next = TAILQ_FIRST(&shard->queue); n-- > 0;
         next = TAILQ_NEXT(next, link)) {
        if (next->result != nullptr && next->op->is_granted) {
            session_cancel_removals_locked(session, 0);
            return;
        }
    }
}

/* A full shard rejects whole messages, including ops that would free space. So
 * send the ops one by one; only those that do not fit are rejected.
 * Errors: as send_front() */
static int send_one(struct session *session,
                    uint32_t index,
                    int64_t deadline_ms,
                    size_t *ret_done)
{
    int rc = send_front(session, index, 1, deadline_ms, ret_done);

    if (is_refusal(rc)) {
        complete_first(session, &session->shards[index], rc);
        *ret_done = 1;
        rc = 0;
    }
    return rc;
}

/* The number of ops to send next, out of `n`. The final message is kept as full
 * as possible, because its last op depends on the ones just before it. */
static size_t next_limit(size_t n)
{
    return n > SESSION_MESSAGE_OPS ? n - SESSION_MESSAGE_OPS : n;
}

/* Send the first `n` ops of the queue. Errors: as send_front() */
static int send_first(struct session *session,
                      uint32_t index,
                      size_t n,
                      int64_t deadline_ms)
{
    struct session_shard *shard = &session->shards[index];
    int rc = session_take_over_lost(session, shard, deadline_ms);

    while (rc == 0 && n > 0) {
        size_t n_done = 1;

        if (!drop_cancelled(session, shard)) {
            rc =
                send_front(session, index, next_limit(n), deadline_ms, &n_done);
        }
        session_stop_replay(session, is_refusal(rc) ? rc : 0);
        /* If ops have results, only a new session was refused. */
        if (is_refusal(rc) && n_done == 0 && !session_is_replay(session)) {
            protect_commit(session, shard, n);
            rc = send_one(session, index, deadline_ms, &n_done);
        }
        assert(n_done <= n);
        n -= n_done;
        if (rc == 0) {
            rc = session_take_over_lost(session, shard, deadline_ms);
        }
    }
    return rc;
}

/* ------------------------------------------------------------------- calls */

int session_flush_all(struct session *session)
{
    return session->config.flush_deferred != nullptr
               ? session->config.flush_deferred(session->config.context, 0)
               : 0;
}

/* The synchronous ops that a sender adds to the queue. */
struct own_ops {
    struct session_commit *commits; /* borrowed */
    struct deferred *entries;       /* borrowed: one for each commit */
    size_t n;
};

/* Returns the order of the last op to send. */
static uint64_t put_own_locked(struct session *session,
                               struct session_shard *shard,
                               uint64_t last,
                               const struct own_ops *own)
{
    uint64_t order = 0;

    for (size_t i = 0; i < own->n; i++) {
        assert(own->commits[i].last <= last);
        session_queue_put_locked(
            session, shard, MAX(order, own->commits[i].last), &own->entries[i]);
        order = own->entries[i].order;
    }
    return MAX(order, last);
}

/* Send the queue up to `last`, with the ops of `own` at their places.
 * Errors: as send_front(); -ERR_AWAITS_DATA */
static int flush_queue(struct session *session,
                       uint32_t index,
                       uint64_t last,
                       int64_t deadline_ms,
                       const struct own_ops *own)
{
    struct session_shard *shard = &session->shards[index];
    int rc = 0;

    (void)pthread_mutex_lock(&session->lock);
    if ((own->n > 0 || session_queue_count_locked(shard, last) > 0) &&
        (rc = begin_sending_locked(session, shard, deadline_ms)) == 0) {
        size_t n;

        shard->sending_last = put_own_locked(session, shard, last, own);
        n = session_queue_count_locked(shard, shard->sending_last);
        (void)pthread_mutex_unlock(&session->lock);
        rc = send_first(session, index, n, deadline_ms);
        (void)pthread_mutex_lock(&session->lock);
        for (size_t i = 0; i < own->n; i++) {
            if (!own->entries[i].is_done) {
                assert(rc != 0); /* or its caller would take it for applied */
                session_queue_withdraw_locked(shard, &own->entries[i]);
            }
        }
        assert(shard->is_sending);
        shard->is_sending = false;
        shard->is_stuck = rc != 0 && shard->n_deferred > 0;
        (void)pthread_cond_broadcast(&session->room);
    }
    (void)pthread_mutex_unlock(&session->lock);
    return rc;
}

static const struct own_ops no_ops;

/* Send the ops up to `last` that involve the shard, whichever queue has them.
 */
static int flush_shard(struct session *session,
                       uint32_t index,
                       uint64_t last,
                       int64_t deadline_ms)
{
    uint32_t carrier;
    uint64_t diverted = session_last_diversion(session, index, &carrier);
    int rc = diverted != 0 ? flush_queue(session, carrier, MIN(last, diverted),
                                         deadline_ms, &no_ops)
                           : 0;

    return rc != 0 ? rc
                   : flush_queue(session, index, last, deadline_ms, &no_ops);
}

int session_flush(struct session *session, uint32_t shard, uint64_t last)
{
    int64_t deadline_ms = meta_client_deadline_ms(session->config.meta);
    int first_rc = 0;

    if (shard != UINT32_MAX) {
        first_rc = flush_shard(session, shard, last, deadline_ms);
    }
    for (uint32_t i = 0; shard == UINT32_MAX && i < session->n_shards; i++) {
        int rc = flush_queue(session, i, last, deadline_ms, &no_ops);

        first_rc = first_rc != 0 ? first_rc : rc;
    }
    /* The caller has tried to commit that data. */
    return first_rc == -ERR_AWAITS_DATA ? -ETIMEDOUT : first_rc;
}

int session_flush_inode(struct session *session,
                        uint64_t ino,
                        bool with_data,
                        int64_t deadline_ms)
{
    uint32_t index = session_queue_of(session, ino);
    uint64_t last = session_last_deferred_on(session, ino, UINT64_MAX);
    int rc = 0;

    if (last == 0) {
        return 0;
    }
    if (with_data && session->config.flush_deferred != nullptr) {
        rc = session->config.flush_deferred(session->config.context, ino);
    }
    rc = rc != 0 ? rc : flush_shard(session, index, last, deadline_ms);
    /* The data of earlier renames has been flushed, here or by the caller. Such
     * a rename is thus concurrent with the caller's op, and may follow it. */
    return rc == -ERR_AWAITS_DATA ? 0 : rc;
}

/* Send the ops that the commit needs, if a move has left them in the queue of
 * another shard. */
static int flush_left_behind(struct session *session,
                             uint32_t shard,
                             const struct session_commit *commit)
{
    const Gabion__CommitWrites *writes = commit->op->commit_writes;
    int rc = 0;

    assert(commit->op->body_case == GABION__OP__BODY_COMMIT_WRITES);
    for (size_t i = 0; rc == 0 && i < writes->n_file; i++) {
        uint64_t ino = writes->file[i]->ino;
        uint32_t index = session_queue_of(session, ino);

        if (index != shard) {
            rc = session_flush(
                session, index,
                session_last_deferred_on(session, ino, commit->last));
        }
    }
    return rc;
}

/* Errors: -ENOMEM. Those of the commits are in their `rc`. */
static int submit_in_queue(struct session *session,
                           uint32_t index,
                           uint64_t last,
                           struct session_commit *commits,
                           size_t n)
{
    const struct own_ops own = { commits, calloc(n, sizeof *own.entries), n };
    int rc;

    if (own.entries == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n; i++) {
        Gabion__Op *op = commits[i].op;

        op->now_ns = op->now_ns != 0 ? op->now_ns : clock_real_ns();
        own.entries[i].op = op;
        own.entries[i].losses_max = commits[i].losses_max;
        own.entries[i].result = &commits[i].result;
    }
    rc = flush_queue(session, index, last,
                     meta_client_deadline_ms(session->config.meta), &own);
    rc = rc == -ERR_AWAITS_DATA ? -ECANCELED : rc;
    for (size_t i = 0; i < n; i++) {
        commits[i].rc = own.entries[i].is_done ? own.entries[i].rc : rc;
        if (commits[i].rc != 0) { /* no later commit has borrowed its reply */
            session_result_clear(&commits[i].result);
        }
    }
    free(own.entries);
    return 0;
}

void session_submit_writes(struct session *session,
                           uint32_t shard,
                           uint64_t last,
                           struct session_commit *commits,
                           size_t n)
{
    const struct session_shard *state = &session->shards[shard];
    bool must_queue;
    int rc = 0;

    assert(n > 0);
    for (size_t i = 0; i < n; i++) {
        commits[i].result = (struct session_result){ nullptr, nullptr };
        rc = rc != 0 ? rc : flush_left_behind(session, shard, &commits[i]);
        if (rc == 0 && session->n_data_losses > commits[i].losses_max) {
            rc = -ECANCELED;
        }
    }
    (void)pthread_mutex_lock(&session->lock);
    must_queue = n > 1 || state->n_deferred > 0 || state->is_sending;
    (void)pthread_mutex_unlock(&session->lock);
    if (rc == 0 && must_queue) {
        rc = submit_in_queue(session, shard, last, commits, n);
    } else if (rc == 0) {
        commits->rc =
            session_submit_to(session, shard, commits->op, 0, &commits->result);
    }
    for (size_t i = 0; rc != 0 && i < n; i++) {
        commits[i].rc = rc;
    }
}
