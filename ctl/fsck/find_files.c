#include "ctl/fsck/find_files.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/routes.h"
#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_client.h"
#include "cluster/validate/validate.h"
#include "common/array.h"
#include "common/sorted.h"

#include "client/bulk/light_client.h"

/* The most ancestors that are followed, in case they form a cycle. */
constexpr unsigned DEPTH_MAX = 4096;

/* A shard is skipped after this many consecutive timeouts, which take seconds
 * each. One is not enough, because a single locked directory can cause it. */
constexpr unsigned TIMEOUTS_MAX = 3;

/* Entries of a directory per request. */
constexpr unsigned ENTRIES = 4096;

/* The most snapshots whose files are named. Each takes a scan of all names. */
constexpr unsigned SEARCHES_MAX = 16;

/* An extent on a damaged object, and the snapshots that have it. */
struct kept_extent {
    struct object_extent extent;
    const struct damaged_object *object; /* borrowed */
    uint64_t first, last;
};

/* The cached path of a directory. */
struct known_dir {
    uint64_t ino;
    char *path; /* owned; of the root "" */
};

struct finder {
    struct light_client light;       /* has the connections and the map */
    struct damaged_files *files;     /* borrowed */
    unsigned n_timeouts[SHARDS_MAX]; /* consecutive timeouts */
    struct errmsg why;               /* the latest error */
    int rc;                          /* the first failure */
    struct errmsg *msg;              /* borrowed: describes `rc` */
    struct known_dir *dirs;          /* owned */
    size_t n_dirs;
    bool in_history;          /* old extents are being searched */
    uint64_t snapshot;        /* whose names are being searched; 0: none */
    struct kept_extent *kept; /* owned */
    size_t n_kept;
};

/* Record the first failure. The search continues in the other shards. */
static void record_error(struct finder *finder, int rc)
{
    if (rc != 0 && finder->rc == 0) {
        finder->rc = rc;
        errmsg_set(finder->msg, "%s",
                   rc == -ENOMEM ? err_text(rc) : finder->why.text);
    }
}

/* Describe a malformed reply. */
static int reject_reply(struct finder *finder,
                        uint32_t shard,
                        const struct errmsg *why)
{
    errmsg_set(&finder->why, "shard %" PRIu32 ": invalid reply: %s", shard,
               why->text);
    return -EPROTO;
}

/* Like to_shard(), but skips shards that keep timing out. */
static int send_unless_down(struct stub_route route,
                            const struct rpc_method *method,
                            ProtobufCMessage *request,
                            ProtobufCMessage **ret_reply)
{
    struct finder *finder = route.context;
    uint32_t shard = (uint32_t)route.target;
    struct stub_route leader =
        TO_SHARD(finder->light.rpc, finder->light.map, shard, &finder->why);
    unsigned *n_timeouts;
    int rc = -EHOSTUNREACH;

    if (shard >= finder->light.map->n_shards) {
        errmsg_set(&finder->why,
                   "an object id refers to nonexistent shard %" PRIu32, shard);
        return -EPROTO;
    }
    n_timeouts = &finder->n_timeouts[shard];
    if (*n_timeouts < TIMEOUTS_MAX) {
        rc = leader.send(leader, method, request, ret_reply);
        *n_timeouts = rc == -EHOSTUNREACH ? *n_timeouts + 1 : 0;
    }
    return rc;
}

static struct stub_route route_of(struct finder *finder, uint32_t shard)
{
    return (struct stub_route){ send_unless_down, finder, shard };
}

/* ----------------------------------------------------------------- extents */

static int note_kept(struct finder *finder, const struct kept_extent *kept)
{
    bool is_serious = false;

    for (size_t i = 0; i < kept->object->n_damages; i++) {
        is_serious =
            is_serious || kept->object->damages[i].state > DATA_DEGRADED;
    }
    if (!is_serious || kept->last == 0) {
        return 0;
    }
    if (ARRAY_GROW(&finder->kept, finder->n_kept) != 0) {
        return -ENOMEM;
    }
    finder->kept[finder->n_kept++] = *kept;
    return 0;
}

static int take_extents(struct finder *finder,
                        const struct damaged_object *objects,
                        const Gabion__FindExtentsReply *reply)
{
    int rc = 0;

    for (size_t i = 0; i < reply->n_extent && rc == 0; i++) {
        const Gabion__FoundExtent *found = reply->extent[i];
        const struct damaged_object *object = &objects[found->object];
        struct object_extent extent = { found->ino, found->offset,
                                        found->length, found->object_offset };

        rc = note_kept(finder, &(struct kept_extent){ extent, object,
                                                      found->first_snapshot,
                                                      found->last_snapshot });
        if (rc == 0 && !finder->in_history) {
            rc = damaged_files_add(finder->files, &extent, object->damages,
                                   object->n_damages);
        }
    }
    return rc;
}

/* Find one shard's extents on up to FIND_MAX objects. */
static int find_extents(struct finder *finder,
                        uint32_t shard,
                        const struct damaged_object *objects,
                        size_t n)
{
    uint8_t ids[FIND_MAX][OBJECT_ID_SIZE];
    ProtobufCBinaryData pointers[FIND_MAX];
    Gabion__FindExtentsRequest request =
        FIND_EXTENTS_REQUEST(.object = pointers, .n_object = n,
                             .in_history = finder->in_history);
    struct errmsg why = { "" };
    bool is_end = false;
    int rc = 0;

    for (size_t i = 0; i < n; i++) {
        object_id_encode(&objects[i].id, ids[i]);
        pointers[i] = (ProtobufCBinaryData){ OBJECT_ID_SIZE, ids[i] };
    }
    while (rc == 0 && !is_end) {
        Gabion__FindExtentsReply *reply;

        rc = call_find_extents(route_of(finder, shard), &request, &reply);
        if (rc != 0) {
            return rc;
        }
        rc = validate_found_extents(&request, reply, &why) != 0
                 ? reject_reply(finder, shard, &why)
                 : take_extents(finder, objects, reply);
        is_end = reply->end;
        request.ino = reply->ino;
        request.offset = reply->offset;
        gabion__find_extents_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

DEFINE_ORDER(by_id, struct damaged_object, object, &object->id);

/* Clones in any shard may refer to an object. */
static void find_all_extents(struct finder *finder,
                             const struct damaged_object *objects,
                             size_t n)
{
    for (uint32_t shard = 0; shard < finder->light.map->n_shards; shard++) {
        for (size_t first = 0; first < n; first += FIND_MAX) {
            record_error(finder, find_extents(finder, shard, &objects[first],
                                              n - first < FIND_MAX ? n - first
                                                                   : FIND_MAX));
        }
    }
}

/* ------------------------------------------------------------- directories */

static const char *find_known(const struct finder *finder, uint64_t ino)
{
    for (size_t i = 0; i < finder->n_dirs; i++) {
        if (finder->dirs[i].ino == ino) {
            return finder->dirs[i].path;
        }
    }
    return nullptr;
}

/* Cache a path, taking ownership of it. NULL: out of memory. */
static const char *cache_path(struct finder *finder, uint64_t ino, char *path)
{
    if (path == nullptr || ARRAY_GROW(&finder->dirs, finder->n_dirs) != 0) {
        free(path);
        return nullptr;
    }
    finder->dirs[finder->n_dirs++] = (struct known_dir){ ino, path };
    return path;
}

static int send_to_inode(struct stub_route route,
                         const struct rpc_method *method,
                         ProtobufCMessage *request,
                         ProtobufCMessage **ret_reply)
{
    struct finder *finder = route.context;

    return light_client_send(&finder->light, route.target, route_of(finder, 0),
                             method, request, ret_reply);
}

static struct stub_route to_inode(struct finder *finder, uint64_t ino)
{
    return (struct stub_route){ send_to_inode, finder, ino };
}

/* The directory's parent. Errors: -ENOENT it is gone, or outside the snapshot
 */
static int get_parent(struct finder *finder, uint64_t ino, uint64_t *ret_parent)
{
    Gabion__AttrReply *reply;
    int rc = CALL_GET_ATTR(to_inode(finder, ino), &reply, .ino = ino,
                           .snapshot = finder->snapshot);

    if (rc != 0) {
        return rc == -EXDEV ? -ENOENT : rc;
    }
    *ret_parent = reply->attr != nullptr ? reply->attr->parent : 0;
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return *ret_parent != 0 && *ret_parent <= INT64_MAX ? 0 : -ENOENT;
}

/* The path of a name in a directory, for free(3); NULL: out of memory. */
static char *join(const char *directory, const ProtobufCBinaryData *name)
{
    char *path;

    return asprintf(&path, "%s/%.*s", directory, (int)name->len,
                    (const char *)name->data) < 0
               ? nullptr
               : path;
}

/* Look for the name of `ino` on one page of its parent. */
static int take_entries(struct finder *finder,
                        const Gabion__ReadDirReply *reply,
                        const char *parent,
                        uint64_t ino,
                        const char **ret_path)
{
    for (size_t i = 0; i < reply->n_entry; i++) {
        const Gabion__DirEntry *entry = reply->entry[i];

        if (entry->ino == ino && validate_name(&entry->name, nullptr) == 0) {
            *ret_path = cache_path(finder, ino, join(parent, &entry->name));
            return *ret_path != nullptr ? 0 : -ENOMEM;
        }
    }
    return 0;
}

/* Find a directory's name in its parent, whose path is known.
 * Errors: -ENOENT it no longer exists */
static int get_name(struct finder *finder,
                    uint64_t parent,
                    uint64_t ino,
                    const char **ret_path)
{
    Gabion__ReadDirRequest request =
        READ_DIR_REQUEST(.ino = parent, .snapshot = finder->snapshot,
                         .limit = ENTRIES);
    const char *parent_path = find_known(finder, parent);
    bool is_end = false;
    int rc = 0;

    *ret_path = nullptr;
    while (rc == 0 && !is_end && *ret_path == nullptr) {
        Gabion__ReadDirReply *reply;

        rc = call_read_dir(to_inode(finder, parent), &request, &reply);
        if (rc != 0) {
            return rc;
        }
        rc = take_entries(finder, reply, parent_path, ino, ret_path);
        is_end = reply->end || reply->n_entry == 0 ||
                 reply->entry[reply->n_entry - 1]->cookie <= request.after;
        if (!is_end) {
            request.after = reply->entry[reply->n_entry - 1]->cookie;
        }
        gabion__read_dir_reply__free_unpacked(reply, nullptr);
    }
    return rc != 0 || *ret_path != nullptr ? rc : -ENOENT;
}

/* The path of a directory, borrowed. Errors: -ENOENT it is not reachable from
 * the root */
static int directory_path(struct finder *finder,
                          uint64_t ino,
                          const char **ret_path)
{
    uint64_t way[DEPTH_MAX]; /* up from `ino`, to below one that is known */
    size_t n = 0;
    int rc = 0;

    *ret_path = find_known(finder, ino);
    while (*ret_path == nullptr && rc == 0) {
        if (n == DEPTH_MAX || ino == FILESYSTEM_ROOT) {
            return -ENOENT;
        }
        way[n++] = ino;
        rc = get_parent(finder, ino, &ino);
        *ret_path = find_known(finder, ino);
    }
    while (n > 0 && rc == 0) {
        uint64_t parent = ino;

        ino = way[--n];
        rc = get_name(finder, parent, ino, ret_path);
    }
    return rc;
}

/* ------------------------------------------------------------------- names */

/* Add the paths of the entries found. Entries are skipped if their directory
 * was removed meanwhile, or if its path cannot be determined. */
static int take_names(struct finder *finder,
                      const Gabion__FindNamesReply *reply)
{
    int rc = 0;

    for (size_t i = 0; i < reply->n_found && rc == 0; i++) {
        const Gabion__FoundName *found = reply->found[i];
        struct damaged_file *file =
            damaged_files_find(finder->files, found->ino);
        const char *directory;
        char *path;

        if (file == nullptr) {
            continue;
        }
        rc = directory_path(finder, found->parent, &directory);
        if (rc == 0) {
            path = join(directory, &found->name);
            rc = path != nullptr ? damaged_file_add_path(file, path) : -ENOMEM;
        } else if (rc != -ENOMEM) {
            record_error(finder, rc == -ENOENT ? 0 : rc);
            rc = 0;
        }
    }
    return rc;
}

/* Scan a shard for the names of up to FIND_MAX inodes. */
static int find_names(struct finder *finder,
                      uint32_t shard,
                      uint64_t *inos,
                      size_t n)
{
    Gabion__FindNamesRequest request =
        FIND_NAMES_REQUEST(.snapshot = finder->snapshot, .n_ino = n);
    uint8_t name[NAME_LENGTH_MAX];
    struct errmsg why = { "" };
    bool is_end = false;
    int rc = 0;

    request.ino = inos;
    request.name.data = name;
    while (rc == 0 && !is_end) {
        Gabion__FindNamesReply *reply;

        rc = call_find_names(route_of(finder, shard), &request, &reply);
        if (rc != 0) {
            return rc;
        }
        if (validate_found_names(&request, reply, &why) != 0 ||
            reply->name.len > sizeof name) {
            rc = reject_reply(finder, shard, &why);
        } else {
            rc = take_names(finder, reply);
            is_end = reply->end;
            request.parent = reply->parent;
            request.name.len = reply->name.len;
            memcpy(name, reply->name.data != nullptr ? reply->name.data : name,
                   reply->name.len);
        }
        gabion__find_names_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

static void find_all_names(struct finder *finder)
{
    const struct damaged_files *files = finder->files;
    uint64_t inos[FIND_MAX];

    for (size_t first = 0; first < files->n_files; first += FIND_MAX) {
        size_t n = files->n_files - first;

        n = n < FIND_MAX ? n : FIND_MAX;
        for (size_t i = 0; i < n; i++) {
            inos[i] = files->files[first + i].ino;
        }
        for (size_t i = 0; i < finder->light.map->n_shards; i++) {
            record_error(finder, find_names(finder, (uint32_t)i, inos, n));
        }
    }
}

/* Find the paths of the files below `top`. Takes ownership of its `path`, which
 * is NULL when out of memory. */
static void name_files(struct finder *finder, uint64_t top, char *path)
{
    int rc = cache_path(finder, top, path) != nullptr
                 ? damaged_files_group(finder->files)
                 : -ENOMEM;

    if (rc == 0) {
        find_all_names(finder);
    }
    record_error(finder, rc);
    finder->files->has_all_names = finder->rc == 0;
    while (finder->n_dirs > 0) {
        free(finder->dirs[--finder->n_dirs].path);
    }
    free(finder->dirs);
    finder->dirs = nullptr;
}

/* --------------------------------------------------------------- snapshots */

static bool has_extent(const Gabion__Snapshot *snapshot,
                       const struct kept_extent *kept)
{
    bool covers = snapshot->n_realm == 0;

    for (size_t i = 0; i < snapshot->n_realm; i++) {
        covers = covers || snapshot->realm[i] == ino_realm(kept->extent.ino);
    }
    return covers && snapshot->number >= kept->first &&
           snapshot->number <= kept->last;
}

/* Fill `finder->files` for a snapshot, and return whether it may be affected.
 * It covers whole realms, so only the paths show what is in its directory. */
static bool search_snapshot(struct finder *finder,
                            const Gabion__Snapshot *snapshot,
                            unsigned *n_searches)
{
    struct damaged_files *files = finder->files;
    char *path;

    for (size_t i = 0; i < finder->n_kept; i++) {
        const struct kept_extent *kept = &finder->kept[i];

        if (has_extent(snapshot, kept)) {
            record_error(finder, damaged_files_add(files, &kept->extent,
                                                   kept->object->damages,
                                                   kept->object->n_damages));
        }
    }
    if (files->n_ranges == 0) {
        return false;
    }
    if (++*n_searches > SEARCHES_MAX) {
        damaged_files_clear(files);
        return true;
    }
    if (asprintf(&path, "%s/.snapshots/%s",
                 strcmp(snapshot->path, "/") == 0 ? "" : snapshot->path,
                 snapshot->name) < 0) {
        path = nullptr;
    }
    finder->snapshot = snapshot->number;
    name_files(finder, snapshot->directory, path);
    damaged_files_drop_unnamed(files);
    return files->n_files > 0 || !files->has_all_names;
}

static int name_snapshots(struct finder *finder, struct damaged_files *all)
{
    const struct snapshot_client client = { .rpc = finder->light.rpc,
                                            .map = finder->light.map };
    Gabion__ListSnapshotsReply *list = nullptr;
    unsigned n_searches = 0;
    int rc = snapshot_client_list(&client, false, &list, &finder->why);

    if (rc != 0) {
        return rc;
    }
    all->snapshots = calloc(list->n_snapshot + 1, sizeof *all->snapshots);
    rc = all->snapshots != nullptr ? 0 : -ENOMEM;
    for (size_t i = list->n_snapshot; rc == 0 && i-- > 0;) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];
        struct damaged_snapshot *next = &all->snapshots[all->n_snapshots];

        finder->files = &next->files;
        if (!search_snapshot(finder, snapshot, &n_searches)) {
            damaged_files_clear(&next->files);
        } else if (asprintf(&next->name, "%s@%s", snapshot->path,
                            snapshot->name) < 0) {
            damaged_files_clear(&next->files);
            rc = -ENOMEM;
        } else {
            all->n_snapshots++;
        }
    }
    snapshot_list_free(list);
    return rc;
}

int find_files(struct rpc_client *rpc,
               const struct cluster_map *map,
               struct damaged_object *objects,
               size_t n_objects,
               struct damaged_files *ret_files,
               struct errmsg *msg)
{
    struct finder finder = { .light = { .rpc = rpc, .map = map },
                             .files = ret_files,
                             .msg = msg };

    SORT(objects, n_objects, by_id);
    find_all_extents(&finder, objects, n_objects);
    name_files(&finder, FILESYSTEM_ROOT, strdup(""));
    finder.in_history = true;
    find_all_extents(&finder, objects, n_objects);
    if (finder.n_kept > 0) {
        record_error(&finder, name_snapshots(&finder, ret_files));
    }
    free(finder.kept);
    light_client_close(&finder.light);
    return finder.rc;
}
