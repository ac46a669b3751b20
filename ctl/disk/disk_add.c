/* `gabion disk add` on a machine whose nodes are services. */
#include "ctl/disk/disk_add.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cli/node_files.h"
#include "common/clock.h"
#include "common/rpc_address.h"
#include "common/thread/backoff.h"
#include "ctl/disk/disk_change.h"
#include "ctl/disk/disk_machine.h"
#include "ctl/node/host_setup.h"
#include "ctl/node/node.h"
#include "ctl/policy/cluster_policy.h"

/* How long a new node may take to join, before it becomes a mirror. */
#define MIRROR_MS       120000
#define MIRROR_PAUSE_MS 200

static bool is_here(const struct disk_machine *machine,
                    const struct cluster_node *node)
{
    return rpc_address_host_key(node->address) ==
           rpc_address_host_key(machine->self->address);
}

static uint32_t highest_port(const struct disk_machine *machine,
                             const struct cluster_map *map,
                             uint32_t port)
{
    for (size_t i = 0; i < map->n_nodes; i++) {
        uint32_t other = rpc_address_port(map->nodes[i].address);

        port = is_here(machine, &map->nodes[i]) && other > port ? other : port;
    }
    return port;
}

/* A node of this host after `after` that was added but never set up, as by a
 * command that then failed; or NULL. */
static const struct cluster_node *find_unused(
    const struct disk_machine *machine,
    uint32_t after)
{
    for (size_t i = 0; i < machine->map->n_nodes; i++) {
        const struct cluster_node *node = &machine->map->nodes[i];

        if (node->id > after && node->incarnation == 0 &&
            is_here(machine, node) &&
            node_files_find(&machine->nodes, node->id) == NULL) {
            return node;
        }
    }
    return NULL;
}

/* Find or add the next node. `*node` is the previous one, or 0, and `*port` the
 * highest port in use. */
static int next_node(const struct disk_machine *machine,
                     uint32_t *node,
                     uint32_t *port,
                     struct errmsg *msg)
{
    const struct cluster_node *unused = find_unused(machine, *node);
    struct node_new new = { .zone.number = machine->self->zone };
    char address[RPC_TARGET_SIZE_MAX];
    int rc = 0;

    if (unused != NULL) {
        *node = unused->id;
        new.address = unused->address;
    } else {
        memcpy(new.zone.name, machine->self->zone_name, sizeof new.zone.name);
        new.address = address;
        rc = node_address_at(machine->self->address, ++*port, address, msg);
    }
    if (rc == 0 && unused == NULL) {
        rc = node_add_one(machine->rpc, machine->map, &new, node, msg);
    }
    return rc == 0 ? node_files_add_node(machine->setup->dir, *node,
                                         new.address, msg)
                   : rc;
}

static int add_nodes(const struct disk_machine *machine, struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    uint32_t port = highest_port(machine, machine->conf,
                                 highest_port(machine, machine->map, 0));
    uint32_t node = 0;
    int rc = 0;

    for (uint32_t i = 0; i < setup->disks->n && rc == 0; i++) {
        rc = next_node(machine, &node, &port, msg);
        if (rc == 0) {
            rc = disk_machine_fetch_identity(machine, node, msg);
        }
        if (rc == 0) {
            rc = host_setup_put_node(setup, node, i, false, msg);
        }
        if (rc == 0) {
            (void)fprintf(setup->file, "%s is added as node %" PRIu32 ".\n",
                          setup->disks->data[i], node);
            rc = host_setup_join(setup, node, 1, msg);
        }
    }
    return rc;
}

static bool has_two_nodes(const struct cluster_map *map)
{
    return change_check_count_usable(map, 0) > 1;
}

static bool has_redundant_default(const struct cluster_map *map)
{
    return map->policy.m > 0;
}

static int await_map(struct disk_machine *machine,
                     bool (*is_met)(const struct cluster_map *map),
                     struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + MIRROR_MS, MIRROR_PAUSE_MS);

    while (disk_machine_connect(machine, msg) != 0 || !is_met(machine->map)) {
        if (backoff_wait(&backoff) != 0) {
            errmsg_set(msg, "the disk is added, but is no mirror yet: when its "
                            "node is up, run 'gabion config set policy "
                            "copies:2' and 'gabion policy / copies:2 -R'");
            return -ETIMEDOUT;
        }
    }
    return 0;
}

/* Give all data two copies. */
static int make_mirror(struct disk_machine *machine, struct errmsg *msg)
{
    struct tree_call call = *machine->call;
    int rc = await_map(machine, has_two_nodes, msg);

    if (rc == 0) {
        rc = cluster_policy_default_to_mirror(machine->rpc, machine->map, msg);
    }
    if (rc == 0) {
        rc = await_map(machine, has_redundant_default, msg);
    }
    call.rpc = machine->rpc;
    call.map = machine->map;
    return rc == 0 ? cluster_policy_protect(&call, false, msg) : rc;
}

int disk_add(const struct tree_call *call,
             const struct host_setup *setup,
             struct errmsg *msg)
{
    struct disk_machine machine = { .call = call, .setup = setup };
    struct host_disks *disks = setup->disks;
    /* A mirror needs the new node to run. */
    struct disk_change change = { .call = call,
                                  .kind = host_setup_starts_services(setup)
                                              ? CHANGE_MIRROR
                                              : CHANGE_ADD };
    int rc = disk_machine_open(&machine, msg);

    if (rc == 0 && disks->metadata == NULL &&
        machine.nodes.confs[machine.nodes.n - 1].metadata != NULL) {
        disks->metadata =
            strdup(machine.nodes.confs[machine.nodes.n - 1].metadata);
        rc = disks->metadata != NULL ? 0 : -ENOMEM;
    }
    if (rc == 0) {
        rc = host_setup_check(setup, 0, (uint32_t)disks->n, msg);
    }
    if (rc == 0) {
        rc = disk_machine_connect(&machine, msg);
    }
    if (rc == 0) {
        change.rpc = machine.rpc;
        change.map = machine.map;
        change.new = disks->data[0];
        rc = disk_change_check(&change, msg);
    }
    if (rc == 0) {
        rc = add_nodes(&machine, msg);
    }
    if (rc == 0 && change.kind == CHANGE_MIRROR) {
        rc = make_mirror(&machine, msg);
    }
    if (rc == 0) {
        (void)fputs("\nData moves in the background. 'gabion rebalance' waits "
                    "for it.\n",
                    setup->file);
    }
    disk_machine_close(&machine);
    return rc;
}
