#include "storaged/meta/query/meta_read_repair.h"

#include <errno.h>

#include "storaged/meta/query/meta_read_internal.h"

static struct meta_stored_object to_stored(sqlite3_stmt *row)
{
    return (struct meta_stored_object){
        .id = meta_sql_object(row, 0),
        .size = meta_sql_u64(row, 2),
        .k = (uint32_t)sqlite3_column_int64(row, 3),
        .m = (uint32_t)sqlite3_column_int64(row, 4),
        .unit = (uint32_t)sqlite3_column_int64(row, 5),
        .is_live = sqlite3_column_int64(row, 6) > 0,
        .is_marked = sqlite3_column_type(row, 7) != SQLITE_NULL,
        .mark = meta_sql_u64(row, 7),
        .margin = sqlite3_column_int(row, 8),
        .missing = (uint32_t)sqlite3_column_int64(row, 9),
    };
}

static int read_rows(sqlite3_stmt *rows,
                     size_t limit,
                     struct meta_stored_object *ret_objects,
                     size_t *ret_n)
{
    int rc = 0;

    *ret_n = 0;
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        ret_objects[(*ret_n)++] = to_stored(rows);
    }
    return rc;
}

static sqlite3_stmt *select_objects(struct meta_reader *reader,
                                    enum reader_statement which,
                                    bool with_borrowed,
                                    const struct object_id *after,
                                    size_t limit)
{
    static const struct object_id first = { 0, 0 };
    int64_t owner = with_borrowed ? -1 : (int64_t)reader->db->id.shard;

    if (after == nullptr) {
        after = &first;
    }
    return meta_reader_statement(
        reader, which, SQL_VALUES(after->session, after->serial, limit, owner));
}

int meta_read_objects(struct meta_reader *reader,
                      const struct object_id *after,
                      size_t limit,
                      struct meta_stored_object *ret_objects,
                      size_t *ret_n)
{
    return read_rows(select_objects(reader, READ_OBJECTS, false, after, limit),
                     limit, ret_objects, ret_n);
}

int meta_read_used_objects(struct meta_reader *reader,
                           bool with_borrowed,
                           const struct object_id *after,
                           size_t limit,
                           struct meta_stored_object *ret_objects,
                           size_t *ret_n)
{
    return read_rows(
        select_objects(reader, READ_USED_OBJECTS, with_borrowed, after, limit),
        limit, ret_objects, ret_n);
}

int meta_read_last_object(struct meta_reader *reader,
                          uint64_t session,
                          struct object_id *ret_id)
{
    sqlite3_stmt *row = nullptr;
    int rc = meta_sql_query(&reader->sql,
                            "SELECT session, serial FROM object"
                            " WHERE session <= ?1"
                            " ORDER BY session DESC, serial DESC LIMIT 1",
                            SQL_VALUES(session), &row);

    *ret_id = (struct object_id){ 0, 0 };
    if (rc == 0) {
        rc = meta_sql_row(row);
    }
    if (rc == 0) {
        ret_id->session = meta_sql_u64(row, 0);
        ret_id->serial = meta_sql_u64(row, 1);
        (void)sqlite3_reset(row);
    }
    return rc == -ENOENT ? 0 : rc;
}

int meta_read_object_size(struct meta_reader *reader,
                          const struct object_id *id,
                          uint64_t *ret_size)
{
    sqlite3_stmt *rows = meta_reader_statement(
        reader, READ_OBJECT, SQL_VALUES(id->session, id->serial));
    int rc = 0;

    *ret_size = 0;
    SQL_FOR_ROWS (rows, &rc) {
        *ret_size = meta_sql_u64(rows, 0);
    }
    return rc;
}

int meta_read_recent_objects(struct meta_reader *reader,
                             int64_t since_ms,
                             struct meta_object_list *ret_list)
{
    *ret_list = (struct meta_object_list){ .ids = nullptr };
    return recent_objects_list(&reader->db->recent, since_ms, &ret_list->ids,
                               &ret_list->n_ids);
}

int meta_read_listed_objects(struct meta_reader *reader,
                             struct meta_object_list *list,
                             size_t limit,
                             struct meta_stored_object *ret_objects,
                             size_t *ret_n)
{
    int rc = 0;

    *ret_n = 0;
    while (rc == 0 && list->next_index < list->n_ids && *ret_n < limit) {
        const struct object_id *id = &list->ids[list->next_index++];
        /* SQLite compares signed numbers, so serial -1 precedes serial 0. */
        const struct object_id before = { id->session, id->serial - 1 };
        struct meta_stored_object *next = &ret_objects[*ret_n];
        size_t n = 0;

        if (id == list->ids || object_id_compare(id - 1, id) != 0) {
            rc = meta_read_objects(reader, &before, 1, next, &n);
        }
        *ret_n += n > 0 && object_id_compare(id, &next->id) == 0;
    }
    return rc;
}

int meta_read_repairs(struct meta_reader *reader,
                      uint64_t next_mark,
                      const struct meta_stored_object *after,
                      size_t limit,
                      struct meta_stored_object *ret_objects,
                      size_t *ret_n)
{
    static const struct meta_stored_object first = { .margin = INT32_MIN };

    if (after == nullptr) {
        after = &first;
    }
    return read_rows(
        meta_reader_statement(reader, READ_REPAIRS,
                              SQL_VALUES(after->margin, after->id.session,
                                         after->id.serial, limit, next_mark)),
        limit, ret_objects, ret_n);
}

int meta_read_marked_since(struct meta_reader *reader,
                           uint64_t mark,
                           meta_stored_object_cb *visit,
                           void *context)
{
    sqlite3_stmt *rows =
        meta_reader_statement(reader, READ_MARKED_SINCE, SQL_VALUES(mark));
    int rc = 0;

    SQL_FOR_ROWS (rows, &rc) {
        const struct meta_stored_object object = to_stored(rows);

        rc = visit(context, &object);
    }
    return rc;
}

uint64_t meta_read_misplaced_below(const struct meta_reader *reader)
{
    return reader->db->misplaced_below;
}

int meta_read_costly_loans(struct meta_reader *reader,
                           const struct meta_loan *after,
                           size_t limit,
                           struct meta_loan *ret_loans,
                           size_t *ret_n)
{
    sqlite3_stmt *rows;
    int rc = 0;

    *ret_n = 0;
    rows = meta_reader_statement(reader, READ_COSTLY_LOANS,
                                 SQL_VALUES(after->object.session,
                                            after->object.serial,
                                            after->borrower, limit));
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        ret_loans[(*ret_n)++] = (struct meta_loan){
            .object = meta_sql_object(rows, 0),
            .borrower = (uint32_t)sqlite3_column_int64(rows, 2),
            .number = meta_sql_u64(rows, 3),
        };
    }
    return rc;
}

int meta_read_target_layout(struct meta_reader *reader,
                            uint64_t *ret_layout,
                            uint64_t *ret_pass)
{
    sqlite3_stmt *row = meta_reader_statement(reader, READ_LAYOUT, nullptr, 0);
    int rc = meta_sql_row(row);

    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    *ret_layout = meta_sql_u64(row, 0);
    *ret_pass = meta_sql_u64(row, 1);
    (void)sqlite3_reset(row);
    return 0;
}
