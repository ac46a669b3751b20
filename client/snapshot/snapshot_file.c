/* The data, link targets and xattrs of inodes in snapshots. The file layer
 * reads the data as that of any file, under the inode's id. */
#include <stdlib.h>
#include <string.h>

#include "proto/wire.h"

#include "client/snapshot/snapshot_impl.h"

int snapshot_file_layout(void *context,
                         uint64_t id,
                         uint64_t offset,
                         uint32_t limit,
                         struct layout *ret_layout)
{
    struct client *client = context;
    struct snapshot_cache *cache = &client->snapshots->cache;
    Gabion__GetLayoutReply *page;
    struct snapshot_node node;
    int rc = snapshot_node_get(client, id, &node);

    if (rc == 0 && !snapshot_cache_has(cache, &node.inode)) {
        rc = snapshot_node_missed(client, node.found_in);
    }
    if (rc == 0) {
        rc = snapshot_cache_layout(cache, &node.inode, offset, limit, &page);
    }
    return rc != 0
               ? rc
               : file_meta_take_layout(&client->file_meta, node.inode.attr.ino,
                                       page, ret_layout);
}

int fs_snapshot_open(struct client *client, uint64_t id, struct file **ret_file)
{
    return file_get(client->files, id, ret_file);
}

int fs_snapshot_readlink(struct client *client,
                         uint64_t id,
                         char ret_target[PATH_MAX + 1])
{
    struct snapshot_node node;
    int rc = snapshot_node_get(client, id, &node);

    return rc != 0 ? rc
                   : meta_client_read_link(client->meta, node.inode.snapshot,
                                           node.inode.attr.ino, ret_target);
}

/* ------------------------------------------------------------------ xattrs */

/* One call of fs_snapshot_getxattr(). All is borrowed. */
struct query {
    const struct fs_caller *caller;
    const char *name;
    char *value;
    size_t length; /* also counts the bytes that do not fit */
};

static void add_bytes(struct query *query, ProtobufCBinaryData bytes)
{
    if (bytes.len > 0 && query->length + bytes.len <= XATTR_SIZE_MAX) {
        memcpy(query->value + query->length, bytes.data, bytes.len);
    }
    query->length += bytes.len;
}

/* Add the requested one of `n` xattrs, or the names of all. */
static int add_xattrs(struct query *query,
                      const ProtobufCBinaryData *names,
                      const ProtobufCBinaryData *values,
                      size_t n)
{
    for (size_t i = 0; i < n; i++) {
        char name[NAME_LENGTH_MAX + 1] = "";

        memcpy(name, names[i].data, names[i].len);
        if (query->name == NULL && fs_lists_xattr(query->caller, name)) {
            add_bytes(query, wire_bytes(name, names[i].len + 1));
        } else if (query->name != NULL && strcmp(name, query->name) == 0) {
            add_bytes(query, values[i]);
            return 0;
        }
    }
    return query->name == NULL ? 0 : -ENODATA;
}

static int get_stored(struct query *query, const struct snapshot_inode *inode)
{
    Gabion__GetXattrRequest request = GABION__GET_XATTR_REQUEST__INIT;
    struct client *client = query->caller->client;
    Gabion__GetXattrReply *reply;
    Gabion__InodeXattrs *all;
    int rc = snapshot_cache_xattrs(&client->snapshots->cache, inode, &all);

    if (rc != 0) {
        return rc;
    }
    if (all != NULL) {
        rc = add_xattrs(query, all->name, all->value, all->n_name);
        gabion__inode_xattrs__free_unpacked(all, NULL);
        return rc;
    }
    request.snapshot = inode->snapshot;
    request.ino = inode->attr.ino;
    request.name = wire_text(query->name != NULL ? query->name : "");
    rc = meta_client_get_xattr(client->meta, &request, &reply);
    if (rc == 0) {
        rc = query->name != NULL
                 ? add_xattrs(query, &request.name, &reply->value, 1)
                 : add_xattrs(query, reply->name, reply->name, reply->n_name);
        gabion__get_xattr_reply__free_unpacked(reply, NULL);
    }
    return rc;
}

static int get_annotation(struct query *query,
                          uint64_t id,
                          const struct snapshot_inode *inode)
{
    Gabion__InspectRequest request = GABION__INSPECT_REQUEST__INIT;
    Gabion__InodeQuery body = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery *bodies[] = { &body };
    struct client *client = query->caller->client;
    ProtobufCBinaryData value = { 0 };
    struct file *file;
    Gabion__InspectReply *reply;
    int rc = fs_snapshot_open(client, id, &file);

    if (rc != 0) {
        return rc;
    }
    body.ino = inode->attr.ino;
    request.snapshot = inode->snapshot;
    request.query = bodies;
    request.n_query = 1;
    rc = meta_client_read(client->meta, body.ino, "/gabion.Meta/Inspect",
                          &request.base, &gabion__inspect_reply__descriptor,
                          &reply);
    if (rc == 0) {
        rc = fs_export_annotation(reply->info[0], file, &value);
    }
    add_bytes(query, value);
    free(value.data);
    gabion__inspect_reply__free_unpacked(reply, NULL);
    file_put(file);
    return rc;
}

int fs_snapshot_getxattr(const struct fs_caller *caller,
                         uint64_t id,
                         const char *name,
                         char ret_value[XATTR_SIZE_MAX],
                         size_t *ret_length)
{
    struct query query = { caller, name, ret_value, 0 };
    struct snapshot_node node;
    const Gabion__Attr *attr = &node.inode.attr;
    int rc = snapshot_node_get(caller->client, id, &node);

    if (rc != 0) {
        return rc;
    }
    if (name == NULL) {
        if (fs_shows_annotation(caller, attr)) {
            add_bytes(&query, wire_bytes(FS_XATTR_ANNOTATION,
                                         sizeof FS_XATTR_ANNOTATION));
        }
        rc = attr->has_xattrs ? get_stored(&query, &node.inode) : 0;
    } else if (strcmp(name, FS_XATTR_ANNOTATION) == 0) {
        rc = fs_shows_annotation(caller, attr)
                 ? get_annotation(&query, id, &node.inode)
                 : -ENODATA;
    } else if (strcmp(name, FS_XATTR_POLICY) == 0) {
        policies_name(caller->client->policies, attr->policy, ret_value);
        query.length = strlen(ret_value);
    } else {
        rc = attr->has_xattrs ? get_stored(&query, &node.inode) : -ENODATA;
    }
    *ret_length = query.length;
    return rc == 0 && query.length > XATTR_SIZE_MAX ? -E2BIG : rc;
}
