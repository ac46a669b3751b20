#include "tests/sim/shard/shard_sim_ops.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/object/policy.h"

#define FILE_SIZE_MAX 2000u

ProtobufCBinaryData sim_random_name(struct sim_world *world, char name[8])
{
    (void)snprintf(name, 8, "%c", (char)('a' + sim_below(world, SIM_NAMES)));
    return (ProtobufCBinaryData){ 1, (uint8_t *)name };
}

uint64_t sim_random_ino(struct sim_world *world, uint32_t type)
{
    struct model *model = sim_check_model(world);
    uint64_t chosen = META_ROOT_INO;
    uint64_t n = 0;
    bool any = sim_one_in(world, 20);

    if (sim_one_in(world, 60)) {
        uint32_t shard = (uint32_t)sim_below(world, model->n_shards);

        return ino_make(
            shard * model_slots(model),
            1 + sim_below(world, model->shards[shard].next_sequence));
    }
    for (size_t i = 1; i < model_end(model); i++) {
        const struct model_inode *inode = &model->inodes[i];

        if (inode->attr.ino != 0 &&
            (any || (inode->attr.mode & S_IFMT) == type) &&
            sim_one_in(world, ++n)) {
            chosen = inode->attr.ino;
        }
    }
    return chosen;
}

ProtobufCBinaryData sim_random_entry(struct sim_world *world,
                                     uint64_t *ret_parent,
                                     char name[8])
{
    const struct model_inode *directory;

    *ret_parent = sim_random_ino(world, S_IFDIR);
    for (unsigned i = 0; i < 3; i++) {
        directory = model_inode(sim_check_model(world), *ret_parent);
        if (directory != NULL && directory->n_entries > 0 &&
            !sim_one_in(world, 4)) {
            memcpy(
                name,
                directory->entries[sim_below(world, directory->n_entries)].name,
                8);
            return (ProtobufCBinaryData){ strlen(name), (uint8_t *)name };
        }
        *ret_parent = sim_random_ino(world, S_IFDIR);
    }
    return sim_random_name(world, name);
}

/* Whether the name leads to a directory. */
static bool is_directory(struct sim_world *world,
                         uint64_t parent,
                         const ProtobufCBinaryData *name)
{
    struct model *model = sim_check_model(world);
    struct model_inode *inode = model_inode(model, parent);
    const struct model_entry *entry =
        inode != NULL ? model_entry(inode, name) : NULL;

    inode = entry != NULL ? model_inode(model, entry->ino) : NULL;
    return inode != NULL && S_ISDIR(inode->attr.mode);
}

uint32_t sim_shard_of(struct sim_world *world, uint64_t ino)
{
    return world->client_map != NULL
               ? sim_map_shard(world, world->client_map, ino)
               : model_shard_of(sim_check_model(world), ino);
}

/* ----------------------------------------------------------------- making ops
 */

void sim_draft_init(struct sim_world *world,
                    struct sim_draft *draft,
                    uint64_t session,
                    uint64_t sequence)
{
    memset(draft, 0, sizeof *draft);
    gabion__op__init(&draft->op);
    draft->pointer = &draft->op;
    draft->op.session = session;
    draft->op.sequence = sequence;
    world->now_ns += 1000;
    draft->op.now_ns = world->now_ns;
    draft->op.held_open = sim_one_in(world, 5);
}

/* What is not a directory is created at its parent's shard. */
static bool make_create(struct sim_client *client, struct sim_draft *draft)
{
    struct sim_world *world = client->world;
    Gabion__Create *body = &draft->body.create;
    uint64_t parent = sim_random_ino(world, S_IFDIR);
    bool makes_directory = world->options.n_shards > 1 ? !sim_one_in(world, 3)
                                                       : sim_one_in(world, 3);
    uint64_t ino = sim_take_ino(client, makes_directory ? sim_random_slot(world)
                                                        : ino_slot(parent));

    if (ino == 0) {
        return false;
    }
    gabion__create__init(body);
    body->parent = parent;
    body->name = sim_random_name(world, draft->names[0]);
    body->ino = ino;
    body->mode = (makes_directory ? S_IFDIR : S_IFREG) | 0750;
    body->uid = (uint32_t)sim_below(world, 3);
    body->exclusive = sim_one_in(world, 2);
    draft->op.body_case = GABION__OP__BODY_CREATE;
    draft->op.create = body;
    if (world->options.has_whole_ops && makes_directory) {
        sim_draft_presets(world, draft);
    }
    return true;
}

static void make_link(struct sim_world *world, struct sim_draft *draft)
{
    Gabion__Link *body = &draft->body.link;

    gabion__link__init(body);
    body->ino = sim_random_ino(world, S_IFREG);
    body->parent = sim_random_ino(world, S_IFDIR);
    body->name = sim_random_name(world, draft->names[0]);
    draft->op.body_case = GABION__OP__BODY_LINK;
    draft->op.link = body;
}

static void make_unlink(struct sim_world *world, struct sim_draft *draft)
{
    Gabion__Unlink *body = &draft->body.unlink;

    gabion__unlink__init(body);
    body->name = sim_random_entry(world, &body->parent, draft->names[0]);
    body->directory =
        is_directory(world, body->parent, &body->name) != sim_one_in(world, 10);
    draft->op.body_case = GABION__OP__BODY_UNLINK;
    draft->op.unlink = body;
}

static void make_rename(struct sim_world *world, struct sim_draft *draft)
{
    Gabion__Rename *body = &draft->body.rename;

    gabion__rename__init(body);
    body->name = sim_random_entry(world, &body->parent, draft->names[0]);
    if (sim_one_in(world, 2)) {
        body->new_name =
            sim_random_entry(world, &body->new_parent, draft->names[1]);
        body->flags = (uint32_t)sim_below(world, 3);
    } else {
        body->new_parent = sim_one_in(world, 3)
                               ? body->parent
                               : sim_random_ino(world, S_IFDIR);
        body->new_name = sim_random_name(world, draft->names[1]);
        body->flags = sim_one_in(world, 6) ? (uint32_t)sim_below(world, 3) : 0;
    }
    draft->op.body_case = GABION__OP__BODY_RENAME;
    draft->op.rename = body;
}

static void make_set_attr(struct sim_world *world, struct sim_draft *draft)
{
    Gabion__SetAttr *body = &draft->body.set_attr;

    gabion__set_attr__init(body);
    body->ino = sim_random_ino(world, S_IFREG);
    body->valid = (uint32_t)sim_below(world, 128);
    body->mode = (uint32_t)sim_below(world, 01000);
    body->uid = (uint32_t)sim_below(world, 100);
    body->gid = (uint32_t)sim_below(world, 100);
    body->size = sim_below(world, FILE_SIZE_MAX);
    body->atime_ns = (int64_t)sim_below(world, 1000);
    body->mtime_ns = (int64_t)sim_below(world, 1000);
    body->policy = sim_one_in(world, 3) ? policy_pack(2, 1) : 0;
    draft->op.body_case = GABION__OP__BODY_SET_ATTR;
    draft->op.set_attr = body;
}

void sim_draft_change(struct sim_client *client, struct sim_draft *draft)
{
    struct sim_world *world = client->world;

    if (world->options.has_whole_ops && !sim_one_in(world, 3) &&
        sim_draft_whole(client, draft)) {
        return;
    }
    switch (sim_below(world, world->options.n_shards > 1 ? 18 : 10)) {
    case 0:
        make_link(world, draft);
        break;
    case 1:
    case 2:
        make_unlink(world, draft);
        break;
    case 3:
    case 4:
    case 10: /* over several shards there is more to them */
    case 11:
    case 12:
    case 13:
        make_rename(world, draft);
        break;
    case 5:
    case 6:
        make_set_attr(world, draft);
        break;
    default:
        if (!make_create(client, draft)) {
            make_rename(world, draft);
        }
        break;
    }
}

uint32_t sim_shard_for(struct sim_world *world, const Gabion__Op *op)
{
    switch (op->body_case) {
    case GABION__OP__BODY_CREATE:
        return sim_shard_of(world, op->create->parent);
    case GABION__OP__BODY_LINK:
        return sim_shard_of(world, op->link->parent);
    case GABION__OP__BODY_UNLINK:
        return sim_shard_of(world, op->unlink->parent);
    case GABION__OP__BODY_RENAME:
        return sim_shard_of(world, op->rename->parent);
    case GABION__OP__BODY_CREATE_DRAFT:
        return sim_shard_of(world, op->create_draft->ino);
    case GABION__OP__BODY_PUBLISH:
        return sim_shard_of(world, op->publish->parent);
    case GABION__OP__BODY_REMOVE:
        return sim_shard_of(world, op->remove->parent);
    case GABION__OP__BODY_ANNOTATE:
        return sim_shard_of(world, op->annotate->ino);
    default:
        return sim_shard_of(world, op->set_attr->ino);
    }
}
