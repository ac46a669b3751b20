#include "storaged/meta/db/meta_loan.h"

#include <errno.h>

#include "storaged/meta/db/meta_db_internal.h"

/* Run a statement on the loan's row. Errors: -ENOENT it has changed nothing */
static int change(struct meta_db *db,
                  enum meta_statement which,
                  const struct meta_loan *loan)
{
    int rc = meta_db_run(db, which,
                         SQL_VALUES(loan->object.session, loan->object.serial,
                                    loan->borrower, loan->number));

    return rc == 0 && sqlite3_changes(db->writer.handle) == 0 ? -ENOENT : rc;
}

/* Add `sign` times the size of a lent object to its live bytes. */
static int count(struct meta_db *db, const struct object_id *id, int64_t sign)
{
    uint64_t size = 0;
    int rc = meta_object_live_size(db, id, &size);

    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    return meta_object_tally_add(&db->tally, id, sign * (int64_t)size);
}

int meta_loan_grant(struct meta_db *db, const struct meta_loan *loan)
{
    int rc = change(db, META_LOAN_RENEW, loan);

    if (rc != -ENOENT) {
        return rc;
    }
    rc = change(db, META_LOAN_INSERT, loan);
    return rc != 0 ? rc : count(db, &loan->object, 1);
}

int meta_loan_end(struct meta_db *db, const struct meta_loan *loan)
{
    int rc = change(db, META_LOAN_DELETE, loan);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    return count(db, &loan->object, -1);
}

int meta_loan_refuse(struct meta_db *db, uint32_t owner, uint64_t number)
{
    return meta_db_run(db, META_LOAN_REFUSE, SQL_VALUES(owner, number));
}

int meta_loan_check(struct meta_db *db, uint32_t owner, uint64_t number)
{
    int rc = meta_db_integer(db, META_LOAN_IS_REFUSED,
                             SQL_VALUES(owner, number), nullptr);

    return rc == 0 ? -ERR_MUST_COPY : rc == -ENOENT ? 0 : rc;
}
