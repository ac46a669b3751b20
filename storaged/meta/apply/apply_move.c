/* Points extents at the new objects that the rewriter (rewriter.h) has written.
 * File contents do not change, but the old objects become garbage.
 *
 * The files may have changed between the copy and this op. That is harmless
 * because objects are immutable: an extent is moved only if it still refers to
 * the bytes that were copied. A new object that ends up unused is garbage from
 * the start, and is collected like any other.
 *
 * The object's number was claimed in the log, so two leaders cannot use the
 * same one. The table `claim` has the id until this op. If the leader crashes,
 * the next one *discards* the object, with an op that moves nothing. The object
 * then counts as forgotten too, so no late commit can revive it. Blocks that
 * arrive later still are orphans, and are eventually refused (apply_refuse.c);
 * claimed numbers increase, as that requires. If the object has been discarded
 * or refused before this op, the op fails with ESTALE and changes nothing.
 *
 * Mounts that cache the old layout fetch the new one when data_version differs
 * at open, or when blocks are missing.
 *
 * Inline data is not immutable, so it is packed only if the file still has the
 * data_version that it had before the bytes were read. Packing keeps that
 * version: a cached layout with the inline bytes does not become wrong, and a
 * late or conditional write that depends on the version must not fail. */
#include <assert.h>
#include <errno.h>

#include "cluster/validate/validate.h"
#include "common/feature.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/db/meta_extra.h"
#include "storaged/meta/db/meta_loan.h"
#include "storaged/meta/db/meta_rewrite.h"

/* A MoveExtents being applied. */
struct move {
    struct meta_db *db; /* borrowed */
    struct object_id object;
    uint64_t ino;           /* that `run` is of */
    struct meta_extent run; /* found unchanged, not put yet; length 0: none */
    bool is_changed;        /* something of it has been put */
    uint64_t noted_end;     /* of its regions that note_packed() has queued */
};

static bool has_claims(const struct meta_db *db)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_DORMANCY;
}

int apply_claim_object(struct apply *apply, const Gabion__ClaimObject *op)
{
    struct meta_db *db = apply->db;
    uint64_t session = op->session;
    uint64_t serial = object_serial(db->id.shard, op->number);

    assert(session == 0 || has_claims(db));
    if (op->number != db->counters.next_object + op->skipped) {
        return -ESTALE;
    }
    db->counters.next_object = op->number + 1;
    return session == 0 ? 0
                        : meta_sql_change(&db->writer,
                                          "INSERT INTO claim VALUES (?1, ?2)",
                                          SQL_VALUES(serial, session));
}

int apply_settle_files(struct apply *apply, const Gabion__SettleFiles *op)
{
    int rc = 0;

    for (size_t i = 0; i < op->n_file && rc == 0; i++) {
        rc = meta_rewrite_dequeue(apply->db, op->file[i]->ino,
                                  op->file[i]->mark);
    }
    return rc;
}

/* The outcome of a transaction has been worked out already, and the rows of
 * slots that are not served must stay as the other shard of the move has them.
 * At earlier levels no copy runs while slots move. */
static bool is_fixed(struct meta_db *db, uint64_t ino)
{
    return meta_lock_on_inode(db, ino, nullptr) ||
           (meta_db_feature_level(db) >= FEATURE_LEVEL_DORMANCY &&
            !meta_db_owns(db, ino));
}

/* Put the run in the place of what is there. */
static int put_run(struct move *move)
{
    const struct meta_extent *run = &move->run;
    int rc;

    if (run->length == 0) {
        return 0;
    }
    rc = meta_extent_replace(move->db, move->ino, run);
    move->is_changed = true;
    move->run.length = 0;
    return rc;
}

/* `length` bytes at `offset` of the file are those at `object_offset` of the
 * new object: join them to the run, or begin a new one. */
static int add_unchanged(struct move *move,
                         uint64_t offset,
                         uint64_t length,
                         uint64_t object_offset)
{
    struct meta_extent *run = &move->run;
    int rc = 0;

    if (run->length > 0 && run->offset + run->length == offset &&
        run->object_offset + run->length == object_offset) {
        run->length += length;
        return 0;
    }
    rc = put_run(move);
    *run = (struct meta_extent){ .offset = offset,
                                 .length = length,
                                 .object = move->object,
                                 .object_offset = object_offset };
    return rc;
}

/* Point bytes that only snapshots have at their copy, unless they have been
 * pruned or moved meanwhile. */
static int move_old(struct move *move,
                    const struct history_range *range,
                    uint64_t died,
                    uint64_t object_offset)
{
    struct meta_object_tally *tally = &move->db->tally;
    int64_t length = (int64_t)range->length;
    int rc = history_move_extent(&move->db->history, range, died, &move->object,
                                 object_offset);

    if (rc == 0 && range->object.session != 0) {
        rc = meta_object_tally_add(tally, &range->object, -length);
    }
    if (rc == 0) {
        rc = meta_object_tally_add(tally, &move->object, length);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Whether the bytes of an extent are those that the piece has copied. `old`
 * is NULL for inline bytes of a file that is known to be unchanged. */
static bool is_copied(const struct meta_extent *extent,
                      const Gabion__MovedPiece *piece,
                      const struct object_id *old)
{
    if (old == nullptr) {
        return extent->data != nullptr;
    }
    return extent->data == nullptr &&
           object_id_compare(&extent->object, old) == 0 &&
           extent->object_offset - extent->offset ==
               piece->old_offset - piece->offset;
}

/* Find what is unchanged of the piece, whose copy is at `object_offset`. */
static int move_piece(struct move *move,
                      const Gabion__MovedPiece *piece,
                      const struct object_id *old,
                      uint64_t object_offset)
{
    struct meta_extent_list list = { 0 };
    uint64_t to;
    int rc;

    if (piece->died != 0) {
        const struct history_range range = { piece->ino, piece->offset,
                                             piece->length, *old,
                                             piece->old_offset };

        return move_old(move, &range, piece->died, object_offset);
    }
    rc = meta_extent_collect(move->db, piece->ino, piece->offset,
                             piece->offset + piece->length, &list, &to);
    for (size_t i = 0; i < list.n && rc == 0; i++) {
        const struct meta_extent *extent = &list.extents[i];

        if (is_copied(extent, piece, old)) {
            rc =
                add_unchanged(move, extent->offset, extent->length,
                              object_offset + (extent->offset - piece->offset));
        }
    }
    meta_extent_list_close(&list);
    return rc;
}

/* The pieces of the file are through. */
static int end_file(struct move *move)
{
    struct meta_inode inode;
    int rc = put_run(move);

    if (rc != 0 || !move->is_changed) {
        return rc;
    }
    move->is_changed = false;
    rc = meta_inode_get(move->db, move->ino, &inode);
    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    inode.data_version++;
    rc = meta_extra_keep_version(move->db, inode.ino, 1);
    return rc != 0 ? rc : meta_inode_put(move->db, &inode);
}

static int move_pieces(struct move *move, const Gabion__MoveExtents *op)
{
    uint64_t object_offset = 0;
    int rc = 0;

    for (size_t i = 0; i < op->n_piece && rc == 0; i++) {
        const Gabion__MovedPiece *piece = op->piece[i];
        struct object_id old;

        if (piece->ino != move->ino) {
            rc = end_file(move);
            move->ino = piece->ino;
        }
        if (rc == 0 && !is_fixed(move->db, piece->ino)) {
            object_id_decode(op->old[piece->old].data, &old);
            rc =
                move_piece(move, piece, &old,
                           op->has_offsets ? piece->new_offset : object_offset);
        }
        object_offset += piece->length;
    }
    return rc != 0 ? rc : end_file(move);
}

/* Queue a file that is more than the packed extent for the rewriter. */
static int note_packed(struct move *move,
                       const struct meta_inode *inode,
                       uint64_t offset)
{
    int rc;

    if (offset < move->noted_end) {
        return 0;
    }
    move->noted_end = offset - offset % META_REGION_SIZE + META_REGION_SIZE;
    if (inode->size <= META_REGION_SIZE) {
        return meta_rewrite_enqueue(move->db, inode->ino,
                                    META_REWRITE_FRAGMENTS);
    }
    rc = meta_rewrite_note_region(move->db, inode->ino, offset);
    return rc != 0 ? rc
                   : meta_rewrite_enqueue(move->db, inode->ino,
                                          META_REWRITE_REGIONS);
}

/* Move an inline extent like a piece of an object, which joins it to the
 * previous one. */
static int move_inline(struct move *move,
                       const struct meta_inode *inode,
                       const struct meta_extent *copy)
{
    const Gabion__MovedPiece piece = { .ino = inode->ino,
                                       .offset = copy->offset,
                                       .length = copy->length };
    int rc = 0;

    if (inode->ino != move->ino) {
        rc = put_run(move);
        move->ino = inode->ino;
        move->noted_end = 0;
    }
    if (rc == 0) {
        rc = move_piece(move, &piece, nullptr, copy->object_offset);
    }
    return rc != 0 || inode->allocated == copy->length
               ? rc
               : note_packed(move, inode, copy->offset);
}

/* Point an inline extent at its copy, unless the file has changed. */
static int pack_extent(struct move *move,
                       const Gabion__PackedExtent *packed,
                       uint32_t policy,
                       uint64_t object_offset)
{
    const struct meta_extent extent = { .offset = packed->offset,
                                        .length = packed->length,
                                        .object = move->object,
                                        .object_offset = object_offset };
    struct meta_inode inode;
    int rc;

    if (is_fixed(move->db, packed->ino)) {
        return 0;
    }
    if (packed->died != 0) {
        const struct history_range range = { .ino = packed->ino,
                                             .offset = packed->offset,
                                             .length = packed->length };

        return move_old(move, &range, packed->died, object_offset);
    }
    rc = meta_inode_get(move->db, packed->ino, &inode);
    if (rc != 0 || inode.data_version != packed->data_version ||
        inode.policy != policy) {
        return rc == -ENOENT ? 0 : rc;
    }
    if (meta_db_feature_level(move->db) >= FEATURE_LEVEL_GRANTS) {
        return move_inline(move, &inode, &extent);
    }
    rc = meta_extent_pack(move->db, packed->ino, &extent);
    return rc != 0 || inode.allocated == packed->length
               ? rc
               : meta_rewrite_enqueue(move->db, packed->ino,
                                      META_REWRITE_FRAGMENTS);
}

static int pack_extents(struct move *move, const Gabion__MoveExtents *op)
{
    uint64_t object_offset = 0;
    int rc = 0;

    for (size_t i = 0; i < op->n_packed && rc == 0; i++) {
        rc = pack_extent(move, op->packed[i], op->policy, object_offset);
        object_offset += op->packed[i]->length;
    }
    return rc != 0 ? rc : put_run(move);
}

/* Add a whole copy to the family of its source, and lend the object. */
static int share_object(struct move *move, const Gabion__MoveExtents *op)
{
    struct meta_db *db = move->db;
    const struct object_id *id = &move->object;
    struct object_id source;
    /* This byte keeps a new object live until it has its loans. */
    int rc = meta_object_tally_add(&db->tally, id, 1);

    if (rc == 0) {
        rc = meta_object_flush(db);
    }
    if (rc == 0 && op->is_whole) {
        object_id_decode(op->old[0].data, &source);
        rc = meta_sql_change(
            &db->writer,
            "UPDATE object SET (origin_session, origin_serial) = (SELECT"
            " coalesce(origin_session, ?3), coalesce(origin_serial, ?4)"
            " FROM object WHERE session = ?3 AND serial = ?4)"
            " WHERE session = ?1 AND serial = ?2",
            SQL_VALUES(id->session, id->serial, source.session, source.serial));
    }
    for (size_t i = 0; i < op->n_borrower && rc == 0; i++) {
        rc = meta_loan_grant(db,
                             &(struct meta_loan){ *id, op->borrower[i],
                                                  ++db->counters.next_mark });
    }
    return rc != 0 ? rc : meta_object_tally_add(&db->tally, id, -1);
}

static int check_move(const struct move *move, const Gabion__MoveExtents *op)
{
    struct meta_db *db = move->db;
    bool is_own = object_id_shard(&move->object) == db->id.shard;

    for (size_t i = 0; i < op->n_borrower; i++) {
        if (!is_own || op->borrower[i] == db->id.shard ||
            op->borrower[i] >= SHARDS_MAX) {
            return -EINVAL;
        }
    }
    if (op->is_whole && (op->is_known || op->n_old != 1)) {
        return -EINVAL;
    }
    if (op->is_known) {
        return apply_check_loan(db, op->object, op->loan);
    }
    return is_own && object_id_session(&move->object) == OBJECT_SESSION_SHARD &&
                   move->object.serial <
                       object_serial(db->id.shard, db->counters.next_object)
               ? 0
               : -EINVAL;
}

static int end_claim(const struct move *move, bool is_discarded)
{
    struct meta_db *db = move->db;
    const struct object_id *id = &move->object;
    int rc = meta_sql_change(&db->writer, "DELETE FROM claim WHERE serial = ?1",
                             SQL_VALUES(id->serial));
    uint64_t mark;

    if (rc != 0 || !is_discarded || sqlite3_changes(db->writer.handle) == 0) {
        return rc;
    }
    mark = db->counters.next_mark++;
    return meta_db_run(db, META_FORGOTTEN_INSERT,
                       SQL_VALUES(id->session, id->serial, mark));
}

int apply_move_extents(struct apply *apply, const Gabion__MoveExtents *op)
{
    struct move move = { .db = apply->db };
    bool is_discarded = op->n_piece + op->n_packed + op->n_borrower == 0;
    bool ends_claim = has_claims(move.db) && !op->is_known;
    int rc;

    object_id_decode(op->object->id.data, &move.object);
    rc = check_move(&move, op);
    if (rc == 0) {
        rc = meta_object_create(apply->db, op->object);
        /* Another leader has discarded it, without knowing its shape. */
        rc = rc == -EINVAL && ends_claim && !is_discarded ? -ESTALE : rc;
    }
    if (rc == -ESTALE && ends_claim && is_discarded) {
        return end_claim(&move, false); /* it has been refused */
    }
    if (rc == 0 && meta_object_is_garbage(apply->db, &move.object)) {
        return -ESTALE;
    }
    if (rc == 0 && ends_claim) {
        rc = end_claim(&move, is_discarded);
    }
    if (rc == 0 && (op->is_whole || op->n_borrower > 0)) {
        rc = share_object(&move, op);
    }
    if (rc != 0) {
        return rc;
    }
    return op->n_packed > 0 ? pack_extents(&move, op) : move_pieces(&move, op);
}
