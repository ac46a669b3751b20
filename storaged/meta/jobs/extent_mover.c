#include "storaged/meta/jobs/extent_mover.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "common/feature.h"
#include "common/log.h"
#include "common/object/stripe.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/query/meta_read_freeing.h"

/* Two threads of a leader claim objects, and may choose the same number. */
constexpr unsigned CLAIMS_MAX = 4;

/* The next free id for a copy of the plan, and the op that claims it. */
static int choose_object(const struct extent_mover *mover,
                         const struct rewrite_plan *plan,
                         Gabion__ClaimObject *ret_claim,
                         struct object_id *ret_id)
{
    uint32_t disk_class = plan->policy.disk_class;
    const struct meta_piece *first = &plan->pieces[0];
    struct shard *shard = mover->shard;
    Gabion__ClaimObject body = GABION__CLAIM_OBJECT__INIT;
    int rc = SHARD_QUERY(shard, meta_read_next_object, &body.number);

    if (disk_class != DISK_CLASS_ANY) {
        body.skipped = (uint32_t)((disk_class - body.number) % OBJECT_CLASSES);
        body.number += body.skipped;
    }
    *ret_claim = body;
    *ret_id =
        (struct object_id){ OBJECT_SESSION_SHARD,
                            object_serial(shard_number(shard), body.number) };
    object_id_set_realm(ret_id, first->ino != 0
                                    ? ino_realm(first->ino)
                                    : object_id_realm(&first->object.id));
    if (disk_class != DISK_CLASS_ANY) {
        object_id_mark(ret_id);
    }
    return rc;
}

/* Add the key that the copy will have to its id. */
static int choose_key(const struct extent_mover *mover,
                      const struct objio_policy *policy,
                      struct object_id *id)
{
    struct object_writer *writer = nullptr;
    int rc = object_writer_new(object_copier_objio(mover->copier), policy, id,
                               &writer);

    object_writer_free(writer);
    return rc == -ENOKEY ? -EIO : rc;
}

/* Allocate `admission->id`. A move that is refused writes nothing to the log.
 * Errors: -ESTALE another leader was faster */
static int claim_object(const struct extent_mover *mover,
                        struct move_admission *admission)
{
    const struct rewrite_plan *plan = &admission->set->ranges;
    Gabion__ClaimObject claim;
    int rc = choose_object(mover, plan, &claim, &admission->id);

    if (rc == 0 && plan->policy.is_encrypted) {
        rc = choose_key(mover, &plan->policy, &admission->id);
    }
    if (rc == 0 && !mover->is_awaited) {
        rc = move_admission_begin(admission);
    }
    if (shard_feature_level(mover->shard) >= FEATURE_LEVEL_DORMANCY) {
        claim.session = admission->id.session;
    }
    return rc != 0 ? rc
                   : shard_run_op(mover->shard, GABION__OP__BODY_CLAIM_OBJECT,
                                  &claim);
}

/* A MoveExtents op being built. */
struct moves {
    Gabion__MovedPiece pieces[REWRITE_PIECES_MAX + 1];
    Gabion__MovedPiece *pointers[REWRITE_PIECES_MAX + 1];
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

/* Add the next extents of the set from `first` on, and return the number of
 * pieces. Those of each op must reach the end of the copy. If they do not, a
 * piece is added that does, but which no snapshot has. */
static size_t add_pieces(struct moves *moves,
                         const struct move_set *set,
                         size_t first)
{
    size_t n = MIN(set->n_extents - first, REWRITE_PIECES_MAX);
    uint64_t end = 0;

    assert(n > 0);
    for (size_t i = 0; i < n; i++) {
        const struct moved_extent *extent = &set->extents[first + i];
        Gabion__MovedPiece *moved = &moves->pieces[i];

        gabion__moved_piece__init(moved);
        moved->ino = extent->ino;
        moved->died = extent->died;
        moved->offset = extent->offset;
        moved->length = extent->length;
        moved->old =
            add_old(moves, &set->sources[extent->source_index].object.id);
        moved->old_offset = extent->old_offset;
        moved->new_offset = extent->new_offset;
        moves->pointers[i] = moved;
        end = MAX(end, extent->new_offset + extent->length);
    }
    if (end == set->ranges.bytes) {
        return n;
    }
    moves->pieces[n] = moves->pieces[n - 1];
    moves->pieces[n].died = INT64_MAX;
    moves->pieces[n].length = 1;
    moves->pieces[n].new_offset = set->ranges.bytes - 1;
    moves->pointers[n] = &moves->pieces[n];
    return n + 1;
}

static bool is_pack(const struct rewrite_plan *plan)
{
    return plan->pieces[0].data != nullptr;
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

/* Without `is_known`, a later op of a move could revive a copy that has been
 * deleted since the first. */
static void add_sharing(const struct extent_mover *mover,
                        const struct move_set *set,
                        struct move_target *target,
                        struct moves *moves,
                        Gabion__MoveExtents *body)
{
    if (shard_feature_level(mover->shard) < FEATURE_LEVEL_DORMANCY) {
        return;
    }
    body->is_known = target->is_known;
    body->is_whole = !target->is_known && move_set_is_whole(set);
    body->loan = target->loan;
    body->borrower = &target->borrower;
    body->n_borrower = target->is_lent;
    if (body->is_whole && moves->n_old == 0) {
        (void)add_old(moves, &set->sources[0].object.id);
    }
}

/* Point up to REWRITE_PIECES_MAX extents of the set to the copy, from `first`
 * on. With a NULL set the object becomes garbage. */
static int commit(const struct extent_mover *mover,
                  struct move_target target,
                  const struct move_set *set,
                  size_t first)
{
    const struct object_info *info = &target.object;
    Gabion__MoveExtents body = GABION__MOVE_EXTENTS__INIT;
    Gabion__ObjectInfo object = GABION__OBJECT_INFO__INIT;
    struct moves *moves = calloc(1, sizeof *moves);
    uint8_t id[OBJECT_ID_SIZE];
    int rc;

    if (moves == nullptr) {
        return -ENOMEM;
    }
    if (set != nullptr && is_pack(&set->ranges)) {
        add_packed(moves, &set->ranges);
        body.n_packed = set->ranges.n;
        body.packed = moves->packed_pointers;
        body.policy = set->ranges.file_policy;
    } else if (set != nullptr) {
        body.n_piece = set->n_extents > 0 ? add_pieces(moves, set, first) : 0;
        body.has_offsets = true;
        add_sharing(mover, set, &target, moves, &body);
    }
    object_id_encode(&info->id, id);
    object.id = (ProtobufCBinaryData){ sizeof id, id };
    object.size = info->size;
    object.k = info->k;
    object.m = info->m;
    object.unit = info->unit;
    object.missing = info->missing;
    object.layout = info->missing == 0 ? info->layout : 0;
    object.partial_layout = info->missing != 0 ? info->layout : 0;
    object.is_narrow = info->is_narrow;
    body.object = &object;
    body.n_old = moves->n_old;
    body.old = moves->old;
    body.piece = moves->pointers;
    rc = shard_run_op(mover->shard, GABION__OP__BODY_MOVE_EXTENTS, &body);
    free(moves);
    return rc;
}

/* Delete the blocks of an aborted copy. If that fails, the next leader does. */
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
    int rc =
        worker_is_stopping(&mover->job->worker) || mover->job->host->term == 0
            ? 0
            : commit(mover, (struct move_target){ .object = info }, nullptr, 0);

    (void)rc;
}

/* The size and code of such a copy are unknown, and do not matter for garbage.
 * EINVAL means that it has just been committed after all. */
int extent_mover_take_over(const struct extent_mover *mover)
{
    struct move_target target = {
        .object = { .size = 1, .k = 1, .unit = STRIPE_UNIT_MAX }
    };
    struct object_id *id = &target.object.id;
    uint64_t term = mover->job->host->term;
    int rc = 0;

    LOCK_GUARD(&mover->claims->lock);
    if (term == 0 || term == mover->claims->term) {
        return 0;
    }
    while (rc == 0 &&
           shard_feature_level(mover->shard) >= FEATURE_LEVEL_DORMANCY) {
        rc = SHARD_QUERY(mover->shard, meta_read_claim, id->serial, id);
        if (rc == 0) {
            rc = commit(mover, target, nullptr, 0);
            rc = rc == -EINVAL || rc == -ESTALE ? 0 : rc;
        }
    }
    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    mover->claims->term = term;
    return 0;
}

int extent_mover_copy(const struct extent_mover *mover,
                      const struct cluster_map *map,
                      struct move_set *set,
                      bool empties,
                      struct object_info *ret_info)
{
    struct move_admission admission = {
        .figures = object_copier_figures(mover->copier),
        .rpc = mover->job->host->rpc,
        .map = map,
        .set = set,
        .empties = empties,
        .is_joint = mover->is_joint,
        .needs_all =
            (is_pack(&set->ranges) || mover->can_wait) && !mover->is_awaited,
    };
    struct object_copy copy = { .plan = &set->ranges,
                                .can_wait = mover->can_wait,
                                .is_stopping = mover->is_stopping,
                                .context = mover->context };
    int rc = extent_mover_take_over(mover);

    if (rc != 0) {
        return rc;
    }
    rc = -ESTALE;
    for (unsigned i = 0; i < CLAIMS_MAX && rc == -ESTALE; i++) {
        rc = claim_object(mover, &admission);
    }
    if (rc != 0) {
        return rc;
    }
    copy.id = admission.id;
    if (!mover->is_awaited) {
        copy.admission = &admission;
        set->ranges.policy.min_write = admission.min_write;
    }
    rc = object_copier_run(mover->copier, &copy, ret_info);
    if (rc == 0 && admission.needs_all && ret_info->missing != 0) {
        rc = -EHOSTUNREACH;
    }
    if (rc != 0) {
        discard(mover, &set->ranges, &copy.id);
    }
    return rc;
}

/* Many clones take several ops. After a failure in between, the remaining ones
 * still have the source, and get another copy later. */
int extent_mover_commit(const struct extent_mover *mover,
                        const struct move_set *set,
                        const struct move_target *target)
{
    const struct object_info *info = &target->object;
    struct move_target next = *target;
    size_t first = 0;
    int rc;

    do {
        rc = commit(mover, next, set, first);
        next.is_known = true;
        first += REWRITE_PIECES_MAX;
    } while (rc == 0 && first < set->n_extents);
    if (rc == 0 && !target->is_known) {
        rate_meter_count(mover->rate_meter, info->size, 1);
        log_debug("file data rewritten shard=%" PRIu32 " pieces=%zu"
                  " bytes=%" PRIu64,
                  shard_number(mover->shard), set->ranges.n, info->size);
    }
    return rc;
}

int extent_mover_run(const struct extent_mover *mover,
                     const struct rewrite_plan *plan,
                     bool empties)
{
    struct cluster_map *map = shard_job_map(mover->job);
    struct move_set *set = nullptr;
    struct move_target target = { .is_known = false };
    int rc = SHARD_QUERY(mover->shard, move_set_new, plan, &map->policy, &set);

    if (rc == 0 && set->ranges.n > 0) {
        rc = extent_mover_copy(mover, map, set, empties, &target.object);
        if (rc == 0) {
            rc = extent_mover_commit(mover, set, &target);
        }
    }
    move_set_free(set);
    cluster_map_unref(map);
    return rc == -ERR_MUST_COPY ? -ESTALE : rc;
}
