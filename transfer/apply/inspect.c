#include "transfer/apply/inspect.h"

#include <errno.h>
#include <stdlib.h>

#include "proto/services.pb-c.h"
#include "proto/wire.h"

#define ROOT_INO 1u

/* Query the inode `first`, and those before `end` in its shard. Any result of
 * several may be left out, as all are if a slot has moved. */
static int inspect_some(struct meta_client *meta,
                        struct inspection *inspection,
                        size_t first,
                        size_t end)
{
    Gabion__InspectRequest request = GABION__INSPECT_REQUEST__INIT;
    Gabion__InodeQuery bodies[INSPECT_QUERIES_MAX];
    Gabion__InodeQuery *queries[INSPECT_QUERIES_MAX];
    uint64_t ino = inspection->inos[first];
    uint32_t shard = meta_client_shard(meta, ino);
    Gabion__InspectReply *reply;
    int rc;

    request.snapshot = inspection->snapshot;
    request.query = queries;
    for (size_t i = first; i < end; i++) {
        if (inspection->infos[i] == NULL &&
            (i == first ||
             meta_client_shard(meta, inspection->inos[i]) == shard)) {
            gabion__inode_query__init(&bodies[i]);
            bodies[i].ino = inspection->inos[i];
            bodies[i].offset = inspection->offsets[i];
            if (inspection->names[i] != NULL) {
                bodies[i].name = wire_text(inspection->names[i]);
            }
            bodies[i].n_extents = inspection->n_extents;
            queries[request.n_query++] = &bodies[i];
        }
    }
    rc = request.n_query == 1
             ? meta_client_read(meta, ino,
                                RPC_ARGS(rpc_meta_inspect, &request, &reply))
             : meta_client_call(meta, shard,
                                RPC_ARGS(rpc_meta_inspect, &request, &reply));
    if (rc != 0) {
        return rc == -ERR_SLOT_MOVED && request.n_query > 1 ? 0 : rc;
    }
    rc = validate_inspect_reply(&request, reply, NULL) == 0 ? 0 : -EPROTO;
    for (size_t i = 0; rc == 0 && i < request.n_query; i++) {
        if (reply->info[i]->error != EAGAIN || request.n_query == 1) {
            inspection->infos[queries[i] - bodies] = reply->info[i];
            reply->info[i] = NULL;
        }
    }
    gabion__inspect_reply__free_unpacked(reply, NULL);
    return rc;
}

/* A restricted client may not inspect the cluster's root, whose annotation has
 * secrets. No transfer copies that. */
static int inspect_root(struct meta_client *meta,
                        uint64_t snapshot,
                        Gabion__InodeInfo **ret_info)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__AttrReply *reply;
    int rc;

    request.ino = ROOT_INO;
    request.snapshot = snapshot;
    rc = meta_client_read(meta, ROOT_INO,
                          RPC_ARGS(rpc_meta_get_attr, &request, &reply));
    if (rc != 0) {
        return rc;
    }
    *ret_info = reply->attr != NULL ? malloc(sizeof **ret_info) : NULL;
    if (*ret_info != NULL) {
        gabion__inode_info__init(*ret_info);
        (*ret_info)->attr = reply->attr;
        reply->attr = NULL;
    } else {
        rc = reply->attr != NULL ? -ENOMEM : -EPROTO;
    }
    gabion__attr_reply__free_unpacked(reply, NULL);
    return rc;
}

int inspect_all(struct meta_client *meta, struct inspection *inspection)
{
    int rc = meta_client_is_interrupted(meta) ? -EINTR : 0;

    for (size_t i = 0; rc == 0 && i < inspection->n; i++) {
        if (inspection->inos[i] == ROOT_INO && inspection->snapshot != 0 &&
            inspection->names[i] == NULL && inspection->infos[i] == NULL) {
            rc =
                inspect_root(meta, inspection->snapshot, &inspection->infos[i]);
        }
    }
    for (size_t i = 0; rc == 0 && i < inspection->n; i++) {
        if (inspection->infos[i] == NULL) {
            rc = inspect_some(meta, inspection, i, inspection->n);
        }
        if (rc == 0 && inspection->infos[i] == NULL) {
            rc = inspect_some(meta, inspection, i, i + 1);
        }
    }
    return rc;
}

void inspect_clear(struct inspection *inspection)
{
    for (size_t i = 0; i < inspection->n; i++) {
        gabion__inode_info__free_unpacked(inspection->infos[i], NULL);
        inspection->infos[i] = NULL;
    }
}
