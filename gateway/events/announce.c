#include "gateway/events/announce.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/temporary_name.h"
#include "common/clock.h"
#include "proto/wire.h"

#include "gateway/access/admission.h"
#include "gateway/bucket/key_walk.h"
#include "gateway/http/text.h"
#include "gateway/protocol/date.h"
#include "gateway/store/key.h"
#include "gateway/store/object.h"

/* A change may be committed this long after its ctime. */
constexpr int64_t COMMIT_DELAY_NS = 300 * NS_PER_S;
constexpr int64_t CLOCK_ERROR_NS = CLOCK_WRONG_MS * (NS_PER_S / MS_PER_S);

/* The scan of a bucket after a gap. */
struct scan {
    struct delivery *delivery; /* borrowed, like the name */
    uint64_t directory;
    const char *bucket;
    int64_t since_ns; /* older objects are skipped, except below `arrived` */
    char arrived[KEY_WALK_SIZE_MAX + 1]; /* a directory's key, or "" */
};

/* A record describes the request only while the file is that very upload. */
static void set_cause(struct object_event *event,
                      const struct object *object,
                      const Gabion__S3__Object *record)
{
    if (record == nullptr || !object->claim.is_intact ||
        record->original_ino != 0 ||
        record->key_hash != key_hash(subscribers_key(event->path))) {
        return;
    }
    if (record->cause != nullptr &&
        record->cause->type < GABION__S3__EVENT_TYPE__DELETE) {
        event->cause = record->cause;
        event->type = record->cause->type;
    } else if (record->content->n_parts > 0) {
        event->type = GABION__S3__EVENT_TYPE__COMPLETE_UPLOAD;
    }
}

int announce_object(struct delivery *delivery,
                    const char *path,
                    const struct fs_info *info)
{
    const struct bucket *bucket = delivery_find_key(delivery, path);
    struct object_event event = { .type = GABION__S3__EVENT_TYPE__PUT,
                                  .path = path };
    Gabion__S3__Annotation *annotation;
    struct admission_view view;
    struct arena arena = { 0 };
    struct object object;
    int rc;

    if (bucket == nullptr ||
        object_describe(info, &object) !=
            (key_is_folder(path) ? OBJECT_FOLDER : OBJECT_FILE)) {
        return 0;
    }
    object_identify(&object, subscribers_key(path), object_place_in(bucket));
    view = admission_view_of_owner(delivery->courier->store->client, bucket);
    rc = admission_screen(&view, subscribers_key(path), &object);
    if (rc < 0) {
        return rc;
    }
    event.size = object.size;
    event.etag = object.etag;
    event.version_id = object.version != 0 ? object.version_id : nullptr;
    if (annotation_decode(&arena, info->annotation, &annotation) == 0) {
        set_cause(&event, &object, annotation->object);
    }
    rc = delivery_send(delivery, &event);
    arena_close(&arena);
    return rc;
}

int announce_when_closed(struct delivery *delivery,
                         const char *path,
                         uint64_t ino)
{
    Gabion__S3__OpenChange open = GABION__S3__OPEN_CHANGE__INIT;

    assert(delivery->change != nullptr);
    open.kind = OPEN_WRITE;
    open.path = wire_text(path);
    open.ino = ino;
    open.time_ns = delivery->change->time_ns;
    open.is_of_command =
        delivery->change->is_of_command && delivery->change->ino == ino;
    return delivery_find_key(delivery, path) != nullptr
               ? open_changes_add(&delivery->open, &open)
               : 0;
}

int announce_deletion(struct delivery *delivery, const char *path)
{
    const struct object_event event = { .type = GABION__S3__EVENT_TYPE__DELETE,
                                        .path = path };

    return delivery_send(delivery, &event);
}

bool announce_awaits_close(const struct delivery *delivery, uint64_t ino)
{
    return feed_is_open(delivery->feed, ino) ||
           open_changes_find_write(&delivery->open, ino) != nullptr;
}

static int visit(struct scan *scan, const char *key, const struct fs_info *info)
{
    struct arena arena = { 0 };
    struct object object;
    enum object_kind kind = object_describe(info, &object);
    bool has_arrived =
        scan->arrived[0] != '\0' && text_starts_with(key, scan->arrived);
    int rc = delivery_check(scan->delivery);

    if (!has_arrived && S_ISDIR(info->mode) &&
        info->arrived_ns >= scan->since_ns) {
        (void)snprintf(scan->arrived, sizeof scan->arrived, "%s", key);
    }
    if ((kind != OBJECT_FILE && kind != OBJECT_FOLDER) ||
        temporary_name_is_in(key) ||
        (!has_arrived && info->ctime_ns < scan->since_ns)) {
        return rc;
    }
    if (rc == 0) {
        rc = announce_object(scan->delivery,
                             arena_printf(&arena, "%s/%s", scan->bucket, key),
                             info);
    }
    arena_close(&arena);
    return rc;
}

static int visit_directory(struct scan *scan, const char *key, uint64_t ino)
{
    struct fs_info info;
    int rc = fs_whole_stat(scan->delivery->courier->store->client, ino, &info);

    if (rc == 0) {
        rc = visit(scan, key, &info);
    }
    fs_info_clear(&info);
    return rc == -ENOENT ? 0 : rc;
}

static int run_scan(struct scan *scan)
{
    const struct key_walk_config config = {
        .client = scan->delivery->courier->store->client,
        .root = scan->directory,
        .prefix = "",
        .hidden = STORE_RESERVED_NAME,
        .n_wanted = FS_LIST_LIMIT_MAX,
    };
    struct key_walk *walk = nullptr;
    struct key_entry entry;
    int rc = visit_directory(scan, "", scan->directory);

    if (rc == 0) {
        rc = key_walk_new(&config, &walk);
    }
    while (rc == 0 && (rc = key_walk_next(walk, &entry)) == 0 &&
           entry.key != nullptr) {
        rc = S_ISDIR(entry.info->mode)
                 ? visit_directory(scan, entry.key, entry.info->ino)
                 : visit(scan, entry.key, entry.info);
    }
    key_walk_free(walk);
    return rc == -ENOENT ? 0 : rc;
}

static int scan_bucket(struct delivery *delivery, const char *name)
{
    const struct subscriber *found =
        subscribers_find(&delivery->subscribers, name);
    struct scan scan = { .delivery = delivery, .bucket = name };

    if (found == nullptr || delivery_find_bucket(delivery, name) == nullptr) {
        return 0;
    }
    scan.directory = found->bucket.info.ino;
    scan.since_ns = MAX(delivery->complete_ns - COMMIT_DELAY_NS,
                        found->start->time_ns - CLOCK_ERROR_NS);
    return run_scan(&scan);
}

int announce_changed(struct delivery *delivery)
{
    struct subscribers *set = &delivery->subscribers;
    struct arena arena = { 0 };
    const char **names; /* the set may change during a scan */
    size_t n = 0;
    int rc;

    subscribers_close(set);
    rc = delivery_load_rules(delivery);
    names = ARENA_NEW(&arena, const char *, set->table.n_entries);
    HASH_TABLE_FOR_EACH (link, &set->table) {
        names[n++] = arena_strdup(
            &arena, HASH_ENTRY(link, struct subscriber, link)->bucket.name);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = scan_bucket(delivery, names[i]);
    }
    arena_close(&arena);
    return rc;
}
