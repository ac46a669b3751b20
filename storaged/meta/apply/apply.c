/* Dispatches ops to their handlers, and applies each op exactly once.
 *
 * Results are stored by (session, sequence) until the session acknowledges
 * them. Ops at or below the session's acknowledged sequence are rejected,
 * whether they were applied or abandoned. An abandoned op above it is given a
 * result if it has none, so that a late copy of the op is not applied. The
 * acknowledged sequence is stored with each result. Acknowledged results are
 * deleted when it passes a multiple of ACK_STEP. That depends on nothing else,
 * so every replica deletes them at the same op. */
#include "storaged/meta/apply/apply.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "storaged/meta/apply/apply_feed.h"
#include "storaged/meta/apply/apply_flags.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/apply/apply_journal.h"
#include "storaged/meta/apply/apply_slots.h"
#include "storaged/meta/db/meta_hold.h"
#include "storaged/meta/db/meta_journal.h"
#include "storaged/meta/db/meta_range_lease.h"
#include "storaged/meta/db/meta_receipt.h"
#include "storaged/meta/db/meta_retention.h"
#include "storaged/meta/snapshot/rows/catalog_table.h"
#include "storaged/meta/trash/rows/trash_rows.h"
#include "storaged/meta/usage/rows/usage_change.h"

constexpr unsigned ACK_STEP = 64;

bool apply_is_fatal(int rc)
{
    return rc == -EIO || rc == -ENOSPC || rc == -EBADMSG || rc == -ENOMEM ||
           rc == -ENOEXEC || rc == -EREMCHG; /* see meta_sql_fail() */
}

static void result_free(Gabion__OpResult *result)
{
    gabion__op_result__free_unpacked(result, nullptr);
}

void apply_results_free(struct apply_results *results)
{
    for (size_t i = 0; i < results->n; i++) {
        result_free(results->results[i]);
    }
    free(results->results);
    *results = (struct apply_results){ 0 };
}

int apply_add_attr(struct apply *apply, const struct meta_inode *inode)
{
    static const struct meta_inode gone = { .ino = 0 };
    Gabion__OpResult *result = apply->result;
    uint64_t writer = 0;
    int rc = inode != nullptr ? apply_feed_inode(apply, inode) : 0;

    if (rc != 0 || ARRAY_GROW(&result->attr, result->n_attr) != 0) {
        return rc != 0 ? rc : -ENOMEM;
    }
    if (inode == nullptr || meta_lock_below(apply->db, inode->ino, nullptr)) {
        inode = &gone;
    }
    result->attr[result->n_attr] = meta_inode_attr(inode);
    if (result->attr[result->n_attr] == nullptr) {
        return -ENOMEM;
    }
    if (inode->lease == META_LEASE_RANGES) {
        rc = apply_find_holder(apply, inode, 0, &writer);
    }
    result->attr[result->n_attr++]->has_other_writers = writer != 0;
    return rc;
}

struct meta_inode apply_inode_of_attr(const Gabion__Attr *attr)
{
    return (struct meta_inode){
        .ino = attr->ino,
        .mode = attr->mode,
        .nlink = attr->nlink,
        .uid = attr->uid,
        .gid = attr->gid,
        .rdev = attr->arrived_ns != 0 ? (uint64_t)attr->arrived_ns : attr->rdev,
        .size = attr->size,
        .allocated = attr->allocated,
        .unwritten = attr->unwritten,
        .reserved = attr->reserved,
        .preallocated = { attr->preallocated_from, attr->preallocated_to,
                          attr->preallocated_has_gaps },
        .atime_ns = attr->atime_ns,
        .mtime_ns = attr->mtime_ns,
        .ctime_ns = attr->ctime_ns,
        .birth_ns = attr->birth_ns,
        .file_flags = attr->file_flags,
        .data_version = attr->data_version,
        .n_xattrs = attr->has_xattrs ? 1 : 0,
        .has_annotation = attr->has_annotation,
        .parent = attr->parent,
        .policy = attr->policy,
        .flags = meta_retention_flags(attr),
    };
}

int apply_get_unlocked(struct apply *apply,
                       uint64_t ino,
                       struct meta_inode *ret_inode)
{
    if (meta_lock_on_inode(apply->db, ino, nullptr)) {
        return -EINPROGRESS;
    }
    return meta_inode_get(apply->db, ino, ret_inode);
}

int apply_get_inode(struct apply *apply,
                    uint64_t ino,
                    struct meta_inode *ret_inode)
{
    int rc = apply_get_unlocked(apply, ino, ret_inode);

    if (rc == 0 && meta_lock_below(apply->db, ino, nullptr)) {
        rc = -EINPROGRESS;
    }
    return rc != 0 ? rc : apply_check_lease(apply, ret_inode);
}

/* A retired inode may still make way for its copy, or return from the trash. */
static bool is_barred_by_seal(const Gabion__Op *op,
                              const struct meta_inode *inode)
{
    if (op->body_case == GABION__OP__BODY_RENAME) {
        return meta_inode_must_stay(inode);
    }
    return meta_inode_is_sealed(inode) &&
           (op->body_case != GABION__OP__BODY_LINK || inode->nlink > 0);
}

int apply_get_mutable(struct apply *apply,
                      uint64_t ino,
                      struct meta_inode *ret_inode)
{
    int rc = apply_get_inode(apply, ino, ret_inode);

    if (rc == 0 && is_barred_by_seal(apply->op, ret_inode)) {
        return -EROFS;
    }
    if (rc == 0 && apply->op->body_case == GABION__OP__BODY_CLONE &&
        apply_is_removed_by_other(apply, ret_inode)) {
        return -ENOENT;
    }
    if (rc == 0) {
        rc = apply_flags_check_op(apply->op, ret_inode);
    }
    return rc == 0 && meta_inode_is_retained_file(ret_inode) ? -EPERM : rc;
}

int apply_get_directory(struct apply *apply,
                        uint64_t ino,
                        struct meta_inode *ret_inode)
{
    int rc = apply_get_unlocked(apply, ino, ret_inode);

    if (rc != 0) {
        return rc;
    }
    if (!meta_inode_is_directory(ret_inode)) {
        return -ENOTDIR;
    }
    if (ret_inode->nlink == 0) {
        return -ENOENT;
    }
    return meta_inode_is_sealed(ret_inode)
               ? -EROFS
               : apply_check_lease(apply, ret_inode);
}

int apply_change_catalog(struct apply *apply, const Gabion__ChangeCatalog *op)
{
    return catalog_table_change(&apply->db->writer, op);
}

int apply_change_hold(struct apply *apply, const Gabion__ChangeHold *op)
{
    return meta_hold_change(apply->db, op);
}

int apply_change_trash(struct apply *apply, const Gabion__ChangeTrash *op)
{
    return trash_change(apply->db, op);
}

int apply_change_usage(struct apply *apply, const Gabion__ChangeUsage *op)
{
    return usage_change_apply(apply->db, op);
}

int apply_end_retention(struct apply *apply, const Gabion__EndRetention *op)
{
    return meta_retention_end_due(apply->db, op->agreed_ms);
}

/* The op only marks an entry. It has the result of an unknown op. */
int apply_take_digest(struct apply *, const Gabion__TakeDigest *)
{
    return -ESTALE;
}

#define OP_CASE_HANDLER(id, member, handler, ...) \
    OP_CASE(id, member, handler(apply, body))

static int call_handler(struct apply *apply, const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_ROWS, HANDLER, -EINVAL);
}

/* Ops of sessions. */
static int dispatch(struct apply *apply)
{
    const Gabion__Op *op = apply->op;
    int rc;

    if (op->cross_shard != nullptr) {
        return -ERR_CROSS_SHARD; /* it returns as a TxnApply */
    }
    rc = op_has(op, OP_BY_COORDINATOR) ? 0 : apply_check_slots(apply);
    return rc != 0 ? rc : call_handler(apply, op);
}

/* Internal ops. They are idempotent, so their results are not stored. */
static int dispatch_own(struct apply *apply)
{
    return op_has(apply->op, OP_BY_LEADER) ? call_handler(apply, apply->op)
                                           : -ESTALE;
}

static int check_level(const struct apply *apply)
{
    const Gabion__Op *op = apply->op;

    if (apply_feature_level(op) <= meta_db_feature_level(apply->db)) {
        return 0;
    }
    return op->body_case == GABION__OP__BODY_TXN_PREPARE ? -EAGAIN
                                                         : -EOPNOTSUPP;
}

/* Run a handler and flush its changes. A logical failure goes to the result. */
static int run_handler(struct apply *apply, int (*handler)(struct apply *apply))
{
    struct meta_db *db = apply->db;
    int rc = apply_feed_begin(apply);
    int64_t before = sqlite3_total_changes64(db->writer.handle);

    if (rc == 0) {
        rc = check_level(apply);
    }
    if (rc == 0) {
        rc = handler(apply);
    }
    if (rc == 0) {
        apply->is_done = true;
        return meta_object_flush(db);
    }
    meta_object_tally_reset(&db->tally);
    if (apply_is_fatal(rc)) {
        return rc;
    }
    assert(sqlite3_total_changes64(db->writer.handle) == before);
    assert(apply->result->n_attr == 0);
    apply->result->error = -rc;
    return 0;
}

/* The stored result of the op. Errors: -ENOENT not applied yet */
static int get_kept(struct meta_db *db,
                    const struct meta_session *session,
                    uint64_t sequence,
                    Gabion__OpResult **ret_result)
{
    const struct result_key key = { session->id, sequence };

    return sequence <= session->highest
               ? result_table_get(&db->results, key, ret_result)
               : -ENOENT;
}

static int keep(struct meta_db *db,
                struct meta_session *session,
                uint64_t sequence,
                const Gabion__OpResult *result)
{
    const struct result_key key = { session->id, sequence };

    if (sequence > session->highest) {
        session->highest = sequence;
    }
    return result_table_add(&db->results, key, session->acked, result);
}

/* The session has received or abandoned the results up to `acked`. */
static int acknowledge(struct meta_db *db,
                       struct meta_session *session,
                       uint64_t acked)
{
    bool is_step = acked / ACK_STEP > session->acked / ACK_STEP;

    if (acked <= session->acked) {
        return 0;
    }
    session->acked = acked;
    if (!is_step) {
        return 0;
    }
    return result_table_trim(&db->results,
                             (struct result_key){ session->id, acked });
}

int apply_store_result(struct meta_db *db,
                       uint64_t session_id,
                       uint64_t sequence,
                       uint64_t acked,
                       const Gabion__OpResult *result)
{
    struct meta_session *session = meta_db_session(db, session_id);
    int rc;

    if (session == nullptr) { /* a transaction may outlive its session */
        return meta_receipt_add(db, (struct result_key){ session_id, sequence },
                                result);
    }
    if (sequence <= session->acked) {
        return 0; /* the op will not be retried */
    }
    rc = acknowledge(db, session, acked < sequence ? acked : 0);
    return rc != 0 ? rc : keep(db, session, sequence, result);
}

/* Whether the error is transient: the op will be retried. */
static bool is_passing(const Gabion__OpResult *result)
{
    return result->error == EINPROGRESS || result->error == ERR_CROSS_SHARD ||
           result->error == EAGAIN;
}

/* Whether a transaction for the op is being prepared. */
static bool is_preparing(const struct meta_db *db,
                         uint64_t session,
                         uint64_t sequence)
{
    for (size_t i = 0; i < db->n_txns; i++) {
        const struct meta_txn *txn = &db->txns[i];

        if (txn->state == META_TXN_PREPARING && txn->session == session &&
            txn->sequence == sequence) {
            return true;
        }
    }
    return false;
}

/* Cancel the ops that the session has abandoned. One that has not been applied
 * yet must never be, because later ops of the session may rely on that. One
 * whose transaction is being prepared runs to completion; its locks make that
 * visible. */
static int end_given_up(struct meta_db *db,
                        struct meta_session *session,
                        const Gabion__Op *op)
{
    Gabion__OpResult refused = GABION__OP_RESULT__INIT;
    int rc = 0;

    refused.error = ESTALE;
    for (size_t i = 0; rc == 0 && i < op->n_given_up; i++) {
        uint64_t sequence = op->given_up[i];
        Gabion__OpResult *kept = nullptr;

        if (sequence <= session->acked ||
            is_preparing(db, session->id, sequence)) {
            continue;
        }
        rc = get_kept(db, session, sequence, &kept);
        if (rc == -ENOENT) {
            rc = keep(db, session, sequence, &refused);
        }
        result_free(kept);
    }
    return rc;
}

/* dispatch(), unless the op that this one depends on has failed, or the marks
 * of its journal cover it. */
static int dispatch_dependent(struct apply *apply)
{
    const struct meta_session *session =
        meta_db_session(apply->db, apply->op->session);
    Gabion__OpResult *kept = nullptr;
    int rc = apply_check_group(apply);

    if (rc == 0 && apply->op->depends_on != 0 && !apply->is_dependency_met &&
        session != nullptr &&
        meta_db_feature_level(apply->db) >= FEATURE_LEVEL_GRANTS) {
        rc = get_kept(apply->db, session, apply->op->depends_on, &kept);
        if (rc == -ENOENT || (rc == 0 && kept->error != 0)) {
            rc = -ECANCELED;
        }
        result_free(kept);
    }
    rc = rc != 0 ? rc : apply_journal_check(apply);
    rc = rc != 0 ? rc : dispatch(apply);
    return rc != 0 ? rc : apply_journal_mark(apply);
}

static bool is_close_by_shard(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_CLOSE_SESSION &&
           op->close_session->expired;
}

bool apply_is_probe(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_GIVE_LEASES &&
           op->give_leases->n_ino == 0 &&
           op->give_leases->idleness == GABION__IDLENESS__IDLENESS_UNCHANGED;
}

/* An op of a closed session fails, unless it is a probe that the receipts
 * cover. */
static int answer_closed(struct apply *apply)
{
    const struct result_key key = { apply->op->session, apply->op->sequence };
    bool is_applied = false;
    int rc = apply_is_probe(apply->op)
                 ? meta_receipt_get(apply->db, key, &is_applied)
                 : -ENOENT;

    if (rc == -ENOENT) {
        apply->result->error = ESTALE;
        return 0;
    }
    if (rc == 0 && is_preparing(apply->db, key.session, key.sequence)) {
        apply->result->error = EINPROGRESS;
        return 0;
    }
    return rc == 0 && is_applied ? apply_add_attr(apply, nullptr) : rc;
}

/* Apply an op of a session once. `apply->result` may be replaced. */
static int apply_once(struct apply *apply)
{
    struct meta_db *db = apply->db;
    const Gabion__Op *op = apply->op;
    struct meta_session *session = meta_db_session(db, op->session);
    Gabion__OpResult *kept;
    int rc;

    if (session == nullptr && op->body_case != GABION__OP__BODY_OPEN_SESSION) {
        return answer_closed(apply);
    }
    if (op->sequence == 0 || op->sequence > INT64_MAX) {
        apply->result->error = EINVAL;
        return 0;
    }
    if (session != nullptr && op->sequence <= session->acked) {
        apply->result->error = ESTALE;
        return 0;
    }
    if (session != nullptr) {
        rc = end_given_up(db, session, op);
        if (rc != 0) {
            return rc;
        }
        rc = get_kept(db, session, op->sequence, &kept);
        if (rc == 0) {
            result_free(apply->result);
            apply->result = kept;
        }
        if (rc != -ENOENT) {
            return rc;
        }
    }
    if (is_preparing(db, op->session, op->sequence)) {
        apply->result->error = EINPROGRESS;
        return 0;
    }
    rc = apply_journal_begin(apply);
    rc = rc != 0 ? rc : run_handler(apply, dispatch_dependent);
    if (rc != 0 || is_passing(apply->result) || apply->result->txn != 0) {
        return rc;
    }
    /* Stores nothing if the session was closed, or could not be opened. */
    return apply_store_result(db, op->session, op->sequence, op->acked,
                              apply->result);
}

/* Apply an OpenSession that requests a new session number. Its result is stored
 * as the first of the new session. */
static int apply_numbered(struct apply *apply)
{
    const Gabion__Op *op = apply->op;
    struct meta_session *session;
    int rc;

    if (op->sequence == 0 || op->sequence > INT64_MAX) {
        apply->result->error = EINVAL;
        return 0;
    }
    rc = run_handler(apply, dispatch);
    session = meta_db_session(apply->db, apply->result->ino);
    if (rc == 0 && apply->result->error == 0) {
        rc = keep(apply->db, session, op->sequence, apply->result);
    }
    return rc;
}

/* Whether the result has the attributes of a locked inode. */
static bool has_locked_attr(const struct meta_db *db,
                            const Gabion__OpResult *result)
{
    bool is_locked = false;

    for (size_t i = 0; i < result->n_attr && !is_locked; i++) {
        is_locked = meta_lock_on_inode(db, result->attr[i]->ino, nullptr);
    }
    return is_locked;
}

/* Apply an op, unless it follows one that failed with a transient error. */
static int apply_op(struct meta_db *db,
                    const Gabion__Batch *batch,
                    size_t index,
                    const Gabion__OpResult *before,
                    struct meta_journal *journal,
                    Gabion__OpResult **ret_result)
{
    const Gabion__Op *op = batch->op[index];
    struct apply apply = { .db = db,
                           .op = op,
                           .version = batch->version,
                           .rest = &batch->op[index],
                           .n_rest = batch->n_op - index,
                           .journal = journal };
    int rc;

    apply.follows_success = before != nullptr && before->error == 0 &&
                            batch->op[index - 1]->session == op->session;
    apply.is_dependency_met = apply.follows_success &&
                              batch->op[index - 1]->sequence == op->depends_on;

    apply.result = malloc(sizeof *apply.result);
    if (apply.result == nullptr) {
        return -ENOMEM;
    }
    gabion__op_result__init(apply.result);
    db->observed = db->observer.changes != nullptr ? op : nullptr;
    if (op->follows && before != nullptr && is_passing(before)) {
        apply.result->error = EAGAIN;
        rc = 0;
    } else if (op->session == 0 &&
               op->body_case == GABION__OP__BODY_OPEN_SESSION) {
        rc = apply_numbered(&apply);
    } else if (op->session == 0) {
        rc = run_handler(&apply, dispatch_own);
    } else if (is_close_by_shard(op)) {
        rc = run_handler(&apply, dispatch);
    } else {
        rc = apply_once(&apply);
    }
    if (db->observed != nullptr && apply.is_done &&
        !has_locked_attr(db, apply.result)) {
        db->observer.is_done(db->observer.context, op, apply.result);
    }
    db->observed = nullptr;
    *ret_result = apply.result;
    return rc;
}

int apply_entry(struct meta_db *db,
                uint64_t index,
                const Gabion__Batch *batch,
                struct apply_results *ret_results)
{
    struct meta_journal journal = { .id = 0 };
    int rc = 0;

    assert(db->in_transaction);
    *ret_results = (struct apply_results){ 0 };
    if (index <= db->counters.applied) {
        return 0;
    }
    if (batch->n_op > 0) {
        ret_results->results = calloc(batch->n_op, sizeof(Gabion__OpResult *));
        if (ret_results->results == nullptr) {
            return -ENOMEM;
        }
    }
    for (size_t i = 0; rc == 0 && i < batch->n_op; i++) {
        if (op_has(batch->op[i], OP_MERGES)) {
            meta_inode_begin_merge(db);
        } else {
            rc = meta_inode_end_merge(db);
        }
        if (rc == 0) {
            rc = apply_op(db, batch, i,
                          i > 0 ? ret_results->results[i - 1] : nullptr,
                          &journal, &ret_results->results[i]);
            ret_results->n = i + 1;
        }
    }
    if (rc == 0) {
        rc = meta_inode_end_merge(db);
    }
    if (rc == 0) {
        rc = meta_journal_store(db, &journal);
    }
    if (rc == 0) {
        rc = meta_feed_flush(db, 1);
    }
    if (rc != 0) {
        meta_inode_abort_merge(db);

        apply_results_free(ret_results);
        return rc;
    }
    db->counters.applied = index;
    return 0;
}
