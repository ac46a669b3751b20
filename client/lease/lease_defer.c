/* The steps that all local changes share: deferring the op, and applying its
 * effect to the cached attributes.
 *
 * leased_dirs stays locked from the lookup of a name until its op is deferred.
 * That keeps two threads from creating the same name, and excludes changes in a
 * directory whose lease is being released. The locks of the inode table and the
 * session are taken inside it. */
#include <errno.h>
#include <sys/stat.h>

#include "client/lease/leases_internal.h"

bool lease_can_defer(const struct leases *leases,
                     const uint64_t *inos,
                     size_t n_inos)
{
    for (size_t i = 1; i < n_inos; i++) {
        if (!lease_is_same_shard(leases, inos[0], inos[i])) {
            return false;
        }
    }
    return true;
}

int lease_defer(const struct leases *leases,
                const Gabion__Op *op,
                const uint64_t *inos,
                size_t n_inos)
{
    int rc = lease_can_defer(leases, inos, n_inos)
                 ? inode_defer(leases->config.inodes, inos, n_inos)
                 : -EREMOTE;

    if (rc != 0) {
        return rc;
    }
    rc = session_defer(leases->config.session, op, inos, n_inos);
    if (rc != 0) {
        inode_deferred_done(leases->config.inodes, inos, n_inos);
        return rc == -EAGAIN ? -EREMOTE : rc;
    }
    inode_deferred(leases->config.inodes, inos, n_inos,
                   session_last_deferred(leases->config.session));
    return 0;
}

int lease_own_attr(const struct leases *leases,
                   uint64_t ino,
                   Gabion__Attr *ret_attr)
{
    struct inode *inode = inode_find(leases->config.inodes, ino);
    bool is_known =
        inode != NULL && inode_is_owned(inode) && inode_attr(inode, ret_attr);

    inode_put(inode);
    return is_known ? 0 : -EREMOTE;
}

/* The effect of adding or removing a name on its directory. */
struct entry_change {
    int64_t now_ns;
    int change; /* 1 or -1 */
    bool is_directory;
};

static void count_entry(Gabion__Attr *attr, const void *context)
{
    const struct entry_change *change = context;

    attr->size += (uint64_t)(int64_t)change->change;
    attr->nlink += change->is_directory ? (uint32_t)change->change : 0;
    attr->mtime_ns = change->now_ns;
    attr->ctime_ns = change->now_ns;
}

void lease_edit(const struct leases *leases,
                uint64_t ino,
                void (*how)(Gabion__Attr *attr, const void *context),
                const void *context)
{
    struct inode_change change;

    if (!inode_edit_owned(leases->config.inodes, ino, how, context)) {
        inode_change_begin(leases->config.inodes, ino, &change);
        inode_change_end(&change, NULL);
    }
}

void lease_count_entry(const struct leases *leases,
                       uint64_t directory,
                       uint32_t type,
                       int change,
                       int64_t now_ns)
{
    const struct entry_change entry = { now_ns, change, S_ISDIR(type) };

    lease_edit(leases, directory, count_entry, &entry);
}
