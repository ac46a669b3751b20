/* Submitting ops, alone or in batches. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "proto/wire.h"

#include "client/name/inspect_cache.h"
#include "client/whole/whole_impl.h"

int whole_new_ino(struct client *client,
                  uint64_t directory,
                  unsigned slot,
                  uint64_t *ret_ino)
{
    int rc = session_new_ino(client->session, slot, ret_ino);

    if (rc == 0) {
        *ret_ino = ino_in_realm(*ret_ino, ino_realm(directory));
    }
    return rc;
}

/* The result of Publish has the directory's attributes, but neither a lease nor
 * the annotation. If the client has both before the op, it knows all that a
 * listing of the directory's parent in another shard would query. */
struct leased_directory {
    const struct client *client;    /* borrowed */
    inode_stamp stamp;              /* before the lease was checked */
    ProtobufCBinaryData annotation; /* owned; NULL: nothing will be cached */
};

/* A name_cache_use_blob() callback. */
static int keep_annotation(void *context, const Gabion__InodeInfo *from)
{
    struct leased_directory *directory = context;
    const struct meta_client *meta = directory->client->meta;
    ProtobufCBinaryData *to = &directory->annotation;

    if (meta_client_shard(meta, from->attr->ino) !=
        meta_client_shard(meta, from->attr->parent)) {
        to->len = from->annotation.len;
        to->data = malloc(to->len + 1);
    }
    if (to->data != nullptr) {
        memcpy(to->data, from->annotation.data, to->len);
    }
    return 0;
}

static struct leased_directory find_leased(struct client *client,
                                           const Gabion__Op *op)
{
    struct leased_directory directory = { .client = client };

    if (client->inspected != nullptr &&
        op->body_case == GABION__OP__BODY_PUBLISH) {
        directory.stamp = inode_table_now(client->inodes);
        if (name_cache_use_blob(client->names, NAME_BLOB_ANNOTATION,
                                op->publish->parent, keep_annotation,
                                &directory) != 0) {
            assert(directory.annotation.data == nullptr);
        }
    }
    return directory;
}

/* `found` is from the op's result, and may be NULL. */
static void cache_leased(const struct leased_directory *directory,
                         const Gabion__Attr *found)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeInfo info = GABION__INODE_INFO__INIT;
    Gabion__Attr attr;

    if (directory->annotation.data == nullptr || found == nullptr) {
        return;
    }
    attr = attr_copy(found);
    attr.is_shared = true;
    info.attr = &attr;
    info.annotation = directory->annotation;
    query.ino = attr.ino;
    query.name = wire_text(INSPECT_CACHE_SELF);
    query.wants_lease = true;
    inspect_cache_put(directory->client->inspected, &query, &info,
                      directory->stamp);
}

/* These ops are never deferred, so a lease of the directory ends with them. */
static int submit(struct client *client,
                  struct fs_effect effect,
                  Gabion__Op *op,
                  size_t n_more,
                  struct session_result *ret_result)
{
    struct fs_submission submission = { .op = op,
                                        .n_more = n_more,
                                        .effects[0] = effect };
    int rc = effect.parent != 0 && effect.ino != 0
                 ? leases_expose(client->leases, effect.ino, effect.parent)
                 : 0;

    if (rc == 0) {
        rc = leases_flush_to_destroy(client->leases, 0);
    }
    if (rc == 0) {
        bool may_remove =
            effect.parent != 0 && op->body_case != GABION__OP__BODY_PUBLISH;
        const char *self = may_remove ? INSPECT_CACHE_SELF : nullptr;

        inspect_cache_begin_change(client->inspected, effect.parent, self);
        inspect_cache_begin_change(client->inspected, effect.parent,
                                   effect.name);
        rc = fs_submit(client, &submission);
        inspect_cache_end_change(client->inspected, effect.parent, effect.name);
        inspect_cache_end_change(client->inspected, effect.parent, self);
    }
    if (rc == 0) {
        fs_invalidate_names(client, &submission, 0);
    }
    *ret_result = submission.result;
    return rc;
}

int whole_submit(struct client *client,
                 struct fs_effect effect,
                 Gabion__Op *op,
                 Gabion__Attr *attr)
{
    struct leased_directory directory = find_leased(client, op);
    struct session_result result;
    const Gabion__Attr *found;
    int rc;

    op->manages_retention = client->config.manages_retention;
    rc = submit(client, effect, op, 0, &result);
    if (rc == 0) {
        cache_leased(&directory, session_result_attr(&result, effect.parent));
    }
    free(directory.annotation.data);
    found = attr != nullptr ? session_result_attr(&result, attr->ino) : nullptr;
    if (found != nullptr) {
        *attr = *found;
    }
    session_result_clear(&result);
    return rc;
}

/* The hold keeps the inode, which shows that the op has been applied if the
 * reply is lost. */
int whole_submit_creation(struct client *client,
                          struct fs_name name,
                          Gabion__Op *op,
                          uint64_t created,
                          struct fs_info *ret_info)
{
    Gabion__Attr attr = { .ino = created };
    const Gabion__InodeInfo info = { .attr = &attr };
    struct inode *inode;
    int rc = inode_hold(client->inodes, created, nullptr, &inode);

    if (rc != 0) {
        return rc;
    }
    rc = whole_submit(client, on_name(name, 0), op, &attr);

    /* A result omits the attributes of a directory in another shard. */
    if (rc == 0 && ret_info != nullptr && whole_is_partial(&info) &&
        meta_client_get_attr(client->meta, created, &attr) != 0) {
        rc = -EIO;
    }
    if (rc == 0 && ret_info != nullptr) {
        *ret_info = whole_info(client, &info);
    }
    inode_close(inode);
    return rc;
}

/* ----------------------------------------------------------------- batches */

Gabion__Op *whole_batch_add(struct whole_batch *batch)
{
    assert(batch->n_ops < WHOLE_BATCH_MAX);
    return &batch->ops[++batch->n_ops];
}

/* Submit an op of the batch again, alone, because its slot has moved. Its new
 * result replaces the old one. */
static void resubmit(struct client *client,
                     struct fs_effect effect,
                     Gabion__Op *op,
                     Gabion__OpResult **result)
{
    struct session_result again;
    int rc = submit(client, effect, op, 0, &again);

    if (rc == 0) {
        Gabion__OpResult *old = *result;

        *result = again.reply->result[0];
        again.reply->result[0] = old;
    } else {
        (*result)->error = -rc;
    }
    session_result_clear(&again);
}

/* session_submit_batch() returns no results if the first op fails, so the
 * message starts with one that does nothing. */
int whole_batch_submit(struct client *client,
                       struct fs_effect effect,
                       struct whole_batch *batch)
{
    Gabion__GiveLeases nothing = GABION__GIVE_LEASES__INIT;
    Gabion__Op *first = &batch->ops[0];
    int rc;

    *first = session_op(&nothing.base);
    rc = submit(client, effect, first, batch->n_ops, &batch->result);
    first->give_leases = nullptr;
    batch->n_ops = rc == 0 ? batch->result.reply->n_result - 1 : 0;
    for (size_t i = 1; i <= batch->n_ops; i++) {
        if (batch->result.reply->result[i]->error == ERR_SLOT_MOVED) {
            resubmit(client, effect, &batch->ops[i],
                     &batch->result.reply->result[i]);
        }
    }
    return rc;
}

const Gabion__OpResult *whole_batch_result(const struct whole_batch *batch,
                                           size_t index)
{
    assert(index < batch->n_ops);
    return batch->result.reply->result[1 + index];
}

void whole_batch_clear(struct whole_batch *batch)
{
    session_result_clear(&batch->result);
    batch->n_ops = 0;
}
