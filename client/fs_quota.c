#include <sys/param.h>

#include "common/clock.h"

#include "client/fs_impl.h"
#include "client/quota/quotas.h"

/* The inode itself. st_blocks is rounded up. */
static struct quota_amount amount_of(const struct stat *stat)
{
    uint64_t bytes =
        MIN((uint64_t)stat->st_blocks * DEV_BSIZE, (uint64_t)stat->st_size);

    return (struct quota_amount){ S_ISREG(stat->st_mode) ? bytes : 0, 1 };
}

int fs_charge_create(struct client *client,
                     const Gabion__Create *body,
                     struct quota_charge *charge)
{
    struct quota_target target = { .ino = body->parent };
    struct stat parent;
    int rc;

    if (!session_has_quotas(client->session)) {
        return 0;
    }
    rc = fs_attr_stat(client, body->parent, &parent);
    if (rc == 0) {
        target.uid = quotas_owner(client->quotas, body->uid);
        target.gid = (parent.st_mode & S_ISGID) != 0
                         ? parent.st_gid
                         : quotas_owner(client->quotas, body->gid);
        rc = quotas_find(client->quotas, target, charge);
    }
    return rc != 0 ? rc
                   : quota_charge_begin(charge, (struct quota_amount){ 0, 1 });
}

/* The directory in which the file was opened saves an RPC, unless the file has
 * other names or another mount may have moved it since. */
static uint64_t place_of(struct fs_file *handle, const struct stat *stat)
{
    uint64_t ino = inode_number(handle->inode);
    uint64_t directory = inode_info_of(handle->client->inodes, ino).found_in;
    int64_t now_ms = clock_mono_ms();
    int64_t first_ms = 0;
    bool is_recent = __atomic_compare_exchange_n(
                         &handle->first_charge_ms, &first_ms, now_ms, false,
                         __ATOMIC_RELAXED, __ATOMIC_RELAXED) ||
                     now_ms < first_ms + QUOTA_TERM_MS;

    return is_recent && stat->st_nlink <= 1 && directory != 0 ? directory : ino;
}

int fs_charge_write(struct fs_file *handle,
                    uint64_t offset,
                    uint64_t length,
                    uint64_t size_max,
                    struct quota_charge *charge)
{
    struct client *client = handle->client;
    struct stat stat;
    int rc;

    if (!session_has_quotas(client->session)) {
        return 0;
    }
    rc = fs_stale_if_missing(
        fs_attr_stat(client, inode_number(handle->inode), &stat));
    if (rc == 0 && handle->is_new) { /* its creation may still be deferred */
        stat.st_uid = quotas_owner(client->quotas, stat.st_uid);
    }
    if (rc == 0) {
        rc = quotas_find(client->quotas,
                         (struct quota_target){ place_of(handle, &stat), 0,
                                                stat.st_uid, stat.st_gid },
                         charge);
    }
    if (rc == 0 && charge->set.n > 0 && offset < (uint64_t)stat.st_size) {
        rc = file_count_holes(handle->file, offset, length, &length);
    }
    return rc != 0 ? rc
                   : quota_charge_begin(charge, (struct quota_amount){
                                                    MIN(length, size_max), 0 });
}

int fs_charge_copy(struct fs_file *source,
                   uint64_t source_offset,
                   struct fs_file *target,
                   uint64_t target_offset,
                   uint64_t length,
                   struct quota_charge *charge)
{
    struct stat stat;
    int rc;

    if (!session_has_quotas(source->client->session)) {
        return 0;
    }
    rc = fs_attr_stat(source->client, inode_number(source->inode), &stat);
    if (rc != 0 || source_offset >= (uint64_t)stat.st_size) {
        return rc;
    }
    return fs_charge_write(target, target_offset,
                           MIN(length, (uint64_t)stat.st_size - source_offset),
                           amount_of(&stat).bytes, charge);
}

int fs_charge_chown(struct client *client,
                    uint64_t ino,
                    const struct fs_setattr *set,
                    struct quota_charge *charge)
{
    struct quota_target target = { 0, 0, QUOTA_NO_OWNER, QUOTA_NO_OWNER };
    struct stat stat;
    int rc;

    if ((set->valid & (FS_SET_UID | FS_SET_GID)) == 0 ||
        !session_has_quotas(client->session)) {
        return 0;
    }
    rc = fs_stale_if_missing(fs_attr_stat(client, ino, &stat));
    if (rc != 0) {
        return rc;
    }
    if ((set->valid & FS_SET_UID) != 0 && set->uid != stat.st_uid) {
        target.uid = quotas_owner(client->quotas, set->uid);
    }
    if ((set->valid & FS_SET_GID) != 0 && set->gid != stat.st_gid) {
        target.gid = quotas_owner(client->quotas, set->gid);
    }
    rc = quotas_find(client->quotas, target, charge);
    return rc != 0 ? rc : quota_charge_begin(charge, amount_of(&stat));
}

static int find_gained(struct client *client,
                       uint64_t from,
                       uint64_t to,
                       struct quota_charge *charge)
{
    const struct quota_target target = { to, from, QUOTA_NO_OWNER,
                                         QUOTA_NO_OWNER };

    return from != to ? quotas_find(client->quotas, target, charge) : 0;
}

int fs_check_link_quota(struct client *client, uint64_t ino, uint64_t parent)
{
    struct quota_charge charge = { 0 };
    struct stat stat;
    int rc = find_gained(client, inode_info_of(client->inodes, ino).found_in,
                         parent, &charge);

    if (rc != 0 || charge.set.n == 0) {
        return rc;
    }
    rc = fs_attr_stat(client, ino, &stat);
    if (rc == 0) {
        rc = quota_charge_begin(&charge, amount_of(&stat));
    }
    quota_charge_end(&charge);
    return rc;
}

int fs_charge_rename(struct client *client,
                     uint64_t parent,
                     const char *name,
                     uint64_t new_parent,
                     struct quota_charge *charge)
{
    struct quota_amount below = { 0, 0 };
    struct fs_entry entry;
    int rc = find_gained(client, parent, new_parent, charge);

    if (rc != 0 || charge->set.n == 0) {
        return rc;
    }
    rc = fs_lookup(client, parent, name, &entry);
    if (rc != 0) {
        return rc;
    }
    fs_forget(client, entry.ino, 1);
    if (S_ISDIR(entry.attr.stat.st_mode)) {
        rc = quotas_total(client->quotas, entry.ino, &below);
    }
    return rc != 0 ? rc
                   : quota_charge_begin(
                         charge, quota_add(below, amount_of(&entry.attr.stat)));
}

int fs_statfs(struct client *client, uint64_t ino, struct statvfs *ret_stat)
{
    int rc = statfs_cache_get(&client->statfs, ret_stat);

    return rc != 0 ? rc : quotas_limit_statfs(client->quotas, ino, ret_stat);
}
