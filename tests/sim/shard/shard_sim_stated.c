/* Ops that state their inodes (Op.cross_shard), as mounts defer them: how
 * clients make them, and which errors are right for them. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/sim/shard/shard_sim_ops.h"

/* A name and the inode that it is expected to refer to. */
struct expected_name {
    uint64_t parent;
    ProtobufCBinaryData name;
    uint64_t ino; /* 0: none */
    uint32_t type;
};

static struct expected_name look_up(struct model *model,
                                    uint64_t parent,
                                    ProtobufCBinaryData name)
{
    struct model_inode *directory = model_inode(model, parent);
    const struct model_entry *entry =
        directory != NULL ? model_entry(directory, &name) : NULL;
    struct expected_name found = { .parent = parent, .name = name };

    if (entry != NULL) {
        found.ino = entry->ino;
        found.type = model_inode(model, entry->ino)->attr.mode & S_IFMT;
    }
    return found;
}

/* ------------------------------------------------------------------ making */

/* Often the name that the op before gives, so that ops depend on each other. */
static struct expected_name choose_source(struct sim_world *world,
                                          const Gabion__Op *before,
                                          char name[8])
{
    ProtobufCBinaryData text;
    uint64_t parent;

    if (before != NULL && before->cross_shard != NULL && sim_one_in(world, 2)) {
        uint32_t type = before->cross_shard->type;

        if (before->body_case == GABION__OP__BODY_RENAME) {
            return (struct expected_name){ before->rename->new_parent,
                                           before->rename->new_name,
                                           before->rename->ino, type };
        }
        if (before->body_case == GABION__OP__BODY_LINK) {
            return (struct expected_name){ before->link->parent,
                                           before->link->name,
                                           before->link->ino, type };
        }
    }
    text = sim_random_entry(world, &parent, name);
    return look_up(sim_check_model(world), parent, text);
}

static void make_link(struct sim_world *world,
                      const struct expected_name *source,
                      struct sim_draft *draft)
{
    Gabion__Link *body = &draft->body.link;

    gabion__link__init(body);
    body->ino = source->ino;
    body->parent = sim_random_ino(world, S_IFDIR);
    body->name = sim_random_name(world, draft->names[1]);
    draft->op.body_case = GABION__OP__BODY_LINK;
    draft->op.link = body;
}

static void make_unlink(const struct expected_name *source,
                        struct sim_draft *draft)
{
    Gabion__Unlink *body = &draft->body.unlink;

    gabion__unlink__init(body);
    body->parent = source->parent;
    body->name = source->name;
    body->ino = source->ino;
    body->directory = S_ISDIR(source->type);
    draft->op.body_case = GABION__OP__BODY_UNLINK;
    draft->op.unlink = body;
}

static void make_rename(struct sim_world *world,
                        const struct expected_name *source,
                        struct sim_draft *draft)
{
    Gabion__Rename *body = &draft->body.rename;
    struct expected_name target;

    gabion__rename__init(body);
    body->parent = source->parent;
    body->name = source->name;
    body->ino = source->ino;
    body->new_parent =
        S_ISDIR(source->type) ? source->parent : sim_random_ino(world, S_IFDIR);
    body->new_name = sim_random_name(world, draft->names[1]);
    target = look_up(sim_check_model(world), body->new_parent, body->new_name);
    if (!S_ISDIR(source->type) && !S_ISDIR(target.type) &&
        target.ino != source->ino && target.ino != body->new_parent) {
        body->replaces = target.ino;
    }
    draft->op.body_case = GABION__OP__BODY_RENAME;
    draft->op.rename = body;
}

bool sim_draft_stated(struct sim_world *world,
                      const Gabion__Op *before,
                      struct sim_draft *draft)
{
    struct expected_name source = choose_source(world, before, draft->names[0]);
    uint64_t choice = sim_below(world, 5);

    if (source.ino == 0 || source.ino == source.parent) {
        return false;
    }
    if (sim_one_in(world, 15)) { /* a client may lie, also about a directory */
        source.type = S_IFIFO;
    }
    if (choice == 0) {
        make_unlink(&source, draft);
    } else if (choice <= 2 && !S_ISDIR(source.type)) {
        make_link(world, &source, draft);
    } else {
        make_rename(world, &source, draft);
    }
    gabion__cross_shard__init(&draft->cross_shard);
    draft->cross_shard.type = source.type;
    draft->op.cross_shard = &draft->cross_shard;
    return true;
}

/* ------------------------------------------------------------------ errors */

static uint64_t inode_errors(struct model *model, uint64_t ino, int error)
{
    const struct model_inode *inode = model_inode(model, ino);

    return inode == NULL || inode->attr.nlink == 0 ? MODEL_ERROR(error) : 0;
}

static uint64_t type_errors(struct model *model, uint64_t ino, uint32_t type)
{
    const struct model_inode *inode = model_inode(model, ino);

    return inode != NULL && (inode->attr.mode & S_IFMT) != type
               ? MODEL_ERROR(ENOENT)
               : 0;
}

static uint64_t name_errors(struct model *model,
                            const struct expected_name *name,
                            int error)
{
    const struct model_inode *parent = model_inode(model, name->parent);

    return parent == NULL || parent->attr.nlink == 0 ||
                   !S_ISDIR(parent->attr.mode) ||
                   look_up(model, name->parent, name->name).ino != name->ino
               ? MODEL_ERROR(error)
               : 0;
}

static uint64_t rename_errors(struct model *model, const Gabion__Rename *op)
{
    const struct expected_name from = { op->parent, op->name, op->ino, 0 };
    const struct expected_name to = { op->new_parent, op->new_name,
                                      op->replaces, 0 };

    return name_errors(model, &from, ENOENT) | name_errors(model, &to, EEXIST) |
           (op->replaces != 0 ? inode_errors(model, op->replaces, EEXIST) : 0);
}

static uint64_t unlink_errors(struct model *model, const Gabion__Unlink *op)
{
    const struct expected_name name = { op->parent, op->name, op->ino, 0 };
    const struct model_inode *inode = model_inode(model, op->ino);

    return name_errors(model, &name, ENOENT) |
           type_errors(model, op->ino, op->directory ? S_IFDIR : S_IFREG) |
           (inode != NULL && inode->n_entries > 0 ? MODEL_ERROR(ENOTEMPTY) : 0);
}

uint64_t sim_stated_errors(struct model *model, const Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_LINK) {
        const struct expected_name name = { op->link->parent, op->link->name, 0,
                                            0 };

        return inode_errors(model, op->link->ino, ENOENT) |
               type_errors(model, op->link->ino, op->cross_shard->type) |
               name_errors(model, &name, EEXIST);
    }
    return op->body_case == GABION__OP__BODY_RENAME
               ? rename_errors(model, op->rename) |
                     type_errors(model, op->rename->ino, op->cross_shard->type)
               : unlink_errors(model, op->unlink);
}
