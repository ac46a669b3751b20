/* The components of a client: cluster connection, session, caches and file
 * layer. Only the library sees them. */
#pragma once

#include <stdint.h>

#include "cluster/calls/block_client.h"
#include "cluster/map/cluster_map.h"
#include "common/log.h"
#include "common/object/objio.h"
#include "common/rpc/rpc_client.h"
#include "common/thread/worker.h"

#include "client/api/client_config.h"
#include "client/api/fs_cache.h"
#include "client/cluster/map_watch.h"
#include "client/cluster/mount_keys.h"
#include "client/cluster/mount_report.h"
#include "client/cluster/policies.h"
#include "client/cluster/statfs.h"
#include "client/file/file.h"
#include "client/inode/atime_writer.h"
#include "client/inode/dir_placement.h"
#include "client/inode/file_meta.h"
#include "client/inode/inode.h"
#include "client/inode/inode_name.h"
#include "client/inode/lease_renewer.h"
#include "client/inode/mapped_files.h"
#include "client/lease/announcer.h"
#include "client/lease/leases.h"
#include "client/ledger/saved.h"
#include "client/lock/file_locks.h"
#include "client/meta/inspect_queue.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"
#include "client/meta/session_marker.h"
#include "client/meta/unsaved.h"
#include "client/name/lost_creates.h"
#include "client/name/name_cache.h"
#include "client/name/removal_series.h"
#include "client/name/rename_guard.h"

/* The last results of client/api/fs_outage.h; zeros if there is none. */
struct known_root {
    pthread_mutex_t lock; /* guards all below; precedes only the ledger's */
    struct fs_attr snapshot_attr CACHED;
    struct statvfs space CACHED;
    int64_t recorded_ctime_ns CACHED; /* of the attributes in the ledger */
};

/* All members are owned, and set for the lifetime of the client. */
struct client {
    struct client_config config REBUILT; /* its strings are borrowed */
    bool (*is_interrupted)(void);        /* see fs_connect(); may be NULL */
    struct fs_cache_hooks cache REBUILT; /* zeroed if the front end has none */
    struct identity *identity REBUILT; /* counted: the first one; may be NULL */
    struct rpc_client *rpc REBUILT;
    struct cluster_map *map REBUILT; /* counted: the map at mount time */
    struct meta_client *meta REBUILT;
    struct map_watch *watch REBUILT;
    struct session *session;
    struct session_marker *mark REBUILT; /* NULL: it has no directory */
    struct mount_report report REBUILT;  /* used by the session's heartbeats */
    struct mapped_files mapped HINT;
    struct unsaved unsaved;
    struct block_client *blocks REBUILT;
    struct objio *objio REBUILT;
    struct file_meta_rpc file_meta REBUILT;
    struct file_store *files;
    struct inode_table *inodes;
    struct name_cache *names CACHED;
    struct thread_pool *listings REBUILT; /* fetches pages ahead */
    struct rename_guard *renames TRANSIENT;
    struct removal_series removals;
    struct lost_creates *lost_creates TRANSIENT;
    struct dir_placement placement HINT;
    struct inspect_queue inspections TRANSIENT;
    struct inspect_cache *inspected CACHED; /* NULL: files are not cached */
    struct lease_renewer *renewer;
    struct statfs_cache statfs CACHED;
    struct mount_keys *keys CACHED;
    struct policies policies CACHED;
    struct fs_snapshots *snapshots;
    uint64_t snapshot_root; /* id of the mounted snapshot; 0: none */
    struct quotas *quotas REBUILT;
    struct file_locks *locks;
    /* By inode number: until when a handle with a flock may be closing. */
    _Atomic int64_t closing_ms[64] REBUILT;
    /* Until when a mapping may predate the last lock that a shard granted. */
    _Atomic int64_t refresh_until_ms REBUILT;
    struct fs_appends *appends;
    struct atime_writer *atimes REBUILT; /* NULL: no access times are set */
    struct leases *leases; /* NULL if nothing is buffered under leases */
    struct announcer announcer HINT;
    uint64_t root REBUILT; /* inode number of the mounted directory */
    struct inode *root_inode REBUILT; /* counted: `root` is never looked up */
    struct known_root known_root CACHED;
    unsigned root_depth;      /* depth of `root` in the filesystem */
    bool is_read_only;        /* the cluster grants read-only access */
    Gabion__Squash squash;    /* what the nodes do with this client's ids */
    bool is_squashed REBUILT; /* root squash: see cluster/meta/root_only.h */
    /* Atomic: the cluster's limit on this client's calls per second; 0:
     * unlimited. */
    uint32_t ops_max CACHED;
    /* Atomic: file_store_config.newest_policy. */
    uint32_t default_policy CACHED;
    uint32_t spilling CACHED;       /* atomic: file_store_config.spilling */
    uint32_t orphan_after_s CACHED; /* atomic: as in file_store_config */
    uint64_t n_expired HINT;    /* atomic: number of sessions that have ended */
    uint64_t n_lost HINT;       /* atomic: how often a session has timed out */
    bool has_lost_slots CACHED; /* atomic: a restore has undone slot moves */
    /* Sends all cached changes when a map has draining realms. After
     * fs_expect_disconnect(), it ends the retries once all are saved. */
    struct worker drainer;
    struct worker connector; /* runs once, in fs_cache_attach() */
    _Atomic bool expects_disconnect TRANSIENT;
    _Atomic bool is_draining CACHED; /* set before `meta` refuses writes */
    _Atomic uint64_t draining_version CACHED; /* of the current map; or 0 */
    _Atomic uint64_t drained_version REBUILT; /* as in MountReport */
    struct log_limit io_errors;               /* for failed reads and writes */
};

static inline bool client_has_leases(const struct client *client)
{
    return client->config.leases && !client->config.sync_data;
}

/* During fs_connect(): the ledger of a crashed process, if the client can
 * continue from it without asking a node. Otherwise NULL. */
static inline const Gabion__SavedMount *client_inheritance(
    const struct client *client)
{
    const Gabion__SavedMount *saved = client->config.predecessor;

    return saved != nullptr && saved->session != nullptr &&
                   saved->root != nullptr && saved->nodes != nullptr &&
                   saved->nodes->map.len > 0
               ? saved
               : nullptr;
}

/* Enter the mounted directory in the ledger, if it has changed. */
void client_record_root(struct client *client);

/* Take a predecessor's last result of statfs(2), for use during an outage. */
void client_load_space(struct client *client, const Gabion__SavedSpace *saved);

/* Start following the map, and create the components that query the watch.
 * Errors: those of map_watch_new() */
MUST_CHECK int client_watch_map(struct client *client);

/* The worker_step of `drainer`; the context is the client. */
int64_t client_drain(void *context);

/* Set `session`. Errors: those of session_open() */
MUST_CHECK int client_open_session(struct client *client, struct errmsg *msg);

/* file_meta.create_conflict, for the client's `file_meta`. */
MUST_CHECK int client_create_conflict(struct file_meta *meta,
                                      const struct file_origin *origin,
                                      uint64_t *ret_ino);

/* Its measure_room and reclaim. */
MUST_CHECK int client_measure_room(struct file_meta *meta,
                                   const struct objio_policy *policy,
                                   struct file_room *room);
enum file_outlook client_reclaim(struct file_meta *meta,
                                 uint32_t disk_class,
                                 uint64_t wanted,
                                 struct file_room *room);

/* session_config.flush_deferred; the context is the client. */
int client_flush_deferred(void *context, uint64_t ino);

/* A copy of the addresses of the map's nodes. */
Gabion__SavedNodes *client_list_nodes(const struct cluster_map *map,
                                      struct arena *arena);
