#include "client/fs/fs_confined.h"

#include "cluster/meta/root_only.h"
#include "cluster/meta/session_number.h"

#include "client/fs/fs_impl.h"

bool fs_confined_applies(const struct client *client)
{
    return session_number_client(session_writer(client->session)) != 0;
}

int fs_confined_check(struct client *client, uint64_t ino)
{
    Gabion__Attr attr;
    uint32_t mode;
    int rc;

    if (!fs_confined_applies(client)) {
        return 0;
    }
    mode = inode_info_of(client->inodes, ino).mode;
    if (mode != 0 && !S_ISCHR(mode) && !S_ISBLK(mode)) {
        return 0;
    }
    rc = fs_attr_pending(client, ino, &attr);
    return rc == 0 && root_only_node(attr.mode, attr.rdev) ? -EPERM : rc;
}
