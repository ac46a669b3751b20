#include "client/api/snapshot_find.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/sorted.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/meta/meta_client.h"

/* A depth that no valid tree reaches. */
constexpr unsigned DEPTH_MAX = 1000000;

/* Move the snapshots of `page` to the end of `list`, and free the page. */
static int append_page(Gabion__ListSnapshotsReply *list,
                       Gabion__ListSnapshotsReply *page)
{
    Gabion__Snapshot **all =
        reallocarray(list->snapshot, list->n_snapshot + page->n_snapshot + 1,
                     sizeof(Gabion__Snapshot *));

    if (all != nullptr) {
        for (size_t i = 0; i < page->n_snapshot; i++) {
            all[list->n_snapshot++] = page->snapshot[i];
        }
        list->snapshot = all;
        list->next = page->next;
        page->n_snapshot = 0;
    }
    gabion__list_snapshots_reply__free_unpacked(page, nullptr);
    return all != nullptr ? 0 : -ENOMEM;
}

int snapshot_find_all(struct meta_client *meta,
                      Gabion__ListSnapshotsReply **ret_list)
{
    Gabion__ListSnapshotsRequest request = LIST_SNAPSHOTS_REQUEST();
    Gabion__ListSnapshotsReply *list = nullptr;

    do {
        Gabion__ListSnapshotsReply *page;
        int rc = call_list_snapshots(meta_to_shard(meta, 0), &request, &page);

        if (rc == 0 && list != nullptr) {
            rc = append_page(list, page);
        }
        if (rc != 0) {
            gabion__list_snapshots_reply__free_unpacked(list, nullptr);
            return rc;
        }
        list = list != nullptr ? list : page;
        request.after = list->next;
    } while (request.after != 0);
    *ret_list = list;
    return 0;
}

DEFINE_ORDER(by_number, Gabion__Snapshot *, snapshot, (*snapshot)->number);

const Gabion__Snapshot *snapshot_find_number(
    const Gabion__ListSnapshotsReply *list,
    uint64_t number)
{
    Gabion__Snapshot *const *found =
        SEARCH(list->snapshot, list->n_snapshot, by_number,
               &(Gabion__Snapshot){ .number = number });

    return found != nullptr ? *found : nullptr;
}

int snapshot_find_attr(struct meta_client *meta, struct snapshot_inode *inode)
{
    Gabion__AttrReply *reply;
    int rc = CALL_GET_ATTR(meta_to_inode(meta, inode->attr.ino), &reply,
                           .snapshot = inode->snapshot, .ino = inode->attr.ino);

    if (rc == 0) {
        inode->attr = attr_copy(reply->attr);
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return rc;
}

int snapshot_find_child(struct meta_client *meta,
                        ProtobufCBinaryData name,
                        struct snapshot_inode *inode)
{
    Gabion__AttrReply *reply;
    int rc = CALL_LOOKUP(meta_to_inode(meta, inode->attr.ino), &reply,
                         .snapshot = inode->snapshot, .parent = inode->attr.ino,
                         .name = name);

    if (rc == 0) {
        inode->attr = attr_copy(reply->attr);
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return rc == -EXDEV ? -ENOENT : rc;
}

uint64_t snapshot_find_ino(const Gabion__Snapshot *snapshot, uint64_t directory)
{
    return directory == snapshot->successor ? snapshot->directory : directory;
}

/* A snapshot covers no other realms than its directory's and those below that.
 * So the climb never leaves the former, which a confined client could not. A
 * covered volume that was moving at the time is the farthest possible. */
int snapshot_find_depth(struct meta_client *meta,
                        const Gabion__Snapshot *snapshot,
                        uint64_t directory,
                        unsigned *ret_depth)
{
    uint32_t realm = ino_realm(snapshot->directory);
    bool is_covered = false;
    unsigned depth = snapshot->distance;
    int rc = 0;

    directory = snapshot_find_ino(snapshot, directory);
    for (; rc == 0 && directory != snapshot->directory; depth++) {
        struct snapshot_inode inode = { snapshot->number,
                                        { .ino = directory } };
        bool is_nested = ino_realm(directory) != realm;

        rc = directory != FILESYSTEM_ROOT && depth < DEPTH_MAX
                 ? snapshot_find_attr(meta, &inode)
                 : -ENOENT;
        is_covered |= rc == 0 && is_nested;
        directory = inode.attr.parent;
        if (rc == -EXDEV ||
            (rc == 0 && !is_nested && ino_realm(directory) != realm)) {
            rc = -ENOENT;
        }
    }
    *ret_depth = rc == 0 ? depth : DEPTH_MAX;
    if (rc == -ENOENT && is_covered) {
        return 0;
    }
    return rc == -ESTALE ? -ENOENT : rc;
}

int snapshot_find_name(struct meta_client *meta,
                       const Gabion__ListSnapshotsReply *list,
                       uint64_t directory,
                       const char *name,
                       struct snapshot_inode *ret_inode)
{
    unsigned nearest = UINT_MAX;
    int rc;

    for (size_t i = 0; i < list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];
        unsigned depth;

        rc = strcmp(snapshot->name, name) == 0
                 ? snapshot_find_depth(meta, snapshot, directory, &depth)
                 : -ENOENT;
        if (rc != 0 && rc != -ENOENT) {
            return rc;
        }
        if (rc == 0 && depth <= nearest) {
            nearest = depth;
            *ret_inode = (struct snapshot_inode){
                snapshot->number,
                { .ino = snapshot_find_ino(snapshot, directory) }
            };
        }
    }
    rc = nearest != UINT_MAX ? snapshot_find_attr(meta, ret_inode) : -ENOENT;
    return rc == -ESTALE || rc == -EXDEV ? -ENOENT : rc;
}

/* ------------------------------------------------------------------- paths */

/* Split off the first name of a path that is not empty. */
static ProtobufCBinaryData take_name(const char **path)
{
    const char *name = *path + (**path == '/');

    *path = strchrnul(name, '/');
    return wire_bytes(name, (size_t)(*path - name));
}

/* The snapshot `name` of the directory `ino`, or else the newest one of a
 * directory that had the path "/" + `path`, or NULL. */
static const Gabion__Snapshot *match(const Gabion__ListSnapshotsReply *list,
                                     const char *name,
                                     uint64_t ino,
                                     ProtobufCBinaryData path)
{
    const Gabion__Snapshot *found = nullptr;
    const Gabion__Snapshot *own = nullptr;

    for (size_t i = 0; i < list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];

        if (strcmp(snapshot->name, name) != 0) {
            continue;
        }
        if (snapshot_owner(snapshot) == ino &&
            (own == nullptr || snapshot->distance < own->distance)) {
            own = snapshot;
        }
        if (strlen(snapshot->path) == path.len + 1 &&
            memcmp(snapshot->path + 1, path.data, path.len) == 0) {
            found = snapshot;
        }
    }
    return own != nullptr ? own : found;
}

/* Find the last directory on `*path` that has the snapshot, and advance `*path`
 * past it. Errors: -ESRCH there is none */
static int find_top(struct meta_client *meta,
                    uint64_t start,
                    const char **path,
                    const char *name,
                    struct snapshot_inode *ret_top)
{
    struct snapshot_inode live = { .attr.ino = start };
    Gabion__ListSnapshotsReply *list = nullptr;
    const char *whole = *path;
    const char *rest = whole;
    int rc = snapshot_find_all(meta, &list);

    *ret_top = (struct snapshot_inode){ 0 };
    while (rc == 0) {
        const Gabion__Snapshot *found =
            match(list, name, live.attr.ino,
                  wire_bytes(whole, (size_t)(rest - whole)));
        ProtobufCBinaryData next;

        if (found != nullptr) {
            ret_top->snapshot = found->number;
            ret_top->attr.ino = found->directory;
            *path = rest;
        }
        if (*rest == '\0') {
            break;
        }
        next = take_name(&rest);
        rc = live.attr.ino != 0 ? snapshot_find_child(meta, next, &live) : 0;
        if (rc == -ENOENT || rc == -ENOTDIR) {
            live.attr.ino = 0;
            rc = 0;
        }
    }
    gabion__list_snapshots_reply__free_unpacked(list, nullptr);
    return rc == 0 && ret_top->snapshot == 0 ? -ESRCH : rc;
}

int snapshot_find_path(struct meta_client *meta,
                       uint64_t start,
                       const char *path,
                       const char *name,
                       struct snapshot_inode *ret_inode,
                       struct errmsg *msg)
{
    const char *rest = path;
    int rc = find_top(meta, start, &rest, name, ret_inode);

    if (rc == -ESRCH) {
        errmsg_set(msg, "/%s has no snapshot '%s'", path, name);
        return -ENOENT;
    }
    while (rc == 0 && *rest != '\0') {
        rc = snapshot_find_child(meta, take_name(&rest), ret_inode);
    }
    if (rc == 0) {
        rc = snapshot_find_attr(meta, ret_inode);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot find /%s in the snapshot '%s': %s", path, name,
                   err_text(rc));
    }
    return rc;
}
