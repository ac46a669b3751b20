/* Reading attributes: from the cache while a lease covers them, otherwise from
 * the shard, and with this client's uncommitted changes laid over them. */
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "common/timespec.h"

#include "client/fs/fs_impl.h"
#include "client/inode/inode_pages.h"
#include "client/inode/inode_size.h"
#include "client/inode/inode_stores.h"

ino_t fs_st_ino(const struct client *client, uint64_t ino)
{
    return client->config.legacy_inode_numbers ? ino : ino_to_st_ino(ino);
}

/* Drop the inode's cached data if it is older than the attributes.
 * `is_current`: no change by this client has superseded them. */
static void revalidate_data(struct inode *inode,
                            const Gabion__Attr *attr,
                            bool is_current)
{
    struct file *file = S_ISREG(attr->mode) ? inode_find_file(inode) : nullptr;

    if (file != nullptr) {
        file_meta_revalidate(file, attr);
        if (is_current) {
            file_set_policy(file, attr->policy);
        }
        file_put(file);
    }
}

bool fs_attr_cached(struct inode *inode, Gabion__Attr *ret_attr)
{
    bool is_fresh = inode_attr(inode, ret_attr);

    if (is_fresh && S_ISREG(ret_attr->mode) && !inode_info(inode).is_owned) {
        revalidate_data(inode, ret_attr, true);
    }
    return is_fresh;
}

void fs_attr_update(struct inode *inode,
                    inode_stamp stamp,
                    const Gabion__Attr *attr,
                    Gabion__Attr *ret_attr)
{
    /* The local state of an owned inode is newer than the shard's. */
    if (inode_info(inode).is_owned && inode_attr(inode, ret_attr)) {
        return;
    }
    revalidate_data(inode, attr, inode_cache_attr(inode, stamp, attr));
    *ret_attr = *attr;
}

int fs_attr_fetch(struct client *client,
                  struct inode *inode,
                  Gabion__Attr *ret_attr)
{
    Gabion__Attr attr;
    inode_stamp stamp;
    int rc = leases_flush_inode(client->leases, inode_number(inode));

    if (rc != 0) {
        return rc;
    }
    stamp = inode_table_now(client->inodes);
    rc = meta_client_get_attr(client->meta, inode_number(inode), &attr);
    if (rc == 0) {
        leases_note_read(client->leases, attr.ino);
        fs_attr_update(inode, stamp, &attr, ret_attr);
    }
    return rc;
}

bool fs_attr_found(struct client *client,
                   struct inode *inode,
                   const struct name_query *query,
                   Gabion__Attr *ret_attr)
{
    if (fs_attr_cached(inode, ret_attr)) {
        return true;
    }
    if (query->attr_stamp == 0 || query->attr.ino != inode_number(inode) ||
        !inode_is_untouched(client->inodes, query->attr.ino,
                            query->attr_stamp)) {
        return false;
    }
    fs_attr_update(inode, query->attr_stamp, &query->attr, ret_attr);
    return true;
}

/* A recall of a directory also outdates its names. One RPC renews both. */
int fs_attr_get(struct client *client,
                struct inode *inode,
                Gabion__Attr *ret_attr)
{
    if (fs_attr_cached(inode, ret_attr)) {
        return 0;
    }
    if (inode == client->root_inode || S_ISDIR(inode_info(inode).mode)) {
        struct name_query query = { .target = { inode_number(inode),
                                                S_IFDIR } };
        int rc = name_fetch_attr(client->names, &query);

        if (rc != 0 || fs_attr_found(client, inode, &query, ret_attr)) {
            return rc;
        }
    }
    return fs_attr_fetch(client, inode, ret_attr);
}

/* ------------------------------------------------------- for the front end */

void fs_fill_stat(const Gabion__Attr *attr, struct stat *ret_stat)
{
    memset(ret_stat, 0, sizeof *ret_stat);
    ret_stat->st_mode = attr->mode;
    ret_stat->st_nlink = attr->nlink;
    ret_stat->st_uid = attr->uid;
    ret_stat->st_gid = attr->gid;
    ret_stat->st_rdev = attr->rdev;
    ret_stat->st_size = (off_t)attr->size;
    ret_stat->st_blksize = FILE_BLOCK_SIZE;
    ret_stat->st_blocks =
        (blkcnt_t)((attr->allocated + attr->unwritten + 511) / 512);
    ret_stat->st_atim = timespec_of_ns(attr->atime_ns);
    ret_stat->st_mtim = timespec_of_ns(attr->mtime_ns);
    ret_stat->st_ctim = timespec_of_ns(attr->ctime_ns);
}

/* Apply the file's uncommitted writes and attribute changes. Returns whether
 * the space is exact: see file_overlay_attr(). */
static bool overlay_pending(struct file *file, Gabion__Attr *attr)
{
    struct file_attr data = fs_data_attr(attr);
    struct inode_edit edit = { 0 };
    struct file_set set;

    if (file == nullptr) {
        return true;
    }
    file_overlay_attr(file, &data);
    file_deferred_attr(file, &set);
    edit.ctime_ns = MAX(attr->ctime_ns, set.ctime_ns);
    edit.set = file_meta_encode_set(attr->ino, &set);
    inode_edit_apply(&edit, attr);
    attr->data_version = data.data_version;
    attr->size = data.size;
    attr->allocated = data.allocated;
    attr->unwritten = data.unwritten;
    attr->reserved = data.reserved;
    attr->mtime_ns = data.mtime_ns;
    return !data.is_space_estimated;
}

/* Replace the estimate of the space. Returns false if that is impossible now.
 */
static bool count_space(struct file *file, Gabion__Attr *attr)
{
    uint64_t space;

    if (file_count_space(file, &space) != 0) {
        return false;
    }
    attr->allocated = MIN(attr->allocated, space);
    attr->unwritten = space - attr->allocated;
    return true;
}

/* A store to a mapping changes the file without a request. Reads need only the
 * size, and must stay fast for the many files that are never mapped. */
static bool may_change_unseen(struct inode *inode, enum attr_use use)
{
    return use == ATTR_FOR_READ ? inode_stores_were_likely(inode)
                                : inode_stores_are_possible(inode);
}

void fs_attr_overlay(struct inode *inode, Gabion__Attr *attr)
{
    struct file *file = S_ISREG(attr->mode) ? inode_find_file(inode) : nullptr;

    (void)overlay_pending(file, attr);
    file_put(file);
}

Gabion__Attr fs_attr_last(struct inode *inode)
{
    Gabion__Attr attr = inode_last_attr(inode);

    fs_attr_overlay(inode, &attr);
    return attr;
}

bool fs_attr_is_in_cache(struct inode *inode, const Gabion__Attr *attr)
{
    (void)inode_size_require(inode, fs_attr_last(inode).size);
    return inode_pages_check(inode, attr->data_version);
}

int fs_revalidate(struct client *client,
                  struct inode *inode,
                  bool waits_for_nodes,
                  Gabion__Attr *ret_attr)
{
    int rc = fs_attr_get(client, inode, ret_attr);
    struct file *file =
        rc == 0 && S_ISREG(ret_attr->mode) ? inode_find_file(inode) : nullptr;

    if (file != nullptr) {
        rc = file_drop_overtaken(file, waits_for_nodes);
        file_put(file);
    }
    return rc;
}

void fs_fill_attr(const struct client *client,
                  struct inode *inode,
                  const Gabion__Attr *attr,
                  enum attr_use use,
                  struct fs_attr *ret_attr)
{
    struct file *file = S_ISREG(attr->mode) ? inode_find_file(inode) : nullptr;
    int64_t read_ns = inode_info(inode).read_ns;
    uint32_t stamp = inode_size_stamp(inode);
    Gabion__Attr latest = *attr;

    ret_attr->cache_ms = inode_export_attr(inode, &latest);
    /* Data that was pending when `attr` was requested may have been committed
     * since. The reply to that commit has the current attributes. */
    inode_later_attr(inode, &latest);
    if (read_ns > latest.ctime_ns) { /* no change since this client's read */
        latest.atime_ns = MAX(latest.atime_ns, read_ns);
    }
    if (file != nullptr && file_may_be_overtaken(file)) {
        ret_attr->cache_ms = 0; /* until fs_getattr() has checked that */
    }
    if (!overlay_pending(file, &latest) &&
        (use != ATTR_FOR_STAT || !count_space(file, &latest))) {
        ret_attr->cache_ms = 0;
    }
    if (file != nullptr && may_change_unseen(inode, use)) {
        ret_attr->cache_ms = 0;
    }
    file_put(file);
    if (S_ISREG(latest.mode)) {
        uint64_t size;

        inode_stores_protect_pages(inode, &latest, client->cache.device,
                                   fs_st_ino(client, latest.ino));
        size = inode_size_export(inode, latest.size, stamp);
        ret_attr->cache_ms = size == latest.size ? ret_attr->cache_ms : 0;
        latest.size = size;
    }
    fs_fill_stat(&latest, &ret_attr->stat);
    ret_attr->birth_ns = latest.birth_ns;
    ret_attr->file_flags = latest.file_flags;
    ret_attr->stat.st_ino = fs_st_ino(client, latest.ino);
}

int fs_get_inode(struct client *client,
                 uint64_t ino,
                 struct inode **ret_inode,
                 Gabion__Attr *ret_attr)
{
    int rc = inode_get(client->inodes, ino, ret_inode);

    return rc != 0 ? rc : fs_attr_get(client, *ret_inode, ret_attr);
}

int fs_attr_pending(struct client *client, uint64_t ino, Gabion__Attr *ret_attr)
{
    struct inode *inode = nullptr;
    int rc = fs_get_inode(client, ino, &inode, ret_attr);

    if (rc == 0) {
        fs_attr_overlay(inode, ret_attr);
    }
    inode_put(inode);
    return rc;
}

void fs_fill_entry(const struct client *client,
                   struct inode *inode,
                   const Gabion__Attr *attr,
                   int64_t name_ms,
                   struct fs_entry *ret_entry)
{
    int64_t min_ms = client->config.entry_ms;

    ret_entry->ino = attr->ino;
    ret_entry->generation = inode_info(inode).generation;
    ret_entry->cache_ms = name_ms > min_ms ? name_ms : min_ms;
    fs_fill_attr(client, inode, attr, ATTR_INCIDENTAL, &ret_entry->attr);
}

void fs_forget(struct client *client, uint64_t ino, uint64_t n)
{
    inode_forget(client->inodes, ino, n);
}

int fs_getattr(struct client *client, uint64_t ino, struct fs_attr *ret_attr)
{
    Gabion__Attr attr;
    struct inode *inode;
    int rc = inode_get(client->inodes, ino, &inode);

    if (rc == 0) {
        rc = fs_revalidate(client, inode, false, &attr);
    }
    if (rc == 0) {
        fs_fill_attr(client, inode, &attr, ATTR_FOR_STAT, ret_attr);
    }
    inode_put(inode);
    return fs_stale_if_missing(rc);
}

/* The mode of `attr`, with a change that file_defer_attr() has buffered. */
uint32_t fs_current_mode(struct inode *inode, const Gabion__Attr *attr)
{
    struct file *file = S_ISREG(attr->mode) ? inode_find_file(inode) : nullptr;
    struct file_set set = { .valid = 0 };
    Gabion__Attr latest;

    if (file != nullptr) {
        file_deferred_attr(file, &set);
        file_put(file);
    }
    if ((set.valid & FS_SET_MODE) != 0) {
        return S_IFREG | set.mode;
    }
    /* It may have been committed since `attr` was read. */
    return inode_attr(inode, &latest) ? latest.mode : attr->mode;
}
