/* Reading a snapshot: the reader swaps its queries on the tables of files for
 * these, which have the same parameters and columns. ?9 is the snapshot. */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/snapshot/rows/history_report.h"

/* clang-format off */

/* The conditions under which the snapshot sees the row `t`. */
#define LIVE "t.born <= ?9"
#define OLD  "t.born <= ?9 AND +t.died > ?9"

/* The rows `t` that the snapshot sees. With an ORDER BY along the key, SQLite
 * merges both tables without sorting. */
#define ROWS(columns, table, joins, condition) \
    "SELECT " columns " FROM " table " t" joins \
    " WHERE " condition " AND " LIVE " UNION ALL" \
    " SELECT " columns " FROM old_" table " t" joins \
    " WHERE " condition " AND " OLD

/* Join the row of the inode `ino`, as `live` or else as `old`. */
#define JOIN(table, live, old, ino) \
    " LEFT JOIN " table " " live " ON " live ".ino = " ino \
    " AND " live ".born <= ?9 LEFT JOIN old_" table " " old " ON " old ".id =" \
    " iif(" live ".ino IS NULL, (SELECT v.id FROM old_" table " v" \
    " WHERE v.ino = " ino " AND v.died > ?9 ORDER BY v.died LIMIT 1), NULL)" \
    " AND " old ".born <= ?9"

#define JOIN_INODE(ino) JOIN("inode", "i", "o", ino)
#define JOIN_EXTRA(ino) JOIN("inode_extra", "x", "y", ino)
#define INODE(column)   "coalesce(i." #column ", o." #column ")"
#define EXTRA(column)   "coalesce(x." #column ", y." #column ")"

/* As in meta_inode_from_row(): not retained or sealed, without lease and change
 * marks, and with the mtime as atime. */
#define INODE_COLUMNS \
    INODE(ino) "," INODE(mode) " & ~(0x301 << 32)," INODE(nlink) "," INODE(uid) \
    "," INODE(gid) "," INODE(rdev) "," INODE(size) "," INODE(allocated) \
    "," INODE(mtime) "," INODE(mtime) "," INODE(ctime) "," INODE(data_version) \
    "," INODE(n_xattrs) "," INODE(parent) "," INODE(next_cookie) ", 0," \
    INODE(policy) ", 0, 0, 0, 0," INODE(attr_version)
#define EXTRA_COLUMNS EXTRA(version_offset) "," EXTRA(annotation)

/* The upper bound saves a scan of the entries that were created later. */
#define LISTING(columns, joins) \
    ROWS("t.name, t.ino, t.cookie, t.type" columns, "dentry", joins, \
         "t.parent = ?1 AND t.cookie > ?2 AND t.cookie < (SELECT " \
         INODE(next_cookie) " FROM (SELECT 1)" JOIN_INODE("?1") ")") \
    " ORDER BY 3 LIMIT ?3"

/* No extent is longer than OBJECT_SIZE_MAX. */
#define EXTENTS(table, is_seen) \
    "SELECT offset, length, session, serial, object_offset, data, born" \
    " FROM " table \
    " t WHERE ino = ?1 AND " is_seen " AND offset + length > ?2 AND offset >=" \
    " coalesce((SELECT offset FROM " table " t WHERE ino = ?1 AND " is_seen \
    " AND offset BETWEEN ?2 - (64 << 20) AND ?2 ORDER BY offset DESC), ?2)"

/* The queries that return these columns of inodes. */
#define INODE_VIEWS(columns) \
    [READ_INODE] = \
        "SELECT " columns " FROM (SELECT 1)" JOIN_INODE("?1") \
        " WHERE " INODE(nlink) " > 0", \
    [READ_INFO] = \
        "SELECT " EXTRA_COLUMNS "," columns " FROM (SELECT 1)" \
        JOIN_INODE("?1") JOIN_EXTRA("?1") " WHERE " INODE(nlink) " > 0", \
    [READ_DIR_PLUS] = LISTING("," columns, JOIN_INODE("t.ino")), \
    [READ_BY_NAME] = \
        ROWS(EXTRA_COLUMNS ", t.name, t.ino, t.type," columns, "dentry", \
             JOIN_INODE("t.ino") JOIN_EXTRA("t.ino"), \
             "t.parent = ?1 AND t.name >= ?2") " ORDER BY 3"

/* These take precedence unless an old schema lacks the column. */
static const char *const birth_texts[READ_STATEMENTS] = {
    INODE_VIEWS(INODE_COLUMNS ", 0, 0, 0," INODE(birth)),
};

static const char *const view_texts[READ_STATEMENTS] = {
    INODE_VIEWS(INODE_COLUMNS),
    [READ_NEXT_EXTRA] =
        "SELECT ?1, coalesce(length(x.annotation), length(y.annotation))"
        " FROM (SELECT 1)" JOIN_EXTRA("?1"),
    [READ_ENTRY] = ROWS("ino, type", "dentry", "", "parent = ?1 AND name = ?2"),
    [READ_DIR] = LISTING("", ""),
    [READ_ALL_NAMES] =
        ROWS("parent, name, ino", "dentry", "", "(parent, name) > (?1, ?2)")
        " ORDER BY 1, 2",
    [READ_SYMLINK] = ROWS("target", "symlink", "", "ino = ?1"),
    [READ_XATTR] = ROWS("value", "xattr", "", "ino = ?1 AND name = ?2"),
    [READ_XATTR_NAMES] = ROWS("name", "xattr", "", "ino = ?1") " ORDER BY 1",
    [READ_EXTENTS] =
        EXTENTS("extent", LIVE) " UNION ALL " EXTENTS("old_extent", OLD)
        " ORDER BY 1 LIMIT ?3",
    [READ_CUT] =
        ROWS("start, end", "cut", "", "ino = ?1 AND end > ?2")
        " ORDER BY 2 LIMIT 1",
};

/* clang-format on */

static_assert(OBJECT_SIZE_MAX == 64 << 20, "EXTENTS() has this number");

static int prepare_views(struct meta_reader *reader)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && !reader->has_views && i < READ_STATEMENTS;
         i++) {
        const char *text =
            meta_db_has_births(reader->db) && birth_texts[i] != nullptr
                ? birth_texts[i]
                : view_texts[i];

        if (text != nullptr) {
            rc = meta_sql_query(&reader->sql, text, nullptr, 0,
                                &reader->views[i]);
        }
    }
    reader->has_views = rc == 0;
    return rc;
}

/* Errors: -ESTALE the snapshot is not listed */
static int read_realms(struct meta_reader *reader, uint64_t snapshot)
{
    sqlite3_stmt *rows = nullptr;
    int end_rc = -ESTALE;
    int rc = meta_sql_query(&reader->sql,
                            "SELECT realm FROM epoch_realm WHERE number = ?1",
                            SQL_VALUES(snapshot), &rows);

    memset(reader->realms, 0, sizeof reader->realms);
    SQL_FOR_ROWS (rows, &rc) {
        unsigned realm = (unsigned)sqlite3_column_int(rows, 0);

        if (realm < OBJECT_REALMS_MAX) {
            reader->realms[realm / 64] |= UINT64_C(1) << realm % 64;
        } else {
            memset(reader->realms, 0xff, sizeof reader->realms);
        }
        end_rc = 0;
    }
    return rc != 0 ? rc : end_rc;
}

int meta_reader_view(struct meta_reader *reader, uint64_t snapshot)
{
    int rc = 0;

    assert(reader->is_running);
    if (snapshot != 0) {
        rc = prepare_views(reader);
        if (rc == 0) {
            rc = read_realms(reader, snapshot);
        }
    }
    reader->snapshot = rc == 0 ? snapshot : 0;
    reader->plain_end = reader->plain_first;
    return rc;
}

/* ------------------------------------------------------------- ReadHistory */

int meta_read_history_summary(struct meta_reader *reader,
                              struct history_summary *ret_summary)
{
    return history_report_summary(&reader->sql, ret_summary);
}

static int fill_history(struct meta_reader *reader,
                        const void *request_ptr,
                        void *reply_ptr)
{
    const Gabion__ReadHistoryRequest *request = request_ptr;
    Gabion__ReadHistoryReply *reply = reply_ptr;
    struct history_summary summary;
    int rc = history_report_summary(&reader->sql, &summary);

    reply->epoch = summary.epoch;
    reply->is_pruning = summary.is_pruning;
    if (rc == 0 && !request->omits_list) {
        rc = history_report_list(&reader->sql, &reply->snapshot,
                                 &reply->n_snapshot);
    }
    return rc == 0 && request->with_sizes
               ? history_report_sizes(&reader->sql, reply)
               : rc;
}

int meta_read_history(struct meta_reader *reader,
                      const Gabion__ReadHistoryRequest *request,
                      Gabion__ReadHistoryReply **ret_reply)
{
    return meta_reader_answer(
        reader, 0, (struct reader_steps){ fill_history, nullptr }, request,
        &gabion__read_history_reply__descriptor, ret_reply);
}
