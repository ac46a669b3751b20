/* The consistency rules whose form depends on the feature level. */
#pragma once

#include "storaged/meta/check/meta_check_internal.h"

/* The rule that an object's live bytes are those of its extents, and its size
 * for each of its `n_loans`. */
#define LIVE_RULE(extents, n_loans)                                            \
    "SELECT printf('object %x/%x: live %d, extents of %d bytes, %d loans',"    \
    " o.session, o.serial, o.live, coalesce(e.bytes, 0), " n_loans ")"         \
    " FROM object o"                                                           \
    " LEFT JOIN (SELECT session, serial, sum(length) AS bytes FROM " extents   \
    " WHERE session <> 0 GROUP BY session, serial) e ON e.session = o.session" \
    " AND e.serial = o.serial"                                                 \
    " WHERE o.live <> coalesce(e.bytes, 0) + o.size * " n_loans

/* The number of rows that a table has for the object `o`. */
#define N_ROWS(table)              \
    "(SELECT count(*) FROM " table \
    " WHERE session = o.session AND serial = o.serial)"

/* The rule that extents end within their file, apart from `cut_bytes` of an
 * extent `e` of the inode `i`. */
#define SIZE_RULE(cut_bytes)                                            \
    "SELECT printf('inode %d: size %d, extents up to %d', ino, i.size," \
    " max(e.offset + e.length)) FROM extent e JOIN inode i USING (ino)" \
    " WHERE e.offset + e.length > i.size AND e.offset + e.length"       \
    " - max(e.offset, i.size) > " cut_bytes " GROUP BY ino"

#define ORPHAN_RULE(is_unused)                                                 \
    "SELECT printf('inode %d: nlink %d, orphan %d', i.ino, i.nlink, i.orphan)" \
    " FROM inode i"                                                            \
    " LEFT JOIN orphan o ON o.number = i.orphan AND o.ino = i.ino"             \
    " WHERE (" is_unused ") <> (o.number IS NOT NULL) OR (i.orphan <> 0) <>"   \
    " (o.number IS NOT NULL)"

#define INLINE_RULE(n_old_extents)                                             \
    "SELECT printf('inode %d: the inline bytes at %d belong to no extent, or " \
    "to"                                                                       \
    " several', ino, offset)"                                                  \
    " FROM inline_data d LEFT JOIN extent e USING (ino, offset)"               \
    " WHERE (e.session IS 0 AND e.data IS NULL) + " n_old_extents " <> 1"

/* Run the forms for a level below FEATURE_LEVEL_TRASH.
 * Errors: those of meta_check_rule() */
MUST_CHECK int legacy_rules_check(sqlite3 *handle,
                                  uint32_t level,
                                  struct meta_findings *findings);
