/* Prefetching extended attributes. A program that needs those of one file
 * (chown -R, rsync -X, ls -l) probably needs those of its siblings next. */
#include "proto/validate.h"

#include "client/fs_impl.h"

/* Number of entries of a listing that one request considers. */
#define SIBLINGS_MAX 256u

struct batch {
    inode_stamp stamp; /* taken before the inodes were chosen */
    size_t n;
    uint64_t inos[XATTRS_ALSO_MAX];
    struct inode
        *inodes[XATTRS_ALSO_MAX]; /* counted, so that recalls reach them */
};

/* The shard does not know the deferred changes of an inode yet, so an inode
 * that has some is left out. */
static void add_sibling(struct client *client,
                        struct batch *batch,
                        uint64_t ino)
{
    struct inode *inode = inode_find(client->inodes, ino);

    if (inode != NULL && inode_lacks_xattrs(inode) &&
        !session_has_deferred(client->session, ino)) {
        batch->inos[batch->n] = ino;
        batch->inodes[batch->n++] = inode;
    } else {
        inode_put(inode);
    }
}

static void add_siblings(struct client *client, struct batch *batch)
{
    uint64_t ino = batch->inos[0];
    uint64_t siblings[SIBLINGS_MAX];
    size_t n = name_cache_near(client->names, ino, NAME_NEAR_SIBLINGS,
                               SIBLINGS_MAX, siblings);

    for (size_t i = 0; i < n && batch->n < XATTRS_ALSO_MAX; i++) {
        if (siblings[i] != ino) {
            add_sibling(client, batch, siblings[i]);
        }
    }
}

static int fetch(struct client *client, struct batch *batch)
{
    Gabion__GetXattrRequest query = GABION__GET_XATTR_REQUEST__INIT;
    Gabion__GetXattrReply *reply;
    size_t next = 0;
    int rc;

    query.ino = batch->inos[0];
    query.also = batch->inos;
    query.n_also = batch->n;
    rc = meta_client_get_xattr(client->meta, &query, &reply);
    if (rc != 0) {
        return rc;
    }
    /* In case its values are too large for `also`. */
    inode_cache_xattr_names(batch->inodes[0], batch->stamp, reply->name,
                            reply->n_name);
    for (size_t i = 0; i < batch->n && next < reply->n_also; i++) {
        if (reply->also[next]->ino == batch->inos[i]) {
            inode_cache_xattrs(batch->inodes[i], batch->stamp,
                               reply->also[next++]);
        }
    }
    gabion__get_xattr_reply__free_unpacked(reply, NULL);
    return 0;
}

int fs_prefetch_xattrs(struct client *client, struct inode *inode)
{
    struct batch batch = { .stamp = inode_table_now(client->inodes),
                           .n = 1,
                           .inos = { inode_number(inode) },
                           .inodes = { inode } };
    int rc;

    /* At a lower feature level, the node may ignore `also`. */
    if (!inode_lacks_xattrs(inode) ||
        !leases_cover_files(client->leases, batch.inos[0])) {
        return 0;
    }
    add_siblings(client, &batch);
    rc = fetch(client, &batch);
    for (size_t i = 1; i < batch.n; i++) {
        inode_put(batch.inodes[i]);
    }
    return rc;
}
