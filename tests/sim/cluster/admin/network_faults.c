/* Faults of the links between hosts and clients. */
#include <stdlib.h>

#include "tests/sim/cluster/admin/faults.h"
#include "tests/sim/cluster/net/network.h"

/* The machines are numbered from 0, with the hosts first. */
static unsigned count_machines(void)
{
    return sim_cluster.n_hosts + mounts_count();
}

static const struct machine *get_machine(unsigned index)
{
    return index < sim_cluster.n_hosts
               ? sim_cluster.hosts[index]
               : mounts_get(index - sim_cluster.n_hosts)->machine;
}

static const char *name_of(const struct machine *machine)
{
    return machine != nullptr ? machine->name : "all";
}

/* All the links end at `machine`, unless that is NULL. */
static void apply(struct link_fault *faults,
                  size_t n,
                  const struct machine *machine,
                  struct rng *rng)
{
    for (size_t i = 0; i < n; i++) {
        network_add_fault(&faults[i]);
    }
    fault_last(EVENT_NETWORK, machine, rng);
    for (size_t i = 0; i < n; i++) {
        network_remove_fault(&faults[i]);
    }
}

/* Put a fault on one link of a host, or on all links of a host or a client. */
static bool disturb(const char *what,
                    struct link_fault fault,
                    bool is_one_way,
                    struct rng *rng)
{
    const struct machine *ends[2] = { fault_pick_node(rng)->machine, nullptr };
    struct link_fault both[2] = { fault, fault };
    const char *arrow = is_one_way ? "->" : "<->";
    uint64_t first = rng_below(rng, 2);
    const struct mount *client = nullptr;

    if (!rng_one_in(rng, 3)) {
        ends[1] = get_machine((unsigned)rng_below(rng, count_machines()));
    } else if (rng_one_in(rng, 4)) {
        client = fault_pick_mount(rng);
        ends[0] = client->machine;
    }
    if (ends[0] == ends[1] ||
        !(client != nullptr ? permit_client(client)
                            : permit_host(ends[0], EVENT_NETWORK))) {
        return false;
    }
    both[0].from = both[1].to = ends[first];
    both[0].to = both[1].from = ends[1 - first];
    trace(TRACE_STEPS, "fault: %s %s %s %s", what, name_of(both[0].from), arrow,
          name_of(both[0].to));
    apply(both, is_one_way ? 1 : 2, ends[0], rng);
    trace(TRACE_STEPS, "fault ends: %s %s %s %s", what, name_of(both[0].from),
          arrow, name_of(both[0].to));
    return true;
}

static bool cut(struct rng *rng)
{
    return disturb("cut", (struct link_fault){ .loss_percent = 100 }, false,
                   rng);
}

static bool cut_one_way(struct rng *rng)
{
    return disturb("cut", (struct link_fault){ .loss_percent = 100 }, true,
                   rng);
}

static bool lose_packets(struct rng *rng)
{
    const struct link_fault fault = { .loss_percent =
                                          (unsigned)rng_scale(rng, 3, 70) };

    return disturb("packet loss", fault, rng_one_in(rng, 2), rng);
}

static bool lose_large_packets(struct rng *rng)
{
    const struct link_fault fault = { .loss_percent = 100,
                                      .spares_small = true };

    return disturb("wrong MTU", fault, rng_one_in(rng, 2), rng);
}

static bool delay(struct rng *rng)
{
    const struct link_fault fault = { .delay_ns = rng_scale(rng, MILLISECOND,
                                                            2 * SECOND) };

    return disturb("delay", fault, rng_one_in(rng, 2), rng);
}

/* `sides` has a bit for each machine. The console reaches both sides. */
static void split(uint64_t sides, struct rng *rng)
{
    unsigned n = count_machines();
    struct link_fault *faults = sim_alloc(sizeof *faults * n * n);
    size_t n_faults = 0;
    char *names;
    size_t size;
    FILE *list = open_memstream(&names, &size);

    for (unsigned i = 0; i < n; i++) {
        if ((sides >> i & 1) != 0) {
            (void)fprintf(list, " %s", get_machine(i)->name);
        }
        for (unsigned j = 0; j < n; j++) {
            if ((sides >> i & 1) != (sides >> j & 1)) {
                faults[n_faults++] =
                    (struct link_fault){ .from = get_machine(i),
                                         .to = get_machine(j),
                                         .loss_percent = 100 };
            }
        }
    }
    (void)fclose(list);
    trace(TRACE_STEPS, "fault: partition of%s", names);
    apply(faults, n_faults, nullptr, rng);
    trace(TRACE_STEPS, "fault ends: partition of%s", names);
    free(names);
    free(faults);
}

static bool partition(struct rng *rng)
{
    if (run_is_tolerant()) {
        return false;
    }
    split(1 + rng_below(rng, (UINT64_C(1) << count_machines()) - 2), rng);
    return true;
}

static bool reset(struct rng *rng)
{
    const struct sim_node *node =
        rng_one_in(rng, 2) ? fault_pick_node(rng) : nullptr;
    const struct mount *client = fault_pick_mount(rng);
    struct process *process = node != nullptr ? node->process : client->process;
    const struct machine *other =
        rng_one_in(rng, 3) ? nullptr : cluster_pick(rng)->machine;
    unsigned n_connections;

    if (!(node != nullptr ? permit_node(node, EVENT_NETWORK)
                          : permit_client(client)) ||
        !fault_catch(process, rng)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: reset %s <-> %s", process->name, name_of(other));
    n_connections = network_reset(process, other);
    event_end(event_begin(EVENT_NETWORK, process->machine));
    process_resume(process);
    return n_connections > 0;
}

const struct action network_faults[] = {
    { "fault.link_cut", 60, 60, cut },
    { "fault.link_one_way", 60, 60, cut_one_way },
    { "fault.link_loss", 60, 60, lose_packets },
    { "fault.link_mtu", 30, 30, lose_large_packets },
    { "fault.link_delay", 60, 100, delay },
    { "fault.partition", 50, 15, partition },
    { "fault.reset", 60, 60, reset },
    { 0 },
};
