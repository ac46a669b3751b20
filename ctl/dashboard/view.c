#include "ctl/dashboard/view.h"

#include <inttypes.h>
#include <sys/param.h>

#include "cluster/health/class_status.h"
#include "cluster/health/host_tolerance.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "ctl/dashboard/advice.h"
#include "ctl/status/activity.h"
#include "ctl/status/node_list.h"
#include "ctl/status/status_nodes.h"

#define UNREACHABLE "unreachable"

static void put_rates(json_t **object,
                      const struct sample *before,
                      const struct sample *now,
                      size_t i)
{
    struct activity activity =
        activity_of_node(&before->status, &now->status, i);
    double seconds = (double)MAX(now->mono_ms - before->mono_ms, 1) / 1000;

    json_put(object, "written_per_s",
             json_real((double)activity.put_bytes / seconds));
    json_put(object, "read_per_s",
             json_real((double)activity.get_bytes / seconds));
}

static json_t *node_json(const struct sample *before,
                         const struct sample *now,
                         size_t i)
{
    const struct cluster_node *place = &now->status.map->nodes[i];
    const struct node_status *status = &now->status.nodes[i];
    const struct node_sample *node = &now->nodes[i];
    json_t *object = json_object();

    json_put(&object, "id", json_uint(place->id));
    json_put(&object, "address", json_text(place->address));
    node_list_put_place(place, "zone", &object);
    json_put(&object, "class", json_text(class_status_name(place->disk_class)));
    json_put(&object, "path", json_text(node->path));
    json_put(&object, "state", json_text(node->state));
    json_put(&object, "since", json_integer(node->since_s));
    json_put(&object, "up", json_boolean(status->up));
    json_put(&object, "problem",
             json_boolean(status_nodes_has_problem(&now->status, i)));
    json_put(&object, "scrubbed",
             node->has_scrub ? json_uint(node->scrubbed_s) : json_null());
    if (!status->up) {
        json_put(&object, "error", json_text(status->failure.text));
        return object;
    }
    json_put(&object, "total", json_uint(status->total));
    json_put(&object, "available", json_uint(status->available));
    json_put(&object, "used", json_uint(status->used));
    if (before != nullptr) {
        put_rates(&object, before, now, i);
    }
    return object;
}

static json_t *nodes_json(const struct sample *before, const struct sample *now)
{
    json_t *nodes = json_array();

    for (size_t i = 0; i < now->status.map->n_nodes; i++) {
        json_append(&nodes, node_json(before, now, i));
    }
    return nodes;
}

static json_t *shards_json(const struct cluster_status *status)
{
    json_t *shards = json_array();

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        json_append(&shards,
                    json_pack("{s:s, s:I, s:I, s:I}", "health",
                              status_health_name(shard->health), "leader",
                              (json_int_t)(shard->leader != nullptr
                                               ? shard->leader->node
                                               : 0),
                              "up", (json_int_t)shard->n_up, "replicas",
                              (json_int_t)shard->n_replicas));
    }
    return shards;
}

static json_t *repair_json(const struct sample *sample)
{
    const struct repair_status *repair = &sample->status.repair;
    json_t *object = json_object();

    json_put(&object, "objects", json_uint(sample->repair.n_objects));
    json_put(&object, "done", json_real(sample->repair.done));
    json_put(&object, "rebalancing",
             json_boolean(sample_is_rebalancing(sample)));
    json_put(&object, "bytes_per_s", json_uint(repair->bytes_per_s));
    json_put(&object, "left_s", json_uint(sample->repair.left_s));
    json_put(&object, "nodes_needed", json_integer(repair->n_nodes_needed));
    json_put(&object, "waiting_for",
             json_text(status_describe_obstacle(repair).text));
    json_put(&object, "narrow_bytes", json_uint(repair->narrow_size));
    json_put(&object, "absent", json_integer(repair->n_absent));
    json_put(&object, "unchecked_shards",
             json_uint(repair->n_unchecked_shards));
    return object;
}

static json_t *scrub_json(const struct sample *sample)
{
    json_t *object = json_object();

    json_put(&object, "nodes", json_uint(sample->scrub.n_nodes));
    json_put(&object, "total", json_uint(sample->scrub.total));
    json_put(&object, "done", json_uint(sample->scrub.done));
    json_put(&object, "left_s", json_uint(sample->scrub.left_s));
    json_put(&object, "period_s",
             json_uint(sample->status.map->scrub_period_s));
    return object;
}

/* The members that every view has. Takes over the reference to `advice`. */
static json_t *begin_view(const char *health,
                          const char *reasons,
                          json_t *advice,
                          const struct history *history)
{
    json_t *view = json_object();

    json_put(&view, "time", json_integer(clock_real_ns() / 1000000000));
    json_put(&view, "health", json_text(health));
    json_put(&view, "reasons", json_text(reasons));
    json_put(&view, "advice", advice);
    json_put(&view, "activity", json_incref(history->activity));
    json_put(&view, "capacity", json_incref(history->capacity));
    json_put(&view, "events", json_incref(history->events));
    return view;
}

json_t *view_cluster(const struct sample *before,
                     const struct sample *now,
                     const struct history *history)
{
    const struct cluster_status *status = &now->status;
    struct host_tolerance tolerance = host_tolerance_get(status);
    char policy[POLICY_TEXT_SIZE];
    struct errmsg reasons = { "no node replies" };
    json_t *view;
    double per_day;

    if (now->n_up > 0) {
        status_describe_health(status, &reasons);
    }
    policy_print(status->map->policy.k, status->map->policy.m, policy);
    view = begin_view(now->n_up > 0 ? status_health_name(status->health)
                                    : UNREACHABLE,
                      reasons.text, advice_list(now, history), history);
    json_put(&view, "cluster", json_sprintf("%016" PRIx64, status->map->id));
    json_put(&view, "policy", json_text(policy));
    json_put(&view, "losable_nodes", json_integer(status->n_losable));
    json_put(&view, "losable_hosts", json_integer(tolerance.n_losable));
    json_put(&view, "losable_zones", json_integer(tolerance.n_losable_zones));
    json_put(&view, "nodes", nodes_json(before, now));
    json_put(&view, "many_nodes",
             json_boolean(status_nodes_are_many(status->map)));
    json_put(&view, "shards", shards_json(status));
    json_put(&view, "repair", repair_json(now));
    json_put(&view, "scrub", scrub_json(now));
    if (history_get_growth(history, &per_day)) {
        json_put(&view, "growth_per_day", json_real(per_day));
    }
    readings_put(now, &view);
    return view;
}

json_t *view_unreachable(const char *reason, const struct history *history)
{
    return begin_view(UNREACHABLE, "no node replies",
                      advice_list_unreachable(reason), history);
}
