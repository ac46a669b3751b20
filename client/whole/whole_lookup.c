/* Lookups by number, name and path, through the caches. */
#include <stdlib.h>
#include <string.h>

#include "proto/wire.h"

#include "client/name/inspect_cache.h"
#include "client/whole/whole_impl.h"

/* Maximum number of attempts of a lookup whose inode is removed before its own
 * shard is queried. */
constexpr unsigned LOOKUPS_MAX = 10;

struct cluster_map *fs_whole_map(struct client *client)
{
    return map_watch_newest(client->watch);
}

void fs_whole_refresh_map(struct client *client)
{
    map_watch_refresh(client->watch);
}

/* ------------------------------------------------------------ descriptions */

bool whole_is_partial(const Gabion__InodeInfo *info)
{
    return info->attr->data_version == 0;
}

static struct fs_retention decode_retention(const Gabion__Retention *from)
{
    if (from == nullptr) {
        return (struct fs_retention){ 0 };
    }
    return (struct fs_retention){
        .mode = (enum fs_retention_mode)from->mode,
        .hold = (enum fs_legal_hold)from->hold,
        .until_ms = from->until_ms,
        .anchor = from->anchor,
    };
}

struct fs_info whole_info(const struct client *client,
                          const Gabion__InodeInfo *from)
{
    const Gabion__Attr *attr = from->attr;

    return (struct fs_info){
        .ino = attr->ino,
        .content_version = S_ISDIR(attr->mode) ? 0 : from->content_version,
        .size = attr->size,
        .mtime_ns = attr->mtime_ns,
        .ctime_ns = attr->ctime_ns,
        .arrived_ns = attr->arrived_ns,
        .mode = attr->mode,
        .uid = attr->uid,
        .gid = attr->gid,
        .n_links = attr->nlink,
        .shard = meta_client_shard(client->meta, attr->ino),
        .policy = attr->policy,
        .retention = decode_retention(from->retention),
        .is_retained = attr->is_retained,
        .loose_pin = attr->loose_pin,
        .attr_version = attr->attr_version,
        .file_flags = attr->file_flags,
        .has_xattrs = attr->has_xattrs,
        .annotation = { from->annotation.data, from->annotation.len },
    };
}

void fs_info_clear(struct fs_info *info)
{
    free(wire_bytes(info->annotation.data, info->annotation.size).data);
    memset(info, 0, sizeof *info);
}

struct copy {
    const struct client *client;
    struct fs_info *to;
};

static int copy_info(void *context, const Gabion__InodeInfo *from)
{
    const struct copy *copy = context;
    uint8_t *annotation = nullptr;

    if (from->annotation.len > 0) {
        annotation = malloc(from->annotation.len);
        if (annotation == nullptr) {
            return -ENOMEM;
        }
        memcpy(annotation, from->annotation.data, from->annotation.len);
    }
    *copy->to = whole_info(copy->client, from);
    copy->to->annotation.data = annotation;
    return 0;
}

static int copy_attr(void *context, const Gabion__InodeInfo *from)
{
    Gabion__Attr *to = context;

    *to = attr_copy(from->attr);
    return 0;
}

/* ----------------------------------------------------------------- queries */

/* The directory that the name refers to; 0 if that is not cached. Removing a
 * directory counts as a change of that directory only, so that the other names
 * of its parent stay cached. */
static uint64_t cached_directory(struct client *client,
                                 uint64_t parent,
                                 const char *name)
{
    struct name_query query = { .parent = parent,
                                .name = name,
                                .began = inode_table_now(client->inodes) };

    return name_cache_find(client->names, &query) == 0 &&
                   S_ISDIR(query.target.type) &&
                   inode_is_untouched(client->inodes, query.target.ino,
                                      query.stamp)
               ? query.target.ino
               : 0;
}

static void cache_directory(struct client *client,
                            const Gabion__InodeQuery *query,
                            const Gabion__InodeInfo *info,
                            inode_stamp stamp)
{
    char name[NAME_LENGTH_MAX + 1] = "";

    if (query->name.len > 0 && info->is_parent_shared) {
        const struct name_query found = { .parent = query->ino,
                                          .name = name,
                                          .target = { info->attr->ino,
                                                      S_IFDIR },
                                          .stamp = stamp,
                                          .is_shared = true };

        memcpy(name, query->name.data, query->name.len);
        name_cache_learn(client->names, &found);
    }
    if (info->attr->is_shared && !whole_is_partial(info) &&
        info->attr->nlink > 0) {
        name_cache_put_blob(client->names, NAME_BLOB_ANNOTATION, info, stamp);
    }
}

/* One query, whose result may be partial. */
static int inspect_once(struct client *client,
                        Gabion__InodeQuery query,
                        Gabion__InodeInfo **ret_info)
{
    inode_stamp stamp = inode_table_now(client->inodes);
    int rc = inspect_queue_run(&client->inspections, &query, ret_info);

    if (rc == 0 && S_ISDIR((*ret_info)->attr->mode)) {
        cache_directory(client, &query, *ret_info, stamp);
    } else if (rc == 0 && query.wants_lease) {
        inspect_cache_put(client->inspected, &query, *ret_info, stamp);
    }
    return rc;
}

int whole_inspect(struct client *client,
                  const Gabion__InodeQuery *query,
                  Gabion__InodeInfo **ret_info)
{
    int rc = leases_flush(client->leases);

    if (rc != 0) {
        return rc;
    }
    for (unsigned i = 0; i < LOOKUPS_MAX; i++) {
        Gabion__InodeQuery by_number = *query;

        rc = inspect_once(client, *query, ret_info);
        if (rc != 0 || !whole_is_partial(*ret_info)) {
            return rc;
        }
        by_number.ino = (*ret_info)->attr->ino;
        by_number.name.len = 0;
        by_number.wants_lease = false;
        gabion__inode_info__free_unpacked(*ret_info, nullptr);
        rc = inspect_once(client, by_number, ret_info);
        if (rc != -ENOENT) {
            return rc;
        }
    }
    return -EIO;
}

int whole_inspect_cached(struct client *client,
                         const Gabion__InodeQuery *query,
                         Gabion__InodeInfo **ret_info)
{
    Gabion__InodeQuery sent = *query;

    *ret_info = client->inspected != nullptr && query->name.len > 0
                    ? inspect_cache_find(client->inspected, &sent)
                    : nullptr;
    return *ret_info != nullptr ? 0 : whole_inspect(client, &sent, ret_info);
}

/* Call `use` with the inode `ino` or, unless `name` is NULL, with the inode of
 * that name in the directory `ino`. */
static int use_inode(struct client *client,
                     uint64_t ino,
                     const char *name,
                     int (*use)(void *context, const Gabion__InodeInfo *info),
                     void *context)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    uint64_t cached =
        name != nullptr ? cached_directory(client, ino, name) : ino;
    Gabion__InodeInfo *info;
    int rc = name_cache_use_blob(client->names, NAME_BLOB_ANNOTATION, cached,
                                 use, context);

    if (rc != -ENODATA) {
        return rc;
    }
    query.ino = cached != 0 ? cached : ino;
    query.name = wire_text(cached != 0 || name == nullptr ? "" : name);
    rc = whole_inspect_cached(client, &query, &info);
    if (rc != 0) {
        return rc;
    }

    /* A file that has just been replaced is still a valid result for a name. */
    rc =
        info->attr->nlink > 0 || (name != nullptr && !S_ISDIR(info->attr->mode))
            ? use(context, info)
            : -ENOENT;
    gabion__inode_info__free_unpacked(info, nullptr);
    return rc;
}

int whole_directory_attr(struct client *client,
                         uint64_t ino,
                         Gabion__Attr *ret_attr)
{
    int rc = use_inode(client, ino, nullptr, copy_attr, ret_attr);

    return rc == 0 && !S_ISDIR(ret_attr->mode) ? -ENOTDIR : rc;
}

int fs_whole_stat(struct client *client, uint64_t ino, struct fs_info *ret_info)
{
    struct copy copy = { client, ret_info };

    memset(ret_info, 0, sizeof *ret_info);
    return use_inode(client, ino, nullptr, copy_info, &copy);
}

int fs_whole_lookup(struct client *client,
                    struct fs_name name,
                    struct fs_info *ret_info)
{
    struct copy copy = { client, ret_info };
    int rc = fs_check_name(name.name);

    memset(ret_info, 0, sizeof *ret_info);
    return rc != 0
               ? rc
               : use_inode(client, name.parent, name.name, copy_info, &copy);
}

int fs_whole_find_directory(struct client *client,
                            struct fs_name name,
                            uint64_t *ret_ino)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeInfo *info = nullptr;
    int rc = fs_check_name(name.name);

    *ret_ino = rc == 0 ? cached_directory(client, name.parent, name.name) : 0;
    if (rc != 0 || *ret_ino != 0) {
        return rc;
    }
    query.ino = name.parent;
    query.name = wire_text(name.name);
    rc = leases_flush(client->leases);
    if (rc == 0) {
        rc = inspect_once(client, query, &info);
    }
    if (rc == 0) {
        *ret_ino = info->attr->ino;
        rc = S_ISDIR(info->attr->mode) ? 0 : -ENOTDIR;
    }
    gabion__inode_info__free_unpacked(info, nullptr);
    return rc;
}

/* ------------------------------------------------------------------- paths */

/* Replace `*ino` with its subdirectory `name`. */
static int descend(struct client *client, uint64_t *ino, const char *name)
{
    Gabion__Attr attr = { .ino = cached_directory(client, *ino, name),
                          .mode = S_IFDIR };
    int rc =
        attr.ino != 0 ? 0 : use_inode(client, *ino, name, copy_attr, &attr);

    if (rc != 0 || !S_ISDIR(attr.mode)) {
        return rc != 0 ? rc : -ENOTDIR;
    }
    *ino = attr.ino;
    return 0;
}

int fs_whole_walk(struct client *client,
                  uint64_t start,
                  const char *path,
                  size_t length,
                  uint64_t *ret_ino)
{
    int rc = 0;

    *ret_ino = start;
    for (size_t done = 0; rc == 0 && length > 0 && done <= length;) {
        const char *slash = memchr(path + done, '/', length - done);
        size_t size =
            (slash != nullptr ? (size_t)(slash - path) : length) - done;
        char name[NAME_LENGTH_MAX + 1] = "";

        if (size > NAME_LENGTH_MAX) {
            return -ENAMETOOLONG;
        }
        memcpy(name, path + done, size);
        rc = strlen(name) == size ? fs_check_name(name) : -EINVAL;
        if (rc == 0) {
            rc = descend(client, ret_ino, name);
        }
        done += size + 1;
    }
    return rc;
}
