#include "storaged/meta/session/session_dormancy.h"

#include <assert.h>
#include <errno.h>

#include "cluster/meta/session_number.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/session/sessions_impl.h"

#define STATE_BIT(name) (1u << SESSION_##name)

static const unsigned successors[] = {
    [SESSION_AWAKE] =
        STATE_BIT(DOZING) | STATE_BIT(CLAIMED) | STATE_BIT(EXPIRED),
    [SESSION_DOZING] = STATE_BIT(DORMANT) | STATE_BIT(CLAIMED),
    [SESSION_DORMANT] = STATE_BIT(WAKING) | STATE_BIT(CLAIMED),
    [SESSION_WAKING] = STATE_BIT(AWAKE) | STATE_BIT(CLAIMED),
    [SESSION_CLAIMED] = STATE_BIT(EXPIRED),
    [SESSION_EXPIRED] = 0,
};

/* Whether the session leaves the state by an entry of the log. */
static bool awaits_change(enum session_state state)
{
    return state == SESSION_DOZING || state == SESSION_WAKING ||
           state == SESSION_CLAIMED;
}

static void begin_sleep(const struct sessions *sessions,
                        struct session *session)
{
    session->has_slept = true;
    session->expired_ms = sessions->mono_ms();
    session->next_orphan = 0;
}

void session_enter_locked(struct sessions *sessions,
                          struct session *session,
                          enum session_state state)
{
    assert((successors[session->state] & (1u << state)) != 0);
    session->state = state;
    if (state == SESSION_DOZING) {
        begin_sleep(sessions, session);
    } else if (state == SESSION_AWAKE) {
        session->has_slept = false;
        session->heard_ms = sessions->mono_ms();
    }
    if (awaits_change(state) && sessions->on_change != nullptr) {
        sessions->on_change(sessions->context);
    }
}

void sessions_on_change(struct sessions *sessions,
                        sessions_change_cb *on_change,
                        void *context)
{
    sessions->on_change = on_change;
    sessions->context = context;
}

void sessions_enable_dormancy(struct sessions *sessions)
{
    LOCK_GUARD(&sessions->lock);
    sessions->has_dormancy = true;
}

void sessions_note_dormant(struct sessions *sessions,
                           uint64_t id,
                           uint64_t next_orphan)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    if (session != nullptr && session->state == SESSION_AWAKE) {
        session->state = SESSION_DORMANT;
        begin_sleep(sessions, session);
        session->orphan_active = next_orphan - 1;
    }
    if (session != nullptr) {
        session->next_orphan = next_orphan;
    }
}

bool sessions_is_dormant(struct sessions *sessions, uint64_t id)
{
    const struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    return session != nullptr && session->has_slept;
}

/* ------------------------------------------------------------------- claims */

/* `session` may be NULL. */
static void claim_locked(struct sessions *sessions, struct session *session)
{
    if (session != nullptr && session_is_dormant(session)) {
        session_enter_locked(sessions, session, SESSION_CLAIMED);
    }
}

bool sessions_claim(struct sessions *sessions, uint64_t id)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    claim_locked(sessions, session);
    return session != nullptr && session->has_slept;
}

bool sessions_claim_oldest(struct sessions *sessions, uint32_t client)
{
    struct session *oldest = nullptr;

    LOCK_GUARD(&sessions->lock);
    for (size_t i = 0; i < sessions->live.n; i++) {
        struct session *session = sessions->live.entries[i];

        if (session_is_dormant(session) &&
            session_number_client(session->id) == client &&
            (oldest == nullptr || session->expired_ms < oldest->expired_ms)) {
            oldest = session;
        }
    }
    claim_locked(sessions, oldest);
    return oldest != nullptr;
}

void sessions_claim_others(struct sessions *sessions,
                           const uint64_t *ids,
                           size_t n)
{
    LOCK_GUARD(&sessions->lock);
    for (size_t i = 0; i < sessions->live.n; i++) {
        struct session *session = sessions->live.entries[i];

        if (SEARCH(ids, n, by_u64, session->id) == nullptr) {
            claim_locked(sessions, session);
        }
    }
}

void sessions_allow_dormancy(struct sessions *sessions,
                             uint64_t id,
                             bool is_allowed)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    if (session != nullptr) {
        session->may_be_dormant = is_allowed;
    }
    if (!is_allowed) {
        claim_locked(sessions, session);
    }
}

void sessions_deny_dormancy(struct sessions *sessions)
{
    LOCK_GUARD(&sessions->lock);
    for (size_t i = 0; i < sessions->live.n; i++) {
        sessions->live.entries[i]->may_be_dormant = false;
        claim_locked(sessions, sessions->live.entries[i]);
    }
}

int sessions_refuse_heartbeat(struct sessions *sessions,
                              uint64_t id,
                              Gabion__IfDormant if_dormant)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, id);
    if (if_dormant == GABION__IF_DORMANT__IF_DORMANT_END) {
        claim_locked(sessions, session);
        return -ESTALE;
    }
    if (session == nullptr || session->state >= SESSION_CLAIMED) {
        return -ESTALE;
    }
    if (if_dormant == GABION__IF_DORMANT__IF_DORMANT_WAKE &&
        session->state == SESSION_DORMANT) {
        session_enter_locked(sessions, session, SESSION_WAKING);
    }
    return -ERR_DORMANT;
}

/* ------------------------------------------------------------------ changes */

static Gabion__Dormancy dormancy_of(enum session_state state)
{
    assert(awaits_change(state));
    return state == SESSION_DOZING   ? GABION__DORMANCY__DORMANCY_BEGINS
           : state == SESSION_WAKING ? GABION__DORMANCY__DORMANCY_ENDS
                                     : GABION__DORMANCY__DORMANCY_UNCHANGED;
}

int sessions_next_change(struct sessions *sessions,
                         struct sessions_change *ret_change)
{
    const struct session *found = nullptr;

    LOCK_GUARD(&sessions->lock);
    for (size_t i = 0; i < sessions->live.n; i++) {
        const struct session *session = sessions->live.entries[i];

        if (awaits_change(session->state) &&
            (found == nullptr || session->state > found->state)) {
            found = session;
        }
    }
    if (found == nullptr) {
        return -ENOENT;
    }
    *ret_change =
        (struct sessions_change){ found->id, dormancy_of(found->state) };
    return 0;
}

void sessions_end_change(struct sessions *sessions,
                         struct sessions_change change,
                         bool has_failed)
{
    struct session *session;

    LOCK_GUARD(&sessions->lock);
    session = sessions_find_locked(sessions, change.id);
    if (session == nullptr || !awaits_change(session->state) ||
        dormancy_of(session->state) != change.dormancy) {
        return; /* it has been claimed or closed meanwhile */
    }
    if (session->state == SESSION_CLAIMED) {
        session_enter_locked(sessions, session, SESSION_EXPIRED);
    } else if (has_failed) {
        session_enter_locked(sessions, session, SESSION_CLAIMED);
    } else {
        session_enter_locked(sessions, session,
                             session->state == SESSION_DOZING ? SESSION_DORMANT
                                                              : SESSION_AWAKE);
    }
}
