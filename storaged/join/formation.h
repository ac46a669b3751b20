/* Founding a cluster: its first nodes agree who they are.
 *
 * The nodes of cluster.conf call each other (Hello) until each knows who founds
 * the cluster: a list of all of them, with the incarnations of their data
 * directories, from which the ids of the first replicas of each shard follow.
 * Two different lists would be two clusters, so a list is *agreed* only when
 * all who are in it have *chosen* it, and a data directory chooses once:
 *
 *              knows all nodes of            knows that all
 *              cluster.conf                  have chosen it
 *   WAITING ───────────────────► (chosen) ─────────────────────► FORMED
 *      │  durably                    │  or a peer says that it is agreed
 *      └─────────────────────────────┴──► JOINING
 *        a peer says that a list without this directory is agreed
 *
 * The choice includes whether the first map is placed by host. It is if all
 * founders support that, so that nodes of different releases form one cluster.
 *
 * A node that is JOINING has been given an empty disk, or has come later. It
 * waits until the cluster map says that it has replicas.
 *
 * When a disk is lost between the first choice and the agreement, it is never
 * reached; the cluster, which is empty, has to be made anew. The log says so.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/cluster_map.h"

struct formation;

enum formation_state {
    FORMATION_WAITING,
    FORMATION_FORMED,
    FORMATION_JOINING
};

/* What the founders have agreed on. */
struct formation_list {
    struct cluster_map *map; /* owned: version 2, with all incarnations and
                                replica ids */
    int64_t created_ns;      /* when the last of the data directories was first
                                used, since the epoch: the cluster's birth */
};

/* The state is not FORMATION_WAITING any more and durable; `list` is borrowed
 * from the formation. Runs once, on its thread; may block, but not stop the
 * formation. */
typedef void formation_done(void *context,
                            enum formation_state state,
                            const struct formation_list *list);

struct formation_config {
    const char *dir;      /* borrowed by formation_new(): the data directory */
    uint32_t node;        /* this one's id */
    uint64_t incarnation; /* of the data directory */
    int64_t started_ns;   /* when that was first used */
    struct cluster_map *map; /* counted: as cluster.conf has it */
    struct rpc_client *rpc;  /* borrowed */
    formation_done *done;
    void *context; /* borrowed, for done */
};

/* Read what earlier starts have come to. Errors, told in `msg` in one line:
 * -EBADMSG the file is damaged or of another data directory; -EINVAL a newer
 * format; -EIO and others of open(2); -ENOMEM. */
MUST_CHECK int formation_new(const struct formation_config *config,
                             struct formation **ret_formation,
                             struct errmsg *msg);

/* Stopped or never started, and no request may be under way. NULL is allowed.
 */
void formation_free(struct formation *formation);

/* When the state is FORMATION_WAITING, start the thread that works for another
 * one; else there is nothing to do, and `done` is not called: ask
 * formation_state(). Errors: -EAGAIN no more threads */
MUST_CHECK int formation_start(struct formation *formation);

/* End the thread, if there is one. */
void formation_stop(struct formation *formation);

/* Any thread. */
enum formation_state formation_state(struct formation *formation);

/* What has been agreed, maybe without this data directory; NULL when
 * FORMATION_WAITING. Borrowed. Any thread. */
const struct formation_list *formation_get_list(struct formation *formation);

/* The methods, for rpc_server_new(); borrowed. Peers that come late need them
 * for as long as the node runs. */
const struct rpc_method *formation_methods(struct formation *formation,
                                           size_t *ret_n);
