/* What a shard's database says of objects that nodes hold blocks of. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"
#include "proto/validate.h"
#include "storaged/meta/db/meta_db.h"

/* The verdicts on `n` objects, and the layout they are about, of one state of
 * the database, the last commit. Errors: -EIO, -EBADMSG the database failed */
MUST_CHECK int meta_read_verdicts(struct meta_reader *reader,
                                  const struct object_id *ids,
                                  size_t n,
                                  uint32_t *ret_verdicts,
                                  uint64_t *ret_layout);

/* Until when blocks of unknown objects are to be kept, since the database comes
 * from a backup (meta_restore.h): nanoseconds since the epoch; 0: it does not.
 * Errors: -EIO, -EBADMSG */
MUST_CHECK int meta_read_kept_until(struct meta_reader *reader,
                                    int64_t *ret_ns);
