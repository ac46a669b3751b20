/* What the session does for the mount's journal, and in a process that replays
 * one (docs/design/handover.md). Thread-safe. */
#pragma once

#include "client/ledger/saved.h"
#include "client/meta/session.h"

/* The file's pending data up to the change `last` will not be committed,
 * because a deferred op removes the file. */
void session_note_dropped(struct session *session, uint64_t ino, uint64_t last);

/* Let this new session act for the journal's. From now on it serves only that.
 * Errors: -EPERM the journal is another client's */
MUST_CHECK int session_begin_replay(struct session *session,
                                    const Gabion__SavedSession *saved);
bool session_is_replay(struct session *session);

/* Fetch the marks that a shard has of the journal, into `arena`.
 * Errors: -ENOTRECOVERABLE it has forgotten them; -EAGAIN it has yet to reach
 * FEATURE_LEVEL_JOURNALS; those of session_submit() */
MUST_CHECK int session_fetch_marks(struct session *session,
                                   uint32_t shard,
                                   struct arena *arena,
                                   const Gabion__JournalMarks **ret_marks);

/* Freeze the session for session_load_op(), until session_thaw(). */
void session_freeze_replay(struct session *session);

/* If this is a replay and `rc` is not 0, submit no further op (H9). */
void session_stop_replay(struct session *session, int rc);

/* Stop a replay unless `rc` is 0 or the result of a conflict with another
 * client. Returns `rc` if it does, and otherwise 0. */
int session_check_replayed(struct session *session, int rc);

/* The error that has stopped the replay, or 0. */
int session_replay_error(struct session *session);
