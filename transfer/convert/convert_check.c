/* The reasons to refuse a conversion. */
#include <errno.h>
#include <string.h>

#include "cli/admin/tree_path.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/temporary_name.h"
#include "cluster/snapshot/snapshot_client.h"
#include "cluster/usage/usage_client.h"
#include "common/text/path.h"
#include "common/text/size_text.h"

#include "client/bulk/bulk.h"
#include "transfer/convert/convert.h"

/* Estimated space for the rows of a copy, and for those that snapshots keep of
 * the original. */
constexpr unsigned INODE_BYTES = 1024;

constexpr int USAGE_TIMEOUT_MS = 30000;

/* `ret_path` is empty if the directory has been removed. */
static int find_path(const struct conversion *work,
                     uint64_t directory,
                     const char *hint,
                     char ret_path[PATH_MAX])
{
    int rc = tree_path_of(work->call.rpc, work->call.map, directory, hint,
                          ret_path, nullptr);

    if (rc != 0) {
        ret_path[0] = '\0';
    }
    return rc == -ENOENT ? 0 : rc;
}

static int check_mirror(const struct conversion *work,
                        const Gabion__SnapshotSchedule *schedule)
{
    char path[PATH_MAX];
    int rc = find_path(work, schedule->directory, schedule->path, path);

    if (path[0] != '\0' && (path_is_within(work->directory.path, path) ||
                            path_is_within(path, work->directory.path))) {
        errmsg_set(work->msg, "%s is a mirror: promote or remove that first",
                   path);
        return -EBUSY;
    }
    return rc;
}

static int check_volume(const struct conversion *work,
                        const struct cluster_client_entry *client)
{
    char path[PATH_MAX];
    int rc =
        find_path(work, client->confines.root, client->confines.path, path);

    if (rc != 0 || !path_is_within(path, work->directory.path) ||
        strcmp(work->directory.path, path) == 0) {
        return rc;
    }
    if (strstr(path, "/" TEMPORARY_OF_CONVERT) != nullptr) {
        errmsg_set(work->msg, "finish the conversion of %s first",
                   client->confines.path);
        return -EBUSY;
    }
    if (!client->is_removed) {
        errmsg_set(work->msg,
                   "the client %s is confined to %s: remove that client, and "
                   "add it again afterwards",
                   client->name, path);
        return -EBUSY;
    }
    return 0;
}

int convert_check_users(const struct conversion *work)
{
    const struct cluster_map *map = work->call.map;
    const struct snapshot_client cluster = { .rpc = work->call.rpc,
                                             .map = map };
    Gabion__ListSnapshotsReply *list = nullptr;
    Gabion__Attr parent;
    int rc = bulk_get_attr(bulk_meta(work->client), work->attr.parent, &parent);

    if (rc == 0 && parent.is_sealed) {
        errmsg_set(work->msg,
                   "finish the conversion of the directory above it first");
        return -EBUSY;
    }
    if (rc == 0) {
        rc = snapshot_client_list(&cluster, true, &list, work->msg);
    }
    for (size_t i = 0; rc == 0 && i < list->n_schedule; i++) {
        if (list->schedule[i]->mirror != nullptr) {
            rc = check_mirror(work, list->schedule[i]);
        }
    }
    for (size_t i = 0; rc == 0 && i < map->n_clients; i++) {
        if (map->clients[i].confines.root != 0) {
            rc = check_volume(work, &map->clients[i]);
        }
    }
    snapshot_list_free(list);
    return rc;
}

int convert_check_entry(const struct conversion *work,
                        const struct convert_entry *entry)
{
    const struct cluster_map *map = work->call.map;
    uint32_t realm = ino_realm(entry->attr.ino);

    if (entry->attr.ino == 0) {
        return 0;
    }
    for (size_t i = 0; i < map->n_clients; i++) {
        const struct cluster_restrictions *volume = &map->clients[i].confines;
        const char *slash =
            volume->number == realm && realm != ino_realm(work->attr.parent)
                ? strrchr(volume->path, '/')
                : nullptr;

        if (slash != nullptr && strcmp(slash + 1, work->name) == 0) {
            return 0;
        }
    }
    errmsg_set(work->msg, "%s beside it is in the way: rename or remove that",
               entry->name);
    return -EEXIST;
}

int convert_check_space(const struct conversion *work,
                        uint64_t size,
                        uint64_t n_inodes)
{
    struct statvfs space;
    int rc = fs_statfs(work->client, 0, &space);

    size += n_inodes * INODE_BYTES;
    if (rc == 0 && size > space.f_bavail * space.f_frsize) {
        errmsg_set(work->msg,
                   "its copy needs %s of space, but only %s are free",
                   size_text(size).text,
                   size_text(space.f_bavail * space.f_frsize).text);
        return -ENOSPC;
    }
    return rc;
}

int convert_check_usage(const struct conversion *work)
{
    struct usage_client client = { .rpc = work->call.rpc,
                                   .map = work->call.map,
                                   .timeout_ms = USAGE_TIMEOUT_MS };
    struct usage_total total = { .ino = work->attr.ino };
    int rc = tree_path_measure(&client, &total);

    return rc != 0 ? rc
                   : convert_check_space(work, total.used.bytes,
                                         total.used.files + 1);
}
