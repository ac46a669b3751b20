/* Creating inodes in leased directories. */
#include <errno.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "proto/initial_attr.h"
#include "proto/wire.h"

#include "client/lease/leases_internal.h"

/* Mark the inode as owned, with these attributes. */
static int own_inode(const struct leases *leases, const Gabion__Attr *attr)
{
    struct inode *inode;
    int rc = inode_get(leases->config.inodes, attr->ino, &inode);

    if (rc == 0) {
        inode_own(inode, attr);
        inode_put(inode);
    }
    return rc;
}

static int defer_create(const struct leases *leases,
                        const Gabion__Create *body,
                        const char *name,
                        int64_t now_ns)
{
    Gabion__Create create = *body;
    Gabion__Op op = GABION__OP__INIT;

    create.name = wire_text(name);
    create.lease = S_ISDIR(body->mode);
    op.now_ns = now_ns;
    op.body_case = GABION__OP__BODY_CREATE;
    op.create = &create;
    return lease_defer(leases, &op,
                       (const uint64_t[]){ body->parent, body->ino }, 2);
}

static int create_locked(struct leases *leases,
                         const Gabion__Create *body,
                         const char *name,
                         Gabion__Attr *ret_attr)
{
    const struct leased_name what = { body->ino, body->mode & S_IFMT };
    struct leased_name old;
    Gabion__Attr parent;
    int64_t now_ns = clock_real_ns();
    int rc = leased_dirs_find(leases->dirs, body->parent, name, &old);

    if (rc != -ENOENT) {
        return rc == 0 ? -EEXIST : rc;
    }
    rc = lease_own_attr(leases, body->parent, &parent);
    if (rc != 0) {
        return rc;
    }
    initial_attr(body, &parent, now_ns, ret_attr);
    if (!S_ISLNK(body->mode)) {
        ret_attr->mode &= ~(body->umask & 0777u);
    }
    rc = leased_dirs_put(leases->dirs, body->parent, name, &what);
    if (rc == 0 && S_ISDIR(body->mode)) {
        rc = leased_dirs_add(leases->dirs, body->ino);
    }
    if (rc == 0) {
        rc = own_inode(leases, ret_attr);
    }
    if (rc == 0) {
        rc = defer_create(leases, body, name, now_ns);
    }
    if (rc != 0) {
        (void)leased_dirs_remove(leases->dirs, body->ino, NULL, NULL);
        leased_dirs_unlink(leases->dirs, body->parent, name);
        (void)inode_disown(leases->config.inodes, body->ino);
        return rc;
    }
    lease_count_entry(leases, body->parent, body->mode, 1, now_ns);
    return 0;
}

int leases_create(struct leases *leases,
                  const Gabion__Create *body,
                  const char *name,
                  Gabion__Attr *ret_attr)
{
    int rc = -EREMOTE;

    if (leases_are_valid(leases) &&
        lease_is_same_shard(leases, body->parent, body->ino)) {
        leased_dirs_lock(leases->dirs);
        rc = create_locked(leases, body, name, ret_attr);
        leased_dirs_unlock(leases->dirs);
    }
    return rc;
}
