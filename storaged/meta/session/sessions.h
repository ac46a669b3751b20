/* Liveness of the sessions of a shard: when each was last heard of, which
 * orphans it has looked at and which unlinked inodes it holds open.
 *
 * In memory only, of the shard's leader. The database says which sessions
 * exist; when a replica begins to lead each of them is added anew, with a full
 * period of grace, having seen nothing: it tells the rest in its next
 * heartbeat. Thread-safe; nothing blocks.
 *
 * Why an orphan that a session has seen and does not hold may be reaped: from
 * the moment a mount reports an orphan number it refuses to open that inode
 * again, even if its kernel still caches the name.
 *
 * The mount of an expired session may only be paused, so the session gets a
 * *grace period*. The orphans that existed when it expired are kept for
 * SESSIONS_GRACE_PERIODS times the expiry, and later ones, which the mount may
 * have open as well, for SESSIONS_GRACE_ALL_PERIODS. The grace period ends
 * early when the mount returns with a new session. The database lists these
 * sessions too, and a new leader gives each a full grace period. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#define SESSIONS_GRACE_PERIODS     12
#define SESSIONS_GRACE_ALL_PERIODS 3

struct sessions;

/* A session silent for `expiry_ms` expires. `mono_ms` is the clock, normally
 * clock_mono_ms(). Errors: -ENOMEM */
MUST_CHECK int sessions_new(int64_t expiry_ms,
                            int64_t (*mono_ms)(void),
                            struct sessions **ret_sessions);
void sessions_free(struct sessions *sessions); /* NULL is allowed */

/* The session lives from now on. Errors: -ENOMEM; -EEXIST it did already. */
MUST_CHECK int sessions_add(struct sessions *sessions, uint64_t id);

/* Forget all sessions: others keep them now. */
void sessions_clear(struct sessions *sessions);

/* The session is closed. One that is not known is ignored. */
void sessions_remove(struct sessions *sessions, uint64_t id);

/* How many the confined client has; 0: all others (proto/session_number.h). */
size_t sessions_count(struct sessions *sessions, uint32_t client);

/* The session may get so many more locks and leases; and it gets `n` of them.
 * One that is not known is passed over.
 * Errors: -EAGAIN its room is to be set anew; -ENOLCK that has been done within
 *         the last second, and there is none */
void sessions_set_room(struct sessions *sessions, uint64_t id, uint64_t n);
MUST_CHECK int sessions_take_room(struct sessions *sessions,
                                  uint64_t id,
                                  uint64_t n);

/* A sign of life. Errors: -ESTALE unknown or expired */
MUST_CHECK int sessions_touch(struct sessions *sessions, uint64_t id);

/* A sign of life with the state of the mount, which replaces the last one: the
 * highest orphan number it has looked at and the `n_held` unlinked inodes that
 * it has open (copied). Errors: -ESTALE unknown or expired; -ENOMEM */
MUST_CHECK int sessions_heartbeat(struct sessions *sessions,
                                  uint64_t id,
                                  uint64_t orphans_seen,
                                  const uint64_t *held,
                                  size_t n_held);

/* The caller is there, before it expires any. Unless that was said in the last
 * `gap_ms`, this process may have stood still, and nobody could be heard: all
 * living sessions count as heard of just now. The answer is how long ago it was
 * if so, else 0; also 0 for the first time that there are sessions. */
int64_t sessions_attend(struct sessions *sessions, int64_t gap_ms);

/* Mark the sessions whose time is over and list up to `max` of all so marked,
 * ascending; the answer is their number. A marked session is refused from then
 * on but still counts in the survey, until sessions_remove(). */
size_t sessions_expired(struct sessions *sessions,
                        uint64_t *ret_ids,
                        size_t max);

/* Begin the grace period of an expired session, unless it has begun. Orphans
 * from `next_orphan` on were made after the expiry. Errors: -ENOMEM */
MUST_CHECK int sessions_begin_grace(struct sessions *sessions,
                                    uint64_t id,
                                    uint64_t next_orphan);

/* The live session `id` belongs to the mount that has lost `previous`. Ignored
 * if these are of different confined clients. */
void sessions_replace(struct sessions *sessions,
                      uint64_t id,
                      uint64_t previous);

/* List up to `max` sessions whose grace period is over, and return their
 * number. They keep their orphans until sessions_end_grace(). */
size_t sessions_grace_over(struct sessions *sessions,
                           uint64_t *ret_ids,
                           size_t max);
void sessions_end_grace(struct sessions *sessions, uint64_t id);

/* Milliseconds until the next session may expire, 0 when one is due; -1 when
 * there is no session, live or in its grace period. */
int64_t sessions_next_expiry_ms(struct sessions *sessions);

/* What all sessions together still need. */
struct sessions_survey {
    uint64_t seen_min; /* every session has seen the orphans up to this number;
                          UINT64_MAX without sessions */
    uint64_t
        kept_below; /* lower orphan numbers are kept for expired sessions */
    uint64_t *held; /* owned, ascending: inodes that some session has open */
    size_t n_held;
};

/* Release with sessions_survey_clear(). Errors: -ENOMEM */
MUST_CHECK int sessions_survey_get(struct sessions *sessions,
                                   struct sessions_survey *ret_survey);
void sessions_survey_clear(struct sessions_survey *survey);

/* Whether nobody needs the orphan any more. */
bool sessions_survey_allows(const struct sessions_survey *survey,
                            uint64_t number,
                            uint64_t ino);
