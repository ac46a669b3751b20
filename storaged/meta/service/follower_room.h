/* The disk space that a shard's followers have for more metadata.
 *
 * A follower cannot refuse an entry. A leader that admitted ops by its own
 * space alone could therefore fill the disks of its majority, and then not even
 * a removal could be committed. The *room* of a shard is the space above the
 * reserve that enough followers for a majority have.
 *
 * A worker queries it while ops arrive, so an idle shard sends nothing. The
 * room is unlimited until it is known. Thread-safe; only the worker blocks. */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct cluster_map;
struct follower_room;
struct meta_space;
struct raft_node;
struct raft_view;

struct follower_room_config {
    struct raft_node *raft;   /* borrowed */
    struct meta_space *space; /* borrowed */
    uint64_t reserve;         /* this node's; the others' is assumed similar */
    struct cluster_map *(*map)(void *context); /* returns a new reference */
    bool (*is_up)(void *context, uint32_t node);
    /* Whether a node that is no voter could take the replica of a full one. */
    bool (*has_refuge)(void *context, const struct raft_view *view);
    void *context; /* borrowed, for the callbacks */
};

/* Errors: -ENOMEM */
MUST_CHECK int follower_room_new(const struct follower_room_config *config,
                                 struct follower_room **ret_room);

/* Start the worker after raft_node_start(), and stop it before
 * raft_node_stop(). Errors: -EAGAIN */
MUST_CHECK int follower_room_start(struct follower_room *room);
void follower_room_stop(struct follower_room *room); /* NULL is allowed */
void follower_room_free(struct follower_room *room); /* NULL is allowed */

/* Take room for ops of `size` bytes, and for `granted_size` bytes of ops that
 * must not be refused.
 * Errors: -ENOSPC; -EAGAIN the room is being queried again, or a follower is
 * awaited */
MUST_CHECK int follower_room_take(struct follower_room *room,
                                  uint32_t shard,
                                  uint64_t size,
                                  uint64_t granted_size);

/* The room at the last query, in bytes. */
uint64_t follower_room_get(struct follower_room *room, uint32_t shard);
