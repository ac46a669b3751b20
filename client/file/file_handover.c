/* The bytes of the saved pieces stay in the ledger until a flush needs them
 * (flush_inherited.c), so loading takes neither memory nor a node. A generation
 * that was being flushed becomes one that is in doubt, and file_resolve_held()
 * takes it from there. Nothing here changes the records of a file, so the next
 * process can start again if this one dies too. */
#include "client/file/file_handover.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/sorted.h"

#include "client/file/file_impl.h"
#include "client/file/file_list.h"
#include "client/ledger/ledger.h"
#include "client/ledger/ledger_changes.h"
#include "client/meta/session_handover.h"

struct loading {
    struct file_store *store;        /* borrowed */
    const Gabion__SavedMount *saved; /* borrowed */
    struct commit_ticket **tickets;  /* counted, or NULL: for each outcome */
};

/* ------------------------------------------------------------------- pieces */

DEFINE_ORDER(by_position, Gabion__SavedPiece *, p, (*p)->ino, (*p)->index);

static int replay_write(struct file *file, const Gabion__SavedPiece *piece)
{
    struct map_extent extent = { .length = piece->data.len };
    int rc = -ENOMEM;

    extent.source = source_new_buffer(ledger_lend_piece(
        file_ledger(file), LEDGER_KEY(LEDGER_PIECES, piece->ino, piece->index),
        &extent.offset));
    if (extent.source != nullptr) {
        assert(extent.length == extent.source->buf->size);
        rc = extent_map_put(&file->active.map, &extent);
    }
    source_unref(extent.source);
    return rc;
}

static int replay_cut(struct pending *pending, const Gabion__SavedPiece *piece)
{
    int rc = 0;

    if (piece->offset < piece->cut_end) {
        uint64_t length = piece->cut_end - piece->offset;

        rc = extent_map_cut(&pending->map, piece->offset, length);
        rc = rc != 0 ? rc
                     : extent_map_cut(&pending->preallocated, piece->offset,
                                      length);
    }
    if (rc == 0) {
        rc = extent_map_add(&pending->holes, piece->offset, piece->hole_end);
    }
    return rc != 0 ? rc
                   : extent_map_add(&pending->preallocated, piece->offset,
                                    piece->preallocated_end);
}

/* Replay the pieces from recorded.end up to `end`. */
static int replay_pieces(const Gabion__SavedMount *saved,
                         struct file *file,
                         uint64_t end)
{
    int rc = 0;

    while (rc == 0 && file->recorded.end < end) {
        Gabion__SavedPiece key = { .ino = file->ino,
                                   .index = file->recorded.end++ };
        Gabion__SavedPiece *const *piece =
            SEARCH(saved->piece, saved->n_piece, by_position, &key);

        if (piece == nullptr) {
            return -EBADMSG;
        }
        file->recorded.active_size += (*piece)->data.len;
        file->store->recorded_size += (*piece)->data.len;
        rc = (*piece)->data.len > 0 ? replay_write(file, *piece)
                                    : replay_cut(&file->active, *piece);
    }
    return rc;
}

/* Erase the pieces whose generation has ended just before the crash. */
static void erase_unused_pieces(const struct loading *loading)
{
    const Gabion__SavedMount *saved = loading->saved;
    size_t at = 0;

    for (size_t i = 0; i < saved->n_piece; i++) {
        const Gabion__SavedPiece *piece = saved->piece[i];

        while (at < saved->n_file && saved->file[at]->ino < piece->ino) {
            at++;
        }
        if (at == saved->n_file || saved->file[at]->ino != piece->ino ||
            piece->index < saved->file[at]->first_piece ||
            piece->index >= saved->file[at]->end_piece) {
            ledger_erase(loading->store->config.meta->ledger,
                         LEDGER_KEY(LEDGER_PIECES, piece->ino, piece->index));
        }
    }
}

/* -------------------------------------------------------------- generations */

static struct file_basis load_basis(const Gabion__SavedBasis *saved)
{
    return (struct file_basis){ .is_late = true,
                                .data_version = saved->data_version,
                                .attr_version = saved->attr_version,
                                .mtime_ns = saved->mtime_ns };
}

static void load_members(struct pending *pending,
                         const Gabion__SavedPending *saved)
{
    if (saved->set != nullptr) {
        pending->set = (struct file_set){ .valid = saved->set->valid,
                                          .mode = saved->set->mode,
                                          .uid = saved->set->uid,
                                          .gid = saved->set->gid,
                                          .atime_ns = saved->set->atime_ns };
    }
    if (saved->late != nullptr) {
        pending->basis = load_basis(saved->late);
    }
    pending->end = saved->end;
    pending->sets_size = saved->sets_size;
    pending->mtime_ns = saved->mtime_ns;
    pending->set.ctime_ns = saved->ctime_ns;
    pending->is_fenced = saved->is_fenced;
    pending->n_losses = saved->n_losses;
    pending->is_pinned = saved->is_guarded || saved->promised > 0;
    pending->promised = saved->promised;
}

/* The start of a small file is committed inline, from its small buffer. */
static int fill_small_locked(struct file *file)
{
    struct pending *pending = &file->active;
    struct map_extent extent;
    uint64_t at = 0;
    int rc = 0;

    while (rc == 0 && at < FILE_INLINE_MAX &&
           extent_map_find(&pending->map, at, &extent) &&
           extent.offset < FILE_INLINE_MAX) {
        struct buf *buf = buf_ref(extent.source->buf);

        at = MIN(map_extent_end(&extent), FILE_INLINE_MAX);
        rc = pending_reserve_small(pending, file->store->memory, at, true);
        rc = rc != 0 ? rc
                     : pending_write_small(pending, extent.offset,
                                           buf->data + extent.source_offset,
                                           at - extent.offset);
        pending->inherited_size -= at - extent.offset;
        buf_unref(buf);
    }
    return rc;
}

/* Fill `active`, whose pieces end at `end_piece`. */
static int load_generation_locked(const struct loading *loading,
                                  struct file *file,
                                  const Gabion__SavedPending *saved,
                                  uint64_t end_piece)
{
    int rc = replay_pieces(loading->saved, file, end_piece);

    load_members(&file->active, saved);
    file->recorded.active.first = saved->first_change;
    file->recorded.active.last = saved->last_change;
    ledger_pin_change(file_ledger(file), saved->first_change);
    file->promised += saved->promised;
    file->store->promised += saved->promised;
    session_load_promise(file->store->config.session, file->promise_shard,
                         saved->promised);
    file->active.inherited_size = file->active.map.bytes;
    return rc == 0 && saved->is_small ? fill_small_locked(file) : rc;
}

/* A commit that has no record was not sent. */
static int load_ticket(const struct loading *loading,
                       uint64_t commit,
                       struct commit_ticket **ret_ticket)
{
    Gabion__SavedOutcome unsent = GABION__SAVED_OUTCOME__INIT;

    for (size_t i = 0; i < loading->saved->n_outcome; i++) {
        if (loading->tickets[i] != nullptr &&
            loading->saved->outcome[i]->id == commit) {
            *ret_ticket = commit_ticket_ref(loading->tickets[i]);
            return 0;
        }
    }
    unsent.state = GABION__OUTCOME_STATE__OUTCOME_NOT_APPLIED;
    return commit_ticket_load(loading->store->config.session, &unsent,
                              ret_ticket);
}

static int load_flushing_locked(const struct loading *loading,
                                struct file *file,
                                const Gabion__SavedFile *saved)
{
    struct commit_ticket *ticket;
    int rc = load_generation_locked(loading, file, saved->flushing,
                                    saved->active_piece);

    rc = rc != 0 ? rc : load_ticket(loading, saved->commit, &ticket);
    if (rc != 0) {
        return rc;
    }
    file_begin_flush_locked(file);
    file->order.active_since = saved->active_since;
    file->recorded.commit = saved->commit;
    file->ticket_version = saved->commit_version;
    file->is_sent_late =
        file->flushing.basis.is_late; /* or it became late since */
    file_set_in_doubt_locked(file, ticket);
    return 0;
}

/* -------------------------------------------------------------------- files */

static void load_order_locked(struct file *file, const Gabion__SavedFile *saved)
{
    struct file_store *store = file->store;
    uint64_t op_position = MAX(saved->since, saved->op_position);

    file->order.active_since = saved->since;
    file_set_dirty_locked(file);
    if (saved->is_closed) {
        file_leave_dirty_locked(file);
    }
    /* If another shard is open, the hold had ended before the crash. */
    if (saved->has_hold && !file_order_hold_locked(&file->order)) {
        log_debug("the file's shard is not open ino=%#llx",
                  (unsigned long long)file->ino);
    }
    if (saved->active_since != OP_POSITION_NONE) {
        op_position = MAX(op_position, saved->active_since);
    }
    session_load_order(store->config.session, op_position, saved->follows);
    file_note_writer(file, 0);
    file->removed_at = saved->removed_at;
    file->is_removed = saved->is_removed;
    LOCK_GUARD(&store->lock);
    file->order.dirty_number = saved->dirty_number;
    file->order.follows = saved->follows;
    file->order.op_position = saved->op_position;
    file->order.is_interleaved = saved->is_interleaved;
    file->order.may_retry = true;
    store->n_dirtied = MAX(store->n_dirtied, saved->dirty_number);
    store->n_commits = MAX(store->n_commits, saved->commit);
    store->followed = MAX(store->followed, saved->follows);
}

static int load_data(const struct loading *loading,
                     struct file *file,
                     const Gabion__SavedFile *saved)
{
    const struct file_attr attr = {
        .size = saved->size,
        .allocated = saved->allocated,
        .unwritten = saved->unwritten,
        .reserved = saved->reserved,
        .preallocated_from = saved->preallocated_from,
        .preallocated_to = saved->preallocated_to,
        .preallocated_has_gaps = saved->preallocated_has_gaps,
        .mtime_ns = saved->basis->mtime_ns,
        .data_version = saved->data_version,
        .attr_version = saved->basis->attr_version
    };
    int rc = 0;

    LOCK_GUARD(&file->lock);
    if (saved->has_attr) {
        file_view_set_attr(&file->view, &attr);
    }
    load_order_locked(file, saved);
    file->base = load_basis(saved->basis);
    file->policy = saved->policy;
    file->promise_shard = file_shard(file);
    file->recorded = (struct file_recorded){ .first = saved->first_piece,
                                             .split = saved->first_piece,
                                             .end = saved->first_piece };
    if (saved->flushing != nullptr) {
        rc = load_flushing_locked(loading, file, saved);
    }
    return rc != 0 ? rc
                   : load_generation_locked(loading, file, saved->active,
                                            saved->end_piece);
}

static int load_file(const struct loading *loading,
                     const Gabion__SavedFile *saved)
{
    struct file_origin origin = { .parent = saved->parent,
                                  .uid = saved->uid,
                                  .gid = saved->gid,
                                  .policy = saved->policy };
    struct file *file;
    int rc = file_get(loading->store, saved->ino, &file);

    rc = rc != 0 ? rc : load_data(loading, file, saved);
    if (rc == 0) {
        (void)snprintf(origin.name, sizeof origin.name, "%s", saved->name);
        file_set_origin(file, &origin);
    }
    file_put(file);
    return rc;
}

DEFINE_ORDER(by_age, Gabion__SavedFile *, file, (*file)->dirty_number);

static int load_files(const struct loading *loading, struct arena *arena)
{
    const Gabion__SavedMount *saved = loading->saved;
    Gabion__SavedFile **files =
        ARENA_NEW(arena, Gabion__SavedFile *, saved->n_file);
    int rc = 0;

    for (size_t i = 0; i < saved->n_file; i++) {
        files[i] = saved->file[i];
    }
    SORT(files, saved->n_file, by_age);
    for (size_t i = 0; rc == 0 && i < saved->n_file; i++) {
        rc = load_file(loading, files[i]);
    }
    return rc;
}

/* The last reference to a ticket erases its record. After an error,
 * which ends the process, they are therefore not released. */
int file_store_load(struct file_store *store, const Gabion__SavedMount *saved)
{
    struct arena arena = { 0 };
    const struct loading loading = { store, saved,
                                     ARENA_NEW(&arena, struct commit_ticket *,
                                               saved->n_outcome) };
    int rc = 0;

    file_store_stop(store);
    store->writeback = (struct worker){ .name = nullptr };
    erase_unused_pieces(&loading);
    for (size_t i = 0; rc == 0 && i < saved->n_outcome; i++) {
        if (saved->outcome[i]->step == 0) {
            rc = commit_ticket_load(store->config.session, saved->outcome[i],
                                    &loading.tickets[i]);
        }
    }
    rc = rc != 0 ? rc : load_files(&loading, &arena);
    for (size_t i = 0; rc == 0 && i < saved->n_outcome; i++) {
        commit_ticket_unref(loading.tickets[i]);
    }
    arena_close(&arena);
    return rc;
}

static struct growing_file describe_growth(struct file *file)
{
    struct growing_file growing = { .ino = file->ino,
                                    .growth = file_growth(file) };

    LOCK_GUARD(&file->lock);
    if (file->origin != nullptr) {
        growing.parent = file->origin->parent;
        growing.uid = file->origin->uid;
        growing.gid = file->origin->gid;
    }
    return growing;
}

int file_store_list_growing(struct file_store *store,
                            struct growing_file **ret_files,
                            size_t *ret_n)
{
    struct file_list list = file_list_collect(store, FILES_ALL_DIRTY);
    struct growing_file *files =
        list.files != nullptr ? calloc(list.n + 1, sizeof *files) : nullptr;
    size_t n = 0;

    for (size_t i = 0; files != nullptr && i < list.n; i++) {
        files[n] = describe_growth(list.files[i]);
        n += files[n].growth > 0;
    }
    file_list_release(list);
    *ret_files = files;
    *ret_n = n;
    return files != nullptr ? 0 : -ENOMEM;
}
