/* Directory entries and file data must stay in their realm (proto/ino.h). Nodes
 * authorize confined clients by the realm in inode numbers and object ids, so
 * this rule applies to every mount, whatever its permissions. */
#include <sys/stat.h>

#include "proto/ino.h"
#include "proto/trash_key.h"
#include "proto/validate_internal.h"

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

static bool stays_in_realm(const Gabion__Publish *op)
{
    return is_same_realm(op->ino, op->parent) &&
           (op->from_parent == 0 || is_same_realm(op->ino, op->from_parent)) &&
           (op->content == NULL || are_own_objects(op->content));
}

int validate_realms(const Gabion__Op *op, struct errmsg *msg)
{
    bool is_valid = true;

    switch (op->body_case) {
    case GABION__OP__BODY_CREATE: /* a directory may begin another realm */
        is_valid = is_same_realm(op->create->ino, op->create->parent) ||
                   S_ISDIR(op->create->mode);
        break;
    case GABION__OP__BODY_LINK: /* the trash may have the root of a realm */
        is_valid = is_same_realm(trash_key_is_valid(&op->link->restores)
                                     ? trash_key_parent(&op->link->restores)
                                     : op->link->ino,
                                 op->link->parent);
        break;
    case GABION__OP__BODY_RENAME:
        is_valid = is_same_realm(op->rename->parent, op->rename->new_parent);
        break;
    case GABION__OP__BODY_CLONE:
        is_valid = is_same_realm(op->clone->ino, op->clone->source) &&
                   (op->clone->borrowed == NULL ||
                    are_own_objects(op->clone->borrowed->content));
        break;
    case GABION__OP__BODY_COMMIT_WRITES:
        is_valid = are_own_objects(op->commit_writes);
        break;
    case GABION__OP__BODY_PUBLISH:
        is_valid = stays_in_realm(op->publish);
        break;
    default:
        break;
    }
    return REQUIRE(is_valid, msg, "op crosses a realm boundary");
}
