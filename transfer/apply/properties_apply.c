/* Gives properties to a live inode. */
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/name_order.h"

#include "client/annotation/portable.h"
#include "client/client.h"
#include "transfer/apply/properties.h"
#include "transfer/stream/stream_token.h"

bool properties_is_token(ProtobufCBinaryData name)
{
    const size_t length = strlen(STREAM_TOKEN_XATTR);

    return name.len >= length &&
           memcmp(name.data, STREAM_TOKEN_XATTR, length) == 0;
}

int properties_set_attr(struct op_queue *queue,
                        uint64_t ino,
                        const struct stream_inode *wanted,
                        uint32_t valid)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.ino = ino;
    body.valid = valid;
    body.mode = wanted->mode;
    body.uid = wanted->uid;
    body.gid = wanted->gid;
    body.size = wanted->size;
    body.atime_ns = wanted->mtime_ns;
    body.mtime_ns = wanted->mtime_ns;
    body.policy = (valid & PROPERTIES_SET_POLICY) != 0 ? wanted->policy : 0;
    op.body_case = GABION__OP__BODY_SET_ATTR;
    op.set_attr = &body;
    return op_queue_add(queue, ino, &op);
}

int properties_set_xattr(struct op_queue *queue,
                         uint64_t ino,
                         struct stream_xattr xattr)
{
    Gabion__SetXattr body = GABION__SET_XATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.ino = ino;
    body.name = xattr.name;
    body.value = xattr.value;
    op.body_case = GABION__OP__BODY_SET_XATTR;
    op.set_xattr = &body;
    return op_queue_add(queue, ino, &op);
}

int properties_remove_xattr(struct op_queue *queue,
                            uint64_t ino,
                            ProtobufCBinaryData name)
{
    Gabion__RemoveXattr body = GABION__REMOVE_XATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.ino = ino;
    body.name = name;
    op.body_case = GABION__OP__BODY_REMOVE_XATTR;
    op.remove_xattr = &body;
    return op_queue_add(queue, ino, &op);
}

static bool has_xattr(const struct stream_inode *inode,
                      ProtobufCBinaryData name)
{
    for (size_t i = 0; i < inode->n_xattrs; i++) {
        if (name_order_compare(&name, &inode->xattrs[i].name) == 0) {
            return true;
        }
    }
    return false;
}

static int remove_other_xattrs(struct op_queue *queue,
                               const struct properties_target *target,
                               const struct stream_inode *wanted)
{
    Gabion__GetXattrRequest query = GABION__GET_XATTR_REQUEST__INIT;
    Gabion__GetXattrReply *present = NULL;
    int rc;

    query.ino = target->ino;
    rc = meta_client_get_xattr(queue->client->meta, &query, &present);
    for (size_t i = 0; rc == 0 && i < present->n_name; i++) {
        if (!has_xattr(wanted, present->name[i]) &&
            !(target->keeps_token && properties_is_token(present->name[i]))) {
            rc = properties_remove_xattr(queue, target->ino, present->name[i]);
        }
    }
    gabion__get_xattr_reply__free_unpacked(present, NULL);
    return rc;
}

/* `set` is as in Annotate. */
static int annotate(struct op_queue *queue,
                    const Gabion__InodeInfo *live,
                    ProtobufCBinaryData annotation,
                    Gabion__SetAttr *set,
                    bool manages_retention)
{
    const struct portable_inode original = {
        .bytes = { live->attr->ino, STREAM_CONTENT_VERSION },
        .is_directory = S_ISDIR(live->attr->mode),
        .annotation = annotation,
    };
    Gabion__Annotate body = GABION__ANNOTATE__INIT;
    Gabion__Op op = GABION__OP__INIT;
    int rc;

    if (live->attr->ino == CLUSTER_ROOT_INO ||
        (set == NULL && annotation.len + live->annotation.len == 0)) {
        return 0;
    }
    rc = portable_clone(&original, live->content_version, &body.annotation);
    body.ino = live->attr->ino;
    body.expected = live->annotation;
    body.set = set;
    op.body_case = GABION__OP__BODY_ANNOTATE;
    op.annotate = &body;
    op.manages_retention = manages_retention;
    if (rc == 0 && (set != NULL || name_order_compare(&body.expected,
                                                      &body.annotation) != 0)) {
        rc = op_queue_add(queue, body.ino, &op);
    }
    free(body.annotation.data);
    return rc;
}

int properties_set_annotation(struct op_queue *queue,
                              const Gabion__InodeInfo *live,
                              ProtobufCBinaryData annotation,
                              bool manages_retention)
{
    return annotate(queue, live, annotation, NULL, manages_retention);
}

/* The mode of a locked version follows its grants. */
static int apply_retained(struct op_queue *queue,
                          const Gabion__InodeInfo *live,
                          const struct stream_inode *wanted)
{
    const struct stream_inode present = properties_of_attr(live->attr);
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;

    set.ino = live->attr->ino;
    set.mode = wanted->mode;
    set.uid = wanted->uid;
    set.gid = wanted->gid;
    set.mtime_ns = wanted->mtime_ns;
    if (set.mode != present.mode || set.uid != present.uid ||
        set.gid != present.gid || set.mtime_ns != present.mtime_ns) {
        set.valid = FS_SET_MODE | FS_SET_UID | FS_SET_GID | FS_SET_MTIME;
    }
    return annotate(queue, live, wanted->annotation,
                    set.valid != 0 ? &set : NULL, true);
}

static int apply_all(struct op_queue *queue,
                     const struct properties_target *target,
                     const struct stream_inode *wanted)
{
    const Gabion__InodeInfo *live = target->live;
    uint32_t valid = FS_SET_MODE | FS_SET_UID | FS_SET_GID | FS_SET_MTIME |
                     (target->is_new ? FS_SET_ATIME : 0);
    int rc = live != NULL
                 ? properties_set_annotation(queue, live, wanted->annotation,
                                             target->manages_retention)
                 : 0;

    if (rc == 0 && live != NULL && live->attr->has_xattrs) {
        rc = remove_other_xattrs(queue, target, wanted);
    }
    for (size_t i = 0; rc == 0 && i < wanted->n_xattrs; i++) {
        rc = properties_set_xattr(queue, target->ino, wanted->xattrs[i]);
    }
    return rc != 0 ? rc
                   : properties_set_attr(queue, target->ino, wanted, valid);
}

int properties_apply(struct op_queue *queue,
                     const struct properties_target *target,
                     const struct stream_inode *wanted)
{
    const Gabion__InodeInfo *live = target->live;

    return live != NULL && S_ISREG(live->attr->mode) && live->attr->is_retained
               ? apply_retained(queue, live, wanted)
               : apply_all(queue, target, wanted);
}
