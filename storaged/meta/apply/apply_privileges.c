#include "storaged/meta/apply/apply_privileges.h"

#include <assert.h>
#include <errno.h>

#include "cluster/meta/root_only.h"
#include "cluster/meta/session_number.h"
#include "common/feature.h"
#include "proto/wire.h"
#include "storaged/meta/apply/apply_feed.h"
#include "storaged/meta/db/meta_xattr.h"

/* The node has verified the session. Steps of transactions have it too. */
static bool is_confined(const struct apply *apply)
{
    return session_number_client(apply->op->session) != 0 &&
           meta_db_feature_level(apply->db) >= FEATURE_LEVEL_DORMANCY;
}

int apply_privileges_check(const struct apply *apply,
                           const struct meta_inode *inode)
{
    return is_confined(apply) && root_only_node(inode->mode, inode->rdev)
               ? -EPERM
               : 0;
}

static int remove_capabilities(const struct apply *apply,
                               struct meta_inode *inode)
{
    const ProtobufCBinaryData name = wire_text(ROOT_ONLY_XATTR);
    sqlite3_stmt *row;
    int rc = meta_xattr_find(apply->db, inode->ino, &name, &row);

    assert(!apply->is_trial && inode->n_xattrs > 0);
    (void)sqlite3_reset(row);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    inode->n_xattrs--;
    apply_feed_mark(apply, inode, RECORD_HAS_ATTR);
    rc = meta_xattr_delete(apply->db, inode->ino, &name);
    return rc != 0
               ? rc
               : meta_xattr_usage(apply->db, inode->ino, &inode->xattr_usage);
}

/* The set-ID bits for the ids that the client was given. */
static uint32_t given_bits(const Gabion__Op *op, const struct meta_inode *inode)
{
    return (op->given_uid != 0 && inode->uid == op->given_uid ? S_ISUID : 0u) |
           (op->given_gid != 0 && inode->gid == op->given_gid ? S_ISGID : 0u);
}

int apply_privileges_strip(const struct apply *apply, struct meta_inode *inode)
{
    uint32_t mode = inode->mode;

    if (!is_confined(apply)) {
        return 0;
    }
    inode->mode &= ~root_only_bits(mode) | given_bits(apply->op, inode);
    if (apply->is_trial) {
        return 0;
    }
    if (inode->mode != mode) {
        apply_feed_mark(apply, inode, RECORD_HAS_ATTR);
    }
    return inode->n_xattrs > 0 ? remove_capabilities(apply, inode) : 0;
}
