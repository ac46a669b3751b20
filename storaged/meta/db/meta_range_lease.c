#include "storaged/meta/db/meta_range_lease.h"

#include <errno.h>

#include "storaged/sql/meta_sql.h"

int meta_range_lease_next(sqlite3_stmt *rows,
                          struct meta_range_lease *ret_lease)
{
    int rc = meta_sql_row(rows);

    if (rc == 0) {
        *ret_lease = (struct meta_range_lease){
            .holder = meta_sql_u64(rows, 0),
            .bytes.first = meta_sql_u64(rows, 1),
            .bytes.end = meta_sql_u64(rows, 2),
            .bytes.stride = meta_sql_u64(rows, 3),
            .bytes.length = meta_sql_u64(rows, 4),
        };
        rc = byte_set_is_valid(ret_lease->bytes) ? 0 : -EBADMSG;
    }
    return rc;
}

int meta_range_lease_find(sqlite3_stmt *rows,
                          struct byte_set bytes,
                          uint64_t *ret_holder)
{
    struct meta_range_lease lease;
    int rc;

    do {
        rc = meta_range_lease_next(rows, &lease);
    } while (rc == 0 && byte_set_meet(bytes, lease.bytes) >= bytes.end);
    (void)sqlite3_reset(rows);
    *ret_holder = rc == 0 ? lease.holder : 0;
    return rc == -ENOENT ? 0 : rc;
}
