#include "client/meta/session.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "cluster/meta/op.h"
#include "cluster/meta/session_number.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/log.h"

#include "client/api/call_step.h"
#include "client/meta/session_impl.h"

/* The session timeout, until the shard has reported its own. */
#define EXPIRY_DEFAULT_MS 15000

/* The shard that numbers the sessions. */
#define NUMBERING_SHARD 0u

/* New sessions that one shard may refuse in a row. */
#define ATTACHES_MAX 3u

/* Polling interval while waiting for room in a sequence window. */
#define ROOM_SLICE_MS 50

/* Timeout for closing the session at all shards. */
#define CLOSE_MS 5000

/* Timeout of session_set_idle(), whose reply may wait for a lease term. */
#define IDLENESS_MS 5000

/* --------------------------------------------------------------- submitting */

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
    gabion__submit_reply__free_unpacked(result->reply, NULL);
    result->reply = NULL;
    result->op = NULL;
}

const Gabion__Attr *session_result_attr(const struct session_result *result,
                                        uint64_t ino)
{
    for (size_t i = 0; result->op != NULL && i < result->op->n_attr; i++) {
        if (result->op->attr[i]->ino == ino) {
            return result->op->attr[i];
        }
    }
    return NULL;
}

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
    op->given_up = NULL;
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

    if (!is_reply && session->config.abandoned != NULL) {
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
    if (!is_idleness(submission->ops[0])) {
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
    rc = session->config.is_fenced != NULL &&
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
    ret_result->reply = NULL;
    rc = meta_client_submit(meta, &submission, &ret_result->reply);
    ret_result->op = rc == 0 ? ret_result->reply->result[0] : NULL;
    return rc;
}

/* ----------------------------------------- opening and attaching a session */

/* Open the session at the shard, with its first op there. If `number` is 0, the
 * shard assigns one, and recognizes a repeated request by its nonce. Below
 * feature level 2, an attempt whose reply is lost leaves a session that soon
 * expires. */
static int submit_open(struct session *session,
                       uint32_t index,
                       uint64_t number,
                       int64_t deadline_ms,
                       uint64_t *ret_number)
{
    Gabion__OpenSession body;
    Gabion__Op op;
    struct session_result result;
    int rc;

    *ret_number = 0;
    gabion__open_session__init(&body);
    op = session_op(&body.base);
    body.host = session->host;
    body.feature_level = FEATURE_LEVEL_MAX;
    body.takes_shares = session->config.attached != NULL;
    if (number == 0 &&
        getrandom(&body.nonce, sizeof body.nonce, 0) != sizeof body.nonce) {
        body.nonce = 0;
    }
    op.session = number;
    op.sequence = 1;
    rc = session_send_numbered(session->config.meta, index, &op, deadline_ms,
                               &result);
    if (rc == 0) {
        rc = -result.op->error;
        *ret_number = result.op->ino;
    }
    session_result_clear(&result);
    rc = rc == -EEXIST ? 0 : rc;
    return rc == 0 && number == 0 && *ret_number == 0 ? -EPROTO : rc;
}

int64_t session_valid_until(const struct session_shard *shard, int64_t sent_ms)
{
    return sent_ms + shard->expiry_ms - shard->expiry_ms / 5;
}

/* Make the state of the first `n` shards ready for use. */
static void add_shards(struct session *session, size_t n)
{
    for (size_t i = session->n_shards; i < n; i++) {
        session->shards[i].expiry_ms = EXPIRY_DEFAULT_MS;
        TAILQ_INIT(&session->shards[i].queue);
        session->n_shards = i + 1;
    }
}

/* Record that the session is attached to the shard, by an op of sequence 1 that
 * was sent after `since_ms`. */
static void attached_locked(struct session *session,
                            uint32_t index,
                            uint64_t number,
                            int64_t since_ms)
{
    struct session_shard *shard = &session->shards[index];

    assert(number == session->number);
    if (session->config.attached != NULL) {
        session->config.attached(session->config.context, index, number,
                                 since_ms);
    }
    add_shards(session, index + 1);
    shard->number = number;
    shard->grant = 0;
    shard->numbers = (struct ino_range){ 0 };
    shard->prefetched = (struct ino_range){ 0 };
    shard->next_beat_ms = clock_mono_ms();
    shard->alive_until_ms = session_valid_until(shard, since_ms);
    sequence_window_init(&shard->window);
    sequence_window_end(&shard->window, sequence_window_begin(&shard->window));
    session_record_locked(session);
    (void)pthread_cond_broadcast(&session->room);
    worker_wake(&session->heartbeat);
}

/* The session attaches to the other shards on demand. */
static void adopt_number_locked(struct session *session,
                                uint64_t number,
                                int64_t since_ms)
{
    session->previous = session->number;
    session->number = number;
    session->serial = 0;
    attached_locked(session, NUMBERING_SHARD, number, since_ms);
}

int64_t session_alive_until(struct session *session)
{
    int64_t until_ms = INT64_MAX;

    LOCK_GUARD(&session->lock);
    for (size_t i = 0; i < session->n_shards; i++) {
        const struct session_shard *shard = &session->shards[i];

        if (shard->number == session->number &&
            shard->alive_until_ms < until_ms) {
            until_ms = shard->alive_until_ms;
        }
    }
    return until_ms;
}

void session_notify_alive(struct session *session)
{
    if (session->config.alive != NULL) {
        session->config.alive(session->config.context,
                              session_alive_until(session));
    }
}

static bool is_attached(struct session *session,
                        uint32_t index,
                        uint64_t *ret_number)
{
    LOCK_GUARD(&session->lock);
    *ret_number = session->number;
    return session->shards[index].number == session->number;
}

/* A successor must attach too, or the shard would expire the session. */
static void note_attaching(struct session *session, uint32_t index)
{
    LOCK_GUARD(&session->lock);
    add_shards(session, index + 1);
    session->shards[index].may_be_attached = true;
    session_record_locked(session);
}

/* Several threads may attach at once: the shard applies the first op and treats
 * the others as retries. It rejects a retry that arrives after later ops, but
 * the session is attached by then. */
int session_attach(struct session *session, uint32_t index, int64_t deadline_ms)
{
    uint64_t number;
    uint64_t same;
    unsigned n_tries = 0;
    int rc = 0;

    while (rc == 0 && !is_attached(session, index, &number)) {
        int64_t since_ms = clock_boot_ms();

        if (n_tries++ == ATTACHES_MAX) {
            return -EIO;
        }
        note_attaching(session, index);
        rc = submit_open(session, index, number, deadline_ms, &same);
        (void)pthread_mutex_lock(&session->lock);
        if (session->shards[index].number == session->number) {
            rc = 0;
        } else if (rc == 0 && session->number == number) {
            attached_locked(session, index, number, since_ms);
        }
        (void)pthread_mutex_unlock(&session->lock);
        if (rc == -ESTALE) {
            rc = session_renew(session, number);
        }
    }
    return rc;
}

/* Called before each read, which must see the deferred ops. */
static int attach_to_read(void *context,
                          uint32_t index,
                          uint64_t ino,
                          uint64_t *ret_number)
{
    struct session *session = context;
    int rc = session_attach(session, index, 0);

    if (session->config.reading != NULL) {
        session->config.reading(session->config.context, index);
    }
    if (rc == 0 && ino != 0 && session_has_deferred(session, ino)) {
        rc = session->config.flush_deferred(session->config.context, ino);
    }
    if (rc == 0) {
        (void)is_attached(session, index, ret_number);
    }
    return rc;
}

/* ------------------------------------------------------- losing a session */

static int replace_session(struct session *session, uint64_t lost)
{
    int64_t since_ms = clock_boot_ms();
    uint64_t number = 0;
    int rc = submit_open(session, NUMBERING_SHARD, 0, 0, &number);

    if (rc != 0) {
        return rc;
    }
    log_warn("session was lost, opened a new one old=%016llx new=%016llx",
             (unsigned long long)lost, (unsigned long long)number);
    if (session->config.lost != NULL) {
        session->config.lost(session->config.context, number);
    }
    (void)pthread_mutex_lock(&session->lock);
    adopt_number_locked(session, number, since_ms);
    (void)pthread_mutex_unlock(&session->lock);
    session_notify_alive(session);
    return 0;
}

/* One thread opens the new session; the others wait for its result. */
int session_renew(struct session *session, uint64_t lost)
{
    int rc = 0;

    (void)pthread_mutex_lock(&session->lock);
    if (session->is_renewing) {
        while (session->is_renewing) {
            (void)pthread_cond_wait(&session->changed, &session->lock);
        }
        /* The signal that ended that attempt was for another caller. */
        rc = session->renewal_rc != -EINTR ? session->renewal_rc : 0;
    }
    rc = session->is_evicted ? -EIO : session->number != lost ? 0 : rc;
    if (session->number != lost || rc != 0) {
        (void)pthread_mutex_unlock(&session->lock);
        return rc;
    }
    session->is_renewing = true;
    (void)pthread_mutex_unlock(&session->lock);
    rc = replace_session(session, lost);
    LOCK_GUARD(&session->lock);
    session->is_renewing = false;
    session->renewal_rc = rc;
    (void)pthread_cond_broadcast(&session->changed);
    return rc;
}

/* A heartbeat gives up after a second, but the caller may wait longer. */
int session_replace_if_lost(struct session *session,
                            uint32_t index,
                            uint64_t number,
                            int64_t deadline_ms)
{
    const struct meta_client *meta = session->config.meta;
    int64_t end_ms =
        deadline_ms != 0 ? deadline_ms : meta_client_deadline_ms(meta);
    int rc;

    do {
        session_send_heartbeats(session, number, &index, 1, &rc);
    } while (meta_client_should_repeat(meta, &rc, end_ms));
    if (rc != -ESTALE) {
        return rc == 0 ? -EEXIST : rc;
    }
    return session_renew(session, number);
}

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

    if (!is_attached(session, shard, &current) || current != number) {
        return -EIO;
    }
    body.idleness = is_idle ? GABION__IDLENESS__IDLENESS_BEGINS
                            : GABION__IDLENESS__IDLENESS_ENDS;
    op.session = number;
    return submit_own(session, shard, &op, clock_mono_ms() + IDLENESS_MS);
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

/* --------------------------------------------------------------- its number */

bool session_is_current(struct session *session, uint64_t number)
{
    LOCK_GUARD(&session->lock);
    return session->number == number && !session->is_renewing &&
           !session->is_evicted;
}

uint64_t session_writer(const struct session *session)
{
    return session->writer;
}

uint64_t session_number(struct session *session)
{
    return session->number;
}

/* --------------------------------------------------------------------- life */

void session_free(struct session *session)
{
    if (session == NULL) {
        return;
    }
    call_steps_close(session);
    for (size_t i = 0; i < session->n_shards; i++) {
        struct session_shard *shard = &session->shards[i];
        struct deferred *first;

        while ((first = TAILQ_FIRST(&shard->queue)) != NULL) {
            session_queue_take_locked(session, shard);
            session_deferred_free(first);
        }
        free(shard->held);
    }
    (void)pthread_cond_destroy(&session->changed);
    (void)pthread_cond_destroy(&session->room);
    (void)pthread_mutex_destroy(&session->lock);
    (void)pthread_mutex_destroy(&session->beat_lock);
    free(session);
}

static void init_session(struct session *session,
                         const struct session_config *config)
{
    (void)pthread_mutex_init(&session->beat_lock, NULL);
    (void)pthread_mutex_init(&session->lock, NULL);
    clock_cond_init(&session->room);
    clock_cond_init(&session->changed);
    session->config = *config;
    (void)snprintf(session->host, sizeof session->host, "%s", config->host);
    session->config.host = session->host;
    add_shards(session, meta_client_n_shards(config->meta));
    session->followed_version = meta_client_slots_version(config->meta);
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        session->followed[slot] =
            (uint16_t)meta_client_slot_shard(config->meta, slot);
    }
}

static void describe_refusal(int rc, struct errmsg *msg)
{
    if (rc == -EUSERS) {
        errmsg_set(msg,
                   "cannot open a session: the limit is reached, which is %u "
                   "mounts and gateways for each confined client and %u for "
                   "all others together; list them with 'gabion mounts' and "
                   "unmount or evict some",
                   SESSIONS_OF_CLIENT_MAX, SESSIONS_OF_OTHERS_MAX);
    } else {
        errmsg_set(msg,
                   "cannot open a session: %s; run 'gabion status' to check "
                   "that the metadata shards have a quorum",
                   err_text(rc));
    }
}

static int open_new(struct session *session, struct errmsg *msg)
{
    int64_t since_ms = clock_boot_ms();
    uint64_t number = 0;
    int rc = submit_open(session, NUMBERING_SHARD, 0,
                         session->config.open_deadline_ms, &number);

    if (rc != 0) {
        describe_refusal(rc, msg);
        return rc;
    }
    session->writer = number;
    adopt_number_locked(session, number, since_ms);
    session_notify_alive(session);
    rc = worker_start(&session->heartbeat, "heartbeat", session_heartbeat_step,
                      session, 0);
    if (rc != 0) {
        errmsg_set(msg, "cannot start a thread: %s", err_text(rc));
    }
    return rc;
}

int session_open(const struct session_config *config,
                 struct session **ret_session,
                 struct errmsg *msg)
{
    struct session *session = calloc(1, sizeof *session);
    int rc;

    if (session == NULL) {
        return -ENOMEM;
    }
    init_session(session, config);
    session->number = config->inherited_number;
    session->is_frozen = session->number != 0;
    rc = session->is_frozen ? 0 : open_new(session, msg);
    if (rc != 0) {
        session_free(session);
        return rc;
    }
    meta_client_set_attach(session->config.meta, attach_to_read, session);
    *ret_session = session;
    return 0;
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

        if (is_attached(session, i, &number)) {
            rc = clock_mono_ms() < deadline_ms
                     ? submit_own(session, i, &op, deadline_ms)
                     : -ETIMEDOUT;
        }
        first_rc = first_rc != 0 ? first_rc : rc;
    }
    return first_rc;
}

int session_end(struct session *session)
{
    if (session == NULL) {
        return 0;
    }
    meta_client_set_attach(session->config.meta, NULL, NULL);
    worker_stop(&session->heartbeat);
    return session->is_evicted ? 0 : session_close_at_shards(session);
}
