#include "storaged/meta/query/meta_read_verdict.h"

#include <errno.h>

#include "storaged/meta/query/meta_read_hold.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/query/meta_read_repair.h"

/* An object without a row. */
static int classify_unknown(struct meta_reader *reader,
                            const struct object_id *id,
                            uint32_t *ret_verdict)
{
    int rc = meta_reader_integer(reader, READ_REFUSED,
                                 SQL_VALUES(id->session, id->serial), nullptr);

    *ret_verdict = rc == 0 ? OBJECT_REFUSED : OBJECT_UNKNOWN;
    return rc == -ENOENT ? 0 : rc;
}

/* `is_sure`: unmarked objects are at home. */
static int classify(struct meta_reader *reader,
                    const struct object_id *id,
                    bool is_sure,
                    uint32_t *ret_verdict)
{
    sqlite3_stmt *row = meta_reader_statement(
        reader, READ_HELD, SQL_VALUES(id->session, id->serial));
    int rc = meta_sql_row(row);
    bool is_parked = false;

    if (rc == -ENOENT) {
        return classify_unknown(reader, id, ret_verdict);
    }
    if (rc == 0) {
        bool is_live = sqlite3_column_int64(row, 0) != 0;
        bool is_marked = sqlite3_column_int64(row, 1) != 0;

        *ret_verdict = !is_live                ? OBJECT_GARBAGE
                       : is_marked || !is_sure ? OBJECT_MISPLACED
                                               : OBJECT_HEALTHY;
        (void)sqlite3_reset(row);
    }
    /* A parked object may have its only blocks away from their homes. */
    if (rc == 0 && *ret_verdict == OBJECT_HEALTHY) {
        rc = meta_read_is_parked(reader, id, &is_parked);
        *ret_verdict = is_parked ? OBJECT_MISPLACED : OBJECT_HEALTHY;
    }
    return rc;
}

int meta_read_verdicts(struct meta_reader *reader,
                       const struct object_id *ids,
                       size_t n,
                       uint32_t *ret_verdicts,
                       uint64_t *ret_layout)
{
    uint64_t pass;
    int rc = meta_sql_run(reader->sql.statements[READ_BEGIN]);
    int end_rc;

    if (rc != 0) {
        return rc;
    }
    rc = meta_read_target_layout(reader, ret_layout, &pass);
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = classify(reader, &ids[i], *ret_layout != 0 && pass == 0,
                      &ret_verdicts[i]);
    }
    end_rc = meta_sql_run(reader->sql.statements[READ_END]);
    return rc != 0 ? rc : end_rc;
}

/* A refusal is permanent, so it is read first: it still holds at the moment at
 * which the object is found to have no row. */
int meta_read_loan_verdict(struct meta_reader *reader,
                           const struct object_id *id,
                           uint64_t loan,
                           uint32_t *ret_verdict)
{
    int rc =
        meta_reader_integer(reader, READ_LOAN_REFUSAL,
                            SQL_VALUES(object_id_shard(id), loan), nullptr);
    uint32_t unused;

    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    unused = rc == 0 ? OBJECT_REFUSED : OBJECT_UNKNOWN;
    rc = meta_reader_integer(reader, READ_HELD,
                             SQL_VALUES(id->session, id->serial), nullptr);
    *ret_verdict = rc == -ENOENT ? unused : OBJECT_HEALTHY;
    return rc == -ENOENT ? 0 : rc;
}

int meta_read_loan(struct meta_reader *reader,
                   const struct object_id *id,
                   uint32_t borrower)
{
    const int64_t key[] = { (int64_t)id->session, (int64_t)id->serial,
                            borrower };

    return meta_reader_integer(reader, READ_LOAN, key, 3, nullptr);
}

int meta_read_kept_until(struct meta_reader *reader, int64_t *ret_ns)
{
    uint64_t ns = 0;
    int rc = meta_reader_integer(reader, READ_KEPT_UNTIL, nullptr, 0, &ns);

    *ret_ns = (int64_t)ns;
    return rc == -ENOENT ? 0 : rc;
}
