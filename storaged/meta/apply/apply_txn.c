/* The durable state of cross-shard transactions.
 *
 * This is two-phase commit over replicated logs. Each step is an entry in the
 * log of the coordinator or participant, so a crash blocks no other shard:
 * another replica continues.
 *
 *   coordinator: Begin ─► all prepared ─► Commit ─► all finished ─► Forget
 *                  └─ a part refuses ───► Abort ──────────┘
 *   participant: Prepare (locks, intent) ─► Finish (write or discard, unlock)
 *
 * The client's op takes effect at Commit, which stores its result. Until a part
 * is finished, its locks block all ops and reads (meta_read.c) of what it will
 * change, so a partial transaction is never visible.
 *
 * Messages may be lost, duplicated or delayed. A Prepare that arrived after its
 * Finish would leave locks forever. The tombstone of the finished part rejects
 * it or, once the coordinator has forgotten the transaction, the coordinator's
 * mark does. A part that is never finished queries the coordinator. A
 * coordinator without a record of the transaction has not committed it, because
 * it forgets a transaction only after all parts have finished.
 *
 * Commit itself executes the parts in the coordinator's shard. The exception is
 * the part `last`, which locks directory moves and is finished after all
 * others. Local parts need no tombstones, because the transaction record
 * rejects duplicates.
 *
 * A *batch* needs fewer entries, and covers many ops:
 *
 *   coordinator: blank ─► all prepared ─► Apply, Apply, ..., Commit ─► Forget
 *
 * Its record is a *blank* that an earlier entry has made, and has neither a
 * client nor parts until the Commit. The coordinator's own steps need no locks,
 * because Apply checks and executes them in the entry that commits. An op takes
 * effect at its Apply. The first one that fails ends the batch, and the
 * participants execute only the steps of the ops before it.
 *
 * Invariants, which meta_check verifies: an intent of this shard's own
 * transactions has a record; each lock has an intent, and each intent a
 * lock. */
#include <errno.h>
#include <sys/stat.h>

#include "proto/wire.h"
#include "storaged/meta/apply/apply_part.h"

/* ------------------------------------------------------------------- begin */

/* Compute the inode that the Create would make, as a message for its shard. */
static int work_out(struct apply *apply, const Gabion__Create *op)
{
    Gabion__TxnInode *message = wire_new(&gabion__txn_inode__descriptor);
    struct meta_inode parent;
    struct meta_inode inode;
    struct apply_acl acl;
    int rc;

    if (message == nullptr) {
        return -ENOMEM;
    }
    apply->result->inode = message;
    rc = apply_get_directory(apply, op->parent, &parent);
    if (rc != 0) {
        return rc;
    }
    inode = apply_new_inode(apply, op, &parent);
    rc = apply_inherit_acl(apply, &parent, op->umask, &inode, &acl);
    if (rc != 0) {
        return rc;
    }
    message->attr = meta_inode_attr(&inode);
    rc = message->attr != nullptr ? 0 : -ENOMEM;
    if (rc == 0) {
        rc = wire_copy(&message->access_acl, acl.access, acl.size);
    }
    if (rc == 0 && acl.store_default) {
        rc = wire_copy(&message->default_acl, acl.bytes, acl.size);
    }
    if (rc == 0 && op->presets != nullptr) {
        rc = wire_copy(&message->annotation, op->presets->annotation.data,
                       op->presets->annotation.len);
    }
    apply_acl_close(&acl);
    return rc;
}

/* Store the record of `txn`. Of `parts`, only the shards, `last` and `n_ops`
 * may be set. */
static int write_txn(struct meta_db *db,
                     const struct meta_txn *txn,
                     const Gabion__TxnBegin *parts)
{
    sqlite3_stmt *insert = meta_db_statement(db, META_TXN_INSERT);
    uint8_t packed[16 * TXN_PARTS_MAX];

    meta_sql_bind(insert, SQL_VALUES(txn->number, txn->state, txn->session,
                                     txn->sequence, txn->acked));
    meta_sql_bind_bytes(insert, 6, packed,
                        gabion__txn_begin__pack(parts, packed));
    return meta_sql_run(insert);
}

static int insert_txn(struct apply *apply, const Gabion__TxnBegin *op)
{
    struct meta_db *db = apply->db;
    Gabion__TxnBegin parts = GABION__TXN_BEGIN__INIT;
    struct meta_txn *txn = meta_db_txn_add(db, db->counters.next_txn);

    if (txn == nullptr) {
        return -ENOMEM;
    }
    db->counters.next_txn++;
    txn->state = META_TXN_PREPARING;
    txn->session = apply->op->session;
    txn->sequence = apply->op->sequence;
    txn->acked = apply->op->acked;
    parts.n_shard = op->n_shard;
    parts.shard = op->shard;
    parts.last = op->last;
    return write_txn(db, txn, &parts);
}

static bool is_blank(const struct meta_txn *txn)
{
    return txn != nullptr && txn->state == META_TXN_PREPARING &&
           txn->session == 0;
}

static int begin(struct apply *apply, const Gabion__TxnBegin *op)
{
    struct part_attrs answers;
    Gabion__TxnPrepare prepare =
        part_of_op(apply, apply->db->counters.next_txn, op->step, op->n_step);
    int rc = part_check(apply, &prepare, &answers);

    if (rc == 0 && op->create != nullptr) {
        rc = work_out(apply, op->create);
    }
    if (rc == 0) {
        rc = part_prepare(apply, &prepare);
    }
    return rc != 0 ? rc : insert_txn(apply, op);
}

int apply_txn_begin(struct apply *apply, const Gabion__TxnBegin *op)
{
    uint64_t number = apply->db->counters.next_txn;
    int rc;

    if (op->error != 0) {
        return -(int)op->error;
    }
    if (op->n_shard == 0 || op->n_shard > TXN_PARTS_MAX ||
        op->last >= op->n_shard || op->shard[0] != apply->db->id.shard ||
        (op->is_blank != 0) != (apply->op->session == 0)) {
        return -EINVAL;
    }
    rc = op->is_blank ? insert_txn(apply, op) : begin(apply, op);
    if (rc == 0) {
        apply->result->txn = number;
    } else if (apply->result->inode != nullptr) {
        gabion__txn_inode__free_unpacked(apply->result->inode, nullptr);
        apply->result->inode = nullptr;
    }
    return rc;
}

/* ----------------------------------------------------------------- prepare */

/* The coordinator's mark. */
static int get_mark(struct meta_db *db, uint32_t coordinator, uint64_t *ret_low)
{
    int rc;

    *ret_low = 0;
    rc = meta_db_integer(db, META_MARK_GET, SQL_VALUES(coordinator), ret_low);
    return rc == -ENOENT ? 0 : rc;
}

/* Raise the mark, and delete the tombstones below it. */
static int raise_mark(struct meta_db *db, uint32_t coordinator, uint64_t low)
{
    const int64_t values[] = { coordinator, (int64_t)low };
    uint64_t mark;
    int rc = get_mark(db, coordinator, &mark);

    if (rc != 0 || low <= mark) {
        return rc;
    }
    rc = meta_db_run(db, META_MARK_PUT, values, 2);
    return rc != 0 ? rc : meta_db_run(db, META_TOMBSTONE_TRIM, values, 2);
}

/* Whether a part may still be prepared. Errors: -ESTALE */
static int check_in_time(struct meta_db *db, const struct meta_part_id *id)
{
    const struct meta_txn *txn;
    uint64_t mark;
    int rc;

    if (id->coordinator == db->id.shard) {
        txn = meta_db_txn(db, id->number);
        return txn != nullptr && txn->state == META_TXN_PREPARING ? 0 : -ESTALE;
    }
    rc = get_mark(db, id->coordinator, &mark);
    if (rc != 0 || id->number < mark) {
        return rc != 0 ? rc : -ESTALE;
    }
    rc = meta_db_integer(db, META_TOMBSTONE_GET,
                         SQL_VALUES(id->coordinator, id->number, id->part),
                         nullptr);
    if (rc == 0) {
        return -ESTALE;
    }
    return rc == -ENOENT ? 0 : rc;
}

int apply_txn_prepare(struct apply *apply, const Gabion__TxnPrepare *op)
{
    struct meta_part_id id = part_id(op);
    Gabion__TxnPrepare *intent = nullptr;
    Gabion__TxnPrepare prefix = *op;
    struct part_attrs answers;
    int rc = check_in_time(apply->db, &id);

    if (rc != 0) {
        return rc;
    }
    rc = part_get(apply->db, &id, &intent);
    if (rc == 0) { /* a duplicate */
        rc = part_check(apply, intent, &answers);
        prefix.n_step = intent->n_step;
        gabion__txn_prepare__free_unpacked(intent, nullptr);
    } else if (rc == -ENOENT) {
        rc = part_check_prefix(apply, &prefix, &answers);
        if (rc == 0) {
            rc = part_prepare(apply, &prefix);
        }
        if (rc == 0 && op->coordinator != apply->db->id.shard) {
            rc = raise_mark(apply->db, op->coordinator, op->low);
        }
    }
    if (rc == 0 && prefix.n_step < op->n_step) {
        apply->result->length = op->step[prefix.n_step]->op;
    }
    return rc != 0 ? rc : part_add_attrs(apply, &answers, true);
}

/* ---------------------------------------------------------------- decision */

static int put_state(struct meta_db *db,
                     struct meta_txn *txn,
                     enum meta_txn_state state)
{
    txn->state = state;
    return meta_db_run(db, META_TXN_PUT, SQL_VALUES(txn->number, state));
}

/* The parts that Begin recorded; owned by the caller. */
static int get_parts(struct meta_db *db,
                     uint64_t number,
                     Gabion__TxnBegin **ret_parts)
{
    sqlite3_stmt *row = meta_db_statement(db, META_TXN_GET);
    int rc;

    meta_sql_bind(row, SQL_VALUES(number));
    rc = meta_sql_row(row);
    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    *ret_parts =
        gabion__txn_begin__unpack(nullptr, (size_t)sqlite3_column_bytes(row, 0),
                                  sqlite3_column_blob(row, 0));
    (void)sqlite3_reset(row);
    return *ret_parts != nullptr ? 0 : -EBADMSG;
}

/* Execute or discard a part. `n_ops`: as in TxnFinish. Errors: -ENOENT it has
 * no intent */
static int end_part(struct apply *apply,
                    const struct meta_part_id *id,
                    bool is_committed,
                    uint32_t n_ops,
                    struct part_attrs *ret_answers)
{
    Gabion__TxnPrepare *intent = nullptr;
    int rc = part_get(apply->db, id, &intent);

    if (rc != 0) {
        return rc;
    }
    if (is_committed) {
        Gabion__TxnPrepare prefix = *intent;

        prefix.n_step = part_count_steps(intent, n_ops);
        rc = part_execute(apply, &prefix, ret_answers);
    }
    gabion__txn_prepare__free_unpacked(intent, nullptr);
    return rc != 0 ? rc : part_drop(apply->db, id);
}

static void merge_answers(struct part_attrs *answers,
                          const struct part_attrs *more)
{
    for (uint32_t place = 1; place <= TXN_RESULTS_MAX; place++) {
        if (more->is_set[place]) {
            answers->is_set[place] = true;
            answers->inodes[place] = more->inodes[place];
        }
    }
}

/* End the parts of this shard. `last` is left when it has been prepared. */
static int end_own_parts(struct apply *apply,
                         const Gabion__TxnBegin *parts,
                         uint64_t number,
                         bool is_committed,
                         struct part_attrs *answers)
{
    uint32_t shard = apply->db->id.shard;
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < parts->n_shard; i++) {
        struct meta_part_id id = { shard, i, number };
        struct part_attrs own = { .is_set = { false } };

        if (parts->shard[i] != shard ||
            (is_committed && i > 0 && i == parts->last)) {
            continue;
        }
        rc = end_part(apply, &id, is_committed, 0, &own);
        if (rc == -ENOENT) {
            rc = is_committed ? -EBADMSG : 0;
        }
        merge_answers(answers, &own);
    }
    return rc;
}

/* Check that all parts of this shard have been prepared and can still be
 * executed. Errors: -EINVAL */
static int check_prepared(struct apply *apply,
                          const Gabion__TxnBegin *parts,
                          uint64_t number)
{
    struct meta_db *db = apply->db;
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < parts->n_shard; i++) {
        struct meta_part_id id = { db->id.shard, i, number };
        Gabion__TxnPrepare *intent = nullptr;

        if (parts->shard[i] == db->id.shard) {
            rc = part_get(db, &id, &intent);
            if (rc == 0) {
                rc = part_check_again(apply, intent);
                gabion__txn_prepare__free_unpacked(intent, nullptr);
            }
        }
    }
    return rc == 0 || apply_is_fatal(rc) ? rc : -EINVAL;
}

/* Add the attributes that other shards have reported. */
static void add_answers(struct part_attrs *answers,
                        Gabion__Attr *const *attrs,
                        const uint32_t *places,
                        size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (places[i] <= TXN_RESULTS_MAX) {
            answers->is_set[places[i]] = true;
            answers->inodes[places[i]] = apply_inode_of_attr(attrs[i]);
        }
    }
}

/* ENOENT takes precedence, as within one shard: a mount that repeats an op
 * recognizes by it that the old name is gone. */
static int refuse(struct apply *apply, const Gabion__TxnApply *op, int own_rc)
{
    if (apply_is_fatal(own_rc) || own_rc == -EINPROGRESS || own_rc == -ENOENT) {
        return own_rc;
    }
    apply->result->ino = op->ino;
    return -(int)op->error;
}

int apply_txn_apply(struct apply *apply, const Gabion__TxnApply *op)
{
    struct meta_txn *txn = meta_db_txn(apply->db, op->number);
    Gabion__TxnPrepare part =
        part_of_op(apply, op->number, op->step, op->n_step);
    struct part_attrs answers;
    int rc;

    if (!is_blank(txn) || op->op != txn->n_applied + 1) {
        return -EAGAIN;
    }
    rc = part_check(apply, &part, &answers);
    if (op->error != 0) {
        return refuse(apply, op, rc);
    }
    if (rc == 0) {
        rc = part_execute(apply, &part, &answers);
    }
    if (rc != 0) {
        return rc;
    }
    txn->n_applied++;
    add_answers(&answers, op->attr, op->place,
                op->n_attr < op->n_place ? op->n_attr : op->n_place);
    return part_add_attrs(apply, &answers, false);
}

static int commit_batch(struct apply *apply,
                        const Gabion__TxnCommit *op,
                        struct meta_txn *txn)
{
    Gabion__TxnBegin parts = GABION__TXN_BEGIN__INIT;
    int rc;

    if (!is_blank(txn) || op->n_shard == 0 || op->n_shard > TXN_PARTS_MAX) {
        return -EINVAL;
    }
    parts.n_shard = op->n_shard;
    parts.shard = op->shard;
    parts.n_ops = txn->n_applied;
    txn->state = parts.n_ops > 0 ? META_TXN_COMMITTED : META_TXN_ABORTED;
    apply->result->length = parts.n_ops;
    rc = meta_db_run(apply->db, META_TXN_DELETE, SQL_VALUES(txn->number));
    return rc != 0 ? rc : write_txn(apply->db, txn, &parts);
}

static int commit(struct apply *apply,
                  const Gabion__TxnCommit *op,
                  const Gabion__TxnBegin *parts,
                  struct meta_txn *txn)
{
    struct part_attrs answers = { .is_set = { false } };
    int rc;

    add_answers(&answers, op->attr, op->place,
                op->n_attr < op->n_place ? op->n_attr : op->n_place);
    rc = end_own_parts(apply, parts, txn->number, true, &answers);
    if (rc == 0) {
        rc = put_state(apply->db, txn, META_TXN_COMMITTED);
    }
    if (rc == 0) {
        rc = part_add_attrs(apply, &answers, false);
    }
    return rc != 0 ? rc
                   : apply_store_result(apply->db, txn->session, txn->sequence,
                                        txn->acked, apply->result);
}

int apply_txn_commit(struct apply *apply, const Gabion__TxnCommit *op)
{
    struct meta_txn *txn = meta_db_txn(apply->db, op->number);
    Gabion__TxnBegin *parts = nullptr;
    int rc;

    if (txn == nullptr || txn->state != META_TXN_PREPARING) {
        return -ESTALE;
    }
    if (is_blank(txn) || op->n_shard > 0) {
        return commit_batch(apply, op, txn);
    }
    rc = get_parts(apply->db, op->number, &parts);
    if (rc != 0) {
        return rc;
    }
    rc = check_prepared(apply, parts, op->number);
    if (rc == 0) {
        rc = commit(apply, op, parts, txn);
    }
    gabion__txn_begin__free_unpacked(parts, nullptr);
    return rc;
}

int apply_txn_abort(struct apply *apply, const Gabion__TxnAbort *op)
{
    struct meta_txn *txn = meta_db_txn(apply->db, op->number);
    struct part_attrs none;
    Gabion__TxnBegin *parts = nullptr;
    Gabion__OpResult result = GABION__OP_RESULT__INIT;
    int rc;

    if (txn == nullptr || txn->state != META_TXN_PREPARING) {
        return txn == nullptr                     ? -ESTALE
               : txn->state == META_TXN_COMMITTED ? -EBUSY
                                                  : 0;
    }
    rc = get_parts(apply->db, op->number, &parts);
    if (rc == 0) {
        rc = end_own_parts(apply, parts, op->number, false, &none);
        gabion__txn_begin__free_unpacked(parts, nullptr);
    }
    if (rc == 0) {
        rc = put_state(apply->db, txn, META_TXN_ABORTED);
    }
    if (rc != 0 || op->error == 0) {
        return rc;
    }
    result.error = (int32_t)op->error;
    return apply_store_result(apply->db, txn->session, txn->sequence,
                              txn->acked, &result);
}

/* ------------------------------------------------------------------ finish */

/* Add the tombstone for a part of another shard's transaction. */
static int bury(struct meta_db *db, const Gabion__TxnFinish *op)
{
    uint64_t mark;
    int rc = raise_mark(db, op->coordinator, op->low);

    if (rc == 0) {
        rc = get_mark(db, op->coordinator, &mark);
    }
    if (rc != 0 || op->number < mark) {
        return rc;
    }
    return meta_db_run(db, META_TOMBSTONE_INSERT,
                       SQL_VALUES(op->coordinator, op->number, op->part));
}

int apply_txn_finish(struct apply *apply, const Gabion__TxnFinish *op)
{
    struct meta_part_id id = { op->coordinator, op->part, op->number };
    struct part_attrs answers;
    int rc = end_part(apply, &id, op->commit, op->n_ops, &answers);

    if (rc == -ENOENT) {
        rc = 0; /* a duplicate, or never prepared */
    }
    if (rc == 0 && op->coordinator != apply->db->id.shard) {
        rc = bury(apply->db, op);
    }
    return rc;
}

int apply_txn_forget(struct apply *apply, const Gabion__TxnForget *op)
{
    struct meta_db *db = apply->db;
    struct meta_txn *txn = meta_db_txn(db, op->number);

    if (txn == nullptr ||
        (txn->state == META_TXN_PREPARING && !is_blank(txn))) {
        return -ESTALE;
    }
    meta_db_txn_remove(db, txn);
    return meta_db_run(db, META_TXN_DELETE, SQL_VALUES(op->number));
}
