/* Replaying deferred ops after a lost session.
 *
 * The leases that allowed deferring are lost too. Probes (lost_reply.h) show
 * which of the ops that were sent the shard has applied. The others are sent
 * under the new session, as late ops (invariant W3 of
 * docs/design/write-back.md). Each names the inodes and versions that it
 * expects, so it cannot undo what other mounts have done since.
 *
 * If a late op conflicts, whatever has data is kept under another name, so that
 * the mount's later changes need not be cancelled (W2). */
#include "client/meta/session_replay.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/op.h"
#include "common/log.h"
#include "proto/wire.h"

#include "client/meta/session_impl.h"

/* Move an op of a lost session to the new one. The replay must not lease a
 * directory again, because its names are no longer cached. */
static void take_over(struct deferred *deferred, uint64_t number)
{
    Gabion__Op *op = deferred->op;

    assert(op->sequence == 0); /* it was not sent, or has been probed */
    deferred->number = number;
    op->is_late = true;
    op->n_seen = deferred->n_seen;
    op->session = 0;
    if (op->body_case == GABION__OP__BODY_CREATE) {
        op->create->lease = false;
    }
}

/* The next deferred op from `deferred` on that was sent under the lost session
 * `number`, or NULL. With 0, under any lost session. */
static struct deferred *next_in_doubt_locked(const struct session *session,
                                             struct deferred *deferred,
                                             uint64_t number)
{
    while (deferred != nullptr &&
           (deferred->result != nullptr || deferred->op->sequence == 0 ||
            deferred->number == session->number ||
            (number != 0 && deferred->number != number))) {
        deferred = TAILQ_NEXT(deferred, link);
    }
    return deferred;
}

/* Find out what has become of `first` and the later ops in doubt of its
 * session. The lock is released meanwhile. */
static int probe_locked(struct session *session,
                        const struct session_shard *shard,
                        struct deferred *first,
                        int64_t deadline_ms)
{
    static const enum deferred_past pasts[] = {
        [COMMIT_APPLIED] = PAST_APPLIED,
        [COMMIT_NOT_APPLIED] = PAST_NONE,
        [COMMIT_FORGOTTEN] = PAST_FORGOTTEN,
    };
    struct probe probe = { .shard = (uint32_t)(shard - session->shards),
                           .number = first->number };
    struct deferred *sent[SEQUENCE_WINDOW_SIZE];
    size_t n = 0;
    int rc;

    assert(shard->is_sending); /* so the ops stay in the queue */
    for (struct deferred *d = first; d != nullptr;
         d = next_in_doubt_locked(session, TAILQ_NEXT(d, link), probe.number)) {
        assert(n < SEQUENCE_WINDOW_SIZE);
        probe.sequences[n] = d->op->sequence;
        sent[n++] = d;
    }
    probe.n = n;
    (void)pthread_mutex_unlock(&session->lock);
    rc = lost_reply_probe(session, &probe, deadline_ms);
    (void)pthread_mutex_lock(&session->lock);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        sent[i]->past = pasts[probe.outcomes[i]];
        sent[i]->op->sequence = 0;
        session_record_op_locked(session, sent[i]);
    }
    return rc;
}

int session_take_over_lost(struct session *session,
                           struct session_shard *shard,
                           int64_t deadline_ms)
{
    struct deferred *sent;
    size_t n = 0;
    int rc = 0;

    (void)pthread_mutex_lock(&session->lock);
    while (shard->queue_number != session->number &&
           (sent = next_in_doubt_locked(session, TAILQ_FIRST(&shard->queue),
                                        0)) != nullptr) {
        rc = probe_locked(session, shard, sent, deadline_ms);
        if (rc != 0) {
            (void)pthread_mutex_unlock(&session->lock);
            return rc;
        }
    }
    for (struct deferred *d = TAILQ_FIRST(&shard->queue);
         d != nullptr && shard->queue_number != session->number;
         d = TAILQ_NEXT(d, link)) {
        if (d->number != session->number && d->result != nullptr) {
            rc = -EIO;
        } else if (d->number != session->number) {
            take_over(d, session->number);
            session_record_op_locked(session, d);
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

/* --------------------------------------------------------------- conflicts */

/* What is left of a name beside the suffix of a conflict. */
constexpr size_t CONFLICT_STEM_MAX =
    NAME_LENGTH_MAX - sizeof ".conflict-0123456789abcdef";

int session_conflict_name(ProtobufCBinaryData name,
                          uint64_t ino,
                          ProtobufCBinaryData *ret_name)
{
    char *text;
    int length = asprintf(&text, "%.*s.conflict-%" PRIx64,
                          (int)MIN(name.len, CONFLICT_STEM_MAX),
                          (const char *)name.data, ino);

    if (length < 0) {
        return -ENOMEM;
    }
    *ret_name = (ProtobufCBinaryData){ (size_t)length, (uint8_t *)text };
    return 0;
}

/* Whether the data of the file that the op creates is a later deferred op. */
static bool has_deferred_commit_locked(const struct deferred *deferred)
{
    const struct deferred *later = TAILQ_NEXT(deferred, link);

    while (later != nullptr &&
           (later->op->body_case != GABION__OP__BODY_COMMIT_WRITES ||
            later->inos[0] != deferred->op->create->ino)) {
        later = TAILQ_NEXT(later, link);
    }
    return later != nullptr;
}

bool session_conflict_loses_data_locked(const struct deferred *deferred)
{
    return op_replay(deferred->op).may_lose_data ||
           (deferred->op->body_case == GABION__OP__BODY_CREATE &&
            has_deferred_commit_locked(deferred));
}

static bool is_worth_keeping(struct session *session,
                             const struct deferred *deferred,
                             uint64_t parent,
                             uint64_t ino)
{
    bool has_promise =
        session->config.name_taken(session->config.context, parent, ino);

    LOCK_GUARD(&session->lock);
    return has_promise || session_conflict_loses_data_locked(deferred) ||
           S_ISDIR(deferred->op->create->mode);
}

/* The name in the op, if it renames or removes this entry; or NULL. */
static ProtobufCBinaryData *name_used(const Gabion__Op *op,
                                      uint64_t parent,
                                      uint64_t ino,
                                      const ProtobufCBinaryData *name)
{
    if (op->body_case == GABION__OP__BODY_RENAME && op->rename->ino == ino &&
        op->rename->parent == parent && wire_equals(&op->rename->name, name)) {
        return &op->rename->name;
    }
    if (op->body_case == GABION__OP__BODY_UNLINK && op->unlink->ino == ino &&
        op->unlink->parent == parent && wire_equals(&op->unlink->name, name)) {
        return &op->unlink->name;
    }
    return nullptr;
}

/* `name` is part of the op, which gives it to `ino` in `parent`. */
static bool change_name(struct session *session,
                        struct deferred *deferred,
                        uint64_t parent,
                        uint64_t ino,
                        ProtobufCBinaryData *name)
{
    struct deferred *next = deferred;
    ProtobufCBinaryData *later = nullptr;
    ProtobufCBinaryData other;
    ProtobufCBinaryData copy;

    if (!is_worth_keeping(session, deferred, parent, ino) ||
        session_conflict_name(*name, ino, &other) != 0) {
        return false;
    }
    log_error("a new name was refused after the system call had succeeded; the "
              "suffix .conflict-%" PRIx64 " is added to it directory=%#" PRIx64,
              ino, parent);
    session_count_conflict(session);
    LOCK_GUARD(&session->lock);
    while (later == nullptr && (next = TAILQ_NEXT(next, link)) != nullptr) {
        later = name_used(next->op, parent, ino, name);
    }
    if (later != nullptr && session_conflict_name(*name, ino, &copy) == 0) {
        free(later->data);
        *later = copy;
        session_record_op_locked(session, next);
    }
    free(name->data);
    *name = other;
    deferred->has_conflict_name = true;
    return true;
}

static bool take_conflict_name(struct session *session,
                               struct deferred *deferred)
{
    const Gabion__Op *op = deferred->op;

    if (op->body_case == GABION__OP__BODY_LINK) {
        return change_name(session, deferred, op->link->parent, op->link->ino,
                           &op->link->name);
    }
    return op->body_case == GABION__OP__BODY_CREATE &&
           change_name(session, deferred, op->create->parent, op->create->ino,
                       &op->create->name);
}

/* The op's directory has become immutable. It still takes a draft, which has no
 * name, and the conflict name of an inode that has no other. */
static bool pass_flags(struct session *session, struct deferred *deferred)
{
    Gabion__Op *op = deferred->op;
    bool is_draft =
        op->body_case == GABION__OP__BODY_CREATE && op->create->is_draft;

    if (op->body_case == GABION__OP__BODY_LINK &&
        op->link->draft_version == 0) {
        return false;
    }
    if (!is_draft && !deferred->has_conflict_name &&
        !take_conflict_name(session, deferred)) {
        return false;
    }
    LOCK_GUARD(&session->lock);
    op->ignores_flags = true;
    return true;
}

bool session_rename_conflict(struct session *session,
                             struct deferred *deferred,
                             const Gabion__OpResult *result)
{
    const Gabion__Op *op = deferred->op;

    if (session->config.name_taken == nullptr) {
        return false;
    }
    if (result->error == EPERM && op->is_late && !op->ignores_flags) {
        return pass_flags(session, deferred);
    }
    return result->error == EEXIST && !deferred->has_conflict_name &&
           !lost_reply_is_no_loss(op, result) &&
           take_conflict_name(session, deferred);
}

void session_set_relocate(struct session *session,
                          session_relocate_fn *relocate)
{
    session->relocate = relocate;
}

int session_relocate_conflict(struct session *session,
                              const Gabion__Op *op,
                              const Gabion__OpResult *result)
{
    bool is_refused = result->error == EPERM && op->is_late &&
                      op->ignores_flags &&
                      (op->body_case == GABION__OP__BODY_CREATE ||
                       op->body_case == GABION__OP__BODY_LINK);

    return is_refused && session->relocate != nullptr
               ? session->relocate(session->config.context, op)
               : -EPERM;
}

void session_count_conflict(struct session *session)
{
    session->n_lost++;
}

int session_submit_for_conflict(struct session *session,
                                uint64_t ino,
                                Gabion__Op op)
{
    Gabion__Op *first = &op;
    struct meta_submission submission = {
        .ops = &first,
        .n_ops = 1,
        .deadline_ms = meta_client_deadline_ms(session->config.meta),
    };
    struct session_result result;
    int rc;

    op.is_granted = true;
    rc = session_submit_routed(session, ino, &submission, &result);
    session_result_clear(&result);
    return rc;
}
