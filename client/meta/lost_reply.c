#include "client/meta/lost_reply.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "cluster/meta/op.h"

#include "client/meta/session_impl.h"

/* ------------------------------------------------------------------ probes */

/* Only the result of an applied op has attributes. */
static enum commit_outcome outcome_of(const Gabion__OpResult *result)
{
    if (result->error == ESTALE) {
        return COMMIT_FORGOTTEN;
    }
    return result->n_attr > 0 ? COMMIT_APPLIED : COMMIT_NOT_APPLIED;
}

/* The probes share a message. A delayed op could otherwise arrive between them,
 * and take a probe for the op that it depends on. */
int lost_reply_probe(struct session *session,
                     struct probe *probe,
                     int64_t deadline_ms)
{
    Gabion__GiveLeases nothing = GABION__GIVE_LEASES__INIT;
    Gabion__Op *ops = calloc(probe->n, sizeof *ops);
    Gabion__Op *list[SEQUENCE_WINDOW_SIZE];
    struct meta_submission submission = { .shard = probe->shard,
                                          .ops = list,
                                          .n_ops = probe->n,
                                          .deadline_ms = deadline_ms };
    Gabion__SubmitReply *reply = nullptr;
    int rc;

    if (ops == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < probe->n; i++) {
        ops[i] = session_op(&nothing.base);
        ops[i].session = probe->number;
        ops[i].sequence = probe->sequences[i];
        list[i] = &ops[i];
    }
    rc = meta_client_submit(session->config.meta, &submission, &reply);
    for (size_t i = 0; i < probe->n; i++) {
        probe->outcomes[i] =
            rc == 0 ? outcome_of(reply->result[i]) : COMMIT_FORGOTTEN;
    }
    probe->length = rc == 0 && probe->n > 0 ? reply->result[0]->length : 0;
    gabion__submit_reply__free_unpacked(reply, nullptr);
    free(ops);
    return rc == -ESTALE ? 0 : rc;
}

/* Ops that have been applied need no more space. */
static int fetch_results(struct session *session,
                         struct meta_submission again,
                         Gabion__SubmitReply **ret_reply)
{
    bool was_granted[SEQUENCE_WINDOW_SIZE];
    size_t n = again.n_ops;
    int rc;

    for (size_t i = 0; i < n; i++) {
        was_granted[i] = again.ops[i]->is_granted;
        again.ops[i]->is_granted = true;
    }
    rc = session_call(session, &again, ret_reply);
    for (size_t i = 0; i < n; i++) {
        again.ops[i]->is_granted = was_granted[i];
    }
    return rc == -ENOSPC ? -EIO : rc;
}

/* A full leader refuses a message without checking whether an earlier attempt
 * was applied. -ENOSPC is true only if probes show that no op was. */
int lost_reply_recheck_full(struct session *session,
                            struct meta_submission *submission,
                            Gabion__SubmitReply **ret_reply)
{
    struct probe probe = { .shard = submission->shard,
                           .number = submission->ops[0]->session,
                           .n = submission->n_ops };
    enum commit_outcome last;
    int rc;

    if (submission->attempts < 2 || submission->ops[0]->sequence == 0) {
        return -ENOSPC;
    }
    assert(probe.n > 0 && probe.n <= SEQUENCE_WINDOW_SIZE);
    for (size_t i = 0; i < probe.n; i++) {
        probe.sequences[i] = submission->ops[i]->sequence;
    }
    rc = lost_reply_probe(session, &probe, submission->deadline_ms);
    last = probe.outcomes[probe.n - 1];
    for (size_t i = 0; rc == 0 && i < probe.n; i++) {
        /* A batch may begin with an empty op, which looks like its probe. */
        bool is_empty =
            submission->ops[i]->body_case == GABION__OP__BODY_GIVE_LEASES;

        if (last == COMMIT_FORGOTTEN ||
            (probe.outcomes[i] != last && !is_empty)) {
            rc = -EIO;
        }
    }
    if (rc != 0) {
        return rc;
    }
    return last == COMMIT_APPLIED
               ? fetch_results(session, *submission, ret_reply)
               : -ENOSPC;
}

/* ----------------------------------------------------------------- tickets */

enum ticket_state {
    TICKET_SENDING,
    TICKET_IN_DOUBT,
    TICKET_RESOLVED, /* the only state that is not in the shard's list */
};

struct commit_ticket {
    struct session *session; /* borrowed; its lock guards all that changes */
    uint32_t shard;
    uint64_t number;                /* of the session */
    LIST_ENTRY(commit_ticket) link; /* in the shard's list */
    _Atomic unsigned refs REBUILT;
    enum ticket_state state;
    /* Of the op; while sending, a lower bound. */
    uint64_t sequence SAVED_AS(sequence);
    enum commit_outcome outcome; /* once resolved */

    /* Its record in the ledger. */
    struct ledger_key key; /* `major` is 0 if it has none */
    uint64_t value;
    const Gabion__Op *op TRANSIENT; /* while sending; only compared */
    bool owns_record REBUILT;
};

static void record_locked(const struct commit_ticket *ticket, uint64_t sequence)
{
    Gabion__SavedOutcome saved = GABION__SAVED_OUTCOME__INIT;

    if (ticket->key.major == 0) {
        return;
    }
    saved.id = ticket->key.major;
    saved.step = (uint32_t)ticket->key.minor;
    saved.state = ticket->state == TICKET_RESOLVED
                      ? (Gabion__OutcomeState)ticket->outcome
                      : GABION__OUTCOME_STATE__OUTCOME_IN_DOUBT;
    saved.value = ticket->value;
    saved.shard = ticket->shard;
    saved.session = ticket->number;
    saved.sequence = sequence;
    ledger_put(ticket->session->ledger, ticket->key, &saved.base);
}

/* Keep the acknowledged mark below the ops of all listed tickets. */
static void hold_results_locked(struct session_shard *shard)
{
    const struct commit_ticket *ticket;
    uint64_t lowest = 0;

    LIST_FOREACH (ticket, &shard->tickets, link) {
        if (ticket->number == shard->number &&
            (lowest == 0 || ticket->sequence < lowest)) {
            lowest = ticket->sequence;
        }
    }
    sequence_window_hold(&shard->window, lowest);
}

static void unlist_locked(struct commit_ticket *ticket)
{
    struct session_shard *shard = &ticket->session->shards[ticket->shard];
    bool was_full = sequence_window_is_full(&shard->window);

    LIST_REMOVE(ticket, link);
    ticket->state = TICKET_RESOLVED;
    hold_results_locked(shard);
    if (was_full) {
        (void)pthread_cond_broadcast(&ticket->session->room);
    }
}

/* The shard may drop the result from now on, so the ledger gets it. */
static void resolve_locked(struct commit_ticket *ticket,
                           enum commit_outcome outcome)
{
    ticket->outcome = outcome;
    unlist_locked(ticket);
    record_locked(ticket, 0);
}

uint64_t commit_ticket_value(const struct commit_ticket *ticket)
{
    assert(ticket->state == TICKET_RESOLVED);
    return ticket->value;
}

struct commit_ticket *commit_ticket_ref(struct commit_ticket *ticket)
{
    ticket->refs++;
    return ticket;
}

void commit_ticket_unref(struct commit_ticket *ticket)
{
    bool is_last;

    if (ticket == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&ticket->session->lock);
    is_last = --ticket->refs == 0;
    if (is_last && ticket->state != TICKET_RESOLVED) {
        unlist_locked(ticket);
    }
    if (is_last && ticket->owns_record) {
        ledger_erase(ticket->session->ledger, ticket->key);
    }
    (void)pthread_mutex_unlock(&ticket->session->lock);
    if (is_last) {
        free(ticket);
    }
}

/* The probe is sent under the commit's own session even if the mount has
 * replaced that: this shard may not have expired it yet. */
static int query(const struct commit_ticket *ticket,
                 enum commit_outcome *ret_outcome,
                 uint64_t *ret_length)
{
    struct probe probe = { .shard = ticket->shard,
                           .number = ticket->number,
                           .n = 1,
                           .sequences = { ticket->sequence } };
    int rc = lost_reply_probe(ticket->session, &probe, 0);

    *ret_outcome = probe.outcomes[0];
    *ret_length = probe.length;
    /* The caller's next commit would fail under an expired session. */
    if (rc == 0) {
        rc = session_is_current(ticket->session, ticket->number)
                 ? session_replace_if_lost(ticket->session, ticket->shard,
                                           ticket->number, 0)
                 : session_renew(ticket->session, ticket->number);
    }
    /* A living session has reported the commit as abandoned before it arrived.
     */
    if (rc == -EEXIST && *ret_outcome == COMMIT_FORGOTTEN) {
        *ret_outcome = COMMIT_NOT_APPLIED;
    }
    return rc == -EEXIST ? 0 : rc;
}

int commit_ticket_resolve(struct commit_ticket *ticket,
                          enum commit_outcome *ret_outcome)
{
    struct session *session = ticket->session;
    uint64_t length = 0;
    int rc = 0;

    (void)pthread_mutex_lock(&session->lock);
    assert(ticket->state != TICKET_SENDING);
    if (ticket->state == TICKET_IN_DOUBT) {
        (void)pthread_mutex_unlock(&session->lock);
        rc = query(ticket, ret_outcome, &length);
        (void)pthread_mutex_lock(&session->lock);
    }
    /* Of concurrent queries only the first counts: once it has released the
     * mark, the shard may have dropped the result. */
    if (rc == 0 && ticket->state == TICKET_IN_DOUBT) {
        ticket->value = length != 0 ? length : ticket->value;
        resolve_locked(ticket, *ret_outcome);
    }
    *ret_outcome = ticket->outcome;
    (void)pthread_mutex_unlock(&session->lock);
    return rc;
}

/* Resolve all commits to the shard that are in doubt. The session's lock is
 * released meanwhile. */
static int resolve_all_locked(struct session *session,
                              const struct session_shard *shard)
{
    struct commit_ticket *ticket = LIST_FIRST(&shard->tickets);
    int rc = 0;

    while (rc == 0 && ticket != nullptr) {
        enum commit_outcome outcome;

        /* A ticket leaves the list before it is freed.
         * NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
        if (ticket->state != TICKET_IN_DOUBT) {
            ticket = LIST_NEXT(ticket, link);
            continue;
        }
        ticket->refs++;
        (void)pthread_mutex_unlock(&session->lock);
        rc = commit_ticket_resolve(ticket, &outcome);
        commit_ticket_unref(ticket);
        (void)pthread_mutex_lock(&session->lock);
        ticket = LIST_FIRST(&shard->tickets);
    }
    return rc;
}

int commit_ticket_new(struct session *session,
                      uint32_t shard,
                      uint64_t number,
                      struct commit_ticket **ret_ticket)
{
    struct session_shard *state = &session->shards[shard];
    struct commit_ticket *ticket = malloc(sizeof *ticket);
    int rc = ticket != nullptr ? session_attach(session, shard, 0) : -ENOMEM;

    LOCK_GUARD(&session->lock);
    if (rc == 0) {
        rc = resolve_all_locked(session, state);
    }
    if (rc == 0 && state->number != number) {
        rc = -EIO;
    }
    if (rc == 0) {
        *ticket = (struct commit_ticket){ .session = session,
                                          .shard = shard,
                                          .number = number,
                                          .refs = 1,
                                          .state = TICKET_SENDING,
                                          .sequence = state->window.next };
        LIST_INSERT_HEAD(&state->tickets, ticket, link);
        hold_results_locked(state);
        *ret_ticket = ticket;
    } else {
        free(ticket);
    }
    return rc;
}

void commit_ticket_set_in_doubt(struct commit_ticket *ticket, uint64_t sequence)
{
    LOCK_GUARD(&ticket->session->lock);
    assert(ticket->state == TICKET_SENDING && sequence >= ticket->sequence);
    ticket->state = TICKET_IN_DOUBT;
    ticket->sequence = sequence;
    ticket->owns_record = true;
}

void commit_ticket_set_result(struct commit_ticket *ticket, bool is_applied)
{
    LOCK_GUARD(&ticket->session->lock);
    assert(ticket->state == TICKET_SENDING);
    resolve_locked(ticket, is_applied ? COMMIT_APPLIED : COMMIT_NOT_APPLIED);
}

void commit_ticket_record(struct commit_ticket *ticket,
                          const Gabion__Op *op,
                          uint64_t id)
{
    LOCK_GUARD(&ticket->session->lock);
    ticket->key = LEDGER_KEY(LEDGER_OUTCOMES, id, 0);
    ticket->op = op;
}

void commit_tickets_note_number_locked(const struct session_shard *shard,
                                       const Gabion__Op *op)
{
    const struct commit_ticket *ticket;

    LIST_FOREACH (ticket, &shard->tickets, link) {
        if (ticket->state == TICKET_SENDING && ticket->op == op) {
            record_locked(ticket, op->sequence);
        }
    }
}

int commit_ticket_load(struct session *session,
                       const Gabion__SavedOutcome *saved,
                       struct commit_ticket **ret_ticket)
{
    struct session_shard *shard = &session->shards[saved->shard];
    struct commit_ticket *ticket = malloc(sizeof *ticket);

    if (ticket == nullptr) {
        return -ENOMEM;
    }
    *ticket = (struct commit_ticket){ .session = session,
                                      .shard = saved->shard,
                                      .number = saved->session,
                                      .refs = 1,
                                      .state = TICKET_RESOLVED,
                                      .sequence = saved->sequence,
                                      .key = { LEDGER_OUTCOMES, saved->id,
                                               saved->step },
                                      .value = saved->value,
                                      .owns_record = saved->step == 0 };
    *ret_ticket = ticket;
    if (saved->state != GABION__OUTCOME_STATE__OUTCOME_IN_DOUBT) {
        ticket->outcome = (enum commit_outcome)saved->state;
        return 0;
    }
    LOCK_GUARD(&session->lock);
    assert(session->is_frozen);
    ticket->state = TICKET_IN_DOUBT;
    LIST_INSERT_HEAD(&shard->tickets, ticket, link);
    /* The window has begun above this op, and has sent no mark yet. */
    if (ticket->number == shard->number &&
        (shard->window.held == 0 || ticket->sequence < shard->window.held)) {
        shard->window.held = ticket->sequence;
    }
    return 0;
}

/* -------------------------------------------------------- without receipts */

/* The inode that the op creates with a name; 0: none. */
static uint64_t created_by(const Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_PUBLISH &&
        op->publish->source == GABION__PUBLISH_SOURCE__PUBLISH_NEW) {
        return op->publish->ino;
    }
    return op->body_case == GABION__OP__BODY_CREATE ? op->create->ino : 0;
}

int lost_reply_resolve(struct session *session,
                       uint64_t ino,
                       Gabion__Op *op,
                       struct session_result *ret_result)
{
    static const Gabion__OpResult forgotten = GABION__OP_RESULT__INIT;
    enum op_repeat repetition = op_replay(op).repeat;
    Gabion__Attr attr;
    int rc = -EIO;

    assert(op->session != 0 && ret_result->reply == nullptr);
    if (created_by(op) != 0) {
        /* A missing inode may have been created, removed and freed. */
        rc = meta_client_get_attr(session->config.meta, created_by(op),
                                  &attr) == 0
                 ? -EEXIST
                 : -EIO;
    } else if (repetition != REPEAT_HARMS) {
        rc = session_submit_batch(session, ino, op, 1, ret_result);
    }
    if (rc == -EEXIST) {
        ret_result->op = &forgotten;
        return 0;
    }
    /* A missing directory is reported before the op is recognized. */
    return rc == 0 || (repetition == REPEAT_RECOGNIZED && rc != -ENOENT) ? rc
                                                                         : -EIO;
}

bool lost_reply_is_no_loss(const Gabion__Op *op, const Gabion__OpResult *result)
{
    switch (op_replay(op).excuse) {
    case EXCUSE_GONE:
        return result->error == ENOENT || result->error == ENODATA;
    case EXCUSE_NAMED:
        return op->is_late && result->error == EEXIST &&
               result->ino == op_other_inode(op);
    case EXCUSE_REMOVED:
        return op->is_late && result->error == ENOENT;
    default:
        return false;
    }
}
