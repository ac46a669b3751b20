/* Restores the order of a mount's calls among the records of one message.
 *
 * A commit is the last op of its message, so it follows deferred ops that are
 * newer than its data (docs/design/write-back.md). */
#pragma once

#include "common/err.h"
#include "proto/feed.pb-c.h"

/* The records from `first` on describe the commit of one file, one for each of
 * its names. Move them before the client's later changes, and give them the
 * names that the file had then. Errors: -ENOMEM */
MUST_CHECK int feed_order_commit(Gabion__FeedRow *row, size_t first);
