/* Opens the session at the shard that numbers it, attaches it to the others on
 * demand, and replaces it once a shard has expired it. */
#include <assert.h>
#include <errno.h>

#include "cluster/meta/session_number.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/log.h"
#include "common/random.h"

#include "client/meta/session_impl.h"

/* The session timeout, until the shard has reported its own. */
constexpr int EXPIRY_DEFAULT_MS = 15000;

/* The shard that numbers the sessions. */
constexpr unsigned NUMBERING_SHARD = 0;

/* New sessions that one shard may refuse in a row. */
constexpr unsigned ATTACHES_MAX = 3;

/* ----------------------------------------- opening and attaching a session */

/* Open the session at the shard, with its first op there. If `number` is 0, the
 * shard assigns one, and recognizes a repeated request by its nonce. */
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
    body.takes_shares = session->config.attached != nullptr;
    body.may_be_dormant = session->config.may_be_dormant;
    body.nonce = number == 0 ? random_id() : 0;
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

void session_add_shards(struct session *session, size_t n)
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
    if (session->config.attached != nullptr) {
        session->config.attached(session->config.context, index, number,
                                 since_ms);
    }
    session_add_shards(session, index + 1);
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
    if (session->config.alive != nullptr) {
        session->config.alive(session->config.context,
                              session_alive_until(session));
    }
}

bool session_is_attached(struct session *session,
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
    session_add_shards(session, index + 1);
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

    while (rc == 0 && !session_is_attached(session, index, &number)) {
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

int session_open_new(struct session *session, struct errmsg *msg)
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
    if (session->config.lost != nullptr) {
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
int session_confirm(struct session *session,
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
    return rc;
}

int session_replace_if_lost(struct session *session,
                            uint32_t index,
                            uint64_t number,
                            int64_t deadline_ms)
{
    int rc = session_confirm(session, index, number, deadline_ms);

    if (rc != -ESTALE) {
        return rc == 0 ? -EEXIST : rc;
    }
    return session_renew(session, number);
}
