#include "ctl/dashboard/events.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "cluster/health/node_set.h"
#include "common/object/policy.h"

/* Two samples and the place for their events. All are borrowed. */
struct comparison {
    struct history *history;
    const struct sample *before;
    const struct sample *now;
};

PRINTF_LIKE(3, 4)
static void record(const struct comparison *comparison,
                   enum severity severity,
                   const char *format,
                   ...)
{
    struct errmsg event;
    va_list args;

    va_start(args, format);
    (void)vsnprintf(event.text, sizeof event.text, format, args);
    va_end(args);
    history_add_event(comparison->history, comparison->now->time_s, severity,
                      event.text);
}

/* -------------------------------------------------------------------- nodes */

enum node_event {
    NODE_ADDED,
    NODE_REMOVED,
    NODE_DOWN,
    NODE_DEAD,
    NODE_MAINTENANCE,
    NODE_DRAINING,
    NODE_EMPTY,
    NODE_UP,
    NODE_RESTARTED,
    NODE_WIPED,
    NODE_DAMAGED,
    N_NODE_EVENTS
};

static const struct {
    const char *state; /* that a node enters, or NULL */
    enum severity severity;
    const char *text; /* follows the nodes */
} node_events[N_NODE_EVENTS] = {
    [NODE_ADDED] = { nullptr, SEVERITY_INFO, "joined the cluster map" },
    [NODE_REMOVED] = { nullptr, SEVERITY_INFO, "left the cluster map" },
    [NODE_DOWN] = { "down", SEVERITY_WARNING, "went down" },
    [NODE_DEAD] = { "dead", SEVERITY_WARNING, "declared dead" },
    [NODE_MAINTENANCE] = { "maintenance", SEVERITY_INFO,
                           "went down for maintenance" },
    [NODE_DRAINING] = { "draining", SEVERITY_INFO, "began to drain" },
    [NODE_EMPTY] = { "empty", SEVERITY_GOOD, "finished draining" },
    [NODE_UP] = { "up", SEVERITY_GOOD, "came up" },
    [NODE_RESTARTED] = { nullptr, SEVERITY_INFO, "restarted" },
    [NODE_WIPED] = { nullptr, SEVERITY_WARNING, "started with an empty disk" },
    [NODE_DAMAGED] = { nullptr, SEVERITY_WARNING, "found damaged blocks" },
};

/* Add the node at index `i` of the newer map to the sets of its events. */
static void compare_node(const struct comparison *comparison,
                         size_t i,
                         struct node_set *sets)
{
    const struct sample *before = comparison->before;
    const struct node_status *status = &comparison->now->status.nodes[i];
    const struct node_sample *node = &comparison->now->nodes[i];
    const struct node_sample *was = sample_find_node(before, status->id);
    const struct node_status *old_status;
    uint64_t incarnation;

    if (was == nullptr) {
        node_set_add(&sets[NODE_ADDED], status->id);
        return;
    }
    for (size_t event = 0; event < N_NODE_EVENTS; event++) {
        const char *state = node_events[event].state;

        if (state != nullptr && strcmp(node->state, state) == 0 &&
            strcmp(was->state, state) != 0) {
            node_set_add(&sets[event], status->id);
        }
    }
    old_status = &before->status.nodes[was - before->nodes];
    incarnation = before->status.map->nodes[was - before->nodes].incarnation;
    if (incarnation != 0 &&
        incarnation != comparison->now->status.map->nodes[i].incarnation) {
        node_set_add(&sets[NODE_WIPED], status->id);
    }
    if (!old_status->up || !status->up) {
        return;
    }
    if (old_status->instance != status->instance) {
        node_set_add(&sets[NODE_RESTARTED], status->id);
    }
    if (node->n_damaged > was->n_damaged) {
        node_set_add(&sets[NODE_DAMAGED], status->id);
    }
}

/* The nodes of a host often change together, and then make one event. */
static void compare_nodes(const struct comparison *comparison)
{
    const struct cluster_map *old_map = comparison->before->status.map;
    struct node_set sets[N_NODE_EVENTS] = { { 0 } };

    for (size_t i = 0; i < comparison->now->status.map->n_nodes; i++) {
        compare_node(comparison, i, sets);
    }
    for (size_t i = 0; i < old_map->n_nodes; i++) {
        if (sample_find_node(comparison->now, old_map->nodes[i].id) ==
            nullptr) {
            node_set_add(&sets[NODE_REMOVED], old_map->nodes[i].id);
        }
    }
    for (size_t event = 0; event < N_NODE_EVENTS; event++) {
        if (sets[event].n > 0) {
            record(comparison, node_events[event].severity, "%s %s",
                   node_set_text(&sets[event]).text, node_events[event].text);
        }
    }
}

/* ------------------------------------------------------------------- mounts */

/* A member of a mount's JSON object as text; "" if it is not a string. */
static const char *mount_text(const json_t *mount, const char *key)
{
    const char *text = json_string_value(json_object_get(mount, key));

    return text != nullptr ? text : "";
}

static bool has_mount(const json_t *mounts, const json_t *mount)
{
    for (size_t i = 0; i < json_array_size(mounts); i++) {
        if (json_equal(json_object_get(json_array_get(mounts, i), "id"),
                       json_object_get(mount, "id"))) {
            return true;
        }
    }
    return false;
}

/* Record one event for the `mounts` that are not among the `others`. */
static void record_mounts(const struct comparison *comparison,
                          const json_t *mounts,
                          const json_t *others,
                          const char *verb)
{
    const json_t *last = nullptr;
    size_t n = 0;

    for (size_t i = 0; i < json_array_size(mounts); i++) {
        if (!has_mount(others, json_array_get(mounts, i))) {
            last = json_array_get(mounts, i);
            n++;
        }
    }
    if (n > 1) {
        record(comparison, SEVERITY_INFO, "%zu clients %s", n, verb);
    } else if (n == 1) {
        record(comparison, SEVERITY_INFO, "%s on %s %s",
               strcmp(mount_text(last, "kind"), "s3") == 0 ? "an S3 gateway"
                                                           : "a mount",
               mount_text(last, "host"), verb);
    }
}

static void compare_mounts(const struct comparison *comparison)
{
    const json_t *before = comparison->before->readings[READING_MOUNTS].value;
    const json_t *now = comparison->now->readings[READING_MOUNTS].value;

    if (before != nullptr && now != nullptr) {
        record_mounts(comparison, now, before, "connected");
        record_mounts(comparison, before, now, "disconnected");
    }
}

/* -------------------------------------------------------------- the cluster */

static size_t count_leaderless(const struct cluster_status *status)
{
    size_t n = 0;

    for (size_t i = 0; i < status->n_shards; i++) {
        n += status->shards[i].leader == nullptr;
    }
    return n;
}

static void compare_shards(const struct comparison *comparison)
{
    size_t n_before = count_leaderless(&comparison->before->status);
    size_t n_now = count_leaderless(&comparison->now->status);

    if (n_now > n_before) {
        record(comparison, SEVERITY_CRITICAL,
               "no leader in %zu of %zu metadata shards", n_now,
               comparison->now->status.n_shards);
    } else if (n_now == 0 && n_before > 0) {
        record(comparison, SEVERITY_GOOD, "all metadata shards have a leader");
    }
}

static void compare_repair(const struct comparison *comparison)
{
    const struct sample *before = comparison->before;
    const struct sample *now = comparison->now;

    if (before->repair.n_objects_max == 0 && now->repair.n_objects_max > 0) {
        record(comparison, SEVERITY_INFO, "objects were queued for %s",
               sample_is_rebalancing(now) ? "rebalancing" : "repair");
    } else if (before->repair.n_objects_max > 0 &&
               now->repair.n_objects_max == 0) {
        record(comparison, SEVERITY_GOOD,
               "all blocks are on their assigned nodes");
    }
    /* A shard without a leader reports no lost objects. */
    if (now->status.repair.n_lost > before->status.repair.n_lost &&
        count_leaderless(&before->status) == 0) {
        record(comparison, SEVERITY_CRITICAL, "lost objects: %" PRIu64,
               now->status.repair.n_lost);
    }
}

/* One event for all nodes, so that routine work does not displace the rest. */
static void compare_scrub(const struct comparison *comparison)
{
    const struct sample *now = comparison->now;
    bool has_ended = false;

    for (size_t i = 0; i < now->status.map->n_nodes; i++) {
        const struct node_sample *was =
            sample_find_node(comparison->before, now->status.nodes[i].id);

        has_ended |= was != nullptr && was->since_s == now->nodes[i].since_s &&
                     now->nodes[i].scrubbed_s > was->scrubbed_s;
    }
    if (has_ended && now->scrub.n_nodes == 0) {
        record(comparison, SEVERITY_INFO, "a scrub finished");
    }
}

static void compare_policy(const struct comparison *comparison)
{
    const struct objio_policy *before = &comparison->before->status.map->policy;
    const struct objio_policy *now = &comparison->now->status.map->policy;
    char text[POLICY_TEXT_SIZE];

    if (before->k != now->k || before->m != now->m) {
        policy_print(now->k, now->m, text);
        record(comparison, SEVERITY_INFO, "the default policy is now %s", text);
    }
}

static void record_health(const struct comparison *comparison)
{
    static const enum severity severities[] = {
        [HEALTH_GOOD] = SEVERITY_GOOD,
        [HEALTH_UNKNOWN] = SEVERITY_WARNING,
        [HEALTH_DEGRADED] = SEVERITY_WARNING,
        [HEALTH_AT_RISK] = SEVERITY_CRITICAL,
    };
    const struct cluster_status *status = &comparison->now->status;
    struct errmsg reasons;

    status_describe_health(status, &reasons);
    record(comparison, severities[status->health], "the cluster is %s: %s",
           status_health_name(status->health), reasons.text);
}

void events_record(struct history *history,
                   const struct sample *before,
                   const struct sample *now)
{
    const struct comparison comparison = { history, before, now };

    if (before == nullptr) {
        record(&comparison, SEVERITY_INFO, "the dashboard started");
        record_health(&comparison);
        return;
    }
    compare_nodes(&comparison);
    compare_shards(&comparison);
    compare_repair(&comparison);
    compare_scrub(&comparison);
    compare_policy(&comparison);
    compare_mounts(&comparison);
    if (before->status.health != now->status.health) {
        record_health(&comparison);
    }
}
