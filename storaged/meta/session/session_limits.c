#include "storaged/meta/session/session_limits.h"

#include <errno.h>

/* An op that comes again, for a session that it has opened, counts nothing. */
static int check_sessions(struct sessions *sessions, const Gabion__Op *op)
{
    uint32_t client = op->open_session->client;
    size_t max = client != 0 ? SESSIONS_OF_CLIENT_MAX : SESSIONS_OF_OTHERS_MAX;

    return sessions_count(sessions, client) < max ||
                   sessions_touch(sessions, op->session) == 0
               ? 0
               : -EUSERS;
}

/* Locks and leases that the op adds, at most: a lock of the same owner's may be
 * cut in two. */
static uint64_t count_taken(const Gabion__Op *op)
{
    switch (op->body_case) {
    case GABION__OP__BODY_LOCK_FILE:
        if (op->lock_file->ends_wait) {
            return 0;
        }
        return (op->lock_file->type != 0 ? 1u : 0u) +
               (op->lock_file->first > 0 && op->lock_file->last < INT64_MAX);
    case GABION__OP__BODY_TAKE_LEASE:
        return 1;
    case GABION__OP__BODY_CREATE:
        return op->create->lease ? 1 : 0;
    default:
        return 0;
    }
}

/* What has been given back shows only in the database. */
static int recount(struct sessions *sessions,
                   struct shard *shard,
                   uint64_t session)
{
    struct meta_reader *reader;
    uint64_t n = 0;
    int rc = shard_reader_take(shard, &reader);

    if (rc == 0) {
        rc = meta_read_lock_count(reader, session, &n);
        shard_reader_release(shard, reader);
    }
    if (rc == 0) {
        sessions_set_quota(sessions, session,
                           n < SESSION_LOCKS_MAX ? SESSION_LOCKS_MAX - n : 0);
    }
    return rc;
}

int session_limits_check(struct sessions *sessions,
                         struct shard *shard,
                         const Gabion__SubmitRequest *request)
{
    uint64_t session = 0;
    uint64_t n = 0;
    int rc;

    for (size_t i = 0; i < request->n_op; i++) {
        if (request->op[i]->body_case == GABION__OP__BODY_OPEN_SESSION) {
            return check_sessions(sessions, request->op[i]);
        }
        session = request->op[i]->session;
        n += count_taken(request->op[i]);
    }
    while ((rc = sessions_use_quota(sessions, session, n)) == -EAGAIN) {
        rc = recount(sessions, shard, session);
        if (rc != 0) {
            return rc;
        }
    }
    return rc;
}
