/* Reading POSIX ACLs, through the cache of directories. */
#include <stdlib.h>
#include <string.h>

#include "common/acl.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/whole/whole_impl.h"

/* The caller frees `ret_value->data`. */
static int fetch(struct client *client,
                 uint64_t ino,
                 const char *name,
                 ProtobufCBinaryData *ret_value)
{
    Gabion__GetXattrReply *reply;
    int rc = CALL_GET_XATTR(meta_to_inode(client->meta, ino), &reply,
                            .ino = ino, .name = wire_text(name));

    if (rc != 0) {
        return rc == -ENODATA ? 0 : rc;
    }
    rc = acl_check(reply->value.data, reply->value.len) == 0 ? 0 : -EPROTO;
    if (rc == 0) {
        *ret_value = reply->value;
        reply->value = (ProtobufCBinaryData){ 0 };
    }
    gabion__get_xattr_reply__free_unpacked(reply, nullptr);
    return rc;
}

static int copy_acl(void *context, const Gabion__InodeInfo *info)
{
    ProtobufCBinaryData *copy = context;

    copy->data = malloc(info->annotation.len + 1);
    if (copy->data == nullptr) {
        return -ENOMEM;
    }
    copy->len = info->annotation.len;
    memcpy(copy->data, info->annotation.data, copy->len);
    return 0;
}

static int get_of_directory(struct client *client,
                            uint64_t ino,
                            const char *name,
                            enum name_blob blob,
                            ProtobufCBinaryData *ret_value)
{
    inode_stamp stamp;
    int rc = name_cache_use_blob(client->names, blob, ino, copy_acl, ret_value);

    if (rc != -ENODATA) {
        return rc;
    }
    stamp = inode_table_now(client->inodes);
    rc = fetch(client, ino, name, ret_value);
    if (rc == 0) {
        Gabion__Attr attr = { .ino = ino };
        const Gabion__InodeInfo info = { .attr = &attr,
                                         .annotation = *ret_value };

        name_cache_put_blob(client->names, blob, &info, stamp);
    }
    return rc;
}

int fs_whole_get_acl(struct client *client,
                     const struct fs_info *info,
                     enum fs_acl_kind kind,
                     struct fs_acl *ret_acl)
{
    const bool is_default = kind == FS_ACL_DEFAULT;
    const char *name = is_default ? ACL_XATTR_DEFAULT : ACL_XATTR_ACCESS;
    const enum name_blob blob =
        is_default ? NAME_BLOB_DEFAULT_ACL : NAME_BLOB_ACCESS_ACL;
    ProtobufCBinaryData value = { 0 };
    int rc = 0;

    if (info->has_xattrs) {
        rc = S_ISDIR(info->mode)
                 ? get_of_directory(client, info->ino, name, blob, &value)
                 : fetch(client, info->ino, name, &value);
    }
    *ret_acl = (struct fs_acl){ value.data, value.len };
    return rc;
}
