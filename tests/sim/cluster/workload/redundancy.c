#include "tests/sim/cluster/workload/redundancy.h"

#include <sys/param.h>

#include "tests/sim/cluster/admin/permit.h"

/* To detect that a node is down or back, elect other leaders, outwait the old
 * leases and resolve the transactions. */
constexpr int64_t FAILOVER_NS = 10 * SECOND;

/* The others wait for the leases of a faulty client until its session ends. */
constexpr int64_t SESSION_NS = 15 * SECOND;

static bool has_faulty_client(int64_t ns)
{
    for (unsigned i = 0; i < mounts_count(); i++) {
        if (events_between(EVENT_DELAY, mounts_get(i)->machine,
                           ns - SESSION_NS - FAILOVER_NS, ns)) {
            return true;
        }
    }
    return false;
}

/* A stripe may have only k+1 blocks until it is repaired (durability.md, "What
 * is durable when"), so only one node is certainly spare. A command can use it
 * up, as by draining it, and so can damage that is not repaired yet. */
static bool is_exceeded_at(int64_t ns)
{
    unsigned faulty = events_nodes(EVENT_OUTAGE, ns - FAILOVER_NS, ns);
    unsigned damaged = events_nodes(EVENT_DAMAGE, 0, ns);

    if (run_is_tolerant()) {
        return false;
    }
    for (unsigned i = 0; i < MIN(sim_cluster.n_nodes, NODES_MAX); i++) {
        faulty |= sim_cluster.nodes[i].is_lost ? 1u << i : 0;
    }
    return has_faulty_client(ns) ||
           (faulty != 0 && (__builtin_popcount(faulty | damaged) > 1 ||
                            sim_cluster.may_need_all ||
                            events_between(EVENT_CHANGE, nullptr, 0, ns)));
}

bool redundancy_may_lack_nodes(int64_t from_ns)
{
    for (int64_t ns = MAX(from_ns, 0); ns < now_ns() + SECOND; ns += SECOND) {
        if (is_exceeded_at(ns)) {
            return true;
        }
    }
    return false;
}

bool redundancy_stays_exceeded(int64_t from_ns, int64_t to_ns)
{
    for (int64_t ns = from_ns; ns < to_ns; ns += SECOND) {
        if (!is_exceeded_at(ns)) {
            return false;
        }
    }
    return true;
}

/* Faults within the tolerance cause pauses too, and `timeout=` may be short. */
bool redundancy_may_stall(int64_t from_ns, int64_t limit_ns)
{
    return redundancy_may_lack_nodes(from_ns) ||
           (!run_is_tolerant() && limit_ns < TOLERATED_WAIT_NS &&
            events_between(EVENT_DELAY, nullptr, from_ns - FAILOVER_NS,
                           now_ns()));
}
