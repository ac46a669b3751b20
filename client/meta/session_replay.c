/* Replaying deferred ops after a lost session.
 *
 * The leases that allowed deferring are lost too, and it is unknown which of
 * the ops that were sent the shard has applied. All are sent again under the
 * new session, as late ops (invariant W3 of docs/design/write-back.md). Each
 * names the inodes and versions that it expects, so it cannot undo what other
 * mounts have done since, and an op that was already applied is recognized. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/log.h"

#include "client/meta/session_impl.h"

/* What is left of a name beside the suffix of a conflict. */
#define CONFLICT_STEM_MAX \
    (NAME_LENGTH_MAX - sizeof ".conflict-0123456789abcdef")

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
    op->is_late = true;
    op->n_seen = deferred->n_seen;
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

int session_take_over_lost(struct session *session, struct session_shard *shard)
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

bool session_rename_conflict(struct session *session,
                             struct deferred *deferred,
                             const Gabion__OpResult *result)
{
    Gabion__Create *create = deferred->op->create;
    char *name;
    int length;

    if (deferred->op->body_case != GABION__OP__BODY_CREATE ||
        result->error != EEXIST || deferred->has_conflict_name ||
        lost_reply_is_no_loss(session, deferred, result) ||
        session->config.keeps_conflict == NULL ||
        !session->config.keeps_conflict(session->config.context, create)) {
        return false;
    }
    length = asprintf(&name, "%.*s.conflict-%" PRIx64,
                      (int)MIN(create->name.len, CONFLICT_STEM_MAX),
                      (const char *)create->name.data, create->ino);
    if (length < 0) {
        return false;
    }
    log_error("a new name was taken after the system call had succeeded; the "
              "suffix .conflict-%" PRIx64 " is added to it directory=%#" PRIx64,
              create->ino, create->parent);
    LOCK_GUARD(&session->lock);
    free(create->name.data);
    create->name = (ProtobufCBinaryData){ (size_t)length, (uint8_t *)name };
    deferred->has_conflict_name = true;
    session_op_refused_locked(session, deferred, -EEXIST);
    return true;
}
