/* Says which replica should lead: a replica that leads hands over
 *
 * - to the one that the cluster map prefers, as soon as that is there and has
 *   the whole log and room on its disk. Without it leaders gather on the node
 *   that was there first;
 * - to any other, when this node has no room for what is to be added and a
 *   majority of the replicas has. With less than that the disks of the others
 *   would fill up, too, until nothing could be committed: not even what makes
 *   room. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/cluster_map.h"
#include "storaged/raft/raft_node.h"

#define LEADER_BALANCE_PERIOD_MS 1000

/* Room that a node must have to be handed the lead for want of room elsewhere,
 * and to be given back the lead as the preferred one: more, so that leadership
 * does not go to and fro about a full disk. */
#define LEADER_BALANCE_ROOM      ((uint64_t)1 << 20)
#define LEADER_BALANCE_ROOM_BACK ((uint64_t)4 << 20)

/* For how long a lead that is to be handed over for want of room is worth
 * waiting for; and how long it is believed that too few have room. */
#define LEADER_BALANCE_RESIGN_MS 5000
#define LEADER_BALANCE_REFUSE_MS 5000

struct leader_balance;

struct leader_balance_config {
    struct raft_node *raft; /* borrowed */
    uint32_t node;          /* this one */

    /* The newest map, a reference; and whether a node is connected. */
    struct cluster_map *(*map)(void *context);
    bool (*is_up)(void *context, uint32_t node);

    /* Bytes of metadata that each of the nodes still takes, or
     * META_ROOM_UNKNOWN. May block for a moment. */
    void (*ask_room)(void *context,
                     const uint32_t *nodes,
                     size_t n,
                     uint64_t *ret_bytes);
    void *context; /* borrowed, for all */
};

/* Errors: -ENOMEM */
MUST_CHECK int leader_balance_new(const struct leader_balance_config *config,
                                  struct leader_balance **ret_balance);

/* Start its thread, after raft_node_start(). Errors: -EAGAIN */
MUST_CHECK int leader_balance_start(struct leader_balance *balance);

/* End the thread, before raft_node_stop(). Does nothing when it was never
 * started. */
void leader_balance_stop(struct leader_balance *balance);

/* Stopped. NULL is allowed. */
void leader_balance_free(struct leader_balance *balance);

/* This node, which leads the shard, has no room for `bytes` of metadata more.
 * Returns whether another one may be made the leader: who wants to add them
 * should ask again, for as long as it is not known that too few have room, but
 * not for ever. False: too few have room, it seems. Any thread, also before the
 * start and after the stop; does not block. */
bool leader_balance_resign(struct leader_balance *balance,
                           uint32_t shard,
                           uint64_t bytes);
