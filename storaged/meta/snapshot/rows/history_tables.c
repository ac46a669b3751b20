#include "storaged/meta/snapshot/rows/history_tables.h"

#include "cluster/meta/ino.h"

static_assert(INO_REALM_SHIFT == 41 && OBJECT_REALMS_MAX == 4096,
              "HISTORY_SEER() has these numbers");
static_assert(HISTORY_RUN == 64, "the SQL on old_run has this number");

/* clang-format off */

/* Adding the column rewrites no row. A row that a move brings from a shard
 * without it has NULL there, which INSERT OR REPLACE turns into the default. */
#define CREATE(table, key, columns) \
    "ALTER TABLE " table " ADD COLUMN born INTEGER NOT NULL DEFAULT 0;" \
    "CREATE TABLE old_" table "(id INTEGER PRIMARY KEY, died INTEGER," \
    " born INTEGER, " columns ");" \
    "CREATE INDEX old_" table "_key ON old_" table "(" key ", died, born);"

/* OR FAIL saves SQLite a statement journal. Any failure is fatal anyway. */
#define KEEP(table, columns, condition) \
    "INSERT OR FAIL INTO old_" table " SELECT NULL, ?1, born, " columns \
    " FROM " table " WHERE born <= ?2 AND " condition

/* `number` is the table's value of enum history_table. */
#define SCAN(number, table, columns) \
    "SELECT r.died, id, born, " columns " FROM old_run r CROSS JOIN old_" table \
    " t ON id BETWEEN first AND first + 63 AND +t.died = +r.died" \
    " WHERE tbl = " #number " AND (r.died, first) > (?1, ?2 - 63)" \
    " AND r.died <= ?3 AND (+r.died > ?1 OR +id > ?2) ORDER BY r.died, first, id"

#define DELETE(table) "DELETE FROM old_" table " WHERE id = ?1"

#define TRIM(table) \
    "DELETE FROM old_run AS r WHERE tbl = ?1 AND (died, first) > (?2, ?3 - 64)" \
    " AND (died, first) <= (?4, ?5) AND NOT EXISTS (SELECT 1 FROM old_" table \
    " t WHERE id BETWEEN first AND first + 63 AND +t.died = r.died)"

#define CHECK(number, table, ino, key) \
    "SELECT printf('inode %d: its old " table " row %d is in no run', " ino \
    ", id) FROM old_" table " t WHERE NOT EXISTS (SELECT 1 FROM old_run r" \
    " WHERE tbl = " #number " AND r.died = t.died AND first = id & -64)" \
    " UNION ALL " \
    "SELECT printf('inode %d: no snapshot sees its old " table " row of" \
    " epochs %d to %d', " ino ", born, died) FROM old_" table \
    " WHERE NOT EXISTS (SELECT 1 FROM prune)" \
    " AND " HISTORY_LAST_SEER(ino, "born", "died") " IS NULL UNION ALL" \
    " SELECT printf('inode %d: its " table " row of epoch %d overlaps another" \
    " version, or lies in the future', " ino ", born) FROM" \
    " (SELECT *, lag(died) OVER (PARTITION BY " key " ORDER BY died) AS before" \
    " FROM (SELECT " key ", born, died FROM old_" table " UNION ALL" \
    " SELECT " key ", born, epoch + 1 FROM history, " table \
    " WHERE born > epoch OR " ino " IN (SELECT " ino " FROM old_" table ")))" \
    " WHERE born < before OR born >= died"

/* What a snapshot reports of an inode, apart from its number. */
#define INODE_COLUMNS \
    "mode, nlink, uid, gid, rdev, size, allocated, mtime, ctime," \
    " data_version, n_xattrs, parent, next_cookie, policy, attr_version"

const struct history_sql history_tables[HISTORY_TABLES] = {
    [HISTORY_EXTENT] = {
        CREATE("extent", "ino, offset",
               "ino INTEGER, offset INTEGER, length INTEGER, session INTEGER,"
               " serial INTEGER, object_offset INTEGER, data BLOB")
        "CREATE INDEX old_extent_object ON old_extent(session, serial)"
        " WHERE session <> 0;"
        "CREATE INDEX old_extent_inline ON old_extent(ino, died, offset)"
        " WHERE session = 0 AND length > 64;", /* META_INLINE_IN_ROW_MAX */
        "INSERT OR FAIL INTO old_extent SELECT NULL, ?1, born, ino, ?4, ?5,"
        " session, serial, object_offset + (?4 - ?3), substr(coalesce("
        "data, (SELECT d.data FROM inline_data d WHERE d.ino = ?2"
        " AND d.offset = ?3)), ?4 - ?3 + 1, ?5)"
        " FROM extent WHERE ino = ?2 AND offset = ?3",
        SCAN(0, "extent", "ino, session, serial, length, " HISTORY_IS_IN_PLACE),
        DELETE("extent"),
        TRIM("extent"),
        CHECK(0, "extent", "ino", "ino, offset"),
    },
    [HISTORY_INODE] = {
        CREATE("inode", "ino", "ino INTEGER, " INODE_COLUMNS),
        KEEP("inode", "ino, " INODE_COLUMNS, "ino = ?3 AND nlink > 0"),
        SCAN(1, "inode", "ino"),
        DELETE("inode"),
        TRIM("inode"),
        CHECK(1, "inode", "ino", "ino"),
    },
    [HISTORY_DENTRY] = {
        CREATE("dentry", "parent, name",
               "parent INTEGER, name BLOB, ino INTEGER, type INTEGER,"
               " cookie INTEGER")
        "CREATE INDEX old_dentry_cookie ON old_dentry(parent, cookie, died);",
        "INSERT OR FAIL INTO old_dentry"
        " VALUES (NULL, ?1, ?2, ?3, ?7, ?4, ?5, ?6)",
        SCAN(2, "dentry", "parent"),
        DELETE("dentry"),
        TRIM("dentry"),
        CHECK(2, "dentry", "parent", "parent, name"),
    },
    [HISTORY_CUT] = {
        CREATE("cut", "ino, end", "ino INTEGER, end INTEGER, start INTEGER"),
        KEEP("cut", "ino, end, start", "ino = ?3 AND end = ?4"),
        SCAN(3, "cut", "ino"),
        DELETE("cut"),
        TRIM("cut"),
        CHECK(3, "cut", "ino", "ino, end"),
    },
    [HISTORY_XATTR] = {
        CREATE("xattr", "ino, name", "ino INTEGER, name BLOB, value BLOB"),
        KEEP("xattr",
             "ino, name, coalesce(value, (SELECT v.value FROM xattr_value v"
             " WHERE v.ino = ?3 AND v.name = xattr.name))",
             "ino = ?3 AND (?5 IS NULL OR name = ?5) ORDER BY name"),
        SCAN(4, "xattr", "ino"),
        DELETE("xattr"),
        TRIM("xattr"),
        CHECK(4, "xattr", "ino", "ino, name"),
    },
    [HISTORY_SYMLINK] = {
        CREATE("symlink", "ino", "ino INTEGER, target BLOB"),
        KEEP("symlink", "ino, target", "ino = ?3"),
        SCAN(5, "symlink", "ino"),
        DELETE("symlink"),
        TRIM("symlink"),
        CHECK(5, "symlink", "ino", "ino"),
    },
    [HISTORY_EXTRA] = {
        CREATE("inode_extra", "ino",
               "ino INTEGER, version_offset, annotation BLOB"),
        KEEP("inode_extra", "ino, version_offset, annotation",
             "ino = ?3 AND draft = 0"),
        SCAN(6, "inode_extra", "ino"),
        DELETE("inode_extra"),
        TRIM("inode_extra"),
        CHECK(6, "inode_extra", "ino", "ino"),
    },
    [HISTORY_LINK] = {
        CREATE("link", "ino, entry",
               "ino INTEGER, entry BLOB, parent INTEGER, name BLOB"),
        KEEP("link", "ino, entry, parent, name", "ino = ?3 AND entry = ?5"),
        SCAN(7, "link", "ino"),
        DELETE("link"),
        TRIM("link"),
        CHECK(7, "link", "ino", "ino, entry"),
    },
};

const char history_keep_with_birth[] =
    KEEP("inode", "ino, " INODE_COLUMNS ", birth", "ino = ?3 AND nlink > 0");

const char history_schema[] =
    "CREATE TABLE history(id INTEGER PRIMARY KEY, epoch, size);"
    "INSERT INTO history VALUES (1, 0, 0);"
    "CREATE TABLE epoch(number INTEGER PRIMARY KEY, locked_until_ms);"
    "CREATE TABLE epoch_realm(realm INTEGER, number INTEGER,"
    " PRIMARY KEY (realm, number)) WITHOUT ROWID;"
    "CREATE INDEX epoch_realm_number ON epoch_realm(number);"
    "CREATE TABLE prune(id INTEGER PRIMARY KEY, tbl, died, after, last);"
    "CREATE TABLE old_run(tbl INTEGER, died INTEGER, first INTEGER,"
    " PRIMARY KEY (tbl, died, first)) WITHOUT ROWID;";

/* clang-format on */
