/* The *properties* of an inode are all but its names and data: attributes,
 * xattrs and annotation. They come from a snapshot or a stream, and go to a
 * live inode or a stream. Resume tokens, and the annotation of the cluster's
 * root, which holds secrets, are never copied.
 *
 * Errors: -ENOMEM; those of bulk.h and op_queue.h */
#pragma once

#include "client/bulk/bulk_change.h"
#include "client/bulk/inspect.h"
#include "transfer/stream/stream.h"

/* Zeroed at first, and cleared also after an error. */
struct properties {
    struct stream_inode inode;   /* owns `annotation` and `carried` */
    struct stream_xattr *xattrs; /* owned, with their bytes */
    size_t size;                 /* of all that is owned */
};

/* The result has no xattrs and no annotation. */
struct stream_inode properties_of_attr(const Gabion__Attr *attr);

MUST_CHECK int properties_copy(const struct stream_inode *inode,
                               struct properties *properties);
void properties_clear(struct properties *properties);

/* The result `index` of the inspection must have no error. */
MUST_CHECK int properties_read(struct inspect_reader *reader,
                               size_t index,
                               struct properties *properties);

/* ------------------------------------------------------ properties_apply.c */

/* A live inode that has its final data. */
struct properties_target {
    uint64_t ino;
    /* Borrowed. May be NULL if it has no xattrs, and neither has nor gets an
     * annotation. */
    const Gabion__InodeInfo *live;
    bool is_new;            /* its atime becomes the mtime */
    bool keeps_token;       /* its resume token is not removed */
    bool manages_retention; /* as in Op, for the annotation */
};

/* Queue the ops that set all properties but the size, the policy and the flags.
 * A retained file also keeps its xattrs. */
MUST_CHECK int properties_apply(struct op_queue *queue,
                                const struct properties_target *target,
                                const struct stream_inode *wanted);

/* Queue the op that sets only the annotation, unless `live` has that one. */
MUST_CHECK int properties_set_annotation(struct op_queue *queue,
                                         const Gabion__InodeInfo *live,
                                         ProtobufCBinaryData annotation,
                                         bool manages_retention);

/* Queue one op. `valid` is as in struct bulk_attr. The birth time is set with
 * the mtime. */
MUST_CHECK int properties_set_attr(struct op_queue *queue,
                                   uint64_t ino,
                                   const struct stream_inode *wanted,
                                   uint32_t valid);

/* Whether an xattr with this name holds a resume token. */
bool properties_is_token(ProtobufCBinaryData name);
