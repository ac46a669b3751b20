/* The text and JSON output of `gabion status`. */
#include <inttypes.h>
#include <string.h>

#include "cli/output/json.h"
#include "cluster/health/host_tolerance.h"
#include "cluster/map/cluster_slots.h"
#include "common/object/policy.h"
#include "ctl/status/maintenance_status.h"
#include "ctl/status/node_list.h"
#include "ctl/status/slot_balance.h"
#include "ctl/status/status.h"
#include "ctl/status/status_classes.h"
#include "ctl/status/status_conditions.h"
#include "ctl/status/status_disks.h"
#include "ctl/status/status_durability.h"
#include "ctl/status/status_links.h"
#include "ctl/status/status_nodes.h"
#include "ctl/status/status_slow.h"
#include "ctl/status/status_space.h"
#include "ctl/util/backup_figures.h"

/* Followers are always a few log entries behind. More than this is reported. */
constexpr unsigned LAG_MAX = 1000;

static const char *const health_names[] = { [HEALTH_GOOD] = "healthy",
                                            [HEALTH_UNKNOWN] = "unknown",
                                            [HEALTH_DEGRADED] = "degraded",
                                            [HEALTH_AT_RISK] = "at risk" };

/* ------------------------------------------------------------ a new cluster */

/* Whether the cluster has yet to start for the first time. */
static bool is_forming(const struct cluster_status *status)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        if (status->map->nodes[i].incarnation != 0) {
            return false;
        }
    }
    for (size_t i = 0; i < status->n_shards; i++) {
        if (status->shards[i].n_up > 0) {
            return false;
        }
    }
    return true;
}

static size_t host_length(const char *address)
{
    const char *colon = strrchr(address, ':');

    return colon != nullptr ? (size_t)(colon - address) : strlen(address);
}

/* Whether all earlier nodes on the host of the node at `index` reply. */
static bool is_first_absent(const struct cluster_status *status, size_t index)
{
    const char *address = status->nodes[index].address;

    for (size_t i = 0; i < index; i++) {
        if (!status->nodes[i].up && strncmp(status->nodes[i].address, address,
                                            host_length(address) + 1) == 0) {
            return false;
        }
    }
    return true;
}

static void describe_forming(const struct cluster_status *status,
                             struct errmsg *ret_text)
{
    struct errmsg hosts = { "" };
    size_t n_hosts = 0;

    for (size_t i = 0;
         i < status->map->n_nodes && n_hosts <= STATUS_PROBLEMS_MAX; i++) {
        const char *address = status->nodes[i].address;
        const struct errmsg before = hosts;

        if (status->nodes[i].up || !is_first_absent(status, i)) {
            continue;
        }
        if (n_hosts++ == STATUS_PROBLEMS_MAX) {
            errmsg_set(&hosts, "%s and others", before.text);
        } else {
            errmsg_set(&hosts, "%s%s%.*s", before.text,
                       before.text[0] != '\0' ? ", " : "",
                       (int)host_length(address), address);
        }
    }
    errmsg_set(ret_text, "the new cluster is waiting for %s",
               hosts.text[0] != '\0' ? hosts.text
                                     : "its nodes to reach each other");
}

static void print_forming(const struct cluster_status *status, FILE *file)
{
    struct errmsg text;

    describe_forming(status, &text);
    (void)fprintf(file,
                  "not started: %s\n"
                  "It starts once all nodes are up. On each host that has not "
                  "joined, run the join\n"
                  "command that 'gabion cluster create' has printed.\n",
                  text.text);
}

/* ------------------------------------------------------------------ summary */

const char *status_health_name(enum status_health health)
{
    return health_names[health];
}

/* A reason for the health, such as 2 "node" "down". */
struct reason {
    uint64_t n;
    const char *noun, *problem;
};

static void append_reason(const struct reason *reason, struct errmsg *text)
{
    const struct errmsg before = *text;

    if (reason->n > 0) {
        errmsg_set(text, "%s%s%" PRIu64 " %s%s %s", before.text,
                   before.text[0] != '\0' ? ", " : "", reason->n, reason->noun,
                   reason->n > 1 ? "s" : "", reason->problem);
    }
}

static void append_reasons(const struct cluster_status *status,
                           struct errmsg *ret_text)
{
    const struct repair_status *repair = &status->repair;
    enum {
        FULL,
        DOWN,
        MAINTENANCE,
        SLOW,
        LINKS,
        NO_LEADER,
        REPLICAS,
        LOST,
        REPAIR,
        ABSENT,
        UNCHECKED,
        SEARCHING,
        UNVERIFIED,
        DAMAGED,
        KEYLESS,
        UNCHECKED_KEYS,
        ALARM,
        N_REASONS
    };
    struct reason reasons[N_REASONS] = {
        [FULL] = { status_space_get(status).n_full, "node", "full" },
        [DOWN] = { 0, "node", "down" },
        [MAINTENANCE] = { 0, "node", "down for maintenance" },
        [SLOW] = { status_slow_count(status), "node", "slow" },
        [LINKS] = { status_links_count(status), "network link", "faulty" },
        [NO_LEADER] = { 0, "shard", "without a leader" },
        [REPLICAS] = { 0, "shard", "with replicas down" },
        [LOST] = { repair->n_lost, "object", "lost" },
        [REPAIR] = { 0, "object", "to repair" },
        [ABSENT] = { (uint64_t)repair->n_absent, "block",
                     "per stripe missing" },
        [UNCHECKED] = { repair->n_unchecked_shards, "shard",
                        "with unchecked blocks" },
        [SEARCHING] = { repair->n_searching_shards, "shard",
                        "with unchecked codings" },
        [UNVERIFIED] = { repair->n_unverified, "node", "not yet verified" },
        [DAMAGED] = { repair->n_damaged, "node", "with damaged blocks" },
        [KEYLESS] = { status->keys.n_lacking, "node", "without a data key" },
        [UNCHECKED_KEYS] = { status->keys.n_unchecked, "node",
                             "with unchecked keys" },
        [ALARM] = { 0, "node", "with a mass-deletion alarm" },
    };

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        bool is_planned = status->map->nodes[i].maintenance_until_ms != 0;

        reasons[is_planned ? MAINTENANCE : DOWN].n +=
            status_is_node_down(status, i);
        reasons[ALARM].n += status->nodes[i].n_held_orphans > 0;
    }
    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        reasons[shard->leader == nullptr ? NO_LEADER : REPLICAS].n +=
            shard->health != HEALTH_GOOD;
    }
    if (repair->n_objects > repair->n_lost) {
        reasons[REPAIR].n = repair->n_objects - repair->n_lost;
    }
    if (reasons[DOWN].n + reasons[MAINTENANCE].n >= reasons[ABSENT].n) {
        reasons[ABSENT].n = 0; /* the down nodes explain it */
    }
    for (size_t i = 0; i < N_REASONS; i++) {
        append_reason(&reasons[i], ret_text);
    }
}

/* Data that tolerates fewer failures than the default policy is always named.
 */
static void describe_good(const struct cluster_status *status,
                          struct errmsg *ret_text)
{
    const struct repair_status *repair = &status->repair;
    char policy[POLICY_TEXT_SIZE];

    if (repair->margin_max < (int)status->map->policy.m) {
        policy_print_full(repair->weakest_policy, policy);
        errmsg_set(ret_text,
                   "nothing is missing, but some data is stored as %s, with %s",
                   policy,
                   repair->margin_max == 0
                       ? "no redundancy"
                       : "less redundancy than the default");
    } else if (status_disks_is_mirrored(status)) {
        errmsg_set(ret_text, "both nodes have all data and metadata");
    } else if (status->n_losable == 0) {
        errmsg_set(ret_text,
                   "nothing is missing, but the cluster survives no failure");
    } else {
        errmsg_set(ret_text, "all data and metadata have full redundancy");
    }
}

static void describe_faults(const struct cluster_status *status,
                            struct errmsg *ret_text)
{
    const struct space_status space = status_space_get(status);

    errmsg_set(ret_text, "%s",
               status->n_losable < 0 ? "some data may be unavailable"
                                     : status_space_verdict(&space));
    append_reasons(status, ret_text);
    if (status->repair.outdated_policy != 0) {
        const struct errmsg before = *ret_text;
        char policy[POLICY_TEXT_SIZE];

        policy_print_full(status->repair.outdated_policy, policy);
        errmsg_set(ret_text, "%s%ssome files are still stored as %s",
                   before.text, before.text[0] != '\0' ? ", " : "", policy);
    }
}

void status_describe_health(const struct cluster_status *status,
                            struct errmsg *ret_text)
{
    if (status->health == HEALTH_GOOD) {
        describe_good(status, ret_text);
    } else if (is_forming(status)) {
        describe_forming(status, ret_text);
    } else {
        describe_faults(status, ret_text);
    }
}

static void print_health(const struct cluster_status *status, FILE *file)
{
    struct errmsg reasons;

    status_describe_health(status, &reasons);
    (void)fprintf(file, "%s%s%s\n", health_names[status->health],
                  reasons.text[0] != '\0' ? ": " : "", reasons.text);
}

/* `what` is "host" or "zone". */
static void print_domains(const struct cluster_status *status,
                          const char *what,
                          size_t n,
                          int n_losable,
                          FILE *file)
{
    const struct repair_status *repair = &status->repair;

    if (n == 1) {
        (void)fprintf(
            file,
            "%ss: all nodes are %s one %s, so the cluster survives no "
            "%s failure\n",
            what, what[0] == 'h' ? "on" : "in", what, what);
    } else if (n_losable == 0 && status->n_losable > 0 &&
               (repair->n_objects > 0 || repair->n_unchecked_shards > 0)) {
        (void)fprintf(file,
                      "%ss: %zu; a %s failure is not known to be safe during "
                      "repair\n",
                      what, n, what);
    } else if (n_losable == 0) {
        (void)fprintf(file,
                      "%ss: %zu; the cluster survives no %s failure now\n",
                      what, n, what);
    } else {
        (void)fprintf(file, "%ss: %zu; %d %s%s may fail without data loss\n",
                      what, n, n_losable, what, n_losable > 1 ? "s" : "");
    }
}

static void print_hosts(const struct cluster_status *status, FILE *file)
{
    struct host_tolerance tolerance = host_tolerance_get(status);

    print_domains(status, "host", tolerance.n_hosts, tolerance.n_losable, file);
    if (tolerance.n_zones > 0) {
        print_domains(status, "zone", tolerance.n_zones,
                      tolerance.n_losable_zones, file);
    }
}

static void print_summary(const struct cluster_status *status, FILE *file)
{
    const struct cluster_map *map = status->map;
    size_t n_up = 0;
    size_t n_healthy = 0;
    char policy[POLICY_TEXT_SIZE];

    for (size_t i = 0; i < map->n_nodes; i++) {
        n_up += status->nodes[i].up;
    }
    for (size_t i = 0; i < status->n_shards; i++) {
        n_healthy += status->shards[i].health == HEALTH_GOOD;
    }
    policy_print(map->policy.k, map->policy.m, policy);
    (void)fprintf(file,
                  "\ncluster: %016" PRIx64 ", policy %s, %zu of %zu nodes up\n",
                  map->id, policy, n_up, map->n_nodes);
    (void)fprintf(file, "metadata: %zu of %zu shards healthy\n", n_healthy,
                  status->n_shards);
    slot_balance_print_moves(map, file);
    status_print_repair(status, file);
    print_hosts(status, file);
    maintenance_status_print(map, file);
    status_durability_print(status, nullptr, file);
    status_classes_print(status, file);
}

/* ------------------------------------------------------------------- tables */

/* Print the replicas that are down or lagging although their node is up. */
static void print_replicas(const struct cluster_status *status,
                           const struct shard_status *shard,
                           FILE *file)
{
    for (size_t i = 0; i < shard->n_replicas; i++) {
        const struct replica_status *replica = &shard->replicas[i];
        uint64_t lag = status_lag(shard, replica);

        if (!replica->up && !status_node(status, replica->node)->up) {
            continue;
        }
        if (!replica->up) {
            (void)fprintf(file, "  replica on node %" PRIu32 ": down, %s\n",
                          replica->node, replica->failure.text);
        } else if (lag > LAG_MAX) {
            (void)fprintf(file,
                          "  replica on node %" PRIu32 ": %" PRIu64
                          " log entries behind\n",
                          replica->node, lag);
        }
    }
}

static void print_shard(const struct cluster_status *status,
                        const struct shard_status *shard,
                        FILE *file)
{
    const struct replica_status *leader = shard->leader;

    if (leader != nullptr) {
        (void)fprintf(file,
                      "%-5" PRIu32 " %-6" PRIu32 " %4zu of %-2zu %10" PRIu64
                      " %10" PRIu64 " %10" PRIu64 " %10" PRIu64 "\n",
                      shard->id, leader->node, shard->n_up, shard->n_replicas,
                      leader->n_inodes, leader->n_objects, leader->n_garbage,
                      leader->n_sessions);
    } else {
        (void)fprintf(file,
                      "%-5" PRIu32
                      " none   %4zu of %-2zu %s: its files are unavailable\n",
                      shard->id, shard->n_up, shard->n_replicas,
                      shard->n_up > shard->n_replicas / 2 ? "no leader"
                                                          : "no quorum");
    }
    print_replicas(status, shard, file);
}

static bool has_problem(const struct shard_status *shard)
{
    for (size_t i = 0; i < shard->n_replicas; i++) {
        if (status_lag(shard, &shard->replicas[i]) > LAG_MAX) {
            return true;
        }
    }
    return shard->health != HEALTH_GOOD;
}

/* Shards without a leader come first if not all are printed. */
static void print_shards(const struct cluster_status *status,
                         bool verbose,
                         FILE *file)
{
    bool is_brief = !verbose && status_nodes_are_many(status->map);
    size_t n = 0;

    for (size_t i = 0; i < 2 * status->n_shards; i++) {
        const struct shard_status *shard =
            &status->shards[i % status->n_shards];
        bool is_urgent = is_brief && shard->leader == nullptr;

        if (is_urgent != (i < status->n_shards) ||
            (!verbose && !has_problem(shard))) {
            continue;
        }
        if (n++ == 0) {
            (void)fprintf(file, "\n%-5s %-6s %10s %10s %10s %10s %10s\n",
                          "shard", "leader", "replicas", "inodes", "objects",
                          "to delete", "sessions");
        }
        if (!is_brief || n <= STATUS_PROBLEMS_MAX) {
            print_shard(status, shard, file);
        }
    }
    status_nodes_print_rest(is_brief ? n : 0, file);
}

void status_print(const struct cluster_status *status, bool verbose, FILE *file)
{
    bool is_brief = !verbose && status_nodes_are_many(status->map);
    struct arena arena = { 0 };
    struct findings findings = { .status = status, .arena = &arena };

    if (is_forming(status)) {
        print_forming(status, file);
        status_nodes_print(status, is_brief, file);
        return;
    }
    print_health(status, file);
    status_conditions_find(&findings, verbose);
    status_conditions_print(&findings, !is_brief, file);
    arena_close(&arena);
    mirror_figures_print(status_mirrors(status), file);
    backup_figures_print(status->schedules, file);
    print_summary(status, file);
    status_nodes_print(status, is_brief, file);
    print_shards(status, verbose, file);
}

/* --------------------------------------------------------------------- JSON */

static json_t *node_json(const struct cluster_status *status, size_t i)
{
    const struct node_status *node = &status->nodes[i];
    const struct errmsg path = status_disks_find(status->map, node->id).path;
    json_t *object = json_object();

    json_put(&object, "id", json_uint(node->id));
    json_put(&object, "address", json_text(node->address));
    if (path.text[0] != '\0') {
        json_put(&object, "disk", json_text(path.text));
    }
    node_list_put_place(&status->map->nodes[i], "zone", &object);
    json_put(&object, "state", json_text(node_state(status, i)));
    maintenance_status_put(&status->map->nodes[i], &object);
    if (node->metadata_total > 0) {
        json_put(&object, "metadata_total", json_uint(node->metadata_total));
        json_put(&object, "metadata_available",
                 json_uint(node->metadata_available));
    }
    json_put(&object, "up", json_boolean(node->up));
    if (node->up) {
        json_put(&object, "total", json_uint(node->total));
        json_put(&object, "available", json_uint(node->available));
        json_put(&object, "used", json_uint(node->used));
        json_put(&object, "blocks", json_uint(node->n_blocks));
        json_put(&object, "block_bytes", json_uint(node->block_bytes));
    } else {
        json_put(&object, "error", json_text(node->failure.text));
    }
    return object;
}

static json_t *replica_json(const struct shard_status *shard,
                            const struct replica_status *replica)
{
    json_t *object = json_object();

    json_put(&object, "node", json_uint(replica->node));
    json_put(&object, "up", json_boolean(replica->up));
    if (replica->up) {
        json_put(&object, "leads", json_boolean(replica == shard->leader));
        json_put(&object, "term", json_uint(replica->term));
        json_put(&object, "applied", json_uint(replica->applied));
        json_put(&object, "lag", json_uint(status_lag(shard, replica)));
    } else {
        json_put(&object, "error", json_text(replica->failure.text));
    }
    return object;
}

static json_t *shard_json(const struct shard_status *shard)
{
    const struct replica_status *leader = shard->leader;
    json_t *object = json_object();
    json_t *replicas = json_array();

    json_put(&object, "id", json_uint(shard->id));
    json_put(&object, "health", json_text(health_names[shard->health]));
    if (leader != nullptr) {
        json_put(&object, "leader", json_uint(leader->node));
        json_put(&object, "term", json_uint(leader->term));
        json_put(&object, "inodes", json_uint(leader->n_inodes));
        json_put(&object, "objects", json_uint(leader->n_objects));
        json_put(&object, "garbage", json_uint(leader->n_garbage));
        json_put(&object, "sessions", json_uint(leader->n_sessions));
        json_put(&object, "applied", json_uint(leader->applied));
    }
    for (size_t i = 0; i < shard->n_replicas; i++) {
        json_append(&replicas, replica_json(shard, &shard->replicas[i]));
    }
    json_put(&object, "replicas", replicas);
    return object;
}

static void put_conditions(const struct cluster_status *status, json_t **object)
{
    struct arena arena = { 0 };
    struct findings findings = { .status = status, .arena = &arena };
    json_t *warnings = json_array();

    status_conditions_find(&findings, true);
    for (const struct finding *finding = findings.first; finding != nullptr;
         finding = finding->next) {
        if (finding_is_warning(finding)) {
            json_append(&warnings, json_text(finding_text(finding, &arena)));
        }
    }
    json_put(object, "warnings", warnings);
    json_put(object, "conditions", status_conditions_json(&findings));
    arena_close(&arena);
}

void status_print_json(const struct cluster_status *status, FILE *file)
{
    const struct cluster_map *map = status->map;
    const struct space_status space = status_space_get(status);
    struct host_tolerance tolerance = host_tolerance_get(status);
    json_t *object = json_object();
    json_t *policy = json_object();
    json_t *nodes = json_array();
    json_t *shards = json_array();

    json_put(&policy, "k", json_uint(map->policy.k));
    json_put(&policy, "m", json_uint(map->policy.m));
    json_put(&policy, "unit", json_uint(map->policy.unit));
    json_put(&policy, "min_write", json_uint(map->policy.min_write));
    for (size_t i = 0; i < map->n_nodes; i++) {
        json_append(&nodes, node_json(status, i));
    }
    for (size_t i = 0; i < status->n_shards; i++) {
        json_append(&shards, shard_json(&status->shards[i]));
    }
    json_put(&object, "cluster", json_sprintf("%016" PRIx64, map->id));
    json_put(&object, "version", json_uint(map->version));
    json_put(&object, "healthy", json_boolean(status->health == HEALTH_GOOD));
    json_put(&object, "health", json_text(health_names[status->health]));
    json_put(&object, "policy", policy);
    json_put(&object, "nodes", nodes);
    status_put_repair(status, &object);
    status_space_put(&space, &object);
    json_put(&object, "hosts", json_uint(tolerance.n_hosts));
    json_put(&object, "losable_hosts", json_integer(tolerance.n_losable));
    json_put(&object, "zones", json_uint(tolerance.n_zones));
    json_put(&object, "losable_zones", json_integer(tolerance.n_losable_zones));
    status_links_put(status, &object);
    status_disks_put(status, &object);
    status_slow_put(status, &object);
    mirror_figures_put(status_mirrors(status), &object);
    backup_figures_put(status->schedules, &object);
    put_conditions(status, &object);
    json_put(&object, "shards", shards);
    json_put(&object, "slots_to_move",
             json_uint(cluster_slots_count_pending(map)));
    status_classes_put(status, &object);
    json_put(&object, "durability", status_durability_json(status, nullptr));
    json_print(object, file);
}
