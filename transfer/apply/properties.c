#include "transfer/apply/properties.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/array.h"

#include "client/annotation/portable.h"

struct stream_inode properties_of_attr(const Gabion__Attr *attr)
{
    return (struct stream_inode){ .mode = attr->mode & ALLPERMS,
                                  .uid = attr->uid,
                                  .gid = attr->gid,
                                  .policy = attr->policy,
                                  .size = S_ISREG(attr->mode) ? attr->size : 0,
                                  .mtime_ns = attr->mtime_ns,
                                  .birth_ns = attr->birth_ns,
                                  .file_flags = attr->file_flags };
}

/* Replace borrowed bytes with a copy, or after a failure with NULL. */
static bool own(struct properties *properties, ProtobufCBinaryData *bytes)
{
    uint8_t *copy = bytes->len > 0 ? malloc(bytes->len) : nullptr;

    bytes->data =
        copy != nullptr ? memcpy(copy, bytes->data, bytes->len) : nullptr;
    properties->size += bytes->len;
    return copy != nullptr || bytes->len == 0;
}

/* An inspect_xattr_cb for a `struct properties`. */
static int add_xattr(void *context,
                     ProtobufCBinaryData name,
                     ProtobufCBinaryData value)
{
    struct properties *properties = context;
    struct stream_xattr xattr = { name, value };
    size_t n = properties->inode.n_xattrs;
    bool is_copied;

    if (properties_is_token(xattr.name)) {
        return 0;
    }
    if (n == STREAM_XATTRS_MAX || xattr.name.len > NAME_LENGTH_MAX ||
        xattr.value.len > XATTR_VALUE_MAX) {
        return -EPROTO;
    }
    if (ARRAY_GROW(&properties->xattrs, n) != 0) {
        return -ENOMEM;
    }
    is_copied = own(properties, &xattr.name);
    is_copied &= own(properties, &xattr.value);
    properties->xattrs[properties->inode.n_xattrs++] = xattr;
    properties->inode.xattrs = properties->xattrs;
    properties->size += sizeof xattr;
    return is_copied ? 0 : -ENOMEM;
}

int properties_copy(const struct stream_inode *inode,
                    struct properties *properties)
{
    int rc;

    properties->inode = *inode;
    properties->inode.xattrs = nullptr;
    properties->inode.n_xattrs = 0;
    rc = own(properties, &properties->inode.annotation) ? 0 : -ENOMEM;
    rc = own(properties, &properties->inode.carried) ? rc : -ENOMEM;
    for (size_t i = 0; rc == 0 && i < inode->n_xattrs; i++) {
        rc = add_xattr(properties, inode->xattrs[i].name,
                       inode->xattrs[i].value);
    }
    return rc;
}

void properties_clear(struct properties *properties)
{
    for (size_t i = 0; i < properties->inode.n_xattrs; i++) {
        free(properties->xattrs[i].name.data);
        free(properties->xattrs[i].value.data);
    }
    free(properties->xattrs);
    free(properties->inode.annotation.data);
    free(properties->inode.carried.data);
    *properties = (struct properties){ 0 };
}

int properties_read(struct inspect_reader *reader,
                    size_t index,
                    struct properties *properties)
{
    const Gabion__InodeInfo *info = reader->inspection->infos[index];
    const struct portable_inode original = {
        .bytes = { info->attr->ino, info->content_version },
        .is_directory = S_ISDIR(info->attr->mode),
        .annotation = info->annotation,
    };
    int rc = 0;

    properties->inode = properties_of_attr(info->attr);
    if (info->annotation.len > 0 && info->attr->ino != FILESYSTEM_ROOT) {
        rc = portable_clone(&original, STREAM_CONTENT_VERSION,
                            &properties->inode.annotation);
        properties->size = properties->inode.annotation.len;
    }
    return rc == 0 && info->attr->has_xattrs
               ? inspect_xattrs(reader, index, add_xattr, properties)
               : rc;
}
