/* Byte-range locks of applications.
 *
 * Each row is a range that one owner has locked with one type. A new lock
 * splits the rows that it overlaps, and adjacent ranges of the same type are
 * merged, so a program that locks byte after byte ends up with one row.
 *
 * If only one mount uses a file's locks, its session *leases* them (a row of a
 * separate kind) and grants them locally. When another session requests a lock,
 * the holder reports its locks to the shard. The request waits meanwhile, as it
 * does for a directory lease. A file lease covers the locks in the same way.
 *
 * A request that waits for a lock is a row too, whose `pid` is its position in
 * the file's queue (docs/design/locks.md). */
#include <errno.h>

#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/db/meta_range_lease.h"

/* Rows of one file. */
constexpr int FILE_LOCKS_MAX = 4096;

enum : unsigned {
    TYPE_NONE = 0,
    TYPE_SHARED = 1,
    TYPE_EXCLUSIVE = 2,
};

/* The byte that mounts lock for an append. flock(2) never covers it. */
constexpr int APPEND_BYTE = 0;

/* Run a statement on the table, with its columns bound. */
static int run_on_range(struct apply *apply,
                        enum meta_statement which,
                        const Gabion__LockFile *op,
                        int64_t first,
                        int64_t last,
                        sqlite3_stmt **ret_row)
{
    sqlite3_stmt *statement = meta_db_statement(apply->db, which);
    const int64_t values[] = {
        (int64_t)op->ino,   op->whole, (int64_t)apply->op->session,
        (int64_t)op->owner, first,     last,
        op->type,           op->pid
    };

    meta_sql_bind(statement, values,
                  (size_t)sqlite3_bind_parameter_count(statement));
    if (ret_row == nullptr) {
        return meta_sql_run(statement);
    }
    *ret_row = statement;
    return meta_sql_row(statement);
}

static int run_on_request(struct apply *apply,
                          enum meta_statement which,
                          const Gabion__LockFile *op)
{
    return run_on_range(apply, which, op, (int64_t)op->first, (int64_t)op->last,
                        nullptr);
}

/* Errors: -EBUSY the query finds a conflict */
static int check_conflict(struct apply *apply,
                          enum meta_statement which,
                          const Gabion__LockFile *op)
{
    sqlite3_stmt *row;
    int rc = run_on_range(apply, which, op, (int64_t)op->first,
                          (int64_t)op->last, &row);

    if (rc == 0) {
        (void)sqlite3_reset(row);
        return -EBUSY;
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Check the sessions that have a lock which conflicts with `op`, or any lock on
 * the file if `op` is NULL. Errors: those of apply_check_not_dormant() */
static int check_no_dormant_locks(struct apply *apply,
                                  uint64_t ino,
                                  const Gabion__LockFile *op)
{
    const Gabion__LockFile any = { .last = INT64_MAX, .type = TYPE_EXCLUSIVE };
    const Gabion__LockFile *lock = op != nullptr ? op : &any;
    int64_t holder;
    int rc = meta_sql_fetch(
        &apply->db->writer,
        "SELECT session FROM file_lock WHERE ino = ?1 AND (?2 OR kind = ?3)"
        " AND first <= ?5 AND last >= ?4 AND (type = 2 OR ?6 = 2)"
        " AND EXISTS (SELECT 1 FROM meta WHERE key = 'dormant:' || session)",
        SQL_VALUES(ino, op == nullptr, lock->whole, lock->first, lock->last,
                   lock->type),
        &holder);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    return apply_check_not_dormant(apply, ino, (uint64_t)holder);
}

/* Errors: -ENOLCK; -EINPROGRESS a dormant session has to make room */
static int check_room(struct apply *apply, uint64_t ino)
{
    uint64_t n = 0;
    int rc =
        meta_db_integer(apply->db, META_FILE_LOCK_COUNT, SQL_VALUES(ino), &n);

    if (rc != 0 || n < FILE_LOCKS_MAX) {
        return rc;
    }
    rc = check_no_dormant_locks(apply, ino, nullptr);
    return rc != 0 ? rc : -ENOLCK;
}

static bool has_queues(const struct apply *apply)
{
    return meta_db_feature_level(apply->db) >= FEATURE_LEVEL_LOCK_QUEUE;
}

static bool file_leases_cover_locks(const struct apply *apply)
{
    return meta_db_feature_level(apply->db) >= FEATURE_LEVEL_COHERENCE;
}

/* Recall the file's shared leases if a waiting request can be granted. */
static int wake_waiters(struct apply *apply, uint64_t ino)
{
    int rc = meta_db_integer(apply->db, META_LOCK_WAIT_ANY_READY,
                             SQL_VALUES(ino), nullptr);

    if (rc == 0) {
        meta_db_notify_change(apply->db, ino);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Remove the owner's locks on the range. */
static int clear(struct apply *apply, const Gabion__LockFile *op)
{
    static const enum meta_statement steps[] = { META_FILE_LOCK_SPLIT,
                                                 META_FILE_LOCK_CUT,
                                                 META_FILE_LOCK_DELETE };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < sizeof steps / sizeof steps[0]; i++) {
        rc = run_on_request(apply, steps[i], op);
    }
    return rc;
}

/* Lock a cleared range, merging it with adjacent rows. */
static int insert(struct apply *apply, const Gabion__LockFile *op)
{
    sqlite3_stmt *row;
    int64_t first;
    int64_t last;
    int rc = run_on_range(apply, META_FILE_LOCK_NEXT, op, (int64_t)op->first,
                          (int64_t)op->last, &row);

    if (rc != 0) {
        return rc;
    }
    first = sqlite3_column_int64(row, 0);
    last = sqlite3_column_int64(row, 1);
    (void)sqlite3_reset(row);
    rc = run_on_range(apply, META_FILE_LOCK_DELETE, op, first, last, nullptr);
    return rc != 0 ? rc
                   : run_on_range(apply, META_FILE_LOCK_INSERT, op, first, last,
                                  nullptr);
}

/* The session that has leased the file's locks. Errors: -ENOENT none has */
static int get_lease(struct apply *apply, uint64_t ino, uint64_t *ret_holder)
{
    return meta_db_integer(apply->db, META_FILE_LOCK_LEASE, SQL_VALUES(ino),
                           ret_holder);
}

/* Errors: -EINPROGRESS another session has leased the file's locks */
static int check_lease(struct apply *apply, uint64_t ino)
{
    uint64_t holder = 0;
    int rc = get_lease(apply, ino, &holder);

    if (rc != 0 || holder == apply->op->session) {
        return rc == -ENOENT ? 0 : rc;
    }
    apply->result->leased = ino;
    apply->result->holder = holder;
    return -EINPROGRESS;
}

/* A lock that the holder of the lease registers has been granted already, so it
 * passes the queue. Errors: -EBUSY, -ENOLCK, -EINPROGRESS */
static int check_turn(struct apply *apply, const Gabion__LockFile *op)
{
    int rc = check_conflict(apply, META_FILE_LOCK_OTHER, op);

    if (rc == -EBUSY) {
        rc = check_no_dormant_locks(apply, op->ino, op);
        return rc != 0 ? rc : -EBUSY;
    }
    if (rc == 0) {
        rc = get_lease(apply, op->ino, nullptr);
    }
    if (rc == -ENOENT) {
        rc = check_conflict(apply, META_LOCK_WAIT_EARLIER, op);
    }
    return rc != 0 ? rc : check_room(apply, op->ino);
}

/* The request is refused, but the op has an effect, so its handler succeeds. */
static int enqueue(struct apply *apply, const Gabion__LockFile *op)
{
    int rc = check_room(apply, op->ino);

    apply->result->error = EBUSY;
    return rc != 0 ? rc : run_on_request(apply, META_LOCK_WAIT_INSERT, op);
}

/* As apply_check_lease(), but not even a deadlock lets a lock pass a file
 * lease, whose holder may have granted a conflicting one. */
static int check_file_lease(struct apply *apply, const struct meta_inode *inode)
{
    if (!file_leases_cover_locks(apply) || inode->lease == 0 ||
        inode->lease == apply->op->session ||
        inode->lease == META_LEASE_RANGES) {
        return apply_check_lease(apply, inode);
    }
    apply->result->leased = inode->ino;
    apply->result->holder = inode->lease;
    return -EINPROGRESS;
}

static int grant(struct apply *apply, const Gabion__LockFile *op)
{
    struct meta_inode inode;
    int rc = meta_inode_get(apply->db, op->ino, &inode);

    if (rc == -ENOENT &&
        has_queues(apply)) { /* a transaction may be creating it */
        rc = apply_get_unlocked(apply, op->ino, &inode);
    }
    if (rc == 0 && !meta_inode_is_directory(&inode)) {
        rc = check_file_lease(apply, &inode);
    }
    if (rc == 0) {
        rc = check_lease(apply, op->ino);
    }
    if (rc == 0) {
        rc = check_turn(apply, op);
    }
    if (rc == 0 && op->waits) {
        rc = run_on_request(apply, META_LOCK_WAIT_DELETE, op);
    }
    if (rc == 0) {
        rc = clear(apply, op);
    }
    if (rc == 0) {
        rc = insert(apply, op);
    }
    return rc != 0 ? rc : apply_add_attr(apply, &inode);
}

/* The inode may be gone before the last lock on it. */
int apply_lock_file(struct apply *apply, const Gabion__LockFile *op)
{
    int rc;

    if (op->ends_wait && has_queues(apply)) {
        rc = run_on_request(apply, META_LOCK_WAIT_DELETE, op);
    } else {
        rc = op->type == TYPE_NONE ? clear(apply, op) : grant(apply, op);
    }
    if (rc == -EBUSY && op->waits && has_queues(apply)) {
        return enqueue(apply, op);
    }
    return rc != 0 ? rc : wake_waiters(apply, op->ino);
}

/* The session serves its own requests from now on. Others must recall the
 * lease. */
int apply_lease_file_locks(struct apply *apply, const Gabion__TakeLease *op)
{
    const int64_t values[] = { (int64_t)op->ino, (int64_t)apply->op->session };
    uint64_t holder = 0;
    int rc = op->is_wanted
                 ? 0
                 : meta_db_run(apply->db, META_FILE_LOCK_TAKE, values, 2);

    if (rc == 0) {
        rc = get_lease(apply, op->ino, &holder);
    }
    if (rc == -ENOENT || (rc == 0 && holder != apply->op->session)) {
        return -EBUSY;
    }
    if (rc == 0) {
        rc = meta_db_run(apply->db, META_LOCK_WAIT_DELETE_ALL, values, 2);
    }
    return rc != 0 ? rc : wake_waiters(apply, op->ino);
}

/* Waiting requests count too if the holder of a file lease would overtake them.
 */
int apply_check_no_foreign_locks(struct apply *apply, uint64_t ino)
{
    uint64_t other;
    int rc = meta_db_integer(
        apply->db, META_FILE_LOCK_FOREIGN,
        SQL_VALUES(ino, apply->op->session, file_leases_cover_locks(apply)),
        &other);

    if (rc == 0) {
        return -EBUSY;
    }
    return rc == -ENOENT ? 0 : rc;
}

/* The replay of a journal acts for the session that has left it. */
static bool is_own(const struct apply *apply, uint64_t session)
{
    return session == apply->op->session ||
           (session == apply->op->replays &&
            meta_db_feature_level(apply->db) >= FEATURE_LEVEL_JOURNALS);
}

/* Errors: -EBUSY another session has an exclusive lock of this kind on any
 * byte up to `limit`; -EINPROGRESS that session is dormant */
static int check_exclusive(struct apply *apply,
                           uint64_t ino,
                           bool whole,
                           int64_t limit)
{
    Gabion__LockFile probe = GABION__LOCK_FILE__INIT;
    int64_t last = -1;
    int rc = 0;

    probe.ino = ino;
    probe.whole = whole;
    probe.type = TYPE_SHARED;
    while (rc == 0 && last < limit) {
        sqlite3_stmt *row;

        rc = run_on_range(apply, META_FILE_LOCK_OTHER, &probe, last + 1, limit,
                          &row);
        if (rc == 0) {
            uint64_t session = meta_sql_u64(row, 0);

            last = sqlite3_column_int64(row, 4);
            (void)sqlite3_reset(row);
            rc = apply_check_not_dormant(apply, ino, session);
            rc = rc == 0 && !is_own(apply, session) ? -EBUSY : rc;
        }
    }
    return rc == -ENOENT ? 0 : rc;
}

int apply_check_no_foreign_writer(struct apply *apply, uint64_t ino)
{
    int rc = check_lease(apply, ino);

    if (rc == 0) {
        rc = check_exclusive(apply, ino, false, INT64_MAX);
    }
    return rc != 0 ? rc : check_exclusive(apply, ino, true, INT64_MAX);
}

/* The holder of the append lock may be waiting for this session's range lease,
 * which its mount cannot return during a cut. Errors: -EBUSY, -EINPROGRESS */
static int yield_to_append(struct apply *apply, uint64_t ino)
{
    uint64_t n_ranges = 0;
    int rc = 0;

    if (apply->op->body_case == GABION__OP__BODY_SET_ATTR ||
        apply->op->body_case == GABION__OP__BODY_ALLOCATE) {
        rc = meta_db_integer(apply->db, META_RANGE_LEASE_COUNT,
                             SQL_VALUES(ino, apply->op->session), &n_ranges);
    }
    if (rc != 0) {
        return rc;
    }
    return n_ranges > 0 ? -EBUSY : -EINPROGRESS;
}

/* An append gets its offset under the append lock. It is committed before that
 * lock, or the lease under which it was granted, is released.
 *
 * A commit does not wait for the lock, because that would hold up the other
 * files of its mount for as long as the append cannot be stored (W4). */
int apply_check_no_appends(struct apply *apply, uint64_t ino)
{
    uint64_t holder = 0;
    int rc;

    if (apply->op->session == 0 ||
        meta_db_feature_level(apply->db) < FEATURE_LEVEL_REVOCATION) {
        return 0;
    }
    rc = get_lease(apply, ino, &holder);
    if (rc == 0) {
        return holder != apply->op->overrides ? check_lease(apply, ino) : 0;
    }
    if (rc != -ENOENT ||
        apply->op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = check_exclusive(apply, ino, true, APPEND_BYTE);
    return rc == -EBUSY ? yield_to_append(apply, ino) : rc;
}

int apply_release_file_locks(struct apply *apply, uint64_t ino)
{
    return meta_db_run(apply->db, META_FILE_LOCK_RELEASE,
                       SQL_VALUES(ino, apply->op->session));
}

int apply_check_no_lock_waiters(struct apply *apply)
{
    int64_t unused;
    int rc = meta_sql_fetch(
        &apply->db->writer,
        "SELECT 1 FROM file_lock w JOIN file_lock h USING (ino)"
        " WHERE w.kind > 2 AND w.session <> ?1 AND h.session = ?1"
        " AND (h.kind = 2 OR (h.kind = w.kind - 3 AND h.first <= w.last"
        " AND h.last >= w.first AND (h.type = 2 OR w.type = 2)))",
        SQL_VALUES(apply->op->session), &unused);

    if (rc == 0) {
        return -EBUSY;
    }
    return rc == -ENOENT ? 0 : rc;
}

static int wake_all_waiters(struct apply *apply)
{
    sqlite3_stmt *files = meta_db_statement(apply->db, META_LOCK_WAIT_FILES);
    int rc = 0;

    SQL_FOR_ROWS (files, &rc) {
        rc = wake_waiters(apply, meta_sql_u64(files, 0));
    }
    return rc;
}

int apply_end_lock_waits(struct apply *apply)
{
    int rc =
        meta_sql_change(&apply->db->writer,
                        "DELETE FROM file_lock WHERE kind > 2 AND session = ?1",
                        SQL_VALUES(apply->op->session));

    return rc != 0 ? rc : wake_all_waiters(apply);
}

int apply_end_file_locks(struct apply *apply, uint64_t session)
{
    int rc = meta_db_run(apply->db, META_FILE_LOCK_END, SQL_VALUES(session));

    return rc != 0 ? rc : wake_all_waiters(apply);
}
