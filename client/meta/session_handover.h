/* Continuing a session in another process. The shards do not notice that, so
 * the session keeps its locks, leases and orphans. While a session is *frozen*,
 * threads that submit an op wait. */
#pragma once

#include "client/ledger/ledger.h"
#include "client/meta/session.h"

/* Freeze the session, also after an error, and describe it.
 * Errors: -EAGAIN ops are deferred or in flight; -EIO it has been evicted */
MUST_CHECK int session_save(struct session *session,
                            struct arena *arena,
                            Gabion__SavedMount *saved);
void session_thaw(struct session *session);

/* The other process has the frozen session: send no further request. */
void session_abandon(struct session *session);

/* Connect to the leaders of all shards, within a few seconds. */
void session_find_leaders(struct session *session);

/* Close this new session and freeze it. */
void session_stand_by(struct session *session);

/* After session_stand_by(), become the saved session. It stays frozen.
 * Errors: -EPERM it is that of another client; -ESTALE it has followed a newer
 * cluster map; -EPROTO */
MUST_CHECK int session_load(struct session *session,
                            const Gabion__SavedSession *saved);

/* Record the session and its ops from now on. `ledger` is borrowed, or NULL. */
void session_set_ledger(struct session *session, struct ledger *ledger);

/* Queue an op of a crashed process. Call in the order of the ledger.
 * Errors: -ENOMEM */
MUST_CHECK int session_load_op(struct session *session,
                               const Gabion__SavedOp *saved);

/* That process has promised these bytes, so they need no grant. */
void session_load_promise(struct session *session,
                          uint32_t shard,
                          uint64_t size);

/* Its pending data refers to this op and promise (session_order.h). Call after
 * session_load_op(). */
void session_load_order(struct session *session,
                        uint64_t op_position,
                        uint64_t promise);

/* Thaw the loaded session and start its heartbeats. Errors: -EAGAIN no thread
 */
MUST_CHECK int session_resume(struct session *session);
