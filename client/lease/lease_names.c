/* Preparing the names of leased directories for local changes. */
#include <errno.h>
#include <sys/stat.h>

#include "client/lease/leases_internal.h"

int lease_find_locked(const struct leases *leases,
                      uint64_t parent,
                      const char *name,
                      struct name_target *ret_target)
{
    struct name_query query = { .parent = parent, .name = name };
    int rc = name_cache_is_leased(leases->config.names, parent)
                 ? name_cache_find(leases->config.names, &query)
                 : -ERR_NEEDS_SHARD;

    *ret_target = rc == 0 ? query.target : *ret_target;
    return rc;
}

bool lease_grant_is_valid(const struct leases *leases,
                          const struct lease_grant *grant)
{
    return session_is_current(leases->config.session, grant->session) &&
           inode_is_untouched(leases->config.inodes, grant->attr.ino,
                              grant->request_stamp);
}

int lease_names_load(struct leases *leases, const struct lease_grant *grant)
{
    inode_stamp granted = inode_table_now(leases->config.inodes);
    uint64_t ino = grant->attr.ino;
    struct inode *inode = nullptr;
    int rc =
        grant->attr.size > 0 ? name_fetch_leased(leases->config.names, ino) : 0;

    if (rc == 0) {
        rc = inode_get(leases->config.inodes, ino, &inode);
    }
    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&leases->change_lock);
    rc = lease_grant_is_valid(leases, grant)
             ? name_cache_lease(leases->config.names, ino, grant->attr.size,
                                granted)
             : -EAGAIN;
    if (rc == 0) {
        inode_own(inode, &grant->attr, false);
    } else {
        name_cache_release(leases->config.names, ino, nullptr, nullptr);
    }
    (void)pthread_mutex_unlock(&leases->change_lock);
    inode_put(inode);
    lease_trim_schedule(leases);
    return rc;
}

int leases_prepare(struct leases *leases, uint64_t parent, const char *name)
{
    uint64_t ino;
    int rc = leases_find(leases, parent, name, &ino);

    if (rc == -ERR_NEEDS_SHARD &&
        (leases_acquire_early(leases, parent) || leases_has(leases, parent))) {
        struct name_query query = {
            .parent = parent,
            .name = name,
            .began = inode_table_now(leases->config.inodes),
        };

        rc = name_fetch(leases->config.names, &query);
    }
    if (rc == 0 || rc == -ENOENT) {
        return 0;
    }
    return file_error_is_transient(rc) ? rc : -ERR_NEEDS_SHARD;
}

void leases_prepare_inode(struct leases *leases,
                          uint64_t ino,
                          uint64_t parent,
                          uint64_t new_parent)
{
    struct inode_info info = inode_info_of(leases->config.inodes, ino);

    if (!S_ISDIR(info.mode) && info.mode != 0 &&
        (info.n_links > 1 || !lease_is_same_shard(leases, ino, parent) ||
         !lease_is_same_shard(leases, ino, new_parent) ||
         lease_has_ride(leases, ino))) {
        (void)leases_acquire_inode(leases, ino);
    }
}
