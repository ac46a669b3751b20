/* What the files that start and end clients share. */
#pragma once

#include "tests/sim/cluster/mount/hooks.h"
#include "tests/sim/cluster/mount/mount.h"

struct mount_life {
    char *option_text;     /* owned: for -o */
    struct kernel *kernel; /* borrowed: the latest; NULL for a gateway */
    struct client *client; /* borrowed: in the process of a gateway */
    unsigned n_jobs;       /* of a gateway, in progress */
    bool holds_calls;      /* new calls wait */
    bool is_ending;        /* it has been unmounted */
    bool is_final;         /* and is not mounted again */
    unsigned n_ends;
    struct orphan *orphans; /* owned: see orphans.c */

    /* What gabion-respawn and gabion-guard keep. */
    bool has_parent;
    struct description *origin; /* counted, or NULL */
    struct description *ledger; /* counted, or NULL */
    struct description *marker; /* counted, or NULL */
};

const char *mounts_source(void);
void mount_set_up(struct mount *mount);

/* `text` begins with the name of the call. */
void mount_report_call(const struct mount *mount,
                       int64_t began_ns,
                       int64_t result,
                       const char *text);

/* Start the client, and wait for the end of its last process. Both return
 * whether that has saved everything. */
bool fusefs_supervise(struct mount *mount);
bool gateway_supervise(struct mount *mount);

/* ---------------------------------------------------------------- respawn.c */

/* A process of gabion-fusefs. It lasts until the run ends. */
struct fusefs {
    struct process *process; /* borrowed */
    struct mount *mount;     /* borrowed */
    struct fusefs_fds fds;
    unsigned n_signals;  /* each interrupts all reads of the device */
    bool has_taken_over; /* it has loaded the mount's state, if there was any */

    struct fusefs *peer; /* borrowed: of its latest upgrade, or NULL */
    char message[256];   /* from the peer */
    size_t message_size; /* 0: none */
    struct fusefs *next; /* owned */
};

struct fusefs *fusefs_self(void);

/* The current process if it serves a mount, or else NULL. */
struct fusefs *fusefs_serving(void);
