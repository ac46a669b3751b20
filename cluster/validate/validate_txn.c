/* Validation of the ops and requests of cross-shard transactions. */
#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/op.h"
#include "cluster/validate/validate_internal.h"
#include "common/op_flags.h"

static int validate_new_inode(const Gabion__TxnInode *inode, struct errmsg *msg)
{
    if (inode == nullptr || inode->attr == nullptr) {
        return INVALID(msg, "transaction step has no inode");
    }
    if (inode->access_acl.len > XATTR_VALUE_MAX ||
        inode->default_acl.len > XATTR_VALUE_MAX) {
        return INVALID(msg, "ACL is too large");
    }
    if (validate_annotation(&inode->annotation, msg) != 0) {
        return -EINVAL;
    }
    return validate_attr(inode->attr, msg);
}

static int validate_name_step(const Gabion__TxnStep *step, struct errmsg *msg)
{
    int rc = validate_name(&step->name, msg);

    if (rc == 0) {
        rc = REQUIRE(step->old_ino <= INT64_MAX && step->new_ino <= INT64_MAX,
                     msg, "inode number is out of range");
    }
    if (rc == 0) {
        rc = REQUIRE(step->new_ino == 0 || (validate_is_type(step->new_type) &&
                                            (step->new_type & 07777u) == 0),
                     msg, "invalid file type %#o", step->new_type);
    }
    return rc != 0 ? rc : validate_errno(step->refuse, msg);
}

static int validate_publish_step(const Gabion__TxnStep *step,
                                 struct errmsg *msg)
{
    int rc;

    if (step->publish == nullptr || step->publish->ino != step->ino) {
        return INVALID(msg, "transaction step does not publish its inode");
    }
    rc = validate_publish(step->publish, msg);
    return rc != 0 ? rc : validate_errno(step->refuse, msg);
}

static bool is_plain_mkdir(const Gabion__Create *op)
{
    return S_ISDIR(op->mode) && op->presets == nullptr && !op->is_draft &&
           ino_realm(op->ino) == ino_realm(op->parent);
}

static bool is_plain_set_attr(const Gabion__SetAttr *op)
{
    return (op->valid & ~(SET_ATTR_MODE | SET_ATTR_UID | SET_ATTR_GID |
                          SET_ATTR_ATIME | SET_ATTR_MTIME)) == 0 &&
           op->flags_mask == 0 && op->counts_in == 0;
}

/* Check the client's op in a step that has one. */
static int validate_step_op(const Gabion__TxnStep *step, struct errmsg *msg)
{
    switch (step->kind) {
    case TXN_STEP_PUBLISH:
        return validate_publish_step(step, msg);
    case TXN_STEP_MKDIR:
        return step->create != nullptr && step->create->ino == step->ino &&
                       is_plain_mkdir(step->create)
                   ? validate_create(step->create, msg)
                   : INVALID(msg, "transaction step does not create its inode");
    case TXN_STEP_SET_ATTR:
        return step->set_attr != nullptr && step->set_attr->ino == step->ino &&
                       is_plain_set_attr(step->set_attr)
                   ? validate_set_attr(step->set_attr, msg)
                   : INVALID(msg, "transaction step has invalid attributes");
    default:
        return 0;
    }
}

static int validate_step(const Gabion__TxnStep *step, struct errmsg *msg)
{
    int rc =
        REQUIRE(step->kind >= TXN_STEP_NAME && step->kind <= TXN_STEP_SET_ATTR,
                msg, "unknown transaction step kind %" PRIu32, step->kind);

    if (rc == 0) {
        rc = REQUIRE(step->place <= TXN_RESULTS_MAX, msg,
                     "result index %" PRIu32 " is out of range", step->place);
    }
    if (rc == 0) {
        rc =
            REQUIRE(step->kind == TXN_STEP_MOVES ? step->ino == 0
                                                 : validate_is_inode(step->ino),
                    msg, "inode number is out of range");
    }
    if (rc == 0) {
        rc = validate_errno(step->mismatch, msg);
    }
    if (rc == 0) {
        rc = REQUIRE(step->gained_parent <= INT64_MAX &&
                         step->gained_name.len <= NAME_LENGTH_MAX &&
                         step->lost_parent <= INT64_MAX &&
                         step->lost_name.len <= NAME_LENGTH_MAX,
                     msg, "transaction step has an invalid directory entry");
    }
    if (rc == 0 && step->kind == TXN_STEP_NAME) {
        rc = validate_name_step(step, msg);
    }
    if (rc == 0 && step->kind == TXN_STEP_INSERT) {
        rc = validate_new_inode(step->inode, msg);
    }
    if (rc == 0 && step->kind == TXN_STEP_INSERT) {
        rc = REQUIRE(step->inode->attr->ino == step->ino, msg,
                     "transaction step has the attributes of another inode");
    }
    if (rc == 0 && step->kind == TXN_STEP_MOVE) {
        rc = REQUIRE(step->parent <= INT64_MAX, msg,
                     "parent inode %" PRIu64 " is out of range", step->parent);
    }
    if (rc == 0) {
        rc = validate_step_op(step, msg);
    }
    return rc != 0 ? rc : validate_condition(step->condition, msg);
}

static int validate_steps(Gabion__TxnStep *const *steps,
                          size_t n_steps,
                          struct errmsg *msg)
{
    bool is_batch = n_steps > 0 && steps[0]->op != 0;
    int rc =
        REQUIRE(n_steps <= (is_batch ? TXN_BATCH_STEPS_MAX : TXN_STEPS_MAX),
                msg, "too many transaction steps: %zu", n_steps);

    for (size_t i = 0; i < n_steps && rc == 0; i++) {
        rc = REQUIRE(steps[i]->op <= (is_batch ? TXN_BATCH_OPS_MAX : 0) &&
                         (i == 0 || steps[i]->op >= steps[i - 1]->op),
                     msg, "transaction step of op %" PRIu32 " is out of order",
                     steps[i]->op);
        if (rc == 0) {
            rc = validate_step(steps[i], msg);
        }
    }
    return rc;
}

int validate_txn_begin(const Gabion__TxnBegin *op, struct errmsg *msg)
{
    int rc = validate_errno(op->error, msg);

    if (rc == 0) {
        rc = REQUIRE(op->error != 0 || op->is_blank ||
                         (op->n_shard >= 1 && op->n_shard <= TXN_PARTS_MAX &&
                          op->last < op->n_shard),
                     msg, "invalid number of transaction participants");
    }
    if (rc == 0) {
        rc = validate_steps(op->step, op->n_step, msg);
    }
    return rc == 0 && op->create != nullptr ? validate_create(op->create, msg)
                                            : rc;
}

int validate_txn_part(uint64_t number, uint32_t part, struct errmsg *msg)
{
    return REQUIRE(number > 0 && number <= INT64_MAX && part < TXN_PARTS_MAX,
                   msg, "invalid transaction %" PRIu64 ", part %" PRIu32,
                   number, part);
}

int validate_txn_prepare(const Gabion__TxnPrepare *op, struct errmsg *msg)
{
    int rc = validate_txn_part(op->number, op->part, msg);

    if (rc == 0) {
        rc = REQUIRE(op->low <= op->number, msg,
                     "transaction %" PRIu64 " is below its low-water mark",
                     op->number);
    }
    return rc != 0 ? rc : validate_steps(op->step, op->n_step, msg);
}

int validate_txn_commit(const Gabion__TxnCommit *op, struct errmsg *msg)
{
    int rc = validate_txn_part(op->number, 0, msg);

    if (rc == 0) {
        rc = REQUIRE(op->n_attr == op->n_place && op->n_attr <= TXN_RESULTS_MAX,
                     msg, "invalid number of transaction results");
    }
    for (size_t i = 0; i < op->n_attr && rc == 0; i++) {
        rc = REQUIRE(op->place[i] >= 1 && op->place[i] <= TXN_RESULTS_MAX, msg,
                     "result index %" PRIu32 " is out of range", op->place[i]);
        if (rc == 0 && op->attr[i]->ino != 0) {
            rc = validate_attr(op->attr[i], msg);
        }
    }
    return rc;
}

static bool is_inode_beside(uint64_t ino, uint64_t directory)
{
    return validate_is_inode(ino) && ino != directory &&
           ino_realm(ino) == ino_realm(directory);
}

static bool is_type_bits(uint32_t type)
{
    return validate_is_type(type) && (type & 07777u) == 0;
}

static bool is_plain_rename(const Gabion__Rename *op,
                            const Gabion__CrossShard *cross)
{
    if (!is_type_bits(cross->type) || !is_inode_beside(op->ino, op->parent) ||
        op->flags > 1) {
        return false;
    }
    if (S_ISDIR(cross->type)) {
        return op->parent == op->new_parent && op->replaces == 0;
    }
    return op->replaces == 0 || (op->replaces != op->ino &&
                                 is_inode_beside(op->replaces, op->new_parent));
}

int validate_cross_shard(const Gabion__Op *op, struct errmsg *msg)
{
    const Gabion__CrossShard *cross = op->cross_shard;
    bool is_valid = false;

    if (op->body_case == GABION__OP__BODY_LINK) {
        is_valid =
            is_type_bits(cross->type) &&
            (!S_ISDIR(cross->type) ||
             (op->link->restores.len > 0 && op->link->ino != op->link->parent));
    } else if (op->body_case == GABION__OP__BODY_UNLINK) {
        is_valid = is_inode_beside(op->unlink->ino, op->unlink->parent);
    } else if (op->body_case == GABION__OP__BODY_RENAME) {
        is_valid = is_plain_rename(op->rename, cross);
    } else if (op->body_case == GABION__OP__BODY_CREATE) {
        is_valid = is_plain_mkdir(op->create);
    } else if (op->body_case == GABION__OP__BODY_SET_ATTR) {
        is_valid = is_plain_set_attr(op->set_attr);
    }
    if (cross->takes_lease && (cross->type == 0 || S_ISDIR(cross->type))) {
        is_valid = false;
    }
    return REQUIRE(is_valid, msg,
                   "op of type %d cannot cross shards without planning",
                   (int)op->body_case);
}

int validate_txn_request(const Gabion__TxnRequest *request, struct errmsg *msg)
{
    int rc;

    switch (request->body_case) {
    case GABION__TXN_REQUEST__BODY_OP:
        rc = REQUIRE(
            request->op != nullptr &&
                (op_has(request->op, OP_TXN) || op_is_of_peer(request->op)) &&
                request->n_more == 0,
            msg, "op is not a transaction op");
        return rc != 0 ? rc : validate_op(request->op, msg);
    case GABION__TXN_REQUEST__BODY_PEEK:
        if (request->peek == nullptr || request->peek->ino > INT64_MAX) {
            return INVALID(msg, "inode number is out of range");
        }
        return request->peek->name.len > 0
                   ? validate_name(&request->peek->name, msg)
                   : 0;
    case GABION__TXN_REQUEST__BODY_STATUS:
        return REQUIRE(request->status != nullptr, msg,
                       "transaction status request is empty");
    default:
        return INVALID(msg, "unknown transaction request type %d",
                       (int)request->body_case);
    }
}
