/* Random whole-file ops. Their conditions come from the model, so most hold
 * when the op is sent, and races decide the rest. */
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/object/policy.h"
#include "tests/sim/shard/shard_sim_ops.h"

static ProtobufCBinaryData random_annotation(struct sim_world *world)
{
    static uint8_t text[] = "xyz";

    return (ProtobufCBinaryData){ sim_below(world, sizeof text), text };
}

/* Usually the inode's annotation. `inode` may be NULL. */
static ProtobufCBinaryData likely_annotation(struct sim_world *world,
                                             const struct model_inode *inode)
{
    ProtobufCBinaryData annotation = random_annotation(world);

    if (inode != NULL && !sim_one_in(world, 5)) {
        annotation.len = strlen(inode->annotation);
    }
    return annotation;
}

/* Usually the inode's content version. `inode` may be NULL. */
static uint64_t likely_version(struct sim_world *world,
                               const struct model_inode *inode)
{
    return inode != NULL && !sim_one_in(world, 4) ? model_content_version(inode)
                                                  : sim_below(world, 3);
}

static struct model_inode *named(struct sim_world *world,
                                 uint64_t parent,
                                 const ProtobufCBinaryData *name)
{
    struct model *model = sim_check_model(world);
    struct model_inode *directory = model_inode(model, parent);
    const struct model_entry *entry =
        directory != NULL ? model_entry(directory, name) : NULL;

    return entry != NULL ? model_inode(model, entry->ino) : NULL;
}

/* `inode` is what the name refers to, or NULL. */
static Gabion__Condition *make_condition(struct sim_world *world,
                                         struct sim_draft *draft,
                                         const struct model_inode *inode)
{
    Gabion__Condition *condition = &draft->condition;

    gabion__condition__init(condition);
    if (sim_one_in(world, 3)) {
        return sim_one_in(world, 2) ? NULL : condition;
    }
    if ((inode == NULL) != sim_one_in(world, 8)) {
        condition->kind = GABION__CONDITION_KIND__CONDITION_ABSENT;
        return condition;
    }
    condition->kind = GABION__CONDITION_KIND__CONDITION_INODE;
    condition->ino =
        inode != NULL ? inode->attr.ino : sim_random_ino(world, S_IFREG);
    condition->content_version = likely_version(world, inode);
    condition->checks_annotation = sim_one_in(world, 2);
    condition->annotation = likely_annotation(world, inode);
    return condition;
}

/* One extent on a new object. */
static Gabion__CommitWrites *make_content(struct sim_client *client,
                                          struct sim_draft *draft,
                                          uint64_t ino)
{
    uint32_t shard = sim_shard_of(client->world, ino);
    const struct object_id id = { client->session,
                                  object_serial(shard, ino_sequence(ino)) };

    op_commit(&draft->content, client->session, 0, ino, &id);
    draft->content.extent.length = 100; /* the model's files are small */
    draft->content.file.end = 100;
    return &draft->content.body.commit;
}

static uint64_t random_draft(struct sim_world *world)
{
    const struct model *model = sim_check_model(world);
    uint64_t chosen = 0;
    uint64_t n = 0;

    for (size_t i = 1; i < model_end(model); i++) {
        if (model->inodes[i].is_draft && sim_one_in(world, ++n)) {
            chosen = model->inodes[i].attr.ino;
        }
    }
    return chosen;
}

static void choose_linked(struct sim_world *world, struct sim_draft *draft)
{
    Gabion__Publish *body = &draft->body.publish;
    const struct model_inode *file = NULL;

    body->source = GABION__PUBLISH_SOURCE__PUBLISH_LINKED;
    if (sim_one_in(world, 2)) {
        body->from_name =
            sim_random_entry(world, &body->from_parent, draft->names[1]);
        file = named(world, body->from_parent, &body->from_name);
    }
    body->ino = file != NULL ? file->attr.ino : sim_random_ino(world, S_IFREG);
    body->content_version =
        likely_version(world, model_inode(sim_check_model(world), body->ino));
    if (sim_one_in(world, 2)) {
        body->properties = NULL;
    }
}

static void choose_file(struct sim_client *client, struct sim_draft *draft)
{
    struct sim_world *world = client->world;
    Gabion__Publish *body = &draft->body.publish;

    if (sim_one_in(world, 3)) {
        body->source = GABION__PUBLISH_SOURCE__PUBLISH_DRAFT;
        body->ino = random_draft(world);
    } else if (sim_one_in(world, 2)) {
        body->ino = sim_take_ino(client, ino_slot(body->parent));
        if (body->ino != 0 && !sim_one_in(world, 4)) {
            body->content = make_content(client, draft, body->ino);
        }
    }
    if (body->ino == 0) {
        choose_linked(world, draft);
    }
}

static void make_publish(struct sim_client *client, struct sim_draft *draft)
{
    struct sim_world *world = client->world;
    Gabion__Publish *body = &draft->body.publish;

    gabion__publish__init(body);
    body->name = sim_random_entry(world, &body->parent, draft->names[0]);
    if (sim_one_in(world, 3)) {
        body->name = sim_random_name(world, draft->names[0]);
    }
    body->condition =
        make_condition(world, draft, named(world, body->parent, &body->name));
    gabion__file_properties__init(&draft->properties);
    draft->properties.mode = (uint32_t)sim_below(world, 01000);
    draft->properties.uid = (uint32_t)sim_below(world, 3);
    draft->properties.annotation = random_annotation(world);
    body->properties = &draft->properties;
    choose_file(client, draft);
    draft->op.body_case = GABION__OP__BODY_PUBLISH;
    draft->op.publish = body;
}

static void make_remove(struct sim_world *world, struct sim_draft *draft)
{
    Gabion__Remove *body = &draft->body.remove;
    const struct model_inode *inode;

    gabion__remove__init(body);
    body->name = sim_random_entry(world, &body->parent, draft->names[0]);
    inode = named(world, body->parent, &body->name);
    body->directory =
        (inode != NULL && S_ISDIR(inode->attr.mode)) != sim_one_in(world, 10);
    body->condition = make_condition(world, draft, inode);
    draft->op.body_case = GABION__OP__BODY_REMOVE;
    draft->op.remove = body;
}

static void make_annotate(struct sim_world *world, struct sim_draft *draft)
{
    Gabion__Annotate *body = &draft->body.annotate;

    gabion__annotate__init(body);
    body->ino = sim_random_ino(world, sim_one_in(world, 3) ? S_IFDIR : S_IFREG);
    body->expected = likely_annotation(
        world, model_inode(sim_check_model(world), body->ino));
    body->annotation = random_annotation(world);
    draft->op.body_case = GABION__OP__BODY_ANNOTATE;
    draft->op.annotate = body;
}

static bool make_create_draft(struct sim_client *client,
                              struct sim_draft *draft)
{
    struct sim_world *world = client->world;
    Gabion__CreateDraft *body = &draft->body.create_draft;

    gabion__create_draft__init(body);
    body->ino = sim_take_ino(client, sim_random_slot(world));
    draft->op.body_case = GABION__OP__BODY_CREATE_DRAFT;
    draft->op.create_draft = body;
    return body->ino != 0;
}

static void make_op(struct sim_client *client, struct sim_draft *draft)
{
    struct sim_world *world = client->world;
    uint64_t choice = sim_below(world, 8);

    if (choice == 0) {
        make_remove(world, draft);
    } else if (choice == 1) {
        make_annotate(world, draft);
    } else if (choice > 2 || !make_create_draft(client, draft)) {
        make_publish(client, draft);
    }
}

static bool is_migrated(struct sim_world *world, const Gabion__Op *op)
{
    return sim_check_model(world)->shards[sim_shard_for(world, op)].is_migrated;
}

bool sim_draft_whole(struct sim_client *client, struct sim_draft *draft)
{
    make_op(client, draft);
    return is_migrated(client->world, &draft->op);
}

void sim_draft_presets(struct sim_world *world, struct sim_draft *draft)
{
    if (!is_migrated(world, &draft->op)) {
        return;
    }
    gabion__directory_presets__init(&draft->presets);
    draft->presets.annotation = random_annotation(world);
    draft->presets.sets_policy = sim_one_in(world, 2);
    draft->presets.policy = policy_pack(3, 1);
    draft->body.create.presets = &draft->presets;
}
