/* Form checks of what keeps blocks where they belong. */
#include "common/object/ec.h"
#include "common/object/objio.h"
#include "proto/validate_internal.h"

int validate_stored_object(const Gabion__StoredObject *object,
                           struct object_info *ret_object,
                           struct errmsg *msg)
{
    int rc = validate_object_id(&object->id, &ret_object->id, msg);

    if (rc == 0) {
        rc = validate_coding(object->k, object->m, object->unit, msg);
    }
    if (rc == 0) {
        rc = check(object->size > 0 && object->size <= OBJECT_SIZE_MAX, msg,
                   "an object of a size that there is not");
    }
    ret_object->size = object->size;
    ret_object->k = object->k;
    ret_object->m = object->m;
    ret_object->unit = object->unit;
    ret_object->missing = 0;
    ret_object->may_be_gone = false;
    return rc;
}

int validate_mark(const Gabion__MarkObjects *op, struct errmsg *msg)
{
    struct object_id id;
    int rc = 0;

    for (size_t i = 0; i < op->n_object && rc == 0; i++) {
        rc = validate_object_id(&op->object[i]->id, &id, msg);
        if (rc == 0) {
            rc = check(op->object[i]->lacking <= EC_BLOCKS_MAX, msg,
                       "an object that lacks more blocks than it can have");
        }
    }
    return rc;
}

int validate_settle(const Gabion__SettleObjects *op, struct errmsg *msg)
{
    struct object_id id;
    int rc = check(op->layout != 0, msg, "objects at home under no layout");

    for (size_t i = 0; i < op->n_object && rc == 0; i++) {
        rc = validate_object_id(&op->object[i]->id, &id, msg);
    }
    return rc;
}

int validate_set_layout(const Gabion__SetLayout *op, struct errmsg *msg)
{
    return check(op->pass != 0, msg, "a pass without a number");
}

int validate_refuse(const Gabion__RefuseObjects *op, struct errmsg *msg)
{
    struct object_id id;
    int rc = 0;

    for (size_t i = 0; i < op->n_id && rc == 0; i++) {
        rc = validate_object_id(&op->id[i], &id, msg);
    }
    return rc;
}

static int validate_piece(const Gabion__MovedPiece *piece,
                          size_t n_old,
                          struct errmsg *msg)
{
    int rc = validate_inode(piece->ino, msg);

    if (rc == 0) {
        rc = check(validate_is_range(piece->offset, piece->length) &&
                       piece->length <= OBJECT_SIZE_MAX,
                   msg, "a piece outside of any file");
    }
    return rc != 0
               ? rc
               : check(piece->old < n_old &&
                           piece->old_offset <= OBJECT_SIZE_MAX - piece->length,
                       msg, "a piece outside of any object");
}

int validate_move(const Gabion__MoveExtents *op, struct errmsg *msg)
{
    struct object_id id;
    uint64_t ino = 0;
    uint64_t end = 0; /* of what came before in the file */
    uint64_t size = 0;
    int rc;

    if (op->object == NULL) {
        return check(false, msg, "a move to no object");
    }
    rc = validate_object_info(op->object, msg);
    for (size_t i = 0; i < op->n_old && rc == 0; i++) {
        rc = validate_object_id(&op->old[i], &id, msg);
    }
    for (size_t i = 0; i < op->n_piece && rc == 0; i++) {
        const Gabion__MovedPiece *piece = op->piece[i];

        rc = validate_piece(piece, op->n_old, msg);
        if (rc == 0) {
            rc = check(piece->ino > ino ||
                           (piece->ino == ino && piece->offset >= end),
                       msg, "pieces that overlap or go back");
        }
        ino = piece->ino;
        end = piece->offset + piece->length;
        size += piece->length;
    }
    return rc != 0 ? rc
                   : check(size == op->object->size, msg,
                           "pieces that do not make up the object");
}

int validate_settle_files(const Gabion__SettleFiles *op, struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = 0; i < op->n_file && rc == 0; i++) {
        rc = validate_inode(op->file[i]->ino, msg);
    }
    return rc;
}

int validate_judge_request(const Gabion__JudgeObjectsRequest *request,
                           struct errmsg *msg)
{
    struct object_id id;
    int rc =
        check(request->n_object > 0 && request->n_object <= JUDGED_OBJECTS_MAX,
              msg, "not 1..1024 objects to be judged");

    for (size_t i = 0; i < request->n_object && rc == 0; i++) {
        const Gabion__HeldObject *object = request->object[i];

        rc = validate_object_id(&object->id, &id, msg);
        if (rc == 0) {
            rc = check(object_id_shard(&id) == request->shard &&
                           object->damaged <= EC_BLOCKS_MAX,
                       msg, "an object of another shard, or damaged too often");
        }
    }
    return rc;
}

int validate_judge_reply(const Gabion__JudgeObjectsReply *reply,
                         size_t n_objects,
                         struct errmsg *msg)
{
    int rc = check(reply->n_verdict == n_objects, msg,
                   "not one verdict for each object");

    for (size_t i = 0; i < reply->n_verdict && rc == 0; i++) {
        rc = check(reply->verdict[i] >= OBJECT_SETTLED &&
                       reply->verdict[i] <= OBJECT_REFUSED,
                   msg, "an unknown verdict");
    }
    return rc;
}
