/* In a *tolerant* run, all faults together stay within what the manual says
 * that the cluster hides from programs. Nothing is excused there. Each fault
 * therefore asks for a permit first. In other runs it always gets one. */
#pragma once

#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/mount/mount.h"

/* In a tolerant run no call takes longer, unless it waits for a file lock. */
constexpr int64_t TOLERATED_WAIT_NS = 30 * SECOND;

/* Let the seed decide. Without this call a run is not tolerant. */
void permits_choose(void);
bool run_is_tolerant(void);

/* Whether faults of these `kinds` of event may hit all of a set of nodes, for
 * any length of time. The caller begins the event within two seconds. */
bool permit_nodes(unsigned nodes, unsigned kinds);
bool permit_node(const struct sim_node *node, unsigned kinds);
bool permit_host(const struct machine *host, unsigned kinds);

/* Whether the client may be paused, cut off or replaced for a few seconds. */
bool permit_client(const struct mount *mount);

/* The nodes that have had a permit, and have not recovered since. */
unsigned permits_victims(void);
