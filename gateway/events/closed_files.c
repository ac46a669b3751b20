#include "gateway/events/closed_files.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/temporary_name.h"
#include "common/clock.h"
#include "common/log.h"
#include "proto/wire.h"

#include "client/annotation/scratch_name.h"
#include "gateway/bucket/key_walk.h"
#include "gateway/http/text.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"
#include "gateway/store/history.h"
#include "gateway/store/key.h"
#include "gateway/store/retention.h"
#include "gateway/store/tree.h"

constexpr int SETTLE_MS = 1000;
constexpr int BATCH_MS = 200; /* of locking, before the feed is read again */

/* How long a file may wait for its rename under an unlikely scratch name. */
constexpr int UNLIKELY_MS = 5000;

/* The longest pause between attempts on a file that has other hard links. */
constexpr int LINKED_PAUSE_MS = 60000;

#define UNKNOWN_PATH "?"

static const char *key_of(const char *path)
{
    const char *end = strchrnul(path, '/');

    return *end == '/' ? end + 1 : end;
}

/* Set `request->bucket`. Errors: -ENOENT it has no default retention */
static int load_bucket(struct s3_request *request, const char *path)
{
    const char *name = arena_copy(request->arena, path, strcspn(path, "/"));
    enum s3_error error = bucket_load(request, name, &request->bucket);

    if (error == S3_SERVICE_UNAVAILABLE) {
        return -EHOSTUNREACH;
    }
    return error == S3_OK && retention_has_default(request->bucket->settings) &&
                   !store_is_mirrored(request->store, request->bucket->info.ino)
               ? 0
               : -ENOENT;
}

static struct s3_request new_request(struct store *store, struct arena *arena)
{
    return (struct s3_request){ .arena = arena,
                                .id = "default-retention",
                                .store = store };
}

int closed_files_covers(struct store *store, const char *path, bool *ret_covers)
{
    struct arena arena = { 0 };
    struct s3_request request = new_request(store, &arena);
    int rc = load_bucket(&request, path);

    arena_close(&arena);
    *ret_covers = rc == 0;
    return rc == -ENOENT ? 0 : rc;
}

/* ----------------------------------------------------------------- waiting */

enum arrival {
    ARRIVAL_CLOSED,
    ARRIVAL_RENAMED,
    /* Not locked, but its entry in the history is. The feed shows no close that
     * the next open has overtaken. */
    ARRIVAL_WRITTEN,
};

static int add(struct closed_files *files,
               const char *path,
               uint64_t ino,
               enum arrival arrival)
{
    Gabion__S3__OpenChange file = GABION__S3__OPEN_CHANGE__INIT;

    file.kind = OPEN_WRITE;
    file.path = wire_text(path);
    file.old_path = wire_text(arrival == ARRIVAL_RENAMED ? UNKNOWN_PATH : "");
    file.is_of_command = arrival == ARRIVAL_WRITTEN;
    file.ino = ino;
    file.time_ns = clock_real_ns();
    return open_changes_add(&files->waiting, &file);
}

static bool is_key(const char *key)
{
    return strlen(key) <= S3_KEY_SIZE_MAX && key_defect(key) == nullptr &&
           !temporary_name_is_in(key);
}

/* How long a file must stay under this key to count as final there. */
static int64_t patience_ns(const struct closed_files *files, const char *key)
{
    const enum scratch_kind kind = scratch_name_kind(key);

    return (kind == SCRATCH_LIKELY     ? files->day_ms
            : kind == SCRATCH_UNLIKELY ? UNLIKELY_MS
                                       : 0) *
           (NS_PER_S / MS_PER_S);
}

/* A clock that has been set back must not make a file wait for ever. */
static bool may_be_renamed(const struct closed_files *files,
                           struct arena *arena,
                           const Gabion__S3__OpenChange *file)
{
    const char *path = arena_copy(arena, file->path.data, file->path.len);

    return llabs(clock_real_ns() - file->time_ns) <
           patience_ns(files, key_of(path));
}

int closed_files_scan(struct closed_files *files,
                      const char *path,
                      uint64_t directory,
                      int64_t since_ns)
{
    const struct key_walk_config config = { .client = files->store->client,
                                            .root = directory,
                                            .prefix = "",
                                            .hidden = STORE_RESERVED_NAME,
                                            .n_wanted = FS_LIST_LIMIT_MAX };
    struct key_walk *walk = nullptr;
    struct key_entry entry;
    int rc = key_walk_new(&config, &walk);

    while (rc == 0 && (rc = key_walk_next(walk, &entry)) == 0 &&
           entry.key != nullptr) {
        const struct fs_info *info = entry.info;
        struct arena arena = { 0 };
        const char *file = arena_printf(&arena, "%s/%s", path, entry.key);

        if (S_ISREG(info->mode) &&
            info->ctime_ns + patience_ns(files, key_of(file)) >= since_ns &&
            !info->is_retained && is_key(key_of(file)) &&
            !feed_is_open(files->feed, info->ino)) {
            rc = add(files, file, info->ino,
                     info->arrived_ns >= since_ns ? ARRIVAL_RENAMED
                                                  : ARRIVAL_CLOSED);
        }
        arena_close(&arena);
        rc = worker_is_stopping(files->worker) ? -ECANCELED : rc;
    }
    key_walk_free(walk);
    return rc;
}

/* A version that is replaced while it waits is locked in the history. */
static int on_history_entry(struct closed_files *files,
                            const struct feed_event *event)
{
    const char *path = event->at.path;
    const char *entry = key_of(path) + strlen(HISTORY_KEY);
    char key[S3_KEY_SIZE_MAX + 1];
    const struct open_change *replaced = nullptr;
    struct arena arena = { 0 };
    uint64_t position;

    if (history_name_parse_path(entry, strlen(entry), key, &position) &&
        scratch_name_kind(key) != SCRATCH_LIKELY) {
        replaced = open_changes_find(
            &files->waiting, OPEN_WRITE,
            wire_text(arena_printf(&arena, "%.*s/%s", (int)strcspn(path, "/"),
                                   path, key)),
            0);
    }
    arena_close(&arena);
    return replaced != nullptr && event->kind == FEED_CREATE
               ? add(files, path, event->ino,
                     replaced->stored->old_path.len > 0 ? ARRIVAL_RENAMED
                                                        : ARRIVAL_CLOSED)
               : 0;
}

/* A file that has lost its name is left waiting: the feed may show its entry in
 * the history later, because that is in another shard. */
static int on_file(struct closed_files *files, const struct feed_event *event)
{
    const char *path = event->at.path;
    struct open_change *waiting = open_changes_find(
        &files->waiting, OPEN_WRITE, wire_text(path), event->ino);
    bool is_renamed = event->kind == FEED_MOVE || event->is_moved;
    bool is_closed = event->kind == FEED_CLOSE_WRITE ||
                     ((event->kind == FEED_MOVE ||
                       (event->kind == FEED_CREATE && event->is_complete)) &&
                      !event->is_open && !event->is_published);

    if (text_starts_with(key_of(path), HISTORY_KEY)) {
        return on_history_entry(files, event);
    }
    if (!is_key(key_of(path))) {
        return 0;
    }
    if (is_closed) {
        return add(files, path, event->ino,
                   is_renamed ? ARRIVAL_RENAMED : ARRIVAL_CLOSED);
    }
    if (waiting != nullptr) {
        open_changes_renew(&files->waiting, waiting);
        return 0;
    }
    return event->kind == FEED_MODIFY
               ? add(files, path, event->ino, ARRIVAL_WRITTEN)
               : 0;
}

/* A file must not wait a day under a scratch name that it has lost. */
static void forget_scratch(struct closed_files *files,
                           const char *path,
                           uint64_t ino)
{
    if (ino != 0 && scratch_name_kind(key_of(path)) == SCRATCH_LIKELY) {
        open_changes_remove(&files->waiting,
                            open_changes_find(&files->waiting, OPEN_WRITE,
                                              wire_text(path), ino));
    }
}

/* Whether its bucket had a default retention at the time of the event. */
static int covers_event(struct closed_files *files,
                        const struct feed_event *event,
                        bool *ret_covers)
{
    struct arena arena = { 0 };
    struct s3_request request = new_request(files->store, &arena);
    int rc = load_bucket(&request, event->at.path);

    *ret_covers =
        rc == 0 && !feed_is_before(files->feed, event,
                                   request.bucket->settings->retention_cursor);
    arena_close(&arena);
    return rc == -ENOENT ? 0 : rc;
}

static int on_event(void *context, const struct feed_event *event)
{
    struct closed_files *files = context;
    bool has_arrived = event->kind == FEED_MOVE ||
                       (event->kind == FEED_CREATE && event->is_moved);
    bool is_covered = false;
    int rc;

    if (event->kind == FEED_GAP) {
        files->has_gap = true;
        return 0;
    }
    if (event->kind == FEED_MOVE) {
        forget_scratch(files, event->from.path, event->ino);
    }
    forget_scratch(files, event->at.path,
                   event->kind == FEED_DELETE ? event->ino : event->replaced);
    rc = covers_event(files, event, &is_covered);
    if (!is_covered) {
        return rc;
    }
    files->is_dirty = true;
    if (S_ISREG(event->type)) {
        return on_file(files, event);
    }
    if (!S_ISDIR(event->type) || !has_arrived) {
        return 0;
    }
    if (key_of(event->at.path)[0] == '\0') {
        files->has_gap = true; /* the waiting files have other paths now */
        return 0;
    }
    return closed_files_scan(files, event->at.path, event->ino, INT64_MIN);
}

int closed_files_read(struct closed_files *files, int64_t deadline_ms)
{
    const struct open_change *oldest = TAILQ_FIRST(&files->waiting.by_age);
    bool is_due = oldest != nullptr &&
                  oldest->added_ms + SETTLE_MS + BATCH_MS < clock_mono_ms() &&
                  feed_has_reached(files->feed, oldest->added_ms + SETTLE_MS);

    return feed_read(files->feed, is_due ? clock_mono_ms() : deadline_ms,
                     on_event, files);
}

/* ----------------------------------------------------------------- locking */

/* Whether a mount has copied or linked a file that is not of this bucket. */
static bool is_import(const struct bucket *bucket, const struct object *object)
{
    const struct object_admission *admission = &object->admission;
    bool is_home = admission->bucket_created_ns != 0
                       ? admission->bucket_created_ns == bucket_identity(bucket)
                       : admission->bucket_ino == bucket->info.ino;

    return !is_home && (object->file_id != object->info.ino ||
                        object->info.arrived_ns != 0);
}

/* Whether a mount has made this version. A gateway has decided on the lock of
 * an upload to this bucket, and a restored copy is still that version. */
static bool is_new_version(const struct s3_request *request,
                           const struct object *object,
                           enum object_place place,
                           bool is_renamed)
{
    if (is_import(request->bucket, object)) {
        return true;
    }
    if (place == OBJECT_IN_HISTORY) {
        return is_renamed || (object->version & OBJECT_VERSION_DERIVED) != 0;
    }
    return !object->claim.is_intact ||
           object->claim.key_hash != key_hash(request->key) ||
           (is_renamed && object->file_id == object->info.ino);
}

/* Errors: -ENOENT there is nothing to lock; -EMLINK not yet; -EAGAIN */
static int lock_file(struct s3_request *request,
                     const Gabion__S3__OpenChange *file,
                     bool may_wait)
{
    const char *path =
        arena_copy(request->arena, file->path.data, file->path.len);
    const char *name = key_of(path);
    const enum object_place place = text_starts_with(name, HISTORY_KEY)
                                        ? OBJECT_IN_HISTORY
                                        : OBJECT_CURRENT;
    char *key = arena_alloc(request->arena, S3_KEY_SIZE_MAX + 1);
    struct fs_retain retain = { .sets_period = true };
    struct object object;
    struct fs_info info;
    enum s3_error error;
    uint64_t position;
    int rc = load_bucket(request, path);

    if (rc != 0) {
        return rc;
    }
    rc = tree_lookup(
        (struct tree){ request->store->client, request->bucket->info.ino },
        name, &info);
    annotation_adopt(request->arena, &info);
    if (rc != 0 || info.ino != file->ino ||
        info.retention.mode != FS_RETENTION_NONE ||
        object_describe(&info, &object) != OBJECT_FILE) {
        return rc != 0 && rc != -ENOTDIR ? rc : -ENOENT;
    }
    request->key = name;
    if (place == OBJECT_IN_HISTORY) {
        name += strlen(HISTORY_KEY);
        (void)history_name_parse_path(name, strlen(name), key, &position);
        request->key = key;
    }
    object_identify(&object, request->key, place);
    if (object.is_delete_marker ||
        !is_new_version(request, &object, place, file->old_path.len > 0)) {
        return -ENOENT;
    }
    error = retention_get_default(request, &retain.retention);
    if (error == S3_OK) {
        error = retention_change(request, &object, &retain);
    }
    if (error == S3_INVALID_REQUEST && info.n_links > 1 && may_wait) {
        return -EMLINK;
    }
    if (error == S3_INVALID_REQUEST || error == S3_ACCESS_DENIED) {
        log_warn("a file gets no default retention path=%s error=\"%s\"",
                 url_encode(request->arena, path),
                 s3_error_message(request, error));
        return -ENOENT;
    }
    return error == S3_OK ? 0 : error == S3_NO_SUCH_VERSION ? -ENOENT : -EAGAIN;
}

/* The feed does not show when a file loses a link outside the buckets. So a
 * linked file is tried for a day, with growing pauses. */
static int try_file(const struct closed_files *files,
                    struct s3_request *request,
                    struct open_change *file)
{
    const int64_t age_ms =
        llabs(clock_real_ns() - file->stored->time_ns) / (NS_PER_S / MS_PER_S);
    int rc;

    if (clock_mono_ms() < file->retry_ms ||
        may_be_renamed(files, request->arena, file->stored)) {
        return -EAGAIN;
    }
    rc = lock_file(request, file->stored, age_ms < files->day_ms);
    if (rc == -EMLINK) {
        file->retry_ms = clock_mono_ms() + MIN(age_ms / 4, LINKED_PAUSE_MS);
    }
    return rc;
}

/* A file that is open again is added again by its close. */
int closed_files_lock_due(struct closed_files *files)
{
    const int64_t began_ms = clock_mono_ms();
    struct open_change *oldest;
    int rc = 0;

    while (rc == 0 &&
           (oldest = TAILQ_FIRST(&files->waiting.by_age)) != nullptr &&
           oldest->added_ms + SETTLE_MS <= began_ms &&
           feed_has_reached(files->feed, oldest->added_ms + SETTLE_MS) &&
           clock_mono_ms() < began_ms + BATCH_MS) {
        struct arena arena = { 0 };
        struct s3_request request = new_request(files->store, &arena);

        assert(oldest->stored->kind == OPEN_WRITE);
        if (!oldest->stored->is_of_command &&
            !feed_is_open(files->feed, oldest->stored->ino)) {
            rc = try_file(files, &request, oldest);
        }
        arena_close(&arena);
        if (rc == 0 || rc == -ENOENT) {
            open_changes_remove(&files->waiting, oldest);
            files->is_dirty = true;
        } else {
            open_changes_renew(&files->waiting, oldest);
        }
        rc = rc == -ENOMEM ? rc : 0;
    }
    return rc;
}

/* -------------------------------------------------------------- life cycle */

int closed_files_init(struct closed_files *files,
                      struct store *store,
                      const struct worker *worker,
                      int64_t day_ms,
                      const Gabion__S3__Progress *stored)
{
    struct feed_config config = { .cursor = stored->cursor,
                                  .keep_s = FEED_KEEP_S_MAX,
                                  .skips_own = true,
                                  .awaits_transactions = true };
    struct errmsg msg;
    int rc = store_find_root(store, &config.root);

    *files = (struct closed_files){ .store = store,
                                    .worker = worker,
                                    .day_ms = day_ms,
                                    .has_gap = stored->has_gap };
    open_changes_init(&files->waiting);
    for (size_t i = 0; rc == 0 && i < stored->n_open; i++) {
        if (stored->open[i]->kind == OPEN_WRITE) {
            rc = open_changes_add(&files->waiting, stored->open[i]);
        }
    }
    if (rc == 0) {
        rc = fs_open_feed(store->client, &config, &files->feed, &msg);
    }
    if (rc == -EINVAL) { /* the progress was copied from another cluster */
        files->has_gap = true;
        config.cursor = nullptr;
        rc = fs_open_feed(store->client, &config, &files->feed, &msg);
    }
    return rc;
}

void closed_files_close(struct closed_files *files)
{
    feed_close(files->feed);
    open_changes_close(&files->waiting);
}
