/* Gives properties to a live inode. */
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/name_order.h"
#include "cluster/meta/xattr_limits.h"

#include "client/annotation/portable.h"
#include "client/bulk/bulk.h"
#include "transfer/apply/properties.h"
#include "transfer/stream/stream_token.h"

static_assert(STREAM_XATTRS_MAX >= XATTRS_MAX, "every inode can be sent");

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
    const struct bulk_attr attr = {
        .valid = valid,
        .mode = wanted->mode,
        .uid = wanted->uid,
        .gid = wanted->gid,
        .policy = wanted->policy,
        .size = wanted->size,
        .time_ns = wanted->mtime_ns,
        .birth_ns = (valid & FS_SET_MTIME) != 0 ? wanted->birth_ns : 0,
    };

    return bulk_set_attr(queue, ino, attr);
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
    Gabion__GetXattrReply *present = nullptr;
    int rc = bulk_list_xattrs(bulk_meta(queue->client), target->ino, &present);

    for (size_t i = 0; rc == 0 && i < present->n_name; i++) {
        if (!has_xattr(wanted, present->name[i]) &&
            !(target->keeps_token && properties_is_token(present->name[i]))) {
            rc = bulk_remove_xattr(queue, target->ino, present->name[i]);
        }
    }
    gabion__get_xattr_reply__free_unpacked(present, nullptr);
    return rc;
}

/* Small values come first, because they may replace large ones, whose number is
 * limited. */
static int set_xattrs(struct op_queue *queue,
                      uint64_t ino,
                      const struct stream_inode *wanted)
{
    int rc = 0;

    for (int is_large = 0; is_large <= 1; is_large++) {
        for (size_t i = 0; rc == 0 && i < wanted->n_xattrs; i++) {
            const struct stream_xattr *xattr = &wanted->xattrs[i];

            if ((xattr->value.len > XATTR_SMALL_MAX) == is_large) {
                rc = bulk_set_xattr(queue, ino, xattr->name, xattr->value);
            }
        }
    }
    return rc;
}

/* `set` may be NULL. */
static int annotate(struct op_queue *queue,
                    const Gabion__InodeInfo *live,
                    ProtobufCBinaryData annotation,
                    const struct bulk_attr *set,
                    bool manages_retention)
{
    const struct portable_inode original = {
        .bytes = { live->attr->ino, STREAM_CONTENT_VERSION },
        .is_directory = S_ISDIR(live->attr->mode),
        .annotation = annotation,
    };
    ProtobufCBinaryData cloned = { 0 };
    int rc;

    if (live->attr->ino == FILESYSTEM_ROOT ||
        (set == nullptr && annotation.len + live->annotation.len == 0)) {
        return 0;
    }
    rc = portable_clone(&original, live->content_version, &cloned);
    if (rc == 0 && (set != nullptr ||
                    name_order_compare(&live->annotation, &cloned) != 0)) {
        rc = bulk_annotate(queue, live, cloned, set,
                           manages_retention ? BULK_MANAGES_RETENTION : 0);
    }
    free(cloned.data);
    return rc;
}

int properties_set_annotation(struct op_queue *queue,
                              const Gabion__InodeInfo *live,
                              ProtobufCBinaryData annotation,
                              bool manages_retention)
{
    return annotate(queue, live, annotation, nullptr, manages_retention);
}

/* The mode of a locked version follows its grants. */
static int apply_retained(struct op_queue *queue,
                          const Gabion__InodeInfo *live,
                          const struct stream_inode *wanted)
{
    const struct stream_inode present = properties_of_attr(live->attr);
    struct bulk_attr set = { .mode = wanted->mode,
                             .uid = wanted->uid,
                             .gid = wanted->gid,
                             .time_ns = wanted->mtime_ns };

    if (set.mode != present.mode || set.uid != present.uid ||
        set.gid != present.gid || set.time_ns != present.mtime_ns) {
        set.valid = FS_SET_MODE | FS_SET_UID | FS_SET_GID | FS_SET_MTIME;
    }
    return annotate(queue, live, wanted->annotation,
                    set.valid != 0 ? &set : nullptr, true);
}

static int apply_all(struct op_queue *queue,
                     const struct properties_target *target,
                     const struct stream_inode *wanted)
{
    const Gabion__InodeInfo *live = target->live;
    uint32_t valid = FS_SET_MODE | FS_SET_UID | FS_SET_GID | FS_SET_MTIME |
                     (target->is_new ? FS_SET_ATIME : 0);
    int rc = live != nullptr
                 ? properties_set_annotation(queue, live, wanted->annotation,
                                             target->manages_retention)
                 : 0;

    if (rc == 0 && live != nullptr && live->attr->has_xattrs) {
        rc = remove_other_xattrs(queue, target, wanted);
    }
    if (rc == 0) {
        rc = set_xattrs(queue, target->ino, wanted);
    }
    return rc != 0 ? rc
                   : properties_set_attr(queue, target->ino, wanted, valid);
}

int properties_apply(struct op_queue *queue,
                     const struct properties_target *target,
                     const struct stream_inode *wanted)
{
    const Gabion__InodeInfo *live = target->live;

    return live != nullptr && S_ISREG(live->attr->mode) &&
                   live->attr->is_retained
               ? apply_retained(queue, live, wanted)
               : apply_all(queue, target, wanted);
}
