#include "storaged/access/key_guard.h"

#include <errno.h>

#include "cluster/map/cluster_reuse.h"
#include "cluster/meta/ino.h"
#include "common/crypto/inline_cipher.h"

/* `version` is 0 for plain data. */
static bool is_outdated(const struct cluster_map *map,
                        uint32_t realm,
                        uint32_t version)
{
    return version != 0 && cluster_reuse_is_outdated(
                               map, realm, key_version_generation(version));
}

static bool has_outdated(const struct cluster_map *map,
                         const Gabion__CommitWrites *commit)
{
    bool has = false;

    for (size_t i = 0; i < commit->n_object && !has; i++) {
        struct object_info object = { .unit = commit->object[i]->unit };

        object_id_decode(commit->object[i]->id.data, &object.id);
        has = is_outdated(map, object_id_realm(&object.id),
                          object_key_version(&object));
    }
    for (size_t i = 0; i < commit->n_file; i++) {
        for (size_t j = 0; j < commit->file[i]->n_extent && !has; j++) {
            has = is_outdated(
                map, ino_realm(commit->file[i]->ino),
                inline_key_version(commit->file[i]->extent[j]->stream));
        }
    }
    return has;
}

/* NULL if the op has none. A clone only refers to committed data. */
static const Gabion__CommitWrites *new_data_of(const Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_PUBLISH) {
        return op->publish->content;
    }
    return op->body_case == GABION__OP__BODY_COMMIT_WRITES ? op->commit_writes
                                                           : nullptr;
}

int key_guard_check(const struct cluster_map *map,
                    const Gabion__SubmitRequest *request,
                    struct errmsg *msg)
{
    for (size_t i = 0; i < request->n_op; i++) {
        const Gabion__CommitWrites *commit = new_data_of(request->op[i]);

        if (commit != nullptr && has_outdated(map, commit)) {
            errmsg_set(
                msg,
                "the data is encrypted with the key of a removed volume: write "
                "it again");
            return -EINVAL;
        }
    }
    return 0;
}
