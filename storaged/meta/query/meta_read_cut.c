#include "storaged/meta/query/meta_read_cut.h"

#include "storaged/meta/query/meta_read_internal.h"

/* Run a query for one row of two integers. */
static int read_pair(struct meta_reader *reader,
                     enum reader_statement which,
                     const int64_t values[],
                     size_t n,
                     uint64_t *ret_first,
                     uint64_t *ret_second)
{
    sqlite3_stmt *row = meta_reader_statement(reader, which, values, n);
    int rc = meta_sql_row(row);

    if (rc == 0) {
        *ret_first = meta_sql_u64(row, 0);
        *ret_second = meta_sql_u64(row, 1);
        (void)sqlite3_reset(row);
    }
    return rc;
}

int meta_read_cut(struct meta_reader *reader,
                  uint64_t ino,
                  uint64_t offset,
                  struct meta_cut *ret_cut)
{
    return read_pair(reader, READ_CUT, SQL_VALUES(ino, offset), &ret_cut->start,
                     &ret_cut->end);
}

int meta_read_cut_file(struct meta_reader *reader,
                       uint64_t after,
                       uint64_t *ret_ino,
                       uint64_t *ret_start)
{
    return read_pair(reader, READ_CUT_FILE, SQL_VALUES(after), ret_ino,
                     ret_start);
}
