/* What this machine remembers of the clusters that `gabion server` has run, off
 * their disks. Commands find a running server here. Each user has a *home*:
 *
 *   HOME/CLUSTER-ID/   a configuration directory (local_cluster.h), and
 *       record         the struct local_server
 *       lock           locked while the server runs
 *   HOME/current       a link to the directory that commands prefer
 *
 * Only directories that no other user can change are used. All results are in
 * the caller's arena. Thread-safe while the environment does not change. */
#pragma once

#include <stdint.h>

#include "common/memory/arena.h"

constexpr unsigned LOCAL_SERVER_DISKS_MAX = 256;
#define LOCAL_SERVER_CURRENT "current"

/* Where a node's disk was last seen. The paths have no white space. */
struct local_disk {
    uint32_t node;
    bool is_added; /* by `gabion disk`: the server's operands lack it */
    const char *path;
    const char *mount_point; /* at or above `path` */
};

struct local_server {
    const char *dir; /* NULL: the record is not stored */
    uint64_t cluster;
    const char *host; /* of its nodes; NULL: not known */
    uint32_t issuer;  /* the node that runs the certificate authority */
    size_t n_disks;
    struct local_disk disks[LOCAL_SERVER_DISKS_MAX];

    /* Disks whose nodes have moved to added ones, or have been removed. The
     * operands may still have only these paths. */
    size_t n_replaced;
    struct local_disk replaced[LOCAL_SERVER_DISKS_MAX];
};

/* A zero member matches every server. */
struct local_server_query {
    uint64_t cluster;
    const char *path; /* borrowed: of one of its disks, also a replaced one */
    bool is_running;
};

/* The best writable home, which this creates; or NULL. */
const char *local_server_home(struct arena *arena);

/* The first server of this user that matches, or NULL. */
struct local_server *local_server_find(struct local_server_query query,
                                       struct arena *arena);

/* The disk of `node`, or the one at `path`; NULL if there is none, or if
 * `server` is NULL. */
const struct local_disk *local_server_disk(const struct local_server *server,
                                           uint32_t node);
const struct local_disk *local_server_disk_at(const struct local_server *server,
                                              const char *path);

/* Whether `path` is among the server's replaced disks. */
bool local_server_has_replaced(const struct local_server *server,
                               const char *path);

/* The file that says why the disk of `node` is out, if the server knows that.
 * NULL if the record is not stored. */
const char *local_server_reason_path(const struct local_server *server,
                                     uint32_t node,
                                     struct arena *arena);

/* Whether a server runs with the directory `dir`. */
bool local_server_is_running(const char *dir, struct arena *arena);

/* Mark the server as running, until the returned descriptor is closed. Creates
 * and sets `server->dir` if it is NULL.
 * Errors: -EBUSY it is running already; -EACCES no home is writable */
MUST_CHECK int local_server_lock(struct local_server *server,
                                 struct arena *arena);

/* Store the record durably. Errors: those of node_files_put() */
MUST_CHECK int local_server_save(const struct local_server *server,
                                 struct errmsg *msg);
