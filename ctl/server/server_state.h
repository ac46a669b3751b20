/* Keeps the server's directory on the system disk (cli/local_server.h) up to
 * date. The server runs with a warning if the directory cannot be written,
 * unless its keys are sealed (server_keys.h). */
#pragma once

#include "ctl/server/server_disks.h"

/* The record of a cluster whose disks belong at the listed paths and may only
 * be unmounted, or NULL. */
struct local_server *server_state_find_expected(struct server_disks *disks);

/* Remove the listed paths from the records of former clusters. */
void server_state_forget_former(struct server_disks *disks);

/* Create `disks->record` if it is NULL, and lock it.
 * Errors, described in `msg`: -EBUSY another server runs this cluster */
MUST_CHECK int server_state_open(struct server_disks *disks,
                                 struct errmsg *msg);

/* Record a disk before it gets `node`, so that it is found after a crash. */
void server_state_expect(struct server_disks *disks,
                         const struct server_disk *disk,
                         uint32_t node);

/* Record the ACTIVE disks, update their keys, copy the files that commands
 * need, and set `disks->files` and `disks->seeds`. Does nothing if no disk is
 * ACTIVE. */
void server_state_publish(struct server_disks *disks);

/* Publish again if a key file has changed, and follow the nodes' maps. It does
 * not wait.
 */
void server_state_follow(struct server_disks *disks);

/* Whether `node` may take over without a command: the machine has seen two
 * disks run together, and no other one has taken over since. */
bool server_state_may_survive(struct server_disks *disks, uint32_t node);

/* Durably restrict that to `node`. Errors, described in `msg`: those of the
 * filesystem */
MUST_CHECK int server_state_name_survivor(struct server_disks *disks,
                                          uint32_t node,
                                          struct errmsg *msg);

/* Record for `gabion status` why the disk is out. `reason` may be NULL. */
void server_state_explain(struct server_disks *disks,
                          const struct server_disk *disk,
                          const char *reason);

/* Remove the disk of a node from the record. Its path counts as replaced. */
void server_state_forget_node(struct server_disks *disks, uint32_t node);

/* The path of a file in the directory, or NULL if there is no directory. */
const char *server_state_path(struct server_disks *disks, const char *name);

/* The state file of `gabion notify`, or NULL. It is in the home, because a
 * start can fail before the cluster is known. */
const char *server_state_notified(struct server_disks *disks);
