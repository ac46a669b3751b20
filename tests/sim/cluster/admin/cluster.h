/* The cluster of a run: its shape, its settings and its nodes. */
#pragma once

#include "tests/sim/cluster/os/process.h"

/* Of a run with faults, and of any run. */
constexpr unsigned HOSTS_MAX = 16;
constexpr unsigned NODES_MAX = 16;
constexpr unsigned MANY_NODES_MAX = 4096;

/* The struct lasts until the run ends, also after the node's removal. */
struct sim_node {
    unsigned id;             /* its index plus 1 */
    struct machine *machine; /* borrowed */
    char address[24];        /* with the port */
    char data[32];           /* the data directory */
    char metadata[32];       /* `metadata` of storaged.conf; empty: none */
    struct disk *disk;       /* borrowed: mounted at `data` */
    struct disk *ssd;        /* borrowed: mounted at `metadata`, or NULL */
    struct process *process; /* borrowed: the latest; NULL: never started */
    bool is_lost;            /* its disks are gone, and it stays down */
    bool is_removed;         /* from the cluster map */
};

/* Only admin/ changes it. */
struct sim_cluster {
    struct machine *hosts[MANY_NODES_MAX]; /* borrowed */
    unsigned n_hosts;
    bool needs_right_time; /* a check waits for the end of a period */
    struct sim_node nodes[MANY_NODES_MAX];
    unsigned n_nodes;
    struct machine *console; /* borrowed: runs commands, and has no faults */
    char *seeds; /* the first NODES_MAX addresses, with commas; old values stay
                    valid */

    /* As in cluster.conf. The administrator changes some of these. */
    unsigned k;
    unsigned m;
    unsigned min_write;
    unsigned unit;
    unsigned n_shards;
    unsigned n_replicas;
    bool has_keys;
    bool is_strict; /* `strict_policy` at first */

    /* The fewest nodes that a policy may have to write to. */
    unsigned n_fewest;

    /* The nodes that the replicas and the widest policy so far need. */
    unsigned n_needed;

    /* With some policy so far, a write needs all nodes of its stripe. */
    bool may_need_all;

    /* The settings at first, and again once the faults have ended. */
    int64_t dead_after_ns;
    int64_t orphan_after_ns;
    int64_t rewrite_after_ns;
    int64_t scrub_period_ns;
};

extern struct sim_cluster sim_cluster;

/* Choose the shape, start the nodes, and wait until the cluster is healthy. */
void cluster_form(void);

/* As cluster_form(), but without faults, and each node has a host of its own
 * with one disk of `capacity` bytes. */
void cluster_form_plain(unsigned n_nodes, uint64_t capacity);

/* A machine for nodes. */
struct machine *cluster_add_host(void);

/* The address that the next node would have on `host`. The caller frees it. */
char *cluster_next_address(const struct machine *host);

/* Give the next node its disks and its configuration, but do not start it. */
struct sim_node *cluster_add_node(struct machine *host);

/* Empty the disks of a node that has ended. */
void cluster_wipe(const struct sim_node *node);

/* Whether it is neither lost nor removed. */
bool cluster_has(const struct sim_node *node);
unsigned cluster_size(void);

/* The nodes of a machine, or of all for NULL, with a bit for each index. */
unsigned cluster_nodes_on(const struct machine *machine);

/* A node that the cluster has. */
struct sim_node *cluster_pick(struct rng *rng);
