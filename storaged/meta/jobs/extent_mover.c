#include "storaged/meta/jobs/extent_mover.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "common/log.h"
#include "common/sorted.h"

/* Two threads of a leader claim objects, and may choose the same number. */
#define CLAIMS_MAX 4u

/* Allocate an object id for the plan. Errors: -ESTALE another leader
 * was faster */
static int claim_object(const struct extent_mover *mover,
                        const struct rewrite_plan *plan,
                        struct object_id *ret_id)
{
    uint32_t disk_class = plan->policy.disk_class;
    struct shard *shard = mover->shard;
    Gabion__ClaimObject body = GABION__CLAIM_OBJECT__INIT;
    int rc = SHARD_QUERY(shard, meta_read_next_object, &body.number);

    if (disk_class != DISK_CLASS_ANY) {
        body.skipped = (uint32_t)((disk_class - body.number) % OBJECT_CLASSES);
        body.number += body.skipped;
    }
    if (rc == 0) {
        rc = shard_run_op(mover->shard, GABION__OP__BODY_CLAIM_OBJECT, &body);
    }
    *ret_id =
        (struct object_id){ OBJECT_SESSION_SHARD,
                            object_serial(shard_number(shard), body.number) };
    object_id_set_realm(ret_id, ino_realm(plan->pieces[0].ino));
    if (disk_class != DISK_CLASS_ANY) {
        object_id_mark(ret_id);
    }
    return rc;
}

/* A MoveExtents op being built. */
struct moves {
    Gabion__MovedPiece pieces[REWRITE_PIECES_MAX];
    Gabion__MovedPiece *pointers[REWRITE_PIECES_MAX];
    ProtobufCBinaryData old[REWRITE_PIECES_MAX];
    uint8_t ids[REWRITE_PIECES_MAX][OBJECT_ID_SIZE];
    uint32_t n_old;
    Gabion__PackedExtent packed[REWRITE_PIECES_MAX];
    Gabion__PackedExtent *packed_pointers[REWRITE_PIECES_MAX];
};

/* Index of the piece's object; consecutive pieces often share one. */
static uint32_t add_old(struct moves *moves, const struct object_id *id)
{
    uint8_t *bytes = moves->ids[moves->n_old];

    object_id_encode(id, bytes);
    if (moves->n_old == 0 ||
        memcmp(bytes - OBJECT_ID_SIZE, bytes, OBJECT_ID_SIZE) != 0) {
        moves->old[moves->n_old++] =
            (ProtobufCBinaryData){ OBJECT_ID_SIZE, bytes };
    }
    return moves->n_old - 1;
}

static void add_pieces(struct moves *moves, const struct rewrite_plan *plan)
{
    for (size_t i = 0; i < plan->n; i++) {
        const struct meta_piece *piece = &plan->pieces[i];
        Gabion__MovedPiece *moved = &moves->pieces[i];

        gabion__moved_piece__init(moved);
        moved->ino = piece->ino;
        moved->died = piece->died;
        moved->offset = piece->offset;
        moved->length = piece->length;
        moved->old = add_old(moves, &piece->object.id);
        moved->old_offset = piece->object_offset;
        moves->pointers[i] = moved;
    }
}

/* Find the pieces in the copy of `ranges`, which are sorted and cover them. */
static void add_offsets(struct moves *moves,
                        size_t n,
                        const struct rewrite_plan *ranges)
{
    for (size_t i = 0; i < n; i++) {
        Gabion__MovedPiece *moved = &moves->pieces[i];
        const struct meta_piece *range = ranges->pieces;

        for (; range->object_offset + range->length <= moved->old_offset;
             range++) {
            moved->new_offset += range->length;
        }
        moved->new_offset += moved->old_offset - range->object_offset;
    }
}

static bool is_pack(const struct rewrite_plan *plan)
{
    return plan->pieces[0].data != NULL;
}

static void add_packed(struct moves *moves, const struct rewrite_plan *plan)
{
    for (size_t i = 0; i < plan->n; i++) {
        const struct meta_piece *piece = &plan->pieces[i];
        Gabion__PackedExtent *packed = &moves->packed[i];

        gabion__packed_extent__init(packed);
        packed->ino = piece->ino;
        packed->died = piece->died;
        packed->offset = piece->offset;
        packed->length = piece->length;
        packed->data_version = piece->data_version;
        moves->packed_pointers[i] = packed;
    }
}

/* Point the plan's extents to the copy of `ranges`. With a NULL plan the object
 * becomes garbage. */
static int commit(const struct extent_mover *mover,
                  const struct object_info *info,
                  const struct rewrite_plan *plan,
                  const struct rewrite_plan *ranges)
{
    Gabion__MoveExtents body = GABION__MOVE_EXTENTS__INIT;
    Gabion__ObjectInfo object = GABION__OBJECT_INFO__INIT;
    struct moves *moves = calloc(1, sizeof *moves);
    uint8_t id[OBJECT_ID_SIZE];
    int rc;

    if (moves == NULL) {
        return -ENOMEM;
    }
    if (plan != NULL && is_pack(plan)) {
        add_packed(moves, plan);
        body.n_packed = plan->n;
        body.packed = moves->packed_pointers;
        body.policy = plan->file_policy;
    } else if (plan != NULL) {
        add_pieces(moves, plan);
        body.n_piece = plan->n;
        body.has_offsets = ranges != plan;
        add_offsets(moves, body.has_offsets ? plan->n : 0, ranges);
    }
    object_id_encode(&info->id, id);
    object.id = (ProtobufCBinaryData){ sizeof id, id };
    object.size = info->size;
    object.k = info->k;
    object.m = info->m;
    object.unit = info->unit;
    object.missing = info->missing;
    object.layout = info->layout;
    object.is_narrow = info->is_narrow;
    body.object = &object;
    body.n_old = moves->n_old;
    body.old = moves->old;
    body.piece = moves->pointers;
    rc = shard_run_op(mover->shard, GABION__OP__BODY_MOVE_EXTENTS, &body);
    free(moves);
    return rc;
}

/* Delete the blocks of an aborted copy. If that fails, they are collected like
 * those of a dead mount. */
static void discard(const struct extent_mover *mover,
                    const struct rewrite_plan *plan,
                    const struct object_id *id)
{
    struct object_info info = { .id = *id,
                                .size = plan->bytes,
                                .k = plan->policy.k,
                                .m = plan->policy.m,
                                .unit =
                                    objio_policy_object_unit(&plan->policy) };
    int rc = mover->is_stopping(mover->context)
                 ? 0
                 : commit(mover, &info, NULL, NULL);

    (void)rc;
}

/* `ranges` is what is copied, usually `plan` itself. */
static int move(const struct extent_mover *mover,
                const struct rewrite_plan *plan,
                const struct rewrite_plan *ranges,
                bool makes_room)
{
    struct object_copy copy = { .plan = ranges,
                                .makes_room = makes_room,
                                .is_awaited = mover->is_awaited,
                                .can_wait = mover->can_wait,
                                .is_stopping = mover->is_stopping,
                                .context = mover->context };
    struct object_info info;
    int rc = -ESTALE;

    for (unsigned i = 0; i < CLAIMS_MAX && rc == -ESTALE; i++) {
        rc = claim_object(mover, plan, &copy.id);
    }
    if (rc != 0) {
        return rc;
    }
    rc = object_copier_run(mover->copier, &copy, &info);
    /* A move that nothing waits for must not cost redundancy. */
    if (rc == 0 && (is_pack(plan) || mover->can_wait) && info.missing != 0 &&
        !mover->is_awaited) {
        rc = -EHOSTUNREACH;
    }
    if (rc != 0) {
        discard(mover, ranges, &copy.id);
        return rc;
    }
    rc = commit(mover, &info, plan, ranges);
    if (rc == 0) {
        rate_meter_count(mover->rate_meter, info.size, 1);
        log_debug("file data rewritten shard=%" PRIu32 " pieces=%zu"
                  " bytes=%" PRIu64,
                  shard_number(mover->shard), plan->n, info.size);
    }
    return rc;
}

int extent_mover_run(const struct extent_mover *mover,
                     const struct rewrite_plan *plan,
                     bool makes_room)
{
    return move(mover, plan, plan, makes_room);
}

DEFINE_ORDER(by_source, struct meta_piece, piece, piece->object_offset);

int extent_mover_run_shared(const struct extent_mover *mover,
                            const struct rewrite_plan *plan)
{
    struct rewrite_plan *ranges = malloc(sizeof *ranges);
    uint64_t end = 0;
    int rc;

    if (ranges == NULL) {
        return -ENOMEM;
    }
    *ranges = *plan;
    ranges->n = 0;
    ranges->bytes = 0;
    SORT(ranges->pieces, plan->n, by_source);
    for (size_t i = 0; i < plan->n; i++) {
        struct meta_piece rest = ranges->pieces[i];
        uint64_t start = MAX(rest.object_offset, end);

        end = MAX(end, rest.object_offset + rest.length);
        if (start < end) {
            rest.object_offset = start;
            rest.length = end - start;
            ranges->pieces[ranges->n++] = rest;
            ranges->bytes += rest.length;
        }
    }
    rc = move(mover, plan, ranges, false);
    free(ranges);
    return rc;
}
