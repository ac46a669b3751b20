/* Continuing a session in another process. The shards do not notice that, so
 * the session keeps its locks, leases and orphans. While a session is *frozen*,
 * threads that submit an op wait. */
#pragma once

#include "client/meta/saved.h"
#include "client/meta/session.h"

/* Freeze the session, also after an error, and describe it.
 * Errors: -EAGAIN ops are deferred or in flight; -EIO it has been evicted */
MUST_CHECK int session_save(struct session *session,
                            struct arena *arena,
                            Gabion__SavedMount *saved);
void session_thaw(struct session *session);

/* The other process has the frozen session: send no further request. */
void session_abandon(struct session *session);

/* Find the leaders of all shards, then close this new session and freeze it. */
void session_stand_by(struct session *session);

/* After session_stand_by(), become the saved session. It stays frozen.
 * Errors: -EPERM it is that of another client; -ESTALE it has followed a newer
 * cluster map; -EPROTO */
MUST_CHECK int session_load(struct session *session,
                            const Gabion__SavedSession *saved);

/* Thaw the loaded session and start its heartbeats. Errors: -EAGAIN no thread
 */
MUST_CHECK int session_resume(struct session *session);
