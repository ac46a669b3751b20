/* The ops that clients of the simulator make: at random, after what the model
 * has. */
#pragma once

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
    } body;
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
