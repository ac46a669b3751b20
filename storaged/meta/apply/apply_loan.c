/* Loans, which let files refer to objects of other shards.
 *
 * The *owner* of an object is the shard in its id. It alone repairs and frees
 * the object. To clone a range of another shard's file, a client reads its
 * extents, has the owners *lend* their objects to the target's shard (the
 * *borrower*), and sends the extents there with the numbers of the loans. A
 * loan counts as live bytes of the whole object. The borrower has a row for the
 * object as long as its extents refer to it.
 *
 * Nothing is sent when a clone is deleted or never arrives. Instead the owner
 * asks the borrower about each loan that keeps dead bytes alive (jobs/loans.h).
 * A borrower without a row first *refuses* all loans of that owner up to this
 * number, permanently, and only then replies. The owner ends the loan unless it
 * has been renewed under a higher number. No crash or lost reply can therefore
 * leak an object: the loan stays listed and is queried again.
 *
 * Claim: while a borrower has a row for an object, the owner has a loan of it.
 *
 * Proof: the row was created with a loan n that the borrower had not refused.
 * The owner recorded n before the client knew it, and a loan's number only
 * rises. So the loan can end only as a number m >= n, after the borrower had
 * refused m and had no row, in one state of its database. That state is not
 * before the row's creation, at which n was not refused. So the row has been
 * deleted.
 *
 * A restore from a backup rolls back both shards to one moment, and ends all
 * sessions. A clone must use loans of its own session, so none can come with a
 * loan that the restore has undone. The loan of a copy (jobs/shared_move.h) is
 * only in the memory of a leader, which a restore replaces too. */
#include <errno.h>
#include <sys/stat.h>

#include "cluster/validate/validate.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/db/meta_loan.h"

/* Decode the id of an object to lend. Errors: -EINVAL it is another shard's;
 * -ENOENT it is not live */
static int find_live(struct meta_db *db,
                     const ProtobufCBinaryData *id,
                     struct object_id *ret_id)
{
    uint64_t size;

    object_id_decode(id->data, ret_id);
    return object_id_shard(ret_id) == db->id.shard
               ? meta_object_live_size(db, ret_id, &size)
               : -EINVAL;
}

/* For a move of slots the op has no session, and skips objects that are not
 * live (apply_slots.c). */
int apply_lend_objects(struct apply *apply, const Gabion__LendObjects *op)
{
    struct meta_db *db = apply->db;
    struct meta_loan loan = { .borrower = op->borrower,
                              .number = db->counters.next_mark + 1 };
    int rc = op->borrower != db->id.shard ? 0 : -EINVAL;

    for (size_t i = 0; rc == 0 && i < op->n_id; i++) {
        rc = find_live(db, &op->id[i], &loan.object);
        rc = rc == -ENOENT && apply->op->session == 0 ? 0 : rc;
    }
    if (rc != 0) {
        return rc == -ENOENT ? -ERR_MUST_COPY : rc;
    }
    db->counters.next_mark++;
    for (size_t i = 0; rc == 0 && i < op->n_id; i++) {
        rc = find_live(db, &op->id[i], &loan.object);
        if (rc == 0) {
            rc = meta_loan_grant(db, &loan);
        }
        rc = rc == -ENOENT ? 0 : rc;
    }
    apply->result->loan = loan.number;
    return rc;
}

int apply_end_loans(struct apply *apply, const Gabion__EndLoans *op)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < op->n_loan; i++) {
        struct meta_loan loan = { .borrower = op->loan[i]->borrower,
                                  .number = op->loan[i]->number };

        object_id_decode(op->loan[i]->id.data, &loan.object);
        rc = meta_loan_end(apply->db, &loan);
    }
    return rc;
}

int apply_refuse_loans(struct apply *apply, const Gabion__RefuseObjects *op)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < op->n_loan; i++) {
        struct object_id id;

        object_id_decode(op->loan[i]->id.data, &id);
        rc = meta_object_is_known(apply->db, &id);
        if (rc == -ENOENT) {
            rc = meta_loan_refuse(apply->db, object_id_shard(&id),
                                  op->loan[i]->number);
        }
    }
    return rc;
}

int apply_check_loan(struct meta_db *db,
                     const Gabion__ObjectInfo *info,
                     uint64_t loan)
{
    struct object_id id;
    uint64_t size;
    int rc;

    object_id_decode(info->id.data, &id);
    rc = meta_object_live_size(db, &id, &size);
    if (rc == -ENOENT) {
        rc = object_id_shard(&id) != db->id.shard && loan != 0
                 ? meta_loan_check(db, object_id_shard(&id), loan)
                 : -ERR_MUST_COPY;
    }
    return rc;
}

static int check_loans(const struct apply *apply,
                       const Gabion__BorrowedExtents *borrowed)
{
    int rc = borrowed->session == apply->op->session ? 0 : -ERR_MUST_COPY;

    for (size_t i = 0; rc == 0 && i < borrowed->content->n_object; i++) {
        rc = apply_check_loan(apply->db, borrowed->content->object[i],
                              borrowed->loan[i]);
    }
    return rc;
}

int apply_check_group(const struct apply *apply)
{
    int rc = apply->op->group_size <= apply->n_rest ? 0 : -ERR_MUST_COPY;

    if (meta_db_feature_level(apply->db) < FEATURE_LEVEL_REVOCATION) {
        return 0;
    }
    if (apply->op->continues_group) {
        return apply->follows_success ? 0 : -ERR_MUST_COPY;
    }
    for (size_t i = 1; rc == 0 && i < apply->op->group_size; i++) {
        const Gabion__Op *op = apply->rest[i];

        if (!op->continues_group || op->session != apply->op->session) {
            rc = -ERR_MUST_COPY;
        } else if (validate_op(op, nullptr) != 0) {
            rc = -EINVAL;
        } else if (op->body_case == GABION__OP__BODY_CLONE &&
                   op->clone->borrowed != nullptr) {
            rc = check_loans(apply, op->clone->borrowed);
        }
    }
    return rc;
}

static int check_target(struct apply *apply,
                        const Gabion__Clone *op,
                        struct meta_inode *ret_inode)
{
    int rc = apply_get_mutable(apply, op->ino, ret_inode);

    if (rc != 0) {
        return rc;
    }
    if (!S_ISREG(ret_inode->mode)) {
        return meta_inode_is_directory(ret_inode) ? -EISDIR : -EINVAL;
    }
    if (ret_inode->policy != op->borrowed->policy) {
        return -EOPNOTSUPP;
    }
    return op->borrowed->session == apply->op->session
               ? apply_check_no_appends(apply, op->ino)
               : -ERR_MUST_COPY;
}

static int clone_borrowed(struct apply *apply, const Gabion__Clone *op)
{
    const Gabion__CommitWrites *content = op->borrowed->content;
    struct meta_inode inode;
    int rc = check_target(apply, op, &inode);

    for (size_t i = 0; rc == 0 && i < content->n_object; i++) {
        rc = apply_check_loan(apply->db, content->object[i],
                              op->borrowed->loan[i]);
        if (rc == 0) {
            rc = meta_object_create(apply->db, content->object[i]);
        }
    }
    if (rc == 0) {
        rc = apply_replace_range(apply, content, op->offset, &inode);
    }
    if (rc == 0) {
        apply->result->length = op->length;
    }
    return rc;
}

int apply_clone(struct apply *apply, const Gabion__Clone *op)
{
    return op->borrowed != nullptr ? clone_borrowed(apply, op)
                                   : apply_clone_local(apply, op);
}
