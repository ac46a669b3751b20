/* Start-up recovery of a block store: reconciles the index with the segments.
 *
 * Each segment is scanned from the offset that the index covers, or from its
 * start if the index is new. A record is accepted if its header is valid. In
 * the range that the previous process may have been writing when it ended, the
 * payload must be valid too. Invalid data is skipped up to the next header, and
 * truncated after the last one. Tombstones and removals apply to all records,
 * regardless of position. A bad sector counts as invalid data. After any other
 * failed read, the segment is left unchanged and is scanned again at the next
 * start. A segment that has the final size in the index is not opened, and none
 * of its rows is read, unless it is among the last ones of a disk that may have
 * been rolled back. */
#pragma once

#include "common/err.h"

struct block_store;

/* Discover the segment files of a store that has loaded none yet. Start-up
 * only.
 * Errors, described in `msg`: -EBADMSG two segments have the same number; -EIO,
 * -ENOMEM and others of the filesystem. */
MUST_CHECK int recovery_find_segments(struct block_store *store,
                                      struct errmsg *msg);

/* Scan the segments. `is_new` means that the index is empty, because it was
 * lost or the store is new. Call at start-up, before any other use. The call
 * may be repeated with a new index if the index turns out to be damaged.
 * Errors, described in `msg`: -EIO, -ENOSPC, -ENOMEM and others of the
 * filesystem. */
MUST_CHECK int recovery_run(struct block_store *store,
                            bool is_new,
                            struct errmsg *msg);
