/* Reports closes to the feed of changes (docs/design/feed.md). */
#pragma once

#include "client/meta/session.h"

/* Submit NoteCloses for inodes of one slot. This does not wait for a shard that
 * is down, even on a hard mount. Errors: those of session_submit() */
MUST_CHECK int session_note_closes(struct session *session,
                                   uint64_t *inos,
                                   size_t n);
