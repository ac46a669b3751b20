/* A file is a sequence of packed messages. Its annotation may have a Progress,
 * whose sequencer is that of the first message that is still to be sent.
 *
 * The numbers of two successive files differ by the space of the first. They
 * therefore show the size of the queue, and whether a file is missing.
 *
 * For the first and the last file, that takes the *bounds*: a Progress in the
 * annotation of the directory. All files from its sequencer to before its
 * generation must exist. The bounds rise after a file is stored, and before one
 * is removed. */
#include "gateway/events/queue.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/thread/lock_guard.h"

#include "gateway/events/progress.h"

#define NAME_PREFIX "events-"
constexpr int FILE_MODE = 0600;
constexpr unsigned TAIL_SIZE_MAX = 256u << 10;
constexpr unsigned FILE_SIZE_MAX = 16u << 20; /* a larger file is damaged */
constexpr unsigned FILE_OVERHEAD = 4096; /* limits the number of small files */
constexpr int DRAIN_MS = 100; /* a flush waits so long for the sender */

/* ------------------------------------------------------------------- names */

static const char *directory_path(const struct queue *queue,
                                  struct arena *arena)
{
    return arena_printf(arena, STORE_RESERVED_NAME "/queues/%s/",
                        queue->webhook->name);
}

static const char *file_name(struct arena *arena, uint64_t number)
{
    return arena_printf(arena, NAME_PREFIX "%016" PRIx64, number);
}

static int find_directory(const struct queue *queue,
                          struct arena *arena,
                          uint64_t *ret_ino)
{
    const char *path = directory_path(queue, arena);
    uint64_t root;
    int rc = store_find_root(queue->store, &root);

    return rc != 0 ? rc
                   : fs_whole_walk(queue->store->client, root, path,
                                   strlen(path) - 1, ret_ino);
}

static uint64_t number_after(uint64_t number, uint64_t size)
{
    return number + size + FILE_OVERHEAD;
}

struct found_file {
    uint64_t number;
    uint64_t size;
};

/* Find the file with the lowest number from `from` on. If there is none,
 * `*ret_file` is left alone. */
static int find_file(const struct queue *queue,
                     uint64_t from,
                     struct found_file *ret_file)
{
    struct arena arena = { 0 };
    struct fs_list_query query = { .from = file_name(&arena, from),
                                   .prefix = NAME_PREFIX,
                                   .limit = 1 };
    struct fs_listing listing = { 0 };
    int rc = find_directory(queue, &arena, &query.directory);

    if (rc == 0) {
        rc = fs_whole_list(queue->store->client, &query, &listing);
    }
    if (listing.n_entries > 0) {
        uint64_t number = strtoull(
            listing.entries[0].name + strlen(NAME_PREFIX), nullptr, 16);

        if (number >= from) {
            *ret_file =
                (struct found_file){ number, listing.entries[0].info.size };
        }
    }
    fs_listing_clear(&listing);
    arena_close(&arena);
    return rc == -ENOENT ? 0 : rc;
}

/* ------------------------------------------------------------------ bounds */

static int raise_bounds(const struct queue *queue, uint64_t first, uint64_t end)
{
    int rc = FS_CONDITION_FAILED;

    for (unsigned i = 0; i < STORE_ATTEMPTS_MAX && rc == FS_CONDITION_FAILED;
         i++) {
        struct arena arena = { 0 };
        struct progress bounds;

        rc = progress_load_path(&arena, queue->store,
                                directory_path(queue, &arena), &bounds);
        if (rc == 0) {
            bounds.stored->sequencer = MAX(bounds.stored->sequencer, first);
            bounds.stored->generation = MAX(bounds.stored->generation, end);
            rc = progress_store(queue->store, &bounds);
        }
        arena_close(&arena);
    }
    /* A full cluster still sends events, and may report a needless gap. */
    return rc == -ENOENT || rc == -ENOSPC ? 0 : rc;
}

/* Extend the queue to the files that exist. */
static int include_files(struct queue *queue)
{
    struct found_file last = { 0 };
    int rc = find_file(queue, 1, &last);

    if (last.number == 0) {
        return rc;
    }
    queue->first = queue->first < queue->end ? MIN(queue->first, last.number)
                                             : last.number;
    for (uint64_t step = UINT64_C(1) << 62; rc == 0 && step > 0; step /= 2) {
        rc = find_file(queue, last.number + step, &last);
    }
    queue->end = MAX(queue->end, number_after(last.number, last.size));
    return rc;
}

int queue_init(struct queue *queue,
               const struct store *store,
               const struct webhook *webhook)
{
    struct arena arena = { 0 };
    struct progress bounds;
    int rc;

    *queue = (struct queue){ .store = store, .webhook = webhook };
    (void)pthread_mutex_init(&queue->lock, nullptr);
    clock_cond_init(&queue->emptied);
    rc = progress_load_path(&arena, store, directory_path(queue, &arena),
                            &bounds);
    if (rc == 0) {
        queue->first = bounds.stored->sequencer;
        queue->end = bounds.stored->generation;
        rc = include_files(queue);
    }
    arena_close(&arena);
    if (queue->first >= queue->end) {
        /* A gateway that has lost its turn unnoticed has other numbers. */
        queue->first = queue->end = MAX(queue->end, (uint64_t)clock_real_ns());
    }
    return rc == -ENOENT ? 0 : rc;
}

void queue_close(struct queue *queue)
{
    arena_close(&queue->arena);
    free(queue->tail);
    (void)pthread_cond_destroy(&queue->emptied);
    (void)pthread_mutex_destroy(&queue->lock);
}

/* -------------------------------------------------------------- the reader */

int queue_add(struct queue *queue, const struct message *message)
{
    struct arena arena = { 0 };
    size_t size;
    const char *packed = message_pack(&arena, message, &size);
    int rc;

    (void)pthread_mutex_lock(&queue->lock);
    rc = ARRAY_RESERVE(&queue->tail, &queue->tail_capacity,
                       queue->tail_size + size);
    if (rc == 0) {
        memcpy(&queue->tail[queue->tail_size], packed, size);
        queue->tail_size += size;
    }
    (void)pthread_mutex_unlock(&queue->lock);
    arena_close(&arena);
    return rc;
}

bool queue_is_full(const struct queue *queue)
{
    return queue->tail_size >= TAIL_SIZE_MAX;
}

bool queue_is_stored(const struct queue *queue)
{
    return queue->tail_size == 0;
}

static bool is_empty_locked(const struct queue *queue)
{
    return queue->first == queue->end && queue->offset == queue->tail_size;
}

bool queue_is_empty(struct queue *queue)
{
    LOCK_GUARD(&queue->lock);
    return is_empty_locked(queue);
}

/* If the sender is in the tail, wait for it briefly, and cut off the messages
 * that it has sent. */
static void trim_tail(struct queue *queue)
{
    const int64_t until_ms = clock_mono_ms() + DRAIN_MS;

    (void)pthread_mutex_lock(&queue->lock);
    while (queue->first == queue->end && !is_empty_locked(queue) &&
           clock_mono_ms() < until_ms) {
        (void)clock_cond_wait(&queue->emptied, &queue->lock, until_ms);
    }
    if (queue->first == queue->end && queue->offset > 0) {
        assert(queue->offset <= queue->tail_size);
        queue->tail_size -= queue->offset;
        memmove(queue->tail, &queue->tail[queue->offset], queue->tail_size);
        queue->offset = 0;
    }
    (void)pthread_mutex_unlock(&queue->lock);
}

static int store_tail(const struct queue *queue)
{
    const struct fs_condition is_new = { .kind = FS_IF_ABSENT };
    struct arena arena = { 0 };
    struct fs_name name = { .name = file_name(&arena, queue->end) };
    struct fs_properties properties;
    struct fs_draft *draft = nullptr;
    int rc = progress_make_directory(
        queue->store, directory_path(queue, &arena), &properties, &name.parent);

    assert(queue->tail_size > 0);
    if (rc == 0) {
        rc = fs_draft_new(queue->store->client, name.parent, &draft);
    }
    if (rc == 0) {
        fs_draft_expect(draft, queue->tail_size);
        rc = fs_draft_write(draft, queue->tail, queue->tail_size);
    }
    if (rc == 0) {
        properties.mode = FILE_MODE;
        rc = fs_draft_publish(draft, name, is_new, &properties, nullptr);
    }
    fs_draft_free(draft);
    arena_close(&arena);
    return rc;
}

int queue_flush(struct queue *queue)
{
    uint64_t first;
    int rc;

    trim_tail(queue);
    if (queue->tail_size == 0) {
        return 0;
    }
    (void)pthread_mutex_lock(&queue->lock);
    first = queue->first;
    (void)pthread_mutex_unlock(&queue->lock);
    rc = queue->end - first < queue->webhook->queue_size ? store_tail(queue)
                                                         : -EFBIG;
    if (rc == 0) { /* an offset in the tail is now one in the file */
        (void)pthread_mutex_lock(&queue->lock);
        queue->end = number_after(queue->end, queue->tail_size);
        queue->tail_size = 0;
        (void)pthread_mutex_unlock(&queue->lock);
        rc = raise_bounds(queue, first, queue->end);
    }
    return rc;
}

/* -------------------------------------------------------------- the sender */

static void unload_file(struct queue *queue)
{
    arena_close(&queue->arena);
    memset(&queue->file, 0, sizeof queue->file);
}

static int read_file(struct queue *queue, struct fs_reader *reader)
{
    struct fs_info *info = &queue->file.info;
    Gabion__S3__Annotation *annotation;
    char *data;
    int rc;

    *info = *fs_reader_info(reader);
    if (annotation_decode(&queue->arena, info->annotation, &annotation) == 0 &&
        annotation->progress != nullptr) {
        queue->file.marked = annotation->progress->sequencer;
    }
    info->annotation = (struct fs_annotation){ 0 };
    info->size = info->size <= FILE_SIZE_MAX ? info->size : 0;
    data = arena_alloc(&queue->arena, info->size + 1);
    rc = info->size > 0 ? fs_reader_read(reader, 0, data, info->size) : 0;
    queue->file.data = rc == 0 ? data : nullptr;
    return rc;
}

static int load_file(struct queue *queue)
{
    struct fs_name *name = &queue->file.name;
    struct fs_reader *reader = nullptr;
    int rc;

    unload_file(queue);
    name->name = file_name(&queue->arena, queue->first);
    rc = find_directory(queue, &queue->arena, &name->parent);
    if (rc == 0) {
        rc = fs_reader_open(queue->store->client, *name, FS_ANY_SPAN, &reader);
    }
    if (rc == 0) {
        rc = read_file(queue, reader);
    }
    fs_reader_close(reader);
    if (rc == -ENOENT ||
        (rc == 0 && queue->file.info.size < MAX(queue->offset, 1))) {
        /* One byte, which is no message, stands for the lost ones. */
        queue->file.info.size = queue->offset + 1;
        queue->file.data = ARENA_NEW(&queue->arena, char, queue->offset + 1);
        rc = 0;
    }
    return rc;
}

/* Remove the oldest file, unless it is gone, and go to the next one. All files
 * before `end` have been stored. */
static int leave_file(struct queue *queue, uint64_t end)
{
    const struct fs_info *info = &queue->file.info;
    const struct fs_condition is_same = { FS_IF_CONTENT, info->ino,
                                          info->content_version };
    struct found_file next = { .number =
                                   number_after(queue->first, info->size) };
    int rc = 0;

    assert(queue->first != end);
    if (queue->file.is_damaged) {
        next.number = end;
        rc = find_file(queue, queue->first + 1, &next);
    }
    next.number = MIN(next.number, end);
    if (rc == 0) {
        rc = raise_bounds(queue, next.number, end);
    }
    if (rc == 0 && info->ino != 0) {
        rc = fs_whole_remove(queue->store->client, queue->file.name, is_same,
                             nullptr);
        rc = store_is_conflict(rc) ? 0 : rc;
    }
    if (rc == 0) {
        unload_file(queue);
        (void)pthread_mutex_lock(&queue->lock);
        queue->first = next.number;
        queue->offset = 0;
        (void)pthread_mutex_unlock(&queue->lock);
    }
    return rc;
}

/* Errors: -ENOENT the file has no further message */
static int peek_file(struct queue *queue,
                     struct arena *arena,
                     struct message *ret_message)
{
    int rc = queue->file.data == nullptr ? load_file(queue) : 0;

    while (rc == 0 && queue->offset < queue->file.info.size) {
        size_t size = queue->file.info.size - queue->offset;

        queue->peeked_size = message_unpack(
            arena, &queue->file.data[queue->offset], size, ret_message);
        if (queue->peeked_size == 0) {
            queue->peeked_size = size;
            queue->file.is_damaged = true;
            return -EILSEQ;
        }
        if (ret_message->sequencer >= queue->file.marked) {
            queue->file.reached = ret_message->sequencer;
            return 0;
        }
        queue_pop(queue);
    }
    return rc != 0 ? rc : -ENOENT;
}

static int peek_tail_locked(struct queue *queue,
                            struct arena *arena,
                            struct message *ret_message)
{
    assert(queue->first == queue->end && queue->offset <= queue->tail_size);
    assert(queue->file.data == nullptr);
    if (is_empty_locked(queue)) {
        (void)pthread_cond_signal(&queue->emptied);
        return -ENODATA;
    }
    queue->peeked_size =
        message_unpack(arena, &queue->tail[queue->offset],
                       queue->tail_size - queue->offset, ret_message);
    assert(queue->peeked_size > 0);
    return 0;
}

int queue_peek(struct queue *queue,
               struct arena *arena,
               struct message *ret_message)
{
    int rc = 0;

    while (rc == 0) {
        uint64_t end;

        (void)pthread_mutex_lock(&queue->lock);
        end = queue->end;
        if (queue->first == end) {
            rc = peek_tail_locked(queue, arena, ret_message);
        }
        (void)pthread_mutex_unlock(&queue->lock);
        if (queue->first != end) {
            rc = peek_file(queue, arena, ret_message);
        }
        if (rc != -ENOENT) {
            break;
        }
        rc = leave_file(queue, end);
    }
    return rc;
}

void queue_pop(struct queue *queue)
{
    assert(queue->peeked_size > 0);
    (void)pthread_mutex_lock(&queue->lock);
    queue->offset += queue->peeked_size;
    assert(queue->first != queue->end || queue->offset <= queue->tail_size);
    (void)pthread_mutex_unlock(&queue->lock);
    queue->peeked_size = 0;
}

void queue_mark(struct queue *queue)
{
    Gabion__S3__Progress stored;
    struct progress mark = { .stored = &stored };

    gabion__s3__progress__init(&stored);
    stored.sequencer = queue->file.reached;
    if (stored.sequencer > queue->file.marked && queue->offset > 0 &&
        fs_whole_stat(queue->store->client, queue->file.info.ino, &mark.info) ==
            0 &&
        progress_store(queue->store, &mark) == 0) {
        queue->file.marked = stored.sequencer;
    }
    fs_info_clear(&mark.info);
}
