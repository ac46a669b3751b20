#include "storaged/meta/query/meta_read_rewrite.h"

#include <errno.h>
#include <sys/param.h>

#include "common/feature.h"
#include "common/object/policy.h"
#include "storaged/meta/db/meta_extent.h"
#include "storaged/meta/db/meta_object.h"
#include "storaged/meta/query/meta_read_hold.h"
#include "storaged/meta/query/meta_read_internal.h"

int meta_read_sparse(struct meta_reader *reader,
                     const struct object_id *after,
                     size_t limit,
                     struct object_id *ret_ids,
                     size_t *ret_n)
{
    sqlite3_stmt *rows = meta_reader_statement(
        reader, READ_SPARSE, SQL_VALUES(after->session, after->serial, limit));
    int rc = 0;

    *ret_n = 0;
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        ret_ids[(*ret_n)++] = meta_sql_object(rows, 0);
    }
    return rc;
}

bool meta_is_worn(uint64_t size, uint64_t live)
{
    return live > 0 && live + MAX(size / 64, 4096) <= size;
}

/* Replace `live` by the number of bytes that have an extent. */
static int count_distinct(struct meta_reader *reader, struct meta_worn *object)
{
    sqlite3_stmt *rows = nullptr;
    uint64_t end = 0;
    int rc = meta_sql_query(
        &reader->sql,
        "SELECT object_offset, length FROM extent"
        " WHERE session = ?1 AND serial = ?2 AND session <> 0"
        " UNION ALL SELECT object_offset, length FROM old_extent"
        " WHERE session = ?1 AND serial = ?2 AND session <> 0 ORDER BY 1",
        SQL_VALUES(object->id.session, object->id.serial), &rows);

    object->live = 0;
    SQL_FOR_ROWS (rows, &rc) {
        uint64_t start = MAX(end, meta_sql_u64(rows, 0));

        end = MAX(end, meta_sql_u64(rows, 0) + meta_sql_u64(rows, 1));
        object->live += end - start;
    }
    return rc;
}

int meta_read_worn(struct meta_reader *reader,
                   int (*visit)(void *context, const struct meta_worn *object),
                   void *context)
{
    /* A loan and a whole clone each add the size of the object. */
    static const char worn[] =
        "SELECT session, serial, size, live, iif(live > size, (SELECT count(*)"
        " FROM loan WHERE session = o.session AND serial = o.serial), 0)"
        " FROM object o WHERE live % size <> 0";
    bool can_share =
        meta_db_feature_level(reader->db) >= FEATURE_LEVEL_DORMANCY;
    struct meta_holds holds;
    sqlite3_stmt *rows = nullptr;
    int rc = meta_read_holds(reader, &holds);

    if (rc == 0) {
        rc = meta_sql_query(&reader->sql,
                            can_share ? worn
                                      : "SELECT session, serial, size, live, 0"
                                        " FROM object WHERE live < size",
                            nullptr, 0, &rows);
    }
    SQL_FOR_ROWS (rows, &rc) {
        struct meta_worn object = { .id = meta_sql_object(rows, 0),
                                    .size = meta_sql_u64(rows, 2),
                                    .live = meta_sql_u64(rows, 3) };
        uint64_t lent = meta_sql_u64(rows, 4) * object.size;
        bool is_needed;

        object.live -= MIN(object.live, lent);
        object.is_shared =
            lent > 0 || object_id_shard(&object.id) != reader->db->id.shard;
        if (object.live > object.size) {
            rc = count_distinct(reader, &object);
        }
        is_needed = !meta_is_worn(object.size, object.live) ||
                    (object.is_shared && !can_share);
        if (rc == 0 && !is_needed && holds.left_ms_max > 0) {
            rc = meta_read_any_covered(reader, &object.id, 1, &is_needed);
        }
        if (rc == 0 && !is_needed) {
            rc = visit(context, &object);
        }
    }
    return rc;
}

static struct meta_piece to_piece(sqlite3_stmt *row)
{
    return (struct meta_piece){
        .ino = meta_sql_u64(row, 0),
        .offset = meta_sql_u64(row, 1),
        .length = meta_sql_u64(row, 2),
        .object_offset = meta_sql_u64(row, 3),
        .object = { .id = meta_sql_object(row, 4),
                    .size = meta_sql_u64(row, 6),
                    .k = (uint32_t)sqlite3_column_int64(row, 7),
                    .m = (uint32_t)sqlite3_column_int64(row, 8),
                    .unit = (uint32_t)sqlite3_column_int64(row, 9),
                    .missing = (uint32_t)sqlite3_column_int64(row, 10),
                    .is_narrow = (sqlite3_column_int64(row, 9) &
                                  META_UNIT_NARROW) != 0 },
        .live = meta_sql_u64(row, 11),
        .died = sqlite3_column_count(row) > 12 ? meta_sql_u64(row, 12) : 0,
    };
}

static int read_pieces(sqlite3_stmt *rows,
                       size_t limit,
                       struct meta_piece *ret_pieces,
                       size_t *ret_n)
{
    int rc = 0;

    *ret_n = 0;
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        ret_pieces[(*ret_n)++] = to_piece(rows);
    }
    return rc;
}

int meta_read_on_object(struct meta_reader *reader,
                        const struct object_id *id,
                        size_t limit,
                        struct meta_piece *ret_pieces,
                        size_t *ret_n)
{
    const int64_t values[] = { (int64_t)id->session, (int64_t)id->serial,
                               (int64_t)limit };

    *ret_n = 0;
    return read_pieces(meta_reader_statement(reader, READ_ON_OBJECT, values, 3),
                       limit, ret_pieces, ret_n);
}

int meta_read_pieces(struct meta_reader *reader,
                     uint64_t ino,
                     uint64_t offset,
                     size_t limit,
                     struct meta_piece *ret_pieces,
                     size_t *ret_n)
{
    int rc = read_pieces(meta_reader_statement(reader, READ_PIECES,
                                               SQL_VALUES(ino, offset, limit)),
                         limit, ret_pieces, ret_n);

    for (size_t i = 0; i < *ret_n; i++) {
        const struct object_id *id = &ret_pieces[i].object.id;

        ret_pieces[i].is_borrowed =
            id->session != 0 && object_id_shard(id) != reader->db->id.shard;
    }
    return rc;
}

int meta_read_next_live(struct meta_reader *reader,
                        const struct object_id *after,
                        struct object_id *ret_id)
{
    sqlite3_stmt *row = meta_reader_statement(
        reader, READ_NEXT_LIVE, SQL_VALUES(after->session, after->serial));
    int rc = meta_sql_row(row);

    if (rc == 0) {
        ret_id->session = meta_sql_u64(row, 0);
        ret_id->serial = meta_sql_u64(row, 1);
        (void)sqlite3_reset(row);
    }
    return rc;
}

/* clang-format off */
#define SMALL_PIECES(table, died, condition) \
    "SELECT e.ino, e.offset, e.length, e.object_offset, o.session, o.serial," \
    " o.size, o.k, o.m, o.unit, o.missing, o.live, " died \
    " FROM object o CROSS JOIN " table " e INDEXED BY " table "_object" \
    " ON e.session = o.session AND e.serial = o.serial AND e.session <> 0" \
    " WHERE o.session = ?1 AND o.serial = ?2 AND e.length <= ?7" \
    " AND (e.ino, e.offset) >= (?3, ?4)" \
    " AND (e.ino, e.offset, " died ") > (?3, ?4, ?5) AND (" condition ")"
#define IS_SMALL \
    "(SELECT allocated FROM inode i WHERE i.ino = e.ino) <= ?7"
#define WAS_SMALL(condition) \
    "EXISTS (SELECT 1 FROM old_inode i WHERE i.ino = e.ino" \
    " AND i.allocated <= ?7 AND i.died > e.born" condition ")"

static const char small_pieces[] =
    SMALL_PIECES("extent", "0", IS_SMALL " OR " WAS_SMALL("")) " UNION ALL "
    SMALL_PIECES("old_extent", "e.died", WAS_SMALL(" AND i.born < e.died"))
    " ORDER BY 1, 2, 13 LIMIT ?6";
/* clang-format on */

int meta_read_small_pieces(struct meta_reader *reader,
                           const struct meta_piece *after,
                           size_t limit,
                           struct meta_piece *ret_pieces,
                           size_t *ret_n)
{
    const struct object_id *id = &after->object.id;
    const int64_t values[] = { (int64_t)id->session, (int64_t)id->serial,
                               (int64_t)after->ino,  (int64_t)after->offset,
                               (int64_t)after->died, (int64_t)limit,
                               META_INLINE_MAX };
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(&reader->sql, small_pieces, values, 7, &rows);

    *ret_n = 0;
    return rc != 0 ? rc : read_pieces(rows, limit, ret_pieces, ret_n);
}

int meta_read_rewrite_item(struct meta_reader *reader,
                           uint64_t ino,
                           struct meta_rewrite_item *ret_note)
{
    sqlite3_stmt *row =
        meta_reader_statement(reader, READ_REWRITE_QUEUE, SQL_VALUES(ino));
    struct meta_inode inode;
    int rc = meta_sql_row(row);

    if (rc != 0) {
        return rc;
    }
    *ret_note = (struct meta_rewrite_item){
        .ino = meta_sql_u64(row, 0),
        .why = (uint32_t)sqlite3_column_int64(row, 1),
        .mark = meta_sql_u64(row, 2),
        .changed_ns = INT64_MIN,
    };
    (void)sqlite3_reset(row);
    rc = meta_reader_inode(reader, ret_note->ino, &inode);
    if (rc == 0) {
        ret_note->changed_ns = inode.ctime_ns;
        ret_note->used_ns = MAX(inode.atime_ns, inode.mtime_ns);
        ret_note->size = inode.size;
        ret_note->policy = inode.policy;
    }
    return rc == -ENOENT ? 0 : rc;
}

int meta_read_skip_unnoted(struct meta_reader *reader,
                           const struct meta_rewrite_item *note,
                           uint64_t *offset)
{
    uint64_t number = *offset / META_REGION_SIZE;
    int rc;

    if (note->why != META_REWRITE_REGIONS) {
        return 0;
    }
    rc = meta_reader_integer(reader, READ_REGION, SQL_VALUES(note->ino, number),
                             &number);
    if (rc == 0 && *offset < number * META_REGION_SIZE) {
        *offset = number * META_REGION_SIZE;
    }
    return rc;
}

int meta_read_next_object(struct meta_reader *reader, uint64_t *ret_number)
{
    int rc =
        meta_reader_integer(reader, READ_NEXT_OBJECT, nullptr, 0, ret_number);

    return rc == -ENOENT ? -EBADMSG : rc;
}

/* clang-format off */
#define OF_TIER(index, condition) \
    "SELECT session, serial FROM object " index " WHERE k = ?1 AND m = ?2" \
    " AND (session, serial) > (?4, ?5) AND " condition " AND live > 0" \
    " ORDER BY session, serial"
#define USES(table, columns, join) \
    "SELECT e.ino, e.offset, e.length, e.object_offset, o.session, o.serial," \
    " o.size, o.k, o.m, o.unit, o.missing, o.live, " columns \
    " FROM object o CROSS JOIN " table " e INDEXED BY " table "_object" \
    " ON e.session = o.session AND e.serial = o.serial AND e.session <> 0 " \
    join " JOIN inode i ON i.ino = e.ino WHERE o.session = ?1 AND o.serial = ?2"

static const char of_class[] =
    OF_TIER("", "serial & 3 = ?3 AND " OBJECT_IS_MARKED_SQL);
static const char of_no_class[] =
    OF_TIER("INDEXED BY object_policy", "NOT (" OBJECT_IS_MARKED_SQL ")");
static const char narrow[] =
    "SELECT session, serial FROM object WHERE (session, serial) > (?4, ?5)"
    " AND " META_IS_NARROW " AND live > 0 ORDER BY session, serial";

/* An old extent follows the last policy that its file has had. */
static const char uses[] =
    USES("extent", "0, i.policy, i.atime, i.ctime, i.nlink = 0 AND EXISTS"
         " (SELECT 1 FROM trash t WHERE t.ino = e.ino AND until_ms > 0)", "CROSS")
    " UNION ALL "
    USES("old_extent", "e.died, coalesce(i.policy, (SELECT policy FROM old_inode"
         " WHERE ino = e.ino ORDER BY died DESC)), 0, 0, 1", "LEFT");
/* clang-format on */

int meta_read_of_tier(struct meta_reader *reader,
                      uint32_t tier,
                      const struct object_id *after,
                      size_t limit,
                      struct object_id *ret_ids,
                      size_t *ret_n)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(
        &reader->sql,
        tier == META_TIER_NARROW               ? narrow
        : policy_class(tier) != DISK_CLASS_ANY ? of_class
                                               : of_no_class,
        SQL_VALUES(policy_k(tier), policy_m(tier), policy_class(tier),
                   after->session, after->serial),
        &rows);

    *ret_n = 0;
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        ret_ids[(*ret_n)++] = meta_sql_object(rows, 0);
    }
    return rc;
}

int meta_read_uses(struct meta_reader *reader,
                   const struct object_id *id,
                   void (*visit)(void *context, const struct meta_use *use),
                   void *context)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(&reader->sql, uses,
                            SQL_VALUES(id->session, id->serial), &rows);

    SQL_FOR_ROWS (rows, &rc) {
        const struct meta_use use = { to_piece(rows),
                                      (uint32_t)meta_sql_u64(rows, 13),
                                      meta_sql_u64(rows, 16) != 0,
                                      sqlite3_column_int64(rows, 14),
                                      sqlite3_column_int64(rows, 15) };

        visit(context, &use);
    }
    return rc;
}

/* clang-format off */
#define ALL_OF_OBJECT \
    "SELECT 0, 0, size, 0, session, serial, size, k, m, unit, missing, live, 0"
#define MEMBERS(key) \
    ALL_OF_OBJECT ", coalesce(margin, m) FROM root CROSS JOIN object" \
    " LEFT JOIN repair USING (session, serial)" \
    " LEFT JOIN kept USING (session, serial)" \
    " WHERE (" key ") = (root_session, root_serial) AND live > 0" \
    " AND died IS NULL AND coalesce(margin, m) >= 0"

static const char members[] =
    "WITH root(root_session, root_serial) AS (SELECT"
    " coalesce(origin_session, ?1), coalesce(origin_serial, ?2) FROM object"
    " WHERE session = ?1 AND serial = ?2) "
    MEMBERS("session, serial") " UNION ALL "
    MEMBERS("origin_session, origin_serial") " AND origin_session IS NOT NULL";
/* clang-format on */

int meta_read_object_piece(struct meta_reader *reader,
                           const struct object_id *id,
                           struct meta_piece *ret_piece)
{
    sqlite3_stmt *rows = nullptr;
    size_t n = 0;
    int rc = meta_sql_query(&reader->sql,
                            ALL_OF_OBJECT " FROM object WHERE session = ?1"
                                          " AND serial = ?2 AND live > 0",
                            SQL_VALUES(id->session, id->serial), &rows);

    if (rc == 0) {
        rc = read_pieces(rows, 1, ret_piece, &n);
    }
    return rc == 0 && n == 0 ? -ENOENT : rc;
}

int meta_read_member(struct meta_reader *reader,
                     const struct object_id *id,
                     uint32_t policy,
                     struct meta_member *ret_member)
{
    sqlite3_stmt *rows = nullptr;
    bool is_found = false;
    int rc = meta_sql_query(&reader->sql, members,
                            SQL_VALUES(id->session, id->serial), &rows);

    SQL_FOR_ROWS (rows, &rc) {
        const struct object_info object = to_piece(rows).object;
        uint32_t margin = (uint32_t)meta_sql_u64(rows, 13);

        if (object_id_compare(&object.id, id) != 0 && !object.is_narrow &&
            object_id_shard(&object.id) == reader->db->id.shard &&
            policy_of_object(&object.id, object.k, object.m, object.unit) ==
                policy &&
            (!is_found || margin > ret_member->margin)) {
            *ret_member = (struct meta_member){ object, margin };
            is_found = true;
        }
    }
    return rc == 0 && !is_found ? -ENOENT : rc;
}

int meta_read_loan_number(struct meta_reader *reader,
                          const struct object_id *id,
                          uint32_t borrower,
                          uint64_t *ret_number)
{
    sqlite3_stmt *rows = nullptr;
    int rc =
        meta_sql_query(&reader->sql,
                       "SELECT number FROM loan"
                       " WHERE session = ?1 AND serial = ?2 AND borrower = ?3",
                       SQL_VALUES(id->session, id->serial, borrower), &rows);

    *ret_number = 0;
    SQL_FOR_ROWS (rows, &rc) {
        *ret_number = meta_sql_u64(rows, 0);
    }
    return rc == 0 && *ret_number == 0 ? -ENOENT : rc;
}
