/* Directory entries and file data must stay in their realm
 * (cluster/meta/ino.h). Nodes authorize confined clients by the realm in inode
 * numbers and object ids, so this rule applies to every mount, whatever its
 * permissions. Only a new directory may begin another realm. */
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/op_table.h"
#include "cluster/meta/trash_key.h"
#include "cluster/validate/validate_internal.h"

static bool is_same_realm(uint64_t ino, uint64_t other)
{
    return ino_realm(ino) == ino_realm(other);
}

/* Whether the file's new bytes are in objects of its realm. */
static bool has_own_objects(const Gabion__CommitWrites *op,
                            const Gabion__FileWrite *file)
{
    for (size_t i = 0; i < file->n_extent; i++) {
        uint32_t object = file->extent[i]->object;
        struct object_id id;

        if (object != 0) {
            object_id_decode(op->object[object - 1]->id.data, &id);
            if (object_id_realm(&id) != ino_realm(file->ino)) {
                return false;
            }
        }
    }
    return true;
}

static bool are_own_objects(const Gabion__CommitWrites *op)
{
    for (size_t i = 0; i < op->n_file; i++) {
        if (!has_own_objects(op, op->file[i])) {
            return false;
        }
    }
    return true;
}

static bool publishes_in_realm(const Gabion__Publish *op)
{
    return is_same_realm(op->ino, op->parent) &&
           (op->from_parent == 0 || is_same_realm(op->ino, op->from_parent)) &&
           (op->content == nullptr || are_own_objects(op->content));
}

/* The trash may have the root of a realm. */
static bool links_in_realm(const Gabion__Link *op)
{
    return is_same_realm(trash_key_is_valid(&op->restores)
                             ? trash_key_parent(&op->restores)
                             : op->ino,
                         op->parent);
}

static bool clones_in_realm(const Gabion__Clone *op)
{
    return is_same_realm(op->ino, op->source) &&
           (op->borrowed == nullptr || are_own_objects(op->borrowed->content));
}

bool validate_is_in_realm(const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_CLIENT_ROWS, REALM, false);
}
