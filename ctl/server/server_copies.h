/* The cluster's files, of which each disk of `gabion server` has a copy:
 * cluster.conf and, unless they are sealed (server_keys.h), data.key,
 * authority.pem and admin.pem. */
#pragma once

#include "ctl/server/server_disks.h"

/* Replace each file that is missing or damaged in the directory `config` by the
 * newest intact copy. A damaged file is kept as NAME.damaged, with a warning.
 * It stays in place if no disk has an intact copy.
 *
 * Errors, described in `msg`: -ENOENT a missing file has no intact copy; those
 * of the filesystem */
MUST_CHECK int server_copies_restore(struct server_disks *disks,
                                     const char *config,
                                     struct errmsg *msg);

/* Whether `path`, which ends in the name of one of these files, can be loaded.
 */
bool server_copies_is_intact(const char *path);

/* The directory of the cluster's files on an ACTIVE disk; NULL: there is none.
 */
const char *server_copies_dir(struct server_disks *disks);

/* If no disk has a cluster.conf, write one from the maps that their nodes have
 * saved. Errors, described in `msg`: -ENOKEY the keys are missing too; those of
 * server_programs_run_tool() and of the filesystem */
MUST_CHECK int server_copies_rebuild_conf(struct server_disks *disks,
                                          struct errmsg *msg);

/* Make a cluster.conf from those maps, which lists the nodes of all hosts.
 * Store it at `target` or, if that is NULL, load it. Errors, described in
 * `msg`: those of server_programs_run_tool() and cluster_map_load() */
MUST_CHECK int server_copies_read_saved(struct server_disks *disks,
                                        const char *target,
                                        struct cluster_map **ret_conf,
                                        struct errmsg *msg);

/* Load such a file with the current policy, from the `n` disks of `list` only.
 */
MUST_CHECK int server_copies_load_current(const struct server_disk *const *list,
                                          size_t n,
                                          struct cluster_map **ret_conf,
                                          struct errmsg *msg);
