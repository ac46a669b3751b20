#include "storaged/access/parity_guard.h"

#include "cluster/map/pair.h"
#include "common/object/write_quorum.h"

static void mark(const struct cluster_map *map,
                 const Gabion__CommitWrites *commit)
{
    for (size_t i = 0; commit != nullptr && i < commit->n_object; i++) {
        Gabion__ObjectInfo *object = commit->object[i];

        if (object->partial_layout == LAYOUT_UNPROTECTED &&
            (object->m > 0 || map->policy.m > 0) && !pair_is_detached(map)) {
            object->partial_layout = LAYOUT_REFUSED;
        }
    }
}

void parity_guard_mark(const struct cluster_map *map,
                       const Gabion__SubmitRequest *request)
{
    for (size_t i = 0; i < request->n_op; i++) {
        const Gabion__Op *op = request->op[i];

        if (op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
            mark(map, op->commit_writes);
        } else if (op->body_case == GABION__OP__BODY_PUBLISH) {
            mark(map, op->publish->content);
        }
    }
}
