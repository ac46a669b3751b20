#include "tests/sim/cluster/workload/redundancy.h"

#include <sys/param.h>

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/mount/mount.h"

/* To detect that a node is down, elect other leaders, outwait the old leases
 * and resolve the transactions. */
#define FAILOVER_NS (10 * SECOND)

/* A stripe may have only k+1 blocks until it is repaired (durability.md, "What
 * is durable when"). All shards can spare a replica. */
static unsigned count_spare(void)
{
    return sim_cluster.may_need_all ? 0 : 1;
}

/* A fault counts for all nodes of its host. Those of the `lasting` kinds count
 * at any age. */
static unsigned count_affected(int64_t from_ns, unsigned lasting)
{
    unsigned n = 0;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        const struct sim_node *node = &sim_cluster.nodes[i];

        n += !cluster_has(node) ||
             events_between(EVENT_DELAY, node->machine, from_ns, now_ns()) ||
             events_between(lasting, node->machine, 0, now_ns());
    }
    return n;
}

/* Such a client reaches no node, and the others wait for its leases. */
static bool has_faulty_client(int64_t from_ns)
{
    for (unsigned i = 0; i < mounts_count(); i++) {
        if (events_between(EVENT_DELAY, mounts_get(i)->machine, from_ns,
                           now_ns())) {
            return true;
        }
    }
    return false;
}

/* A command can use up the spare node, as by draining it. */
static bool is_exceeded(int64_t from_ns, unsigned lasting)
{
    bool has_changed = events_between(EVENT_CHANGE, NULL, from_ns, now_ns());

    return has_faulty_client(from_ns) ||
           count_affected(from_ns, lasting) > (has_changed ? 0 : count_spare());
}

bool redundancy_may_lack_nodes(int64_t from_ns)
{
    return is_exceeded(from_ns, 0);
}

bool redundancy_may_lack_blocks(int64_t from_ns)
{
    return is_exceeded(from_ns, EVENT_NODE_POWER | EVENT_DAMAGE);
}

/* A node costs one failover when it goes down, and one when it returns. One
 * that still responds may never be avoided (failures.md, the limits in "Network
 * faults" and "Slow nodes"). */
static int64_t longest_pause_ns(int64_t from_ns)
{
    const unsigned partial = EVENT_OUTAGE & ~EVENT_NODE_DOWN;
    int64_t longest_ns = 0;
    int64_t pause_ns = 0;

    for (int64_t ns = MAX(from_ns, 0); ns < now_ns() + SECOND; ns += SECOND) {
        bool is_paused =
            events_change_between(EVENT_DELAY, ns - FAILOVER_NS, ns) ||
            events_between(partial, NULL, ns, ns);

        pause_ns = is_paused ? pause_ns + SECOND : 0;
        longest_ns = MAX(longest_ns, pause_ns);
    }
    return longest_ns;
}

bool redundancy_may_stall(int64_t from_ns, int64_t limit_ns)
{
    return events_between(EVENT_DELAY, NULL, from_ns, now_ns()) &&
           (redundancy_may_lack_blocks(from_ns) ||
            longest_pause_ns(from_ns) >= limit_ns);
}
