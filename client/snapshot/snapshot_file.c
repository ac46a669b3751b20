/* The data, link targets and xattrs of inodes in snapshots. The file layer
 * reads the data as that of any file, under the inode's id. */
#include <stdlib.h>
#include <string.h>

#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/annotation/portable.h"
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

void fs_snapshot_close(struct file *file)
{
    file_put(file);
}

int fs_snapshot_read(struct file *file,
                     uint64_t offset,
                     size_t size,
                     void *buffer,
                     struct read_view *view)
{
    return file_read_view(file, offset, size, buffer, view);
}

int fs_snapshot_seek(struct file *file,
                     uint64_t offset,
                     int whence,
                     uint64_t *ret_offset)
{
    return file_seek(file, offset, whence, ret_offset);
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

/* Add the value of `name` among `n` xattrs; if that is NULL, all names. */
static int add_xattrs(struct xattr_output *output,
                      const char *name,
                      const ProtobufCBinaryData *names,
                      const ProtobufCBinaryData *values,
                      size_t n)
{
    if (name == nullptr) {
        fs_xattr_add_names(output, names, n);
        return 0;
    }
    for (size_t i = 0; i < n; i++) {
        if (names[i].len == strlen(name) &&
            memcmp(names[i].data, name, names[i].len) == 0) {
            fs_xattr_add(output, values[i].data, values[i].len);
            return 0;
        }
    }
    return -ENODATA;
}

int snapshot_file_xattr(struct xattr_output *output,
                        const char *name,
                        const struct snapshot_inode *inode)
{
    Gabion__GetXattrRequest request =
        GET_XATTR_REQUEST(.snapshot = inode->snapshot, .ino = inode->attr.ino,
                          .name = wire_text(name != nullptr ? name : ""));
    struct client *client = output->caller->client;
    Gabion__GetXattrReply *reply;
    Gabion__InodeXattrs *all;
    int rc = snapshot_cache_xattrs(&client->snapshots->cache, inode, &all);

    if (rc != 0) {
        return rc;
    }
    if (all != nullptr) {
        rc = add_xattrs(output, name, all->name, all->value, all->n_name);
        gabion__inode_xattrs__free_unpacked(all, nullptr);
        return rc;
    }
    rc = call_get_xattr(meta_to_inode(client->meta, inode->attr.ino), &request,
                        &reply);
    if (rc == 0) {
        rc = name != nullptr
                 ? add_xattrs(output, name, &request.name, &reply->value, 1)
                 : add_xattrs(output, name, reply->name, reply->name,
                              reply->n_name);
        gabion__get_xattr_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

static int get_annotation(struct xattr_output *output,
                          uint64_t id,
                          const struct snapshot_inode *inode)
{
    Gabion__InodeQuery body = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery *bodies[] = { &body };
    struct client *client = output->caller->client;
    ProtobufCBinaryData value = { 0 };
    struct file *file;
    Gabion__InspectReply *reply;
    int rc = fs_snapshot_open(client, id, &file);

    if (rc != 0) {
        return rc;
    }
    body.ino = inode->attr.ino;
    rc = CALL_INSPECT(meta_to_inode(client->meta, body.ino), &reply,
                      .snapshot = inode->snapshot, .query = bodies,
                      .n_query = 1);
    if (rc == 0) {
        rc = fs_export_annotation(reply->info[0], file, &value);
    }
    fs_xattr_add(output, value.data, value.len);
    free(value.data);
    gabion__inspect_reply__free_unpacked(reply, nullptr);
    file_put(file);
    return rc;
}

int fs_snapshot_getxattr(const struct fs_caller *caller,
                         uint64_t id,
                         const char *name,
                         char ret_value[XATTR_SIZE_MAX],
                         size_t *ret_length)
{
    struct xattr_output output = { caller, ret_value, XATTR_SIZE_MAX, 0 };
    struct snapshot_node node;
    const Gabion__Attr *attr = &node.inode.attr;
    int rc = snapshot_node_get(caller->client, id, &node);

    if (rc != 0) {
        return rc;
    }
    if (name == nullptr) {
        if (fs_shows_annotation(caller, attr)) {
            fs_xattr_add(&output, PORTABLE_XATTR, sizeof PORTABLE_XATTR);
        }
        rc = attr->has_xattrs ? snapshot_file_xattr(&output, name, &node.inode)
                              : 0;
    } else if (strcmp(name, PORTABLE_XATTR) == 0) {
        rc = fs_shows_annotation(caller, attr)
                 ? get_annotation(&output, id, &node.inode)
                 : -ENODATA;
    } else if (strcmp(name, FS_XATTR_POLICY) == 0) {
        policies_name(&caller->client->policies, attr->policy, ret_value);
        output.length = strlen(ret_value);
    } else {
        rc = attr->has_xattrs ? snapshot_file_xattr(&output, name, &node.inode)
                              : -ENODATA;
    }
    *ret_length = output.length;
    return rc == 0 && output.length > XATTR_SIZE_MAX ? -E2BIG : rc;
}
