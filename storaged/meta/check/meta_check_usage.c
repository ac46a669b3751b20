/* The invariants of parents.h and usage_shares.h, as far as one shard can check
 * them. */
#include "storaged/meta/check/meta_check_internal.h"
#include "storaged/meta/db/meta_slots.h"

/* Conditions on the inode `i`. The flags are those of meta_inode.h. */
#define IS_COUNTED "(i.mode >> 36 & 1)"
#define IS_IMPLIED "(i.mode >> 37 & 1)"
#define IS_FILE    "NOT " META_IS_DIRECTORY("i.mode")
#define IS_PLACED  "(" IS_FILE " AND i.next_cookie > 1)"

/* No transaction is about to change the inode `i`, or names in `directory`. */
#define IS_STILL(directory) \
    "NOT EXISTS (SELECT 1 FROM lock WHERE lock.ino IN (i.ino, " directory "))"

#define IS_CONVERTED "NOT EXISTS (SELECT 1 FROM name_pass)"

/* clang-format off */
static const char *const rules[] = {
    "SELECT printf('inode %d: nlink %d, but %d names are recorded', ino, nlink,"
    " n) FROM (SELECT ino, nlink, " IS_IMPLIED " AS is_implied, " IS_IMPLIED
    " + (SELECT count(*) FROM link WHERE ino = i.ino) AS n"
    " FROM inode i WHERE " IS_FILE " AND " IS_STILL("i.ino") ")"
    " WHERE n > nlink OR (n < nlink AND (is_implied OR " IS_CONVERTED "))",
    "SELECT printf('inode %d: is missing from the usage', ino) FROM inode i"
    " WHERE " IS_CONVERTED " AND nlink > 0 AND ino <> 1 AND NOT " IS_COUNTED,
    "SELECT printf('inode %d: has no name in its parent %d', ino, parent)"
    " FROM inode i WHERE " IS_FILE " AND " IS_COUNTED " AND CASE"
    " WHEN NOT " IS_IMPLIED " THEN parent NOT IN"
    " (SELECT parent FROM link WHERE ino = i.ino)"
    " ELSE " META_SLOTS_SERVE("meta", "parent") " AND " IS_STILL("i.parent")
    " AND NOT EXISTS (SELECT 1 WHERE (i.ino, i.parent) IN"
    " (SELECT +ino, +parent FROM dentry)) END",
    "SELECT printf('inode %d: counts towards %d without a name there', ino,"
    " next_cookie) FROM inode i WHERE " IS_PLACED " AND next_cookie NOT IN"
    " (SELECT parent FROM link WHERE ino = i.ino)",
    "SELECT printf('inode %d: its recorded name in %d does not exist', l.ino,"
    " l.parent) FROM link l LEFT JOIN inode i ON i.ino = l.ino"
    " LEFT JOIN dentry d ON d.parent = l.parent AND d.name = l.name"
    " WHERE i.ino IS NULL OR (d.ino IS NOT l.ino AND "
    META_SLOTS_SERVE("meta", "l.parent") " AND " IS_STILL("l.parent") ")",

    "SELECT printf('directory %d: its total is off by %d bytes and %d files',"
    " directory, sum(bytes), sum(files)) FROM"
    " (SELECT directory, owner, up_bytes - bytes AS bytes,"
    " up_files - files AS files, is_dirty FROM usage"
    " WHERE base >> 53 = directory >> 53"
    " UNION ALL SELECT directory, owner, -bytes, -files, 0 FROM usage_in)"
    " GROUP BY directory, owner"
    " HAVING NOT max(is_dirty) AND (sum(bytes) <> 0 OR sum(files) <> 0)",
    "SELECT printf('directory %d: its total is added to %d, not to its parent',"
    " directory, up) FROM usage LEFT JOIN inode ON ino = directory"
    " WHERE base >> 53 = directory >> 53 AND NOT is_dirty"
    " AND up <> iif(nlink > 0 AND ino <> 1, parent, 0)",
    "SELECT printf('directory %d: has a total, but does not exist', directory)"
    " FROM usage_in WHERE directory NOT IN (SELECT ino FROM inode)",
};

#define SHARES_RULE(reserved) \
    "SELECT printf('directory %d: the usage from slot %d is off by %d bytes and" \
    " %d files', directory, slot, sum(bytes), sum(files)) FROM" \
    " (SELECT base >> 53 AS slot, directory, owner, bytes, files FROM usage" \
    " UNION ALL SELECT base >> 53, up, owner, -up_bytes, -up_files FROM usage" \
    " WHERE up <> 0" \
    " UNION ALL SELECT ino >> 53, iif(" IS_PLACED ", next_cookie, parent)," \
    " uid << 32 | gid, -min(allocated, size) - (n_xattrs >> 32)" reserved ", -1" \
    " FROM inode i WHERE nlink > 0 AND " IS_COUNTED ")" \
    " GROUP BY slot, directory, owner" \
    " HAVING sum(bytes) <> 0 OR sum(files) <> 0"
/* clang-format on */

int meta_check_usage(sqlite3 *handle, struct meta_findings *findings)
{
    bool has_reserved = sqlite3_table_column_metadata(
                            handle, nullptr, "inode", "reserved", nullptr,
                            nullptr, nullptr, nullptr, nullptr) == SQLITE_OK;
    int rc =
        meta_check_rule(handle,
                        has_reserved ? SHARES_RULE(" - coalesce(reserved, 0)")
                                     : SHARES_RULE(""),
                        findings);

    for (size_t i = 0; rc == 0 && i < sizeof rules / sizeof *rules; i++) {
        rc = meta_check_rule(handle, rules[i], findings);
    }
    return rc;
}
