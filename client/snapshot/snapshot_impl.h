/* What the files that implement client/api/fs_snapshot.h share. */
#pragma once

#include "common/thread/lock_guard.h"

#include "client/api/fs_snapshot.h"
#include "client/fs/fs_impl.h"
#include "client/snapshot/snapshot_cache.h"
#include "client/snapshot/snapshot_ids.h"

/* How long a front end may cache what never changes. */
constexpr int SNAPSHOT_CACHE_MS = 3600000;

/* What an id stands for. */
struct snapshot_node {
    /* With snapshot 0: the directory that lists the snapshots of `top`. */
    struct snapshot_inode inode;
    /* The live directory through which it was reached. The kernel allows a
     * directory only one path. */
    uint64_t top;
    uint64_t found_in; /* id of a directory with its name; may be invalid */
};

/* A user's recent lookup of the directory that lists snapshots, or in it. */
struct snapshot_recent {
    uint64_t parent CACHED;
    uid_t uid CACHED;
    gid_t gid CACHED;
    char name[NAME_LENGTH_MAX + 1] CACHED;
    int64_t until_ms CACHED;
    struct snapshot_node node CACHED;
};

constexpr unsigned SNAPSHOT_RECENT_SIZE = 64;

/* The list of all snapshots at one moment. */
struct snapshot_catalog {
    Gabion__ListSnapshotsReply *list CACHED; /* owned */
    unsigned n_refs CACHED;                  /* atomic */
};

struct fs_snapshots {
    struct ledger *ledger REBUILT; /* borrowed; may be NULL */
    struct snapshot_cache cache CACHED;
    struct snapshot_ids ids REBUILT; /* its lock comes after `lock` */
    struct worker holder;
    pthread_mutex_t lock;                   /* guards what follows */
    struct hash_table by_id SAVED_AS(node); /* owns the nodes */
    struct hash_table by_inode REBUILT;
    struct hash_table tags;                  /* owned: see snapshot_st_ino() */
    struct snapshot_catalog *catalog CACHED; /* counted; NULL: not fetched */
    struct snapshot_recent recent[SNAPSHOT_RECENT_SIZE] CACHED; /* by a hash */
    struct snapshot_hold *holds REBUILT; /* owned: see snapshot_hold.c */
    size_t n_holds REBUILT;
    bool has_holder REBUILT;
    bool is_hold_denied CACHED; /* the holder's */
};

/* --------------------------------------------------------- snapshot_node.c */

/* Query the shards for the node of a key. Errors: -ESTALE it does not exist */
MUST_CHECK int snapshot_node_fetch(struct client *client,
                                   const struct snapshot_key *key,
                                   struct snapshot_node *ret_node);

/* Does so only if the id is not referenced. Errors: -ESTALE the id is invalid
 */
MUST_CHECK int snapshot_node_get(struct client *client,
                                 uint64_t id,
                                 struct snapshot_node *ret_node);

/* Add a reference to the node, which gets an id unless it has one. */
MUST_CHECK int snapshot_node_grant(struct client *client,
                                   const struct snapshot_node *node,
                                   struct fs_entry *ret_entry);

/* Count a cache miss in a directory. Some misses fetch its next page. */
MUST_CHECK int snapshot_node_missed(struct client *client, uint64_t id);

/* Pass the ids and inode numbers to another process. Errors: -ENOMEM, -EPROTO
 */
void snapshot_node_save_all(struct client *client,
                            struct arena *arena,
                            Gabion__SavedMount *mount);
MUST_CHECK int snapshot_node_load_all(struct client *client,
                                      const Gabion__SavedSnapshots *saved);

/* Load the nodes that the ledger has kept through a crash. Errors: -ENOMEM */
MUST_CHECK int snapshot_node_recover_all(struct client *client,
                                         const Gabion__SavedMount *saved);

/* The inode number that programs see; 0 when out of memory. */
ino_t snapshot_st_ino(struct client *client, uint64_t snapshot, uint64_t ino);

/* Get a reference to the catalog that was fetched last, or to a new one. */
MUST_CHECK int snapshot_catalog_get(struct client *client,
                                    bool must_fetch,
                                    struct snapshot_catalog **ret_catalog);
void snapshot_catalog_unref(struct snapshot_catalog *catalog); /* or NULL */

/* ---------------------------------------------------------- snapshot_dir.c */

/* Fill in the directory that lists the snapshots of `node->top`. Errors:
 * -ENOENT there are none */
MUST_CHECK int snapshot_dir_find_snapdir(struct client *client,
                                         struct snapshot_node *node);

/* --------------------------------------------------------- snapshot_file.c */

/* file_meta_rpc.get_snapshot_layout */
MUST_CHECK int snapshot_file_layout(void *context,
                                    uint64_t id,
                                    uint64_t offset,
                                    uint32_t limit,
                                    struct layout *ret_layout);

/* As fs_snapshot_getxattr(), for the xattrs that the inode stores. */
MUST_CHECK int snapshot_file_xattr(struct xattr_output *output,
                                   const char *name,
                                   const struct snapshot_inode *inode);

/* --------------------------------------------------------- snapshot_copy.c */

/* file_meta_rpc.get_snapshot_source */
MUST_CHECK int snapshot_copy_source(void *context,
                                    uint64_t id,
                                    uint64_t offset,
                                    Gabion__GetLayoutReply **ret_page);

/* ------------------------------------------------------- snapshot_access.c */

/* Check the caller's way to `node->top` as it was in the node's snapshot.
 * Errors: -EACCES */
MUST_CHECK int snapshot_access_check_path(const struct fs_caller *caller,
                                          const struct snapshot_node *node);

/* Whether only the superuser gets the inode with its permissions. */
bool snapshot_access_is_restricted(const struct client *client,
                                   const Gabion__Attr *attr);
