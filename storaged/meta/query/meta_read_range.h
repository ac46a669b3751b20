/* The names around a missing one, from which the holder of a directory's lease
 * learns that other names are missing too (docs/design/names.md). */
#pragma once

#include "storaged/meta/query/meta_read.h"

/* Set the reply's `first_name`, `next_name` and `name_filter`, within the
 * transaction that has not found the request's name.
 * Errors: -ENOENT a transaction between shards might add a name; -ENOMEM; those
 * of SQLite */
MUST_CHECK int meta_read_range(struct meta_reader *reader,
                               const Gabion__LookupRequest *request,
                               Gabion__AttrReply *reply);
