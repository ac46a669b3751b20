/* Finds the realms that a snapshot covers: that of its directory, and those
 * whose roots are below the directory. The map records only how realms are
 * nested, and their roots can be renamed, so that takes a walk up from each
 * root. A realm whose walk fails is covered, which at worst costs space. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "cluster/calls/leader_call.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

#define WALKS_MS 5000
#define REST_NS  20000000

/* The root of a realm whose creation is in progress or was interrupted. */
#define UNRECORDED UINT64_MAX

static int read_parent_once(struct snapshotter *snapshotter,
                            Gabion__GetAttrRequest *request,
                            int64_t deadline_ms,
                            uint64_t *ret_parent)
{
    const struct shard_calls *calls = &snapshotter->calls;
    uint32_t shard = calls->map->slot_shard[ino_slot(request->ino)];
    const struct leader_call call = { .rpc = calls->rpc,
                                      .map = calls->map,
                                      .shard = shard,
                                      RPC_CALL(rpc_meta_get_attr, request),
                                      .deadline_ms = deadline_ms,
                                      .first_node = calls->results[shard].node,
                                      .should_abort = calls->should_abort,
                                      .context = calls->context };
    ProtobufCMessage *reply = NULL;
    const Gabion__Attr *attr;
    int rc;

    leader_call_address(&request->base, calls->map, shard);
    rc = leader_call_checked(&call, &reply);
    if (rc != 0) {
        return rc;
    }
    attr = ((const Gabion__AttrReply *)reply)->attr;
    if (attr == NULL || !S_ISDIR(attr->mode) || attr->nlink == 0) {
        rc = -ENOENT;
    }
    if (attr != NULL) {
        *ret_parent = rc == 0 ? attr->parent : 0;
    }
    protobuf_c_message_free_unpacked(reply, NULL);
    return rc;
}

int snapshot_read_parent(struct snapshotter *snapshotter,
                         uint64_t directory,
                         uint64_t number,
                         int64_t deadline_ms,
                         uint64_t *ret_parent)
{
    const struct timespec rest = { .tv_nsec = REST_NS };
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    int rc;

    request.ino = directory;
    request.snapshot = number;
    while ((rc = read_parent_once(snapshotter, &request, deadline_ms,
                                  ret_parent)) == -ERR_SLOT_MOVED) {
        (void)nanosleep(&rest, NULL);
        rc = snapshotter_load_map(snapshotter);
        if (rc != 0) {
            break;
        }
    }
    return rc;
}

/* Whether the root of a realm that is nested directly in that of `directory`
 * may be below `directory`. */
static bool may_be_below(struct snapshotter *snapshotter,
                         uint64_t root,
                         uint64_t directory,
                         int64_t deadline_ms)
{
    uint64_t ino = root;

    do {
        bool is_root = ino == root;
        int rc = snapshot_read_parent(snapshotter, ino, 0, deadline_ms, &ino);

        if (rc != 0) {
            return rc != -ENOENT || !is_root;
        }
    } while (ino != directory && ino != FILESYSTEM_ROOT &&
             ino_realm(ino) == ino_realm(directory));
    return ino == directory;
}

int snapshot_realms_find(struct snapshotter *snapshotter,
                         Gabion__Snapshot *snapshot)
{
    uint64_t roots[OBJECT_REALMS_MAX] = { 0 };
    uint16_t parents[MAP_CLIENTS_MAX + 1]; /* a walk may load another map */
    int64_t deadline_ms = clock_mono_ms() + WALKS_MS;
    uint32_t own = ino_realm(snapshot->directory);

    snapshot->realm = NULL;
    snapshot->n_realm = 0;
    if (snapshot->directory == FILESYSTEM_ROOT) {
        return 0;
    }
    snapshot->realm = calloc(MAP_CLIENTS_MAX + 1, sizeof *snapshot->realm);
    if (snapshot->realm == NULL) {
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
    memcpy(parents, snapshotter->map->realm_parent, sizeof parents);
    snapshot->realm[snapshot->n_realm++] = own;
    for (size_t i = 0; i < snapshot->n_realm; i++) {
        uint32_t around = snapshot->realm[i];

        for (uint32_t realm = 1; realm <= MAP_CLIENTS_MAX; realm++) {
            if (roots[realm] != 0 && parents[realm] == around &&
                (around != own || roots[realm] == UNRECORDED ||
                 roots[own] == snapshot->directory ||
                 may_be_below(snapshotter, roots[realm], snapshot->directory,
                              deadline_ms))) {
                snapshot->realm[snapshot->n_realm++] = realm;
            }
        }
    }
    return 0;
}
