/* The clients. A *mount* is gabion-fusefs under a simulated kernel, and
 * programs use it through syscall.h. A *gateway* is a process that uses
 * client/api/fs_whole.h: see gateway.h. Each has its own machine.
 *
 * A client is started again whenever it has ended and its machine is on. To
 * inject a fault, pass `process` to os/process.h, or cut the machine's power
 * and boot it. Only the simulation's own threads call these functions. */
#pragma once

#include "tests/sim/cluster/os/process.h"

constexpr unsigned MOUNTS_MAX = 4;
constexpr unsigned GATEWAYS_MAX = 2;
constexpr unsigned CLIENTS_MAX = MOUNTS_MAX + GATEWAYS_MAX;

enum mount_kind {
    MOUNT_BY_SEED, /* the seed chooses its options */
    MOUNT_PLAIN,   /* the default options; for checks */
    MOUNT_GATEWAY,
};

struct mount_options {
    bool leases; /* false: dirsync */
    bool sync;   /* only without `leases` */
    bool hard;
    bool respawn; /* otherwise its parent dies with each client */
    int64_t timeout_ns;
    int64_t writeback_ns;
    int64_t attr_ns;
};

/* Others only read the members. */
struct mount {
    const char *name;
    enum mount_kind kind;
    struct mount_options options;
    struct machine *machine; /* borrowed */
    struct process *process; /* borrowed: the latest, which may have ended */
    bool is_up;              /* it is mounted, even if a respawn is pending */
    /* How often it has ended without saving, and when it last did. A crash with
     * `respawn` is no loss. Both change before any call fails because of it. */
    unsigned n_losses;
    int64_t lost_ns;
    /* How often a crash has been left to a successor, and when last. */
    unsigned n_respawns;
    int64_t crashed_ns;
    int64_t upgraded_ns;       /* when the last attempt began */
    struct wait_queue changed; /* woken when any of these changes */
    struct mount_life *life;   /* owned; only mount/ uses it */
    int64_t synced_ns;         /* the latest beginning of a successful fsync */
};

/* Set the nodes to which clients connect from now on: "HOST:PORT,HOST:PORT".
 * The text is copied. */
void mounts_set_seeds(const char *seeds);

/* Start the mounts and gateways that the seed chooses, and wait until they are
 * up. The mounts come first, and there are at least two. */
void mounts_start(void);
unsigned mounts_count(void);
struct mount *mounts_get(unsigned index);

/* Start a further client, which mounts_get() does not return. */
struct mount *mount_new(const char *name, enum mount_kind kind);

/* Returns whether it is up by then. */
bool mount_await(struct mount *mount, int64_t until_ns);

/* The age of the kernel's oldest request, apart from waits for locks. */
int64_t mount_longest_wait_ns(const struct mount *mount);

/* Kill the client together with gabion-respawn, so that this is a loss. */
void mount_kill_all(struct mount *mount);

/* gabion-fusefs --upgrade. Returns whether a new process has taken over. */
bool mount_upgrade(struct mount *mount);

/* umount(8), which waits until the process has ended. After mount_remount() the
 * client starts again, and calls wait for that. If the process fails to save in
 * the end, that is a loss.
 * Errors, which change nothing: -EBUSY a file is open or a call in progress;
 *         -EIO the flush has failed; -ENOTCONN it is not up */
int mount_unmount(struct mount *mount);
int mount_remount(struct mount *mount);

/* The kernel forgets all names, inodes and pages that are not in use. */
void mount_drop_caches(struct mount *mount);
