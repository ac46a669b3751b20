/* Writing to a file. A write only changes `active`, and usually needs no RPC:
 *
 * 1. file_write() waits if the cluster is short of room (write_room.h), has
 *    file_order_change() record the promises that the write must follow, and
 *    cuts it into pieces.
 * 2. write_piece() takes the file's lock, and calls try_write().
 * 3. choose_place() selects write_small() while the whole file can be inline.
 *    Otherwise write_log() overwrites bytes that have not been sent yet, or
 *    reserves room in the stripe log and appends there.
 * 4. try_write() makes the file dirty, and copies the bytes to the ledger.
 * 5. limit_backlog() hastens the flush of a file with very many extents or
 *    bytes.
 *
 * In three cases try_write() writes nothing. write_piece() then releases the
 * lock, removes the obstacle, and tries again:
 *
 * - The file's size or first extents are not cached. It fetches them.
 * - The write memory is used up. It waits, or frees some (file_memory.c). If
 * the nodes have refused this file's data, it fails with -ENOSPC instead.
 * - Pinned data would grow beyond what can stay in memory. It flushes the file.
 *
 * A write also fails if earlier data of the file could not be stored or was
 * lost, which is reported once, and if its lock has expired. The pieces before
 * the failed one stay written. */
#include <assert.h>
#include <sys/param.h>

#include "common/bounds.h"

#include "client/api/call_step.h"
#include "client/data/log_env.h"
#include "client/file/file_impl.h"
#include "client/file/file_memory.h"
#include "client/file/file_reserved.h"

/* A longer write is done in pieces; each of them is all or nothing. */
constexpr size_t PIECE_MAX = (size_t)1 << 20;

/* A file that gets this many bytes between two flushes is a stream. */
constexpr uint64_t STREAM_SIZE_MIN = (uint64_t)32 << 20;

/* Numbers of pending extents in a file at which background writeback flushes it
 * immediately (MANY), and at which its writers must flush it (TOO_MANY). */
constexpr unsigned EXTENTS_MANY = 8192;
constexpr unsigned EXTENTS_TOO_MANY = 32768;

/* Results: retry once the layout is loaded; once the file is flushed. */
constexpr int NEED_LAYOUT = 1;
constexpr int NEED_FLUSH = 2;

/* A write of at most PIECE_MAX bytes. */
struct request {
    uint64_t offset;
    size_t length;
    const uint8_t *data; /* borrowed */
};

/* -------------------------------------------------------------- small files */

/* Where written bytes go. */
enum place {
    PLACE_SMALL,   /* the small buffer */
    PLACE_LOG,     /* the log */
    PLACE_UNKNOWN, /* depends on the layout, which must be loaded */
};

/* Whether the data of a small file is in a pack: that of a shard, or a
 * committed object that is too large to be the file's own. */
static bool is_packed(const struct source *source)
{
    if (source->log != nullptr && !source->log->committed) {
        return false;
    }
    return object_id_session(&source->info.id) == OBJECT_SESSION_SHARD ||
           source->info.size > FILE_INLINE_MAX;
}

/* The file is small only if all its data is in memory or packed. */
static enum place place_by_content(const struct file *file, uint64_t size)
{
    uint64_t offset = 0;

    assert(size <= FILE_INLINE_MAX && file_view_has_attr(&file->view));
    while (offset < size) {
        struct file_piece piece;

        file_view_find(&file->view, offset, size, &piece);
        if (piece.is_unknown) {
            return PLACE_UNKNOWN;
        }
        if (piece.source != nullptr && !is_packed(piece.source)) {
            return PLACE_LOG;
        }
        offset += piece.length;
    }
    return PLACE_SMALL;
}

/* Where a write of [offset, end) goes. */
static enum place choose_place(const struct file *file,
                               uint64_t offset,
                               uint64_t end)
{
    uint64_t size = file_view_size(&file->view);

    if (end <= FILE_INLINE_MAX &&
        file_view_count_reserved(&file->view, offset, end - offset) > 0 &&
        reserved_room_is_short(file->store, file->policy)) {
        return PLACE_LOG;
    }
    if (end <= FILE_INLINE_MAX && file->active.small != nullptr) {
        return PLACE_SMALL;
    }
    if (MAX(size, end) > FILE_INLINE_MAX || file->active.map.count > 0) {
        return PLACE_LOG;
    }
    return file_view_has_attr(&file->view) ? place_by_content(file, size)
                                           : PLACE_UNKNOWN;
}

static int write_small(struct file *file, const struct request *request)
{
    int rc = pending_reserve_small(&file->active, file->store->memory,
                                   request->offset + request->length, false);

    assert(request->offset + request->length <= FILE_INLINE_MAX);
    return rc != 0 ? rc
                   : pending_write_small(&file->active, request->offset,
                                         request->data, request->length);
}

/* ----------------------------------------------------------------- the log */

/* Append reserved bytes and note where they went. */
static int append(struct file *file,
                  uint64_t offset,
                  const uint8_t *data,
                  size_t length)
{
    while (length > 0) {
        struct log_range range;
        struct map_extent extent = { .offset = offset };
        int rc;

        stripe_log_append(&file->log, data, length, &range);
        assert(range.length > 0 && range.length <= length);
        extent.length = range.length;
        extent.source = &range.object->source;
        extent.source_offset = range.offset;
        /* Register the object first: a flush waits only for registered
         * objects. */
        rc = pending_add_object(&file->active, range.object);
        if (rc == 0) {
            rc = extent_map_put(&file->active.map, &extent);
        }
        if (rc != 0) {
            return rc;
        }
        offset += range.length;
        data += range.length;
        length -= range.length;
    }
    return 0;
}

/* Overwrite in place if the range is contiguous in the stripe being filled. */
static bool overwrite(struct file *file, const struct request *request)
{
    struct map_extent extent;

    return extent_map_find(&file->active.map, request->offset, &extent) &&
           extent.offset <= request->offset &&
           map_extent_end(&extent) >= request->offset + request->length &&
           stripe_log_overwrite(&file->log, extent.source,
                                extent.source_offset +
                                    (request->offset - extent.offset),
                                request->data, request->length);
}

/* Move the small buffer's data to the log, where space is reserved. */
static int move_small(struct file *file)
{
    assert(file->active.small != nullptr && file->log.current != nullptr);
    EXTENT_MAP_FOR_EACH (extent, &file->active.map) {
        if (extent.source == file->active.small &&
            append(file, extent.offset,
                   extent.source->buf->data + extent.offset,
                   extent.length) != 0) {
            return -ENOMEM;
        }
    }
    pending_drop_small(&file->active);
    return 0;
}

static bool is_stream(const struct file *file)
{
    return file->is_stream ||
           (file_is_new_locked(file) && file->store->has_large_files) ||
           MAX(file->log.size, file->log.previous_size) >= STREAM_SIZE_MIN;
}

/* NULL when out of memory. */
static const struct log_env *choose_env(struct file *file, uint32_t policy)
{
    const struct log_env *env = file_store_env(file->store, policy);

    return env != nullptr ? log_env_fit(env) : nullptr;
}

/* Start a new object if the file's policy, or the code that the nodes allow,
 * has changed. Choose the block size if a write of `length` bytes begins an
 * object. */
static int follow_policy(struct file *file, size_t length, bool is_reserved)
{
    uint32_t policy = file_store_resolve(
        file->store, is_reserved
                         ? reserved_room_policy(file->store, file->policy)
                         : file->policy);
    const struct log_env *env = nullptr;

    if (file->log_policy == policy &&
        log_env_fit(file->log.env) == file->log.env &&
        !stripe_log_is_at_boundary(&file->log, length)) {
        return 0;
    }
    if (is_stream(file)) {
        env = choose_env(file, policy | ENV_LARGE_BLOCKS);
    }
    if (env == nullptr || !env->is_large ||
        !stripe_log_switch(&file->log, env)) {
        env = choose_env(file, policy);
        if (env == nullptr || !stripe_log_switch(&file->log, env)) {
            return -ENOMEM;
        }
    }
    file->log_policy = policy;
    return 0;
}

static int write_log(struct file *file, const struct request *request)
{
    /* A small file that grows moves to the log. */
    size_t moving = file->active.small_size;
    size_t reserved =
        file_view_count_reserved(&file->view, request->offset, request->length);
    bool is_stray; /* other bytes join an object with reserved ones */
    int rc;

    stripe_log_limit(&file->log);
    is_stray = reserved == 0 && file->log.current != nullptr &&
               file->log.current->is_reserved;
    rc =
        follow_policy(file, request->length + moving, reserved > 0 || is_stray);
    if (rc != 0 || overwrite(file, request)) {
        return rc;
    }
    if (file_outgrows_promise_locked(file, request->length + moving)) {
        return NEED_FLUSH;
    }
    stripe_log_classify(&file->log, request->length, reserved);
    if (is_stray && file->log.current == nullptr) {
        rc = follow_policy(file, request->length + moving, false);
    }
    if (rc == 0) {
        rc = stripe_log_reserve(&file->log, request->length + moving);
    }
    if (rc == 0 && reserved > 0) {
        stripe_log_use_set_aside(&file->log);
    }
    if (rc == 0 && file_is_pinned_locked(file)) {
        bool is_whole = log_object_pin(file->log.current);

        assert(is_whole);
    }
    if (rc == 0 && moving > 0) {
        rc = move_small(file);
    }
    if (rc == 0) {
        rc = append(file, request->offset, request->data, request->length);
    }
    return rc;
}

/* -------------------------------------------------------------------- both */

/* One attempt. Returns NEED_LAYOUT, NEED_FLUSH, or -EAGAIN if the caller must
 * wait for memory. */
static int try_write(struct file *file, struct request *request, bool append_to)
{
    struct pending *active = &file->active;
    enum place place;
    uint64_t end;
    int rc;

    assert(request->length > 0 && request->length <= PIECE_MAX);
    if (file->is_fenced) {
        return -EIO;
    }
    if (append_to) {
        if (!file_view_has_attr(&file->view)) {
            return NEED_LAYOUT;
        }
        request->offset = file_view_size(&file->view);
    }
    if (!bounds_contain(FILE_SIZE_MAX, request->offset, request->length)) {
        return -EFBIG;
    }
    end = request->offset + request->length;
    place = choose_place(file, request->offset, end);
    if (place == PLACE_UNKNOWN) {
        return NEED_LAYOUT;
    }
    rc = place == PLACE_SMALL ? write_small(file, request)
                              : write_log(file, request);
    if (!pending_is_empty(active)) {
        /* Also after a failure in the middle. */
        file_set_dirty_locked(file);
    }
    if (rc == 0) {
        assert(file_is_dirty(file) && active->map.bytes >= request->length);
        active->end = MAX(active->end, end);
        pending_touch(active, file_view_ctime(&file->view));
        file_note_change_locked(file, request->offset);
        file_record_write_locked(file, request->offset, request->data,
                                 request->length);
    }
    return rc;
}

static enum file_backlog backlog_locked(const struct file *file)
{
    enum file_backlog recorded = file_record_backlog_locked(file);
    size_t n = file->active.map.count;

    if (n >= EXTENTS_TOO_MANY) {
        return BACKLOG_TOO_LARGE;
    }
    return MAX(recorded, n >= EXTENTS_MANY ? BACKLOG_LARGE : BACKLOG_SMALL);
}

/* Keep the pending extents and pieces in bounds. */
static void limit_backlog(struct file *file, enum file_backlog backlog)
{
    uint64_t last;

    if (backlog == BACKLOG_SMALL) {
        return;
    }
    file_order_expedite(&file->order);
    if (backlog == BACKLOG_TOO_LARGE &&
        file_store_commit_older(file, &last) == 0) {
        (void)file_flush_waiting(file, last, HOW_COMMIT);
    }
}

static int write_piece(struct file *file,
                       struct request *request,
                       bool append_to)
{
    struct file_store *store = file->store;
    enum file_backlog backlog;
    int rc;

    (void)pthread_mutex_lock(&file->lock);
    rc = file_take_error_locked(file);
    while (rc == 0) {
        uint64_t changes = write_memory_changes(store->memory);

        rc = try_write(file, request, append_to);
        if (rc == NEED_LAYOUT) {
            rc = file_view_load(&file->view, 0, FILE_INLINE_MAX);
        } else if (rc == -EAGAIN && file->put_error == -ENOSPC) {
            /* Otherwise each waiting writer would retry that data in turn. */
            file_set_late_locked(file);
            rc = -ENOSPC;
        } else if (rc == -EAGAIN || rc == NEED_FLUSH) {
            (void)pthread_mutex_unlock(&file->lock);
            rc = rc == NEED_FLUSH ? file_flush_keep_errors(file)
                                  : file_memory_wait(store, changes);
            (void)pthread_mutex_lock(&file->lock);
        } else {
            break;
        }
    }
    assert(rc != NEED_LAYOUT && rc != NEED_FLUSH);
    backlog = backlog_locked(file);
    (void)pthread_mutex_unlock(&file->lock);
    if (rc == 0) {
        file_memory_note_write(store, request->length);
        limit_backlog(file, backlog);
    }
    return rc;
}

/* As in writeback, each file's next caller gets its error. */
static void commit_all(void *store)
{
    int rc = file_store_commit(store, UINT32_MAX);

    (void)rc;
}

/* Reserved bytes never wait for room. `offset` is as for file_count_reserved().
 */
static void admit(struct file *file, uint64_t offset, size_t length)
{
    struct file_store *store = file->store;
    const struct log_env *env =
        file_store_env(store, file_store_resolve(store, file->policy));
    uint64_t reserved = 0;

    if (file_count_reserved(file, offset, length, &reserved) != 0) {
        reserved = MIN(reserved, length);
    }
    if (reserved > 0) {
        reserved_room_take(store, file->policy, reserved);
    }
    if (env != nullptr && reserved < length) {
        write_room_admit(env, length - reserved, commit_all, store);
    }
}

int file_write(struct file *file,
               uint64_t offset,
               size_t length,
               const uint8_t *source,
               bool append)
{
    int rc;

    if (!append && !bounds_contain(FILE_SIZE_MAX, offset, length)) {
        return -EFBIG;
    }
    admit(file, append ? UINT64_MAX : offset, length);
    rc = file_order_change(file);
    while (rc == 0 && length > 0) {
        struct request request = { .offset = offset,
                                   .length = MIN(length, PIECE_MAX),
                                   .data = source };

        if (!call_step_skip(request.length)) {
            rc = write_piece(file, &request, append);
        }
        offset += request.length;
        source += request.length;
        length -= request.length;
    }
    return rc;
}
