/* The disks of `gabion server`. Each describes itself, so that their order and
 * their mount points do not matter, and any of them may be absent:
 *
 *   DIR/node-ID/   the data directory of a node
 *   DIR/config/    that node's files (cli/node_files.h), and a copy of the
 *                  cluster's. With --dir, all disks share one directory.
 *
 * 1. An empty directory may be a mount point without its disk. It gets a node
 *    only while the cluster is created, or on request.
 * 2. node-ID is made last, so a directory without it still counts as empty.
 * 3. An intact copy of a key is never overwritten (server_copies.h).
 * 4. The file config/creating exists from before cluster.conf until all disks
 *    have their nodes. No node runs meanwhile, and the next start resumes.
 *
 * All functions describe their errors in `msg`. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/memory/arena.h"
#include "common/rpc_address.h"
#include "ctl/server/server.h"

/* The strings are in the arena of the disks. */
struct server_disk {
    struct server_dir dir; /* with a canonical path */
    const char *config;
    uint32_t node; /* 0: none */
    char *address; /* of the node; NULL: it cannot run */
    int lock;      /* owned: the directory, under flock(2) */
};

/* The caller zeroes it and sets `options`. */
struct server_disks {
    const struct server_options *options; /* borrowed */
    struct server_disk
        list[HOST_DISKS_MAX]; /* without unreadable directories */
    size_t n;
    const char *metadata; /* canonical; may be NULL */
    char host[RPC_TARGET_SIZE_MAX];
    uint32_t issuer; /* the node that runs the certificate authority */
    struct arena arena;
};

/* Lock the disks, create a cluster unless they have one, and bring the files of
 * their nodes up to date. Prints a warning for each disk that is left out.
 *
 * Errors: -EBUSY another server has a disk; -EEXIST the disks contradict each
 * other; -ENOENT none can be used; -ENODEV a required one is not mounted;
 * -EADDRINUSE; -EINVAL; those of the filesystem */
MUST_CHECK int server_disks_open(struct server_disks *disks,
                                 struct errmsg *msg);

/* Also after a failure of server_disks_open(). */
void server_disks_close(struct server_disks *disks);

/* Give an empty disk to `node`, which can run after the next
 * server_disks_open(). Errors: those of the filesystem */
MUST_CHECK int server_disks_assign(struct server_disks *disks,
                                   struct server_disk *disk,
                                   uint32_t node,
                                   const char *address,
                                   struct errmsg *msg);

/* The disk of `node`, or NULL. */
const struct server_disk *server_disks_find(const struct server_disks *disks,
                                            uint32_t node);

/* Check that the port of a node's address is free, and is not the gateway's or
 * the dashboard's. Errors: -EADDRINUSE */
MUST_CHECK int server_disks_check_port(const struct server_disks *disks,
                                       const char *address,
                                       struct errmsg *msg);
