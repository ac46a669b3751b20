/* Applying each change of a mount's journal once (invariant H8 of
 * docs/design/handover.md). The functions do nothing for an op without a
 * journal, and below FEATURE_LEVEL_JOURNALS. Each may fail with the errors of
 * SQLite. */
#pragma once

#include "storaged/meta/apply/apply_internal.h"

/* Make `apply->journal` that of the op, and store the one that it replaces. */
MUST_CHECK int apply_journal_begin(struct apply *apply);

/* Call before the op's handler. Errors: -ERR_DUPLICATE the marks cover
 * the op or one of its files, and it is late or its journal has been replayed;
 * -ENOTRECOVERABLE see Op.replays */
MUST_CHECK int apply_journal_check(struct apply *apply);

/* The op has succeeded. */
MUST_CHECK int apply_journal_mark(struct apply *apply);
