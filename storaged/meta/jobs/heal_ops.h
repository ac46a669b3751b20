/* Builds and runs the healer's ops (apply_repair.c). */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"
#include "storaged/meta/jobs/heal_work.h"
#include "storaged/meta/shard/shard.h"

/* A MarkObjects op and the storage for its objects. Initialize `body`. */
struct heal_marks {
    Gabion__MarkObjects body;
    Gabion__MarkedObject objects[HEAL_BATCH];
    Gabion__MarkedObject *pointers[HEAL_BATCH];
    uint8_t ids[HEAL_BATCH][OBJECT_ID_SIZE];
};

/* A SettleObjects op and the storage for its objects. Initialize `body`. */
struct heal_settlements {
    Gabion__SettleObjects body;
    Gabion__SettledObject objects[HEAL_BATCH];
    Gabion__SettledObject *pointers[HEAL_BATCH];
    uint8_t ids[HEAL_BATCH][OBJECT_ID_SIZE];
};

/* Have the op mark the object with the number of blocks that it has lost. */
void heal_ops_add_mark(struct heal_marks *marks,
                       const struct heal_object *object);

/* Have the op clear the object's mark. */
void heal_ops_add_settled(struct heal_settlements *settled,
                          const struct meta_stored_object *object);

/* Whether a pass marks the object. Blocks on unresponsive nodes count as
 * present unless the layout is new. An object that is already marked is marked
 * again if it has lost more blocks. */
bool heal_ops_needs_mark(const struct heal_object *object, bool is_new_layout);

/* Run an op, unless it is empty. Errors: those of shard_run_op() */
MUST_CHECK int heal_ops_set_layout(struct shard *shard,
                                   uint64_t layout,
                                   uint64_t pass);
MUST_CHECK int heal_ops_run_marks(struct shard *shard,
                                  struct heal_marks *marks);
MUST_CHECK int heal_ops_run_settled(struct shard *shard,
                                    uint64_t layout,
                                    struct heal_settlements *settled);
