/* Queries about the retention of files (storaged/meta/db/meta_retention.h).
 * Both can fail with the errors of SQLite. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/db/meta_inode.h"

/* Set `info->retention` if the inode has one. The reader must still see the
 * state from which the inode was read. Errors: -ENOMEM */
MUST_CHECK int meta_read_retention(struct meta_reader *reader,
                                   const struct meta_inode *inode,
                                   Gabion__InodeInfo *info);

/* Get the earliest end of a running period in the slots that the shard serves,
 * or 0 if there is none. */
MUST_CHECK int meta_read_retention_end(struct meta_reader *reader,
                                       int64_t *ret_until_ms);
