/* The life cycle of a session, and its number. */
#include "client/meta/session.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/clock.h"

#include "client/api/call_step.h"
#include "client/meta/session_impl.h"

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
    if (session == nullptr) {
        return;
    }
    call_steps_close(session);
    for (size_t i = 0; i < session->n_shards; i++) {
        struct session_shard *shard = &session->shards[i];
        struct deferred *first;

        while ((first = TAILQ_FIRST(&shard->queue)) != nullptr) {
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
    (void)pthread_mutex_init(&session->beat_lock, nullptr);
    (void)pthread_mutex_init(&session->lock, nullptr);
    clock_cond_init(&session->room);
    clock_cond_init(&session->changed);
    session->config = *config;
    (void)snprintf(session->host, sizeof session->host, "%s", config->host);
    session->config.host = session->host;
    session_add_shards(session, meta_client_n_shards(config->meta));
    session->followed_version = meta_client_slots_version(config->meta);
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        session->followed[slot] =
            (uint16_t)meta_client_slot_shard(config->meta, slot);
    }
}

/* Called before each read, which must see the deferred ops. */
static int attach_to_read(void *context,
                          uint32_t index,
                          uint64_t ino,
                          uint64_t *ret_number)
{
    struct session *session = context;
    int rc = session_attach(session, index, 0);

    if (session->config.reading != nullptr) {
        session->config.reading(session->config.context, index);
    }
    if (rc == 0 && ino != 0 && session_has_deferred(session, ino)) {
        rc = session->config.flush_deferred(session->config.context, ino);
    }
    if (rc == 0) {
        (void)session_is_attached(session, index, ret_number);
    }
    return rc;
}

int session_open(const struct session_config *config,
                 struct session **ret_session,
                 struct errmsg *msg)
{
    struct session *session = calloc(1, sizeof *session);
    int rc;

    if (session == nullptr) {
        return -ENOMEM;
    }
    init_session(session, config);
    session->number = config->inherited_number;
    session->is_frozen = session->number != 0;
    rc = session->is_frozen ? 0 : session_open_new(session, msg);
    if (rc != 0) {
        session_free(session);
        return rc;
    }
    meta_client_set_attach(session->config.meta, attach_to_read, session);
    *ret_session = session;
    return 0;
}

int session_end(struct session *session)
{
    if (session == nullptr) {
        return 0;
    }
    meta_client_set_attach(session->config.meta, nullptr, nullptr);
    worker_stop(&session->heartbeat);
    return session->is_evicted ? 0 : session_close_at_shards(session);
}
