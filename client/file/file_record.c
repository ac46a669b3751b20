/* A file's pending data in the ledger. file_handover.c reads it after a crash.
 *
 * Each write or cut is a *piece*, with a copy of the bytes. The file's own
 * record has the rest of its state, and the ranges of pieces that make up
 * `flushing` and `active`. A piece outside these ranges has no meaning, so one
 * put of that record ends a whole generation. */
#include <assert.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include "client/api/call_step.h"
#include "client/file/file_impl.h"

/* Durable stripes leave the write memory, but their pieces stay until the
 * commit. A file is therefore flushed once it has this many bytes of pieces.
 * That is enough for it to count as a stream. */
#define FILE_SIZE_MANY ((uint64_t)40 << 20)

/* While all pieces exceed cache_size or TOTAL_SIZE_MAX, the writers of files
 * with more than a few bytes must flush them. */
#define TOTAL_SIZE_MAX ((uint64_t)512 << 20)
#define FILE_SIZE_FEW  ((uint64_t)1 << 20)

/* What a piece takes beside its bytes. */
#define PIECE_OVERHEAD 256u

/* A file's record is packed for each write, so it is not measured first. It has
 * one name, and its other fields are numbers. */
#define RECORD_FIELDS_MAX 128u
#define FIELD_SIZE_MAX    12u
#define RECORD_SIZE_MAX   (RECORD_FIELDS_MAX * FIELD_SIZE_MAX + NAME_MAX)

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
                                          struct generation *space)
{
    Gabion__SavedPending *saved = &space->saved;

    gabion__saved_pending__init(saved);
    saved->end = pending->end;
    saved->sets_size = pending->sets_size;
    saved->mtime_ns = pending->mtime_ns;
    saved->ctime_ns = pending->set.ctime_ns;
    saved->is_small = pending->small != NULL;
    saved->is_fenced = pending->is_fenced;
    saved->is_guarded = pending->is_pinned;
    saved->promised = pending->promised;
    saved->n_losses = pending->n_losses;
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
    saved->preallocated_from = file->view.attr.preallocated_from;
    saved->preallocated_to = file->view.attr.preallocated_to;
    saved->preallocated_has_gaps = file->view.attr.preallocated_has_gaps;
    saved->data_version = file->view.attr.data_version;
    if (file->origin != NULL) {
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
    saved.active = save_pending(&file->active, &active);
    if (file_is_flushing(file)) {
        saved.flushing = save_pending(&file->flushing, &flushing);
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

void file_record_locked(struct file *file)
{
    struct file_recorded *recorded = &file->recorded;
    const struct file_recorded old = *recorded;
    struct ledger_record record;

    if (file_ledger(file) == NULL) {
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
    if (pending_is_empty(&file->active) && pending_is_empty(&file->flushing)) {
        ledger_erase(file_ledger(file), LEDGER_KEY(LEDGER_FILES, file->ino, 0));
    } else {
        put_locked(file, &record, 0);
    }
    erase_pieces(file, old.first, recorded->first);
    erase_pieces(file, recorded->end, old.end);
}

static void add_piece_locked(struct file *file, Gabion__SavedPiece *piece)
{
    struct ledger_record records[LEDGER_PUT_MAX] = {
        { .key = LEDGER_KEY(LEDGER_PIECES, file->ino, file->recorded.end),
          .message = &piece->base }
    };
    struct call_step_record step;
    size_t n = 1;

    if (file_ledger(file) == NULL || !file_is_dirty(file)) {
        return;
    }
    piece->ino = file->ino;
    piece->index = file->recorded.end++;
    file->recorded.active_size += PIECE_OVERHEAD + piece->data.len;
    file->store->recorded_size += PIECE_OVERHEAD + piece->data.len;
    if (call_step_of_data(piece->data.len, &step)) {
        records[n++] = step.record;
    }
    put_locked(file, records, n);
}

void file_record_write_locked(struct file *file,
                              uint64_t offset,
                              const uint8_t *data,
                              size_t length)
{
    Gabion__SavedPiece piece = GABION__SAVED_PIECE__INIT;

    piece.offset = offset;
    piece.data = (ProtobufCBinaryData){ length, (uint8_t *)(uintptr_t)data };
    add_piece_locked(file, &piece);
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
    add_piece_locked(file, &piece);
}

void file_record_commit(struct file *file, uint64_t id)
{
    LOCK_GUARD(&file->lock);
    file->recorded.commit = id;
    file_record_locked(file);
}

void file_record_split_locked(struct file *file)
{
    struct file_recorded *recorded = &file->recorded;

    assert(recorded->first == recorded->split);
    recorded->split = recorded->end;
    recorded->flushing_size = recorded->active_size;
    recorded->active_size = 0;
}

void file_record_merge_locked(struct file *file)
{
    struct file_recorded *recorded = &file->recorded;

    recorded->split = recorded->first;
    recorded->active_size += recorded->flushing_size;
    recorded->flushing_size = 0;
}

enum file_backlog file_record_backlog_locked(const struct file *file)
{
    const struct file_store *store = file->store;
    uint64_t size = file->recorded.active_size;

    if (size > FILE_SIZE_FEW &&
        store->recorded_size > MIN(store->config.cache_size, TOTAL_SIZE_MAX)) {
        return BACKLOG_TOO_LARGE;
    }
    return size >= FILE_SIZE_MANY ? BACKLOG_LARGE : BACKLOG_SMALL;
}
