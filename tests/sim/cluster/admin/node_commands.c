/* Commands that change the nodes: see hosts.md and operations.md. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/mount/mount.h"

constexpr unsigned ADDITIONS_MAX = 2;
constexpr int64_t RETRY_NS = 2 * SECOND;

static unsigned n_additions;
static bool is_adding;
static bool may_drain[NODES_MAX];
static bool may_be_in_maintenance[NODES_MAX];
static struct sim_node *leaving; /* its removal may have been requested */

const char *node_commands_draw_options(const struct machine *host,
                                       struct rng *rng)
{
    static const char *const options[] = { "", " --weight 300", " --zone rack1",
                                           " --zone rack9 --weight 30" };

    /* A host that has nodes keeps its zone. */
    return options[rng_below(rng, cluster_nodes_on(host) != 0 ? 2 : 4)];
}

/* An attempt that has failed may have added the node, so this cannot give up.
 */
static void add_on(struct machine *host, struct rng *rng)
{
    int64_t until_ns = now_ns() + actions_left_ns() + SETTLE_NS;
    char *address = cluster_next_address(host);
    const char *options = node_commands_draw_options(host, rng);

    is_adding = true;
    for (;;) {
        struct process *command =
            gabion_start("node add %s%s", address, options);

        if (administrator_change(command, rng) ||
            strstr(command->last_error, "already exists") != nullptr) {
            break;
        }
        if (now_ns() > until_ns) {
            sim_fail("node is not added", "%s", command->last_error);
        }
        thread_sleep(RETRY_NS);
    }
    free(address);
    action_sleep(rng_scale(rng, MILLISECOND, 5 * SECOND));
    service_enable(cluster_add_node(host));
    is_adding = false;
    mounts_set_seeds(sim_cluster.seeds);
}

bool node_commands_is_adding(void)
{
    return is_adding;
}

static bool add(struct rng *rng)
{
    if (n_additions == ADDITIONS_MAX) {
        return false;
    }
    n_additions++;
    add_on(rng_one_in(rng, 3) ? cluster_pick(rng)->machine : cluster_add_host(),
           rng);
    return true;
}

static bool drain_briefly(struct rng *rng)
{
    const struct sim_node *node = cluster_pick(rng);
    bool is_done;

    may_drain[node->id - 1] = true;
    is_done =
        administrator_change(gabion_start("node drain %u", node->id), rng);
    action_sleep(rng_scale(rng, MILLISECOND, 10 * SECOND));
    (void)administrator_change(gabion_start("node drain %u --cancel", node->id),
                               rng);
    return is_done;
}

/* Once the cluster has agreed to a removal, it must not need the disks. */
static void discard(struct sim_node *node)
{
    node->is_removed = true;
    service_stop(node);
    cluster_wipe(node);
}

/* The administrator does not wait until the node is empty. */
static bool retire(struct rng *rng)
{
    struct sim_node *node = leaving != nullptr ? leaving : cluster_pick(rng);

    if (cluster_size() <= sim_cluster.n_needed && !add(rng)) {
        return false;
    }
    leaving = node;
    (void)administrator_change(gabion_start("node drain %u", node->id), rng);
    for (unsigned i = 0; i < 4 && actions_left_ns() > 0; i++) {
        action_sleep(rng_scale(rng, 100 * MILLISECOND, 8 * SECOND));
        if (administrator_change(gabion_start("node remove %u", node->id),
                                 rng)) {
            discard(node);
            leaving = nullptr;
            return true;
        }
    }
    return false;
}

static bool declare_dead(struct rng *rng)
{
    const struct sim_node *node = cluster_pick(rng);

    for (unsigned i = 0; i < sim_cluster.n_nodes && service_is_up(node); i++) {
        node = cluster_pick(rng);
    }
    return administrator_change(gabion_start("node dead %u", node->id), rng);
}

static bool maintain(struct rng *rng)
{
    unsigned id = cluster_pick(rng)->id;
    int seconds = (int)rng_scale(rng, 1, 100);

    may_be_in_maintenance[id - 1] = true;
    return administrator_change(
        gabion_start("node maintenance %u --for %d", id, seconds), rng);
}

static bool weigh(struct rng *rng)
{
    static const char *const weights[] = { "auto", "30", "300", "4G" };
    unsigned id = cluster_pick(rng)->id;

    return administrator_change(
        gabion_start("node weight %u %s", id, PICK(rng, weights)), rng);
}

bool node_commands_set_zones(struct rng *rng,
                             bool (*attend)(struct process *command,
                                            struct rng *rng))
{
    unsigned n_zones = 2 + (unsigned)rng_below(rng, 4);
    unsigned n_in_row = 1 + (unsigned)rng_below(rng, 2);
    bool is_done = true;

    for (unsigned zone = 0; zone < n_zones; zone++) {
        char ids[NODES_MAX * sizeof " 16"] = "";
        struct process *command;

        for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
            const struct sim_node *node = &sim_cluster.nodes[i];
            unsigned place =
                sim_cluster.n_hosts > 1 ? node->machine->number : i;

            if (cluster_has(node) && place / n_in_row % n_zones == zone) {
                (void)sprintf(strchr(ids, '\0'), " %u", node->id);
            }
        }
        if (ids[0] != '\0') {
            command = gabion_start("node zone%s rack%u", ids, zone + 1);
            is_done &= attend != nullptr
                           ? attend(command, rng)
                           : gabion_wait(command, 8 * SECOND) == 0;
        }
    }
    return is_done;
}

static bool set_zones(struct rng *rng)
{
    return node_commands_set_zones(rng, administrator_change);
}

static bool set_zone(struct rng *rng)
{
    static const char *const zones[] = { "none", "rack1", "rack2", "3" };
    unsigned id = cluster_pick(rng)->id;

    return administrator_change(
        gabion_start("node zone %u %s", id, PICK(rng, zones)), rng);
}

static bool spread(struct rng *rng)
{
    return administrator_change(gabion_start("cluster spread"), rng);
}

const struct action node_commands[] = {
    { "admin.node_add", 60, 60, add },
    { "admin.node_drain", 60, 60, drain_briefly },
    { "admin.node_remove", 60, 60, retire },
    { "admin.node_dead", 50, 60, declare_dead },
    { "admin.node_maintenance", 30, 30, maintain },
    { "admin.node_weight", 50, 60, weigh },
    { "admin.node_zone", 30, 60, set_zone },
    { "admin.node_zones", 40, 60, set_zones },
    { "admin.spread", 20, 10, spread },
    { 0 },
};

/* The most replicas that a shard has, by status. */
static size_t count_replicas(void)
{
    json_t *status = gabion_json(gabion_run(SETTLE_NS, "status --json"));
    const json_t *shards = json_object_get(status, "shards");
    size_t n = 0;

    for (size_t i = 0; i < json_array_size(shards); i++) {
        const json_t *shard = json_array_get(shards, i);

        n = MAX(n, json_array_size(json_object_get(shard, "replicas")));
    }
    json_decref(status);
    return n;
}

/* A stronger policy may have given the metadata a replica on each node. A drain
 * is then refused, and a lost node needs a replacement. */
static void add_if_advised(const struct process *command,
                           const struct sim_node *node)
{
    struct rng rng = rng_named("advised addition", sim_cluster.n_nodes);

    if ((node->is_lost ||
         strstr(command->last_error, "the metadata has ") != nullptr) &&
        count_replicas() > cluster_size() - cluster_has(node)) {
        add_on(cluster_add_host(), &rng);
        services_await();
    }
}

/* A drain is refused while too many other nodes count as dead, and once the
 * node is removed. */
static void complete_removal(struct sim_node *node)
{
    int64_t until_ns = now_ns() + SETTLE_NS;
    const struct process *removal;

    while (
        (removal = gabion_run(SETTLE_NS, "node remove %u", node->id))->status !=
        0) {
        if (now_ns() > until_ns) {
            sim_fail("node is not removed", "%s", removal->last_error);
        }
        add_if_advised(gabion_run(SETTLE_NS, "node %s %u",
                                  node->is_lost ? "dead" : "drain", node->id),
                       node);
        thread_sleep(RETRY_NS);
    }
    discard(node);
}

static void complete_removals(void)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        struct sim_node *node = &sim_cluster.nodes[i];

        if (!node->is_removed &&
            (node == leaving ||
             (node->is_lost && choose_flag("admin.remove_lost", 50)))) {
            complete_removal(node);
        }
    }
}

/* durability.md and mount.md: with `hard`, a mount waits for each node of the
 * cluster that may have a block. So the node returns with empty disks, as in
 * hosts.md, "Replace a host". */
static void replace_for_hard_mounts(struct sim_node *node)
{
    for (unsigned i = 0; i < mounts_count(); i++) {
        if (node->is_lost && !node->is_removed && mounts_get(i)->options.hard) {
            node->is_lost = false;
            service_enable(node);
        }
    }
}

/* A lost node may have been declared dead. That ends its maintenance, and the
 * command then refuses it. */
static void end_maintenance(const struct sim_node *node)
{
    const char *line = sim_format("node maintenance %u --cancel", node->id);
    int64_t until_ns = now_ns() + SETTLE_NS;

    while (node->is_lost && now_ns() < until_ns) {
        const struct process *command = gabion_run(SETTLE_NS, "%s", line);

        if (command->status == 0 ||
            strstr(command->last_error, "already declared dead") != nullptr) {
            return;
        }
        thread_sleep(RETRY_NS);
    }
    (void)gabion_require(SETTLE_NS, "%s", line);
}

void node_commands_finish(void)
{
    struct rng rng = rng_named("last additions", 0);

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        const struct sim_node *node = &sim_cluster.nodes[i];
        bool stays = !node->is_removed && node != leaving;

        if (stays && may_drain[i]) {
            (void)gabion_require(SETTLE_NS, "node drain %u --cancel", node->id);
        }
        if (stays && may_be_in_maintenance[i]) {
            end_maintenance(node);
        }
    }
    while (cluster_size() - (leaving != nullptr && cluster_has(leaving)) <
           sim_cluster.n_needed) {
        add_on(cluster_add_host(), &rng);
    }
    services_await();
    tier_commands_finish();
    complete_removals();
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        replace_for_hard_mounts(&sim_cluster.nodes[i]);
    }
    services_await();
}
