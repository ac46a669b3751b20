#include "cli/admin/s3_master.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cli/admin/newest_map.h"
#include "cluster/meta/ino.h"
#include "common/crypto/sealed_master.h"

#include "client/bulk/light_client.h"

int s3_inspect(const struct tree_call *call,
               uint64_t ino,
               Gabion__InspectReply **ret_reply,
               struct errmsg *msg)
{
    struct light_client light = { .rpc = call->rpc,
                                  .map = call->map,
                                  .msg = msg };
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery *queries[] = { &query };
    int rc;

    query.ino = ino;
    rc = CALL_INSPECT(light_to_inode(&light, ino), ret_reply, .query = queries,
                      .n_query = 1);
    light_client_close(&light);
    if (rc == 0 && (*ret_reply)->info[0]->error != 0) {
        rc = -(*ret_reply)->info[0]->error;
        errmsg_set(msg, "cannot read inode %" PRIu64 ": %s", ino, err_text(rc));
        gabion__inspect_reply__free_unpacked(*ret_reply, nullptr);
    }
    return rc;
}

int s3_master_read(const struct tree_call *call,
                   struct access_key_master *ret_master,
                   struct errmsg *msg)
{
    Gabion__InspectReply *reply;
    int rc = s3_inspect(call, FILESYSTEM_ROOT, &reply, msg);

    /* Nodes leave the secret out of their replies to clients. */
    if (rc == 0 && reply->info[0]->attr->has_annotation &&
        reply->info[0]->annotation.len == 0) {
        protobuf_c_message_free_unpacked(&reply->base, nullptr);
        rc = -EACCES;
    }
    if (rc == -EACCES) {
        errmsg_set(msg,
                   "permission denied: this command needs an administrator's "
                   "identity: give --identity, or set GABION_IDENTITY");
    }
    if (rc != 0) {
        return rc;
    }
    if (reply->info[0]->annotation.len == sizeof *ret_master) {
        memcpy(ret_master, reply->info[0]->annotation.data, sizeof *ret_master);
    } else if (reply->info[0]->annotation.len > 0) {
        errmsg_set(msg, SEALED_MASTER_ADVICE);
        rc = -EBADMSG;
    } else {
        errmsg_set(msg, "the cluster has no master secret for S3 users");
        rc = -ENOKEY;
    }
    protobuf_c_message_free_unpacked(&reply->base, nullptr);
    return rc;
}

/* Errors: -EUCLEAN the cluster has one already */
static int create_master(const struct tree_call *call, struct errmsg *msg)
{
    struct light_client light = { .rpc = call->rpc,
                                  .map = call->map,
                                  .msg = msg };
    Gabion__Attr root = { .ino = FILESYSTEM_ROOT };
    struct op_queue queue = { 0 };
    struct access_key_master master;
    int rc = access_key_generate_master(&master);

    if (rc != 0) {
        errmsg_set(msg, "cannot generate a secret: %s", err_text(rc));
        return rc;
    }
    rc = light_client_begin(&light, &queue);
    if (rc == 0) {
        rc = bulk_annotate(&queue, &(Gabion__InodeInfo){ .attr = &root },
                           (ProtobufCBinaryData){ sizeof master, master.bytes },
                           nullptr, 0);
    }
    rc = light_client_end(&light, &queue, rc, "store the master secret");
    light_client_close(&light);
    return rc;
}

int s3_master_prepare(struct tree_call *call,
                      struct access_key_master *ret_master,
                      struct errmsg *msg)
{
    int rc = s3_master_read(call, ret_master, msg);

    if (rc == -ENOKEY) {
        rc = create_master(call, msg);
        if (rc == 0 || rc == -EUCLEAN) {
            rc = s3_master_read(call, ret_master, msg);
        }
    }
    /* The cluster may have formed meanwhile. Its level decides on new users. */
    return rc != 0 ? rc : newest_map_await_level(call->rpc, &call->map);
}
