/* The part of the file store that serves the write-back of deferred ops. */
#pragma once

#include "client/file/file.h"

/* As file_store_commit() for all shards, but only for the data that must
 * precede the deferred ops up to `op_position` (session_last_deferred()). */
MUST_CHECK int file_store_commit_before(struct file_store *store,
                                        uint64_t op_position);
