#include "gateway/events/translate.h"

#include <assert.h>
#include <string.h>

#include "proto/wire.h"

#include "client/annotation/history_name.h"
#include "gateway/events/announce.h"
#include "gateway/events/moved_tree.h"
#include "gateway/http/text.h"
#include "gateway/store/history.h"
#include "gateway/store/intent.h"
#include "gateway/store/key.h"
#include "gateway/store/tree.h"

constexpr unsigned MARKER_SEARCH_MAX = 4; /* entries of a key's history */

/* After so many removals without a delete marker, a client counts as a mount.
 * With a search for each further one, its rm -r would outrun the reader. */
constexpr unsigned UNMARKED_MAX = 256;

/* No removal is remembered beyond this size of the open changes, so that a
 * mount's rm -r cannot keep the progress from being saved. */
constexpr unsigned REMEMBERED_SIZE_MAX = 64u << 10;

/* The handling of one change. Pointers are borrowed. */
struct step {
    struct delivery *delivery;
    const struct store *store;
    const struct feed_event *change; /* NULL for an overdue open change */
    struct arena arena;
};

/* ------------------------------------------------------------------ basics */

/* Get the inode that is at a path now. Without one, the result is zeroed. */
static int look_up(struct step *step,
                   const char *path,
                   struct fs_info *ret_info)
{
    struct tree tree = { .client = step->store->client };
    int rc = store_find_root(step->store, &tree.root);

    *ret_info = (struct fs_info){ 0 };
    if (rc == 0) {
        rc = tree_lookup(tree, path, ret_info);
    }
    annotation_adopt(&step->arena, ret_info);
    return rc == -ENOENT || rc == -ENOTDIR ? 0 : rc;
}

/* Get the changed file as it was published, or else as it is now.
 * Errors: -ENOENT it is gone */
static int describe_file(struct step *step, struct fs_info *ret_info)
{
    const struct feed_event *change = step->change;
    int rc;

    if (change->is_published && change->annotation_size > 0) {
        *ret_info = (struct fs_info){
            .ino = change->ino,
            .content_version = FS_CONTENT_PUBLISHED,
            .size = change->size,
            .mode = S_IFREG,
            .annotation = { change->annotation, change->annotation_size },
        };
        return 0;
    }
    rc = fs_whole_stat(step->store->client, change->ino, ret_info);
    annotation_adopt(&step->arena, ret_info);
    return rc;
}

/* The path of another key in the bucket of the change. */
static const char *path_of_key(struct step *step, const char *key)
{
    const char *path = step->change->at.path;

    return arena_printf(&step->arena, "%.*s/%s", (int)strcspn(path, "/"), path,
                        key);
}

static Gabion__S3__OpenChange new_open(const struct step *step,
                                       Gabion__S3__OpenChange__Kind kind,
                                       const char *path)
{
    Gabion__S3__OpenChange open = GABION__S3__OPEN_CHANGE__INIT;

    open.kind = kind;
    open.path = wire_text(path);
    open.ino = step->change->ino;
    open.time_ns = step->change->time_ns;
    return open;
}

static struct open_change *find_open(const struct step *step,
                                     Gabion__S3__OpenChange__Kind kind,
                                     const char *path,
                                     uint64_t ino)
{
    return open_changes_find(&step->delivery->open, kind, wire_text(path), ino);
}

/* Remove an open change, or NULL, unless `rc` is an error. Returns `rc`. */
static int end_open(const struct step *step, struct open_change *open, int rc)
{
    if (rc == 0) {
        open_changes_remove(&step->delivery->open, open);
    }
    return rc;
}

/* Report a creation whose object is gone again. */
static int send_vanished(const struct step *step,
                         const char *path,
                         uint64_t size)
{
    const struct object_event event = { .type = GABION__S3__EVENT_TYPE__PUT,
                                        .path = path,
                                        .size = size };

    return delivery_send(step->delivery, &event);
}

/* ---------------------------------------------------------- delete markers */

static int send_marker(const struct step *step,
                       const char *path,
                       uint64_t version,
                       const Gabion__S3__Cause *cause)
{
    char version_id[OBJECT_VERSION_ID_SIZE];
    const struct object_event event = {
        .type = GABION__S3__EVENT_TYPE__DELETE_MARKER,
        .path = path,
        .version_id = version_id,
        .cause = cause,
    };

    object_format_version(version, version_id);
    return delivery_send(step->delivery, &event);
}

/* An OPEN_MARKER has its delete marker in `next_ino`. Without one, it stands
 * for a removal that has come first. */
static bool has_marker(const Gabion__S3__OpenChange *open)
{
    return open->next_ino != 0;
}

static struct remover *find_remover(const struct step *step)
{
    const uint64_t client = step->change->client;
    struct remover *remover =
        &step->delivery->removers[client % DELIVERY_REMOVERS];

    if (remover->client != client) {
        *remover = (struct remover){ .client = client };
    }
    return remover;
}

static int remember_removal(const struct step *step, const char *path)
{
    const Gabion__S3__OpenChange open = new_open(step, OPEN_MARKER, path);

    return step->delivery->open.size < REMEMBERED_SIZE_MAX
               ? open_changes_add(&step->delivery->open, &open)
               : 0;
}

/* A new delete marker takes effect when the file that it covers is removed. */
static int on_new_entry(struct step *step, const char *path)
{
    Gabion__S3__Annotation *annotation;
    const Gabion__S3__Object *record;
    struct open_change *removal;
    Gabion__S3__OpenChange open;
    struct fs_info info;
    int rc = delivery_find_key(step->delivery, path) != nullptr
                 ? describe_file(step, &info)
                 : -ENOENT;

    if (rc != 0 ||
        annotation_decode(&step->arena, info.annotation, &annotation) != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    record = annotation->object;
    if (record == nullptr || !record->is_delete_marker ||
        record->original_ino !=
            0) { /* a copy of an old marker deletes nothing */
        return 0;
    }
    if (record->cause == nullptr || record->cause->covered_ino == 0) {
        return send_marker(step, path, record->version, record->cause);
    }
    removal = find_open(step, OPEN_MARKER, path, record->cause->covered_ino);
    if (removal != nullptr && !has_marker(removal->stored)) {
        return end_open(
            step, removal,
            send_marker(step, path, record->version, record->cause));
    }
    open = new_open(step, OPEN_MARKER, path);
    open.ino = record->cause->covered_ino;
    open.next_ino = info.ino;
    open.version = record->version;
    open.cause = record->cause;
    return open_changes_add(&step->delivery->open, &open);
}

/* A deletion that fails removes its delete marker again, without an intent.
 * With one, the marker has had its effect, and the key's shard is late. */
static int on_history_entry(struct step *step, const char *entry_path)
{
    char key[S3_KEY_SIZE_MAX + 1];
    struct open_change *marker;
    uint64_t position;
    const char *path;
    int rc = 0;

    assert(step->change->kind == FEED_CREATE ||
           step->change->kind == FEED_DELETE);
    if (!history_name_parse_path(entry_path, strlen(entry_path), key,
                                 &position)) {
        return 0;
    }
    path = path_of_key(step, key);
    if (step->change->kind == FEED_CREATE) {
        find_remover(step)->n_unmarked = 0;
        return on_new_entry(step, path);
    }
    marker = find_open(step, OPEN_MARKER, path, 0);
    if (marker == nullptr || marker->stored->next_ino != step->change->ino) {
        return 0;
    }
    if (find_open(step, OPEN_INTENT, path, step->change->ino) != nullptr) {
        rc = send_marker(step, path, marker->stored->version,
                         marker->stored->cause);
    }
    return end_open(step, marker, rc);
}

/* Report that a file has left its key in a bucket with versions. The feed may
 * show that before the delete marker, if that is in another shard. */
static int send_marker_or_deletion(struct step *step,
                                   const struct bucket *bucket,
                                   const char *path,
                                   uint64_t ino)
{
    struct remover *remover = find_remover(step);
    struct history_cursor *history;

    if (remover->n_unmarked++ >= UNMARKED_MAX) {
        return announce_deletion(step->delivery, path);
    }
    history = history_open_key(&step->arena, step->store, bucket,
                               subscribers_key(path));
    for (unsigned i = 0; i < MARKER_SEARCH_MAX; i++) {
        const struct history_entry *entry;
        int rc = history_next(history, &entry);

        if (rc != 0) {
            return rc;
        }
        if (entry != nullptr && entry->covered_id == ino) {
            remover->n_unmarked = 0;
            return send_marker(step, path, entry->object.version, nullptr);
        }
    }
    return announce_deletion(step->delivery, path);
}

/* ----------------------------------------------------------------- intents */

/* Find out whether the version or folder of an intent exists. */
static int check_exists(struct step *step,
                        const struct bucket *bucket,
                        const struct object_event *event,
                        uint64_t ino,
                        bool *ret_exists)
{
    struct s3_request request = delivery_request(step->delivery, &step->arena);
    const struct object_name name = { .bucket = bucket,
                                      .key = subscribers_key(event->path),
                                      .version_id = event->version_id };
    struct object object;
    enum s3_error error = object_stat(&request, name, &object);

    /* Only the null version can have a successor with the same id. */
    *ret_exists = object.info.ino == ino || object.version != 0;
    return error == S3_SERVICE_UNAVAILABLE ? -EHOSTUNREACH : 0;
}

static int send_folder(struct step *step, const char *path, bool is_certain)
{
    struct object object;
    struct fs_info info;
    int rc = look_up(step, path, &info);

    if (rc == 0 && object_describe(&info, &object) == OBJECT_FOLDER) {
        return announce_object(step->delivery, path, &info);
    }
    return rc == 0 && is_certain ? send_vanished(step, path, 0) : rc;
}

static int send_intent(struct step *step,
                       const char *path,
                       const Gabion__S3__OpenChange *open,
                       bool is_certain)
{
    const struct bucket *bucket = delivery_find_key(step->delivery, path);
    char version_id[OBJECT_VERSION_ID_SIZE];
    const struct object_event event = {
        .type = GABION__S3__EVENT_TYPE__DELETE,
        .path = path,
        .version_id = key_is_folder(path) ? nullptr : version_id,
    };
    bool exists = false;
    int rc = 0;

    assert(open->kind == OPEN_INTENT);
    if (bucket == nullptr || open->cause == nullptr) {
        return 0;
    }
    if (open->cause->type == GABION__S3__EVENT_TYPE__PUT) {
        return send_folder(step, path, is_certain);
    }
    object_format_version(open->version, version_id);
    if (!is_certain) {
        rc = check_exists(step, bucket, &event, open->ino, &exists);
    }
    return rc != 0 || exists ? rc : delivery_send(step->delivery, &event);
}

static int on_intent(struct step *step, const char *intent_path)
{
    char key[S3_KEY_SIZE_MAX + 1];
    struct open_change *earlier;
    Gabion__S3__OpenChange open;
    Gabion__S3__Cause cause;
    struct intent intent;
    const char *path;
    int rc = 0;

    if (!intent_parse(intent_path, key, &intent)) {
        return 0;
    }
    path = path_of_key(step, key);
    earlier = find_open(step, OPEN_INTENT, path, intent.ino);
    if (earlier != nullptr) {
        rc = send_intent(step, path, earlier->stored,
                         step->change->kind == FEED_DELETE);
    }
    if (rc != 0 || step->change->kind != FEED_CREATE) {
        return end_open(step, earlier, rc);
    }
    gabion__s3__cause__init(&cause);
    cause.type = intent.is_put ? GABION__S3__EVENT_TYPE__PUT
                               : GABION__S3__EVENT_TYPE__DELETE;
    open = new_open(step, OPEN_INTENT, path);
    open.ino = intent.ino;
    open.next_ino = intent.next_ino;
    open.version = intent.version;
    open.cause = &cause;
    return open_changes_add(&step->delivery->open, &open);
}

/* Whether an older version returns to its key, because a newer one is removed.
 */
static bool is_uncovered(const struct step *step)
{
    const struct feed_event *change = step->change;
    const struct open_change *open =
        find_open(step, OPEN_INTENT, change->at.path, 0);

    return change->kind == FEED_CREATE && open != nullptr &&
           open->stored->next_ino == change->ino &&
           change->time_ns >= open->stored->time_ns;
}

/* ------------------------------------------------------------------- files */

static int on_written(struct step *step)
{
    return announce_when_closed(step->delivery, step->change->at.path,
                                step->change->ino);
}

/* The type of the event depends on the file's record. */
static int send_upload_or_link(struct step *step, const char *path)
{
    struct fs_info info;
    int rc = describe_file(step, &info);

    if (rc == -ENOENT) {
        return send_vanished(step, path, step->change->size);
    }
    return rc != 0 ? rc : announce_object(step->delivery, path, &info);
}

/* A file that is complete is so under each path that it has had. */
static int end_writes(const struct step *step, int rc)
{
    struct open_changes *set = &step->delivery->open;
    struct open_change *write;

    while (rc == 0 && (write = open_changes_find_write(
                           set, step->change->ino)) != nullptr) {
        open_changes_remove(set, write);
    }
    return rc;
}

static int on_complete(struct step *step)
{
    const struct feed_event *change = step->change;
    const char *path = change->at.path;
    const struct bucket *bucket = delivery_find_key(step->delivery, path);
    int rc;

    assert(S_ISREG(change->type) && change->kind != FEED_DELETE);
    if (bucket == nullptr || is_uncovered(step)) {
        return end_writes(step, 0);
    }
    if (change->is_published ||
        (change->kind == FEED_CREATE && !change->is_moved)) {
        rc = send_upload_or_link(step, path);
    } else { /* with an RPC for each file, a mount would outrun the reader */
        const struct object_event event = {
            .type = GABION__S3__EVENT_TYPE__PUT,
            .path = path,
            .size = change->size,
            .file = change->ino,
            .is_versioned = bucket_has_versions(bucket),
        };

        rc = delivery_send(step->delivery, &event);
    }
    rc = end_open(step, find_open(step, OPEN_WRITE, path, 0), rc);
    return end_writes(step, rc);
}

static int on_removed(struct step *step, const char *path, uint64_t ino)
{
    struct open_change *marker = find_open(step, OPEN_MARKER, path, ino);
    const struct bucket *bucket = delivery_find_key(step->delivery, path);
    int rc;

    if (bucket == nullptr) {
        return 0;
    }
    if (marker != nullptr && has_marker(marker->stored)) {
        rc = send_marker(step, path, marker->stored->version,
                         marker->stored->cause);
        rc = end_open(step, marker, rc);
    } else if (find_open(step, OPEN_INTENT, path, ino) != nullptr) {
        return 0;
    } else if (bucket_has_versions(bucket)) {
        rc = send_marker_or_deletion(step, bucket, path, ino);
        rc = rc != 0 ? rc : remember_removal(step, path);
    } else {
        rc = announce_deletion(step->delivery, path);
    }
    return end_open(step, find_open(step, OPEN_WRITE, path, ino), rc);
}

/* Whether the file that gets a new name is still being written. */
static bool is_unfinished(const struct step *step)
{
    const struct feed_event *change = step->change;

    return change->is_open ||
           (!change->is_published &&
            announce_awaits_close(step->delivery, change->ino));
}

static int on_moved(struct step *step)
{
    const struct feed_event *change = step->change;
    const bool is_open = is_unfinished(step);
    int rc = on_removed(step, change->from.path, change->ino);

    if (rc != 0) {
        return rc;
    }
    return is_open ? on_written(step) : on_complete(step);
}

static int on_file(struct step *step)
{
    const struct feed_event *change = step->change;

    switch (change->kind) {
    case FEED_CREATE:
        return change->is_complete && !is_unfinished(step) ? on_complete(step)
                                                           : on_written(step);
    case FEED_MODIFY:
        return on_written(step);
    case FEED_CLOSE_WRITE:
        return on_complete(step);
    case FEED_MOVE:
        return on_moved(step);
    case FEED_DELETE:
        return on_removed(step, change->at.path, change->ino);
    default:
        return 0;
    }
}

/* ------------------------------------------------------------- directories */

static bool is_bucket(const char *path)
{
    return path != nullptr && path[0] != '\0' && strchr(path, '/') == nullptr;
}

/* A renamed bucket keeps its rules, even if it has lost the new name by now. */
static int rename_rules(struct step *step,
                        const char *old_path,
                        const char *path)
{
    struct delivery *delivery = step->delivery;
    const struct bucket *old = delivery_find_bucket(delivery, old_path);
    const struct bucket *known = delivery_find_bucket(delivery, path);
    struct bucket renamed;
    int rc;

    assert(is_bucket(old_path) && is_bucket(path));
    if (old == nullptr || old->info.ino != step->change->ino ||
        (known != nullptr && known->info.ino == old->info.ino)) {
        return 0;
    }
    renamed = *old;
    renamed.name = path;
    rc = former_rules_store(step->store, delivery->courier->webhook->name,
                            &renamed);
    return rc != 0 ? rc : former_rules_load(&delivery->former);
}

/* Either path is NULL if it is outside the buckets. */
static int on_moved_directory(struct step *step,
                              const char *old_path,
                              const char *path)
{
    int rc = is_bucket(old_path) && is_bucket(path)
                 ? rename_rules(step, old_path, path)
                 : 0;

    assert(S_ISDIR(step->change->type) &&
           (old_path != nullptr || path != nullptr));
    return rc != 0 ? rc
                   : moved_tree_announce(step->delivery, step->change->ino,
                                         old_path, path);
}

/* If the path is that of a bucket, which `old_ino` has left, read it again. */
static int follow_bucket(struct step *step, const char *path, uint64_t old_ino)
{
    struct delivery *delivery = step->delivery;
    int rc;

    if (!is_bucket(path)) {
        return 0;
    }
    subscribers_forget(&delivery->subscribers, path, old_ino);
    rc = subscribers_load(&delivery->subscribers, path);
    if (rc == 0) {
        rc = former_rules_keep(step->store, delivery->courier->webhook->name,
                               path);
    }
    if (rc == 0 && old_ino != 0) {
        rc = former_rules_load(&delivery->former);
        former_rules_end(&delivery->former, path, old_ino);
    }
    return rc;
}

static int on_directory(struct step *step)
{
    const struct feed_event *change = step->change;
    const char *path = change->at.path;
    const char *old_path =
        change->kind == FEED_MOVE ? change->from.path : nullptr;
    int rc;

    if (change->kind == FEED_DELETE) {
        old_path = path;
        path = nullptr;
    }
    rc = follow_bucket(step, path, change->replaced);
    if (rc == 0 && (change->kind == FEED_MOVE || change->is_moved ||
                    (change->kind == FEED_CREATE && change->is_complete))) {
        rc = on_moved_directory(step, old_path, path);
    }
    return rc != 0 ? rc : follow_bucket(step, old_path, change->ino);
}

/* ------------------------------------------------------------ entry points */

static int on_change(struct step *step)
{
    const struct feed_event *change = step->change;
    const char *key = subscribers_key(change->at.path);
    int rc = 0;

    if (change->is_internal) {
        return change->kind == FEED_DELETE && S_ISREG(change->type)
                   ? moved_tree_note_vacancy(step->delivery)
                   : 0;
    }
    if (change->kind == FEED_CREATE || change->kind == FEED_MOVE) {
        moved_tree_end_vacancy(step->delivery);
    }
    if (text_starts_with(key, INTENT_KEY) && S_ISDIR(change->type) &&
        delivery_find_bucket(step->delivery, change->at.path) != nullptr) {
        return on_intent(step, key + strlen(INTENT_KEY));
    }
    if (text_starts_with(key, HISTORY_KEY) && S_ISREG(change->type) &&
        (change->kind == FEED_CREATE || change->kind == FEED_DELETE)) {
        return on_history_entry(step, key + strlen(HISTORY_KEY));
    }
    if (change->is_copy) { /* no object has changed */
        return follow_bucket(step, change->at.path, change->replaced);
    }
    if (change->replaced != 0 && S_ISDIR(change->replaced_type)) {
        rc = moved_tree_announce(step->delivery, change->replaced,
                                 change->at.path, nullptr);
    } else if (change->replaced != 0 && S_ISREG(change->replaced_type) &&
               !S_ISREG(change->type)) {
        rc = announce_deletion(step->delivery, change->at.path);
    }
    if (rc == 0 && S_ISDIR(change->type)) {
        return on_directory(step);
    }
    return rc == 0 && S_ISREG(change->type) ? on_file(step) : rc;
}

int translate_change(struct delivery *delivery)
{
    struct step step = { .delivery = delivery,
                         .store = delivery->courier->store,
                         .change = delivery->change };
    int rc;

    assert(delivery->change->kind != FEED_GAP);
    rc = on_change(&step);
    arena_close(&step.arena);
    return rc;
}

static int on_overdue(struct step *step, const Gabion__S3__OpenChange *open)
{
    const char *path =
        arena_copy(&step->arena, open->path.data, open->path.len);
    struct fs_info info;
    int rc;

    if (open->is_vacant) {
        delivery_note_gap(step->delivery,
                          "a command replaces too many files at once");
    }
    if (open->is_of_command ||
        (open->kind == OPEN_MARKER && !has_marker(open)) ||
        delivery_find_key(step->delivery, path) == nullptr) {
        return 0;
    }
    if (open->kind == OPEN_INTENT) {
        return send_intent(step, path, open, false);
    }
    rc = look_up(step, path, &info);
    if (rc != 0) {
        return rc;
    }
    if (open->kind == OPEN_WRITE) {
        return announce_object(step->delivery, path, &info);
    }
    return info.ino == 0 ? send_marker(step, path, open->version, open->cause)
                         : 0;
}

int translate_overdue(struct delivery *delivery, struct open_change *open)
{
    struct step step = { .delivery = delivery,
                         .store = delivery->courier->store };
    int rc = end_open(&step, open, on_overdue(&step, open->stored));

    assert(delivery->change == nullptr);
    delivery->is_dirty = true;
    arena_close(&step.arena);
    return rc;
}
