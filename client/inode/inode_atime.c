/* The access times of inodes, as updated by reads on this mount. */
#include "client/inode/inode_impl.h"

#define DAY_NS (INT64_C(86400) * 1000000000)

/* The latest known access time, from any mount. */
static int64_t atime_locked(const struct inode *inode)
{
    bool is_newer = inode->read_ns > inode->attr.ctime_ns &&
                    inode->read_ns > inode->attr.atime_ns;

    return is_newer ? inode->read_ns : inode->attr.atime_ns;
}

static bool is_due_locked(const struct inode *inode, int64_t now_ns)
{
    int64_t atime_ns = atime_locked(inode);

    return inode->attr_state == ATTR_UNKNOWN ||
           atime_ns <= inode->attr.mtime_ns ||
           atime_ns <= inode->attr.ctime_ns || now_ns - atime_ns >= DAY_NS;
}

bool inode_touch_atime(struct inode *inode,
                       int64_t now_ns,
                       bool always,
                       bool *ret_unsaved)
{
    LOCK_GUARD(&inode->table->lock);
    bool counts = always || is_due_locked(inode, now_ns);

    *ret_unsaved = inode->is_read_unsaved;
    if (counts) {
        inode->read_ns = now_ns;
        inode->is_read_unsaved = true;
    }
    return counts;
}

int64_t inode_take_atime(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->is_read_unsaved = false;
    return inode->read_ns;
}
