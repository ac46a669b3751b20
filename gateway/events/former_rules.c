/* The name of a copy is "INODE-TIME-BUCKET". The time only makes it unique,
 * and is 0 for a spare copy. */
#include "gateway/events/former_rules.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"

#include "gateway/bucket/dir_scan.h"
#include "gateway/events/event_rules.h"
#include "gateway/events/progress.h"
#include "gateway/store/key.h"

#define NAME_FORMAT "%016" PRIx64 "-%016" PRIx64 "-%s"
constexpr unsigned PREFIX_LENGTH = 34;
constexpr int COPY_MODE = 0755; /* its parent is private */

struct copy {
    struct subscriber rules; /* its arena has the next two as well */
    const char *entry_name;
    Gabion__S3__Progress *end;
    bool is_void; /* it applies to no further change, whatever its end */
};

/* `cursor` is NULL for a spare copy. */
static struct fs_properties describe_copy(struct arena *arena,
                                          const struct bucket *bucket,
                                          uint64_t generation,
                                          char *cursor)
{
    Gabion__S3__Annotation *annotation = annotation_new(arena);
    Gabion__S3__Progress *end = ARENA_NEW(arena, Gabion__S3__Progress, 1);

    gabion__s3__progress__init(end);
    end->cursor = cursor != nullptr ? cursor : end->cursor;
    end->generation = generation;
    annotation->progress = end;
    annotation->bucket = annotation_new_bucket(arena);
    annotation->bucket->acl = bucket->settings->acl;
    annotation->bucket->location = bucket->settings->location;
    annotation->bucket->versioning = bucket->settings->versioning;
    annotation->bucket->notification = bucket->settings->notification;
    return (struct fs_properties){
        .mode = COPY_MODE,
        .uid = bucket->info.uid,
        .gid = bucket->info.gid,
        .annotation = annotation_encode(arena, annotation),
    };
}

static struct fs_name name_copy(struct arena *arena,
                                const struct progress *progress,
                                const struct bucket *bucket,
                                int64_t time_ns)
{
    return (struct fs_name){
        progress->info.ino,
        arena_printf(arena, NAME_FORMAT, bucket->info.ino, (uint64_t)time_ns,
                     bucket->name),
    };
}

static int make_copy(struct arena *arena,
                     const struct store *store,
                     const struct bucket *bucket,
                     const struct progress *progress,
                     char *cursor)
{
    const struct fs_properties properties =
        describe_copy(arena, bucket, progress->stored->generation, cursor);
    const struct fs_name name = name_copy(
        arena, progress, bucket, cursor != nullptr ? clock_mono_ns() : 0);

    return fs_whole_mkdir(store->client, name, &properties, nullptr, nullptr);
}

/* Return the result of storing a copy, without the errors that are tolerated.
 * A name that is too long for a copy is no bucket for S3 either. */
static int conclude(int rc)
{
    return rc == -ENOENT || rc == -ENAMETOOLONG ? 0 : rc;
}

int former_rules_store(const struct store *store,
                       char *webhook,
                       const struct bucket *bucket)
{
    const struct webhook named = { .name = webhook }; /* it may be undefined */
    Gabion__S3__NotificationStart *now;
    struct arena arena = { 0 };
    struct progress progress;
    int rc = progress_load(&arena, store, webhook, &progress);

    if (rc == 0) {
        rc = progress.stored->cursor[0] != '\0'
                 ? progress_find_start(&arena, store, &named, &now)
                 : -ENOENT;
    }
    if (rc == 0) {
        rc = make_copy(&arena, store, bucket, &progress, now->cursor);
    }
    if (rc == 0) {
        rc = progress_note_rules(store, webhook, nullptr, false);
    }
    arena_close(&arena);
    return conclude(rc);
}

/* Get the number of a bucket's directory. Errors: -ENOENT */
static int find_bucket(const struct store *store,
                       const char *name,
                       uint64_t *ret_ino)
{
    struct fs_name entry = { .name = name };
    int rc = store_find_root(store, &entry.parent);

    if (rc == 0) {
        rc = fs_whole_find_directory(store->client, entry, ret_ino);
    }
    return rc == -ENOTDIR ? -ENOENT : rc;
}

static bool is_up_to_date(struct arena *arena,
                          struct fs_annotation spare,
                          const struct bucket *bucket)
{
    Gabion__S3__Annotation *old;
    struct fs_properties wanted;

    if (annotation_decode(arena, spare, &old) != 0 ||
        old->progress == nullptr) {
        return false;
    }
    wanted = describe_copy(arena, bucket, old->progress->generation, nullptr);
    return wanted.annotation.size == spare.size &&
           memcmp(wanted.annotation.data, spare.data, spare.size) == 0;
}

/* The copy is read before the rules, so older rules never replace newer ones.
 * Errors: FS_CONDITION_FAILED, -EEXIST another gateway has changed the copy */
static int try_keep(struct arena *arena,
                    const struct store *store,
                    const char *webhook,
                    struct bucket bucket)
{
    Gabion__S3__Annotation *annotation;
    struct fs_annotate change = { 0 };
    struct progress progress;
    struct fs_info spare;
    struct fs_name name;
    int rc = progress_load(arena, store, webhook, &progress);

    if (rc != 0) {
        return rc;
    }
    name = name_copy(arena, &progress, &bucket, 0);
    rc = fs_whole_lookup(store->client, name, &spare);
    annotation_adopt(arena, &spare);
    if (rc == 0 || rc == -ENOENT) {
        rc = fs_whole_stat(store->client, bucket.info.ino, &bucket.info);
        annotation_adopt(arena, &bucket.info);
    }
    if (rc != 0) {
        return rc;
    }
    if (annotation_decode(arena, bucket.info.annotation, &annotation) != 0 ||
        annotation->bucket == nullptr ||
        event_rules_find_start(annotation->bucket->notification, webhook) ==
            nullptr) {
        return spare.ino != 0 ? fs_whole_rmdir(store->client, name, &spare) : 0;
    }
    bucket.settings = annotation->bucket;
    if (spare.ino == 0) {
        return make_copy(arena, store, &bucket, &progress, nullptr);
    }
    if (is_up_to_date(arena, spare.annotation, &bucket)) {
        return 0;
    }
    change.expected = spare.annotation;
    change.properties =
        describe_copy(arena, &bucket, progress.stored->generation, nullptr);
    return fs_whole_annotate(store->client, spare.ino, &change);
}

int former_rules_keep(const struct store *store,
                      const char *webhook,
                      const char *bucket_name)
{
    int rc = FS_CONDITION_FAILED;

    for (unsigned i = 0;
         i < STORE_ATTEMPTS_MAX && (rc == FS_CONDITION_FAILED || rc == -EEXIST);
         i++) {
        struct bucket bucket = { .name = bucket_name };
        struct arena arena = { 0 };

        rc = find_bucket(store, bucket_name, &bucket.info.ino);
        if (rc == 0) {
            rc = try_keep(&arena, store, webhook, bucket);
        }
        arena_close(&arena);
    }
    return conclude(rc);
}

static struct copy *copy_of(struct hash_link *link)
{
    return HASH_ENTRY(link, struct copy, rules.link);
}

static void drop(struct former_rules *set, struct copy *copy)
{
    hash_table_remove(&set->table, &copy->rules.link);
    arena_close(&copy->rules.arena);
    free(copy);
}

void former_rules_close(struct former_rules *set)
{
    HASH_TABLE_FOR_EACH (link, &set->table) {
        drop(set, copy_of(link));
    }
    hash_table_close(&set->table);
}

/* Let a spare copy end now if its bucket is gone, and otherwise drop it. */
static int end_spare(struct former_rules *set, struct copy *copy)
{
    const struct bucket *bucket = &copy->rules.bucket;
    uint64_t ino = 0;
    int rc = find_bucket(set->store, bucket->name, &ino);

    assert(copy->end->cursor[0] == '\0');
    if (rc == 0 && ino == bucket->info.ino) {
        rc = former_rules_keep(set->store, set->webhook->name, bucket->name);
    } else if (rc == 0 || rc == -ENOENT) {
        Gabion__S3__NotificationStart *now;

        rc = progress_find_start(&copy->rules.arena, set->store, set->webhook,
                                 &now);
        if (rc == 0) {
            copy->end->cursor = now->cursor;
            return 0;
        }
    }
    drop(set, copy);
    return rc;
}

static int add(struct former_rules *set, const struct fs_list_entry *entry)
{
    const char *name = entry->name + PREFIX_LENGTH;
    uint64_t hash = hash_buffer(0, name, strlen(name));
    Gabion__S3__Annotation *annotation;
    struct subscriber *rules;
    struct copy *copy;

    HASH_TABLE_FOR_EACH_MATCH (link, &set->table, hash) {
        if (strcmp(copy_of(link)->entry_name, entry->name) == 0) {
            return 0;
        }
    }
    copy = calloc(1, sizeof *copy);
    if (copy == nullptr) {
        return -ENOMEM;
    }
    rules = &copy->rules;
    hash_table_insert(&set->table, &rules->link, hash);
    copy->entry_name = arena_strdup(&rules->arena, entry->name);
    copy->is_void =
        key_defect(name) != nullptr || !webhook_admits(set->webhook, name);
    rules->bucket.name = copy->entry_name + PREFIX_LENGTH;
    rules->bucket.info = entry->info;
    rules->bucket.info.ino = strtoull(entry->name, nullptr, 16);
    rules->bucket.info.annotation = (struct fs_annotation){ 0 };
    if (annotation_decode(&rules->arena, entry->info.annotation, &annotation) ==
            0 &&
        annotation->bucket != nullptr && annotation->progress != nullptr) {
        copy->end = annotation->progress;
        rules->bucket.settings = annotation->bucket;
        rules->start = event_rules_find_start(annotation->bucket->notification,
                                              set->webhook->name);
    }
    if (rules->start == nullptr) {
        drop(set, copy);
        return 0;
    }
    return copy->end->cursor[0] == '\0' ? end_spare(set, copy) : 0;
}

int former_rules_load(struct former_rules *set)
{
    struct dir_scan scan = { .client = set->store->client,
                             .directory = set->directory,
                             .describes_directories = true };
    const struct fs_list_entry *entry;
    int rc = 0;

    while (rc == 0 && (entry = dir_scan_next(&scan)) != nullptr) {
        rc = strlen(entry->name) > PREFIX_LENGTH ? add(set, entry) : 0;
    }
    return dir_scan_close(&scan, rc);
}

/* Of the rules that had not ended, the earliest were in force. */
const struct subscriber *former_rules_choose(const struct former_rules *set,
                                             const struct feed *feed,
                                             const struct feed_event *change,
                                             const char *path,
                                             const struct subscriber *present)
{
    const struct subscriber *best = present;
    uint64_t best_generation = UINT64_MAX;
    size_t length = strcspn(path, "/");

    HASH_TABLE_FOR_EACH_MATCH (link, &set->table,
                               hash_buffer(0, path, length)) {
        const struct copy *copy = copy_of(link);
        const struct bucket *bucket = &copy->rules.bucket;

        if (copy->is_void || strncmp(bucket->name, path, length) != 0 ||
            bucket->name[length] != '\0' ||
            feed_is_before(feed, change, copy->rules.start->cursor) ||
            !feed_is_before(feed, change, copy->end->cursor)) {
            continue;
        }
        if (copy->end->generation < best_generation) {
            best = &copy->rules;
            best_generation = copy->end->generation;
        }
    }
    return best;
}

void former_rules_end(struct former_rules *set, const char *name, uint64_t ino)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &set->table,
                               hash_buffer(0, name, strlen(name))) {
        struct copy *copy = copy_of(link);

        copy->is_void |= copy->rules.bucket.info.ino == ino;
    }
}

static bool has_ended(const struct copy *copy, const struct feed *feed)
{
    assert(copy->end->cursor[0] != '\0'); /* see end_spare() */
    return copy->is_void || feed_has_passed(feed, copy->end->cursor);
}

bool former_rules_has_ended(const struct former_rules *set,
                            const struct feed *feed)
{
    HASH_TABLE_FOR_EACH (link, &set->table) {
        if (has_ended(copy_of(link), feed)) {
            return true;
        }
    }
    return false;
}

void former_rules_prune(struct former_rules *set, const struct feed *feed)
{
    HASH_TABLE_FOR_EACH (link, &set->table) {
        struct copy *copy = copy_of(link);
        const struct fs_name name = { set->directory, copy->entry_name };
        int rc = has_ended(copy, feed)
                     ? fs_whole_rmdir(set->store->client, name, nullptr)
                     : -EBUSY;

        /* The bucket may have returned, and then needs its spare copy. */
        if ((rc == 0 || rc == -ENOENT) &&
            former_rules_keep(set->store, set->webhook->name,
                              copy->rules.bucket.name) == 0) {
            drop(set, copy);
        }
    }
}
