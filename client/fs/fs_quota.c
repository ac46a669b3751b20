#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/fs/fs_impl.h"
#include "client/fs/fs_reserved.h"
#include "client/inode/inode_name.h"
#include "client/quota/quotas.h"

/* This many xattrs with values of this size never count. */
constexpr unsigned SMALL_XATTR_SIZE = 512;
constexpr unsigned SMALL_XATTRS =
    QUOTA_XATTRS_FREE / (SMALL_XATTR_SIZE + NAME_LENGTH_MAX);

int fs_charge_create(struct client *client,
                     const Gabion__Create *body,
                     struct quota_charge *charge)
{
    struct quota_target target = { .ino = body->parent };
    Gabion__Attr parent;
    int rc;

    if (!session_has_quotas(client->session)) {
        return 0;
    }
    rc = fs_attr_pending(client, body->parent, &parent);
    if (rc == 0) {
        target.uid = quotas_owner(client->quotas, body->uid);
        target.gid = (parent.mode & S_ISGID) != 0
                         ? parent.gid
                         : quotas_owner(client->quotas, body->gid);
        rc = quotas_find(client->quotas, target, charge);
    }
    return rc != 0 ? rc
                   : quota_charge_begin(charge, (struct quota_amount){ 0, 1 });
}

/* The directory in which the file was opened saves an RPC, unless the file has
 * other names or another mount may have moved it since. */
static uint64_t place_of(struct fs_file *handle, const Gabion__Attr *attr)
{
    uint64_t ino = inode_number(handle->inode);
    uint64_t directory = inode_info_of(handle->client->inodes, ino).found_in;
    int64_t now_ms = clock_mono_ms();
    int64_t first_ms = 0;
    bool is_recent = __atomic_compare_exchange_n(
                         &handle->first_charge_ms, &first_ms, now_ms, false,
                         __ATOMIC_RELAXED, __ATOMIC_RELAXED) ||
                     now_ms < first_ms + QUOTA_TERM_MS;

    return is_recent && attr->nlink <= 1 && directory != 0 ? directory : ino;
}

int fs_charge_write(struct fs_file *handle,
                    uint64_t offset,
                    uint64_t length,
                    uint64_t size_max,
                    struct quota_charge *charge)
{
    struct client *client = handle->client;
    Gabion__Attr attr;
    uint64_t reserved;
    int rc;

    /* The bytes of a write from before a crash are in the file already. */
    if (call_step_is_inherited(client->session, STEP_WRITE)) {
        return 0;
    }
    /* This also fetches what file_write() needs to recognize those bytes. */
    rc = fs_count_reserved(handle, offset, length, &reserved);
    if (rc != 0 || !session_has_quotas(client->session)) {
        return rc;
    }
    rc = fs_stale_if_missing(
        fs_attr_pending(client, inode_number(handle->inode), &attr));
    if (rc == 0 && handle->is_new) { /* its creation may still be deferred */
        attr.uid = quotas_owner(client->quotas, attr.uid);
    }
    if (rc == 0) {
        rc = quotas_find(client->quotas,
                         (struct quota_target){ place_of(handle, &attr), 0,
                                                attr.uid, attr.gid },
                         charge);
    }
    if (rc == 0 && charge->set.n > 0 && attr.nlink == 0) {
        quotas_note_nameless(client->quotas, attr.ino);
    }
    if (rc == 0 && charge->set.n > 0 && offset < attr.size) {
        rc = file_count_holes(handle->file, offset, length, &length);
    }
    length -= MIN(length, reserved);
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
    Gabion__Attr attr;
    int rc;

    if (!session_has_quotas(source->client->session)) {
        return 0;
    }
    rc = fs_attr_pending(source->client, inode_number(source->inode), &attr);
    if (rc != 0 || source_offset >= attr.size) {
        return rc;
    }
    return fs_charge_write(target, target_offset,
                           MIN(length, attr.size - source_offset),
                           attr.allocated, charge);
}

int fs_charge_chown(struct client *client,
                    uint64_t ino,
                    const struct fs_setattr *set,
                    struct quota_charge *charge)
{
    struct quota_target target = { 0, 0, QUOTA_NO_OWNER, QUOTA_NO_OWNER };
    Gabion__Attr attr;
    int rc;

    if ((set->valid & (FS_SET_UID | FS_SET_GID)) == 0 ||
        !session_has_quotas(client->session)) {
        return 0;
    }
    rc = fs_stale_if_missing(fs_attr_pending(client, ino, &attr));
    if (rc != 0) {
        return rc;
    }
    if ((set->valid & FS_SET_UID) != 0 && set->uid != attr.uid) {
        target.uid = quotas_owner(client->quotas, set->uid);
    }
    if ((set->valid & FS_SET_GID) != 0 && set->gid != attr.gid) {
        target.gid = quotas_owner(client->quotas, set->gid);
    }
    rc = quotas_find(client->quotas, target, charge);
    return rc != 0 ? rc : quota_charge_begin(charge, quota_amount_of(&attr));
}

static void count_xattr(void *context, const char *)
{
    ++*(unsigned *)context;
}

int fs_charge_xattr(struct client *client,
                    struct inode *inode,
                    const Gabion__SetXattr *body,
                    struct quota_charge *charge)
{
    unsigned n_cached = 0;
    Gabion__Attr attr;
    int rc;

    if (!session_has_quotas(client->session)) {
        return 0;
    }
    rc = fs_stale_if_missing(fs_attr_pending(client, body->ino, &attr));
    (void)inode_list_xattrs(inode, count_xattr, &n_cached);
    if (rc != 0 || (body->value.len <= SMALL_XATTR_SIZE &&
                    n_cached < SMALL_XATTRS && attr.xattr_usage == 0)) {
        return rc;
    }
    /* A directory does not count towards its own quota. */
    rc = quotas_find(
        client->quotas,
        (struct quota_target){ S_ISDIR(attr.mode) ? attr.parent : attr.ino, 0,
                               attr.uid, attr.gid },
        charge);
    return rc != 0 ? rc
                   : quota_charge_begin(
                         charge, (struct quota_amount){
                                     body->name.len + body->value.len, 0 });
}

/* Charge the quotas that an inode enters by a name in `to`. */
static int charge_arrival(struct client *client,
                          const Gabion__Attr *attr,
                          uint64_t to,
                          bool is_link,
                          struct quota_arrival *arrival)
{
    struct quota_amount amount = { 0, 0 };
    bool has_links = is_link || attr->nlink > 1;
    int rc = 0;

    if (S_ISDIR(attr->mode)) {
        rc = quotas_total(client->quotas, attr->ino, &amount);
    }
    if (S_ISDIR(attr->mode) || !has_links) {
        amount = quota_add(amount, quota_amount_of(attr));
    }
    if (rc == 0 && has_links) {
        rc = quotas_find_links(client->quotas, attr, to, &arrival->list);
    }
    for (size_t i = 0; i < arrival->list.n; i++) {
        amount = quota_add(amount, arrival->list.links[i].amount);
    }
    return rc != 0 ? rc : quota_charge_begin(&arrival->charge, amount);
}

int fs_charge_link(struct client *client,
                   uint64_t ino,
                   uint64_t parent,
                   struct quota_arrival *arrival)
{
    Gabion__Attr attr;
    int rc = quotas_find_gained(client->quotas,
                                inode_info_of(client->inodes, ino).found_in,
                                parent, &arrival->charge);

    if (rc != 0 || arrival->charge.set.n == 0) {
        return rc;
    }
    rc = fs_attr_pending(client, ino, &attr);
    return rc != 0
               ? rc
               : charge_arrival(client, &attr, parent, attr.nlink > 0, arrival);
}

int fs_charge_rename(struct client *client,
                     uint64_t parent,
                     const char *name,
                     uint64_t new_parent,
                     struct quota_arrival *arrival)
{
    struct fs_lookup lookup;
    int rc = quotas_find_gained(client->quotas, parent, new_parent,
                                &arrival->charge);

    if (rc != 0 || arrival->charge.set.n == 0) {
        return rc;
    }
    /* fs_lookup() would record that the kernel has the inode under this name.
     */
    rc = fs_lookup_begin(client, parent, name, &lookup);
    if (rc == 0) {
        fs_attr_overlay(lookup.inode, &lookup.attr);
        rc = charge_arrival(client, &lookup.attr, new_parent, false, arrival);
        inode_put(lookup.inode);
    }
    return rc;
}

static int count_in(struct client *client, const struct quota_link *link)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = session_op(&body.base);
    Gabion__Attr attr;
    struct inode *inode;
    int rc = inode_get(client->inodes, link->ino, &inode);

    body.ino = link->ino;
    body.counts_in = link->directory;
    if (rc == 0) {
        rc = fs_submit_change(client, inode, &op, &attr);
        inode_put(inode);
    }
    quotas_note_move(client->quotas, link->ino);
    return rc == -ENOENT ? 0 : rc;
}

/* The names exist, so a failure here is not one of the call. */
void fs_end_arrival(struct client *client,
                    struct quota_arrival *arrival,
                    int rc)
{
    for (size_t i = 0; rc == 0 && i < arrival->list.n; i++) {
        rc = count_in(client, &arrival->list.links[i]);
        if (rc != 0) {
            log_warn("cannot add hard links to their quota files=%zu error=%s",
                     arrival->list.n - i, err_text(rc));
        }
    }
    free(arrival->list.links);
    quota_charge_end(&arrival->charge);
}

/* statfs(2) must not wait for a shard that is down. Only the root can be in use
 * before its attributes have been fetched. */
uint32_t fs_last_known_policy(struct client *client, uint64_t ino)
{
    struct inode *inode = inode_find(client->inodes, ino);
    uint32_t policy = 0;
    Gabion__Attr attr;

    if (inode != nullptr && inode_info(inode).mode != 0) {
        policy = inode_name_origin(inode).policy;
    } else if (fs_attr_pending(client, ino, &attr) == 0) {
        policy = attr.policy;
    }
    inode_put(inode);
    return policy;
}

int fs_statfs(struct client *client, uint64_t ino, struct statvfs *ret_stat)
{
    uint32_t policy = ino != 0 && statfs_cache_has_classes(&client->statfs)
                          ? fs_last_known_policy(client, ino)
                          : 0;
    int rc = statfs_cache_get(&client->statfs, policy, ret_stat);

    return rc != 0 ? rc : quotas_limit_statfs(client->quotas, ino, ret_stat);
}
