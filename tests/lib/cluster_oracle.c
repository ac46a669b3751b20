#include "tests/lib/cluster_oracle.h"

#include <errno.h>
#include <string.h>

#include "storaged/meta/check/meta_check_internal.h"
#include "storaged/meta/db/meta_db_internal.h"

static const char tables[] =
    "CREATE TABLE inode(ino INTEGER PRIMARY KEY, mode, nlink, parent);"
    "CREATE TABLE name(ino, parent, type);"
    "CREATE TABLE locked(ino);";

/* What is about to change: locked inodes, and where names are locked. */
static const char copy[] =
    "INSERT OR IGNORE INTO inode SELECT ino, mode, nlink, parent"
    " FROM shard.inode;"
    "INSERT INTO name SELECT ino, parent, type FROM shard.dentry;"
    "INSERT INTO locked SELECT ino FROM shard.lock WHERE name = x'';"
    "INSERT INTO locked SELECT d.ino FROM shard.lock l JOIN shard.dentry d"
    " ON d.parent = l.ino AND d.name = l.name;";

static const char indexes[] = "CREATE INDEX name_ino ON name(ino);"
                              "CREATE INDEX name_parent ON name(parent);";

#define UNLOCKED(ino) ino " NOT IN (SELECT ino FROM locked)"

static const char *const rules[] = {
    "SELECT printf('directory %d: a name leads to inode %d, which is nowhere',"
    " n.parent, n.ino) FROM name n LEFT JOIN inode i ON i.ino = n.ino"
    " WHERE i.ino IS NULL AND " UNLOCKED("n.ino"),
    "SELECT printf('directory %d: a name says type %o of inode %d with mode "
    "%o', n.parent, n.type, n.ino, i.mode)"
    " FROM name n JOIN inode i ON i.ino = n.ino"
    " WHERE n.type <> i.mode & 61440",
    "SELECT printf('inode %d: nlink %d, names %d in all shards', i.ino,"
    " i.nlink, count(n.ino)) FROM inode i LEFT JOIN name n ON n.ino = i.ino"
    " WHERE " UNLOCKED("i.ino") " AND NOT " META_IS_DIRECTORY(
        "i.mode") " GROUP BY i.ino HAVING count(n.ino) <> i.nlink",
    "SELECT printf('directory %d: parent %d, but %d names in all shards, one "
    "of "
    "them in %d', i.ino, i.parent, count(n.ino), max(n.parent))"
    " FROM inode i LEFT JOIN name n ON n.ino = i.ino"
    " WHERE " UNLOCKED("i.ino") " AND " META_IS_DIRECTORY(
        "i.mode") " AND i.ino <> 1 GROUP BY i.ino HAVING count(n.ino) <> "
                  "(i.nlink > 0)"
                  " OR (i.nlink > 0 AND max(n.parent) <> i.parent)",
    "SELECT printf('directory %d: cannot be reached from the root through all "
    "shards', ino) FROM inode WHERE " META_IS_DIRECTORY(
        "mode") " AND nlink > 0 AND ino NOT IN"
                " (WITH RECURSIVE tree(ino) AS (VALUES (1)"
                " UNION SELECT ino FROM locked UNION"
                " SELECT n.ino FROM tree JOIN name n ON n.parent = tree.ino"
                " WHERE " META_IS_DIRECTORY("n.type") ") SELECT ino FROM tree)",
};

static int copy_shard(struct meta_sql *sql, struct meta_db *db)
{
    char *attach = sqlite3_mprintf("ATTACH %Q AS shard; BEGIN", db->path);
    int rc = attach != NULL ? meta_db_flush(db) : -ENOMEM;

    if (rc == 0) {
        rc = meta_sql_exec(sql, attach);
    }
    sqlite3_free(attach);
    if (rc == 0) {
        rc = meta_sql_exec(sql, copy);
    }
    return rc != 0 ? rc : meta_sql_exec(sql, "COMMIT; DETACH shard");
}

int cluster_oracle(struct meta_db *const dbs[],
                   size_t n,
                   struct meta_findings *ret_findings)
{
    struct meta_sql sql = { 0 };
    int code = sqlite3_open_v2(
        "", &sql.handle, /* a temporary file */
        SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX, NULL);
    int rc = meta_sql_errno(code);

    memset(ret_findings, 0, sizeof *ret_findings);
    if (rc == 0) {
        (void)sqlite3_busy_timeout(sql.handle, META_SQL_BUSY_MS);
        rc = meta_sql_exec(&sql, tables);
    }
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = copy_shard(&sql, dbs[i]);
    }
    if (rc == 0) {
        rc = meta_sql_exec(&sql, indexes);
    }
    for (size_t i = 0; i < sizeof rules / sizeof rules[0] && rc == 0; i++) {
        rc = meta_check_rule(sql.handle, rules[i], ret_findings);
    }
    meta_sql_close(&sql);
    if (rc != 0) {
        meta_findings_clear(ret_findings);
    }
    return rc;
}
