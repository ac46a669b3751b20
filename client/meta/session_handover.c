#include "client/meta/session_handover.h"

#include <assert.h>
#include <errno.h>

#include "cluster/meta/session_number.h"
#include "common/clock.h"
#include "common/log.h"

#include "client/meta/session_impl.h"
#include "client/meta/session_promise.h"

/* For finding the leaders of all shards. */
constexpr int SEARCH_MS = 5000;

static void save_shard_locked(const struct session *session,
                              uint32_t index,
                              Gabion__SavedShard *saved)
{
    const struct session_shard *shard = &session->shards[index];

    saved->index = index;
    /* With the number of no session, the successor attaches again. */
    saved->number = shard->number != 0 ? shard->number : UINT64_MAX;
    saved->next_sequence = shard->window.next;
    saved->expiry_ms = shard->expiry_ms;
    saved->alive_until_ms = shard->alive_until_ms;
    saved->feature_level = shard->feature_level;
}

Gabion__SavedSession *session_describe_locked(const struct session *session,
                                              struct arena *arena)
{
    Gabion__SavedSession *own = SAVED_NEW(arena, saved_session);

    for (uint32_t i = 0; i < session->n_shards; i++) {
        if (session->shards[i].number != 0 ||
            session->shards[i].may_be_attached) {
            save_shard_locked(session, i,
                              SAVED_ADD(arena, own, shard, saved_shard));
        }
    }
    own->number = session->number;
    own->previous = session->previous;
    own->writer = session->writer;
    own->serial = session->serial;
    own->n_lost = session->n_lost;
    own->n_data_losses = session->n_data_losses;
    if (session->protect_left_ms > 0) {
        own->protect_error = -session->protect_rc;
        own->protect_left_ms = session->protect_left_ms;
    }
    own->has_trash = session->has_trash;
    own->knows_quotas = session->knows_quotas;
    own->has_quotas = session->has_quotas;
    own->followed_version = session->followed_version;
    own->followed = ARENA_NEW(arena, uint32_t, METADATA_SLOTS);
    for (; own->n_followed < METADATA_SLOTS; own->n_followed++) {
        own->followed[own->n_followed] = session->followed[own->n_followed];
    }
    return own;
}

int session_save(struct session *session,
                 struct arena *arena,
                 Gabion__SavedMount *saved)
{
    LOCK_GUARD(&session->lock);
    session->is_frozen = true;
    if (session->is_evicted) {
        return -EIO;
    }
    for (uint32_t i = 0; i < session->n_shards; i++) {
        const struct session_shard *shard = &session->shards[i];

        if (shard->window.n_in_flight > 0 || !TAILQ_EMPTY(&shard->queue)) {
            return -EAGAIN;
        }
    }
    saved->session = session_describe_locked(session, arena);
    return session->is_renewing ? -EAGAIN : 0;
}

void session_thaw(struct session *session)
{
    LOCK_GUARD(&session->lock);
    assert(!worker_is_stopping(&session->heartbeat)); /* H1 */
    session->is_frozen = false;
    (void)pthread_cond_broadcast(&session->room);
}

void session_abandon(struct session *session)
{
    assert(session->is_frozen); /* H2 */
    worker_request_stop(&session->heartbeat);
    meta_client_refuse_calls(session->config.meta);
}

void session_find_leaders(struct session *session)
{
    int64_t deadline_ms = clock_mono_ms() + SEARCH_MS;

    for (uint32_t i = 0; i < meta_client_n_shards(session->config.meta); i++) {
        if (session_attach(session, i, deadline_ms) != 0) {
            log_debug("cannot find the leader shard=%u", i);
        }
    }
}

void session_stand_by(struct session *session)
{
    worker_stop(&session->heartbeat);
    if (session_close_at_shards(session) != 0) {
        log_debug("cannot close the first session; it will time out");
    }
    LOCK_GUARD(&session->lock);
    session->is_frozen = true;
    session->heartbeat = (struct worker){ .name = nullptr };
    for (size_t i = 0; i < session->n_shards; i++) {
        session->shards[i].number = 0;
        session->shards[i].beat_number = 0;
        session->shards[i].grant = 0;
        session->shards[i].may_be_attached = false;
    }
}

/* The first heartbeat has seen no orphans, so the shard reports them again. */
static void load_shard_locked(struct session_shard *shard,
                              const Gabion__SavedShard *saved)
{
    shard->number = saved->number;
    sequence_window_init(&shard->window);
    shard->window.next = saved->next_sequence;
    shard->expiry_ms = saved->expiry_ms;
    shard->alive_until_ms = saved->alive_until_ms;
    shard->feature_level = saved->feature_level;
    shard->next_beat_ms = clock_mono_ms();
}

int session_load(struct session *session, const Gabion__SavedSession *saved)
{
    LOCK_GUARD(&session->lock);
    assert(session->is_frozen); /* H2 */
    if (saved->n_followed != METADATA_SLOTS) {
        return -EPROTO;
    }
    if (session_number_client(saved->number) !=
        session_number_client(session->number)) {
        return -EPERM;
    }
    if (saved->followed_version >
        meta_client_slots_version(session->config.meta)) {
        return -ESTALE;
    }
    for (size_t i = 0; i < saved->n_shard; i++) {
        if (saved->shard[i]->index >= session->n_shards) {
            return -ESTALE;
        }
        load_shard_locked(&session->shards[saved->shard[i]->index],
                          saved->shard[i]);
    }
    session->number = saved->number;
    session->previous = saved->previous;
    session->writer = saved->writer;
    session->serial = saved->serial;
    session->n_lost = saved->n_lost;
    session->n_data_losses = saved->n_data_losses;
    session->protect_rc = -saved->protect_error;
    session->protect_left_ms = saved->protect_left_ms;
    session->protect_counted_ms = clock_mono_ms();
    session->has_trash = saved->has_trash;
    if (!session->knows_quotas) {
        session->has_quotas = saved->has_quotas;
        session->knows_quotas = saved->knows_quotas;
    }
    session->followed_version = saved->followed_version;
    for (size_t i = 0; i < METADATA_SLOTS; i++) {
        session->followed[i] = (uint16_t)saved->followed[i];
    }
    return 0;
}

int session_resume(struct session *session)
{
    session_notify_alive(session);
    session_thaw(session);
    LOCK_GUARD(&session->lock); /* held by all that wake the worker */
    return worker_start(&session->heartbeat, "heartbeat",
                        session_heartbeat_step, session, 0);
}
