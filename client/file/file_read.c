/* Reading a file: pending data from memory, committed data from objects. */

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"

#include "client/file/file_state.h"
#include "client/file/file_view.h"

/* A shorter run of an object does not load its chunk even in a sequential read,
 * because most of the chunk might be wasted. It is read from what
 * read-ahead has loaded (fetch_ahead()), or from a chunk from which other
 * small files are read (read_cache_admit()). */
constexpr size_t RUN_MIN = (size_t)64 << 10;

/* A piece of up to this size is cheaper to copy than to add to a view. */
constexpr size_t COPIED_MAX = (size_t)8 << 10;

/* A hole takes this much of the read-ahead, which bounds the number of extents.
 */
constexpr uint64_t HOLE_COST = (uint64_t)128 << 10;

/* A view refers to `zeros` for holes of at least that size, up to so often. */
constexpr size_t ZEROS_SIZE = (size_t)64 << 10;
constexpr unsigned ZEROS_MAX = 16;

/* Data may be moved to another object repeatedly while it is being read. */
constexpr unsigned ATTEMPTS_MAX = 8;

static const uint8_t zeros[ZEROS_SIZE] = { 0 };

/* One file_read() in progress. */
struct read {
    struct file *file;      /* borrowed */
    struct file_view *view; /* borrowed: the file's */
    uint64_t offset;
    size_t length;            /* cut at the end of the file */
    uint8_t *target;          /* borrowed */
    struct read_view *result; /* borrowed; NULL: everything goes to target */
    struct readahead_advice advice;
    bool is_current; /* the layout was fetched again, so its objects exist */
    struct fetch_piece *pieces; /* owned: what must come from nodes */
    size_t n_pieces;            /* in use */
    struct fetch_piece *ahead;  /* owned: what to read ahead */
    size_t n_ahead;
    enum read_need need; /* of `ahead` */
    /* Ascending: where in the read `zeros` takes the place of the target. */
    size_t zeros_at[ZEROS_MAX];
    size_t n_zeros;
    size_t n_zeros_added; /* to `result` */
};

/* Describe the source's object, for a layout that may be stale. Returns false
 * if its data must not be cached yet. */
static bool get_info(const struct source *source, struct object_info *ret_info)
{
    bool committed = true;

    if (source->log != nullptr) {
        committed = log_object_info(source->log, ret_info);
    } else {
        *ret_info = source->info;
    }
    ret_info->may_be_deleted = true;
    return committed;
}

static enum read_hint choose_hint_locked(const struct read *read,
                                         const struct file_piece *range)
{
    uint64_t size = file_view_size(read->view);

    if (range->run >= RUN_MIN) {
        return read->advice.is_sequential ? READ_SEQUENTIAL : READ_ISOLATED;
    }
    return read->offset == 0 && (read->length == size || size < RUN_MIN)
               ? READ_SMALL_FILE
               : READ_ISOLATED;
}

/* Request `length` bytes of the range's object, chunk by chunk. */
static int want_object(struct read *read,
                       const struct file_piece *range,
                       uint64_t offset,
                       size_t length,
                       uint8_t *target)
{
    enum read_hint hint = choose_hint_locked(read, range);
    struct object_info info;
    bool may_cache = get_info(range->source, &info);
    uint64_t chunk = read_cache_chunk_size(&info);

    info.may_be_deleted = !read->is_current;
    while (length > 0) {
        size_t n = MIN(length, chunk - offset % chunk);
        bool use_cache = may_cache && read_cache_admit(read->view->store->cache,
                                                       &info, offset, n, hint);

        if (ARRAY_GROW(&read->pieces, read->n_pieces) != 0) {
            return -ENOMEM;
        }
        read->pieces[read->n_pieces] =
            (struct fetch_piece){ info, offset, n, nullptr, use_cache };
        read->pieces[read->n_pieces++].target = target;
        offset += n;
        target += n;
        length -= n;
    }
    return 0;
}

/* Read from a source. Bytes that are in memory are copied immediately. */
static int take_source(struct read *read,
                       const struct file_piece *range,
                       uint8_t *target)
{
    struct log_object *log = range->source->log;
    uint64_t offset = range->source_offset;
    size_t length = range->length;
    int rc = 0;

    if (log == nullptr) {
        return want_object(read, range, offset, length, target);
    }
    while (rc == 0 && length > 0) {
        struct buf *buf;
        const uint8_t *data = nullptr;
        size_t n;

        log_object_locate(log, offset, length, &buf, &data, &n);
        if (buf != nullptr) {
            memcpy(target, data, n);
            buf_unref(buf);
        } else {
            rc = want_object(read, range, offset, n, target);
        }
        offset += n;
        target += n;
        length -= n;
    }
    return rc;
}

/* Fill in a hole that begins `start` bytes into the read. */
static void take_hole(struct read *read, size_t start, size_t length)
{
    while (read->result != nullptr && length >= ZEROS_SIZE &&
           read->n_zeros < ZEROS_MAX) {
        read->zeros_at[read->n_zeros++] = start;
        start += ZEROS_SIZE;
        length -= ZEROS_SIZE;
    }
    memset(read->target + start, 0, length);
}

/* Copy what is in memory, collect what is not. */
static int resolve_locked(struct read *read)
{
    size_t done = 0;
    int rc = 0;

    while (rc == 0 && done < read->length) {
        uint8_t *target = read->target + done;
        struct file_piece piece;

        file_view_find(read->view, read->offset + done,
                       read->offset + read->length, &piece);
        assert(!piece.is_unknown);
        if (piece.source != nullptr) {
            rc = take_source(read, &piece, target);
        } else if (piece.data != nullptr) {
            memcpy(target, piece.data, piece.length);
        } else {
            take_hole(read, done, piece.length);
        }
        done += piece.length;
    }
    return rc;
}

/* Add a range to the read-ahead, chunk by chunk. Out of memory, less is read
 * ahead. */
static void add_ahead(struct read *read, const struct file_piece *range)
{
    struct fetch_piece piece = { .offset = range->source_offset,
                                 .length = (size_t)range->length,
                                 .use_cache = range->run >= RUN_MIN };

    if (get_info(range->source, &piece.object)) {
        fetch_add_chunks(&piece, &read->ahead, &read->n_ahead);
    }
}

static bool is_hole(const struct file_piece *piece)
{
    return piece->source == nullptr && piece->data == nullptr &&
           !piece->is_unknown;
}

/* Record the read. It continues the last one if only a hole is between them, as
 * when a program copies the data that SEEK_DATA finds. */
static void record_locked(struct read *read)
{
    struct file_view *view = read->view;
    uint64_t end = readahead_last_end(&view->readahead);
    struct file_piece gap;

    if (end > 0 && end < read->offset) {
        file_view_find(view, end, read->offset, &gap);
        if (is_hole(&gap) && end + gap.length == read->offset) {
            readahead_seek(&view->readahead, read->offset);
        }
    }
    readahead_record(&view->readahead, read->offset, read->length,
                     read_cache_ahead_max(view->store->cache), &read->advice);
}

/* Collect what to read ahead, which holes extend. If the read has needed the
 * layout, more of it is fetched for that. Returns whether the lock was
 * released. */
static bool collect_ahead_locked(struct read *read)
{
    struct file_view *view = read->view;
    uint64_t start;
    uint64_t end;
    uint64_t skipped_size = 0;
    bool has_unlocked = false;
    int rc = 0;

    record_locked(read);
    read->need =
        read_cache_stream_need(view->store->cache, file_view_size(view));
    if (read->advice.is_guess) {
        read->need =
            read->need == READ_PASSING ? READ_PASSING_GUESS : READ_GUESS;
    }
    start = read->advice.ahead_from;
    end = MIN(read->advice.ahead_to, file_view_size(view));
    while (rc == 0 && start < end) {
        struct file_piece piece;
        uint64_t hole_size;

        file_view_find(view, start, end, &piece);
        if (is_hole(&piece)) { /* it may go on after `end` */
            file_view_find(view, start, MAX(file_view_size(view), end), &piece);
            hole_size = piece.length - MIN(piece.length, HOLE_COST);
            skipped_size += hole_size;
            end = MIN(end + hole_size, file_view_size(view));
        }
        if (piece.is_unknown && (has_unlocked || !file_view_has_layout(view))) {
            break;
        }
        if (piece.is_unknown) {
            rc = file_view_load(view, start, end - start);
            has_unlocked = true;
            continue;
        }
        if (piece.source != nullptr) {
            add_ahead(read, &piece);
        }
        start += piece.length;
    }
    readahead_extend(&view->readahead, &read->advice, skipped_size);
    return has_unlocked;
}

/* Limit the read to the file size. If the file grows faster than its layout can
 * be fetched, the new part must not read as a hole. */
static void cut_locked(struct read *read, size_t length)
{
    const struct file_view *view = read->view;
    bool is_outgrown = file_view_has_layout(view) &&
                       view->layout_version < view->attr.data_version &&
                       view->fetched_size < view->attr.size;
    uint64_t size = is_outgrown ? view->fetched_size : file_view_size(view);

    read->length = read->offset < size ? MIN(length, size - read->offset) : 0;
}

/* Whether some of the range can only be found with the layout. */
static bool needs_layout_locked(const struct read *read)
{
    uint64_t end = read->offset + read->length;
    uint64_t offset =
        layout_map_first_unknown(&read->view->layout, read->offset, end);

    while (offset < end) {
        struct file_piece piece;

        file_view_find(read->view, offset, end, &piece);
        if (piece.is_unknown) {
            return true;
        }
        offset += piece.length;
    }
    return false;
}

/* Fetch the layout that a read of `length` bytes needs, and cut the read. Any
 * fetch may bring another client's write, which late data must not hide. */
static int load_locked(struct read *read, size_t length)
{
    struct file_view *view = read->view;
    uint64_t checked_version = 0;
    int rc = 0;

    file_view_drop_old_layout(view);
    while (rc == 0) {
        cut_locked(read, length);
        if (view->attr.data_version > checked_version &&
            file_may_be_overtaken_locked(read->file)) {
            checked_version = view->attr.data_version;
            (void)pthread_mutex_unlock(view->lock);
            rc = file_drop_overtaken(read->file, true);
            (void)pthread_mutex_lock(view->lock);
            file_view_drop_old_layout(view);
        } else if (!file_view_has_attr(view) || needs_layout_locked(read)) {
            rc = file_view_load(view, read->offset, length);
        } else {
            break;
        }
    }
    return rc;
}

/* Copy what is in memory, collect what to read and what to read ahead. */
static int prepare(struct read *read, size_t length, uint64_t *ret_version)
{
    struct file_view *view = read->view;
    int rc;

    LOCK_GUARD(view->lock);
    *ret_version = view->layout_version;
    rc = load_locked(read, length);
    if (rc == 0 && read->length > 0 && collect_ahead_locked(read)) {
        rc = load_locked(read, length);
    }
    return rc != 0 ? rc : resolve_locked(read);
}

int file_store_fetch(struct file_store *store,
                     struct fetch_piece *pieces,
                     size_t n)
{
    struct fetch_env env = { .objio = store->config.objio,
                             .window = store->reads,
                             .cache = store->cache };
    bool (*is_interrupted)(void) = store->config.is_interrupted;

    for (;;) {
        int rc = fetch_pieces(&env, pieces, n);

        if (!objio_must_retry(env.objio, rc)) {
            return rc;
        }
        if (is_interrupted != nullptr && is_interrupted()) {
            return -EINTR;
        }
    }
}

void file_store_expect(struct file_store *store,
                       struct fetch_piece *pieces,
                       size_t n)
{
    fetch_ahead(store->cache, pieces, n, READ_TREE);
}

uint64_t file_store_expected_max(struct file_store *store)
{
    return read_cache_tree_max(store->cache);
}

static void add_to_view(struct read_view *view,
                        const uint8_t *data,
                        size_t length)
{
    if (length > 0) {
        assert(view->n_iov < READ_VIEW_IOV_MAX);
        view->iov[view->n_iov++] =
            (struct iovec){ (void *)(uintptr_t)data, length };
        view->length += length;
    }
}

/* Extend the view to `length` bytes, with zeros and the read's target. */
static void extend_view(struct read *read, size_t length)
{
    struct read_view *view = read->result;

    while (read->n_zeros_added < read->n_zeros &&
           read->zeros_at[read->n_zeros_added] < length) {
        add_to_view(view, read->target + view->length,
                    read->zeros_at[read->n_zeros_added++] - view->length);
        add_to_view(view, zeros, ZEROS_SIZE);
    }
    assert(view->length <= length);
    add_to_view(view, read->target + view->length, length - view->length);
}

void read_view_close(struct read_view *view)
{
    for (size_t i = 0; i < view->n_chunks; i++) {
        read_cache_unpin(view->chunks[i]);
    }
    if (view->on_close != nullptr) {
        view->on_close(view->context);
        view->on_close = nullptr;
    }
    view->n_iov = view->length = view->n_chunks = 0;
}

/* The target may need an entry before the slices, one after them, and one
 * before each use of `zeros`. */
static bool can_lend(const struct read *read,
                     const struct read_chunk *chunk,
                     size_t length)
{
    const struct read_view *view = read->result;
    size_t n_other = 2 + 2 * (read->n_zeros - read->n_zeros_added);

    return view != nullptr && length > COPIED_MAX &&
           view->n_chunks < READ_VIEW_CHUNKS_MAX &&
           view->n_iov + read_cache_bytes(chunk)->n_iov + n_other <=
               READ_VIEW_IOV_MAX;
}

/* Pass the pin to the view. Consecutive pieces of a chunk need only one. */
static void keep_pinned(struct read_view *view, struct read_chunk *chunk)
{
    if (view->n_chunks > 0 && view->chunks[view->n_chunks - 1] == chunk) {
        read_cache_unpin(chunk);
    } else {
        view->chunks[view->n_chunks++] = chunk;
    }
}

/* Add the piece to the view or copy it, if the cache has it or is loading it.
 */
static bool take_cached(struct read *read, struct fetch_piece *piece)
{
    struct read_cache *cache = read->view->store->cache;
    enum read_presence presence =
        piece->use_cache ? read_cache_find(cache, &piece->object, piece->offset,
                                           piece->length)
                         : READ_ABSENT;
    struct read_view *view = read->result;
    struct read_chunk *chunk;
    size_t skip;

    /* An entry that has failed or passed is not loaded a second time. */
    piece->use_cache = presence == READ_ADMITTED;
    if (presence != READ_PRESENT ||
        read_cache_pin(cache, &piece->object, piece->offset, piece->length,
                       &chunk) != 0) {
        return false;
    }
    skip = piece->offset - read_cache_start(chunk);
    if (can_lend(read, chunk, piece->length)) {
        extend_view(read, (size_t)(piece->target - read->target));
        view->n_iov += slices_select(read_cache_bytes(chunk), skip,
                                     piece->length, &view->iov[view->n_iov]);
        view->length += piece->length;
        keep_pinned(view, chunk);
    } else {
        slices_copy(read_cache_bytes(chunk), skip, piece->length,
                    piece->target);
        read_cache_unpin(chunk);
    }
    return true;
}

static int fetch(struct read *read)
{
    struct file_store *store = read->view->store;
    size_t n_left = 0;
    int rc;

    fetch_ahead(store->cache, read->ahead, read->n_ahead, read->need);
    read->n_ahead = 0;
    for (size_t i = 0; i < read->n_pieces; i++) {
        if (!take_cached(read, &read->pieces[i])) {
            read->pieces[n_left++] = read->pieces[i];
        }
    }
    rc = file_store_fetch(store, read->pieces, n_left);
    if (read->result != nullptr && rc == 0) {
        extend_view(read, read->length);
    } else if (read->result != nullptr) {
        read_view_close(read->result);
    }
    return rc;
}

/* Whether the layout has changed. An unreadable object may have been replaced
 * and deleted by another mount or by the shard. */
static bool has_changed(const struct read *read, uint64_t version)
{
    struct file_view *view = read->view;

    LOCK_GUARD(view->lock);
    if (!file_view_has_layout(view) || view->layout_version == version) {
        file_view_drop_layout(view);
        return file_view_load(view, read->offset, read->length) == 0 &&
               view->layout_version != version;
    }
    return true;
}

static int try_read(struct read *read, size_t length)
{
    uint64_t version = 0;
    int rc = 0;

    for (unsigned attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        /* Search all nodes at least once, even if the file keeps changing. */
        read->is_current |= attempt + 1 == ATTEMPTS_MAX;
        rc = prepare(read, length, &version);
        if (rc == 0) {
            rc = fetch(read);
        }
        read->n_pieces = read->n_zeros = read->n_zeros_added = 0;
        if (rc != -EIO) {
            break;
        }
        if (has_changed(read, version)) {
            read->is_current = false;
        } else if (read->is_current) {
            break;
        } else {
            read->is_current = true;
        }
    }
    return rc;
}

static bool has_pending_objects(struct file_view *view)
{
    LOCK_GUARD(view->lock);
    return view->active->n_objects + view->flushing->n_objects > 0;
}

/* The nodes delete uncommitted blocks during a long pause. A flush stores their
 * bytes again (flush_inherited.c). */
static int run_read(struct read *read, size_t length)
{
    int rc = try_read(read, length);

    if (rc == -EIO && has_pending_objects(read->view) &&
        file_flush_keep_errors(read->file) == 0) {
        read->is_current = false;
        rc = try_read(read, length);
    }
    free(read->pieces);
    free(read->ahead);
    return rc;
}

int file_read(struct file *file,
              uint64_t offset,
              size_t length,
              uint8_t *target,
              size_t *ret_length)
{
    struct read read = { .file = file,
                         .view = file_view(file),
                         .offset = offset };
    int rc;

    read.target = target;
    rc = run_read(&read, length);
    if (rc == 0) {
        *ret_length = read.length;
    }
    return rc;
}

int file_read_view(struct file *file,
                   uint64_t offset,
                   size_t length,
                   uint8_t *buffer,
                   struct read_view *view)
{
    struct read read = {
        .file = file, .view = file_view(file), .offset = offset, .result = view
    };

    read.target = buffer;
    return run_read(&read, length);
}
