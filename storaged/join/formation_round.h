/* The calls of the bootstrap (formation.h), and the choice of the nodes that a
 * round calls. For the formation's thread. */
#pragma once

#include "common/rpc/rpc_client.h"
#include "common/thread/worker.h"
#include "storaged/join/formation_file.h"

/* Why a node does not count towards the agreement. */
enum problem {
    NO_PROBLEM,
    UNREACHABLE,    /* does not reply */
    FOREIGN,        /* belongs to another cluster, or replies invalidly */
    WRONG_NODE,     /* its address reaches another node */
    DUPLICATE_NODE, /* another process uses this node's id */
    OTHER_CONF,     /* another cluster.conf */
    OTHER_CHOICE,   /* the list chosen, here or there, can never be agreed */
    NO_CHOICE       /* has not chosen yet: it soon will */
};

/* A node of cluster.conf. */
struct peer {
    uint32_t node;
    bool is_called;    /* in the last round */
    int64_t called_ms; /* when it last was */
    struct rpc_call call;
    bool has_chosen_ours;          /* stays true once it is reported */
    bool by_host;                  /* as in its last HelloReply */
    uint32_t feature_level;        /* likewise */
    enum problem problem;          /* at its last call */
    enum problem logged;           /* the last problem logged */
    struct initial_member founder; /* valid with NO_PROBLEM or NO_CHOICE */
};

struct formation_round {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    struct peer *peers;            /* owned: one for each node of the map */
    size_t turn;                   /* where the next round continues */
    bool is_confirming;            /* all nodes have replied once */

    /* The caller may set these. */
    Gabion__HelloRequest request;
    struct peer *parent; /* borrowed; NULL: this node calls all */
    uint32_t
        source; /* the next round requests this node's formation; 0: none */
};

/* Initialize a zeroed round, except for its request. Errors: -ENOMEM */
MUST_CHECK int formation_round_init(struct formation_round *round,
                                    struct rpc_client *rpc,
                                    const struct cluster_map *map,
                                    uint32_t self);

/* It may be zeroed, or closed already. */
void formation_round_close(struct formation_round *round);

/* Call the nodes that are due, and wait until the calls have ended. They are
 * cancelled if `worker` stops. The caller clears the calls of the peers with
 * `is_called`, and updates their `problem`. */
void formation_round_run(struct formation_round *round,
                         struct rpc_queue *queue,
                         const struct worker *worker);

/* Have all nodes called again. */
void formation_round_restart(struct formation_round *round);

/* Whether all replies are recent enough to choose a list from them. Otherwise
 * the next rounds repeat the old ones, because a disk may have been replaced
 * since. Replies from before the round that found the last node are old. */
bool formation_round_confirm(struct formation_round *round);
