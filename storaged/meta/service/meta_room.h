/* How much more metadata a node takes: the RPC by which nodes ask each other,
 * "/gabion.Raft/Room", its answer and its question.
 *
 * Order of life: new, the method into an rpc_server, asking, the server's stop,
 * free. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"

/* How long to wait for answers. */
#define META_ROOM_ASK_MS 500

/* In place of bytes: the node has not said it. */
#define META_ROOM_UNKNOWN UINT64_MAX

struct meta_room;

struct meta_room_config {
    const char *dir;        /* borrowed by meta_room_new(): of the databases */
    uint64_t cluster;       /* id */
    uint64_t reserve;       /* bytes that ops which add something leave free */
    struct rpc_client *rpc; /* borrowed */

    /* A node's peer, borrowed; NULL when it is not known. */
    struct rpc_peer *(*peer)(void *context, uint32_t node);
    void *context; /* borrowed, for peer */
};

/* Errors: -ENOMEM; those of open(2) and fstatvfs(3) */
MUST_CHECK int meta_room_new(const struct meta_room_config *config,
                             struct meta_room **ret_room);
void meta_room_free(struct meta_room *room); /* NULL is allowed */

/* For rpc_server_new(). */
struct rpc_method meta_room_method(struct meta_room *room);

/* Bytes that each of the `n` nodes still takes, or META_ROOM_UNKNOWN. Asks them
 * at once and waits for META_ROOM_ASK_MS at most. */
void meta_room_ask(struct meta_room *room,
                   const uint32_t *nodes,
                   size_t n,
                   uint64_t *ret_bytes);
