/* Runs the tools that write to the data directory of a stopped node. Each
 * function locks the directory while the tool runs. Under root, it then gives
 * the node's files to the directory's owner, even if the tool has failed.
 *
 * Errors, usually described in `msg`: those of superblock_open(), of the tool
 * and of data_dir_restore_owner(). */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "storaged/backup/restore.h"
#include "storaged/daemon_options.h"

/* Run recover_run() on `shards`, with output to stdout. Further errors: those
 * of server_step_check_recovery(). */
MUST_CHECK int offline_recover(const struct daemon_options *options,
                               const struct cluster_map *map,
                               const char *shards,
                               struct errmsg *msg);

/* Run db_files_accept_older() and list the replicas, or db_files_discard(). */
MUST_CHECK int offline_remedy(const struct daemon_options *options,
                              const struct cluster_map *map,
                              enum log_remedy remedy,
                              struct errmsg *msg);

/* Run restore_run(). The caller sets `backup` and `keep_ms` of `restore`; this
 * function sets the other members. Further errors: those of
 * mount_record_check() for the disk of the metadata. */
MUST_CHECK int offline_restore(const struct daemon_options *options,
                               const struct cluster_map *map,
                               struct restore *restore,
                               int64_t *ret_taken_ns,
                               struct errmsg *msg);
