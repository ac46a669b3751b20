#include "client/inode/inode_bucket.h"

#include <assert.h>

#include "client/inode/inode_impl.h"

void inode_bucket_cache(struct inode *inode,
                        inode_stamp request_stamp,
                        enum bucket_kind kind)
{
    LOCK_GUARD(&inode->table->lock);
    bool is_owned = inode_is_owned_locked(inode);

    assert(kind != BUCKET_UNKNOWN);
    if (is_owned || (inode->attr.is_shared &&
                     inode_has_lease_locked(inode, inode->attr_stamp))) {
        inode->bucket.stamp = request_stamp;
        inode->bucket.kind = (uint8_t)kind;
        inode->bucket.was_owned = is_owned;
    }
}

enum bucket_kind inode_bucket_get(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    bool has_lease = inode->bucket.was_owned
                         ? inode_is_owned_locked(inode)
                         : inode_has_lease_locked(inode, inode->bucket.stamp);

    return has_lease && inode->owned <= inode->bucket.stamp
               ? (enum bucket_kind)inode->bucket.kind
               : BUCKET_UNKNOWN;
}

void inode_bucket_expect_above(struct inode *root)
{
    LOCK_GUARD(&root->table->lock);
    root->bucket.may_be_above = true;
}

bool inode_bucket_may_be_above(struct inode *root)
{
    LOCK_GUARD(&root->table->lock);
    return root->bucket.may_be_above;
}
