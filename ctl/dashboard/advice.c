/* Each advise_*() function recognizes one kind of problem. Causes come before
 * their consequences within a severity. */
#include "ctl/dashboard/advice.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>
#include <sys/param.h>

#include "cli/local_server.h"
#include "cluster/health/node_set.h"
#include "cluster/map/write_needs.h"
#include "ctl/status/status_disks.h"
#include "ctl/status/status_nodes.h"
#include "ctl/status/status_space.h"

/* Warn if the cluster will be full within this time. */
#define FULL_DAYS_MIN 14

/* In a large cluster, so many hosts with nodes down get an item each. */
#define DOWN_ITEMS_MAX 5u

#define UNIT "gabion-storaged@"

/* The list that is being built. */
struct advice {
    const struct sample *sample;      /* borrowed */
    json_t *items[SEVERITY_INFO + 1]; /* owned: one array per severity */
    json_t *last;                     /* borrowed: the newest item */
    bool has_failed;                  /* out of memory */
};

PRINTF_LIKE(1, 0)
static json_t *format_text(const char *format, va_list args)
{
    struct errmsg text;

    (void)vsnprintf(text.text, sizeof text.text, format, args);
    return json_text(text.text);
}

/* Begin an item. */
PRINTF_LIKE(3, 4)
static void add_problem(struct advice *advice,
                        enum severity severity,
                        const char *format,
                        ...)
{
    va_list args;
    json_t *item;

    va_start(args, format);
    item = json_pack("{s:s, s:o, s:s, s:[]}", "severity",
                     severity_name(severity), "problem",
                     format_text(format, args), "action", "", "commands");
    va_end(args);
    advice->last =
        json_array_append_new(advice->items[severity], item) == 0 ? item : NULL;
    advice->has_failed |= advice->last == NULL;
}

PRINTF_LIKE(2, 3)
static void set_action(struct advice *advice, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    advice->has_failed |= json_object_set_new(advice->last, "action",
                                              format_text(format, args)) != 0;
    va_end(args);
}

PRINTF_LIKE(3, 4)
static void add_command(struct advice *advice,
                        const char *purpose,
                        const char *format,
                        ...)
{
    va_list args;

    va_start(args, format);
    advice->has_failed |=
        json_array_append_new(json_object_get(advice->last, "commands"),
                              json_pack("{s:o, s:s}", "command",
                                        format_text(format, args), "purpose",
                                        purpose)) != 0;
    va_end(args);
}

static const char *plural(uint64_t n)
{
    return n == 1 ? "" : "s";
}

/* Round up, to at least 1. */
static int64_t to_minutes(int64_t seconds)
{
    return MAX((seconds + 59) / 60, 1);
}

/* The ids of a set, for a command line. */
static struct errmsg list_ids(const struct node_set *set, const char *separator)
{
    struct errmsg list = { "" };

    for (size_t i = 0; i < set->n && i < NODE_SET_IDS_MAX; i++) {
        const struct errmsg before = list;

        errmsg_set(&list, "%s%s%" PRIu32, before.text, i > 0 ? separator : "",
                   set->ids[i]);
    }
    return list;
}

/* The nodes in a state of node_state(), on `host` or, if that is NULL, on any
 * host. */
static struct node_set find_nodes(const struct sample *sample,
                                  const char *state,
                                  const char *host)
{
    struct node_set set = { 0 };

    for (size_t i = 0; i < sample->status.map->n_nodes; i++) {
        const struct node_sample *node = &sample->nodes[i];

        if (strcmp(node->state, state) == 0 &&
            (host == NULL || strcmp(node->host, host) == 0)) {
            node_set_add(&set, sample->status.nodes[i].id);
        }
    }
    return set;
}

/* -------------------------------------------------------------------- nodes */

static void add_server_log(struct advice *advice)
{
    add_command(advice, "find the cause, if the server runs as a service",
                "journalctl -n 50 -u gabion-server");
}

static void advise_unreachable(struct advice *advice, const char *reason)
{
    struct arena arena = { 0 };
    bool has_server =
        local_server_find((struct local_server_query){ .is_running = true },
                          &arena) != NULL;

    arena_close(&arena);
    add_problem(advice, SEVERITY_CRITICAL, "no node replies to the dashboard");
    set_action(advice,
               "check that the nodes are running, and that this machine can "
               "reach them. The last error was: %s.",
               reason);
    if (has_server) {
        add_server_log(advice);
    } else {
        add_command(advice, "on each host", "systemctl status '" UNIT "*'");
    }
}

/* Whether the blocks of a failed node can be rebuilt on the remaining ones. */
static bool can_rebuild(const struct sample *sample)
{
    const struct cluster_map *map = sample->status.map;

    return find_nodes(sample, "up", NULL).n >= map->policy.k + map->policy.m;
}

/* What the cluster will do about a node that stays down. */
static struct errmsg describe_outlook(const struct sample *sample,
                                      const struct node_sample *node)
{
    int64_t dead_after_s = sample->status.map->dead_after_s;
    int64_t left_s = node->since_s + dead_after_s - sample->time_s;
    struct errmsg text;

    if (sample->status.shards[0].leader == NULL) {
        errmsg_set(&text,
                   "Nothing is rebuilt until the metadata has a quorum.");
    } else if (!can_rebuild(sample)) {
        errmsg_set(&text,
                   "Too few nodes remain to rebuild the data elsewhere.");
    } else if (dead_after_s == 0) {
        errmsg_set(&text, "Automatic rebuilding is off: dead_after is 0.");
    } else {
        int64_t minutes =
            to_minutes(node->since_s != 0 ? left_s : dead_after_s);

        errmsg_set(&text,
                   "Otherwise the cluster starts to rebuild the data on other "
                   "nodes within %" PRId64 " minute%s.",
                   minutes, plural((uint64_t)minutes));
    }
    return text;
}

static bool is_host_up(const struct sample *sample, const char *host)
{
    for (size_t i = 0; i < sample->status.map->n_nodes; i++) {
        if (sample->status.nodes[i].up &&
            strcmp(sample->nodes[i].host, host) == 0) {
            return true;
        }
    }
    return false;
}

/* `down` are all nodes that are down on the host of `first`. */
static void advise_host(struct advice *advice,
                        const struct node_sample *first,
                        const struct node_set *down)
{
    const struct sample *sample = advice->sample;
    enum severity severity = sample->status.health == HEALTH_AT_RISK
                                 ? SEVERITY_CRITICAL
                                 : SEVERITY_WARNING;
    bool is_up = is_host_up(sample, first->host);

    if (is_up) {
        add_problem(advice, severity, "%s on %s %s down",
                    node_set_text(down).text, first->host,
                    node_set_choose(down, "is", "are"));
        set_action(advice, "log in to %s and bring %s back. %s", first->host,
                   node_set_choose(down, "the node", "the nodes"),
                   describe_outlook(sample, first).text);
    } else {
        add_problem(advice, severity, "host %s is down, with %s", first->host,
                    node_set_text(down).text);
        set_action(advice, "check the power and the network of %s. %s",
                   first->host, describe_outlook(sample, first).text);
    }
    add_command(advice, "find the cause",
                "journalctl -n 50 -u " UNIT "%" PRIu32, down->ids[0]);
    add_command(advice, node_set_choose(down, "start it", "start them"),
                "systemctl start " UNIT "%s%s%s",
                node_set_choose(down, "", "{"), list_ids(down, ",").text,
                node_set_choose(down, "", "}"));
    if ((is_up || down->n == 1) &&
        status_disks_count_stopped_shards(&sample->status) == 0) {
        add_command(advice, "if it has a new, empty disk",
                    "gabion disk replace %" PRIu32, down->ids[0]);
    }
}

static void advise_disk(struct advice *advice,
                        size_t index,
                        const struct served_disk *disk)
{
    const struct sample *sample = advice->sample;
    const struct cluster_status *status = &sample->status;
    const struct disk_remedies remedies = status_disks_find_remedies(status);

    add_problem(advice,
                status->health == HEALTH_AT_RISK ? SEVERITY_CRITICAL
                                                 : SEVERITY_WARNING,
                "the disk %s%sof node %" PRIu32 " is down", disk->path.text,
                disk->path.text[0] != '\0' ? " " : "", status->nodes[index].id);
    set_action(advice, "%s. %s",
               disk->reason.text[0] != '\0' ? disk->reason.text
                                            : "mount the disk again",
               describe_outlook(sample, &sample->nodes[index]).text);
    add_server_log(advice);
    if (remedies.can_replace) {
        add_command(advice, "after mounting an empty disk in its place",
                    "gabion disk replace %s%s", disk->name.text,
                    remedies.replace_option);
    }
    if (remedies.can_detach) {
        add_command(advice, "to continue on one disk until then",
                    "gabion disk detach %s", disk->name.text);
    }
}

/* One item for each host that has nodes down, or each disk of a server. */
static void advise_down(struct advice *advice)
{
    const struct sample *sample = advice->sample;
    const struct cluster_map *map = sample->status.map;
    size_t n_left = status_nodes_are_many(map) ? DOWN_ITEMS_MAX : SIZE_MAX;
    size_t n_others = find_nodes(sample, "down", NULL).n;

    for (size_t i = 0; i < map->n_nodes && n_left > 0; i++) {
        const struct node_sample *node = &sample->nodes[i];

        if (strcmp(node->state, "down") == 0) {
            struct node_set down = find_nodes(sample, "down", node->host);
            struct served_disk disk = status_disks_find(map, map->nodes[i].id);

            if (disk.is_served) {
                advise_disk(advice, i, &disk);
                n_others -= MIN(n_others, 1);
                n_left--;
            } else if (down.ids[0] == map->nodes[i].id) {
                advise_host(advice, node, &down);
                n_others -= MIN(n_others, down.n);
                n_left--;
            }
        }
    }
    if (n_others > 0) {
        add_problem(advice, SEVERITY_WARNING, "%zu more node%s down", n_others,
                    n_others == 1 ? " is" : "s are");
        add_command(advice, "list them", "gabion status --verbose");
    }
}

static void advise_dead(struct advice *advice)
{
    const struct sample *sample = advice->sample;
    const struct repair_status *repair = &sample->status.repair;
    struct node_set dead = find_nodes(sample, "dead", NULL);
    bool is_rebuilt = sample->status.redundancy == HEALTH_GOOD;

    if (dead.n == 0) {
        return;
    }
    add_problem(advice, is_rebuilt ? SEVERITY_INFO : SEVERITY_WARNING,
                "%s %s dead", node_set_text(&dead).text,
                node_set_choose(&dead, "is", "are"));
    if (repair->n_nodes_needed > 0) {
        set_action(advice,
                   "the data cannot be rebuilt until the cluster has %d more "
                   "node%s. Bring %s back, replace the disk, or add a disk.",
                   repair->n_nodes_needed,
                   plural((uint64_t)repair->n_nodes_needed),
                   node_set_choose(&dead, "the node", "the nodes"));
    } else {
        set_action(advice,
                   "%s on other nodes. To regain the capacity, bring %s back "
                   "or replace the disk.",
                   is_rebuilt ? "the data has been rebuilt"
                              : "the cluster rebuilds the data",
                   node_set_choose(&dead, "the node", "the nodes"));
    }
    add_command(advice, "on its host, after mounting a new disk",
                "gabion disk replace %s",
                status_disks_find(sample->status.map, dead.ids[0]).name.text);
    if (is_rebuilt) {
        add_command(advice, "or retire it", "gabion node remove %" PRIu32,
                    dead.ids[0]);
    }
}

static void advise_maintenance(struct advice *advice)
{
    const struct sample *sample = advice->sample;
    struct node_set set = find_nodes(sample, "maintenance", NULL);
    const struct cluster_node *first;
    int64_t minutes;

    if (set.n == 0) {
        return;
    }
    first = cluster_map_node(sample->status.map, set.ids[0]);
    minutes = to_minutes((int64_t)(first->maintenance_until_ms / 1000) -
                         sample->time_s);
    add_problem(advice, SEVERITY_INFO, "%s %s down for maintenance",
                node_set_text(&set).text, node_set_choose(&set, "is", "are"));
    set_action(advice,
               "rebuilding is held off for %" PRId64
               " more minute%s. Stop no other node meanwhile.",
               minutes, plural((uint64_t)minutes));
    add_command(advice, "if it takes longer",
                "gabion node maintenance %s --for 1h",
                list_ids(&set, " ").text);
}

/* Nodes that are halfway through being added or removed. */
static void advise_unfinished(struct advice *advice)
{
    struct node_set set = find_nodes(advice->sample, "new", NULL);

    if (set.n > 0) {
        add_problem(advice, SEVERITY_INFO, "%s %s never started",
                    node_set_text(&set).text,
                    node_set_choose(&set, "has", "have"));
        set_action(advice,
                   "join the host to the cluster, and start its nodes.");
        add_command(advice, "how to join", "gabion node --help");
    }
    set = find_nodes(advice->sample, "empty", NULL);
    if (set.n > 0) {
        add_problem(advice, SEVERITY_INFO, "%s %s drained",
                    node_set_text(&set).text,
                    node_set_choose(&set, "is", "are"));
        set_action(advice, "a drained node can be removed.");
        add_command(advice, "", "gabion node remove %" PRIu32, set.ids[0]);
    }
}

/* -------------------------------------------------------- metadata and data */

static void advise_shards(struct advice *advice)
{
    const struct cluster_status *status = &advice->sample->status;
    size_t n_without_quorum = 0;
    size_t n_electing = 0;

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];
        bool has_quorum = shard->n_up > shard->n_replicas / 2;

        n_without_quorum += shard->leader == NULL && !has_quorum;
        n_electing += shard->leader == NULL && has_quorum;
    }
    if (n_without_quorum > 0) {
        add_problem(advice, SEVERITY_CRITICAL,
                    "no quorum in %zu of %zu metadata shards: their files are "
                    "unavailable",
                    n_without_quorum, status->n_shards);
        set_action(advice, "bring the nodes back. Nothing is lost if they "
                           "return with their disks.");
        if (!status_disks_is_pair(status->map) ||
            !status_disks_find(status->map, status->nodes[0].id).is_served) {
            add_command(advice, "only if their disks are destroyed",
                        "gabion recover --help");
        }
    }
    if (n_electing > 0) {
        add_problem(advice, SEVERITY_CRITICAL,
                    "no leader in %zu of %zu metadata shards", n_electing,
                    status->n_shards);
        set_action(advice, "an election takes a few seconds. If it takes "
                           "longer, check the network between the nodes.");
    }
}

/* Replicas that are missing although their node is up. */
static void advise_replicas(struct advice *advice)
{
    const struct cluster_status *status = &advice->sample->status;
    const struct replica_status *first = NULL;
    size_t n = 0;

    for (size_t i = 0; i < status->n_shards; i++) {
        for (size_t j = 0; j < status->shards[i].n_replicas; j++) {
            const struct replica_status *replica =
                &status->shards[i].replicas[j];
            const struct cluster_node *node =
                cluster_map_node(status->map, replica->node);

            if (!replica->up && node != NULL &&
                status->nodes[node - status->map->nodes].up) {
                first = first != NULL ? first : replica;
                n++;
            }
        }
    }
    if (first != NULL) {
        add_problem(advice, SEVERITY_INFO,
                    "%zu metadata replica%s not in service", n,
                    n == 1 ? " is" : "s are");
        set_action(advice,
                   "node %" PRIu32 " reports: %s. Replicas recover "
                   "automatically. If this lasts, read the node's log.",
                   first->node, first->failure.text);
        add_command(advice, "list them", "gabion status");
    }
}

static void advise_writes(struct advice *advice)
{
    const struct sample *sample = advice->sample;
    uint32_t n_needed = write_needs_nodes(sample->status.map, 0);

    if (sample->n_up < n_needed) {
        add_problem(advice, SEVERITY_CRITICAL, "file data cannot be written");
        set_action(advice,
                   "the default policy needs %" PRIu32 " nodes for a write, "
                   "and %zu %s up. Writes continue when enough nodes are back.",
                   n_needed, sample->n_up, sample->n_up == 1 ? "is" : "are");
    }
}

static void advise_lost(struct advice *advice)
{
    uint64_t n = advice->sample->status.repair.n_lost;

    if (n > 0) {
        add_problem(advice, SEVERITY_CRITICAL,
                    "%" PRIu64 " object%s lost too many blocks to be read", n,
                    n == 1 ? " has" : "s have");
        set_action(advice, "bring back any node that still has its disk. "
                           "Otherwise restore the affected files from a copy.");
        add_command(advice, "list the files", "gabion fsck");
    }
}

static void advise_repair(struct advice *advice)
{
    static const char *const outlooks[] = {
        [OBSTACLE_NONE] = "the cluster is rebuilding the missing blocks.",
        [OBSTACLE_TOO_FEW_NODES] = "the repair waits for the missing nodes.",
        [OBSTACLE_NODES_DOWN] = "the repair waits for the missing nodes.",
        [OBSTACLE_SPACE] = "the repair waits for free space.",
    };
    const struct sample *sample = advice->sample;
    const struct repair_status *repair = &sample->status.repair;
    uint64_t n = sample->repair.n_objects;

    if (n > 0 && !sample_is_rebalancing(sample)) {
        enum repair_obstacle obstacle = status_find_obstacle(repair);

        add_problem(advice,
                    repair->n_endangered > repair->n_lost ? SEVERITY_CRITICAL
                                                          : SEVERITY_WARNING,
                    "%" PRIu64 " object%s reduced redundancy", n,
                    n == 1 ? " has" : "s have");
        set_action(advice, "%s Stop no other node until the repair has ended.",
                   outlooks[obstacle]);
        add_command(advice, "wait for the end", "gabion repair");
        if (obstacle == OBSTACLE_NONE &&
            sample->status.map->repair_bytes_per_s != 0) {
            add_command(advice, "to finish sooner, lift the bandwidth limit",
                        "gabion config set repair_limit 0");
        }
    } else if (repair->n_unverified > 0 ||
               (repair->n_unchecked_shards > 0 &&
                sample->status.shards[0].leader != NULL)) {
        add_problem(advice, SEVERITY_INFO,
                    "the cluster is checking where its blocks are");
        set_action(advice, "this follows each start or change of a node, and "
                           "can follow a report of damage. Stop no other node "
                           "until it has ended.");
    }
}

static void advise_redundancy(struct advice *advice)
{
    const struct cluster_status *status = &advice->sample->status;

    if (status->repair.margin_max == 0) {
        add_problem(advice, SEVERITY_WARNING, "some data has no redundancy");
        set_action(advice, "a policy in use stores one copy and no parity, so "
                           "one failed disk loses files.");
        add_command(advice, "how to choose another", "gabion policy --help");
    }
}

/* -------------------------------------------------------------------- disks */

static void add_space_remedy(struct advice *advice)
{
    set_action(advice, "delete files, or add disks.");
    add_command(advice, "on a host, after mounting a new disk on DIR",
                "gabion disk add DIR");
}

/* A status_warning_cb. */
static void add_space_warning(const char *warning, void *advice)
{
    add_problem(advice, SEVERITY_WARNING, "%s", warning);
    add_space_remedy(advice);
}

static void advise_space(struct advice *advice, const struct history *history)
{
    const struct sample *sample = advice->sample;
    const struct space_status space = status_space_get(&sample->status);
    double per_day;

    status_space_warn(&space, add_space_warning, advice);
    if (space.health == HEALTH_AT_RISK) {
        add_problem(advice, SEVERITY_CRITICAL, "%s",
                    status_space_verdict(&space));
        add_space_remedy(advice);
    } else if (sample->total > 0 && history_get_growth(history, &per_day) &&
               per_day * FULL_DAYS_MIN > (double)sample->available) {
        uint64_t days = (uint64_t)((double)sample->available / per_day) + 1;

        add_problem(advice, SEVERITY_WARNING,
                    "at the current rate, the cluster is full within %" PRIu64
                    " day%s",
                    days, plural(days));
        add_space_remedy(advice);
    }
}

static void advise_damage(struct advice *advice)
{
    const struct sample *sample = advice->sample;
    struct node_set damaged = { 0 };
    uint64_t n_blocks = 0;

    for (size_t i = 0; i < sample->status.map->n_nodes; i++) {
        if (sample->status.nodes[i].up && sample->nodes[i].n_damaged > 0) {
            node_set_add(&damaged, sample->status.nodes[i].id);
            n_blocks += sample->nodes[i].n_damaged;
        }
    }
    if (damaged.n > 0) {
        add_problem(advice, SEVERITY_WARNING,
                    "the scrub has found %" PRIu64 " damaged block%s on %s",
                    n_blocks, plural(n_blocks), node_set_text(&damaged).text);
        set_action(advice, "damaged blocks are rebuilt automatically. Check "
                           "the disk, and replace it if the damage recurs.");
        add_command(advice, "check all blocks again", "gabion scrub --now");
    }
}

/* A status_warning_cb. These warnings include their remedy. */
static void add_warning(const char *warning, void *advice)
{
    add_problem(advice, SEVERITY_WARNING, "%s", warning);
}

/* ---------------------------------------------------------------- interface */

static struct advice begin(const struct sample *sample)
{
    return (struct advice){
        .sample = sample, .items = { json_array(), json_array(), json_array() }
    };
}

/* Join the arrays of all severities, and release the rest. */
static json_t *finish(struct advice *advice)
{
    json_t *list = advice->has_failed ? NULL : json_array();

    for (size_t i = 0; i <= SEVERITY_INFO; i++) {
        if (json_array_extend(list, advice->items[i]) != 0) {
            json_decref(list);
            list = NULL;
        }
        json_decref(advice->items[i]);
    }
    return list;
}

json_t *advice_list_unreachable(const char *reason)
{
    struct advice advice = begin(NULL);

    advise_unreachable(&advice, reason);
    return finish(&advice);
}

json_t *advice_list(const struct sample *sample, const struct history *history)
{
    struct advice advice;

    if (sample->n_up == 0) {
        return advice_list_unreachable(sample->status.nodes[0].failure.text);
    }
    advice = begin(sample);
    advise_down(&advice);
    advise_dead(&advice);
    advise_shards(&advice);
    advise_writes(&advice);
    advise_lost(&advice);
    advise_repair(&advice);
    advise_space(&advice, history);
    advise_damage(&advice);
    advise_redundancy(&advice);
    status_find_warnings(&sample->status,
                         status_nodes_are_many(sample->status.map), add_warning,
                         &advice);
    advise_maintenance(&advice);
    advise_unfinished(&advice);
    advise_replicas(&advice);
    return finish(&advice);
}
