/* The nodes that the healer has to do with: one call to each at a time, several
 * nodes at once. One that fails is left alone for a while (doubling up to
 * HEAL_BACK_OFF_MAX_MS), one that is busy for a moment. For one thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

#define HEAL_BACK_OFF_MIN_MS 1000
#define HEAL_BACK_OFF_MAX_MS 30000
#define HEAL_BUSY_MS         200

struct heal_nodes;

/* A node of the map. Fields are for reading, but `context`. */
struct heal_node {
    uint32_t id;
    struct rpc_peer *peer; /* borrowed */
    int64_t retry_ms;      /* left alone until then; 0: not so */
    int64_t back_off_ms;
    bool is_busy;             /* that is why: it will do more soon */
    struct heal_nodes *nodes; /* borrowed: the owner */
    struct rpc_call call;
    bool is_calling; /* `call` is under way */

    /* The node has answered: `reply` is of the type asked for. Answers 0, or
     * what was wrong: -EBUSY, or an error to leave it alone for. */
    int (*answered)(struct heal_node *node, const ProtobufCMessage *reply);
    void *context;     /* borrowed: the caller's, for answered */
    size_t n_asked;    /* the caller's: things that `call` asks for */
    uint64_t survey;   /* the caller's: the last one that it has answered */
    int64_t behind_ms; /* the caller's: since when it has another map; 0: no */
};

/* Errors: -ENOMEM */
MUST_CHECK int heal_nodes_new(struct rpc_client *rpc,
                              struct heal_nodes **ret_nodes);
void heal_nodes_free(struct heal_nodes *nodes); /* NULL is allowed */

/* Follow a map. What is known of nodes stays. No call is under way. Errors:
 * -ENOMEM, -EINVAL an address is not one */
MUST_CHECK int heal_nodes_set_map(struct heal_nodes *nodes,
                                  const struct cluster_map *map);

/* The nodes, by `*ret_n`. Borrowed until the next map. */
struct heal_node *heal_nodes_all(struct heal_nodes *nodes, size_t *ret_n);

/* The node, or NULL. */
struct heal_node *heal_nodes_find(struct heal_nodes *nodes, uint32_t id);

/* Whether the node may be asked now: it is not being asked, nor left alone. */
bool heal_node_is_free(const struct heal_node *node);

/* Whether it is of no use for some time: not known, or left alone after a
 * failure. NULL is allowed. */
bool heal_node_is_away(const struct heal_node *node);

/* Call the node, which is free. `method` is static. */
void heal_node_call(struct heal_node *node,
                    const char *method,
                    const ProtobufCMessage *request,
                    const ProtobufCMessageDescriptor *reply_type,
                    int64_t timeout_ms);

/* Whether a call is under way. */
bool heal_nodes_are_calling(const struct heal_nodes *nodes);

/* Wait until a call has ended, at most HEAL_BUSY_MS. */
void heal_nodes_wait(struct heal_nodes *nodes);

/* End all calls under way; `answered` does not run. */
void heal_nodes_cancel(struct heal_nodes *nodes);

/* Ask all nodes again, now. */
void heal_nodes_forgive(struct heal_nodes *nodes);
