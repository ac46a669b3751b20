/* The ops that clients of the simulator make: at random, after what the model
 * has. */
#pragma once

#include "tests/lib/meta_ops.h"
#include "tests/sim/shard/shard_sim_world.h"

/* An op being made. */
struct sim_draft {
    Gabion__Op op;
    Gabion__Op *pointer;
    union {
        Gabion__Create create;
        Gabion__Link link;
        Gabion__Unlink unlink;
        Gabion__Rename rename;
        Gabion__SetAttr set_attr;
        Gabion__OpenSession open;
        Gabion__CloseSession close;
        Gabion__ReserveInodes reserve;
        Gabion__ReapOrphans reap;
        Gabion__Migrate migrate;
        Gabion__CreateDraft create_draft;
        Gabion__Publish publish;
        Gabion__Remove remove;
        Gabion__Annotate annotate;
    } body;
    Gabion__CrossShard cross_shard;
    Gabion__Condition condition;
    Gabion__FileProperties properties;
    Gabion__DirectoryPresets presets;
    struct op_box content; /* of a Publish */
    char names[2][8];
    char host[32];
};

/* An empty op of the session; the time goes on. */
void sim_draft_init(struct sim_world *world,
                    struct sim_draft *draft,
                    uint64_t session,
                    uint64_t sequence);

/* Let it change names or attributes. */
void sim_draft_change(struct sim_client *client, struct sim_draft *draft);

/* The shard that the change is sent to: the first parent's. */
uint32_t sim_shard_for(struct sim_world *world, const Gabion__Op *op);

/* The shard that serves the inode. */
uint32_t sim_shard_of(struct sim_world *world, uint64_t ino);

/* An inode, most often of that type; as things are now, or were. */
uint64_t sim_random_ino(struct sim_world *world, uint32_t type);
ProtobufCBinaryData sim_random_name(struct sim_world *world, char name[8]);

/* A name in a directory, usually one that exists. */
ProtobufCBinaryData sim_random_entry(struct sim_world *world,
                                     uint64_t *ret_parent,
                                     char name[8]);

/* shard_sim_stated.c */

/* Make an op with Op.cross_shard. It may borrow from `before`, the previous op
 * of its request or NULL. Returns false if it has found nothing to change. */
bool sim_draft_stated(struct sim_world *world,
                      const Gabion__Op *before,
                      struct sim_draft *draft);

/* As model_errors(), for such an op. */
uint64_t sim_stated_errors(struct model *model, const Gabion__Op *op);

/* shard_sim_whole.c */

/* Make a whole-file op. Returns false if its shard has not migrated yet. */
bool sim_draft_whole(struct sim_client *client, struct sim_draft *draft);

/* Add presets to a Create of a directory, if its shard has migrated. */
void sim_draft_presets(struct sim_world *world, struct sim_draft *draft);
