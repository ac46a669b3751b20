/* A snapshot in the directory's own realm contains it only if it is of an
 * ancestor. Ancestors change only by moves, and each move changes a time of
 * arrival. So a bisection finds all that the directory has had. */
#include "client/snapshot/snapshot_narrow.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/array.h"
#include "common/mix64.h"

#include "client/meta/meta_client.h"

constexpr unsigned FEW_SNAPSHOTS = 16; /* are not worth a search */

/* The places of a directory that does not exist, and in a deleted snapshot. */
constexpr unsigned ABSENT = 0;
constexpr unsigned UNKNOWN = 2;

struct search {
    struct meta_client *meta; /* borrowed */
    uint64_t directory;
    uint64_t *ancestors; /* owned */
    size_t n_ancestors;
};

static bool is_ancestor(const struct search *search, uint64_t ino)
{
    for (size_t i = 0; i < search->n_ancestors; i++) {
        if (search->ancestors[i] == ino) {
            return true;
        }
    }
    return ino == search->directory;
}

/* Note the ancestors in a snapshot. Their hash is the directory's *place*. */
static int climb(struct search *search, uint64_t snapshot, uint64_t *ret_place)
{
    struct snapshot_inode inode = { snapshot, { .ino = search->directory } };
    int rc = 0;

    *ret_place = 1;
    while (rc == 0 && inode.attr.ino > FILESYSTEM_ROOT &&
           ino_realm(inode.attr.ino) == ino_realm(search->directory) &&
           (rc = snapshot_find_attr(search->meta, &inode)) == 0) {
        inode.attr.ino = inode.attr.parent;
        *ret_place = mix64(mix64(*ret_place + inode.attr.ino) +
                           (uint64_t)inode.attr.arrived_ns) |
                     1;
        if (!is_ancestor(search, inode.attr.ino) &&
            (rc = ARRAY_GROW(&search->ancestors, search->n_ancestors)) == 0) {
            search->ancestors[search->n_ancestors++] = inode.attr.ino;
        }
    }
    if (rc == -ENOENT || rc == -ESTALE || rc == -EXDEV) {
        *ret_place = rc == -ENOENT ? ABSENT : UNKNOWN;
        return 0;
    }
    return rc;
}

/* Climb in one snapshot of each run that has the same place, from the newest.
 */
static int find_ancestors(struct search *search,
                          const Gabion__ListSnapshotsReply *list)
{
    size_t end = list->n_snapshot;
    uint64_t place, other;
    int rc = 0;

    while (rc == 0 && end > 0) {
        rc = climb(search, list->snapshot[--end]->number, &place);
        if (rc == 0 && place == ABSENT && search->n_ancestors == 0) {
            rc = climb(search, 0, &other); /* it may have been in the trash */
        }
        for (size_t low = 0, probe = 0;
             rc == 0 && place != UNKNOWN && low < end;
             probe = (low + end) / 2) {
            rc = climb(search, list->snapshot[probe]->number, &other);
            if (other == place) {
                end = probe;
            } else {
                low = probe + 1;
            }
        }
    }
    return rc;
}

static bool has_name(const Gabion__Snapshot *snapshot, const char *name)
{
    return name == nullptr || strcmp(snapshot->name, name) == 0;
}

int snapshot_narrow(struct meta_client *meta,
                    const Gabion__ListSnapshotsReply *list,
                    uint64_t directory,
                    const char *name,
                    Gabion__ListSnapshotsReply *ret_view)
{
    struct search search = { .meta = meta, .directory = directory };
    uint32_t realm = ino_realm(directory);
    bool is_searched;
    int rc;

    *ret_view = (Gabion__ListSnapshotsReply){
        .snapshot = calloc(list->n_snapshot + 1, sizeof(Gabion__Snapshot *))
    };
    if (ret_view->snapshot == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < list->n_snapshot; i++) {
        if (ino_realm(list->snapshot[i]->directory) == realm &&
            has_name(list->snapshot[i], name)) {
            ret_view->snapshot[ret_view->n_snapshot++] = list->snapshot[i];
        }
    }
    is_searched = ret_view->n_snapshot > FEW_SNAPSHOTS;
    rc = is_searched ? find_ancestors(&search, ret_view) : 0;
    ret_view->n_snapshot = 0;
    for (size_t i = 0; rc == 0 && i < list->n_snapshot; i++) {
        Gabion__Snapshot *snapshot = list->snapshot[i];

        if (!has_name(snapshot, name)) {
            continue;
        }
        if (snapshot->successor == directory ||
            (is_searched && ino_realm(snapshot->directory) == realm
                 ? is_ancestor(&search, snapshot->directory)
                 : snapshot_covers(snapshot, realm))) {
            ret_view->snapshot[ret_view->n_snapshot++] = snapshot;
        }
    }
    free(search.ancestors);
    return rc;
}
