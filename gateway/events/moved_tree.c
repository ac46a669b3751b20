/* The move of a directory deletes and creates every key below it, but the feed
 * has only one record for that. The reader lists the tree, which may have
 * changed since, and corrects each page with the feed's later records. What
 * remains is the tree that the events so far have described. Neither a clock
 * nor the speed of the reader has any part in that.
 *
 * A name that a command has vacated is the exception. Its removal was no event,
 * so it is remembered until the command has filled it. */
#include "gateway/events/moved_tree.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/temporary_name.h"
#include "proto/wire.h"

#include "client/api/feed_later.h"
#include "gateway/events/announce.h"
#include "gateway/store/object.h"

/* No name contains a NUL, so a name with this suffix is its successor in the
 * order of a listing. */
#define LOWEST_NAME_BYTE "\1"

struct directory {
    SLIST_ENTRY(directory) link;
    uint64_t ino;
    char key[]; /* below the moved one; empty, or with a final slash */
};

struct scan {
    struct delivery *delivery; /* borrowed, like the paths */
    const char *old_path;
    const char *path;
    struct feed_later *later;        /* owned */
    SLIST_HEAD(, directory) pending; /* owned */
    struct directory *directory;     /* owned: the one that is being read */
    char from[NAME_MAX + 2];         /* the page has the names from this on */
    const char *last;                /* borrowed: and up to this; NULL: all */
};

/* --------------------------------------------------------------- vacancies */

int moved_tree_note_vacancy(struct delivery *delivery)
{
    const struct feed_event *change = delivery->change;
    Gabion__S3__OpenChange open = GABION__S3__OPEN_CHANGE__INIT;

    assert(change->kind == FEED_DELETE && change->is_internal);
    if (delivery_find_key(delivery, change->at.path) == nullptr) {
        return 0;
    }
    open.kind = OPEN_WRITE;
    open.path = wire_text(change->at.path);
    open.ino = change->ino;
    open.time_ns = change->time_ns;
    open.is_of_command = true;
    open.is_vacant = true;
    return open_changes_add(&delivery->open, &open);
}

void moved_tree_end_vacancy(struct delivery *delivery)
{
    struct open_changes *set = &delivery->open;

    open_changes_remove(set, open_changes_find_vacancy(
                                 set, wire_text(delivery->change->at.path)));
}

static int send_vacant(struct delivery *delivery, const char *old_path)
{
    struct open_changes *set = &delivery->open;
    struct open_change *next = TAILQ_FIRST(&set->by_age);
    const size_t size = strlen(old_path);
    struct arena arena = { 0 };
    int rc = 0;

    while (rc == 0 && set->n_vacant > 0 && next != nullptr) {
        struct open_change *open = next;
        const ProtobufCBinaryData path = open->stored->path;

        next = TAILQ_NEXT(open, by_age);
        if (open->stored->is_vacant && path.len > size &&
            path.data[size] == '/' && memcmp(path.data, old_path, size) == 0) {
            rc = announce_deletion(delivery,
                                   arena_copy(&arena, path.data, path.len));
            open_changes_remove(set, rc == 0 ? open : nullptr);
        }
    }
    arena_close(&arena);
    return rc;
}

/* ---------------------------------------------------------------- the scan */

/* Report the deletion of the old key and the creation of the new one, for a
 * name of the current directory, or with "" for the directory itself.
 *
 * `info` is NULL if the name has been removed or replaced since the move. Only
 * the deletion is reported then, because that later change has an event of its
 * own for the new key. */
static int send_key(const struct scan *scan,
                    const char *name,
                    const struct fs_info *info)
{
    struct delivery *delivery = scan->delivery;
    const char *key = scan->directory->key;
    struct arena arena = { 0 };
    int rc = delivery_check(delivery);

    if (rc == 0 && scan->old_path != nullptr) {
        rc = announce_deletion(
            delivery,
            arena_printf(&arena, "%s/%s%s", scan->old_path, key, name));
    }
    if (rc == 0 && scan->path != nullptr && info != nullptr) {
        const char *path =
            arena_printf(&arena, "%s/%s%s", scan->path, key, name);

        rc = announce_awaits_close(delivery, info->ino)
                 ? announce_when_closed(delivery, path, info->ino)
                 : announce_object(delivery, path, info);
    }
    arena_close(&arena);
    return rc;
}

/* Errors: -ENOMEM */
static int add_directory(struct scan *scan, uint64_t ino, const char *name)
{
    const char *parent = scan->directory != nullptr ? scan->directory->key : "";
    const size_t size = strlen(parent) + strlen(name) + 2;
    struct directory *added;

    if (size > S3_KEY_SIZE_MAX + 1) {
        return 0;
    }
    added = malloc(sizeof *added + size);
    if (added == nullptr) {
        return -ENOMEM;
    }
    added->ino = ino;
    (void)snprintf(added->key, size, "%s%s%s", parent, name,
                   name[0] != '\0' ? "/" : "");
    SLIST_INSERT_HEAD(&scan->pending, added, link);
    return 0;
}

static bool is_bucket(const char *path)
{
    return path != nullptr && strchr(path, '/') == nullptr;
}

static int visit_name(struct scan *scan,
                      const struct feed_former_name *entry,
                      const struct fs_info *info)
{
    if (temporary_name_is_in(entry->name) ||
        (is_bucket(scan->path) && scan->directory->key[0] == '\0' &&
         strcmp(entry->name, STORE_RESERVED_NAME) == 0)) {
        return 0;
    }
    if (S_ISDIR(entry->type)) {
        return add_directory(scan, entry->ino, entry->name);
    }
    return S_ISREG(entry->type) ? send_key(scan, entry->name, info) : 0;
}

/* A feed_former_name_cb. */
static int visit_former(void *context, const struct feed_former_name *former)
{
    struct scan *scan = context;

    return former->ino != 0 && strcmp(former->name, scan->from) >= 0 &&
                   (scan->last == nullptr ||
                    strcmp(former->name, scan->last) <= 0)
               ? visit_name(scan, former, nullptr)
               : 0;
}

static int visit_page(struct scan *scan, const struct fs_listing *page)
{
    const uint64_t directory = scan->directory->ino;
    int rc = feed_later_fetch(scan->later, directory);

    if (rc == -ERANGE && !scan->delivery->has_gap) {
        delivery_note_gap(scan->delivery,
                          "the feed lacks the changes of a moved directory");
    }
    rc = rc == -ERANGE ? 0 : rc;
    for (size_t i = 0; rc == 0 && i < page->n_entries; i++) {
        const struct fs_list_entry *entry = &page->entries[i];

        if (!feed_later_has_changed(scan->later, directory, entry->name)) {
            rc =
                visit_name(scan,
                           &(struct feed_former_name){
                               entry->name, entry->info.ino, entry->info.mode },
                           &entry->info);
        }
    }
    return rc != 0
               ? rc
               : feed_later_visit(scan->later, directory, visit_former, scan);
}

/* Whether a directory that is gone may have been a folder whose removal gives
 * no event. One that the change has replaced was not moved. */
static bool may_lose_folder(const struct scan *scan)
{
    return (scan->path == nullptr || is_bucket(scan->old_path)) &&
           scan->directory->ino != scan->delivery->change->replaced;
}

static int visit_folder(const struct scan *scan)
{
    struct object object;
    struct fs_info info;
    int rc = fs_whole_stat(scan->delivery->courier->store->client,
                           scan->directory->ino, &info);

    if (rc == 0 && object_describe(&info, &object) == OBJECT_FOLDER) {
        rc = send_key(scan, "", &info);
    } else if (rc == -ENOENT) {
        rc = may_lose_folder(scan) ? send_key(scan, "", nullptr) : 0;
    }
    fs_info_clear(&info);
    return rc;
}

static int visit_directory(struct scan *scan)
{
    const struct fs_list_query query = { .directory = scan->directory->ino,
                                         .from = scan->from,
                                         .limit = FS_LIST_LIMIT_MAX };
    bool is_end = false;
    int rc = visit_folder(scan);

    scan->from[0] = '\0';
    while (rc == 0 && !is_end) {
        struct fs_listing page;

        rc = fs_whole_list(scan->delivery->courier->store->client, &query,
                           &page);
        is_end = page.is_end || page.n_entries == 0;
        scan->last = is_end ? nullptr : page.entries[page.n_entries - 1].name;
        if (rc == 0 || rc == -ENOENT) {
            rc = visit_page(scan, &page);
        }
        if (!is_end) {
            (void)snprintf(scan->from, sizeof scan->from, "%s" LOWEST_NAME_BYTE,
                           scan->last);
        }
        fs_listing_clear(&page);
    }
    return rc;
}

static bool is_watched(const struct delivery *delivery, const char *path)
{
    return path != nullptr && delivery_find_bucket(delivery, path) != nullptr;
}

int moved_tree_announce(struct delivery *delivery,
                        uint64_t directory,
                        const char *old_path,
                        const char *path)
{
    struct scan scan = { .delivery = delivery,
                         .old_path = old_path,
                         .path = path };
    int rc;

    assert(delivery->change != nullptr);
    if (!is_watched(delivery, old_path) && !is_watched(delivery, path)) {
        return 0;
    }
    scan.later = feed_later_new(delivery->feed);
    rc = scan.later != nullptr ? add_directory(&scan, directory, "") : -ENOMEM;
    while ((scan.directory = SLIST_FIRST(&scan.pending)) != nullptr) {
        SLIST_REMOVE_HEAD(&scan.pending, link);
        rc = rc != 0 ? rc : delivery_check(delivery);
        rc = rc != 0 ? rc : visit_directory(&scan);
        free(scan.directory);
    }
    feed_later_free(scan.later);
    return rc != 0 || old_path == nullptr ? rc
                                          : send_vacant(delivery, old_path);
}
