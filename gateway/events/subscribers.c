#include "gateway/events/subscribers.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/bucket/dir_scan.h"
#include "gateway/events/event_rules.h"
#include "gateway/store/key.h"

static void drop(struct subscribers *set, struct subscriber *subscriber)
{
    hash_table_remove(&set->table, &subscriber->link);
    arena_close(&subscriber->arena);
    free(subscriber);
}

void subscribers_close(struct subscribers *set)
{
    HASH_TABLE_FOR_EACH (link, &set->table) {
        drop(set, HASH_ENTRY(link, struct subscriber, link));
    }
    hash_table_close(&set->table);
}

struct subscriber *subscribers_find(const struct subscribers *set,
                                    const char *path)
{
    size_t length = strcspn(path, "/");

    HASH_TABLE_FOR_EACH_MATCH (link, &set->table,
                               hash_buffer(0, path, length)) {
        struct subscriber *found = HASH_ENTRY(link, struct subscriber, link);

        if (strncmp(found->bucket.name, path, length) == 0 &&
            found->bucket.name[length] == '\0') {
            assert(found->start != nullptr);
            return found;
        }
    }
    return nullptr;
}

void subscribers_forget(struct subscribers *set, const char *name, uint64_t ino)
{
    struct subscriber *subscriber = subscribers_find(set, name);

    if (subscriber != nullptr && subscriber->bucket.info.ino == ino) {
        drop(set, subscriber);
    }
}

/* Take the settings of a directory, unless its name still has a predecessor. */
static int update(struct subscribers *set,
                  const char *name,
                  const struct fs_info *info)
{
    Gabion__S3__Annotation *annotation;
    struct subscriber *fresh;

    subscribers_forget(set, name, info->ino);
    if (!S_ISDIR(info->mode) || key_defect(name) != nullptr ||
        !webhook_admits(set->webhook, name) ||
        subscribers_find(set, name) != nullptr) {
        return 0;
    }
    fresh = calloc(1, sizeof *fresh);
    if (fresh == nullptr) {
        return -ENOMEM;
    }
    hash_table_insert(&set->table, &fresh->link,
                      hash_buffer(0, name, strlen(name)));
    fresh->bucket.name = arena_strdup(&fresh->arena, name);
    fresh->bucket.info = *info;
    fresh->bucket.info.annotation = (struct fs_annotation){ 0 };
    if (annotation_decode(&fresh->arena, info->annotation, &annotation) == 0 &&
        annotation->bucket != nullptr) {
        fresh->bucket.settings = annotation->bucket;
        fresh->start = event_rules_find_start(annotation->bucket->notification,
                                              set->webhook->name);
    }
    if (fresh->start == nullptr) {
        drop(set, fresh);
    }
    return 0;
}

int subscribers_load(struct subscribers *set, const char *name)
{
    struct fs_name entry = { .name = name };
    struct fs_info info = { 0 };
    int rc = store_find_root(set->store, &entry.parent);

    if (rc == 0) {
        rc = fs_whole_lookup(set->store->client, entry, &info);
    }
    if (rc == 0) {
        rc = update(set, name, &info);
    }
    fs_info_clear(&info);
    return rc == -ENOENT ? 0 : rc;
}

int subscribers_load_all(struct subscribers *set)
{
    struct dir_scan scan = { .client = set->store->client,
                             .describes_directories = true };
    const struct fs_list_entry *entry;
    int rc = store_find_root(set->store, &scan.directory);

    while (rc == 0 && (entry = dir_scan_next(&scan)) != nullptr) {
        rc = update(set, entry->name, &entry->info);
    }
    rc = dir_scan_close(&scan, rc);
    return rc == -ENOENT ? 0 : rc;
}

const char *subscribers_key(const char *path)
{
    const char *slash = strchr(path, '/');

    return slash != nullptr ? slash + 1 : "";
}
