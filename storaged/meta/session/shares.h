/* Shared leases, *shares*: which sessions may believe what they were told of
 * an inode, be it attributes, bytes, or the names in a directory (Gray and
 * Cheriton, "Leases", SOSP 1989).
 *
 *   answer ─► granted ── another session changes the inode ─► recalled ─► gone
 *                                                      acknowledged, or term
 * over
 *
 * 1. A share comes with an answer, unless the inode has changed since the read
 *    began.
 * 2. All shares of a session count for one term, SHARE_TERM_MS, which it renews
 *    by asking what has been recalled: no renewal leaves a recall untold.
 * 3. A change is never held up, its answer is. Whoever changes an inode, or
 *    sees it changed, is in *debt* to all who may still believe the old one,
 *    and is not answered until they have acknowledged or their terms are over.
 * 4. A new leader does not know what its predecessor has granted. It recalls
 *    everything, and all sessions are in debt to each other.
 *
 * In the leader's memory only. Knows nothing of networks: see share_service.h.
 * Thread-safe; nothing blocks. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/validate.h"

/* Of one session, and of all. Beyond that nothing is granted, and who has most
 * is asked to give all back. */
#define SHARES_OF_SESSION_MAX 131072u
#define SHARES_MAX            524288u

struct shares;

/* `mono_ms` is the clock, normally clock_mono_ms(). Errors: -ENOMEM */
MUST_CHECK int shares_new(int64_t (*mono_ms)(void), struct shares **ret_shares);
void shares_free(struct shares *shares); /* NULL is allowed */

/* The replica begins to lead in this term of Raft, with these sessions.
 * Errors: -ENOMEM it must not serve */
MUST_CHECK int shares_lead(struct shares *shares,
                           uint64_t raft_term,
                           const uint64_t *sessions,
                           size_t n_sessions);

/* It ceases to: all is forgotten. */
void shares_resign(struct shares *shares);

/* A session has been opened, which begins its first term; or closed. */
void shares_open(struct shares *shares, uint64_t session);
void shares_close(struct shares *shares, uint64_t session);

/* The inode is being changed for the session, which keeps its own share; 0: for
 * the shard itself. Only a session that `waits` gets into debt. */
void shares_change(struct shares *shares,
                   uint64_t session,
                   uint64_t ino,
                   bool waits);

/* What has been changed is committed: reads see it. */
void shares_commit(struct shares *shares);

/* For shares_grant(): taken before a read, or SHARES_NOW by who applies ops. */
#define SHARES_NOW UINT64_MAX
uint64_t shares_moment(struct shares *shares);

/* What the session is answered hangs on the inode. */
void shares_see(struct shares *shares, uint64_t session, uint64_t ino);

/* The same, and it is told what the inode was like at `moment` or later.
 * Returns whether it may go on believing that. */
bool shares_grant(struct shares *shares,
                  uint64_t session,
                  uint64_t ino,
                  uint64_t moment);

/* Whether the session may be answered. `*ticket` is 0 at first and then keeps
 * the debts out that are made later.
 * Errors: -EAGAIN not yet, but within SHARE_TERM_MS
 *         -EREMCHG this replica does not lead, or has not all the time */
MUST_CHECK int shares_check(struct shares *shares,
                            uint64_t session,
                            uint64_t *ticket);

/* The session has dropped what was recalled up to that number. One that this
 * leader has not told is ignored. */
void shares_acknowledge(struct shares *shares,
                        uint64_t session,
                        uint64_t number);

/* Begin a new term, for a request that came before the replica last made sure
 * that it leads. False: it is refused, until the session has acknowledged what
 * is overdue. */
bool shares_renew(struct shares *shares, uint64_t session);

/* What a session has yet to acknowledge. */
struct shares_recalled {
    uint64_t number; /* of the last recall */
    bool is_all;     /* else those of `inos` */
    size_t n_inos;
    uint64_t inos[SHARE_RECALLS_MAX];
};

/* Errors: -ESTALE no such session; -EREMCHG this replica does not lead */
MUST_CHECK int shares_list_recalled(struct shares *shares,
                                    uint64_t session,
                                    struct shares_recalled *ret_recalled);
