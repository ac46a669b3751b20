/* Queries for data that a shard has yet to free (jobs/freeing.h).
 * Errors: those of SQLite */
#pragma once

#include "storaged/meta/query/meta_read.h"

/* As meta_read_orphans(), without those that have neither data in objects nor
 * a reservation. */
MUST_CHECK int meta_read_sized_orphans(struct meta_reader *reader,
                                       uint64_t after,
                                       size_t limit,
                                       struct meta_orphan *ret_orphans,
                                       size_t *ret_n);

/* Whether the trash has an entry that no rule has been applied to yet. */
MUST_CHECK int meta_read_has_new_trash(struct meta_reader *reader,
                                       bool *ret_has);
