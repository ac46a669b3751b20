/* Late ops that conflict with what another client has done. Whatever has data
 * is kept under another name, so that the mount's later changes need not be
 * cancelled (invariant W2 of docs/design/write-back.md). */
#include "client/meta/session_conflict.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/log.h"

#include "client/meta/session_impl.h"

/* What is left of a name beside the suffix of a conflict. */
#define CONFLICT_STEM_MAX \
    (NAME_LENGTH_MAX - sizeof ".conflict-0123456789abcdef")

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

    while (later != NULL &&
           (later->op->body_case != GABION__OP__BODY_COMMIT_WRITES ||
            later->inos[0] != deferred->op->create->ino)) {
        later = TAILQ_NEXT(later, link);
    }
    return later != NULL;
}

bool session_conflict_loses_data_locked(const struct deferred *deferred)
{
    switch (deferred->op->body_case) {
    case GABION__OP__BODY_CREATE:
        return S_ISLNK(deferred->op->create->mode) ||
               has_deferred_commit_locked(deferred);
    case GABION__OP__BODY_UNLINK:
    case GABION__OP__BODY_RENAME:
    case GABION__OP__BODY_SET_ATTR:
    case GABION__OP__BODY_REMOVE_XATTR:
        return false;
    default:
        return true;
    }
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

/* `name` is part of the op, which gives it to `ino` in `parent`. */
static bool change_name(struct session *session,
                        struct deferred *deferred,
                        uint64_t parent,
                        uint64_t ino,
                        ProtobufCBinaryData *name)
{
    ProtobufCBinaryData other;

    if (!is_worth_keeping(session, deferred, parent, ino) ||
        session_conflict_name(*name, ino, &other) != 0) {
        return false;
    }
    log_error("a new name was taken after the system call had succeeded; the "
              "suffix .conflict-%" PRIx64 " is added to it directory=%#" PRIx64,
              ino, parent);
    session_count_conflict(session);
    LOCK_GUARD(&session->lock);
    free(name->data);
    *name = other;
    deferred->has_conflict_name = true;
    return true;
}

bool session_rename_conflict(struct session *session,
                             struct deferred *deferred,
                             const Gabion__OpResult *result)
{
    const Gabion__Op *op = deferred->op;

    if (result->error != EEXIST || deferred->has_conflict_name ||
        session->config.name_taken == NULL ||
        lost_reply_is_no_loss(session, deferred, result)) {
        return false;
    }
    if (op->body_case == GABION__OP__BODY_LINK) {
        return change_name(session, deferred, op->link->parent, op->link->ino,
                           &op->link->name);
    }
    return op->body_case == GABION__OP__BODY_CREATE &&
           change_name(session, deferred, op->create->parent, op->create->ino,
                       &op->create->name);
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
