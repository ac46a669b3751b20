/* Faults of the nodes' processes and machines. */
#include "tests/sim/cluster/admin/faults.h"
#include "tests/sim/cluster/admin/service.h"

constexpr int POWER_EVENTS =
    EVENT_NODE_DOWN | EVENT_NODE_KILLED | EVENT_NODE_POWER;

static bool kill_node(struct rng *rng)
{
    const struct sim_node *node = fault_pick_node(rng);

    if (!permit_node(node, EVENT_NODE_DOWN) ||
        !fault_catch(node->process, rng)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: node %u is killed", node->id);
    service_hold(node);
    process_kill(node->process);
    fault_last_on(EVENT_NODE_DOWN, node, rng);
    service_release(node);
    return true;
}

/* The node recovers from files that are partly only in the page cache. */
static bool kill_then_cut_power(struct rng *rng)
{
    const struct sim_node *node = fault_pick_node(rng);

    if (!permit_host(node->machine, POWER_EVENTS) ||
        !fault_catch(node->process, rng)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: node %u is killed", node->id);
    process_kill(node->process);
    action_sleep(rng_scale(rng, MILLISECOND, SECOND));
    (void)fault_cut_power(node->process, POWER_EVENTS, rng);
    return true;
}

static bool restart_node(struct rng *rng)
{
    const struct sim_node *node = fault_pick_node(rng);
    struct event *event;

    if (!service_is_up(node) || !permit_node(node, EVENT_NODE_DOWN)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: node %u is stopped", node->id);
    event = event_begin_on(EVENT_NODE_DOWN, node);
    service_stop(node);
    fault_await_end(rng);
    service_release(node);
    event_end(event);
    return true;
}

/* One node too few for the default policy is left, for long enough that writers
 * narrow their code. */
static bool kill_too_many(struct rng *rng)
{
    const struct sim_node *first = cluster_pick(rng);
    const struct sim_node *killed[NODES_MAX];
    struct event *events[NODES_MAX];
    unsigned nodes = 0;
    unsigned n = 0;

    for (unsigned i = 0;
         i < sim_cluster.n_nodes && cluster_size() - n >= sim_cluster.min_write;
         i++) {
        const struct sim_node *node =
            &sim_cluster.nodes[(first->id + i) % sim_cluster.n_nodes];

        if (cluster_has(node)) {
            killed[n++] = node;
            nodes |= 1u << (node->id - 1);
        }
    }
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (cluster_has(&sim_cluster.nodes[i]) &&
            !service_is_up(&sim_cluster.nodes[i])) {
            return false;
        }
    }
    if (n == 0 || n > sim_cluster.n_replicas / 2 || sim_cluster.min_write < 3 ||
        !permit_nodes(nodes, EVENT_NODE_DOWN)) {
        return false;
    }
    for (unsigned i = 0; i < n; i++) {
        trace(TRACE_STEPS, "fault: node %u is killed", killed[i]->id);
        events[i] = event_begin_on(EVENT_NODE_DOWN, killed[i]);
        service_hold(killed[i]);
        process_kill(killed[i]->process);
    }
    action_sleep(rng_scale(rng, 3 * SECOND, 10 * SECOND));
    for (unsigned i = 0; i < n; i++) {
        service_release(killed[i]);
        event_end(events[i]);
    }
    return true;
}

static bool pause_node(struct rng *rng)
{
    const struct sim_node *node = fault_pick_node(rng);

    return permit_node(node, EVENT_NODE_DOWN) &&
           fault_pause(node->process, EVENT_NODE_DOWN, rng);
}

static bool cut_host(struct rng *rng)
{
    const struct sim_node *node = fault_pick_node(rng);

    return permit_host(node->machine, POWER_EVENTS) &&
           fault_cut_power(node->process, POWER_EVENTS, rng);
}

/* Cut the power of the machines that are on. Returns their number, with those
 * machines first in `machines`. */
static unsigned cut_machines(struct machine **machines, unsigned n)
{
    unsigned n_cut = 0;

    for (unsigned i = 0; i < n; i++) {
        if (machines[i]->is_on) {
            machine_cut_power(machines[i]);
            machines[n_cut++] = machines[i];
        }
    }
    return n_cut;
}

/* All hosts lose power at once, and so do the first `n_clients` clients. */
static bool cut_together(unsigned n_clients, struct rng *rng)
{
    struct machine *cut[HOSTS_MAX + CLIENTS_MAX];
    struct event *clients_down = nullptr;
    unsigned n = 0;

    if (run_is_tolerant() || !fault_catch(cluster_pick(rng)->process, rng)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: all hosts%s lose power",
          n_clients > 0 ? " and clients" : "");
    for (unsigned i = 0; i < sim_cluster.n_hosts; i++) {
        cut[n++] = sim_cluster.hosts[i];
    }
    for (unsigned i = 0; i < n_clients; i++) {
        cut[n++] = mounts_get(i)->machine;
    }
    if (n_clients > 0) {
        clients_down = event_begin(EVENT_MOUNT_DOWN, nullptr);
    }
    n = cut_machines(cut, n);
    fault_last(POWER_EVENTS, nullptr, rng);
    while (n > 0) {
        uint64_t index = rng_below(rng, n);

        machine_boot(cut[index]);
        cut[index] = cut[--n];
        action_sleep(rng_scale(rng, MILLISECOND, SECOND));
    }
    if (clients_down != nullptr) {
        event_end(clients_down);
    }
    return true;
}

static bool cut_all_hosts(struct rng *rng)
{
    return cut_together(0, rng);
}

/* The cluster first gets time to recover, so that new work is in flight. */
static bool black_out(unsigned n_clients, struct rng *rng)
{
    action_sleep(rng_scale(rng, 2 * SECOND, 6 * SECOND));
    return actions_left_ns() > 0 && cut_together(n_clients, rng);
}

static bool black_out_hosts(struct rng *rng)
{
    return black_out(0, rng);
}

static bool black_out_everything(struct rng *rng)
{
    return black_out(mounts_count(), rng);
}

/* Periods count by the clocks of a majority (failures.md, "Clocks"), so a lock
 * of seconds can last a month if those are ahead when it is set. */
static bool step_clock(struct rng *rng)
{
    struct machine *machine = fault_pick_node(rng)->machine;
    unsigned n_wrong = 0;

    for (unsigned i = 0; i < sim_cluster.n_hosts; i++) {
        n_wrong += sim_cluster.hosts[i] == machine ||
                   sim_cluster.hosts[i]->wall_error_ns != 0;
    }
    return (!sim_cluster.needs_right_time ||
            2 * n_wrong <= sim_cluster.n_hosts) &&
           permit_host(machine, EVENT_CLOCK) && fault_step_clock(machine, rng);
}

const struct action node_faults[] = {
    { "fault.node_kill", 70, 30, kill_node },
    { "fault.node_restart", 50, 15, restart_node },
    { "fault.node_pause", 70, 100, pause_node },
    { "fault.node_power", 60, 30, cut_host },
    { "fault.node_kill_then_power", 30, 10, kill_then_cut_power },
    { "fault.cluster_power", 35, 4, cut_all_hosts },
    { "fault.too_few_nodes", 50, 20, kill_too_many },
    { "fault.node_clock", 40, 50, step_clock },
    { 0 },
};

/* These stall all programs, so only some runs have many of them. */
const struct action blackout_faults[] = {
    { "fault.blackout_hosts", 70, 100, black_out_hosts },
    { "fault.blackout_everything", 70, 100, black_out_everything },
    { 0 },
};
