/* Shared leases, called *shares*: which sessions may cache an inode's
 * attributes, its data, or the names in a directory (Gray and Cheriton,
 * "Leases", SOSP 1989).
 *
 *   reply ─► granted ───────────────► recalled ─────────────► released
 *                    another session           acknowledged,
 *                    changes the inode         or term over
 *
 * 1. A reply grants a share, unless the inode has changed since the read began.
 * 2. All shares of a session are valid for one term, SHARE_TERM_MS. The session
 *    renews the term by polling for recalls, so every renewal reports all
 *    pending recalls.
 * 3. A change is never delayed, but its reply is. A session that changes an
 *    inode, or reads the change, is in *debt* to all sessions that may still
 *    cache the old state. Its reply is held until they have acknowledged the
 *    recall or their terms have expired.
 * 4. A new leader does not know what its predecessor has granted. It recalls
 *    everything, and all sessions are in debt to each other.
 *
 * The state is only in the leader's memory. The RPC layer is in
 * share_service.h. Thread-safe; nothing blocks. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/validate.h"

/* Maximum shares of one session, and of all sessions. Beyond these nothing is
 * granted, and all shares of the session that holds the most are recalled. */
#define SHARES_OF_SESSION_MAX 131072u
#define SHARES_MAX            524288u

struct shares;

/* `mono_ms` is the clock, normally clock_mono_ms(). Errors: -ENOMEM */
MUST_CHECK int shares_new(int64_t (*mono_ms)(void), struct shares **ret_shares);
void shares_free(struct shares *shares); /* NULL is allowed */

/* The replica becomes the leader in this Raft term, with these sessions.
 * Errors: -ENOMEM; the replica must then not serve requests */
MUST_CHECK int shares_lead(struct shares *shares,
                           uint64_t raft_term,
                           const uint64_t *sessions,
                           size_t n_sessions);

/* The replica has lost the leadership: discard all state. */
void shares_resign(struct shares *shares);

/* Report that a session has been opened, which begins its first lease term, or
 * that it has been closed. */
void shares_open(struct shares *shares, uint64_t session);
void shares_close(struct shares *shares, uint64_t session);

/* Report that the inode is being changed on behalf of `session`, which keeps
 * its own share; 0 stands for the shard itself. The session incurs debt only if
 * `waits` is true. */
void shares_change(struct shares *shares,
                   uint64_t session,
                   uint64_t ino,
                   bool waits);

/* Report that the changes have been committed and are visible to reads. */
void shares_commit(struct shares *shares);

/* The `moment` for shares_grant(): call shares_moment() before a read, or pass
 * SHARES_NOW while applying ops. */
#define SHARES_NOW UINT64_MAX
uint64_t shares_moment(struct shares *shares);

/* Record that the reply to the session depends on the inode. */
void shares_see(struct shares *shares, uint64_t session, uint64_t ino);

/* Like shares_see(), for a reply that contains the inode's state at `moment` or
 * later. Returns whether a share was granted, so that the session may cache
 * that state. */
bool shares_grant(struct shares *shares,
                  uint64_t session,
                  uint64_t ino,
                  uint64_t moment);

/* Check whether the reply to the session may be sent. Set `*ticket` to 0 before
 * the first call; in later calls it excludes debts incurred after the first.
 * Errors: -EAGAIN not yet, but within SHARE_TERM_MS
 *         -EREMCHG this replica is not the leader, or lost the leadership after
 *                  the first call */
MUST_CHECK int shares_check(struct shares *shares,
                            uint64_t session,
                            uint64_t *ticket);

/* Record that the session has released the shares recalled up to `number`. A
 * number that this leader has not sent is ignored. */
void shares_acknowledge(struct shares *shares,
                        uint64_t session,
                        uint64_t number);

/* Begin a new lease term, for a request that arrived before the replica last
 * confirmed its leadership. Returns false if the renewal is denied until the
 * session acknowledges its overdue recalls. */
bool shares_renew(struct shares *shares, uint64_t session);

/* The recalls that a session has yet to acknowledge. */
struct shares_recalled {
    uint64_t number; /* of the last recall */
    bool is_all;     /* all shares; false: only those in `inos` */
    size_t n_inos;
    uint64_t inos[SHARE_RECALLS_MAX];
};

/* Errors: -ESTALE no such session; -EREMCHG this replica is not the leader */
MUST_CHECK int shares_list_recalled(struct shares *shares,
                                    uint64_t session,
                                    struct shares_recalled *ret_recalled);
