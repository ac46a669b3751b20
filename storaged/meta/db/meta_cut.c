#include "storaged/meta/db/meta_cut.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_prealloc.h"

/* The first cut that overlaps [from, to). Errors: -ENOENT */
static int find(struct meta_db *db,
                uint64_t ino,
                uint64_t from,
                uint64_t to,
                struct meta_cut *ret_cut)
{
    sqlite3_stmt *row;
    int rc = meta_db_has_side_tables(db) && from < to
                 ? rare_rows_check(&db->rare, RARE_CUT)
                 : -ENOENT;

    if (rc != 0) {
        return rc;
    }
    row = meta_db_statement(db, META_CUT_NEXT);
    meta_sql_bind(row, SQL_VALUES(ino, from));
    rc = meta_sql_row(row);
    if (rc != 0) {
        return rc;
    }
    ret_cut->start = meta_sql_u64(row, 0);
    ret_cut->end = meta_sql_u64(row, 1);
    (void)sqlite3_reset(row);
    return ret_cut->start < to ? 0 : -ENOENT;
}

/* Insert a cut, unless it would be empty. */
static int add(struct meta_db *db, uint64_t ino, uint64_t start, uint64_t end)
{
    const int64_t values[] = { (int64_t)ino, (int64_t)end, (int64_t)start };

    if (start >= end) {
        return 0;
    }
    rare_rows_expect(&db->rare, RARE_CUT);
    return meta_db_run(db, META_CUT_INSERT, values, 3);
}

/* Remove [from, to) from the cuts. `*ret_end` is the end of the last part that
 * was removed, or 0. */
static int subtract(struct meta_db *db,
                    uint64_t ino,
                    uint64_t from,
                    uint64_t to,
                    uint64_t *ret_end)
{
    struct meta_cut cut;
    int rc;

    *ret_end = 0;
    while ((rc = find(db, ino, from, to, &cut)) == 0) {
        *ret_end = MIN(cut.end, to);
        rc = history_keep(
            &db->history, HISTORY_CUT,
            &(struct history_key){ .ino = ino, .number = cut.end });
        if (rc == 0) {
            rc = meta_db_run(db, META_CUT_DELETE, SQL_VALUES(ino, cut.end));
        }
        if (rc == 0) {
            rc = add(db, ino, cut.start, from);
        }
        if (rc == 0) {
            rc = add(db, ino, to, cut.end);
        }
        if (rc != 0) {
            return rc;
        }
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Lower `*to` until at most `*budget` extents start in [from, *to), and
 * subtract their number from `*budget`. */
static int spend(struct meta_db *db,
                 uint64_t ino,
                 uint64_t from,
                 uint64_t *to,
                 uint64_t *budget)
{
    sqlite3_stmt *row;
    uint64_t n;
    int rc;

    if (!meta_db_has_side_tables(db)) {
        return 0;
    }
    row = meta_db_statement(db, META_CUT_COUNT);
    meta_sql_bind(row, SQL_VALUES(ino, from, *to, (int64_t)*budget + 1));
    rc = meta_sql_row(row);
    if (rc != 0) {
        return rc;
    }
    n = meta_sql_u64(row, 0);
    if (n > *budget) {
        *to = meta_sql_u64(row, 1);
    }
    *budget -= MIN(n, *budget);
    (void)sqlite3_reset(row);
    return 0;
}

int meta_cut_limit(struct meta_db *db,
                   uint64_t ino,
                   uint64_t from,
                   uint64_t *to)
{
    uint64_t budget = META_CUT_ROWS_MAX;

    return spend(db, ino, from, to, &budget);
}

/* `first` is as for meta_extent_trim(). */
static int clear(struct meta_db *db,
                 struct meta_inode *inode,
                 uint64_t from,
                 uint64_t to,
                 const struct meta_extent *first)
{
    uint64_t bytes = 0;
    uint64_t cut_end;
    int rc = subtract(db, inode->ino, from, to, &cut_end);

    to = MIN(to, MAX(inode->size, cut_end)); /* C2 */
    if (rc == 0 && inode->allocated > 0 && from < to) {
        rc = meta_prealloc_note_trim(db, inode, from, to);
        if (rc == 0) {
            rc = meta_extent_trim(db, inode->ino, from, to, first, &bytes);
        }
    } else if (rc == 0 && first != nullptr) {
        rc = meta_extent_insert(db, inode->ino, first);
    }
    if (bytes > inode->allocated) {
        return -EBADMSG;
    }
    inode->allocated -= bytes;
    return rc;
}

int meta_cut_clear(struct meta_db *db,
                   struct meta_inode *inode,
                   uint64_t from,
                   uint64_t to)
{
    return clear(db, inode, from, to, nullptr);
}

int meta_cut_overwrite(struct meta_db *db,
                       struct meta_inode *inode,
                       const struct meta_extent *first,
                       uint64_t to)
{
    uint64_t end = first->offset + first->length;
    int rc = clear(db, inode, first->offset, to, first);

    assert(end <= to);
    inode->allocated += first->length;
    return rc != 0 ? rc
                   : meta_prealloc_note_extent(db, inode, first->offset, end);
}

int meta_cut_punch(struct meta_db *db,
                   struct meta_inode *inode,
                   uint64_t from,
                   uint64_t to,
                   uint64_t *budget)
{
    uint64_t rest = to;
    uint64_t cut_end;
    int rc;

    if (inode->allocated == 0 || from >= to) {
        return 0;
    }
    rc = spend(db, inode->ino, from, &rest, budget);
    if (rc == 0) {
        rc = meta_cut_clear(db, inode, from, rest);
    }
    if (rc == 0) {
        rc = subtract(db, inode->ino, rest, to, &cut_end);
    }
    return rc != 0 ? rc : add(db, inode->ino, rest, to);
}

int meta_cut_reap(struct meta_db *db, struct meta_inode *inode)
{
    uint64_t budget = META_CUT_ROWS_MAX;
    int rc = 0;

    while (rc == 0 && budget > 0) {
        struct meta_cut cut;

        rc = find(db, inode->ino, 0, INT64_MAX, &cut);
        if (rc == 0) {
            rc = spend(db, inode->ino, cut.start, &cut.end, &budget);
        }
        if (rc == 0) {
            rc = meta_cut_clear(db, inode, cut.start, cut.end);
        }
        budget -= MIN(budget, 1); /* for the cut's own row */
    }
    return rc == -ENOENT ? 0 : rc;
}

int meta_cut_collect(struct meta_db *db,
                     uint64_t ino,
                     uint64_t from,
                     uint64_t to,
                     struct meta_extent_list *ret_list,
                     uint64_t *ret_to)
{
    while (from < to) {
        struct meta_cut cut;
        int rc = find(db, ino, from, to, &cut);

        if (rc == -ENOENT) {
            return meta_extent_collect(db, ino, from, to, ret_list, ret_to);
        }
        if (rc == 0 && from < cut.start) {
            rc =
                meta_extent_collect(db, ino, from, cut.start, ret_list, ret_to);
            if (rc == 0 && *ret_to < cut.start) {
                return 0;
            }
        }
        if (rc != 0) {
            return rc;
        }
        from = cut.end;
    }
    *ret_to = to;
    return 0;
}
