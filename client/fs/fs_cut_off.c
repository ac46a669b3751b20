/* Calls that stop waiting once the client is cut off (client/api/fs_outage.h),
 * because they can do with an earlier result. */
#include <assert.h>

#include "client/api/fs_outage.h"
#include "client/fs/fs_impl.h"
#include "client/inode/inode_pages.h"

/* The directory about which this thread is making such a call. */
static thread_local struct {
    const struct client *client; /* borrowed; NULL: it makes none */
    uint64_t ino;
} fetching;

bool fs_is_cut_off(const struct client *client, uint64_t ino)
{
    return session_is_down(client->session,
                           meta_client_shard(client->meta, ino));
}

void fs_cut_off_begin(const struct client *client, uint64_t ino)
{
    assert(fetching.client == nullptr);
    fetching.client = client;
    fetching.ino = ino;
}

void fs_cut_off_end(void)
{
    fetching.client = nullptr;
}

bool fs_outage_ends_wait(void)
{
    return fetching.client != nullptr &&
           fs_is_cut_off(fetching.client, fetching.ino);
}

/* The kernel requests the attributes of an open directory to revalidate its
 * listing, which must not be served without a lease. */
Gabion__Attr fs_take_last_attr(struct inode *inode)
{
    if (inode_info(inode).n_open > 0) {
        inode_pages_mark_stale(inode, 0);
    }
    return inode_last_attr(inode);
}

int fs_mounted_attr_get(struct client *client,
                        struct inode *dir,
                        Gabion__Attr *ret_attr)
{
    int rc;

    fs_cut_off_begin(inode_last_attr(dir).mode != 0 ? client : nullptr,
                     inode_number(dir));
    rc = fs_outage_ends_wait() ? -EINTR : fs_attr_get(client, dir, ret_attr);
    if (rc != 0 && fs_outage_ends_wait()) {
        *ret_attr = fs_take_last_attr(dir);
        rc = 0;
    }
    fs_cut_off_end();
    return rc;
}
