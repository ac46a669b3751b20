/* Where `gabion server` keeps its keys, unless --dir names a place. Either each
 * disk has them in the clear (server_copies.h), or they are *sealed*: the
 * server's directory has them (key_store.h), and each disk has links and a
 * vault. See docs/design/server.md.
 *
 * Each step can be interrupted and repeated. Errors are those of the
 * filesystem, and are described in `msg`. */
#pragma once

#include "ctl/server/server_disks.h"

/* Decide for a new cluster, so that sealed keys are never on a disk. Returns
 * the directory in which to create them. */
const char *server_keys_plan(struct server_disks *disks,
                             const struct cluster_map *conf);

/* At a start, recover the files that the server's directory lacks.
 * Errors: also -ENOKEY */
MUST_CHECK int server_keys_open(struct server_disks *disks, struct errmsg *msg);

/* Give an OPEN disk of this cluster its links, or replace them by the files. */
MUST_CHECK int server_keys_furnish(struct server_disks *disks,
                                   const struct server_disk *disk,
                                   struct errmsg *msg);

/* Decide again, bring all ACTIVE disks into that state, and deal shares if that
 * is due. A failure is logged, and shown by `gabion status`. */
void server_keys_update(struct server_disks *disks);

/* The node of an ACTIVE disk has saved a new map. This accesses the other
 * disks, which may hang, only if the policy or the set of nodes has changed. */
void server_keys_follow_map(struct server_disks *disks,
                            const struct server_disk *disk);

/* Check that the directory with the keys is on none of the ACTIVE disks, unless
 * those are all one disk, or have the keys anyway. Errors: -EXDEV */
MUST_CHECK int server_keys_check_apart(struct server_disks *disks,
                                       struct errmsg *msg);

/* The owner has saved the recovery key. `msg` describes a success too. */
MUST_CHECK int server_keys_confirm(struct server_disks *disks,
                                   struct errmsg *msg);
