/* A file's pending data in the ledger. file_handover.c reads it after a crash.
 *
 * Each write or cut is a *piece*. It has a copy of the bytes, unless their
 * stripe is in the journal, as those of a stream are. The file's own
 * record has the rest of its state, and the ranges of pieces that make up
 * `flushing` and `active`. A piece outside these ranges has no meaning, so one
 * put of that record ends a whole generation. */
#include <assert.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/crypto/inline_cipher.h"
#include "common/object/policy.h"

#include "client/api/call_step.h"
#include "client/file/file_impl.h"
#include "client/ledger/ledger_changes.h"
#include "client/ledger/ledger_journal.h"

/* Durable stripes leave the write memory, but their pieces stay until the
 * commit. A file is therefore flushed once it has this many bytes of pieces.
 * That is enough for it to count as a stream. */
constexpr uint64_t FILE_SIZE_MANY = (uint64_t)40 << 20;

/* While all pieces exceed cache_size or TOTAL_SIZE_MAX, or the journal is
 * crowded, the writers of files with more than a few bytes must flush them. */
constexpr uint64_t TOTAL_SIZE_MAX = (uint64_t)512 << 20;
constexpr uint64_t FILE_SIZE_FEW = (uint64_t)1 << 20;

/* What a piece takes beside its bytes. */
constexpr unsigned PIECE_OVERHEAD = 256;

/* A file's record is packed for each write, so it is not measured first. It has
 * one name, and its other fields are numbers. */
constexpr unsigned RECORD_FIELDS_MAX = 128;
constexpr unsigned FIELD_SIZE_MAX = 12;
constexpr unsigned RECORD_SIZE_MAX =
    RECORD_FIELDS_MAX * FIELD_SIZE_MAX + NAME_MAX;

static void save_basis(const struct file_basis *basis,
                       Gabion__SavedBasis *saved)
{
    gabion__saved_basis__init(saved);
    saved->data_version = basis->data_version;
    saved->attr_version = basis->attr_version;
    saved->mtime_ns = basis->mtime_ns;
}

/* A SavedPending, and the messages that it refers to. */
struct generation {
    Gabion__SavedPending saved;
    Gabion__SavedBasis late;
    Gabion__SetAttr set;
};

static Gabion__SavedPending *save_pending(const struct pending *pending,
                                          struct file_changes changes,
                                          struct generation *space)
{
    Gabion__SavedPending *saved = &space->saved;

    gabion__saved_pending__init(saved);
    saved->end = pending->end;
    saved->sets_size = pending->sets_size;
    saved->mtime_ns = pending->mtime_ns;
    saved->ctime_ns = pending->set.ctime_ns;
    saved->is_small = pending->small != nullptr;
    saved->is_fenced = pending->is_fenced;
    saved->is_guarded = pending->is_pinned;
    saved->promised = pending->promised;
    saved->n_losses = pending->n_losses;
    saved->first_change = changes.first;
    saved->last_change = changes.last;
    if (pending->basis.is_late) {
        saved->late = &space->late;
        save_basis(&pending->basis, saved->late);
    }
    if (pending->set.valid != 0) {
        saved->set = &space->set;
        gabion__set_attr__init(saved->set);
        saved->set->valid = pending->set.valid;
        saved->set->mode = pending->set.mode;
        saved->set->uid = pending->set.uid;
        saved->set->gid = pending->set.gid;
        saved->set->atime_ns = pending->set.atime_ns;
    }
    return saved;
}

static void save_members_locked(const struct file *file,
                                Gabion__SavedFile *saved)
{
    saved->ino = file->ino;
    saved->first_piece = file->recorded.first;
    saved->active_piece = file->recorded.split;
    saved->end_piece = file->recorded.end;
    saved->commit = file->recorded.commit;
    saved->commit_version = saved->commit != 0 ? file->ticket_version : 0;
    saved->policy = file->policy;
    saved->since = file->order.since;
    saved->active_since = file->order.active_since;
    saved->removed_at = file->removed_at;
    saved->is_removed = file->is_removed;
    saved->dirty_number = file->order.dirty_number;
    saved->follows = file->order.follows;
    saved->op_position = file->order.op_position;
    saved->is_interleaved = file->order.is_interleaved;
    saved->has_hold = file->order.hold != HOLD_NONE;
    saved->is_closed = file->is_left_dirty;
    saved->has_attr = file_view_has_attr(&file->view);
    saved->size = file->view.attr.size;
    saved->allocated = file->view.attr.allocated;
    saved->unwritten = file->view.attr.unwritten;
    saved->reserved = file->view.attr.reserved;
    saved->preallocated_from = file->view.attr.preallocated_from;
    saved->preallocated_to = file->view.attr.preallocated_to;
    saved->preallocated_has_gaps = file->view.attr.preallocated_has_gaps;
    saved->data_version = file->view.attr.data_version;
    if (file->origin != nullptr) {
        saved->parent = file->origin->parent;
        saved->name = file->origin->name;
        saved->uid = file->origin->uid;
        saved->gid = file->origin->gid;
    }
}

/* Store the file's record together with `n` others. `records` has room. */
static void put_locked(const struct file *file,
                       struct ledger_record *records,
                       size_t n)
{
    Gabion__SavedFile saved;
    Gabion__SavedBasis basis;
    struct generation active;
    struct generation flushing;
    uint8_t packed[RECORD_SIZE_MAX];

    assert(file_is_dirty(file));
    gabion__saved_file__init(&saved);
    save_members_locked(file, &saved);
    save_basis(&file->base, &basis);
    saved.basis = &basis;
    saved.active = save_pending(&file->active, file->recorded.active, &active);
    if (file_is_flushing(file)) {
        saved.flushing =
            save_pending(&file->flushing, file->recorded.flushing, &flushing);
    }
    assert(strlen(saved.name) <= NAME_MAX);
    records[n] =
        (struct ledger_record){ .key = LEDGER_KEY(LEDGER_FILES, file->ino, 0),
                                .bytes = packed,
                                .size =
                                    gabion__saved_file__pack(&saved, packed) };
    ledger_put_all(file_ledger(file), records, n + 1);
}

static bool needs_pieces(const struct pending *pending)
{
    return pending->map.count + pending->holes.count +
               pending->preallocated.count >
           0;
}

static void erase_pieces(const struct file *file, uint64_t first, uint64_t end)
{
    ledger_erase_range(file_ledger(file),
                       LEDGER_KEY(LEDGER_PIECES, file->ino, first),
                       end - first);
}

void file_record_change_locked(struct file *file)
{
    struct file_changes *changes = &file->recorded.active;

    if (changes->first == 0) {
        changes->first = changes->last =
            ledger_pin_new_change(file_ledger(file));
    } else {
        changes->last = ledger_new_change(file_ledger(file));
    }
}

void file_record_locked(struct file *file)
{
    struct file_recorded *recorded = &file->recorded;
    const struct file_recorded old = *recorded;
    struct ledger_record record;

    if (file_ledger(file) == nullptr) {
        return;
    }
    if (!needs_pieces(&file->flushing)) {
        file->store->recorded_size -= recorded->flushing_size;
        recorded->flushing_size = 0;
        recorded->first = recorded->split;
    }
    if (!needs_pieces(&file->active)) {
        file->store->recorded_size -= recorded->active_size;
        recorded->active_size = 0;
        recorded->end = recorded->split;
    }
    if (pending_is_empty(&file->flushing)) {
        recorded->flushing = (struct file_changes){ 0 };
    }
    if (pending_is_empty(&file->active)) {
        recorded->active = (struct file_changes){ 0 };
    } else if (recorded->active.first == 0) {
        file_record_change_locked(file);
    }
    if (pending_is_empty(&file->active) && pending_is_empty(&file->flushing)) {
        ledger_erase(file_ledger(file), LEDGER_KEY(LEDGER_FILES, file->ino, 0));
    } else {
        put_locked(file, &record, 0);
    }
    erase_pieces(file, old.first, recorded->first);
    erase_pieces(file, recorded->end, old.end);
    if (recorded->flushing.first == 0) {
        ledger_unpin_change(file_ledger(file), old.flushing.first);
    }
    if (recorded->active.first == 0) {
        ledger_unpin_change(file_ledger(file), old.active.first);
    }
}

/* Give the piece, which stands for `length` bytes, the next index. */
static struct ledger_record number_piece_locked(struct file *file,
                                                Gabion__SavedPiece *piece,
                                                size_t length)
{
    file_record_change_locked(file);
    piece->ino = file->ino;
    piece->index = file->recorded.end++;
    file->recorded.active_size += PIECE_OVERHEAD + length;
    file->store->recorded_size += PIECE_OVERHEAD + length;
    return (struct ledger_record){ .key = LEDGER_KEY(LEDGER_PIECES, file->ino,
                                                     piece->index),
                                   .message = &piece->base };
}

/* Store the last piece of a cut, or of a write of `length` bytes. Only now do
 * the earlier pieces of that write count. */
static void put_last_locked(struct file *file,
                            struct ledger_record piece,
                            size_t length)
{
    struct ledger_record records[LEDGER_PUT_MAX] = { piece };
    struct call_step_record step;
    size_t n = 1;

    if (call_step_of_data(length, &step)) {
        records[n++] = step.record;
    }
    put_locked(file, records, n);
}

static bool is_recorded_locked(const struct file *file)
{
    return file_ledger(file) != nullptr && file_is_dirty(file);
}

/* The journal gets a copy that is encrypted like inline data (J3). Without the
 * key it gets nothing, and the file's close commits. */
static void record_secret_locked(struct file *file, Gabion__SavedPiece *piece)
{
    struct file_meta *meta = file->store->config.meta;
    struct ledger_record record =
        number_piece_locked(file, piece, piece->data.len);
    Gabion__SavedPiece encrypted = *piece;
    struct inline_position place;

    encrypted.data.data = ledger_journal_about(meta->ledger) != nullptr
                              ? malloc(piece->data.len)
                              : nullptr;
    record.is_secret = true;
    if (encrypted.data.data != nullptr &&
        meta->encrypt(meta, file->ino, piece->data.data, piece->data.len,
                      encrypted.data.data, &place) == 0) {
        encrypted.stream = place.stream;
        encrypted.position = place.position;
        record.encrypted = &encrypted.base;
    }
    put_last_locked(file, record, piece->data.len);
    free(encrypted.data.data);
}

/* If the start of the piece's data is in a stripe of the journal, refer to that
 * part. Returns the stripe's buffer with a reference, or NULL. */
static struct buf *refer_locked(const struct file *file,
                                Gabion__SavedPiece *piece,
                                Gabion__SavedPlace *space,
                                struct spool_file **ret_stripe)
{
    uint64_t end = piece->offset + piece->data.len;
    struct map_extent extent;
    struct buf *buf = nullptr;
    const uint8_t *bytes;
    size_t length;

    *ret_stripe = nullptr;
    if (extent_map_get(&file->active.map, piece->offset, &end, &extent) &&
        extent.source->log != nullptr &&
        extent.source->log->ledger != nullptr) {
        extent = map_extent_part(&extent, piece->offset, end);
        log_object_locate(extent.source->log, extent.source_offset,
                          extent.length, &buf, &bytes, &length);
    }
    if (buf != nullptr) {
        *ret_stripe = ledger_find_stripe(file_ledger(file), buf->data);
    }
    if (*ret_stripe != nullptr) {
        *space = ledger_place_of(*ret_stripe, bytes, length);
        piece->place = space;
        piece->data.len = 0;
    }
    return buf;
}

void file_record_write_locked(struct file *file,
                              uint64_t offset,
                              const uint8_t *data,
                              size_t length)
{
    for (size_t done = 0; done < length && is_recorded_locked(file);) {
        Gabion__SavedPiece piece = GABION__SAVED_PIECE__INIT;
        struct ledger_record record;
        struct spool_file *stripe;
        Gabion__SavedPlace place;
        struct buf *buf;
        size_t n;

        piece.offset = offset + done;
        piece.data = (ProtobufCBinaryData){ length - done,
                                            (uint8_t *)(uintptr_t)data + done };
        if (policy_is_encrypted(
                file_store_resolve(file->store, file->policy))) {
            record_secret_locked(file, &piece);
            return;
        }
        buf = refer_locked(file, &piece, &place, &stripe);
        n = stripe != nullptr ? place.length : piece.data.len;
        record = number_piece_locked(file, &piece, n);
        record.file = stripe;
        done += n;
        if (done < length) {
            ledger_put_all(file_ledger(file), &record, 1);
        } else {
            put_last_locked(file, record, length);
        }
        buf_unref(buf);
    }
}

void file_record_cut_locked(struct file *file,
                            uint64_t from,
                            uint64_t to,
                            uint64_t hidden_end,
                            uint64_t preallocated_end)
{
    Gabion__SavedPiece piece = GABION__SAVED_PIECE__INIT;

    piece.offset = from;
    piece.cut_end = to;
    piece.hole_end = hidden_end;
    piece.preallocated_end = preallocated_end;
    if (is_recorded_locked(file)) {
        put_last_locked(file, number_piece_locked(file, &piece, 0), 0);
    }
}

void file_record_commit(struct file *file, uint64_t id)
{
    LOCK_GUARD(&file->lock);
    file->recorded.commit = id;
    file_record_locked(file);
}

struct file_changes file_flushing_changes(struct file *file)
{
    LOCK_GUARD(&file->lock);
    return file->recorded.flushing;
}

void file_record_split_locked(struct file *file)
{
    struct file_recorded *recorded = &file->recorded;

    assert(recorded->first == recorded->split && recorded->flushing.first == 0);
    recorded->flushing = recorded->active;
    recorded->active = (struct file_changes){ 0 };
    recorded->split = recorded->end;
    recorded->flushing_size = recorded->active_size;
    recorded->active_size = 0;
}

void file_record_merge_locked(struct file *file)
{
    struct file_recorded *recorded = &file->recorded;

    if (recorded->flushing.first != 0) {
        ledger_unpin_change(file_ledger(file), recorded->active.first);
        recorded->active.first = recorded->flushing.first;
        recorded->active.last =
            MAX(recorded->active.last, recorded->flushing.last);
        recorded->flushing = (struct file_changes){ 0 };
    }
    recorded->split = recorded->first;
    recorded->active_size += recorded->flushing_size;
    recorded->flushing_size = 0;
}

enum file_backlog file_record_backlog_locked(const struct file *file)
{
    const struct file_store *store = file->store;
    uint64_t size = file->recorded.active_size;

    if (size > FILE_SIZE_FEW &&
        (store->recorded_size > MIN(store->config.cache_size, TOTAL_SIZE_MAX) ||
         ledger_is_crowded(file_ledger(file)))) {
        return BACKLOG_TOO_LARGE;
    }
    return size >= FILE_SIZE_MANY ? BACKLOG_LARGE : BACKLOG_SMALL;
}
