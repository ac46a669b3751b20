#include "client/bulk/bulk.h"

#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/fs/client.h"
#include "client/meta/meta_client_internal.h"
#include "client/quota/quotas.h"

struct meta_client *bulk_meta(const struct client *client)
{
    return client->meta;
}

struct rpc_client *bulk_rpc(const struct client *client)
{
    return client->rpc;
}

void bulk_set_undo(struct client *client, bool is_undo)
{
    client->meta->is_undo = is_undo;
}

void bulk_ignore_flags(struct client *client)
{
    client->meta->ignores_flags = true;
}

void bulk_set_stamp(struct client *client, uint32_t stamp)
{
    client->meta->stamp = stamp;
}

uint64_t bulk_writer(const struct client *client)
{
    return session_writer(client->session);
}

void bulk_act_as_mirror(struct client *client)
{
    client->meta->is_mirror = true;
}

bool bulk_is_mirror(const struct client *client)
{
    return client->meta->is_mirror;
}

bool bulk_has_quotas(const struct client *client)
{
    return session_has_quotas(client->session);
}

int bulk_check_quota(struct client *client,
                     Gabion__QuotaKind kind,
                     uint64_t id,
                     struct quota_amount amount)
{
    struct quota_target target = { 0, 0, QUOTA_NO_OWNER, QUOTA_NO_OWNER };
    struct quota_charge charge = { 0 };
    int rc;

    if (kind == GABION__QUOTA_KIND__QUOTA_USER) {
        target.uid = (uint32_t)id;
    } else if (kind == GABION__QUOTA_KIND__QUOTA_GROUP) {
        target.gid = (uint32_t)id;
    } else {
        target.ino = id;
    }
    rc = quotas_find(client->quotas, target, &charge);
    if (rc == 0) {
        rc = quota_charge_begin(&charge, amount);
    }
    quota_charge_end(&charge);
    return rc;
}

static int follow_map(void *meta, struct cluster_map *newer)
{
    return meta_client_set_map(meta, newer);
}

int bulk_reader_open(struct bulk_reader *reader, struct cluster_map *map)
{
    const struct meta_client_config config = {
        .rpc = reader->rpc,
        .map = map,
        .timeout_ms = reader->timeout_ms,
        .is_interrupted = reader->is_interrupted,
    };
    int rc = meta_client_new(&config, &reader->meta);

    return rc != 0 ? rc
                   : map_watch_new(
                         reader->rpc, map,
                         (struct identity_origin){ .path = reader->identity },
                         follow_map, reader->meta, &reader->watch);
}

void bulk_reader_close(struct bulk_reader *reader)
{
    map_watch_free(reader->watch);
    meta_client_free(reader->meta);
}

bool bulk_is_interrupted(const struct meta_client *meta)
{
    return meta_client_is_interrupted(meta);
}

bool bulk_is_mirrored(const struct meta_client *meta, uint64_t ino)
{
    return meta_client_is_mirrored(meta, ino);
}

int bulk_get_attr(struct meta_client *meta,
                  uint64_t ino,
                  Gabion__Attr *ret_attr)
{
    return meta_client_get_attr(meta, ino, ret_attr);
}

int bulk_read_link(struct meta_client *meta,
                   uint64_t snapshot,
                   uint64_t ino,
                   char ret_target[PATH_MAX + 1])
{
    return meta_client_read_link(meta, snapshot, ino, ret_target);
}

int bulk_get_xattr(struct meta_client *meta,
                   uint64_t snapshot,
                   uint64_t ino,
                   const char *name,
                   ProtobufCBinaryData *ret_value)
{
    Gabion__GetXattrReply *reply = nullptr;
    int rc =
        CALL_GET_XATTR(meta_to_inode(meta, ino), &reply, .snapshot = snapshot,
                       .ino = ino, .name = wire_text(name));

    if (rc == 0 && ret_value != nullptr) {
        *ret_value = reply->value;
        reply->value = (ProtobufCBinaryData){ 0 };
    }
    gabion__get_xattr_reply__free_unpacked(reply, nullptr);
    return rc;
}

int bulk_list_xattrs(struct meta_client *meta,
                     uint64_t ino,
                     Gabion__GetXattrReply **ret_list)
{
    return CALL_GET_XATTR(meta_to_inode(meta, ino), ret_list, .ino = ino);
}

int bulk_is_in_trash(struct meta_client *meta,
                     uint64_t ino,
                     bool *ret_is_in_trash)
{
    Gabion__ReadTrashReply *reply = nullptr;
    int rc =
        CALL_READ_TRASH(meta_to_inode(meta, ino), &reply, .after_ino = ino);

    *ret_is_in_trash =
        rc == 0 && reply->n_entry > 0 && reply->entry[0]->ino == ino;
    gabion__read_trash_reply__free_unpacked(reply, nullptr);
    return rc;
}
