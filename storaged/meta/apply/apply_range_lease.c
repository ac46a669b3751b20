/* Range leases, under which sessions buffer writes to separate bytes of a file.
 *
 * A range lease blocks the same requests of other sessions as a file lease,
 * except for range leases and commits that concern only other bytes. */
#include <errno.h>
#include <sys/param.h>

#include "storaged/meta/apply/apply_file.h"
#include "storaged/meta/db/meta_range_lease.h"

/* Range leases of one session on one file. One for the whole file replaces
 * them. */
constexpr unsigned RANGE_LEASES_MAX = 256;

/* The leases of other sessions than the op's and `ignored`, which may be 0. */
static sqlite3_stmt *list_others(struct apply *apply,
                                 uint64_t ino,
                                 uint64_t ignored)
{
    sqlite3_stmt *rows = meta_db_statement(apply->db, META_RANGE_LEASE_OTHERS);

    meta_sql_bind(rows, SQL_VALUES(ino, apply->op->session, ignored));
    return rows;
}

int apply_find_holder(struct apply *apply,
                      const struct meta_inode *inode,
                      uint64_t ignored,
                      uint64_t *ret_holder)
{
    if (inode->lease == META_LEASE_RANGES) {
        return meta_range_lease_find(list_others(apply, inode->ino, ignored),
                                     BYTE_SET_ALL, ret_holder);
    }
    *ret_holder = inode->lease != apply->op->session && inode->lease != ignored
                      ? inode->lease
                      : 0;
    return 0;
}

static bool changes_any(const Gabion__FileWrite *file, struct byte_set bytes)
{
    bool changes = file->sets_size || file->n_hole > 0;

    for (size_t i = 0; !changes && i < file->n_extent; i++) {
        const Gabion__Extent *extent = file->extent[i];
        const struct byte_set written = { .first = extent->offset,
                                          .end =
                                              extent->offset + extent->length };

        changes = byte_set_meet(written, bytes) < written.end;
    }
    return changes;
}

/* The shard's own commits only move data. */
int apply_check_write_leases(struct apply *apply,
                             const Gabion__FileWrite *file,
                             const struct meta_inode *inode)
{
    struct meta_range_lease lease;
    sqlite3_stmt *rows;
    int rc;

    if (inode->lease != META_LEASE_RANGES) {
        return meta_lock_below(apply->db, inode->ino, nullptr)
                   ? -EINPROGRESS
                   : apply_check_lease(apply, inode);
    }
    if (apply->op->session == 0) {
        return 0;
    }
    rows = list_others(apply, inode->ino, apply->op->overrides);
    do {
        rc = meta_range_lease_next(rows, &lease);
    } while (rc == 0 && !changes_any(file, lease.bytes));
    (void)sqlite3_reset(rows);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    apply->result->leased = inode->ino;
    apply->result->holder = lease.holder;
    return -EINPROGRESS;
}

/* Move the set's end up to the first byte that another session has leased.
 * Errors: -EBUSY that byte is in the set */
static int extend(struct apply *apply, uint64_t ino, struct byte_set *bytes)
{
    sqlite3_stmt *rows = list_others(apply, ino, 0);
    struct byte_set endless = *bytes;
    struct meta_range_lease lease;
    uint64_t end = BYTE_SET_END;
    int rc;

    endless.end = BYTE_SET_END;
    while ((rc = meta_range_lease_next(rows, &lease)) == 0) {
        end = MIN(end, byte_set_meet(endless, lease.bytes));
    }
    (void)sqlite3_reset(rows);
    if (rc != -ENOENT || end < bytes->end) {
        return rc != -ENOENT ? rc : -EBUSY;
    }
    bytes->end = end;
    return 0;
}

/* Errors: -ENOLCK */
static int insert(struct apply *apply, uint64_t ino, struct byte_set bytes)
{
    const int64_t values[] = {
        (int64_t)ino,          (int64_t)apply->op->session,
        (int64_t)bytes.first,  (int64_t)bytes.end - 1,
        (int64_t)bytes.stride, (int64_t)bytes.length
    };
    uint64_t n = 0;
    int rc = meta_db_integer(apply->db, META_RANGE_LEASE_COUNT, values, 2, &n);

    if (rc == 0 && n >= RANGE_LEASES_MAX) {
        return -ENOLCK;
    }
    return rc != 0 ? rc
                   : meta_db_run(apply->db, META_RANGE_LEASE_INSERT, values, 6);
}

/* A file without a name can be leased, because programs keep writing to it.
 * Another session's lease of the locks would block a commit that extends the
 * file. Errors: -EISDIR, -EINVAL, -EBUSY */
static int check_leasable(struct apply *apply,
                          const Gabion__TakeLease *op,
                          const struct meta_inode *inode)
{
    uint64_t holder = apply->op->session;
    int rc = apply_file_check_regular(inode, -EINVAL);

    if (rc == 0) {
        rc = meta_db_integer(apply->db, META_FILE_LOCK_LEASE,
                             SQL_VALUES(inode->ino), &holder);
    }
    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    return op->is_wanted || holder != apply->op->session ||
                   (inode->lease != 0 && inode->lease != META_LEASE_RANGES) ||
                   meta_inode_is_retained(inode) ||
                   meta_inode_is_sealed(inode) ||
                   (inode->file_flags & FILE_FLAG_IMMUTABLE) != 0
               ? -EBUSY
               : 0;
}

int apply_take_range(struct apply *apply,
                     const Gabion__TakeLease *op,
                     struct meta_inode *inode)
{
    struct byte_set bytes = file_flags_protect(inode->file_flags)
                                ? BYTE_SET_ALL /* F4 */
                                : byte_set_decode(op->bytes);
    int rc;

    if (inode->lease == apply->op->session) { /* that covers all bytes */
        apply->result->length = BYTE_SET_END;
        return 0;
    }
    rc = check_leasable(apply, op, inode);
    if (rc == 0) {
        rc = extend(apply, inode->ino, &bytes);
    }
    if (rc == 0 && byte_set_has(bytes, 0, BYTE_SET_END)) {
        rc = apply_delete_ranges(apply, inode->ino);
    }
    if (rc == 0) {
        rc = insert(apply, inode->ino, bytes);
    }
    if (rc != 0) {
        return rc;
    }
    apply->result->length = bytes.end;
    /* This also recalls the shared lease of a session that was the only writer.
     */
    return meta_inode_lease(apply->db, inode, META_LEASE_RANGES);
}

int apply_delete_ranges(struct apply *apply, uint64_t ino)
{
    return meta_db_run(apply->db, META_RANGE_LEASE_DELETE,
                       SQL_VALUES(ino, apply->op->session));
}
