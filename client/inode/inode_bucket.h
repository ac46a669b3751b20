/* What a directory's annotation says about S3 versions. Unlike the attributes,
 * this stays valid when the mount changes the directory's entries. Thread-safe.
 */
#pragma once

#include "client/inode/inode.h"

enum bucket_kind {
    BUCKET_UNKNOWN,
    BUCKET_NONE, /* the directory has no settings of a bucket */
    BUCKET_UNVERSIONED,
    BUCKET_VERSIONED,
    BUCKET_SUSPENDED,
};

/* Cache the reply to the request of `request_stamp`, if a lease covers it. */
void inode_bucket_cache(struct inode *inode,
                        inode_stamp request_stamp,
                        enum bucket_kind kind);

/* BUCKET_UNKNOWN once another client may have changed the annotation. */
enum bucket_kind inode_bucket_get(struct inode *inode);

/* Record that a directory above this mounted one may be a bucket. */
void inode_bucket_expect_above(struct inode *root);
bool inode_bucket_may_be_above(struct inode *root);
