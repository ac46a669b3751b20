#include "client/bulk/inspect.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/meta/ino.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/whole/whole_impl.h"

/* Query the inode `first`, and those before `end` in its shard. Any result of
 * several may be left out, as all are if a slot has moved. */
static int inspect_some(struct meta_client *meta,
                        struct inspection *inspection,
                        size_t first,
                        size_t end)
{
    Gabion__InodeQuery bodies[INSPECT_QUERIES_MAX];
    Gabion__InodeQuery *queries[INSPECT_QUERIES_MAX];
    uint64_t ino = inspection->inos[first];
    uint32_t shard = meta_client_shard(meta, ino);
    Gabion__InspectReply *reply;
    Gabion__InspectRequest request =
        INSPECT_REQUEST(.snapshot = inspection->snapshot, .query = queries);
    int rc;

    for (size_t i = first; i < end; i++) {
        if (inspection->infos[i] == nullptr &&
            (i == first ||
             meta_client_shard(meta, inspection->inos[i]) == shard)) {
            gabion__inode_query__init(&bodies[i]);
            bodies[i].ino = inspection->inos[i];
            bodies[i].offset = inspection->offsets[i];
            if (inspection->names[i] != nullptr) {
                bodies[i].name = wire_text(inspection->names[i]);
            }
            bodies[i].n_extents = inspection->n_extents;
            bodies[i].writer = inspection->writer;
            queries[request.n_query++] = &bodies[i];
        }
    }
    rc = request.n_query == 1
             ? call_inspect(meta_to_inode(meta, ino), &request, &reply)
             : call_inspect(meta_to_shard(meta, shard), &request, &reply);
    if (rc != 0) {
        return rc == -ERR_SLOT_MOVED && request.n_query > 1 ? 0 : rc;
    }
    rc = validate_inspect_reply(&request, reply, nullptr) == 0 ? 0 : -EPROTO;
    for (size_t i = 0; rc == 0 && i < request.n_query; i++) {
        if (reply->info[i]->error != EAGAIN || request.n_query == 1) {
            inspection->infos[queries[i] - bodies] = reply->info[i];
            reply->info[i] = nullptr;
        }
    }
    gabion__inspect_reply__free_unpacked(reply, nullptr);
    return rc;
}

/* A restricted client may not inspect the cluster's root, whose annotation has
 * secrets. No transfer copies that. */
static int inspect_root(struct meta_client *meta,
                        uint64_t snapshot,
                        Gabion__InodeInfo **ret_info)
{
    Gabion__AttrReply *reply;
    int rc = CALL_GET_ATTR(meta_to_inode(meta, FILESYSTEM_ROOT), &reply,
                           .ino = FILESYSTEM_ROOT, .snapshot = snapshot);

    if (rc != 0) {
        return rc;
    }
    *ret_info = reply->attr != nullptr ? malloc(sizeof **ret_info) : nullptr;
    if (*ret_info != nullptr) {
        gabion__inode_info__init(*ret_info);
        (*ret_info)->attr = reply->attr;
        reply->attr = nullptr;
    } else {
        rc = reply->attr != nullptr ? -ENOMEM : -EPROTO;
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return rc;
}

int inspect_all(struct meta_client *meta, struct inspection *inspection)
{
    int rc = meta_client_is_interrupted(meta) ? -EINTR : 0;

    for (size_t i = 0; rc == 0 && i < inspection->n; i++) {
        if (inspection->inos[i] == FILESYSTEM_ROOT &&
            inspection->snapshot != 0 && inspection->names[i] == nullptr &&
            inspection->infos[i] == nullptr) {
            rc =
                inspect_root(meta, inspection->snapshot, &inspection->infos[i]);
        }
    }
    for (size_t i = 0; rc == 0 && i < inspection->n; i++) {
        if (inspection->infos[i] == nullptr) {
            rc = inspect_some(meta, inspection, i, inspection->n);
        }
        if (rc == 0 && inspection->infos[i] == nullptr) {
            rc = inspect_some(meta, inspection, i, i + 1);
        }
    }
    return rc;
}

void inspect_clear(struct inspection *inspection)
{
    for (size_t i = 0; i < inspection->n; i++) {
        gabion__inode_info__free_unpacked(inspection->infos[i], nullptr);
        inspection->infos[i] = nullptr;
    }
}

bool inspect_is_partial(const Gabion__InodeInfo *info)
{
    return whole_is_partial(info);
}

/* ------------------------------------------------------------------ xattrs */

static void take_known(struct inspect_reader *reader,
                       Gabion__GetXattrReply *reply)
{
    for (size_t i = 0; i < reply->n_also; i++) {
        for (size_t j = 0; j < reader->inspection->n; j++) {
            if (reader->known[j] == nullptr &&
                reader->inspection->inos[j] == reply->also[i]->ino) {
                reader->known[j] = reply->also[i];
                reply->also[i] = nullptr;
                break;
            }
        }
    }
}

/* List the xattrs of an inode. The shard adds all small ones of that inode and
 * of the following ones. */
static int list_xattrs(struct inspect_reader *reader,
                       size_t index,
                       Gabion__GetXattrReply **ret_reply)
{
    const struct inspection *inspection = reader->inspection;
    uint32_t shard = meta_client_shard(reader->meta, inspection->inos[index]);
    uint64_t also[INSPECT_QUERIES_MAX];
    Gabion__GetXattrRequest query =
        GET_XATTR_REQUEST(.snapshot = inspection->snapshot,
                          .ino = inspection->inos[index], .also = also);
    int rc;

    for (size_t i = index; i < inspection->n; i++) {
        if (reader->known[i] == nullptr && inspection->infos[i]->error == 0 &&
            inspection->infos[i]->attr->has_xattrs &&
            meta_client_shard(reader->meta, inspection->inos[i]) == shard) {
            also[query.n_also++] = inspection->inos[i];
        }
    }
    rc = call_get_xattr(meta_to_inode(reader->meta, inspection->inos[index]),
                        &query, ret_reply);
    if (rc == 0) {
        take_known(reader, *ret_reply);
    }
    return rc;
}

static int read_xattr(const struct inspect_reader *reader,
                      size_t index,
                      ProtobufCBinaryData name,
                      inspect_xattr_cb *visit,
                      void *context)
{
    Gabion__GetXattrReply *reply;
    int rc = CALL_GET_XATTR(
        meta_to_inode(reader->meta, reader->inspection->inos[index]), &reply,
        .snapshot = reader->inspection->snapshot,
        .ino = reader->inspection->inos[index], .name = name);

    if (rc == 0) {
        rc = visit(context, name, reply->value);
        gabion__get_xattr_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

int inspect_xattrs(struct inspect_reader *reader,
                   size_t index,
                   inspect_xattr_cb *visit,
                   void *context)
{
    Gabion__GetXattrReply *list = nullptr;
    int rc =
        reader->known[index] == nullptr ? list_xattrs(reader, index, &list) : 0;
    const Gabion__InodeXattrs *known = reader->known[index];

    if (known != nullptr) {
        for (size_t i = 0; rc == 0 && i < known->n_name; i++) {
            rc = visit(context, known->name[i], known->value[i]);
        }
    } else if (list != nullptr) {
        for (size_t i = 0; rc == 0 && i < list->n_name; i++) {
            rc = read_xattr(reader, index, list->name[i], visit, context);
        }
    }
    gabion__get_xattr_reply__free_unpacked(list, nullptr);
    return rc;
}

void inspect_reader_close(struct inspect_reader *reader)
{
    for (size_t i = 0; i < INSPECT_QUERIES_MAX; i++) {
        gabion__inode_xattrs__free_unpacked(reader->known[i], nullptr);
        reader->known[i] = nullptr;
    }
}
