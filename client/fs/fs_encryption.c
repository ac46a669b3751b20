#include "client/fs/fs_encryption.h"

#include "common/object/policy.h"

#include "client/fs/fs_impl.h"

/* Other types have no data, and pass on no policy. */
static int check_entering(const Gabion__Attr *attr)
{
    return (S_ISREG(attr->mode) || S_ISDIR(attr->mode)) &&
                   !policy_is_encrypted(attr->policy)
               ? -EXDEV
               : 0;
}

int fs_encryption_check_link(struct client *client,
                             uint64_t ino,
                             uint64_t directory)
{
    Gabion__Attr attr;
    int rc = fs_attr_pending(client, directory, &attr);

    if (rc != 0 || !policy_is_encrypted(attr.policy)) {
        return rc;
    }
    rc = fs_attr_pending(client, ino, &attr);
    return rc != 0 ? rc : check_entering(&attr);
}

/* A file from before its directory was encrypted can still change its name. */
int fs_encryption_check_rename(struct client *client,
                               uint64_t parent,
                               const char *name,
                               uint64_t directory)
{
    struct fs_lookup lookup;
    Gabion__Attr attr;
    int rc;

    if (parent == directory) {
        return 0;
    }
    rc = fs_attr_pending(client, directory, &attr);
    if (rc != 0 || !policy_is_encrypted(attr.policy)) {
        return rc;
    }
    rc = fs_lookup_begin(client, parent, name, &lookup);
    if (rc == 0) {
        rc = check_entering(&lookup.attr);
        inode_put(lookup.inode);
    }
    return rc;
}
