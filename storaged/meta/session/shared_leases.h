/* Shared leases: which sessions may cache an inode's attributes, its data, or
 * the names in a directory (Gray and Cheriton, "Leases", SOSP 1989).
 *
 *   reply ─► granted ───────────────► recalled ─────────────► released
 *                    another session           acknowledged,
 *                    changes the inode         or term over
 *
 * 1. A reply grants a lease, unless the inode has changed since the read began.
 * 2. All leases of a session are valid for one term, SHARED_LEASE_TERM_MS. The
 * session renews the term by polling for recalls, so every renewal reports all
 *    pending recalls.
 * 3. A change is never delayed, but its reply is. A session that changes an
 *    inode, or reads the change, *waits* for all sessions that may still
 *    cache the old state. Its reply is held until they have acknowledged the
 *    recall or their terms have expired.
 * 4. A new leader does not know what its predecessor has granted. It recalls
 *    everything, and all sessions wait for each other.
 * 5. A session that is *idle* has no term, so no session waits for it. Its
 *    leases are still recalled, and it can use the others in its next term.
 *    The database lists the idle sessions, so that this holds for a new leader.
 *    The same goes for dormant sessions.
 *
 * All other state is only in the leader's memory. The RPC layer is in
 * lease_service.h. Thread-safe; nothing blocks. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/validate/validate.h"
#include "common/err.h"

/* Maximum leases of one session, and of all sessions. Beyond these, and beyond
 * lease_quota.h, nothing is granted. At four fifths of a limit, all leases of
 * the session that holds the most are recalled. The rest is for the leases that
 * are granted until it has released them. */
constexpr unsigned SHARED_LEASES_PER_SESSION_MAX = 163840;
constexpr unsigned SHARED_LEASES_MAX = 655360;

struct shared_leases;

/* `mono_ms` is the clock, normally clock_mono_ms(). Errors: -ENOMEM */
MUST_CHECK int shared_leases_new(int64_t (*mono_ms)(void),
                                 struct shared_leases **ret_shares);
void shared_leases_free(
    struct shared_leases *shared_leases); /* NULL is allowed */

/* Set a callback for each inode that a reply to a session may name, before the
 * first use. It is called without a lock, from shared_leases_disclose(),
 * _observe(), _change() and _grant(). `context` is borrowed. */
typedef void shared_leases_disclosed(void *context,
                                     uint64_t session,
                                     uint64_t ino);
void shared_leases_on_disclosure(struct shared_leases *shared_leases,
                                 shared_leases_disclosed *disclosed,
                                 void *context);

/* The replica becomes the leader in this Raft term, with these sessions.
 * Errors: -ENOMEM; the replica must then not serve requests */
MUST_CHECK int shared_leases_lead(struct shared_leases *shared_leases,
                                  uint64_t raft_term,
                                  const uint64_t *sessions,
                                  size_t n_sessions);

/* The replica has lost the leadership: discard all state. */
void shared_leases_resign(struct shared_leases *shared_leases);

/* Report that a session has been opened, which begins its first lease term, or
 * that it has been closed. */
void shared_leases_open(struct shared_leases *shared_leases, uint64_t session);
void shared_leases_close(struct shared_leases *shared_leases, uint64_t session);

/* Report that the session has become idle, or that it no longer is. */
void shared_leases_set_idle(struct shared_leases *shared_leases,
                            uint64_t session,
                            bool is_idle);

/* Report that the session has become dormant, and so has no term, or that it
 * has woken. */
void shared_leases_set_dormant(struct shared_leases *shared_leases,
                               uint64_t session,
                               bool is_dormant);

/* Report that the inode is being changed on behalf of `session`, which keeps
 * its own lease; 0 stands for the shard itself. The session has to wait only if
 * `waits` is true. */
void shared_leases_change(struct shared_leases *shared_leases,
                          uint64_t session,
                          uint64_t ino,
                          bool waits);

/* As shared_leases_change() for all inodes at once. The session, which is no
 * holder, has to wait. */
void shared_leases_change_all(struct shared_leases *shared_leases,
                              uint64_t session);

/* Report that the changes have been committed and are visible to reads. */
void shared_leases_commit(struct shared_leases *shared_leases);

/* The `commit_seq` for shared_leases_grant(): call shared_leases_commit_seq()
 * before a read, or pass SHARED_LEASES_NOW while applying ops. */
constexpr uint64_t SHARED_LEASES_NOW = UINT64_MAX;
uint64_t shared_leases_commit_seq(struct shared_leases *shared_leases);

/* Record that the reply to the session names the inode, but not its state. */
void shared_leases_disclose(struct shared_leases *shared_leases,
                            uint64_t session,
                            uint64_t ino);

/* Record that the reply to the session depends on the inode. */
void shared_leases_observe(struct shared_leases *shared_leases,
                           uint64_t session,
                           uint64_t ino);

/* Like shared_leases_observe(), for a reply that contains the inode's state at
 * `commit_seq` or later. Returns whether a lease was granted, so that the
 * session may cache that state. */
bool shared_leases_grant(struct shared_leases *shared_leases,
                         uint64_t session,
                         uint64_t ino,
                         uint64_t commit_seq);

/* In place of a session: a listener to the feed, which sees all changes, and
 * therefore shares the waits of all sessions. */
constexpr uint64_t SHARED_LEASES_LISTENER = UINT64_MAX;

/* Check whether the reply to the session may be sent. Set `*ticket` to 0 before
 * the first call; in later calls it excludes waits added after the first.
 * Errors: -EAGAIN not yet, but within SHARED_LEASE_TERM_MS
 *         -EREMCHG this replica is not the leader, or lost the leadership after
 *                  the first call */
MUST_CHECK int shared_leases_check(struct shared_leases *shared_leases,
                                   uint64_t session,
                                   uint64_t *ticket);

/* Record that the session has released the leases recalled up to `number`. A
 * number that this leader has not sent is ignored. */
void shared_leases_acknowledge(struct shared_leases *shared_leases,
                               uint64_t session,
                               uint64_t number);

/* Begin a new lease term, for a request that arrived before the replica last
 * confirmed its leadership. Returns false if the renewal is denied until the
 * session acknowledges its overdue recalls, or because it is idle. */
bool shared_leases_renew(struct shared_leases *shared_leases, uint64_t session);

/* Take the next session that has got a recall, or has been closed, since it was
 * last taken.
 * Errors: -ENOENT there is none; -EREMCHG this replica is not the leader */
MUST_CHECK int shared_leases_take_news(struct shared_leases *shared_leases,
                                       uint64_t *ret_session);

/* The recalls that a session has yet to acknowledge. */
struct shared_leases_recalled {
    uint64_t number; /* of the last recall */
    bool is_all;     /* all leases; false: only those in `inos` */
    size_t n_inos;
    uint64_t inos[SHARED_LEASE_RECALLS_MAX];
};

/* Errors: -ESTALE no such session; -EREMCHG this replica is not the leader */
MUST_CHECK int shared_leases_list_recalled(
    struct shared_leases *shared_leases,
    uint64_t session,
    struct shared_leases_recalled *ret_recalled);
