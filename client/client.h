/* The components of one mount, independent of FUSE: cluster connection,
 * session, file layer and inode table. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/object/objio.h"
#include "common/rpc/rpc_client.h"
#include "proto/block_client.h"
#include "proto/cluster_map.h"

#include "client/cluster/client_config.h"
#include "client/cluster/map_watch.h"
#include "client/cluster/mount_keys.h"
#include "client/cluster/policies.h"
#include "client/cluster/statfs.h"
#include "client/file/file.h"
#include "client/inode/dir_ahead.h"
#include "client/inode/file_meta.h"
#include "client/inode/inode.h"
#include "client/inode/name_hints.h"
#include "client/inode/read_times.h"
#include "client/inode/share_keeper.h"
#include "client/lease/leases.h"
#include "client/lock/file_locks.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"
#include "client/meta/session_mark.h"

/* All members are owned, and set for the lifetime of the mount. */
struct client {
    struct client_config config; /* its strings are borrowed */
    struct rpc_client *rpc;
    struct cluster_map *map; /* counted: the map at mount time */
    struct meta_client *meta;
    struct map_watch *watch;
    struct session *session;
    struct session_mark *mark; /* NULL: no directory is available for it */
    struct block_client *blocks;
    struct objio *objio;
    struct file_meta_rpc file_meta;
    struct file_store *files;
    struct inode_table *inodes;
    struct name_hints *hints;
    struct dir_ahead *ahead;
    struct layout_ahead *layouts;
    struct share_keeper *shares;
    struct statfs_cache *statfs;
    struct mount_keys *keys;
    struct policies *policies;
    struct file_locks *locks;
    struct read_times *reads; /* NULL: access times are not updated */
    struct leases *leases;    /* NULL unless the `leases` option is on */
    uint64_t root;            /* inode number of the mounted directory */
    struct inode *top; /* counted: `root`, known to the kernel without lookup */
    unsigned root_depth; /* depth of `root` in the filesystem */
    bool is_read_only;   /* the cluster grants read-only access */
    bool is_squashed;    /* root squash: see proto/root_only.h */
    uint32_t ops_max; /* atomic: the cluster's limit on this client's calls per
                         second; 0: unlimited */
    uint64_t n_lost;  /* atomic: number of sessions that have expired */
};

/* Connect to the cluster, open a session and look up the mounted directory.
 * This starts gRPC and threads, so daemonize first. For `is_interrupted`, see
 * meta_client.h. Errors: described in `msg` */
MUST_CHECK int client_new(const struct client_config *settings,
                          bool (*is_interrupted)(void),
                          struct client **ret_client,
                          struct errmsg *msg);

/* Write the mount's metrics, except FUSE request counts, to a metrics page
 * (common/metrics.h). May be called from any thread before client_free(). */
void client_write_metrics(struct client *client, FILE *page);

/* Flush all data and metadata changes to stable storage. May be called from any
 * thread before client_free(). Changes that cannot be saved stay pending for a
 * retry. Errors: described in `msg`, with the amount that is unsaved */
MUST_CHECK int client_save(struct client *client, struct errmsg *msg);

/* Flush unsaved changes, close the session and free the client. No request may
 * be in progress. If changes could not be saved, logs how much was lost and
 * returns the error. NULL is allowed. */
int client_free(struct client *client);
