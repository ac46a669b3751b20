/* Finds the realms that a snapshot covers: that of its directory, and those
 * whose roots are below the directory. The map records only how realms are
 * nested, and their roots can be renamed, so that takes a walk up from each
 * root. A realm whose walk fails is covered, which at worst costs space.
 *
 * A rename can come between the walks and the snapshot, so the walks are
 * repeated in the snapshot. That lacks the root of a realm which it does not
 * cover, so the live root must show that it has not moved. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "cluster/calls/routes.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

constexpr int WALKS_MS = 5000;
constexpr int REST_NS = 20000000;

/* The root of a realm whose creation is in progress or was interrupted. */
constexpr uint64_t UNRECORDED = UINT64_MAX;

static int read_place_once(struct snapshotter *snapshotter,
                           Gabion__GetAttrRequest *request,
                           int64_t deadline_ms,
                           struct realm_place *place)
{
    const struct shard_calls *calls = &snapshotter->calls;
    uint32_t shard = calls->map->slot_shard[ino_slot(request->ino)];
    struct stub_route leader = TO_LEADER(
        calls->rpc, calls->map, .shard = shard, .deadline_ms = deadline_ms,
        .first_node = calls->results[shard].node,
        .should_abort = calls->should_abort, .context = calls->context);
    Gabion__AttrReply *reply;
    const Gabion__Attr *attr;
    int rc = call_get_attr(leader, request, &reply);

    if (rc != 0) {
        return rc;
    }
    attr = reply->attr;
    if (attr == nullptr || !S_ISDIR(attr->mode) || attr->nlink == 0) {
        rc = -ENOENT;
    }
    if (attr != nullptr) {
        place->parent = rc == 0 ? attr->parent : 0;
        place->arrived_ns = attr->arrived_ns;
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return rc;
}

/* Set `parent` and `arrived_ns`. Errors: as snapshot_read_parent() */
static int read_place(struct snapshotter *snapshotter,
                      uint64_t directory,
                      uint64_t number,
                      int64_t deadline_ms,
                      struct realm_place *place)
{
    const struct timespec rest = { .tv_nsec = REST_NS };
    Gabion__GetAttrRequest request =
        GET_ATTR_REQUEST(.ino = directory, .snapshot = number);
    int rc;

    while ((rc = read_place_once(snapshotter, &request, deadline_ms, place)) ==
           -ERR_SLOT_MOVED) {
        (void)nanosleep(&rest, nullptr);
        rc = snapshotter_load_map(snapshotter);
        if (rc != 0) {
            break;
        }
    }
    return rc;
}

int snapshot_read_parent(struct snapshotter *snapshotter,
                         uint64_t directory,
                         uint64_t number,
                         int64_t deadline_ms,
                         uint64_t *ret_parent)
{
    struct realm_place place = { .parent = UINT64_MAX };
    int rc = read_place(snapshotter, directory, number, deadline_ms, &place);

    if (place.parent != UINT64_MAX) {
        *ret_parent = place.parent;
    }
    return rc;
}

/* Whether the root of a realm that is nested directly in that of `directory`
 * may be below `directory`. The root's present place is stored, and the walk
 * from there is in the snapshot `number` unless that is 0. */
static bool may_be_below(struct snapshotter *snapshotter,
                         struct realm_place *place,
                         uint64_t directory,
                         uint64_t number,
                         int64_t deadline_ms)
{
    int rc = read_place(snapshotter, place->root, 0, deadline_ms, place);
    uint64_t ino = place->parent;

    if (rc == -ENOENT) {
        return false;
    }
    while (rc == 0 && ino != directory && ino != FILESYSTEM_ROOT &&
           ino_realm(ino) == ino_realm(directory)) {
        rc = snapshot_read_parent(snapshotter, ino, number, deadline_ms, &ino);
    }
    return rc != 0 || ino == directory;
}

int snapshot_realms_find(struct snapshotter *snapshotter,
                         Gabion__Snapshot *snapshot,
                         struct realm_place *places,
                         bool covers_all)
{
    uint64_t roots[OBJECT_REALMS_MAX] = { 0 };
    uint16_t parents[MAP_CLIENTS_MAX + 1]; /* a walk may load another map */
    int64_t deadline_ms = clock_mono_ms() + WALKS_MS;
    uint32_t own = ino_realm(snapshot->directory);

    snapshot->realm = nullptr;
    snapshot->n_realm = 0;
    if (snapshot->directory == FILESYSTEM_ROOT) {
        return 0;
    }
    snapshot->realm = calloc(MAP_CLIENTS_MAX + 1, sizeof *snapshot->realm);
    if (snapshot->realm == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < snapshotter->map->n_clients; i++) {
        const struct cluster_restrictions *confines =
            &snapshotter->map->clients[i].confines;

        if (confines->root != 0) {
            roots[ino_realm(confines->root)] = confines->root;
        } else if (confines->number != 0 && confines->path[0] != '\0') {
            roots[confines->number] = UNRECORDED;
        }
    }
    for (uint32_t realm = 1; realm <= MAP_CLIENTS_MAX; realm++) {
        places[realm].root = 0;
    }
    memcpy(parents, snapshotter->map->realm_parent, sizeof parents);
    snapshot->realm[snapshot->n_realm++] = own;
    for (size_t i = 0; i < snapshot->n_realm; i++) {
        uint32_t around = snapshot->realm[i];

        for (uint32_t realm = 1; realm <= MAP_CLIENTS_MAX; realm++) {
            struct realm_place place = { .root = roots[realm] };

            if (place.root == 0 || parents[realm] != around) {
                continue;
            }
            if (covers_all || places[realm].is_needed || around != own ||
                place.root == UNRECORDED || roots[own] == snapshot->directory ||
                may_be_below(snapshotter, &place, snapshot->directory, 0,
                             deadline_ms)) {
                snapshot->realm[snapshot->n_realm++] = realm;
            } else {
                places[realm] = place;
            }
        }
    }
    return 0;
}

bool snapshot_realms_confirm(struct snapshotter *snapshotter,
                             const Gabion__Snapshot *snapshot,
                             struct realm_place *places)
{
    int64_t deadline_ms = clock_mono_ms() + 2 * (int64_t)WALKS_MS;
    bool is_complete = true;

    for (uint32_t realm = 1; realm <= MAP_CLIENTS_MAX; realm++) {
        struct realm_place *before = &places[realm];
        struct realm_place now = { .root = before->root };

        if (now.root != 0 &&
            (may_be_below(snapshotter, &now, snapshot->directory,
                          snapshot->number, deadline_ms) ||
             now.parent != before->parent ||
             now.arrived_ns != before->arrived_ns)) {
            before->is_needed = true;
            is_complete = false;
        }
    }
    return is_complete;
}
