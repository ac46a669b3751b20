/* The whole-file ops, as metadata.proto describes them. No inode is leased. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "tests/lib/meta_model_internal.h"

uint64_t model_content_version(const struct model_inode *inode)
{
    return inode->attr.data_version - inode->version_offset;
}

bool model_has_annotation(const struct model_inode *inode,
                          const ProtobufCBinaryData *annotation)
{
    return strlen(inode->annotation) == annotation->len &&
           (annotation->len == 0 ||
            memcmp(inode->annotation, annotation->data, annotation->len) == 0);
}

void model_set_annotation(struct model_inode *inode,
                          const ProtobufCBinaryData *annotation)
{
    ck_assert_uint_lt(annotation->len, sizeof inode->annotation);
    memset(inode->annotation, 0, sizeof inode->annotation);
    if (annotation->len > 0) {
        memcpy(inode->annotation, annotation->data, annotation->len);
    }
}

/* ------------------------------------------------------------------ errors */

static int directory_error(struct model *model, uint64_t ino)
{
    const struct model_inode *inode = model_inode(model, ino);

    if (inode != nullptr && !S_ISDIR(inode->attr.mode)) {
        return ENOTDIR;
    }
    return inode == nullptr || inode->attr.nlink == 0 ? ENOENT : 0;
}

/* The inode that the name refers to, or NULL. */
static struct model_inode *named(struct model *model,
                                 uint64_t parent,
                                 const ProtobufCBinaryData *name)
{
    struct model_inode *directory = model_inode(model, parent);
    const struct model_entry *entry =
        directory != nullptr ? model_entry(directory, name) : nullptr;

    return entry != nullptr ? model_inode(model, entry->ino) : nullptr;
}

static bool names_match(const Gabion__Condition *condition,
                        const struct model_inode *inode)
{
    if (condition == nullptr ||
        condition->kind == GABION__CONDITION_KIND__CONDITION_ANY) {
        return true;
    }
    return condition->kind == GABION__CONDITION_KIND__CONDITION_ABSENT
               ? inode == nullptr
               : inode != nullptr && inode->attr.ino == condition->ino;
}

static bool states_match(const Gabion__Condition *condition,
                         const struct model_inode *inode)
{
    return condition == nullptr || inode == nullptr ||
           ((condition->content_version == 0 ||
             condition->content_version == model_content_version(inode)) &&
            (!condition->checks_annotation ||
             model_has_annotation(inode, &condition->annotation)));
}

static int source_error(struct model *model, const Gabion__Publish *op)
{
    const struct model_inode *file = model_inode(model, op->ino);

    if (op->source == GABION__PUBLISH_SOURCE__PUBLISH_NEW) {
        return file != nullptr ? EEXIST : 0;
    }
    if (file == nullptr ||
        (op->from_parent != 0 &&
         named(model, op->from_parent, &op->from_name) != file)) {
        return EIDRM;
    }
    if (op->source == GABION__PUBLISH_SOURCE__PUBLISH_DRAFT) {
        return file->is_draft ? 0 : EEXIST;
    }
    if (!S_ISREG(file->attr.mode)) {
        return EINVAL;
    }
    return file->attr.nlink == 0 ||
                   (op->content_version != 0 &&
                    op->content_version != model_content_version(file))
               ? EIDRM
               : 0;
}

static int publish_error(struct model *model, const Gabion__Publish *op)
{
    const struct model_inode *old = named(model, op->parent, &op->name);
    int error = directory_error(model, op->parent);

    if (error == 0) {
        error = old != nullptr && old->attr.ino == op->ino
                    ? EEXIST
                    : source_error(model, op);
    }
    if (error != 0 || !names_match(op->condition, old)) {
        return error != 0 ? error : EUCLEAN;
    }
    if (old != nullptr && S_ISDIR(old->attr.mode)) {
        return EISDIR;
    }
    return states_match(op->condition, old) ? 0 : EUCLEAN;
}

static int remove_error(struct model *model, const Gabion__Remove *op)
{
    const struct model_inode *old = named(model, op->parent, &op->name);
    int error = directory_error(model, op->parent);

    if (error != 0 || !names_match(op->condition, old)) {
        return error != 0 ? error : EUCLEAN;
    }
    if (old == nullptr) {
        return ENOENT;
    }
    if (S_ISDIR(old->attr.mode) != (op->directory != 0)) {
        return op->directory ? ENOTDIR : EISDIR;
    }
    if (!states_match(op->condition, old)) {
        return EUCLEAN;
    }
    return old->n_entries > 0 ? ENOTEMPTY : 0;
}

static int annotate_error(struct model *model, const Gabion__Annotate *op)
{
    const struct model_inode *inode = model_inode(model, op->ino);

    if (inode == nullptr || inode->attr.nlink == 0) {
        return ENOENT;
    }
    return model_has_annotation(inode, &op->expected) ? 0 : EUCLEAN;
}

int model_whole_error(struct model *model, const Gabion__Op *op)
{
    switch (op->body_case) {
    case GABION__OP__BODY_CREATE_DRAFT:
        return model_inode(model, op->create_draft->ino) != nullptr ? EEXIST
                                                                    : 0;
    case GABION__OP__BODY_PUBLISH:
        return publish_error(model, op->publish);
    case GABION__OP__BODY_REMOVE:
        return remove_error(model, op->remove);
    default:
        return annotate_error(model, op->annotate);
    }
}

/* ----------------------------------------------------------------- effects */

static struct model_inode *new_file(struct model *model,
                                    const Gabion__Op *op,
                                    uint64_t ino,
                                    uint32_t policy)
{
    struct model_inode *file = &model->inodes[model_index(model, ino)];

    gabion__attr__init(&file->attr);
    file->attr.ino = ino;
    file->attr.mode = S_IFREG | 0600;
    file->attr.data_version = 1;
    file->attr.policy = policy;
    file->attr.atime_ns = op->now_ns;
    file->attr.mtime_ns = op->now_ns;
    file->attr.ctime_ns = op->now_ns;
    file->bytes = calloc(MODEL_FILE_MAX, sizeof *file->bytes);
    ck_assert_ptr_nonnull(file->bytes);
    return file;
}

static void create_draft(struct model *model,
                         const Gabion__Op *op,
                         struct model_result *result)
{
    struct model_inode *file =
        new_file(model, op, op->create_draft->ino, op->create_draft->policy);

    file->is_draft = true;
    file->orphan = true;
    model->orphans[model->n_orphans++] = file->attr.ino;
    model_answer(result, file);
}

static struct model_inode *new_published(struct model *model,
                                         const Gabion__Op *op,
                                         const struct model_inode *parent)
{
    struct model_inode *file =
        new_file(model, op, op->publish->ino, parent->attr.policy);
    struct model_result ignored = { 0 };
    Gabion__Op commit = *op;

    if (op->publish->content != nullptr) {
        commit.commit_writes = op->publish->content;
        model_commit_writes(model, &commit, &ignored);
        file->attr.data_version = 1;
    }
    return file;
}

static void update_published(struct model *model,
                             const Gabion__Op *op,
                             struct model_inode *file)
{
    const Gabion__FileProperties *properties = op->publish->properties;

    if (file->is_draft) {
        file->is_draft = false;
        file->version_offset = file->attr.data_version - 1;
        model_forget_orphan(model, file);
    }
    file->attr.nlink += op->publish->from_parent == 0;
    file->attr.ctime_ns = op->now_ns;
    if (properties != nullptr) {
        file->attr.mode = S_IFREG | properties->mode;
        file->attr.uid = properties->uid;
        file->attr.gid = properties->gid;
        file->attr.mtime_ns = op->now_ns;
        model_set_annotation(file, &properties->annotation);
    }
}

static void publish(struct model *model,
                    const Gabion__Op *op,
                    struct model_result *result)
{
    const Gabion__Publish *body = op->publish;
    struct model_inode *parent = model_inode(model, body->parent);
    struct model_inode *from = model_inode(model, body->from_parent);
    struct model_inode *old = named(model, body->parent, &body->name);
    struct model_inode *file =
        body->source == GABION__PUBLISH_SOURCE__PUBLISH_NEW
            ? new_published(model, op, parent)
            : model_inode(model, body->ino);

    update_published(model, op, file);
    model_set_entry(model, op, parent, &body->name, body->ino);
    if (from != nullptr) {
        model_set_entry(model, op, from, &body->from_name, 0);
    }
    model_answer(result, file);
    model_answer(result, parent);
    if (old != nullptr) {
        model_drop_link(model, op, old, result);
    }
    if (from != nullptr) {
        model_answer(result, from);
    }
}

static void remove_name(struct model *model,
                        const Gabion__Op *op,
                        struct model_result *result)
{
    const Gabion__Remove *body = op->remove;
    struct model_inode *parent = model_inode(model, body->parent);
    struct model_inode *old = named(model, body->parent, &body->name);

    model_set_entry(model, op, parent, &body->name, 0);
    model_drop_link(model, op, old, result);
    model_answer(result, parent);
}

static void annotate(struct model *model,
                     const Gabion__Op *op,
                     struct model_result *result)
{
    struct model_inode *inode = model_inode(model, op->annotate->ino);

    ck_assert_ptr_null(op->annotate->set);
    model_set_annotation(inode, &op->annotate->annotation);
    inode->attr.ctime_ns = op->now_ns;
    model_answer(result, inode);
}

void model_whole(struct model *model,
                 const Gabion__Op *op,
                 struct model_result *result)
{
    int error = model_whole_error(model, op);

    if (error != 0) {
        (void)model_refuse(result, error);
    } else if (op->body_case == GABION__OP__BODY_CREATE_DRAFT) {
        create_draft(model, op, result);
    } else if (op->body_case == GABION__OP__BODY_PUBLISH) {
        publish(model, op, result);
    } else if (op->body_case == GABION__OP__BODY_REMOVE) {
        remove_name(model, op, result);
    } else {
        annotate(model, op, result);
    }
}
