#include "tests/sim/cluster/audit/claim.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/command.h"

constexpr int64_t STATUS_NS = 120 * SECOND;

const char *const class_names[N_CLASSES] = { "hdd", "ssd" };

static struct claim latest;
static int64_t healthy_ns[SHARDS_MAX];

static int64_t number(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

static bool has_text(const json_t *object, const char *key, const char *text)
{
    const char *value = json_string_value(json_object_get(object, key));

    return value != nullptr && strcmp(value, text) == 0;
}

static bool is_up(const json_t *object)
{
    return json_is_true(json_object_get(object, "up"));
}

static unsigned node_index(const json_t *object, const char *key)
{
    int64_t id = number(object, key);

    assert(id >= 1 && id <= NODES_MAX);
    return (unsigned)id - 1;
}

static struct claimed_shard parse_shard(const json_t *json)
{
    struct claimed_shard shard = { .is_healthy =
                                       has_text(json, "health", "healthy") };
    const json_t *replicas = json_object_get(json, "replicas");

    for (size_t i = 0; i < json_array_size(replicas); i++) {
        const json_t *replica = json_array_get(replicas, i);
        unsigned index = node_index(replica, "node");

        shard.replicas |= 1u << index;
        shard.up |= is_up(replica) ? 1u << index : 0;
        if (number(replica, "applied") >= shard.applied) {
            shard.applied = number(replica, "applied");
            shard.newest = index;
        }
    }
    shard.leader = (unsigned)number(json, "leader");
    shard.is_serving =
        shard.leader != 0 &&
        __builtin_popcount(shard.up) > __builtin_popcount(shard.replicas) / 2;
    return shard;
}

static void parse_node(const json_t *nodes,
                       const json_t *node,
                       struct claim *claim)
{
    const json_t *zone = json_object_get(node, "zone");
    unsigned index = node_index(node, "id");

    claim->up |= is_up(node) ? 1u << index : 0;
    claim->n_blocks += number(node, "blocks");
    claim->domains[DOMAIN_NODE][index] = 1u << index;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *other = json_array_get(nodes, i);
        unsigned at = node_index(other, "id");
        bool shares_host =
            sim_cluster.nodes[at].machine == sim_cluster.nodes[index].machine;
        bool shares_zone = json_equal(zone, json_object_get(other, "zone")) &&
                           (shares_host || json_string_length(zone) > 0);

        claim->domains[DOMAIN_HOST][index] |= shares_host ? 1u << at : 0;
        claim->domains[DOMAIN_ZONE][index] |= shares_zone ? 1u << at : 0;
    }
}

static struct claimed_class parse_class(const json_t *json, const char *name)
{
    const json_t *classes = json_object_get(json, "classes");
    struct claimed_class class = { .is_spilling = false };

    for (size_t i = 0; i < json_array_size(classes); i++) {
        const json_t *sum = json_array_get(classes, i);

        if (has_text(sum, "class", name)) {
            class.n_losable[DOMAIN_NODE] = (int)number(sum, "nodes_may_fail");
            class.n_losable[DOMAIN_HOST] = (int)number(sum, "hosts_may_fail");
            class.is_spilling = json_is_true(json_object_get(sum, "spilling"));
        }
    }
    return class;
}

static void parse(const json_t *json, struct claim *claim)
{
    const json_t *repair = json_object_get(json, "repair");
    const json_t *nodes = json_object_get(json, "nodes");
    const json_t *shards = json_object_get(json, "shards");

    claim->is_healthy = has_text(json, "health", "healthy");
    claim->n_lost = number(repair, "lost");
    claim->n_narrow = number(json_object_get(json, "narrow"), "objects");
    claim->is_settled = number(repair, "objects") == claim->n_lost &&
                        number(repair, "shards_looking") == 0 &&
                        number(repair, "unverified_nodes") == 0 &&
                        number(json, "slots_to_move") == 0;
    claim->n_losable[DOMAIN_NODE] = (int)number(repair, "losable_nodes");
    claim->n_losable[DOMAIN_HOST] = (int)number(json, "losable_hosts");
    claim->n_losable[DOMAIN_ZONE] = (int)number(json, "losable_zones");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        parse_node(nodes, json_array_get(nodes, i), claim);
    }
    for (unsigned i = 0; i < N_CLASSES; i++) {
        claim->classes[i] = parse_class(json, class_names[i]);
    }
    claim->n_shards = (unsigned)json_array_size(shards);
    assert(claim->n_shards <= SHARDS_MAX);
    for (size_t i = 0; i < claim->n_shards; i++) {
        claim->shards[i] = parse_shard(json_array_get(shards, i));
        if (claim->shards[i].is_healthy) {
            healthy_ns[i] = MAX(healthy_ns[i], claim->begin_ns);
        }
    }
}

bool claim_fetch(struct claim *ret_claim)
{
    const struct process *command;
    json_t *json;

    *ret_claim = (struct claim){ .begin_ns = now_ns() };
    command = gabion_run(STATUS_NS, "status --json");
    if (command->status == PROCESS_KILLED) {
        sim_fail("status hangs", "%s", command->last_error);
    }
    json = gabion_json(command);
    parse(json, ret_claim);
    json_decref(json);
    ret_claim->has_alarm = strstr(command->output, "mass-deletion") != nullptr;
    if (ret_claim->is_healthy != (command->status == 0)) {
        sim_fail("status is false", "it exits with %d after %s",
                 command->status, command->output);
    }
    /* A command that began in an outage can end after a later one. */
    if (ret_claim->n_shards > 0 && ret_claim->begin_ns >= latest.begin_ns) {
        latest = *ret_claim;
    }
    return ret_claim->n_shards > 0;
}

unsigned claim_fetch_class(enum sim_class class)
{
    json_t *json = gabion_json(gabion_run(STATUS_NS, "node list --json"));
    const json_t *nodes = json_object_get(json, "nodes");
    unsigned members = 0;

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);

        if (has_text(node, "class", class_names[class])) {
            members |= 1u << node_index(node, "id");
        }
    }
    json_decref(json);
    return members;
}

const struct claim *claim_latest(void)
{
    return &latest;
}

bool claim_has_shards_healed(int64_t since_ns)
{
    for (unsigned i = 0; i < latest.n_shards; i++) {
        if (healthy_ns[i] <= since_ns) {
            return false;
        }
    }
    return true;
}
