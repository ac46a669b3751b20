#include "storaged/access/mirror_guard.h"

#include <errno.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/op.h"
#include "cluster/meta/property_table.h"

PROPERTY_ASSERT(MIRROR, RENAME, REFUSE);
PROPERTY_ASSERT(MIRROR, LINK, REFUSE);
PROPERTY_ASSERT(MIRROR, TRASH, REFUSE);

/* A receiver parks its token in an xattr of the root. */
static bool may_change(const struct cluster_map *map,
                       bool is_mirror,
                       uint64_t ino)
{
    return ino == FILESYSTEM_ROOT ||
           cluster_map_is_draining(map, ino_realm(ino)) ||
           cluster_map_is_mirrored(map, ino_realm(ino)) == is_mirror;
}

/* Readers update access times, and a mirror also pins the directories above its
 * volume. */
static bool is_exempt(bool is_mirror, const Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_SET_RETENTION) {
        return is_mirror && op->set_retention->retention == nullptr &&
               op->set_retention->pin == GABION__PIN_CHANGE__PIN_SET;
    }
    return op_permission(op) == OP_FOR_READERS ||
           op->body_case == GABION__OP__BODY_NOTE_READS;
}

static bool may_apply(const struct cluster_map *map,
                      bool is_mirror,
                      const Gabion__Op *op)
{
    if (is_exempt(is_mirror, op)) {
        return true;
    }
    for (size_t i = 0; i < op_n_inodes(op); i++) {
        if (!may_change(map, is_mirror, op_inode(op, i))) {
            return false;
        }
    }
    return op_has(op, OP_BY_CLIENT);
}

int mirror_guard_check(const struct cluster_map *map,
                       const Gabion__SubmitRequest *request)
{
    if (!map->has_mirrored && !request->is_of_mirror) {
        return 0;
    }
    for (size_t i = 0; i < request->n_op; i++) {
        if (!may_apply(map, request->is_of_mirror, request->op[i])) {
            return -EROFS;
        }
    }
    return 0;
}

void mirror_guard_deny_leases(const struct cluster_map *map,
                              const Gabion__SubmitRequest *request)
{
    for (size_t i = 0; map->has_mirrored && i < request->n_op; i++) {
        const Gabion__Op *op = request->op[i];

        if (op->body_case == GABION__OP__BODY_TAKE_LEASE &&
            !may_change(map, request->is_of_mirror, op->take_lease->ino)) {
            op->take_lease->is_wanted = true;
        }
    }
}
