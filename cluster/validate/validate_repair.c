/* Validation of the messages for repairing, scrubbing and rewriting objects. */
#include <inttypes.h>
#include <sys/param.h>

#include "cluster/validate/validate_internal.h"
#include "common/bounds.h"
#include "common/object/ec.h"
#include "common/object/objio.h"

int validate_stored_object(const Gabion__StoredObject *object,
                           struct object_info *ret_object,
                           struct errmsg *msg)
{
    int rc = validate_object_id(&object->id, &ret_object->id, msg);

    ret_object->unit = object->unit;
    if (rc == 0) {
        rc =
            validate_coding(object->k, object->m, object_unit(ret_object), msg);
    }
    if (rc == 0) {
        rc = REQUIRE(object->size > 0 && object->size <= OBJECT_SIZE_MAX, msg,
                     "object size %" PRIu64 " is out of range", object->size);
    }
    ret_object->size = object->size;
    ret_object->k = object->k;
    ret_object->m = object->m;
    ret_object->missing = 0;
    ret_object->may_be_deleted = false;
    return rc;
}

int validate_mark(const Gabion__MarkObjects *op, struct errmsg *msg)
{
    struct object_id id;
    int rc = 0;

    for (size_t i = 0; i < op->n_object && rc == 0; i++) {
        rc = validate_object_id(&op->object[i]->id, &id, msg);
        if (rc == 0) {
            rc = REQUIRE(op->object[i]->lacking <= EC_BLOCKS_MAX, msg,
                         "missing-block count %" PRIu32 " is out of range",
                         op->object[i]->lacking);
        }
    }
    return rc;
}

int validate_settle(const Gabion__SettleObjects *op, struct errmsg *msg)
{
    struct object_id id;
    int rc = REQUIRE(op->layout != 0, msg,
                     "the layout of the repaired objects is 0");

    for (size_t i = 0; i < op->n_object && rc == 0; i++) {
        rc = validate_object_id(&op->object[i]->id, &id, msg);
    }
    return rc;
}

int validate_set_layout(const Gabion__SetLayout *op, struct errmsg *msg)
{
    return REQUIRE(op->pass != 0, msg, "the repair pass number is 0");
}

static int validate_piece(const Gabion__MovedPiece *piece,
                          size_t n_old,
                          struct errmsg *msg)
{
    int rc = validate_inode(piece->ino, msg);

    if (rc == 0) {
        rc = validate_range(piece->offset, piece->length, msg);
    }
    return rc != 0
               ? rc
               : REQUIRE(piece->old < n_old &&
                             bounds_contain(OBJECT_SIZE_MAX, piece->old_offset,
                                            piece->length),
                         msg, "moved range exceeds its source object");
}

static int validate_packed(const Gabion__MoveExtents *op, struct errmsg *msg)
{
    uint64_t size = 0;
    int rc = REQUIRE(op->n_piece == 0, msg, "a pack has moved ranges");

    for (size_t i = 0; i < op->n_packed && rc == 0; i++) {
        const Gabion__PackedExtent *packed = op->packed[i];

        rc = validate_inode(packed->ino, msg);
        if (rc == 0) {
            rc = validate_range(packed->offset, packed->length, msg);
        }
        if (rc == 0) {
            rc = REQUIRE(packed->length <= op->object->size - size, msg,
                         "packed extents exceed the object size");
        }
        size += packed->length;
    }
    return rc;
}

int validate_move(const Gabion__MoveExtents *op, struct errmsg *msg)
{
    uint64_t ino = 0;
    uint64_t end = 0; /* of the previous piece of the file */
    uint64_t size = 0;
    int rc;

    if (op->object == nullptr) {
        return INVALID(msg, "the target object is missing");
    }
    rc = validate_object_info(op->object, msg);
    if (rc == 0) {
        rc = validate_object_ids(op->old, op->n_old, msg);
    }
    if (rc == 0 && op->n_packed > 0) {
        return validate_packed(op, msg);
    }
    for (size_t i = 0; i < op->n_piece && rc == 0; i++) {
        const Gabion__MovedPiece *piece = op->piece[i];

        rc = validate_piece(piece, op->n_old, msg);
        if (rc == 0 && piece->new_offset > OBJECT_SIZE_MAX) {
            rc = INVALID(msg, "moved range exceeds its target object");
        }
        size = op->has_offsets ? MAX(size, piece->new_offset + piece->length)
                               : size + piece->length;
        if (piece->died != 0) {
            continue; /* old extents may come in any order */
        }
        if (rc == 0) {
            rc = REQUIRE(piece->ino > ino ||
                             (piece->ino == ino && piece->offset >= end),
                         msg, "moved ranges overlap or are out of order");
        }
        ino = piece->ino;
        end = piece->offset + piece->length;
    }
    return rc != 0 ? rc
                   : REQUIRE(size == op->object->size, msg,
                             "moved ranges do not add up to the object size");
}

int validate_settle_files(const Gabion__SettleFiles *op, struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = 0; i < op->n_file && rc == 0; i++) {
        rc = validate_inode(op->file[i]->ino, msg);
    }
    return rc;
}

int validate_classify_request(const Gabion__JudgeObjectsRequest *request,
                              struct errmsg *msg)
{
    struct object_id id;
    int rc = REQUIRE(request->n_object > 0 &&
                         request->n_object <= CLASSIFY_OBJECTS_MAX,
                     msg, "object count %zu is not in 1..%u", request->n_object,
                     CLASSIFY_OBJECTS_MAX);

    for (size_t i = 0; i < request->n_object && rc == 0; i++) {
        const Gabion__HeldObject *object = request->object[i];

        rc = validate_object_id(&object->id, &id, msg);
        if (rc == 0 && object->loan != 0) {
            rc = REQUIRE(object_id_shard(&id) != request->shard &&
                             object->loan <= INT64_MAX && object->damaged == 0,
                         msg,
                         "a lent object must be another shard's, with a valid "
                         "loan number and no damage");
        } else if (rc == 0) {
            rc = REQUIRE(object_id_shard(&id) == request->shard &&
                             object->damaged <= EC_BLOCKS_MAX,
                         msg,
                         "object belongs to another shard, or its "
                         "damaged-block count is out of range");
        }
    }
    return rc;
}

int validate_classify_reply(const Gabion__JudgeObjectsReply *reply,
                            size_t n_objects,
                            struct errmsg *msg)
{
    int rc = REQUIRE(reply->n_verdict == n_objects, msg,
                     "reply has %zu states for %zu objects", reply->n_verdict,
                     n_objects);

    for (size_t i = 0; i < reply->n_verdict && rc == 0; i++) {
        rc = REQUIRE(reply->verdict[i] >= OBJECT_HEALTHY &&
                         reply->verdict[i] <= OBJECT_REFUSED,
                     msg, "unknown object state %" PRIu32, reply->verdict[i]);
    }
    return rc;
}
