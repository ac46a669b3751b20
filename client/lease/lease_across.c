/* Deferring ops as part of a batch across shards (session_divert.c).
 *
 * Programs write a file in one directory, and rename or link it into another.
 * Two rules keep that as cheap as it is within one shard:
 *
 * - The file stays owned. Its new directory's lease cannot cover it, so the op
 *   brings it a lease of its own.
 * - Other changes of names and directories come between such ops. While two
 *   shards exchange files, these *ride* in the queue of the open one, instead
 *   of ending its turn (session_order.h). */
#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/feature.h"

#include "client/lease/leases_internal.h"

/* Ops ride for this long after one that has crossed. */
constexpr int CROSSING_MS = 1000;

static uint32_t shard_of(const struct leases *leases, uint64_t ino)
{
    return meta_client_shard(leases->config.meta, ino);
}

static bool has_full_batches(const struct leases *leases, uint32_t shard)
{
    return session_feature_level(leases->config.session, shard) >=
           FEATURE_LEVEL_FULL_BATCHES;
}

static bool all_have_full_batches(const struct leases *leases,
                                  const uint64_t *inos,
                                  size_t n_inos)
{
    for (size_t i = 0; i < n_inos; i++) {
        if (!has_full_batches(leases, shard_of(leases, inos[i]))) {
            return false;
        }
    }
    return true;
}

bool leases_can_check_version(const struct leases *leases,
                              const uint64_t *inos,
                              size_t n_inos)
{
    return leases != nullptr && (lease_is_in_one_shard(leases, inos, n_inos) ||
                                 all_have_full_batches(leases, inos, n_inos));
}

/* A shard detects only the deadlocks within itself. */
bool lease_may_cross(const struct leases *leases,
                     const uint64_t *inos,
                     size_t n_inos)
{
    bool may = true;

    for (size_t i = 0; may && i < n_inos; i++) {
        Gabion__Attr attr;

        may = ino_realm(inos[i]) == ino_realm(inos[0]) &&
              (name_cache_is_leased(leases->config.names, inos[i]) ||
               lease_own_attr(leases, inos[i], &attr) == 0);
    }
    return may;
}

/* ------------------------------------------------------------------ riding */

bool lease_is_crossing(const struct leases *leases, uint32_t shard)
{
    return clock_mono_ms() < leases->crossing_until_ms[shard];
}

bool lease_has_ride(const struct leases *leases, uint64_t ino)
{
    uint32_t shard = shard_of(leases, ino);
    uint32_t open;

    if (!lease_is_crossing(leases, shard)) {
        return false;
    }
    open = session_order_get(leases->config.session).shard;
    return open != SESSION_NO_SHARD && open != shard &&
           lease_is_crossing(leases, open) && has_full_batches(leases, open) &&
           has_full_batches(leases, shard);
}

/* A new file must be created by the shard that is to commit its data. */
static bool has_steps(const struct leases *leases, const Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_CREATE) {
        return S_ISDIR(op->create->mode);
    }
    if (op->body_case == GABION__OP__BODY_SET_ATTR) {
        return name_cache_is_leased(leases->config.names, op->set_attr->ino);
    }
    return op->body_case == GABION__OP__BODY_LINK ||
           op->body_case == GABION__OP__BODY_UNLINK ||
           op->body_case == GABION__OP__BODY_RENAME;
}

bool lease_may_ride(const struct leases *leases,
                    const Gabion__Op *op,
                    const uint64_t *inos,
                    size_t n_inos)
{
    uint64_t dirty_since[SHARDS_MAX];
    bool may = lease_has_ride(leases, inos[0]) && has_steps(leases, op) &&
               lease_may_cross(leases, inos, n_inos);

    if (may) {
        file_store_dirty_since(leases->config.files, dirty_since);
    }
    for (size_t i = 0; may && i < n_inos; i++) {
        may = lease_has_ride(leases, inos[i]) &&
              dirty_since[shard_of(leases, inos[i])] == UINT64_MAX;
    }
    return may;
}

/* --------------------------------------------------------------- deferring */

struct crossing {
    Gabion__Op op; /* with Op.cross_shard */
    const uint64_t *inos;
    size_t n_inos;
};

/* Errors: those of session_defer() */
static int defer(struct leases *leases, const struct crossing *crossing)
{
    uint64_t dirty_since[SHARDS_MAX];

    file_store_dirty_since(leases->config.files, dirty_since);
    return session_defer(leases->config.session, &crossing->op, crossing->inos,
                         crossing->n_inos, UINT64_MAX, dirty_since);
}

/* Until the op arrives, a directory's lease must cover the file, and keep its
 * slot from moving. A draft stays owned without one.
 * Errors: -EAGAIN the op cannot bring a lease; -ENOMEM */
static int defer_with_lease(struct leases *leases,
                            const struct crossing *crossing,
                            const Gabion__Attr *attr)
{
    const struct leases_config *config = &leases->config;
    uint32_t shard = shard_of(leases, attr->ino);
    bool is_covered =
        attr->nlink > 0 ||
        name_cache_is_leased(config->names,
                             inode_info_of(config->inodes, attr->ino).found_in);
    struct lease *lease =
        is_covered && lease_table_count(leases->table, shard) < LEASES_MAX &&
                all_have_full_batches(leases, crossing->inos, crossing->n_inos)
            ? lease_table_begin_take(leases->table, attr->ino, shard, 0)
            : nullptr;
    int rc;

    if (lease == nullptr) {
        return -EAGAIN;
    }
    crossing->op.cross_shard->takes_lease = true;
    rc = defer(leases, crossing);
    crossing->op.cross_shard->takes_lease = false;
    if (rc == 0) {
        lease->kind = LEASE_FILE;
        lease->inode = inode_find(config->inodes, attr->ino);
        assert(lease->inode != nullptr); /* inode_defer() refers to it */
        inode_add_file_lease(lease->inode);
    }
    lease_settle(leases, lease);
    return rc;
}

/* The op gives the inode a name in the directory. If that is in another shard,
 * a recall of it does not flush the inode's later changes, so the inode needs a
 * lease of its own to stay owned. */
static int defer_name(struct leases *leases,
                      const struct crossing *crossing,
                      uint64_t ino,
                      uint64_t directory)
{
    struct inode_table *inodes = leases->config.inodes;
    Gabion__Attr attr = { .mode = S_IFDIR };
    int rc;

    if (!name_cache_is_leased(leases->config.names, ino) &&
        lease_own_attr(leases, ino, &attr) != 0) {
        return -ERR_NEEDS_SHARD;
    }
    crossing->op.cross_shard->type = attr.mode & S_IFMT;
    if (S_ISDIR(attr.mode) || lease_is_same_shard(leases, ino, directory) ||
        inode_info_of(inodes, ino).has_file_lease) {
        return defer(leases, crossing);
    }
    rc = defer_with_lease(leases, crossing, &attr);
    if (rc != -EAGAIN) {
        return rc;
    }
    return inode_try_disown(inodes, ino) &&
                   lease_locks_may_cross(leases, ino, directory)
               ? defer(leases, crossing)
               : -ERR_NEEDS_SHARD;
}

int lease_defer_across(struct leases *leases,
                       const Gabion__Op *op,
                       const uint64_t *inos,
                       size_t n_inos)
{
    Gabion__CrossShard cross = GABION__CROSS_SHARD__INIT;
    struct crossing crossing = { *op, inos, n_inos };

    crossing.op.cross_shard = &cross;
    if (!lease_is_in_one_shard(leases, inos, n_inos)) {
        for (size_t i = 0; i < n_inos; i++) {
            leases->crossing_until_ms[shard_of(leases, inos[i])] =
                clock_mono_ms() + CROSSING_MS;
        }
    }
    if (op->body_case == GABION__OP__BODY_LINK) {
        return defer_name(leases, &crossing, op->link->ino, op->link->parent);
    }
    return op->body_case == GABION__OP__BODY_RENAME
               ? defer_name(leases, &crossing, op->rename->ino,
                            op->rename->new_parent)
               : defer(leases, &crossing);
}
