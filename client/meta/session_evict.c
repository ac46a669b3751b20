/* Ending a session that an administrator has evicted.
 *
 * The shards already refuse its requests (storaged/meta/service/meta_mounts.h),
 * and would expire it. The mount stops relying on its leases and locks first,
 * and can then close the session, which releases them sooner. It never opens
 * another, so its uncommitted changes are never committed. */
#include <errno.h>

#include "common/log.h"

#include "client/meta/session_impl.h"

bool session_is_evicted(const struct session *session)
{
    return session->is_evicted;
}

/* The administrator may have named the session that the mount has just lost. */
static bool is_listed(struct session *session)
{
    const struct session_config *config = &session->config;

    return config->is_evicted != nullptr &&
           (config->is_evicted(config->context, session->number) ||
            config->is_evicted(config->context, session->previous));
}

/* Wait for a renewal in progress, which fails once calls are refused. */
static void mark_evicted(struct session *session)
{
    LOCK_GUARD(&session->lock);
    while (session->is_renewing) {
        (void)pthread_cond_wait(&session->changed, &session->lock);
    }
    session->is_evicted = true;
    for (size_t i = 0; i < session->n_shards; i++) {
        session->shards[i].alive_until_ms = 0;
    }
}

bool session_end_if_evicted(struct session *session)
{
    int rc;

    if (session_is_evicted(session) || !is_listed(session)) {
        return session_is_evicted(session);
    }
    log_error("an administrator has evicted this mount: uncommitted changes "
              "are lost, and calls fail until it is mounted again "
              "deferred_ops=%zu",
              session_n_deferred(session));
    meta_client_refuse_calls(session->config.meta);
    mark_evicted(session);
    if (session->config.lost != nullptr) {
        session->config.lost(session->config.context, session_number(session));
    }
    session_notify_alive(session);
    rc = session_close_at_shards(session);
    if (rc != 0 && rc != -ESTALE) {
        log_info("cannot close the evicted session; it will time out error=%s",
                 err_text(rc));
    }
    return true;
}
