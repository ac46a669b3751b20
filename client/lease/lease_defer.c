/* The steps that all local changes share: deferring the op, and applying its
 * effect to the cached attributes.
 *
 * change_lock stays held from the lookup of a name until its op is deferred.
 * That keeps two threads from creating the same name, and excludes changes in a
 * directory whose lease is being released. The locks of the inode table and the
 * session are taken inside it. */
#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

#include "cluster/meta/root_only.h"
#include "cluster/meta/session_number.h"

#include "client/lease/leases_internal.h"
#include "client/name/name_predict.h"

bool lease_is_in_one_shard(const struct leases *leases,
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

bool lease_can_defer(const struct leases *leases,
                     const uint64_t *inos,
                     size_t n_inos)
{
    if (n_inos > 0 && meta_client_is_mirrored(leases->config.meta, inos[0])) {
        return false; /* the lease is older than the mirror */
    }
    return lease_is_in_one_shard(leases, inos, n_inos) ||
           lease_may_cross(leases, inos, n_inos);
}

/* A replaced name keeps its cookie. A batch across shards may add its names in
 * another order. */
static void predict_cookie(const struct leases *leases,
                           const Gabion__Op *op,
                           bool crosses)
{
    const uint8_t *name;
    uint64_t parent;

    if (op->body_case == GABION__OP__BODY_CREATE && !op->create->is_draft) {
        parent = op->create->parent;
        name = op->create->name.data;
    } else if (op->body_case == GABION__OP__BODY_LINK) {
        parent = op->link->parent;
        name = op->link->name.data;
    } else if (op->body_case == GABION__OP__BODY_RENAME &&
               op->rename->replaces == 0) {
        parent = op->rename->new_parent;
        name = op->rename->new_name.data;
    } else {
        return;
    }
    name_predict_cookie(leases->config.names, parent,
                        crosses ? nullptr : (const char *)name);
}

static int enqueue(struct leases *leases,
                   const Gabion__Op *op,
                   const uint64_t *inos,
                   size_t n_inos)
{
    int rc = lease_can_defer(leases, inos, n_inos)
                 ? inode_defer(leases->config.inodes, inos, n_inos)
                 : -ERR_NEEDS_SHARD;
    bool crosses = !lease_is_in_one_shard(leases, inos, n_inos) ||
                   lease_may_ride(leases, op, inos, n_inos);

    if (rc != 0) {
        return rc;
    }
    rc = crosses ? lease_defer_across(leases, op, inos, n_inos)
                 : session_defer(leases->config.session, op, inos, n_inos,
                                 UINT64_MAX, nullptr);
    if (rc != 0) {
        inode_deferred_done(leases->config.inodes, inos, n_inos);
        return rc == -EAGAIN ? -ERR_NEEDS_SHARD : rc;
    }
    inode_deferred(leases->config.inodes, inos, n_inos,
                   session_last_deferred(leases->config.session));
    for (size_t i = 0;
         i < n_inos && op->body_case != GABION__OP__BODY_NOTE_CLOSES; i++) {
        inode_note_edit(leases->config.inodes, inos[i], op->now_ns);
    }
    predict_cookie(leases, op, crosses);
    return 0;
}

/* Whether the shard may remove set-ID bits that the cached mode would keep. */
static bool loses_bits(const struct leases *leases,
                       const Gabion__Op *op,
                       uint64_t ino)
{
    uint32_t mode;

    if (session_number_client(session_writer(leases->config.session)) == 0) {
        return false;
    }
    mode = inode_info_of(leases->config.inodes, ino).mode;
    if (op->body_case == GABION__OP__BODY_SET_ATTR) {
        return (op->set_attr->valid & SET_ATTR_MODE) != 0 &&
               (op->set_attr->mode & root_only_bits(mode)) != 0;
    }
    if (op->body_case == GABION__OP__BODY_CREATE) {
        return (op->create->mode & root_only_bits(op->create->mode)) != 0;
    }
    return (mode & root_only_bits(mode)) != 0 &&
           (op->body_case == GABION__OP__BODY_LINK ||
            op->body_case == GABION__OP__BODY_RENAME ||
            op->body_case == GABION__OP__BODY_SET_XATTR ||
            op->body_case == GABION__OP__BODY_REMOVE_XATTR);
}

/* Every op states the versions that the mount has seen, in case it outlives its
 * lease (W3). */
int lease_defer(struct leases *leases,
                const Gabion__Op *op,
                const uint64_t *inos,
                size_t n_inos)
{
    Gabion__SeenVersions seen[OP_SEEN_MAX];
    Gabion__SeenVersions *list[OP_SEEN_MAX];
    /* An op lists its directories first, and Op.seen covers the other inodes.
     */
    size_t first = op->body_case == GABION__OP__BODY_RENAME ? 2 : n_inos - 1;
    const uint64_t *subjects = inos + first;
    Gabion__Op copy = *op;

    if (loses_bits(leases, op, subjects[0])) {
        return -ERR_NEEDS_SHARD;
    }
    copy.seen = list;
    if (op->body_case != GABION__OP__BODY_CREATE &&
        op->body_case != GABION__OP__BODY_LINK) {
        copy.n_seen = n_inos - first;
    }
    assert(copy.n_seen <= OP_SEEN_MAX);
    for (size_t i = 0; i < copy.n_seen; i++) {
        struct inode_info info =
            inode_info_of(leases->config.inodes, subjects[i]);

        gabion__seen_versions__init(&seen[i]);
        seen[i].ino = subjects[i];
        seen[i].data_version = info.data_version;
        seen[i].attr_version = info.attr_version;
        list[i] = &seen[i];
    }
    return enqueue(leases, &copy, inos, n_inos);
}

int lease_own_attr(const struct leases *leases,
                   uint64_t ino,
                   Gabion__Attr *ret_attr)
{
    struct inode *inode = inode_find(leases->config.inodes, ino);
    bool is_known = inode != nullptr && inode_info(inode).is_owned &&
                    inode_attr(inode, ret_attr);

    inode_put(inode);
    return is_known ? 0 : -ERR_NEEDS_SHARD;
}

void lease_count_entry(const struct leases *leases,
                       uint64_t directory,
                       uint32_t type,
                       int change,
                       int64_t now_ns)
{
    const struct inode_edit edit = {
        .ctime_ns = now_ns,
        .set = { .valid = SET_ATTR_MTIME, .mtime_ns = now_ns },
        .n_links = S_ISDIR(type) ? change : 0,
        .n_names = change,
    };

    inode_edit(leases->config.inodes, directory, &edit);
    (void)lease_table_use(leases->table, directory, true);
}
