/* What may be wrong with an op: not the first error that a filesystem would
 * find, but all. */
#include <errno.h>
#include <sys/stat.h>

#include "tests/lib/meta_model.h"

#define FLAG_NOREPLACE 1u
#define FLAG_EXCHANGE  2u

static bool is_directory(const struct model_inode *inode)
{
    return S_ISDIR(inode->attr.mode);
}

static uint64_t directory_errors(struct model *model, uint64_t ino)
{
    const struct model_inode *inode = model_inode(model, ino);

    if (inode == NULL) {
        return MODEL_ERROR(ENOENT);
    }
    return (is_directory(inode) ? 0 : MODEL_ERROR(ENOTDIR)) |
           (inode->attr.nlink == 0 ? MODEL_ERROR(ENOENT) : 0);
}

/* What the name leads to, or NULL. */
static struct model_inode *target(struct model *model,
                                  uint64_t parent,
                                  const ProtobufCBinaryData *name)
{
    struct model_inode *directory = model_inode(model, parent);
    const struct model_entry *entry =
        directory != NULL ? model_entry(directory, name) : NULL;

    return entry != NULL ? model_inode(model, entry->ino) : NULL;
}

static uint64_t create_errors(struct model *model, const Gabion__Create *op)
{
    const struct model_inode *there = target(model, op->parent, &op->name);
    uint64_t errors = directory_errors(model, op->parent);

    if (there != NULL &&
        (op->exclusive || !S_ISREG(op->mode) || !S_ISREG(there->attr.mode))) {
        errors |= MODEL_ERROR(EEXIST);
    }
    return errors;
}

static uint64_t link_errors(struct model *model, const Gabion__Link *op)
{
    const struct model_inode *inode = model_inode(model, op->ino);
    uint64_t errors = directory_errors(model, op->parent);

    if (target(model, op->parent, &op->name) != NULL) {
        errors |= MODEL_ERROR(EEXIST);
    }
    if (inode == NULL || inode->attr.nlink == 0) {
        errors |= MODEL_ERROR(ENOENT);
    }
    if (inode != NULL && is_directory(inode)) {
        errors |= MODEL_ERROR(EPERM);
    }
    return errors;
}

static uint64_t unlink_errors(struct model *model, const Gabion__Unlink *op)
{
    const struct model_inode *inode = target(model, op->parent, &op->name);
    uint64_t errors = directory_errors(model, op->parent);

    if (inode == NULL) {
        return errors | MODEL_ERROR(ENOENT);
    }
    if (is_directory(inode) != (op->directory != 0)) {
        return errors | MODEL_ERROR(op->directory ? ENOTDIR : EISDIR);
    }
    return errors | (inode->n_entries > 0 ? MODEL_ERROR(ENOTEMPTY) : 0);
}

/* `moved` goes to another directory: not below itself. */
static uint64_t ring_errors(struct model *model,
                            const struct model_inode *moved,
                            uint64_t from,
                            uint64_t to)
{
    return is_directory(moved) && from != to &&
                   model_is_within(model, model_inode(model, to),
                                   moved->attr.ino)
               ? MODEL_ERROR(EINVAL)
               : 0;
}

static uint64_t victim_errors(const struct model_inode *moved,
                              const struct model_inode *victim)
{
    if (is_directory(moved) != is_directory(victim)) {
        return MODEL_ERROR(is_directory(moved) ? ENOTDIR : EISDIR);
    }
    return victim->n_entries > 0 ? MODEL_ERROR(ENOTEMPTY) : 0;
}

static uint64_t rename_errors(struct model *model, const Gabion__Rename *op)
{
    const struct model_inode *moved = target(model, op->parent, &op->name);
    const struct model_inode *there =
        target(model, op->new_parent, &op->new_name);
    uint64_t errors = directory_errors(model, op->parent) |
                      directory_errors(model, op->new_parent);

    if (moved == NULL || (op->flags == FLAG_EXCHANGE && there == NULL)) {
        errors |= MODEL_ERROR(ENOENT);
    }
    if (op->flags == FLAG_NOREPLACE && there != NULL) {
        errors |= MODEL_ERROR(EEXIST);
    }
    if (errors != 0 || moved == NULL) {
        return errors;
    }
    errors = ring_errors(model, moved, op->parent, op->new_parent);
    if (there == NULL || there == moved) {
        return errors;
    }
    return errors | (op->flags == FLAG_EXCHANGE
                         ? ring_errors(model, there, op->new_parent, op->parent)
                         : victim_errors(moved, there));
}

static uint64_t set_attr_errors(struct model *model, const Gabion__SetAttr *op)
{
    const struct model_inode *inode = model_inode(model, op->ino);
    uint64_t errors = 0;

    if (inode == NULL || inode->attr.nlink == 0) {
        errors |= MODEL_ERROR(ENOENT);
    }
    if (inode != NULL && (op->valid & 8) != 0 && !S_ISREG(inode->attr.mode)) {
        errors |= MODEL_ERROR(is_directory(inode) ? EISDIR : EINVAL);
    }
    return errors;
}

/* A shard may have freed a nameless inode that the model still has. */
static uint64_t whole_errors(struct model *model, const Gabion__Op *op)
{
    int error = model_whole_error(model, op);
    uint64_t errors = error != 0 ? MODEL_ERROR(error) : 0;
    const struct model_inode *file;

    switch (op->body_case) {
    case GABION__OP__BODY_PUBLISH:
        file = model_inode(model, op->publish->ino);
        return errors | directory_errors(model, op->publish->parent) |
               (file != NULL && file->attr.nlink == 0 ? MODEL_ERROR(EIDRM) : 0);
    case GABION__OP__BODY_REMOVE:
        return errors | directory_errors(model, op->remove->parent);
    default:
        return errors;
    }
}

uint64_t model_errors(struct model *model, const Gabion__Op *op)
{
    switch (op->body_case) {
    case GABION__OP__BODY_CREATE:
        return create_errors(model, op->create);
    case GABION__OP__BODY_LINK:
        return link_errors(model, op->link);
    case GABION__OP__BODY_UNLINK:
        return unlink_errors(model, op->unlink);
    case GABION__OP__BODY_RENAME:
        return rename_errors(model, op->rename);
    case GABION__OP__BODY_SET_ATTR:
        return set_attr_errors(model, op->set_attr);
    case GABION__OP__BODY_CREATE_DRAFT:
    case GABION__OP__BODY_PUBLISH:
    case GABION__OP__BODY_REMOVE:
    case GABION__OP__BODY_ANNOTATE:
        return whole_errors(model, op);
    default:
        return 0;
    }
}
