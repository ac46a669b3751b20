/* Private to sessions.c, session_dormancy.c and session_orphans.c. */
#pragma once

#include <pthread.h>

#include "common/coarse_set.h"
#include "storaged/meta/session/mapped_uses.h"
#include "storaged/meta/session/session_dormancy.h"
#include "storaged/meta/session/sessions.h"

/* A session is quiet after this part of the expiry. */
constexpr int SESSION_QUIET_PART = 3;

/* See session_dormancy.h. */
enum session_state {
    SESSION_AWAKE,
    SESSION_DOZING,
    SESSION_DORMANT,
    SESSION_WAKING,
    SESSION_CLAIMED,
    SESSION_EXPIRED,
};

/* An open session, or an expired one in its grace period. */
struct session {
    uint64_t id;
    int64_t heard_ms;   /* last sign of life */
    int64_t expired_ms; /* the start of its dormancy or grace period */
    struct coarse_set known;
    bool is_complete;   /* `known` has all inodes that the mount may hold */
    bool is_requested;  /* see sessions_request_known() */
    int64_t request_ms; /* no such request before this time */

    /* While it lives. */
    int64_t active_ms;     /* of its last read or op */
    uint64_t orphan_kept;  /* the highest that was kept because it is known */
    uint64_t orphans_seen; /* as of the last heartbeat */
    uint64_t *held; /* owned, ascending: inodes open, as of that heartbeat */
    size_t n_held;
    uint8_t *note; /* owned: see sessions_set_note() */
    size_t note_size;
    uint64_t room;      /* see sessions_set_quota() */
    int64_t recount_ms; /* no recount before this time */
    size_t n_ops;       /* submitted since `ops_since_ms` */
    int64_t ops_since_ms;
    int64_t writer_until_ms; /* see sessions_note_ops(); 0: not counted */
    uint64_t previous;       /* see sessions_replace() */
    enum session_state state;
    bool may_be_dormant; /* see sessions_allow_dormancy() */
    bool is_barred;      /* see sessions_bar() */
    bool has_slept;      /* it has become dormant, and has not woken since */

    uint64_t orphan_active; /* the highest that existed before it was quiet */

    /* Once it is dormant, and in its grace period. */
    uint64_t next_orphan; /* see sessions_begin_grace() */
    bool is_replaced;     /* see sessions_replace() */
};

struct table {
    struct session **entries; /* owned, ascending ids */
    size_t n;
};

struct sessions {
    int64_t expiry_ms;
    int64_t (*mono_ms)(void);
    sessions_change_cb *on_change; /* may be NULL */
    void *context;                 /* borrowed, for on_change */
    pthread_mutex_t lock;          /* guards all below */
    bool has_dormancy;             /* see sessions_enable_dormancy() */
    int64_t attended_ms; /* sessions_detect_stall(); -1: not yet, or there
                            were no sessions to attend to */
    struct table live;
    struct table graces;
    struct mapped_uses mapped;
    uint32_t n_writers;
    int64_t writers_until_ms; /* `n_writers` needs no recount before */
};

/* NULL if the session is not open. */
struct session *sessions_find_locked(struct sessions *sessions, uint64_t id);

/* Make a transition of the diagram in session_dormancy.h. */
void session_enter_locked(struct sessions *sessions,
                          struct session *session,
                          enum session_state state);

static inline bool session_is_dormant(const struct session *session)
{
    return session->state == SESSION_DOZING ||
           session->state == SESSION_DORMANT ||
           session->state == SESSION_WAKING;
}

static inline bool session_is_quiet(const struct sessions *sessions,
                                    const struct session *session,
                                    int64_t now_ms)
{
    return now_ms - session->active_ms >=
           sessions->expiry_ms / SESSION_QUIET_PART;
}

/* Whether the session needs only the orphans that it knows. */
static inline bool session_is_selective(const struct sessions *sessions,
                                        const struct session *session,
                                        int64_t now_ms)
{
    return session->is_complete && session_is_quiet(sessions, session, now_ms);
}

/* Whether its dormancy or grace period has lasted so many times the expiry. */
static inline bool session_has_lasted(const struct sessions *sessions,
                                      const struct session *session,
                                      int64_t n_periods)
{
    return sessions->mono_ms() - session->expired_ms >=
           n_periods * sessions->expiry_ms;
}
