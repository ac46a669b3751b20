/* Reads stored extended attributes. A program that needs those of one file
 * (chown -R, rsync -X, ls -l) probably needs those of its siblings next, so
 * they are prefetched. */
#include <assert.h>
#include <string.h>

#include "cluster/validate/validate.h"
#include "common/acl.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/fs/fs_impl.h"

/* Number of entries of a listing that one request considers. */
constexpr unsigned SIBLINGS_MAX = 256;

struct batch {
    inode_stamp stamp; /* taken before the inodes were chosen */
    size_t n;
    uint64_t inos[XATTRS_ALSO_MAX];
    struct inode
        *inodes[XATTRS_ALSO_MAX]; /* counted, so that recalls reach them */
};

/* The shard does not know the deferred changes of an inode yet, so an inode
 * that has some is left out. */
static void add_siblings(struct client *client, struct batch *batch)
{
    uint64_t ino = batch->inos[0];
    uint64_t siblings[SIBLINGS_MAX];
    size_t n = name_cache_near(client->names, ino, NAME_NEAR_SIBLINGS,
                               SIBLINGS_MAX, siblings);

    for (size_t i = 0; i < n && batch->n < XATTRS_ALSO_MAX; i++) {
        struct inode *inode = inode_find(client->inodes, siblings[i]);

        if (siblings[i] != ino && inode != nullptr &&
            inode_lacks_xattrs(inode) &&
            !session_has_deferred(client->session, siblings[i])) {
            batch->inos[batch->n] = siblings[i];
            batch->inodes[batch->n++] = inode;
        } else {
            inode_put(inode);
        }
    }
}

static int fetch(struct client *client, struct batch *batch)
{
    Gabion__GetXattrReply *reply;
    size_t next = 0;
    int rc = CALL_GET_XATTR(meta_to_inode(client->meta, batch->inos[0]), &reply,
                            .ino = batch->inos[0], .also = batch->inos,
                            .n_also = batch->n);

    if (rc != 0) {
        return rc;
    }
    /* In case its values are too large for `also`. */
    inode_cache_xattrs(batch->inodes[0], batch->stamp, reply->name, nullptr,
                       reply->n_name);
    for (size_t i = 0; i < batch->n && next < reply->n_also; i++) {
        if (reply->also[next]->ino == batch->inos[i]) {
            const Gabion__InodeXattrs *all = reply->also[next++];

            inode_cache_xattrs(batch->inodes[i], batch->stamp, all->name,
                               all->value, all->n_name);
        }
    }
    gabion__get_xattr_reply__free_unpacked(reply, nullptr);
    return 0;
}

int fs_xattr_prefetch(struct client *client, struct inode *inode)
{
    struct batch batch = { .stamp = inode_table_now(client->inodes),
                           .n = 1,
                           .inos = { inode_number(inode) },
                           .inodes = { inode } };
    int rc;

    if (!inode_lacks_xattrs(inode) || !leases_cover_files(client->leases)) {
        return 0;
    }
    add_siblings(client, &batch);
    rc = fetch(client, &batch);
    for (size_t i = 1; i < batch.n; i++) {
        inode_put(batch.inodes[i]);
    }
    return rc;
}

void fs_xattr_add(struct xattr_output *output, const void *data, size_t length)
{
    if (length > 0 && output->length + length <= output->size) {
        memcpy(output->data + output->length, data, length);
    }
    output->length += length;
}

int fs_xattr_get(struct client *client,
                 struct inode *inode,
                 const char *name,
                 struct xattr_output *output)
{
    uint8_t value[INODE_XATTR_VALUE_MAX];
    size_t length;
    Gabion__Attr attr;
    int rc = fs_attr_get(client, inode, &attr);

    assert(output->length == 0); /* an ACL is edited in place */
    if (rc != 0) {
        return rc;
    }
    rc = attr.has_xattrs ? inode_xattr(inode, name, value, &length) : -ENODATA;
    if (rc == -EAGAIN) {
        rc = fs_xattr_prefetch(client, inode);
        if (rc != 0) {
            return rc;
        }
        rc = inode_xattr(inode, name, value, &length);
    }
    if (rc == 0) {
        fs_xattr_add(output, value, length);
    } else if (rc == -EAGAIN) {
        Gabion__GetXattrReply *reply;

        rc = inode_fetch_xattr(inode, client->meta, name, &reply);
        if (rc == 0) {
            fs_xattr_add(output, reply->value.data, reply->value.len);
            gabion__get_xattr_reply__free_unpacked(reply, nullptr);
        }
    }
    /* A local chmod(2) does not update the cached or stored ACL. */
    if (rc == 0 && strcmp(name, ACL_XATTR_ACCESS) == 0 &&
        output->length <= output->size &&
        acl_check((uint8_t *)output->data, output->length) == 0) {
        acl_chmod((uint8_t *)output->data, output->length,
                  fs_current_mode(inode, &attr));
    }
    return rc;
}
