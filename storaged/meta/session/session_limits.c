#include "storaged/meta/session/session_limits.h"

#include <errno.h>

#include "cluster/meta/op_table.h"
#include "storaged/meta/session/session_dormancy.h"

/* An op that comes again, for a session that it has opened, counts nothing.
 * A dormant session gives way to a new one. */
static int check_sessions(struct sessions *sessions, const Gabion__Op *op)
{
    uint32_t client = op->open_session->client;
    size_t max = client != 0 ? SESSIONS_OF_CLIENT_MAX : SESSIONS_OF_OTHERS_MAX;

    return sessions_count(sessions, client) < max ||
                   sessions_touch(sessions, op->session) == 0 ||
                   sessions_claim_oldest(sessions, client)
               ? 0
               : -EUSERS;
}

/* A lock of the same owner may be cut in two. */
static uint64_t count_locks(const Gabion__LockFile *op)
{
    bool may_cut = op->first > 0 && op->last < INT64_MAX;

    return op->ends_wait ? 0 : (op->type != 0 ? 1u : 0u) + may_cut;
}

/* An op that clients may not submit exceeds every quota. */
static uint64_t count_taken(const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_CLIENT_ROWS, LOCKS, SESSION_LOCKS_MAX + 1);
}

/* What has been given back shows only in the database. */
static int recount(struct sessions *sessions,
                   struct shard *shard,
                   uint64_t session)
{
    uint64_t n = 0;
    int rc = SHARD_QUERY(shard, meta_read_lock_count, session, &n);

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
        n += request->op[i]->cross_shard != nullptr &&
             request->op[i]->cross_shard->takes_lease;
    }
    while ((rc = sessions_use_quota(sessions, session, n)) == -EAGAIN) {
        rc = recount(sessions, shard, session);
        if (rc != 0) {
            return rc;
        }
    }
    return rc;
}
