/* The machine of the server: its drives, the service that runs `gabion server`,
 * and the commands of its owner. */
#pragma once

#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned HOST_DRIVES_MAX = 4;

/* It lasts until the run ends. */
struct drive {
    char *path;        /* owned: its mount point */
    struct disk *disk; /* borrowed */
};

/* Only host.c changes it, except for the drives and `may_refuse`. */
struct host {
    struct machine *machine; /* borrowed */
    struct process *server;  /* borrowed: the latest, which may have ended */
    char *seeds;             /* owned: for mounts */

    struct drive *drives[HOST_DRIVES_MAX]; /* borrowed: those of the cluster */
    unsigned n_drives;

    /* No disk with the newest history is mounted, so a start fails. */
    bool may_refuse;
};

extern struct host sim_host;

/* Create the machine with empty drives, and start the service. It restarts the
 * server whenever that has ended. The run fails if the server exits without a
 * cause. Unless it `has_defaults`, the cluster has only a few shards. */
void host_start(unsigned n_drives, bool has_defaults);

/* Wait until the server has printed that it is ready. */
void host_await_ready(void);

/* Make `drives` the arguments of the next starts, without any option. */
void host_list_drives(void);

/* As host_list_drives(), but with `option` before the path of `drive`. */
void host_list_with_option(const char *option, const struct drive *drive);

/* SIGTERM, after which the server must exit with 0. It then starts again. */
void host_restart(void);

/* A node has been killed, which makes a start fail if no other one is ready. */
void host_excuse_start(void);

/* Mount an empty drive. `path` is NULL for a new mount point. */
struct drive *host_new_drive(const char *path);

/* The drive fails, and is unmounted. The run fails unless the server lets go of
 * it in time. */
void host_pull(const struct drive *drive, struct rng *rng);

/* A pulled drive works and is mounted again, without its unsynced changes. */
void host_plug(const struct drive *drive);

/* Run `gabion` on the machine, as gabion_run() of admin/command.h does. */
PRINTF_LIKE(1) struct process *host_gabion(const char *format, ...);
