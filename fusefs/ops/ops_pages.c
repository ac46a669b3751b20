#include "fusefs/ops/ops_pages.h"

#include "client/inode/inode_pages.h"

static void invalidate(void *context, uint64_t ino, uint64_t offset)
{
    const struct ops_context *ops = context;

    (void)fuse_lowlevel_notify_inval_inode(
        ops->session, ops_node(ops->client, ino), (off_t)offset, 0);
}

static int revalidate(void *context, struct inode *inode)
{
    const struct ops_context *ops = context;
    Gabion__Attr attr;
    int rc = ops_get_attr(ops->client, inode, false, &attr);

    if (rc == 0) {
        (void)inode_pages_check(inode, attr.data_version);
    }
    return rc;
}

int ops_pages_start(struct ops_context *context)
{
    const struct inode_pages_hooks hooks = { .invalidate = invalidate,
                                             .revalidate = revalidate,
                                             .context = context };

    return inode_pages_start(context->client->inodes, &hooks);
}
