/* What `gabion status` claims. A set of nodes has a bit for each index. */
#pragma once

#include "tests/sim/cluster/admin/cluster.h"

constexpr unsigned SHARDS_MAX = 64;
constexpr unsigned ALL_NODES = (1u << NODES_MAX) - 1;

/* What fails together. */
enum domain {
    DOMAIN_NODE,
    DOMAIN_HOST,
    DOMAIN_ZONE,
    N_DOMAINS,
};

struct claimed_shard {
    bool is_healthy;
    bool is_serving; /* it has a leader and a majority */
    unsigned leader; /* its node's id, or 0 */
    unsigned replicas;
    unsigned up;
    int64_t applied; /* by the replica that has come furthest */
    unsigned newest; /* the index of that node */
};

enum sim_class {
    CLASS_HDD,
    CLASS_SSD,
    N_CLASSES,
};

extern const char *const class_names[N_CLASSES];

struct claimed_class {
    int n_losable[N_DOMAINS]; /* while all other classes stay up */
    bool is_spilling;
};

struct claim {
    int64_t begin_ns;
    bool is_healthy;
    bool has_alarm;  /* the mass-deletion alarm */
    bool is_settled; /* no object awaits repair, and no slot moves */
    unsigned up;
    int64_t n_blocks;
    int64_t n_lost;   /* objects */
    int64_t n_narrow; /* objects */
    int n_losable[N_DOMAINS];
    unsigned domains[N_DOMAINS][NODES_MAX]; /* each node's, as a set */
    struct claimed_class classes[N_CLASSES];
    unsigned n_shards;
    struct claimed_shard shards[SHARDS_MAX];
};

static inline unsigned node_bit(const struct sim_node *node)
{
    return 1u << (node->id - 1);
}

/* Run the command. Returns false if it has not reached the cluster. */
bool claim_fetch(struct claim *ret_claim);

/* The set of nodes that `gabion node list` shows in a class. */
unsigned claim_fetch_class(enum sim_class class);

/* The last one that was fetched. */
const struct claim *claim_latest(void);

/* Whether each shard has been called healthy by a command that began later. */
bool claim_has_shards_healed(int64_t since_ns);
