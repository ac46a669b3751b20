/* Watches the data directory of a running node for faults that the node cannot
 * serve through. The remedy for each is a restart (restart.h), because start-up
 * repairs the directory. For one thread. */
#pragma once

#include "common/err.h"
#include "storaged/block/block_store.h"
#include "storaged/health/disk_meter.h"
#include "storaged/state/superblock.h"

constexpr unsigned DATA_WATCH_DISKS_MAX = 3;

enum data_fault {
    DATA_FAULT_NONE,
    DATA_FAULT_PERMISSION, /* the node lacks permission for a file */
    DATA_FAULT_DAMAGE,     /* files were removed, replaced or damaged */
    DATA_FAULT_DISK,       /* the disk fails the probe */
    DATA_FAULT_SPORADIC,   /* I/O has failed or hung, yet a probe may succeed */
};

struct data_watch;

/* Remember the present state of the directory `dir`. `superblock` and `store`
 * are borrowed. Errors: -ENOMEM */
MUST_CHECK int data_watch_new(const char *dir,
                              struct superblock *superblock,
                              struct block_store *store,
                              struct data_watch **ret_watch);
void data_watch_free(struct data_watch *watch); /* NULL is allowed */

/* Check the files and, every other second, the disks. Blocks for as long as a
 * disk does. After a fault, which `msg` describes, the store is abandoned
 * (block_store_prepare_exit()) and the process must end or restart. */
enum data_fault data_watch_check(struct data_watch *watch, struct errmsg *msg);

/* The meter of one of the directory's disks, borrowed, or NULL if no disk has
 * that index. For any thread. */
struct disk_meter *data_watch_meter(struct data_watch *watch, size_t index);

/* Probe the disks of the data directory `dir`, which no node uses. Errors,
 * described in `msg`: those of disk_probe_run() */
MUST_CHECK int data_watch_probe(const char *dir, struct errmsg *msg);
