#include "client/version/version_search.h"

#include <assert.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "proto/wire.h"

#include "client/version/entry_walk.h"
#include "client/version/version_seal.h"
#include "client/whole/whole_impl.h"

struct search {
    struct client *client; /* borrowed */
    enum version_fate fate;
    uint64_t ino; /* of the file with hard links, or 0 */
};

static int visit_all(struct client *client,
                     uint64_t directory,
                     entry_walk_cb *visit,
                     void *context)
{
    const struct fs_list_query query = { .directory = directory,
                                         .annotation_max = 1 };
    int rc = entry_walk(client, query, visit, context);

    return rc == -ENOENT ? 0 : rc;
}

static int keep(const struct search *search, const struct version_key *key)
{
    struct fs_mutex *mutex;
    int rc =
        version_copy(search->client, key, search->ino, search->fate, &mutex);

    fs_whole_unlock(mutex);
    return rc;
}

/* ------------------------------------------------------------------- trees */

/* One directory. Keys have a limited length, which bounds the depth. */
struct level {
    const struct search *search;   /* borrowed */
    const struct version_key *key; /* borrowed */
    struct fs_info directory;      /* owned */
    struct version_key child;
};

static int keep_tree(const struct search *search,
                     const struct version_key *key);

static int keep_child(void *context, const struct fs_list_entry *entry)
{
    struct level *level = context;
    const struct fs_info *info = &entry->info;
    bool needs_record = level->search->fate == VERSION_MOVED ||
                        level->key->place == VERSION_UNSEEN;

    level->child = *level->key;
    if (version_key_descend(&level->child, &level->directory, entry->name) !=
        0) {
        return 0;
    }
    if (S_ISDIR(info->mode)) {
        return keep_tree(level->search, &level->child);
    }
    return S_ISREG(info->mode) && (info->annotation.size > 0 || !needs_record)
               ? keep(level->search, &level->child)
               : 0;
}

/* The shard refuses to move a pinned directory. */
static int keep_tree(const struct search *search, const struct version_key *key)
{
    struct level *level = malloc(sizeof *level);
    int rc;

    if (level == nullptr) {
        return -ENOMEM;
    }
    *level = (struct level){ .search = search, .key = key };
    rc = fs_whole_lookup(search->client, key->name, &level->directory);
    if (rc == 0 && S_ISDIR(level->directory.mode) &&
        !level->directory.is_retained) {
        rc = visit_all(search->client, level->directory.ino, keep_child, level);
        if (rc == 0 && version_seal_is_needed(&level->directory)) {
            rc = version_seal(search->client, key, &level->directory);
        }
    }
    fs_info_clear(&level->directory);
    free(level);
    return rc == -ENOENT ? 0 : rc;
}

int version_search_tree(struct client *client,
                        const struct version_key *key,
                        enum version_fate fate)
{
    return keep_tree(&(struct search){ client, fate, 0 }, key);
}

/* -------------------------------------------------------------- hard links */

struct links {
    struct search search;
    const Gabion__InodeInfo *info; /* borrowed */
    struct fs_name except;
    uint64_t parent; /* of the names that are being kept */
};

/* Whether the shard has reported this name in full. */
static bool is_listed(const Gabion__InodeInfo *info, struct fs_name name)
{
    for (size_t i = 0; i < info->n_link; i++) {
        if (info->link[i]->parent == name.parent &&
            wire_is_text(&info->link[i]->name, name.name)) {
            return true;
        }
    }
    return false;
}

static int keep_link(const struct links *links, const char *text)
{
    const struct fs_name name = { links->parent, text };
    struct version_key key;
    int rc = name.parent == links->except.parent &&
                     strcmp(name.name, links->except.name) == 0
                 ? -ESRCH
                 : version_key_find(links->search.client, name, &key);

    if (rc != 0 || key.place == VERSION_INDEX) {
        return rc == -ESRCH ? 0 : rc;
    }
    return keep(&links->search, &key);
}

static int keep_if_unlisted(void *context, const struct fs_list_entry *entry)
{
    const struct links *links = context;
    const struct fs_name name = { links->parent, entry->name };

    return entry->info.ino == links->search.ino && !is_listed(links->info, name)
               ? keep_link(links, entry->name)
               : 0;
}

/* The shard knows only the directory of a file's first name. */
static int keep_unlisted(struct links *links)
{
    struct client *client = links->search.client;
    char name[HISTORY_NAME_SIZE];
    struct version_key key;
    int rc;

    if (links->parent == links->except.parent &&
        !is_listed(links->info, links->except)) {
        return 0;
    }
    /* This name has a place both among keys and in the history. */
    history_name_code("k", 1, name);
    rc =
        version_key_find(client, (struct fs_name){ links->parent, name }, &key);
    if (rc != 0 ||
        (key.place == VERSION_UNSEEN && links->info->annotation.len == 0)) {
        return rc == -ESRCH ? 0 : rc;
    }
    return visit_all(client, links->parent, keep_if_unlisted, links);
}

/* Only an S3 user can enable versioning. */
static bool has_s3_users(struct client *client)
{
    struct cluster_map *map = fs_whole_map(client);
    bool has = false;

    for (size_t i = 0; !has && i < map->n_clients; i++) {
        has = map->clients[i].s3.access_key[0] != '\0';
    }
    cluster_map_unref(map);
    return has;
}

int version_search_links(struct client *client,
                         uint64_t ino,
                         struct fs_name except,
                         enum version_fate fate)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    struct links links = { .search = { client, fate, ino }, .except = except };
    Gabion__InodeInfo *info = nullptr;
    int rc;

    if (!version_key_is_possible(client, ino) && !has_s3_users(client)) {
        return 0;
    }
    query.ino = ino;
    query.wants_names = true;
    rc = whole_inspect(client, &query, &info);
    links.info = info;
    for (size_t i = 0; rc == 0 && i < info->n_link; i++) {
        const ProtobufCBinaryData bytes = info->link[i]->name;
        char name[NAME_MAX + 1] = "";

        assert(bytes.len < sizeof name); /* the reply has been validated */
        links.parent = info->link[i]->parent;
        if (bytes.len > 0) {
            memcpy(name, bytes.data, bytes.len);
        }
        rc = bytes.len > 0 ? keep_link(&links, name) : keep_unlisted(&links);
    }
    gabion__inode_info__free_unpacked(info, nullptr);
    return rc == -ENOENT ? 0 : rc;
}
