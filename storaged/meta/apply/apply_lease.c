/* Exclusive leases on inodes. Only the holder may read or change a leased
 * directory's names and attributes. Inodes created in it during the lease are
 * therefore unknown to other sessions. An inode that existed before needs a
 * lease of its own: a *file lease* covers the attributes, xattrs, data and link
 * count of anything but a directory.
 *
 * A lease is replicated state. It survives leader changes, and ends when it is
 * released, when the directory is removed or the file freed, or with the
 * session. It is a column of the inode, which every op reads anyway. An op that
 * conflicts with a lease is rejected and retried, as for a transaction's lock,
 * while the leader recalls the lease (lease_queue.h). */
#include <errno.h>
#include <sys/stat.h>

#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/db/meta_range_lease.h"
#include "storaged/meta/db/meta_session_rows.h"

int apply_check_lease(struct apply *apply, const struct meta_inode *inode)
{
    uint64_t ignored =
        meta_inode_is_directory(inode) ? 0 : apply->op->overrides;
    uint64_t holder;
    int rc = apply_find_holder(apply, inode, ignored, &holder);

    if (rc != 0 || holder == 0) {
        return rc;
    }
    apply->result->leased = inode->ino;
    apply->result->holder = holder;
    return -EINPROGRESS;
}

/* Range leases are left to check_file(). Errors: -EBUSY */
static int check_free(const struct apply *apply,
                      const Gabion__TakeLease *op,
                      const struct meta_inode *inode)
{
    if (inode->lease == apply->op->session) {
        return 0;
    }
    return (inode->lease != 0 && inode->lease != META_LEASE_RANGES) ||
                   op->is_wanted ||
                   (inode->ino == META_ROOT_INO &&
                    meta_db_feature_level(apply->db) < FEATURE_LEVEL_GRANTS) ||
                   meta_inode_is_retained(inode) ||
                   meta_inode_is_sealed(inode) ||
                   file_flags_protect(inode->file_flags)
               ? -EBUSY
               : 0;
}

/* Errors: -ENOTDIR, -ENOENT, -EBUSY, -EINPROGRESS */
static int check_directory(const struct apply *apply,
                           const Gabion__TakeLease *op,
                           const struct meta_inode *inode)
{
    int rc;

    if (!meta_inode_is_directory(inode) || inode->nlink == 0) {
        return meta_inode_is_directory(inode) ? -ENOENT : -ENOTDIR;
    }
    rc = check_free(apply, op, inode);
    if (rc == 0 && meta_lock_below(apply->db, op->ino, nullptr)) {
        rc = -EINPROGRESS; /* a transaction changes a name in it */
    }
    return rc;
}

/* A session with locks may have appended data that it has not committed. Range
 * leases count as locks here.
 * Errors: -EISDIR, -ENOENT, -EBUSY */
static int check_file(struct apply *apply,
                      const Gabion__TakeLease *op,
                      const struct meta_inode *inode)
{
    int rc;

    if (meta_inode_is_directory(inode) || inode->nlink == 0) {
        return meta_inode_is_directory(inode) ? -EISDIR : -ENOENT;
    }
    rc = check_free(apply, op, inode);
    return rc != 0 ? rc : apply_check_no_foreign_locks(apply, op->ino);
}

static int grant(struct apply *apply, struct meta_inode *inode)
{
    int rc = inode->lease == META_LEASE_RANGES
                 ? apply_delete_ranges(apply, inode->ino)
                 : 0;

    return rc == 0 && inode->lease != apply->op->session
               ? meta_inode_lease(apply->db, inode, apply->op->session)
               : rc;
}

/* A prepared part may be executed after its session has ended. */
int apply_add_file_lease(struct apply *apply, struct meta_inode *inode)
{
    const Gabion__TakeLease op = { .ino = inode->ino };
    int rc = meta_db_session(apply->db, apply->op->session) != nullptr
                 ? check_file(apply, &op, inode)
                 : -ESTALE;

    if (rc != 0) {
        return apply_is_fatal(rc) ? rc : 0;
    }
    return grant(apply, inode);
}

static int take_locks(struct apply *apply,
                      const Gabion__TakeLease *op,
                      const struct meta_inode *inode)
{
    uint64_t holder;
    int rc = apply_find_holder(apply, inode, 0, &holder);

    if (rc == 0) {
        rc = holder == 0 ? apply_lease_file_locks(apply, op) : -EBUSY;
    }
    return rc != 0 ? rc : apply_add_attr(apply, inode);
}

int apply_take_lease(struct apply *apply, const Gabion__TakeLease *op)
{
    struct meta_inode inode;
    int rc = apply_get_unlocked(apply, op->ino, &inode);

    if (rc != 0) {
        return rc;
    }
    if (op->bytes != nullptr) {
        rc = apply_take_range(apply, op, &inode);
        return rc != 0 ? rc : apply_add_attr(apply, &inode);
    }
    if (S_ISREG(inode.mode) && !op->is_file_lease) {
        return take_locks(apply, op, &inode);
    }
    rc = op->is_file_lease ? check_file(apply, op, &inode)
                           : check_directory(apply, op, &inode);
    if (rc == 0) {
        rc = grant(apply, &inode);
    }
    return rc != 0 ? rc : apply_add_attr(apply, &inode);
}

/* The inode may be gone before its range leases. */
static int give_inode(struct apply *apply, uint64_t ino)
{
    struct meta_inode inode;
    uint64_t other = 0;
    int rc = meta_inode_get(apply->db, ino, &inode);

    if (rc != 0) {
        return rc == -ENOENT ? apply_delete_ranges(apply, ino) : rc;
    }
    rc = apply_find_holder(apply, &inode, 0, &other);
    if (rc == 0 && inode.lease == META_LEASE_RANGES) {
        rc = apply_delete_ranges(apply, ino);
    }
    return rc == 0 && inode.lease != 0 && other == 0
               ? meta_inode_lease(apply->db, &inode, 0)
               : rc;
}

/* A prepared part may be about to create a directory with a lease. That lease
 * must exist before it or its parent's is returned, or slots could move while
 * the mount relies on it. Errors: -EINPROGRESS */
static int check_no_mkdir(const struct apply *apply,
                          const Gabion__GiveLeases *op)
{
    struct meta_db *db = apply->db;

    if (db->locks.n == 0 ||
        meta_db_feature_level(db) < FEATURE_LEVEL_FULL_BATCHES) {
        return 0;
    }
    for (size_t i = 0; i < op->n_ino; i++) {
        struct meta_inode inode;
        int rc = meta_lock_on_inode(db, op->ino[i], nullptr)
                     ? meta_inode_get(db, op->ino[i], &inode)
                     : 0;

        if (rc != 0 || meta_lock_below(db, op->ino[i], nullptr)) {
            return apply_is_fatal(rc) ? rc : -EINPROGRESS;
        }
    }
    return 0;
}

int apply_give_leases(struct apply *apply, const Gabion__GiveLeases *op)
{
    int rc = check_no_mkdir(apply, op);

    if (rc == 0 && op->idleness != GABION__IDLENESS__IDLENESS_UNCHANGED) {
        rc = meta_session_rows_set_idle(apply->db, apply->op->session,
                                        op->idleness ==
                                            GABION__IDLENESS__IDLENESS_BEGINS);
    }
    for (size_t i = 0; rc == 0 && i < op->n_ino; i++) {
        if (op->kinds != GABION__LEASE_KINDS__LEASES_OF_LOCKS) {
            rc = give_inode(apply, op->ino[i]);
        }
        if (rc == 0 && op->kinds != GABION__LEASE_KINDS__LEASES_OF_INODES) {
            rc = apply_release_file_locks(apply, op->ino[i]);
        }
    }
    return rc;
}

int apply_end_leases(struct apply *apply, uint64_t session)
{
    struct meta_db *db = apply->db;
    int rc = meta_db_run(db, META_INODE_END_LEASES, SQL_VALUES(session));

    if (rc == 0 && sqlite3_changes(db->writer.handle) > 0) {
        meta_inode_cache_clear(db);
    }
    return rc;
}
