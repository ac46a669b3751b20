/* Changes the database of a stopped node, with valid page checksums.
 *
 *   run_sql DATABASE STATEMENTS
 */
#include <stdio.h>
#include <stdlib.h>

#include "storaged/sql/meta_sql.h"

constexpr unsigned CACHE_KIB = 65536;

int main(int argc, char **argv)
{
    struct errmsg msg = { "usage: run_sql DATABASE STATEMENTS" };
    struct meta_sql sql = { 0 };
    int rc = -1;

    if (argc == 3 &&
        meta_sql_open(argv[1], nullptr, CACHE_KIB, &sql, &msg) == 0) {
        rc = meta_sql_exec(&sql, argv[2]);
    } else {
        (void)fprintf(stderr, "%s\n", msg.text);
    }
    meta_sql_close(&sql);
    return rc == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
