/* Dormant sessions (docs/design/metadata.md). A session that times out keeps
 * its locks and leases until they are needed, because its mount may only be
 * paused. This is the leader's state of each session:
 *
 *            timeout            logged             its mount
 *    AWAKE ──────────▶ DOZING ─────────▶ DORMANT ────────────▶ WAKING
 *     │ │ ▲              │                  │                   │ │
 *     │ │ └──────────────┼──────────────────┼────── logged ─────┼─┘
 *     │ │ replaced       ▼ needed           │                   │
 *     │ └────────────▶ CLAIMED ◀────────────┴───────────────────┘
 *     │ timeout          │ closed
 *     └──────────────▶ EXPIRED
 *
 * Only an AWAKE session is served. A mount relies on its locks and leases for
 * the expiry after such a request, but a new leader ends a session at once if
 * the database lists it as dormant. A session therefore wakes only after the
 * log has recorded that. The job in jobs/dormancy.h writes those entries.
 *
 * Thread-safe; nothing blocks. Unknown sessions are ignored. */
#pragma once

#include "storaged/meta/session/sessions.h"

/* A leader ends a session that has been dormant for two weeks. */
constexpr int64_t SESSIONS_DORMANT_MS_MAX = INT64_C(14) * 24 * 3600 * 1000;

/* Set a callback for when sessions_next_change() has work, or a session is
 * added to an empty table. Set it before that. It must not call `sessions`.
 * `context` is borrowed. */
typedef void sessions_change_cb(void *context);
void sessions_on_change(struct sessions *sessions,
                        sessions_change_cb *on_change,
                        void *context);

/* The shard has reached FEATURE_LEVEL_DORMANCY. Until then, sessions expire. */
void sessions_enable_dormancy(struct sessions *sessions);

/* Set whether the session becomes dormant when it times out. That is assumed
 * after sessions_add(), but not after sessions_add_new(). A dormant session
 * that loses the permission is claimed. */
void sessions_allow_dormancy(struct sessions *sessions,
                             uint64_t id,
                             bool is_allowed);

/* Take that permission from all sessions. */
void sessions_deny_dormancy(struct sessions *sessions);

/* The database lists the session as dormant. Orphans from `next_orphan` on were
 * made after it became so. Call it when a new leader has added the session, and
 * before sessions_end_change() makes it dormant. */
void sessions_note_dormant(struct sessions *sessions,
                           uint64_t id,
                           uint64_t next_orphan);

/* Whether the session is dormant, or was so until it was claimed. */
bool sessions_is_dormant(struct sessions *sessions, uint64_t id);

/* Handle a heartbeat that sessions_heartbeat() has refused. Returns its error:
 * -ERR_DORMANT the session is dormant, or has just woken; -ESTALE it has ended
 */
int sessions_refuse_heartbeat(struct sessions *sessions,
                              uint64_t id,
                              Gabion__IfDormant if_dormant);

/* Another client needs what the session holds. End it if it is dormant, and
 * return as sessions_is_dormant() does. */
bool sessions_claim(struct sessions *sessions, uint64_t id);

/* End the dormant session that has been so for longest among those that
 * sessions_count() counts for `client`. Returns whether there is one. */
bool sessions_claim_oldest(struct sessions *sessions, uint32_t client);

/* End the dormant sessions that are not among the `n` ascending `ids`. */
void sessions_claim_others(struct sessions *sessions,
                           const uint64_t *ids,
                           size_t n);

/* A CloseSession op that the leader has to submit. */
struct sessions_change {
    uint64_t id;
    Gabion__Dormancy dormancy;
};

/* Find a change, those that a client waits for first. It is found again until
 * sessions_end_change(). Errors: -ENOENT there is none */
MUST_CHECK int sessions_next_change(struct sessions *sessions,
                                    struct sessions_change *ret_change);

/* The op has been applied. If it has failed, the session is ended. */
void sessions_end_change(struct sessions *sessions,
                         struct sessions_change change,
                         bool has_failed);
