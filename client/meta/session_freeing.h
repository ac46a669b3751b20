/* The session's part in freeing deleted data for a writer that is short of
 * room. A shard frees an orphan only after heartbeats of all mounts.
 * Thread-safe. */
#pragma once

struct session;

/* Have the heartbeats sent now. Does not block. */
void session_hasten_heartbeats(struct session *session);

/* Wait briefly until the shards know which of its orphans the mount has closed.
 */
void session_report_closed(struct session *session);

/* Whether a recent removal has yet to reach its shard. */
bool session_is_removing(struct session *session);
