/* Has the shards free dead space: see proto/reclaim.proto. Thread-safe. */
#pragma once

#include <stdint.h>

#include "client/meta/meta_client.h"

/* The MakeRoomReplies of all shards together. */
struct meta_outlook {
    bool is_cleaning;
    bool has_garbage;
    bool lacks_shard; /* one has not replied, or cannot reach another */
    uint64_t working_size;
};

/* Have all shards collect their garbage. Unless `wanted` is 0 or a shard is
 * cleaning already, have the one with the best object begin. Only one does,
 * because each copy takes room until it is complete. Waits for the replies for
 * seconds at most. */
struct meta_outlook meta_reclaim(struct meta_client *client,
                                 uint32_t disk_class,
                                 uint64_t wanted);
