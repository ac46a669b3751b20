/* The flags of chattr(1). The shards enforce them (apply_flags.c). The client
 * checks them where it would otherwise buffer a change that the shard refuses.
 */
#include "common/clock.h"
#include "common/thread/backoff.h"

#include "client/fs/fs_impl.h"

/* How long a change of flags is repeated while the inode is leased. */
constexpr int BUSY_MS = 10000;
constexpr int BUSY_PAUSE_MS = 20;

/* ------------------------------------------------------------------ checks */

/* No other client changes the flags while this one has a range lease. */
static int get_flags(struct client *client,
                     struct inode *inode,
                     uint32_t *ret_flags)
{
    Gabion__Attr attr;
    int rc;

    *ret_flags = inode_info(inode).file_flags;
    if (leases_has_ranges(client->leases, inode_number(inode))) {
        return 0;
    }
    rc = fs_attr_get(client, inode, &attr);
    if (rc == 0) {
        *ret_flags = attr.file_flags;
    }
    return fs_stale_if_missing(rc);
}

int fs_check_flags(struct client *client, uint64_t ino, uint32_t forbidden)
{
    uint32_t flags = inode_info_of(client->inodes, ino).file_flags;
    struct inode *inode;
    int rc;

    if ((flags & forbidden) == 0) {
        return 0;
    }
    rc = inode_get(client->inodes, ino, &inode);
    if (rc == 0) {
        rc = get_flags(client, inode, &flags);
        inode_put(inode);
    }
    return rc == 0 && (flags & forbidden) != 0 ? -EPERM : rc;
}

int fs_check_write_flags(const struct fs_file *handle,
                         const struct leased_write *write,
                         bool is_append)
{
    struct file_attr data = { .size = 0 };
    uint32_t flags;

    if (write->cover == WRITE_OWNED) {
        return 0;
    }
    flags = inode_info(handle->inode).file_flags;
    if (write->is_refused ||
        (write->cover == WRITE_UNLEASED && file_flags_protect(flags))) {
        int rc = get_flags(handle->client, handle->inode, &flags);

        if (rc != 0) {
            return rc;
        }
    }
    if (!file_flags_protect(flags)) {
        return 0;
    }
    file_overlay_attr(handle->file, &data);
    return (flags & FILE_FLAG_IMMUTABLE) == 0 &&
                   (is_append || write->bytes.first >= data.size)
               ? 0
               : -EPERM;
}

/* ----------------------------------------------------------------- changes */

/* End the ownership that the lease of the inode's directory gives, of which the
 * shard does not know, and commit what is buffered. */
static int stop_buffering(struct client *client, struct inode *inode)
{
    int rc = leases_expose(client->leases, inode_number(inode), 0);
    struct file *file = rc == 0 ? inode_find_file(inode) : nullptr;

    if (file != nullptr) {
        rc = file_flush_keep_errors(file);
        if (rc == 0) {
            (void)file_stop_deferring_attr(file);
        }
        file_put(file);
    }
    return rc;
}

static int submit_flags(struct client *client,
                        struct inode *inode,
                        Gabion__SetAttr *body)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + BUSY_MS, BUSY_PAUSE_MS);
    bool protects = file_flags_protect(body->file_flags & body->flags_mask);

    do {
        Gabion__Op op = session_op(&body->base);
        Gabion__Attr attr;
        int rc = protects ? stop_buffering(client, inode) : 0;

        rc = rc != 0 ? rc : fs_submit_change(client, inode, &op, &attr);
        if (rc != -EBUSY) {
            return rc;
        }
        if (meta_client_is_interrupted(client->meta)) {
            return -EINTR;
        }
        leases_recall(client->leases,
                      meta_client_shard(client->meta, body->ino), body->ino, 0);
    } while (backoff_wait(&backoff) == 0);
    return -EBUSY;
}

/* The kernel has checked the caller's capability against flags that another
 * client may have changed since. So the check is repeated here, and the op
 * touches only the flags that were checked. */
static int check_change(const struct fs_caller *caller,
                        const Gabion__SetAttr *body)
{
    if (meta_client_is_mirrored(caller->client->meta, body->ino)) {
        return -EROFS;
    }
    return file_flags_protect(body->flags_mask) &&
                   (!fs_is_privileged(caller) || caller->client->is_squashed)
               ? -EPERM
               : 0;
}

int fs_set_flags(const struct fs_caller *caller, uint64_t ino, uint32_t flags)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    struct client *client = caller->client;
    struct inode *inode = nullptr;
    Gabion__Attr attr;
    int rc = (flags & ~FILE_FLAGS_ALL) == 0
                 ? fs_get_inode(client, ino, &inode, &attr)
                 : -EOPNOTSUPP;

    if (rc == 0 && attr.file_flags != flags) {
        body.ino = ino;
        body.flags_mask = attr.file_flags ^ flags;
        body.file_flags = flags;
        rc = check_change(caller, &body);
        rc = rc != 0 ? rc : submit_flags(client, inode, &body);
        fs_cache_invalidate_attr(client, ino); /* for the ctime */
    }
    inode_put(inode);
    return fs_stale_if_missing(rc);
}
