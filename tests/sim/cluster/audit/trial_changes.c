#include "tests/sim/cluster/audit/trial_changes.h"

#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/audit/claim.h"
#include "tests/sim/cluster/mount/mount.h"
#include "tests/sim/cluster/workload/work.h"

#define SUCCEEDS(...) (gabion_run(TRIAL_PATIENCE_NS, __VA_ARGS__)->status == 0)

bool trial_change_insist(const char *verb, const struct sim_node *node)
{
    int64_t until_ns = now_ns() + TRIAL_PATIENCE_NS;

    while (!SUCCEEDS("node %s %u", verb, node->id)) {
        if (now_ns() > until_ns) {
            return false;
        }
        thread_sleep(TRIAL_POLL_NS);
    }
    return true;
}

/* -------------------------------------------------------------------- nodes */

/* After a failure the map may have nodes that the simulation lacks, and later
 * ones would get other ids. */
static bool add_on(struct machine *host, unsigned n_disks, struct rng *rng)
{
    static bool has_failed;
    char *address = cluster_next_address(host);

    has_failed = has_failed || node_commands_is_adding() ||
                 sim_cluster.n_nodes + n_disks > NODES_MAX ||
                 !SUCCEEDS("node add %s --disks %u%s", address, n_disks,
                           node_commands_draw_options(host, rng));
    free(address);
    for (unsigned i = 0; i < n_disks && !has_failed; i++) {
        service_enable(cluster_add_node(host));
    }
    mounts_set_seeds(sim_cluster.seeds);
    return !has_failed;
}

static bool add_host(const struct sim_node *, struct rng *rng)
{
    unsigned n_disks = 1 + rng_one_in(rng, 3);

    return add_on(cluster_add_host(), n_disks, rng);
}

static bool add_disk(const struct sim_node *subject, struct rng *rng)
{
    return add_on(subject->machine, 1, rng);
}

bool trial_change_drain(const struct sim_node *node, struct rng *rng)
{
    return SUCCEEDS("node drain %u", node->id) ||
           (add_host(node, rng) && trial_change_insist("drain", node));
}

static bool cancel_drain(const struct sim_node *subject, struct rng *rng)
{
    if (!trial_change_drain(subject, rng)) {
        return false;
    }
    thread_sleep(rng_scale(rng, 100 * MILLISECOND, 5 * SECOND));
    return SUCCEEDS("node drain %u --cancel", subject->id);
}

static bool weigh(const struct sim_node *subject, struct rng *rng)
{
    static const char *const weights[] = { "10", "30", "300", "auto" };

    return SUCCEEDS("node weight %u %s", subject->id, PICK(rng, weights));
}

static bool classify(const struct sim_node *subject, struct rng *rng)
{
    static const char *const classes[] = { "hdd", "ssd", "nvme", "auto" };

    return SUCCEEDS("node class %u %s", subject->id, PICK(rng, classes));
}

static bool maintain(const struct sim_node *subject, struct rng *rng)
{
    return SUCCEEDS("node maintenance %u --for %d", subject->id,
                    (int)rng_scale(rng, 2, 100));
}

/* -------------------------------------------------------------------- zones */

static bool set_zone(const struct sim_node *subject, struct rng *rng)
{
    static const char *const zones[] = { "none", "rack1", "rack2", "rack9" };

    return SUCCEEDS("node zone %u %s", subject->id, PICK(rng, zones));
}

static bool set_zones(const struct sim_node *, struct rng *rng)
{
    return node_commands_set_zones(rng, nullptr);
}

static bool spread(const struct sim_node *, struct rng *)
{
    return SUCCEEDS("cluster spread");
}

/* ------------------------------------------------------ shards and policies */

static bool grow_shards(const struct sim_node *, struct rng *rng)
{
    return SUCCEEDS("shards grow %u --no-wait",
                    claim_latest()->n_shards + 1 + rng_one_in(rng, 3));
}

static bool move_slots(const struct sim_node *, struct rng *rng)
{
    return SUCCEEDS("shards move 1-1023 %u --no-wait",
                    (unsigned)rng_below(rng, claim_latest()->n_shards));
}

static bool set_coding(const char *command, const char *option, struct rng *rng)
{
    unsigned n_nodes = MAX(cluster_size(), 2);
    unsigned m = 1 + (unsigned)rng_below(rng, MIN(n_nodes - 1, 3));
    unsigned k = 1 + (unsigned)rng_below(rng, n_nodes - m);

    return SUCCEEDS("%s ec:%u+%u %s", command, k, m, option);
}

static bool set_default(const struct sim_node *, struct rng *rng)
{
    return rng_one_in(rng, 3) ? SUCCEEDS("durability --nines %d --yes",
                                         (int)rng_scale(rng, 3, 11))
                              : set_coding("config set policy", "--yes", rng);
}

static bool convert(const struct sim_node *, struct rng *rng)
{
    return set_coding("policy " WORK_DIRECTORY, "-R", rng);
}

const char *trial_change_any(const struct sim_node *subject, struct rng *rng)
{
    /* Those that move many blocks are listed more than once. */
    static const struct change {
        const char *name;
        bool (*begin)(const struct sim_node *subject, struct rng *rng);
    } changes[] = {
        { "drain", trial_change_drain },
        { "drain", trial_change_drain },
        { "drain", trial_change_drain },
        { "cancel_drain", cancel_drain },
        { "add_host", add_host },
        { "add_host", add_host },
        { "add_disk", add_disk },
        { "weight", weigh },
        { "class", classify },
        { "maintenance", maintain },
        { "zone", set_zone },
        { "zones", set_zones },
        { "zones", set_zones },
        { "spread", spread },
        { "shards_grow", grow_shards },
        { "shards_move", move_slots },
        { "default_policy", set_default },
        { "policy", convert },
    };
    const struct change *change = &PICK(rng, changes);

    return change->begin(subject, rng) ? change->name : nullptr;
}
