/* The session's background worker. It sends heartbeats, tracks the inodes that
 * have lost their last name, and prefetches inode numbers. An unresponsive
 * shard must not delay the heartbeats to the others for long. */
#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "cluster/validate/validate.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mix64.h"
#include "common/thread/backoff.h"
#include "proto/stubs.pb-c.h"

#include "client/meta/session_impl.h"

constexpr int BEATS_PER_EXPIRY = 5;
constexpr int BEATS_PER_EXPIRY_AT_REST = 3;

/* A heartbeat reply with this many orphans indicates that more are waiting. */
constexpr unsigned ORPHANS_MANY = 512;

/* After new orphans the next heartbeat is sent early, so that the shard can
 * free them. */
constexpr int ORPHANS_MS = 500;

/* Timeouts of a heartbeat and of other RPCs, and the delay after a failure. */
constexpr int BEAT_MS = 1000;
constexpr int WORK_MS = 1000;
constexpr int RETRY_MS = 250;

/* The pauses while a shard logs that the session has woken. */
constexpr int WAKE_PAUSE_MS_MIN = 2;
constexpr int WAKE_PAUSE_MS_MAX = 100;

/* ----------------------------------------------------------------- orphans */

/* Remove the inodes from `held` that have been closed since. */
static void forget_closed(const struct session *session,
                          struct session_shard *shard)
{
    size_t n = 0;

    for (size_t i = 0; i < shard->n_held; i++) {
        if (session->config.is_open(session->config.context, shard->held[i])) {
            shard->held[n++] = shard->held[i];
        }
    }
    shard->n_held = n;
}

/* Process the inodes that have lost their last name. Those that are not open
 * here must not be opened again without the shard. Out of memory, the rest stay
 * unacknowledged, and the shard reports them again. */
static void process_orphans(const struct session *session,
                            struct session_shard *shard,
                            const Gabion__HeartbeatReply *reply)
{
    for (size_t i = 0; i < reply->n_orphan; i++) {
        const Gabion__Orphan *orphan = reply->orphan[i];

        if (session->config.is_open(session->config.context, orphan->ino)) {
            if (ARRAY_GROW(&shard->held, shard->n_held) != 0) {
                return;
            }
            shard->held[shard->n_held++] = orphan->ino;
        }
        shard->orphans_seen = MAX(shard->orphans_seen, orphan->number);
    }
}

/* -------------------------------------------------------------- heartbeats */

static bool is_reply(int rc)
{
    return rc == 0 || rc == -ESTALE || rc == -ERR_DORMANT;
}

static void log_reachability(struct session_shard *shard,
                             uint32_t index,
                             int rc)
{
    bool is_unresponsive = !is_reply(rc);

    if (is_unresponsive && !shard->is_unresponsive) {
        log_warn("metadata shard unreachable shard=%u error=%s", index,
                 err_text(rc));
    } else if (!is_unresponsive && shard->is_unresponsive) {
        log_info("metadata shard reachable again shard=%u", index);
    }
    shard->is_unresponsive = is_unresponsive;
}

/* The inodes that the mount has. A shard need not keep other orphans for it.
 * Each shard gets those of all shards, because it may have received slots that
 * the mount does not know of yet. */
struct known {
    bool is_listed;
    struct coarse_set set;
    Gabion__CoarseSet message; /* refers to `set` */
};

/* Listing visits every inode, so a round of heartbeats does it only once. */
static Gabion__CoarseSet *list_known(const struct session *session,
                                     struct known *known)
{
    if (session->config.list_known == nullptr) {
        return nullptr;
    }
    if (!known->is_listed) {
        session->config.list_known(session->config.context, &known->set);
        gabion__coarse_set__init(&known->message);
        known->message.key = known->set.keys;
        known->message.n_key = known->set.n_keys;
        known->message.shift = known->set.shift;
        known->is_listed = true;
    }
    return &known->message;
}

static void fill_beat(struct session *session,
                      uint64_t number,
                      uint32_t index,
                      struct known *known,
                      struct meta_heartbeat *beat)
{
    struct session_shard *shard = &session->shards[index];

    if (shard->beat_number != number) {
        shard->beat_before = shard->beat_number;
        shard->beat_number = number;
        shard->orphans_seen = 0;
        shard->n_held = 0;
        shard->beat_serial = 1;
        shard->wants_known = true;
    }
    forget_closed(session, shard);
    beat->request = HEARTBEAT_REQUEST(
            .shard = index, .session = number, .serial = ++shard->beat_serial,
            .replaces = shard->beat_before, .orphans_seen = shard->orphans_seen,
            .held = shard->held, .n_held = shard->n_held,
            .known = shard->wants_known ? list_known(session, known) : nullptr);
    beat->may_combine = shard->may_combine;
    if (index == 0 && session->config.report != nullptr) {
        beat->request.report =
            session->config.report(session->config.context, number);
    }
}

static int64_t beat_period_ms(const struct session_shard *shard)
{
    int64_t n = shard->is_at_rest ? BEATS_PER_EXPIRY_AT_REST : BEATS_PER_EXPIRY;

    return MAX(shard->expiry_ms / n, 1);
}

/* The time until the next regular heartbeat. Those to all shards coincide, so
 * that they can share RPCs. Those of different sessions do not. */
static int64_t regular_pause_ms(const struct session_shard *shard,
                                int64_t now_ms)
{
    int64_t period_ms = beat_period_ms(shard);
    int64_t phase_ms = (int64_t)(mix64(shard->number) % (uint64_t)period_ms);

    return period_ms - (now_ms + phase_ms) % period_ms;
}

static void note_outage_locked(struct session_shard *shard, int rc)
{
    shard->is_down = (rc == -ETIMEDOUT || rc == -EHOSTUNREACH) &&
                     session_overdue_ms_locked(shard) > SESSION_UNREACHABLE_MS;
}

bool session_is_down(const struct session *session, uint32_t shard)
{
    assert(shard < SHARDS_MAX);
    return session->shards[shard].is_down;
}

/* Schedule the next heartbeat. */
static void set_next_beat(struct session *session,
                          struct session_shard *shard,
                          const struct meta_heartbeat *beat,
                          int64_t sent_ms,
                          bool is_at_rest)
{
    int64_t now_ms = clock_mono_ms();
    int64_t pause_ms = RETRY_MS;

    LOCK_GUARD(&session->lock);
    session_order_note_beat_locked(shard, is_reply(beat->rc));
    note_outage_locked(shard, beat->rc);
    if (beat->rc == 0 && !session->is_evicted) {
        if (beat->reply->expiry_ms > 0) {
            shard->expiry_ms = beat->reply->expiry_ms;
        }
        shard->alive_until_ms = session_valid_until(shard, sent_ms);
        shard->feature_level = beat->reply->feature_level;
        shard->grant = beat->reply->grant;
        session_note_feed_locked(session, shard, beat->reply->has_feed);
        session->has_trash = beat->request.shard == 0
                                 ? beat->reply->has_trash
                                 : session->has_trash || beat->reply->has_trash;
        shard->n_writers = beat->reply->n_writers;
        shard->is_at_rest = is_at_rest;
        shard->holds_orphans = beat->request.n_held > 0;
        pause_ms = regular_pause_ms(shard, now_ms);
        if (beat->reply->n_orphan >= ORPHANS_MANY) {
            pause_ms = 0;
        } else if (beat->reply->n_orphan > 0 && pause_ms > ORPHANS_MS) {
            pause_ms = ORPHANS_MS;
        }
    }
    shard->next_beat_ms = now_ms + pause_ms;
}

uint32_t session_n_writers(struct session *session, uint32_t shard)
{
    return session->shards[shard].n_writers;
}

void session_note_feed_locked(struct session *session,
                              struct session_shard *shard,
                              bool has_feed)
{
    session->n_feeds = session->n_feeds + has_feed - shard->has_feed;
    shard->has_feed = has_feed;
}

bool session_has_feed(const struct session *session)
{
    return session->n_feeds > 0;
}

bool session_has_trash(struct session *session)
{
    return session->has_trash;
}

uint32_t session_feature_level(struct session *session, uint32_t shard)
{
    return session->shards[shard].feature_level;
}

/* `reply` is NULL after an error. */
static void end_beat(const struct session *session,
                     struct session_shard *shard,
                     Gabion__HeartbeatReply *reply)
{
    shard->may_combine = reply != nullptr;
    shard->wants_known = reply != nullptr && reply->wants_known;
    if (reply == nullptr) {
        return;
    }
    if (session->config.map_seen != nullptr) {
        session->config.map_seen(session->config.context, reply->map_version);
    }
    if (reply->has_recalls && session->config.reading != nullptr) {
        /* An idle session may hold a lease that it has failed to return. */
        session->config.reading(session->config.context,
                                (uint32_t)(shard - session->shards));
    }
    process_orphans(session, shard, reply);
    gabion__heartbeat_reply__free_unpacked(reply, nullptr);
}

/* A session that is being replaced must not wake. */
static Gabion__IfDormant choose_if_dormant(struct session *session,
                                           uint64_t number,
                                           bool wakes)
{
    if (!session->config.may_be_dormant ||
        !session_is_current(session, number)) {
        return GABION__IF_DORMANT__IF_DORMANT_END;
    }
    return wakes ? GABION__IF_DORMANT__IF_DORMANT_WAKE
                 : GABION__IF_DORMANT__IF_DORMANT_STAY;
}

/* As session_send_heartbeats(), but a result can be -ERR_DORMANT. */
static void send_round(struct session *session,
                       uint64_t number,
                       bool wakes,
                       const uint32_t *shards,
                       size_t n,
                       int *rcs)
{
    struct meta_heartbeat beats[SHARDS_MAX];
    struct known known = { .is_listed = false };
    bool is_at_rest = session->config.is_at_rest != nullptr &&
                      session->config.is_at_rest(session->config.context);
    int64_t sent_ms = clock_boot_ms();
    Gabion__IfDormant if_dormant;

    (void)pthread_mutex_lock(&session->beat_lock);
    if_dormant = choose_if_dormant(session, number, wakes);
    for (size_t i = 0; i < n; i++) {
        fill_beat(session, number, shards[i], &known, &beats[i]);
        beats[i].request.if_dormant = if_dormant;
        beats[i].request.wants_grant =
            session->config.wants_grants && !is_at_rest;
    }
    meta_client_heartbeat(session->config.meta, beats, n,
                          clock_mono_ms() + BEAT_MS);
    coarse_set_close(&known.set);
    for (size_t i = 0; i < n; i++) {
        struct session_shard *shard = &session->shards[shards[i]];

        rcs[i] = beats[i].rc;
        if (rcs[i] == 0 && shards[i] == 0) {
            session->has_quotas = beats[i].reply->has_quotas;
            session->knows_quotas = true;
            if (session->config.reported != nullptr) {
                session->config.reported(session->config.context,
                                         beats[i].reply);
            }
        }
        log_reachability(shard, shards[i], rcs[i]);
        set_next_beat(session, shard, &beats[i], sent_ms, is_at_rest);
        end_beat(session, shard, rcs[i] == 0 ? beats[i].reply : nullptr);
    }
    (void)pthread_mutex_unlock(&session->beat_lock);
    session_notify_alive(session);
    LOCK_GUARD(&session->lock);
    session_record_locked(session);
}

static size_t list_attached(struct session *session,
                            uint64_t number,
                            uint32_t ret_shards[SHARDS_MAX])
{
    size_t n = 0;

    LOCK_GUARD(&session->lock);
    for (uint32_t i = 0; i < session->n_shards; i++) {
        if (session->shards[i].number == number) {
            ret_shards[n++] = i;
        }
    }
    return n;
}

/* Wake the session at all shards where it is dormant, for at most BEAT_MS.
 *
 * The first round only asks. If one shard has ended the session, no other may
 * accept its ops again, because they may rely on a lock that has been lost.
 * Errors: -ESTALE a shard has ended the session */
static int wake(struct session *session, uint64_t number)
{
    uint32_t shards[SHARDS_MAX];
    int rcs[SHARDS_MAX];
    size_t n = list_attached(session, number, shards);
    struct backoff backoff = { .deadline_ms = clock_mono_ms() + BEAT_MS,
                               .pause_ms = WAKE_PAUSE_MS_MIN,
                               .pause_ms_max = WAKE_PAUSE_MS_MAX };

    for (unsigned round = 0; n > 0; round++) {
        size_t n_dormant = 0;

        if (round > 1 && backoff_wait(&backoff) != 0) {
            break;
        }
        send_round(session, number, round > 0, shards, n, rcs);
        for (size_t i = 0; i < n; i++) {
            if (rcs[i] == -ESTALE) {
                return -ESTALE;
            }
            if (rcs[i] == -ERR_DORMANT) {
                shards[n_dormant++] = shards[i];
            }
        }
        n = n_dormant;
        if (round == 0 && n > 0) {
            log_info("waking the dormant session session=%016llx",
                     (unsigned long long)number);
        }
    }
    return 0;
}

static bool has_result(const int *rcs, size_t n, int rc)
{
    while (n > 0 && rcs[n - 1] != rc) {
        n--;
    }
    return n > 0;
}

void session_send_heartbeats(struct session *session,
                             uint64_t number,
                             const uint32_t *shards,
                             size_t n,
                             int *rcs)
{
    int rc;

    send_round(session, number, false, shards, n, rcs);
    if (!has_result(rcs, n, -ERR_DORMANT)) {
        return;
    }
    rc = wake(session, number);
    if (session->config.woken != nullptr) {
        session->config.woken(session->config.context);
    }
    if (rc == 0) {
        send_round(session, number, false, shards, n, rcs);
    }
    for (size_t i = 0; i < n; i++) {
        if (rcs[i] == -ERR_DORMANT) {
            rcs[i] = rc != 0 ? rc : -ETIMEDOUT;
        }
    }
}

bool session_has_quotas(struct session *session)
{
    const uint32_t shard = 0;
    int rc;

    if (!session->knows_quotas) {
        session_send_heartbeats(session, session_number(session), &shard, 1,
                                &rc);
    }
    return session->has_quotas;
}

bool session_knows_of_quotas(struct session *session)
{
    return session->has_quotas;
}

int64_t session_overdue_ms_locked(const struct session_shard *shard)
{
    int64_t replied_ms = shard->alive_until_ms - session_valid_until(shard, 0);
    int64_t due_ms = replied_ms + beat_period_ms(shard);
    int64_t now_ms = clock_boot_ms();

    return shard->number != 0 && now_ms > due_ms ? now_ms - due_ms : 0;
}

/* ------------------------------------------------------------------ worker */

/* The work that is due. */
struct work {
    uint64_t number;            /* of the session */
    uint32_t beats[SHARDS_MAX]; /* shards that are due a heartbeat */
    size_t n_beats;
    uint32_t attach; /* a shard to attach to again; SHARDS_MAX: none */
    uint32_t refill; /* a shard to fetch numbers from; SHARDS_MAX: none */
};

/* Returns the time until work is due, at most BEAT_MS. */
static int64_t find_work_locked(struct session *session, struct work *work)
{
    int64_t now_ms = clock_mono_ms();
    int64_t until_ms = now_ms + BEAT_MS;

    work->number = session->number;
    work->n_beats = 0;
    work->attach = SHARDS_MAX;
    work->refill = SHARDS_MAX;
    for (uint32_t i = 0; i < session->n_shards; i++) {
        const struct session_shard *shard = &session->shards[i];

        if (shard->number == 0) {
            continue;
        }
        if (shard->number == session->number && shard->wants_refill &&
            !shard->is_refilling) {
            work->refill = i;
            until_ms = now_ms;
        }
        until_ms = MIN(until_ms, shard->next_beat_ms);
        if (shard->next_beat_ms > now_ms) {
            continue;
        }
        if (shard->number == session->number) {
            work->beats[work->n_beats++] = i;
        } else {
            work->attach = i;
        }
    }
    return MAX(until_ms - now_ms, 0);
}

static void beat(struct session *session, const struct work *work)
{
    int rcs[SHARDS_MAX];
    bool is_lost = false;

    session_send_heartbeats(session, work->number, work->beats, work->n_beats,
                            rcs);
    for (size_t i = 0; i < work->n_beats; i++) {
        is_lost = is_lost || rcs[i] == -ESTALE;
    }
    if (is_lost && session_renew(session, work->number) != 0) {
        log_debug("cannot open a new session, retrying");
    }
}

/* Prefetch inode numbers. After a failure they are fetched on demand. */
static void refill(struct session *session, uint32_t index)
{
    struct session_shard *shard = &session->shards[index];

    LOCK_GUARD(&session->lock);
    shard->wants_refill = false;
    if (!shard->is_refilling &&
        session_refill_locked(session, index, clock_mono_ms() + WORK_MS) != 0) {
        log_debug("cannot prefetch inode numbers shard=%u", index);
    }
}

static void attach_again(struct session *session, uint32_t index)
{
    int rc = session_attach(session, index, clock_mono_ms() + WORK_MS);

    if (rc != 0) {
        LOCK_GUARD(&session->lock);
        session_order_note_beat_locked(&session->shards[index], false);
        note_outage_locked(&session->shards[index], rc);
        session->shards[index].next_beat_ms = clock_mono_ms() + RETRY_MS;
    }
}

int64_t session_heartbeat_step(void *context)
{
    struct session *session = context;
    struct work work;
    int64_t protect_ms;
    int64_t delay_ms;

    if (session_end_if_evicted(session)) {
        return -1;
    }
    session_follow_slots(session);
    (void)pthread_mutex_lock(&session->lock);
    delay_ms = find_work_locked(session, &work);
    protect_ms = session_count_protection_locked(session);
    (void)pthread_mutex_unlock(&session->lock);
    if (work.n_beats > 0) {
        beat(session, &work);
    }
    if (work.attach < SHARDS_MAX) {
        attach_again(session, work.attach);
    }
    if (work.refill < SHARDS_MAX) {
        refill(session, work.refill);
    }
    return MIN(delay_ms, protect_ms);
}
