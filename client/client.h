/* What one mount consists of, without FUSE: the cluster, the session, the file
 * layer, the inodes. */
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

/* Everything is owned. All set while the mount lives. */
struct client {
    struct client_config config; /* its strings are borrowed */
    struct rpc_client *rpc;
    struct cluster_map *map; /* counted: as found at first */
    struct meta_client *meta;
    struct map_watch *watch;
    struct session *session;
    struct session_mark *mark; /* NULL: the machine has no place for it */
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
    struct read_times *reads; /* NULL: access times stay as they are */
    struct leases *leases;    /* NULL unless the option leases asks for it */
    uint64_t root;            /* inode of the directory that is mounted */
    struct inode *top;   /* counted: the same, which the kernel knows unasked */
    unsigned root_depth; /* its depth in the filesystem */
    bool is_read_only;   /* the cluster lets it change nothing */
    bool is_squashed;    /* what proto/root_only.h names is refused */
    uint32_t ops_max;    /* atomic: calls a second that the cluster lets
                            the client make; 0: any number */
    uint64_t n_lost;     /* atomic: sessions that shards have forgotten */
};

/* Find the cluster, register the mount, look up the directory. gRPC and threads
 * start here: daemonize before. `is_interrupted`: see meta_client.h.
 * Errors: told in `msg` */
MUST_CHECK int client_new(const struct client_config *settings,
                          bool (*is_interrupted)(void),
                          struct client **ret_client,
                          struct errmsg *msg);

/* Write what the mount counts, but for FUSE's requests, to a page of
 * common/metrics.h. Any thread, before client_free(). */
void client_write_metrics(struct client *client, FILE *page);

/* Bring all that programs have done to stable storage. Any thread, before
 * client_free(). What cannot be saved stays, for another try.
 * Errors: told in `msg`, with how much it is */
MUST_CHECK int client_save(struct client *client, struct errmsg *msg);

/* Save what is not saved yet, take leave, free everything. No request may be
 * running. Returns the error that kept something from being saved, having
 * logged it with how much was lost. NULL is allowed. */
int client_free(struct client *client);
