/* Checks of redundancy, space and the verdict of status, against what the
 * disks really hold. The scenario calls them in this order, on a thread of the
 * simulation. A check that fails ends the run. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct sim_node;

/* Once the cluster is formed: check the claims of status until `end_ns`. */
void audit_start(int64_t end_ns);

/* Whether nothing would be lost, and every shard would keep a majority, if all
 * of the node's files were destroyed now. Earlier damage counts, even if the
 * product has not noticed it. Nodes that are only down count as intact. If the
 * result is true, the caller may damage or wipe that node before it next waits.
 * It takes no simulated time, but up to a few milliseconds of CPU time. */
bool audit_permits_loss(const struct sim_node *node);

/* The same for damage to its segments and its index only. */
bool audit_permits_block_loss(const struct sim_node *node);

/* Called with each line that a process logs. */
void audit_note_log(const char *line, size_t size);

/* Once the faults and the administrator's commands have ended, and all nodes
 * are started: redundancy returns, garbage is collected, the replicas agree and
 * fsck is clean. Leave bad sectors and rot in place, and run no scrub or repair
 * before it. It uses a mount of its own, and the directory /audit. */
void audit_recovery(void);

/* Once all files, snapshots and the trash are removed: their space is freed.
 * Some seeds run the checks of steady.h meanwhile. */
void audit_emptiness(void);
