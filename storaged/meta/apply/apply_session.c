/* Sessions, inode number reservations, and the ops of the reaper and the
 * garbage collector.
 *
 * A session has the same number in all shards. Shard 0 assigns it (OpenSession
 * without a number), and the mount attaches to the other shards with it. A
 * delayed request must not reopen a closed session: its results and
 * acknowledged sequence are gone, so its ops could be applied twice. The
 * highest META_GONE_MAX closed numbers are recorded individually. Below
 * `gone_below`, all numbers that are not open are rejected. A mount is
 * therefore also rejected, and needs a new session, if it attaches to a shard
 * in which META_GONE_MAX newer sessions have been closed.
 *
 * Confined clients are untrusted: in shards other than 0 they can name any
 * session number whose low bits are their client number. The closed sessions of
 * each confined client are therefore recorded separately, and the lowest one
 * recorded is a limit for that client alone. Batches of version 1 recorded them
 * together with the others. */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/session_number.h"
#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/apply/apply_file.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/apply/feed_debts.h"
#include "storaged/meta/db/meta_cut.h"
#include "storaged/meta/db/meta_extra.h"
#include "storaged/meta/db/meta_prealloc.h"
#include "storaged/meta/db/meta_receipt.h"
#include "storaged/meta/db/meta_restore.h"
#include "storaged/meta/db/meta_retention.h"
#include "storaged/meta/db/meta_session_rows.h"
#include "storaged/meta/db/meta_xattr.h"
#include "storaged/meta/snapshot/rows/history_list.h"
#include "storaged/meta/trash/rows/trash_rows.h"
#include "storaged/meta/usage/rows/usage_shares.h"

constexpr unsigned RESERVE_MAX = 1048576;

/* Extents that one op frees; more are left to the next. */
constexpr unsigned REAP_EXTENTS_MAX = 8192;

/* In the table of closed sessions those of confined clients have the client's
 * number above their own. */
constexpr unsigned GONE_CLIENT_SHIFT = OBJECT_REALM_SHIFT;

static int run_with_number(struct meta_db *db,
                           enum meta_statement which,
                           uint64_t number)
{
    return meta_db_run(db, which, SQL_VALUES(number));
}

static uint64_t gone_key(uint32_t client, uint64_t id)
{
    return (uint64_t)client << GONE_CLIENT_SHIFT | id;
}

/* The number of recorded closed sessions of the client (0: of all unconfined
 * clients), and the lowest key. */
static int get_gone_limits(struct meta_db *db,
                           uint32_t client,
                           int64_t *ret_n,
                           uint64_t *ret_lowest)
{
    sqlite3_stmt *limits = meta_db_statement(db, META_GONE_LIMITS);
    int rc;

    meta_sql_bind(limits, SQL_VALUES(gone_key(client, 0),
                                     gone_key(client, OBJECT_SESSION_MAX)));
    rc = meta_sql_row(limits);
    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    *ret_n = sqlite3_column_int64(limits, 0);
    *ret_lowest = meta_sql_u64(limits, 1);
    (void)sqlite3_reset(limits);
    return 0;
}

/* Errors: -ESTALE the confined client has closed too many younger sessions */
static int check_own_mark(struct meta_db *db, uint32_t client, uint64_t id)
{
    int64_t n;
    uint64_t lowest;
    int rc = get_gone_limits(db, client, &n, &lowest);

    return rc == 0 && n > META_GONE_MAX && gone_key(client, id) < lowest
               ? -ESTALE
               : rc;
}

/* Check that the session may be opened. Errors: -EEXIST it is open; -ESTALE it
 * has been closed; -EINVAL invalid number */
static int check_session(struct meta_db *db, uint64_t id)
{
    uint32_t client = session_number_client(id);
    int rc;

    if (id >= OBJECT_SESSION_MAX) {
        return -EINVAL;
    }
    if (meta_db_session(db, id) != nullptr) {
        return -EEXIST;
    }
    if (id < db->counters.gone_below) {
        return -ESTALE;
    }
    rc = meta_db_integer(db, META_GONE_GET,
                         SQL_VALUES(id, gone_key(client, id)), nullptr);
    if (rc == 0) {
        return -ESTALE;
    }
    if (rc != -ENOENT) {
        return rc;
    }
    return client != 0 ? check_own_mark(db, client, id) : 0;
}

/* Errors: those of check_session() */
static int add_session(struct apply *apply, uint64_t id, const char *host)
{
    struct meta_db *db = apply->db;
    sqlite3_stmt *insert = meta_db_statement(db, META_SESSION_INSERT);
    int rc = check_session(db, id);

    if (rc != 0) {
        return rc;
    }
    meta_sql_bind(insert, SQL_VALUES(id, apply->op->now_ns));
    meta_sql_bind_bytes(insert, 3, host, strlen(host));
    rc = meta_sql_run(insert);
    if (rc != 0) {
        return rc;
    }
    if (meta_db_session_add(db, id) == nullptr) {
        return -ENOMEM;
    }
    if (id >= db->counters.next_session) {
        db->counters.next_session = id + 1;
    }
    return 0;
}

/* A repeated request for a number must not open a second session, which nothing
 * would close. Errors: -EEXIST the result has the first session; those of
 * add_session() */
static int add_session_once(struct apply *apply,
                            uint64_t id,
                            const Gabion__OpenSession *op)
{
    uint64_t first;
    int rc;

    if (op->nonce == 0 || apply->op->session != 0 ||
        meta_db_feature_level(apply->db) < FEATURE_LEVEL_WHOLE_FILES) {
        return add_session(apply, id, op->host);
    }
    rc = meta_session_rows_find_nonce(apply->db, op->nonce, &first);
    if (rc == 0 && session_number_client(first) == op->client) {
        apply->result->ino = first;
        return -EEXIST;
    }
    if (rc == 0 || rc == -ENOENT) {
        rc = add_session(apply, id, op->host);
    }
    return rc != 0 ? rc : meta_session_rows_put_nonce(apply->db, id, op->nonce);
}

/* The feed of changes names the host. */
static int set_host(struct meta_db *db, uint64_t id, const char *host)
{
    sqlite3_stmt *update = nullptr;
    int rc;

    if (meta_db_feature_level(db) < FEATURE_LEVEL_COHERENCE) {
        return 0;
    }
    rc = meta_sql_query(&db->writer,
                        "UPDATE session SET host = ?2 WHERE id = ?1",
                        SQL_VALUES(id), &update);
    if (rc != 0) {
        return rc;
    }
    meta_sql_bind_bytes(update, 2, host, strlen(host));
    return meta_sql_run(update);
}

/* A session without any result has been adopted, and its mount attaches now. */
int apply_open_session(struct apply *apply, const Gabion__OpenSession *op)
{
    struct meta_db *db = apply->db;
    uint64_t id =
        apply->op->session != 0
            ? apply->op->session
            : session_number_from(db->counters.next_session, op->client);
    const struct meta_session *session = meta_db_session(db, id);
    int rc = session != nullptr && session->highest == 0
                 ? set_host(db, id, op->host)
                 : add_session_once(apply, id, op);

    if (rc == 0 && op->feature_level >= FEATURE_LEVEL_COHERENCE &&
        meta_db_feature_level(db) >= FEATURE_LEVEL_TRUE_EVENTS) {
        rc = meta_session_rows_set_reports_closes(db, id);
    }
    if (rc == 0) {
        apply->result->ino = id;
    }
    return rc;
}

int apply_adopt_session(struct apply *apply, uint64_t id)
{
    int rc = add_session(apply, id, "");

    return apply_is_fatal(rc) ? rc : 0;
}

/* Delete the lowest closed session if there are too many; the mark then rejects
 * the numbers up to it. A confined client's mark is its lowest row. */
static int trim_gone(struct meta_db *db, uint32_t client)
{
    int64_t n_max = client == 0 ? META_GONE_MAX : META_GONE_MAX + 1;
    int64_t n;
    uint64_t lowest;
    int rc = get_gone_limits(db, client, &n, &lowest);

    if (rc != 0 || n <= n_max) {
        return rc;
    }
    if (client == 0) {
        db->counters.gone_below = lowest + 1;
    }
    return run_with_number(db, META_GONE_DELETE, lowest);
}

/* Remember that the session has been closed. */
static int add_gone(const struct apply *apply, uint64_t id)
{
    uint32_t client = apply->version > 1 ? session_number_client(id) : 0;
    int rc;

    if (id < apply->db->counters.gone_below) {
        return 0;
    }
    rc = run_with_number(apply->db, META_GONE_INSERT, gone_key(client, id));
    return rc != 0 ? rc : trim_gone(apply->db, client);
}

/* The mount of an expired session may return: see sessions.h. */
static int begin_grace(const struct apply *apply, uint64_t id)
{
    struct meta_db *db = apply->db;

    if (!apply->op->close_session->expired ||
        meta_db_feature_level(db) < FEATURE_LEVEL_INTEGRITY) {
        return 0;
    }
    return meta_db_run(db, META_EXPIRED_INSERT,
                       SQL_VALUES(id, db->counters.next_orphan));
}

/* The feed's listeners do not wait for the closes of a dormant session. */
static int begin_dormancy(struct apply *apply)
{
    int rc = apply_check_no_lock_waiters(apply);

    if (rc == 0) {
        rc = meta_session_rows_set_dormant(apply->db, apply->op->session, true);
    }
    if (rc == 0 && feed_debts_are_kept(apply)) {
        rc = feed_debts_end_session(apply);
    }
    return rc != 0 ? rc : apply_end_lock_waits(apply);
}

static int change_dormancy(struct apply *apply, const Gabion__CloseSession *op)
{
    if (op->expired && op->dormancy == GABION__DORMANCY__DORMANCY_BEGINS) {
        return begin_dormancy(apply);
    }
    return op->expired && op->dormancy == GABION__DORMANCY__DORMANCY_ENDS
               ? meta_session_rows_set_dormant(apply->db, apply->op->session,
                                               false)
               : -EINVAL;
}

int apply_check_not_dormant(struct apply *apply, uint64_t ino, uint64_t session)
{
    int rc = session != apply->op->session &&
                     meta_db_feature_level(apply->db) >= FEATURE_LEVEL_DORMANCY
                 ? meta_session_rows_check_dormant(apply->db, session)
                 : -ENOENT;

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    apply->result->leased = ino;
    apply->result->holder = session;
    return -EINPROGRESS;
}

/* Whether the session's own mount has not closed it, so that some of its ops
 * may have had no reply. The next mount of a machine closes the session of a
 * dead one with the highest sequence number. */
static bool needs_receipts(const struct apply *apply)
{
    return apply->op->close_session->expired ||
           (apply->op->sequence == INT64_MAX &&
            meta_db_feature_level(apply->db) >= FEATURE_LEVEL_DORMANCY);
}

int apply_close_session(struct apply *apply, const Gabion__CloseSession *op)
{
    struct meta_db *db = apply->db;
    struct meta_session *session = meta_db_session(db, apply->op->session);
    int rc;

    if (session == nullptr) {
        return -ESTALE;
    }
    if (op->dormancy != GABION__DORMANCY__DORMANCY_UNCHANGED) {
        return change_dormancy(apply, op);
    }
    rc = meta_db_run(db, META_SESSION_DELETE, SQL_VALUES(session->id));
    if (rc == 0 && needs_receipts(apply)) {
        rc = meta_receipt_add_session(db, session);
    }
    if (rc == 0) {
        rc = result_table_trim(&db->results,
                               (struct result_key){ session->id, INT64_MAX });
    }
    if (rc == 0) {
        rc = meta_session_rows_delete(db, session->id);
    }
    if (rc == 0 && feed_debts_are_kept(apply)) {
        rc = feed_debts_end_session(apply);
    }
    if (rc == 0) {
        rc = apply_end_leases(apply, session->id);
    }
    if (rc == 0) {
        rc = apply_end_file_locks(apply, session->id);
    }
    if (rc == 0) {
        rc = add_gone(apply, session->id);
    }
    if (rc == 0) {
        rc = begin_grace(apply, session->id);
    }
    meta_db_session_remove(db, session);
    return rc;
}

int apply_reserve_inodes(struct apply *apply, const Gabion__ReserveInodes *op)
{
    struct meta_db *db = apply->db;
    uint64_t first = db->counters.next_sequence;

    if (op->count == 0 || op->count > RESERVE_MAX) {
        return -EINVAL;
    }
    if (op->count > META_SEQUENCE_MAX - first) {
        return -EOVERFLOW;
    }
    db->counters.next_sequence = first + op->count;
    apply->result->ino = (uint64_t)db->id.first_slot << META_SLOT_SHIFT | first;
    return 0;
}

int apply_leap(struct apply *apply, const Gabion__Leap *op)
{
    int rc = meta_leap(apply->db, op->by, op->seed);

    return rc != 0 ? rc : usage_shares_begin_recovery(apply->db);
}

static int delete_symlink(struct meta_db *db, uint64_t ino)
{
    int rc = history_keep(&db->history, HISTORY_SYMLINK,
                          &(struct history_key){ .ino = ino });

    return rc != 0 ? rc : run_with_number(db, META_SYMLINK_DELETE, ino);
}

/* Free an inode with nlink 0 and all its data, deleting at most `*budget`
 * extents. If more remain, `*ret_done` is false and the inode still exists. */
static int apply_free_inode(struct apply *apply,
                            struct meta_inode *inode,
                            uint64_t *budget,
                            bool *ret_done)
{
    struct meta_db *db = apply->db;
    uint64_t bytes = 0;
    int rc;

    assert(inode->nlink == 0);
    /* A late commit may find the orphan, whose count of unwritten space would
     * no longer agree with its extents. */
    rc = meta_prealloc_remove(db, inode, 0, FILE_SIZE_MAX);
    if (rc == 0 && inode->allocated > 0) {
        rc = meta_extent_drop_tail(db, inode->ino, budget, &bytes);
        inode->allocated -= bytes;
    }
    *ret_done = inode->allocated == 0;
    if (rc != 0 || !*ret_done) {
        return rc != 0 ? rc : meta_extra_abandon_draft(db, inode->ino);
    }
    rc = meta_extra_delete(db, inode->ino);
    if (rc == 0) {
        rc = meta_retention_delete(db, inode);
    }
    if (rc == 0 && inode->n_xattrs > 0) {
        rc = meta_xattr_delete_all(db, inode->ino);
    }
    if (rc == 0 && meta_inode_is_directory(inode)) {
        rc = trash_forget_directory(db, inode->ino);
    }
    if (rc == 0 && S_ISLNK(inode->mode)) {
        rc = delete_symlink(db, inode->ino);
    }
    if (rc == 0 && inode->orphan != 0) {
        rc = run_with_number(db, META_ORPHAN_DELETE, inode->orphan);
    }
    return rc != 0 ? rc : meta_inode_delete(db, inode->ino);
}

/* Whether no mount can have the inode open: the op's session reports it closed,
 * and no other session exists. A session that unlinks from another shard need
 * not be attached here. */
static bool is_closed(const struct apply *apply)
{
    const struct meta_db *db = apply->db;

    return !apply->op->held_open &&
           (db->n_sessions == 0 ||
            (db->n_sessions == 1 && db->sessions[0].id == apply->op->session));
}

int apply_release(struct apply *apply, struct meta_inode *inode)
{
    struct meta_db *db = apply->db;
    struct meta_inode freed = *inode; /* the result keeps the old values */
    uint64_t budget = REAP_EXTENTS_MAX;
    bool done = false;
    int rc = 0;

    assert(inode->nlink == 0 && inode->orphan == 0);
    if (is_closed(apply)) {
        /* -ENOENT: no expired session is in its grace period. */
        rc = rare_rows_check(&db->rare, RARE_EXPIRED_SESSION);
        rc = rc != 0
                 ? rc
                 : meta_db_integer(db, META_EXPIRED_ANY, nullptr, 0, nullptr);
    }
    if (rc == -ENOENT) {
        rc = apply_free_inode(apply, &freed, &budget, &done);
    }
    if (rc != 0 || done) {
        return rc;
    }
    *inode = freed;
    return meta_inode_make_orphan(apply->db, inode);
}

/* Delete a part of the file's cuts, unless a transaction has locked it. */
static int reap_cuts(struct apply *apply, uint64_t ino)
{
    struct meta_inode inode;
    int rc = apply_get_unlocked(apply, ino, &inode);

    if (rc == -ENOENT) {
        return meta_cut_reap(apply->db, &(struct meta_inode){ .ino = ino });
    }
    if (rc != 0) {
        return rc == -EINPROGRESS ? 0 : rc;
    }
    rc = meta_cut_reap(apply->db, &inode);
    return rc != 0 ? rc : meta_inode_put(apply->db, &inode);
}

/* Inodes that are not orphans are skipped, and so is a draft that a transaction
 * is about to publish. */
int apply_reap_orphans(struct apply *apply, const Gabion__ReapOrphans *op)
{
    struct meta_db *db = apply->db;
    uint64_t budget = REAP_EXTENTS_MAX;

    for (size_t i = 0; i < op->n_grace_over; i++) {
        int rc = run_with_number(db, META_EXPIRED_DELETE, op->grace_over[i]);

        if (rc != 0) {
            return rc;
        }
    }
    for (size_t i = 0; budget > 0 && i < op->n_ino; i++) {
        struct meta_inode inode;
        bool done;
        int rc = apply_get_unlocked(apply, op->ino[i], &inode);

        if (rc == -ENOENT || rc == -EINPROGRESS ||
            (rc == 0 && inode.orphan == 0)) {
            continue;
        }
        if (rc == 0) {
            rc = apply_free_inode(apply, &inode, &budget, &done);
        }
        if (rc == 0 && !done) {
            rc = meta_inode_put(db, &inode);
        }
        if (rc != 0) {
            return rc;
        }
    }
    return op->cut_file != 0 ? reap_cuts(apply, op->cut_file) : 0;
}

int apply_forget_objects(struct apply *apply, const Gabion__ForgetObjects *op)
{
    int rc = 0;

    for (size_t i = 0; i < op->n_id && rc == 0; i++) {
        struct object_id id;

        if (op->id[i].len != OBJECT_ID_SIZE) {
            continue;
        }
        object_id_decode(op->id[i].data, &id);
        rc = meta_object_forget(apply->db, &id);
    }
    /* Remove more rows than were added, so that the table shrinks. */
    return rc != 0 ? rc
                   : meta_object_refuse_forgotten(apply->db, op->long_ago,
                                                  2 * op->n_id);
}

/* history_pruner.serves */
static bool serves(void *db, uint64_t ino)
{
    return meta_db_owns(db, ino);
}

/* history_pruner.release */
static int release(void *context, const struct object_id *id, int64_t length)
{
    struct meta_db *db = context;

    return meta_object_tally_add(&db->tally, id, -length);
}

int apply_change_history(struct apply *apply, const Gabion__ChangeHistory *op)
{
    struct meta_db *db = apply->db;
    const struct history_pruner pruner = { serves, release, db };
    int rc = validate_op(apply->op, nullptr) == 0
                 ? history_list_change(&db->history, op, &pruner)
                 : -EINVAL;

    apply->result->length = meta_db_epoch(db);
    return rc != 0 ? rc : meta_schema_date(db);
}
