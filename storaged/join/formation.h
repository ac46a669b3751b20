/* Cluster bootstrap ("formation"): the initial nodes agree on their membership.
 *
 * The nodes of cluster.conf call each other (Hello) until each has the list of
 * initial members ("founders") with the incarnations of their data directories.
 * The ids of each shard's first replicas derive from that list. Two different
 * lists would create two clusters. A list is therefore *agreed* only when all
 * its members have *chosen* it, and a data directory chooses only once:
 *
 *            knows all nodes of            knows that all
 *            cluster.conf                  have chosen it
 *   WAITING ───────────────────► (chosen) ─────────────────────► FORMED
 *      │  durably                    │  or a peer reports it as agreed
 *      └─────────────────────────────┴──► JOINING
 *            a peer reports that a list without this directory is agreed
 *
 * The choice includes the feature level of the first map, and whether that is
 * placed by host. Both are what all founders support, so that nodes of
 * different releases form one cluster.
 *
 * In a large cluster only the first node calls all others. Each other node
 * calls its parent (cluster/map/topology.h), chooses a copy of the parent's
 * list, and learns from it that the list is agreed.
 *
 * A node is JOINING if it was given an empty disk or was added later. It waits
 * until the cluster map assigns replicas to it.
 *
 * If a disk is lost between the first choice and the agreement, agreement is
 * never reached. The cluster, which is still empty, must then be created again;
 * a log message explains this. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"

struct formation;

enum formation_state {
    FORMATION_WAITING,
    FORMATION_FORMED,
    FORMATION_JOINING
};

/* The result that the initial members have agreed on. */
struct formation_list {
    struct cluster_map *map; /* owned: version 2, with all incarnations and
                                replica ids */
    /* the cluster's creation time, since the epoch: when the last of the data
     * directories was first used */
    int64_t created_ns;
};

/* Called once, on the formation's thread, when a state other than
 * FORMATION_WAITING has become durable. `list` is borrowed from the formation.
 * The callback may block but must not stop the formation. */
typedef void formation_done(void *context,
                            enum formation_state state,
                            const struct formation_list *list);

struct superblock;

struct formation_config {
    const char *dir;      /* borrowed by formation_new(): the data directory */
    uint32_t node;        /* this node's id */
    uint64_t incarnation; /* of the data directory */
    int64_t started_ns;   /* when the data directory was first used */
    struct cluster_map *map; /* counted reference: built from cluster.conf */
    struct rpc_client *rpc;  /* borrowed */
    struct superblock *superblock; /* borrowed */
    formation_done *done;
    void *context; /* borrowed, for done */
};

/* Create the formation and load the state that earlier runs have saved.
 * Errors, described in one line in `msg`: -EBADMSG the file is damaged or of
 * another data directory; -EINVAL it has a newer format; -EIO and others of
 * open(2); -ENOMEM. */
MUST_CHECK int formation_new(const struct formation_config *config,
                             struct formation **ret_formation,
                             struct errmsg *msg);

/* The formation must be stopped or never started, and no request may be in
 * progress. NULL is allowed. */
void formation_free(struct formation *formation);

/* In state FORMATION_WAITING, start the thread that runs the bootstrap
 * protocol. In any other state, do nothing and never call `done`; the caller
 * checks formation_state().
 * Errors: -EAGAIN no thread could be created */
MUST_CHECK int formation_start(struct formation *formation);

/* Stop the thread, if it runs. */
void formation_stop(struct formation *formation);

/* Callable from any thread. */
enum formation_state formation_state(struct formation *formation);

/* Return the agreed list, which may not include this data directory, or NULL in
 * state FORMATION_WAITING. The list is borrowed. Callable from any thread. */
const struct formation_list *formation_get_list(struct formation *formation);

/* Add its RPCs to those of a server. They must be served for as long as the
 * node runs, for peers that start late. */
void formation_bind(struct formation *formation, struct rpc_bindings *bindings);
