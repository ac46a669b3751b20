/* The disks of `gabion server`. Each describes itself, so that their order and
 * their mount points do not matter, and any of them may be absent:
 *
 *   DIR/node-ID/   the data directory of a node
 *   DIR/config/    that node's files (cli/node_files.h), and the
 *                  cluster's (server_keys.h). With --dir, all disks share it.
 *   DIR/takeovers  see server_history.h
 *   DIR/serial     see server_serial.h
 *   DIR/incoming/  see server_successor.h
 *
 * 1. An empty directory may be a mount point without its disk. It gets a node
 *    only while the cluster is created, or on request.
 * 2. node-ID is made last, so a directory without it still counts as empty.
 * 3. An intact copy of a key is never overwritten (server_copies.h).
 * 4. The file config/creating exists from before cluster.conf until all disks
 *    have their nodes. No node runs meanwhile, and the next start resumes.
 *
 * `gabion disk` lists a machine's disks in the same struct, for disk_steps.h.
 *
 * All functions describe their errors in `msg`. */
#pragma once

#include "cli/local_server.h"
#include "cluster/map/cluster_map.h"
#include "common/memory/arena.h"
#include "common/rpc_address.h"
#include "ctl/server/server.h"

/*   ABSENT -> OPEN -> ACTIVE <-> SUSPECT, and from each back to ABSENT
 *
 * The server locks and accesses only OPEN and ACTIVE disks. The others may
 * hang, and can be unmounted. */
enum disk_state {
    DISK_ABSENT,  /* left out */
    DISK_OPEN,    /* being prepared */
    DISK_ACTIVE,  /* its node is to run */
    DISK_SUSPECT, /* its node is down, and may come back */
};

/* The strings are in the arena of the disks. */
struct server_disk {
    const char *path; /* canonical */
    bool is_added;    /* as in struct local_disk */
    enum disk_state state;
    bool is_refused;     /* ABSENT, although it is readable and has a node */
    const char *refusal; /* why it was last left out; NULL: it has not been */
    int lock;            /* owned: the directory, under flock(2); or -1 */

    /* These are zero while it is ABSENT. */
    const char *config;
    uint32_t node;       /* 0: it is empty */
    char *address;       /* of the node, once its files are prepared */
    const char *history; /* see server_history.h */
    int map_watch;       /* of its data directory, in `file_watch`; 0: none */
};

struct server_disks {
    const struct server_options *options;    /* borrowed */
    struct server_disk list[HOST_DISKS_MAX]; /* only ever grows */
    size_t n;
    /* The nodes are units, and the path of each disk is a data directory. */
    bool has_units;
    const char *config, *metadata; /* canonical, of the options; or NULL */
    char host[RPC_TARGET_SIZE_MAX];
    uint64_t cluster;    /* 0: not known yet */
    bool is_new;         /* this process has created the cluster */
    uint32_t issuer;     /* the node that runs the certificate authority */
    const char *history; /* the newest one known */

    /* See server_keys.h. */
    bool is_sealed;
    uint64_t shape; /* of the map, at the last decision */

    /* See server_state.h. */
    struct local_server *record;
    int record_lock;   /* owned; or -1 */
    int file_watch;    /* owned: an inotify descriptor; or -1 */
    int store_watch;   /* of the server's directory, in `file_watch`; 0: none */
    const char *files; /* the directory with admin.pem, for the children */
    const char *identity; /* for tasks; NULL: that admin.pem */
    const char *seeds;    /* with commas; NULL: the addresses in cluster.conf */

    struct arena arena;
};

/* Lock the disks, create a cluster unless they have one, and activate them.
 * Prints a warning for each disk that is left out.
 *
 * Errors: -EBUSY another server has a disk; -EAGAIN the disks that it needs are
 * locked, but not by this cluster's server; -EEXIST the disks contradict each
 * other; -ENOENT none can be used; -ENODEV a required one is not mounted;
 * -ENOKEY; -EADDRINUSE; -EINVAL; those of the filesystem */
MUST_CHECK int server_disks_open(struct server_disks *disks,
                                 const struct server_options *options,
                                 struct errmsg *msg);

/* Also after a failure of server_disks_open(). */
void server_disks_close(struct server_disks *disks);

/* Find the disk at the canonical `path`, or append it as an ABSENT one.
 * Errors: -EINVAL the path is unsuitable, or there are too many */
MUST_CHECK int server_disks_get(struct server_disks *disks,
                                const char *path,
                                struct server_disk **ret_disk,
                                struct errmsg *msg);

/* Make an ABSENT disk OPEN. Errors: -EBUSY; -EEXIST another disk has its node;
 * those of server_files_read_node() */
MUST_CHECK int server_disks_scan(struct server_disks *disks,
                                 struct server_disk *disk,
                                 struct errmsg *msg);

/* Give an empty OPEN disk the cluster's files, with `node` among them.
 * Errors: those of the filesystem */
MUST_CHECK int server_disks_furnish(struct server_disks *disks,
                                    const struct server_disk *disk,
                                    uint32_t node,
                                    const char *address,
                                    struct errmsg *msg);

/* Give an empty OPEN disk to `node`. Errors: those of the filesystem */
MUST_CHECK int server_disks_assign(struct server_disks *disks,
                                   struct server_disk *disk,
                                   uint32_t node,
                                   const char *address,
                                   struct errmsg *msg);

/* Make each OPEN disk that has a node ACTIVE, or leave it out. A disk whose
 * node is running becomes ABSENT if it turns out to be outdated.
 * Errors: those of server_history_admit(), after which they are all left out */
MUST_CHECK int server_disks_activate(struct server_disks *disks,
                                     struct errmsg *msg);

/* Change between ACTIVE and SUSPECT. */
void server_disks_suspect(struct server_disk *disk, bool is_suspect);

/* Make a disk ABSENT. */
void server_disks_release(struct server_disks *disks, struct server_disk *disk);

/* server_disks_release() with a warning, unless that is the same as before. */
void server_disks_leave_out(struct server_disks *disks,
                            struct server_disk *disk,
                            const struct errmsg *why);

/* The disk of `node`, unless it is ABSENT; or NULL. */
struct server_disk *server_disks_find(struct server_disks *disks,
                                      uint32_t node);

/* The disk at the canonical `path`, in any state; or NULL. */
struct server_disk *server_disks_at(struct server_disks *disks,
                                    const char *path);

/* The addresses of up to `n_max` nodes that run or restart, with commas; NULL:
 * none. */
const char *server_disks_list_seeds(struct server_disks *disks, size_t n_max);

/* host_container_check() for the disks, --dir and --metadata. */
MUST_CHECK int server_disks_check_volumes(const struct server_disks *disks,
                                          struct errmsg *msg);
