/* Sending deferred ops: those that have returned success to applications but
 * have not reached their shard.
 *
 * Each shard has a queue, oldest first. One thread at a time sends its front,
 * in messages of many ops. An op that is submitted while others are queued
 * joins the queue, and its thread sends everything up to it, so the shard
 * applies ops in call order. A sent op keeps its sequence number across
 * retries, and is applied once.
 *
 * When the session is lost, so are the leases that allowed deferring, and it is
 * unknown which ops the shard has applied. All are replayed under the new
 * session. Each op names the inodes that it expects, so a replay cannot affect
 * what other mounts have created since, and an op that was already applied is
 * recognized. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"

#include "client/meta/session_impl.h"

/* Bytes of ops after which no more are added to a message. */
#define MESSAGE_BYTES ((size_t)2 << 20)

/* Interval at which a waiting thread checks for an interruption. */
#define SLICE_MS 50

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
    shard->is_sending = true;
    shard->sending_since_ms = clock_mono_ms();
    return 0;
}

static void end_sending_locked(struct session *session,
                               struct session_shard *shard,
                               int rc)
{
    shard->is_sending = false;
    shard->is_stuck = rc != 0;
    (void)pthread_cond_broadcast(&session->room);
}

/* Complete the first op of the queue, which has its reply or will never get
 * one. */
static void complete_first(struct session *session,
                           struct session_shard *shard,
                           int rc)
{
    struct deferred *first = TAILQ_FIRST(&shard->queue);

    (void)pthread_mutex_lock(&session->lock);
    session->n_lost += rc != 0 && first->result == NULL;
    shard->sending_since_ms = clock_mono_ms(); /* sending makes progress */
    session_queue_take_locked(session, shard);
    if (first->op->sequence != 0 && first->op->session == shard->number) {
        sequence_window_end(&shard->window, first->op->sequence);
        (void)pthread_cond_broadcast(&session->room);
    }
    (void)pthread_mutex_unlock(&session->lock);
    if (first->result != NULL) {
        first->rc = rc;
        first->is_done = true;
        return;
    }
    if (rc != 0) {
        session->config.refused(session->config.context, first->op, rc);
    }
    if (session->config.arrived != NULL) {
        session->config.arrived(session->config.context, first->inos,
                                SESSION_OP_INODES_MAX);
    }
    session_deferred_free(first);
}

static bool is_same_name(const ProtobufCBinaryData *a,
                         const ProtobufCBinaryData *b)
{
    return a->len == b->len && memcmp(a->data, b->data, a->len) == 0;
}

/* Whether the op gives the renamed file its old name again. */
static bool restores_name(const Gabion__Op *op, const Gabion__Rename *rename)
{
    if (op->body_case == GABION__OP__BODY_LINK) {
        return op->link->ino == rename->ino &&
               op->link->parent == rename->parent &&
               is_same_name(&op->link->name, &rename->name);
    }
    return op->body_case == GABION__OP__BODY_RENAME &&
           op->rename->ino == rename->ino &&
           op->rename->new_parent == rename->parent &&
           is_same_name(&op->rename->new_name, &rename->name);
}

/* Whether the replay creates the file that the op renames, under a name that it
 * does not get back. Only then may the shard remove it: Rename.is_repeated. */
static bool renames_temporary(const struct deferred *deferred)
{
    const Gabion__Rename *rename = deferred->op->rename;
    const struct deferred *other = deferred;

    while ((other = TAILQ_NEXT(other, link)) != NULL) {
        if (restores_name(other->op, rename)) {
            return false;
        }
    }
    other = deferred;
    while ((other = TAILQ_PREV(other, deferred_queue, link)) != NULL) {
        if (other->op->body_case == GABION__OP__BODY_CREATE &&
            other->op->create->ino == rename->ino) {
            return true;
        }
    }
    return false;
}

/* Move an op of a lost session to the new one. The replay must not lease a
 * directory again, because its names are no longer cached. */
static void take_over(struct deferred *deferred, uint64_t number)
{
    Gabion__Op *op = deferred->op;

    deferred->number = number;
    deferred->is_replay = true;
    deferred->was_sent = deferred->was_sent || op->sequence != 0;
    op->session = 0;
    op->sequence = 0;
    if (op->body_case == GABION__OP__BODY_CREATE) {
        op->create->lease = false;
    }
    if (op->body_case == GABION__OP__BODY_RENAME && op->rename->replaces != 0) {
        op->rename->is_repeated =
            deferred->was_sent && renames_temporary(deferred);
    }
}

/* Errors: -EIO this thread's own op was of an earlier session: it may have been
 * applied or not */
static int take_over_lost(struct session *session, struct session_shard *shard)
{
    size_t n = 0;
    int rc = 0;

    (void)pthread_mutex_lock(&session->lock);
    for (struct deferred *d = TAILQ_FIRST(&shard->queue);
         d != NULL && shard->queue_number != session->number;
         d = TAILQ_NEXT(d, link)) {
        if (d->number != session->number && d->result != NULL) {
            rc = -EIO;
        } else if (d->number != session->number) {
            take_over(d, session->number);
            n++;
        }
    }
    shard->queue_number = rc == 0 ? session->number : 0;
    (void)pthread_mutex_unlock(&session->lock);
    if (n > 0) {
        log_warn("replaying the metadata changes of the lost session ops=%zu",
                 n);
    }
    return rc;
}

/* Whether the name that the op creates is created again by a later op that the
 * lost session may have applied. Programs reuse temporary names. */
static bool is_name_reused(struct session *session,
                           const struct deferred *deferred)
{
    const Gabion__Create *create = deferred->op->create;
    bool is_reused = false;

    (void)pthread_mutex_lock(&session->lock);
    for (const struct deferred *later = TAILQ_NEXT(deferred, link);
         later != NULL && later->was_sent && !is_reused;
         later = TAILQ_NEXT(later, link)) {
        const Gabion__Op *op = later->op;

        is_reused = op->body_case == GABION__OP__BODY_CREATE &&
                    op->create->parent == create->parent &&
                    is_same_name(&op->create->name, &create->name);
    }
    (void)pthread_mutex_unlock(&session->lock);
    return is_reused;
}

/* Whether the rejection loses nothing: the op was applied before, or the inode
 * whose attributes it sets is gone. */
static bool is_no_loss(struct session *session,
                       const struct deferred *deferred,
                       const Gabion__OpResult *result)
{
    const Gabion__Op *op = deferred->op;

    if (op->body_case == GABION__OP__BODY_SET_ATTR ||
        op->body_case == GABION__OP__BODY_SET_XATTR ||
        op->body_case == GABION__OP__BODY_REMOVE_XATTR) {
        return result->error == ENOENT || result->error == ENODATA;
    }
    if (!deferred->is_replay) {
        return false;
    }
    switch (op->body_case) {
    case GABION__OP__BODY_CREATE:
        return result->error == EEXIST && (result->ino == op->create->ino ||
                                           is_name_reused(session, deferred));
    case GABION__OP__BODY_COMMIT_WRITES: /* the rename after it checks that */
        return result->error == ESTALE && deferred->was_sent;
    case GABION__OP__BODY_LINK:
        return result->error == EEXIST && result->ino == op->link->ino;
    case GABION__OP__BODY_UNLINK:
    case GABION__OP__BODY_RENAME:
        return result->error == ENOENT;
    default:
        return false;
    }
}

/* Whether the op's session is attached to the shard. */
static bool is_known_locked(const struct session *session,
                            const struct session_shard *shard,
                            const struct deferred *deferred)
{
    return shard->number == session->number &&
           deferred->number == session->number;
}

/* The inode that loses a name by the op; 0: none. */
static uint64_t victim_of(const Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_RENAME) {
        return op->rename->replaces;
    }
    return op->body_case == GABION__OP__BODY_UNLINK ? op->unlink->ino : 0;
}

/* The kernel refers to the victim during every unlink, and usually forgets it
 * right afterwards. The shard can then free it without making it an orphan. */
static void update_held_open(const struct session *session, Gabion__Op *op)
{
    if (victim_of(op) != 0 && op->held_open &&
        session->config.is_referenced != NULL) {
        op->held_open = session->config.is_referenced(session->config.context,
                                                      victim_of(op));
    }
}

/* Assign a sequence number to the op, unless it has one. Returns false if its
 * session is detached or replaced, or if the window is full and `may_wait` is
 * false. */
static bool begin_one_locked(struct session *session,
                             struct session_shard *shard,
                             const struct deferred *deferred,
                             bool may_wait)
{
    Gabion__Op *op = deferred->op;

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
    if (op->sequence == 0) {
        update_held_open(session, op);
        op->session = session->number;
        op->sequence = sequence_window_begin(&shard->window);
    }
    return true;
}

/* Assign sequence numbers to the first `n` ops of the queue. Returns how many
 * have one, or 0 if the session is no longer attached. Ops that were sent
 * before come first, and may need a reply before the window has room for
 * more. */
static size_t begin_ops(struct session *session,
                        struct session_shard *shard,
                        size_t n,
                        struct given_up *space)
{
    struct deferred *next = TAILQ_FIRST(&shard->queue);
    size_t n_begun = 0;

    (void)pthread_mutex_lock(&session->lock);
    while (n_begun < n &&
           begin_one_locked(session, shard, next, n_begun == 0)) {
        next = TAILQ_NEXT(next, link);
        n_begun++;
    }
    next = TAILQ_FIRST(&shard->queue);
    if (n_begun > 0) {
        session_add_abandoned_locked(shard, next->op, space);
    }
    for (size_t i = 0; i < n_begun; i++, next = TAILQ_NEXT(next, link)) {
        next->op->acked = sequence_window_acked(&shard->window);
    }
    (void)pthread_mutex_unlock(&session->lock);
    return n_begun;
}

/* List the first ops of the queue, at most `limit`. Only the sending thread
 * removes ops from the queue. */
static size_t list_front(struct session *session,
                         const struct session_shard *shard,
                         size_t limit,
                         Gabion__Op *ops[SESSION_MESSAGE_OPS])
{
    const struct deferred *next;
    size_t size = 0;
    size_t n = 0;

    (void)pthread_mutex_lock(&session->lock);
    next = TAILQ_FIRST(&shard->queue);
    while (n < limit && n < SESSION_MESSAGE_OPS && size < MESSAGE_BYTES) {
        ops[n++] = next->op;
        size += next->size;
        next = TAILQ_NEXT(next, link);
    }
    (void)pthread_mutex_unlock(&session->lock);
    return n;
}

/* Count the results that precede the first ESTALE (unknown session). */
static size_t count_known(const Gabion__SubmitReply *reply)
{
    size_t n = 0;

    while (n < reply->n_result && reply->result[n]->error != ESTALE) {
        n++;
    }
    return n;
}

/* Complete the first `n` ops with their results. If a thread waits for the last
 * one, it takes ownership of the reply; otherwise the reply is freed. */
static void take_reply(struct session *session,
                       struct session_shard *shard,
                       Gabion__SubmitReply *reply,
                       size_t n)
{
    bool is_taken = false;
    bool has_moved = false;

    for (size_t i = 0; i < n; i++) {
        const struct deferred *first = TAILQ_FIRST(&shard->queue);
        const Gabion__OpResult *answer = reply->result[i];
        Gabion__OpResult repeated = GABION__OP_RESULT__INIT;

        /* An op may also have failed for lack of one that was not applied. */
        has_moved = has_moved || answer->error == EBADSLT;
        if (has_moved && answer->error != 0 && first->result == NULL &&
            !is_no_loss(session, first, answer)) {
            session_resubmit(session, first, &repeated);
            answer = &repeated;
        }
        if (first->result != NULL) {
            first->result->reply = reply;
            first->result->op = answer;
            is_taken = true;
        }
        complete_first(session, shard,
                       is_no_loss(session, first, answer) ? 0 : -answer->error);
    }
    if (!is_taken) {
        gabion__submit_reply__free_unpacked(reply, NULL);
    }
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
    Gabion__Op *ops[SESSION_MESSAGE_OPS];
    size_t n = list_front(session, shard, limit, ops);
    struct meta_submission submission = { .shard = index,
                                          .ops = ops,
                                          .deadline_ms = deadline_ms };
    struct given_up space;
    Gabion__SubmitReply *reply;
    uint64_t number;
    int rc = session_attach(session, index, deadline_ms);

    *ret_done = 0;
    n = rc == 0 ? begin_ops(session, shard, n, &space) : 0;
    if (n == 0) {
        return rc; /* the caller retries under the new session */
    }
    submission.n_ops = n;
    number = ops[0]->session;
    rc = meta_client_submit(session->config.meta, &submission, &reply);
    session_clear_abandoned(ops[0]);
    session_notify_abandoned(session, index, rc);
    if (rc == -ESTALE) {
        return session_replace_if_lost(session, index, number);
    }
    if (rc != 0) {
        return rc;
    }
    *ret_done = count_known(reply);
    if (*ret_done < n) {
        rc = session_replace_if_lost(session, index, number);
    }
    if (rc == -EIO) { /* the session is alive; the op's target is stale */
        *ret_done = n;
        rc = 0;
    }
    take_reply(session, shard, reply, *ret_done);
    return rc;
}

/* Whether the shard has rejected the message as a whole. */
static bool is_refusal(int rc)
{
    return rc == -ENOSPC || rc == -ENOLCK || rc == -EINVAL;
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
    int rc = take_over_lost(session, shard);

    while (rc == 0 && n > 0) {
        size_t n_done;

        rc = send_front(session, index, next_limit(n), deadline_ms, &n_done);
        if (is_refusal(rc)) {
            rc = send_one(session, index, deadline_ms, &n_done);
        }
        n -= n_done;
        if (rc == 0) {
            rc = take_over_lost(session, shard);
        }
    }
    return rc;
}

/* ------------------------------------------------------------------- calls */

int session_flush_all(struct session *session)
{
    return session->config.flush_deferred != NULL
               ? session->config.flush_deferred(session->config.context, 0)
               : 0;
}

static int flush_queue(struct session *session,
                       uint32_t index,
                       uint64_t last,
                       int64_t deadline_ms)
{
    struct session_shard *shard = &session->shards[index];
    size_t n;
    int rc = 0;

    (void)pthread_mutex_lock(&session->lock);
    if (session_queue_count_locked(shard, last) > 0) {
        rc = begin_sending_locked(session, shard, deadline_ms);
        n = rc == 0 ? session_queue_count_locked(shard, last) : 0;
        if (rc == 0) {
            (void)pthread_mutex_unlock(&session->lock);
            rc = send_first(session, index, n, deadline_ms);
            (void)pthread_mutex_lock(&session->lock);
            end_sending_locked(session, shard, rc);
        }
    }
    (void)pthread_mutex_unlock(&session->lock);
    return rc;
}

/* Send the ops up to `last` that involve the shard, whichever queue has them.
 */
static int flush_shard(struct session *session,
                       uint32_t index,
                       uint64_t last,
                       int64_t deadline_ms)
{
    uint32_t borrower;
    uint64_t lent = session_last_loan(session, index, &borrower);
    int rc = lent != 0
                 ? flush_queue(session, borrower, MIN(last, lent), deadline_ms)
                 : 0;

    return rc != 0 ? rc : flush_queue(session, index, last, deadline_ms);
}

int session_flush(struct session *session, uint32_t shard, uint64_t last)
{
    int64_t deadline_ms = meta_client_deadline_ms(session->config.meta);
    int first_rc = 0;

    if (shard != UINT32_MAX) {
        return flush_shard(session, shard, last, deadline_ms);
    }
    for (uint32_t i = 0; i < session->n_shards; i++) {
        int rc = flush_queue(session, i, last, deadline_ms);

        first_rc = first_rc != 0 ? first_rc : rc;
    }
    return first_rc;
}

void session_flush_reachable(struct session *session, uint64_t last)
{
    for (uint32_t i = 0; i < session->n_shards; i++) {
        bool is_stuck;

        (void)pthread_mutex_lock(&session->lock);
        is_stuck = session_queue_is_stuck_locked(&session->shards[i]);
        (void)pthread_mutex_unlock(&session->lock);
        if (!is_stuck) {
            int rc = flush_queue(session, i, last,
                                 clock_mono_ms() + SESSION_SLOW_MS);

            (void)rc; /* they stay deferred */
        }
    }
}

int session_flush_inode(struct session *session,
                        uint64_t ino,
                        bool with_data,
                        int64_t deadline_ms)
{
    uint32_t index = meta_client_shard(session->config.meta, ino);
    uint64_t last = session_last_deferred_on(session, ino, UINT64_MAX);
    int rc = 0;

    if (last == 0) {
        return 0;
    }
    if (with_data && session->config.flush_deferred != NULL) {
        rc = session->config.flush_deferred(session->config.context, ino);
    }
    return rc != 0 ? rc : flush_shard(session, index, last, deadline_ms);
}

int session_submit_queued(struct session *session,
                          uint32_t index,
                          Gabion__Op *op,
                          uint64_t last,
                          struct session_result *ret_result)
{
    struct session_shard *shard = &session->shards[index];
    int64_t deadline_ms = meta_client_deadline_ms(session->config.meta);
    struct deferred waiting = { .op = op, .result = ret_result };
    size_t place = 0;
    int rc;

    (void)pthread_mutex_lock(&session->lock);
    rc = begin_sending_locked(session, shard, deadline_ms);
    if (rc == 0) {
        place = session_queue_put_locked(session, shard, last, &waiting);
    }
    (void)pthread_mutex_unlock(&session->lock);
    if (rc != 0) {
        return rc;
    }
    rc = send_first(session, index, place, deadline_ms);
    (void)pthread_mutex_lock(&session->lock);
    if (!waiting.is_done) {
        session_queue_withdraw_locked(shard, &waiting);
    }
    end_sending_locked(session, shard, rc);
    (void)pthread_mutex_unlock(&session->lock);
    rc = waiting.is_done ? waiting.rc : rc;
    if (rc != 0) {
        session_result_clear(ret_result);
    }
    return rc;
}
