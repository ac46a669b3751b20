/* Writes all pages of a database again, in one transaction. The new pages have
 * no remains of deleted rows. The old ones leave the main file at the next
 * complete checkpoint.
 *
 * `sql` has no transaction or statement in progress.
 * Errors, after which the content is unchanged: those of meta_sql.h */
#pragma once

#include "storaged/sql/meta_sql.h"

/* Its duration is proportional to the content. Errors: also -ENOSPC if less
 * than three times the content is free */
MUST_CHECK int sql_rebuild(struct meta_sql *sql);

/* The *mark* is a number with which the owner records its rebuilds. It is in no
 * row, so replicas may differ in it, but a copy of the pages has it too. */
MUST_CHECK int sql_rebuild_get_mark(struct meta_sql *sql, uint32_t *ret_mark);
MUST_CHECK int sql_rebuild_set_mark(struct meta_sql *sql, uint32_t mark);
