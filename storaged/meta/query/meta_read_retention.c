#include "storaged/meta/query/meta_read_retention.h"

#include <errno.h>
#include <stdlib.h>

#include "storaged/meta/db/meta_retention.h"
#include "storaged/meta/query/meta_read_internal.h"

int meta_read_retention(struct meta_reader *reader,
                        const struct meta_inode *inode,
                        Gabion__InodeInfo *info)
{
    sqlite3_stmt *row;
    int rc;

    if ((inode->flags & META_INODE_HAS_RETENTION) == 0) {
        return 0;
    }
    row = meta_reader_statement(reader, READ_RETENTION, SQL_VALUES(inode->ino));
    rc = meta_sql_row(row);
    if (rc == -ENOENT && reader->snapshot != 0) {
        return 0; /* the file has been freed since */
    }
    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    info->retention = malloc(sizeof *info->retention);
    if (info->retention != nullptr) {
        meta_retention_from_row(row, info->retention);
        info->retention->is_copy = (inode->flags & META_INODE_COPIED) != 0;
    }
    (void)sqlite3_reset(row);
    return info->retention != nullptr ? 0 : -ENOMEM;
}

static int find_end(struct meta_reader *reader, const void *, void *reply)
{
    sqlite3_stmt *rows =
        meta_reader_statement(reader, READ_RETENTION_END, nullptr, 0);
    int64_t *until_ms = reply;
    int rc = 0;

    SQL_FOR_ROWS (rows, &rc) {
        uint64_t ino = meta_sql_u64(rows, 1);

        if (meta_slots_state(&reader->slots, ino) == META_SLOT_SERVED) {
            *until_ms = sqlite3_column_int64(rows, 0);
            break;
        }
    }
    return rc;
}

int meta_read_retention_end(struct meta_reader *reader, int64_t *ret_until_ms)
{
    *ret_until_ms = 0;
    return meta_reader_run(reader, find_end, nullptr, nullptr, ret_until_ms);
}
