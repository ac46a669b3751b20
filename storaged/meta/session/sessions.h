/* Liveness of the sessions of a shard: when each was last active, which orphans
 * it has seen, and which unlinked inodes it holds open.
 *
 * This state is only in the memory of the shard's leader; the database records
 * which sessions exist. A new leader adds each of them again, with a full
 * expiry period and no orphans seen. The session's next heartbeat supplies the
 * rest. Thread-safe; nothing blocks.
 *
 * An orphan that a session has seen and does not hold can be reaped safely:
 * once a mount has reported an orphan number, it refuses to open that inode
 * again, even if its kernel still caches the name.
 *
 * The mount of an expired session may only be paused, so the session gets a
 * *grace period*. The orphans that existed when it expired are kept for
 * SESSIONS_GRACE_PERIODS times the expiry, and later ones, which the mount may
 * have open as well, for SESSIONS_GRACE_ALL_PERIODS. The grace period ends
 * early when the mount returns with a new session. The database lists these
 * sessions too, and a new leader gives each a full grace period.
 *
 * A session that becomes dormant (session_dormancy.h) instead keeps its orphans
 * for the same periods. After them, it keeps those that its mount has reported
 * as open, and those that it knows from before it became quiet, unless the
 * cluster is short of space.
 *
 * A mount can hold only inodes that replies have named, so the leader records
 * those as the session's *known* inodes. A session is *quiet* if it has made no
 * read or op for a third of the expiry, so that no such reply is in flight. A
 * quiet session, and one in its grace period, keeps only the orphans that it
 * knows. The record lacks what the mount has learned from an earlier leader,
 * from another shard or under an earlier session. So a session keeps all
 * orphans until its mount has reported the inodes that it has. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

constexpr int SESSIONS_GRACE_PERIODS = 12;
constexpr int SESSIONS_GRACE_ALL_PERIODS = 3;

struct sessions;

/* A session expires after `expiry_ms` without activity. `mono_ms` is the clock,
 * normally clock_mono_ms(). Errors: -ENOMEM */
MUST_CHECK int sessions_new(int64_t expiry_ms,
                            int64_t (*mono_ms)(void),
                            struct sessions **ret_sessions);
void sessions_free(struct sessions *sessions); /* NULL is allowed */

/* Add a live session: one that may still use earlier leases, or a new one,
 * whose first heartbeat may have the report for sessions_complete_known().
 * Errors: -ENOMEM; -EEXIST it already exists */
MUST_CHECK int sessions_add(struct sessions *sessions, uint64_t id);
MUST_CHECK int sessions_add_new(struct sessions *sessions, uint64_t id);

/* Remove all sessions, because another replica tracks them now. */
void sessions_clear(struct sessions *sessions);

/* Remove a closed session. An unknown session is ignored. */
void sessions_remove(struct sessions *sessions, uint64_t id);

/* Count the sessions, also dormant ones, of a confined client or, if `client`
 * is 0, those of all other clients (cluster/meta/session_number.h). */
size_t sessions_count(struct sessions *sessions, uint32_t client);

/* sessions_set_quota() sets the session's quota: how many more locks and leases
 * it may acquire. sessions_use_quota() deducts `n` from it. An unknown session
 * is ignored.
 * Errors: -EAGAIN the quota is too low and must be recomputed; -ENOLCK it is
 *                 too low and was recomputed within the last second */
void sessions_set_quota(struct sessions *sessions, uint64_t id, uint64_t n);
MUST_CHECK int sessions_use_quota(struct sessions *sessions,
                                  uint64_t id,
                                  uint64_t n);

/* Record activity of the session. Errors: -ESTALE unknown, expired or dormant
 */
MUST_CHECK int sessions_touch(struct sessions *sessions, uint64_t id);

/* Accept no more signs of life from the session, so that it expires. */
void sessions_bar(struct sessions *sessions, uint64_t id);

/* A session is a *writer* for SESSIONS_WRITER_MS after it has submitted
 * SESSIONS_WRITER_OPS ops within that time. sessions_note_ops() counts `n`
 * ops, and ignores an unknown session. sessions_count_writers() omits the
 * session `except`. */
constexpr unsigned SESSIONS_WRITER_OPS = 100;
constexpr int SESSIONS_WRITER_MS = 10000;
void sessions_note_ops(struct sessions *sessions, uint64_t id, size_t n);
uint32_t sessions_count_writers(struct sessions *sessions, uint64_t except);

/* Record activity and replace the mount's reported state: the highest orphan
 * number that it has seen, and the `n_held` unlinked inodes that it has open
 * (copied). Errors: -ESTALE unknown, expired or dormant; -ENOMEM */
MUST_CHECK int sessions_heartbeat(struct sessions *sessions,
                                  uint64_t id,
                                  uint64_t orphans_seen,
                                  const uint64_t *held,
                                  size_t n_held);

/* Record that the session has begun a read, so that it is not quiet. */
void sessions_note_read(struct sessions *sessions, uint64_t id);

/* Whether a heartbeat reply must list the orphans that the session has not
 * seen. A quiet session gets them only if sessions_find_needed() has kept one
 * for it. */
bool sessions_must_see_orphans(struct sessions *sessions, uint64_t id);

/* Add an inode to those that the session knows, also in its grace period. */
void sessions_disclose(struct sessions *sessions, uint64_t id, uint64_t ino);

/* Whether to request a report of the inodes that the session's mount has. */
bool sessions_request_known(struct sessions *sessions, uint64_t id);

/* Complete the session's known inodes with that report, a coarse set
 * (common/coarse_set.h). A report that was not requested is ignored. */
void sessions_complete_known(struct sessions *sessions,
                             uint64_t id,
                             const uint64_t *keys,
                             size_t n_keys,
                             unsigned shift);

/* Mark the known inodes of all sessions as incomplete, because the shard has
 * received inodes from another. */
void sessions_forget_known(struct sessions *sessions);

/* A session's note is opaque bytes that describe its mount. */
struct sessions_note {
    uint8_t *bytes; /* owned */
    size_t size;
    int64_t idle_ms; /* since the session's last activity */
    bool is_dormant;
};

/* Replace the note with a copy of `bytes`. Does nothing if the session is
 * unknown, or out of memory. */
void sessions_set_note(struct sessions *sessions,
                       uint64_t id,
                       const uint8_t *bytes,
                       size_t size);

/* Copy the note, which is empty at first. The caller frees its bytes.
 * Errors: -ESTALE the session is unknown; -ENOMEM */
MUST_CHECK int sessions_get_note(struct sessions *sessions,
                                 uint64_t id,
                                 struct sessions_note *ret_note);

/* As mapped_uses_add(). */
bool sessions_note_mapped(struct sessions *sessions,
                          uint64_t mount,
                          const Gabion__MappedFile *file);

/* Stall detection; call it before expiring sessions. If the previous call was
 * more than `gap_ms` ago, this process may have been stalled and unable to
 * receive heartbeats. All live sessions then count as active now, and the
 * function returns the milliseconds since the previous call. Otherwise it
 * returns 0, as it does on the first call at which sessions exist. */
int64_t sessions_detect_stall(struct sessions *sessions, int64_t gap_ms);

/* Mark the sessions that have timed out, unless they become dormant. List up to
 * `max` of all marked sessions, in ascending order, and return their number. A
 * marked session is rejected from then on, but keeps its orphans until
 * sessions_remove(). */
size_t sessions_expired(struct sessions *sessions,
                        uint64_t *ret_ids,
                        size_t max);

/* Begin the grace period of an expired session, unless it has begun. Orphans
 * from `next_orphan` on were made after the expiry. Call it before
 * sessions_remove(), which discards the known inodes. Errors: -ENOMEM */
MUST_CHECK int sessions_begin_grace(struct sessions *sessions,
                                    uint64_t id,
                                    uint64_t next_orphan);

/* Record that the live session `id` belongs to the mount that has lost
 * `previous`, which is claimed (session_dormancy.h). Ignored if the two belong
 * to different confined clients. */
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
 * there is no session, open or in its grace period. */
int64_t sessions_next_expiry_ms(struct sessions *sessions);

struct sessions_orphan {
    uint64_t number;
    uint64_t ino;
    bool is_needed; /* result */
};

/* Determine which of the orphans some session still needs. */
void sessions_find_needed(struct sessions *sessions,
                          struct sessions_orphan *orphans,
                          size_t n);

/* As sessions_find_needed(), but leave out the orphans that only wait for the
 * next heartbeats of mounts that are running. */
void sessions_find_lasting(struct sessions *sessions,
                           struct sessions_orphan *orphans,
                           size_t n);

/* As sessions_find_needed(), for a cluster that is short of space. */
void sessions_find_essential(struct sessions *sessions,
                             struct sessions_orphan *orphans,
                             size_t n);
