#include "ctl/status/status_links.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cli/output/json.h"
#include "cluster/health/node_set.h"
#include "cluster/map/link_faults.h"
#include "common/rpc/path/path_watch.h"

/* The rest is in the JSON output. */
#define WARNINGS_MAX 16u

/* The faults of one kind that have one end in common. */
struct cause {
    size_t end;
    enum path_fault kind;
    struct node_set nodes; /* among the other ends */
    size_t n_clients;      /* among the other ends */
    size_t client;         /* one of those */
    bool is_source;        /* of lost packets or failed connections */
    bool is_destination;
    uint32_t loss_percent; /* the mean */
    uint32_t relay;        /* of one of the links */
};

/* --------------------------------------------------------------- collecting */

/* Both kinds of lost large packets have the same cause. */
static enum path_fault kind_of(const struct link *link)
{
    return link->fault->kind == PATH_LARGE_IN
               ? PATH_LARGE_OUT
               : (enum path_fault)link->fault->kind;
}

static bool is_down_for_a_node(const struct cluster_status *status, uint32_t id)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const Gabion__NodeStatsReply *reply = status->nodes[i].reply;

        for (size_t j = 0; reply != NULL && j < reply->n_link_fault; j++) {
            const Gabion__LinkFault *fault = reply->link_fault[j];

            if (fault->node == id && fault->relay == 0 &&
                fault->kind != PATH_DAMAGE) {
                return true;
            }
        }
    }
    return false;
}

bool status_links_await_relays(struct cluster_status *status,
                               struct rpc_client *rpc,
                               int64_t until_ms)
{
    bool has_relay = false;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];

        if (!is_down_for_a_node(status, node->id) &&
            path_watch_await_relay(rpc, node->id, until_ms)) {
            has_relay |= !node->up;
        }
    }
    if (status->own_faults != NULL) {
        link_faults_get(rpc, LINK_FAULTS_MAX, status->own_faults);
    }
    return has_relay;
}

/* ------------------------------------------------------------------- causes */

/* The end and the kind with the most faults. Of two ends with equally many,
 * the accused one wins. Errors: -ENOMEM */
static int find_cause(const struct links *links, struct cause *ret_cause)
{
    const struct cluster_status *status = links->status;
    size_t n_ends = status->map->n_nodes + 1 +
                    (status->mounts != NULL ? status->mounts->n_mount : 0);
    size_t *scores = calloc(n_ends * PATH_N_FAULTS, sizeof *scores);
    size_t best = 0;

    if (scores == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < links->n; i++) {
        const struct link *link = &links->list[i];

        scores[link->from * PATH_N_FAULTS + kind_of(link)] += links->n;
        scores[link->to * PATH_N_FAULTS + kind_of(link)] += links->n + 1;
    }
    for (size_t i = 0; i < n_ends * PATH_N_FAULTS; i++) {
        best = scores[i] > scores[best] ? i : best;
    }
    free(scores);
    *ret_cause =
        (struct cause){ .end = best / PATH_N_FAULTS,
                        .kind = (enum path_fault)(best % PATH_N_FAULTS) };
    return 0;
}

static void add_end(const struct cluster_map *map,
                    struct cause *cause,
                    size_t end)
{
    if (end < map->n_nodes) {
        node_set_add(&cause->nodes, map->nodes[end].id);
    } else {
        cause->n_clients++;
        cause->client = end;
    }
}

/* Complete the cause, and remove the links that it explains. */
static void take_links(struct links *links, struct cause *cause)
{
    size_t previous = cause->end;
    uint64_t percents = 0;
    size_t n_left = 0;

    for (size_t i = 0; i < links->n; i++) {
        const struct link link = links->list[i];
        bool is_own = link.from == cause->end;
        bool is_source = is_own != (link.fault->kind == PATH_LARGE_IN);
        size_t other = is_own ? link.to : link.from;

        if (kind_of(&link) != cause->kind ||
            (!is_own && link.to != cause->end)) {
            links->list[n_left++] = link;
            continue;
        }
        if (other != previous) {
            add_end(links->status->map, cause, other);
        }
        previous = other;
        cause->is_source |= is_source;
        cause->is_destination |= !is_source;
        cause->relay = link.fault->relay;
        percents += MIN(link.fault->loss_percent, 100);
    }
    assert(n_left < links->n);
    cause->loss_percent = (uint32_t)(percents / (links->n - n_left));
    links->n = n_left;
}

/* -------------------------------------------------------------------- texts */

static struct errmsg name_end(const struct cluster_status *status, size_t end)
{
    size_t n_nodes = status->map->n_nodes;
    struct errmsg name = { "this machine" };

    if (end < n_nodes) {
        errmsg_set(&name, "node %" PRIu32, status->map->nodes[end].id);
    } else if (end > n_nodes && status->mounts != NULL) {
        const Gabion__MountInfo *mount =
            status->mounts->mount[end - n_nodes - 1];

        errmsg_set(&name, "%s %.60s on %.40s",
                   mount->report->kind == GABION__MOUNT_KIND__MOUNT_S3
                       ? "gateway"
                       : "mount",
                   mount->report->location, mount->host);
    }
    return name;
}

static struct errmsg name_others(const struct cluster_status *status,
                                 const struct cause *cause)
{
    struct errmsg clients = { "" };
    struct errmsg names;

    if (cause->n_clients == 1) {
        clients = name_end(status, cause->client);
    } else if (cause->n_clients > 1) {
        errmsg_set(&clients, "%zu clients", cause->n_clients);
    }
    if (cause->nodes.n == 0) {
        return clients;
    }
    errmsg_set(&names, "%s%s%s", node_set_text(&cause->nodes).text,
               cause->n_clients > 0 ? " and " : "", clients.text);
    return names;
}

static struct errmsg describe(const struct cluster_status *status,
                              const struct cause *cause)
{
    const struct errmsg end = name_end(status, cause->end);
    const struct errmsg others = name_others(status, cause);
    bool is_single = cause->nodes.n + cause->n_clients == 1;
    struct errmsg text;

    if (cause->kind == PATH_LOSS) {
        errmsg_set(&text,
                   "packets between %s and %s are lost, in about %" PRIu32
                   " %% of round trips: check %s%s",
                   end.text, others.text, cause->loss_percent,
                   is_single ? "the cables and switches between them"
                             : "the cable and switch port of ",
                   is_single ? "" : end.text);
    } else if (cause->kind == PATH_DAMAGE) {
        errmsg_set(&text,
                   "messages between %s and %s were damaged in the last hour, "
                   "and were sent again: check %s%s",
                   end.text, others.text,
                   is_single ? "the network cards and switches between them"
                             : "the network card, switch port and memory of ",
                   is_single ? "" : end.text);
    } else if (cause->kind == PATH_LARGE_OUT) {
        errmsg_set(
            &text,
            "large packets %s %s are lost: check the MTU between it and %s",
            cause->is_destination ? "to" : "from", end.text, others.text);
    } else {
        errmsg_set(&text, "%s cannot reach %s%s: check firewalls and routes",
                   cause->is_destination ? others.text : end.text,
                   cause->is_destination ? end.text : others.text,
                   cause->relay != 0 ? ", so calls go through another node"
                                     : "");
    }
    return text;
}

void status_links_warn(const struct cluster_status *status,
                       status_warning_cb *report,
                       void *context)
{
    struct links links = status_links_list(status);
    struct cause cause;

    for (unsigned i = 0;
         i < WARNINGS_MAX && links.n > 0 && find_cause(&links, &cause) == 0;
         i++) {
        take_links(&links, &cause);
        report(describe(status, &cause).text, context);
    }
    if (links.n > 0) {
        report("more network links are faulty: see gabion status --json",
               context);
    }
    free(links.list);
}

static json_t *link_json(const struct cluster_status *status,
                         const struct link *link)
{
    const Gabion__LinkFault *fault = link->fault;
    json_t *object = json_object();

    json_put(&object, "from", json_text(name_end(status, link->from).text));
    if (link->from < status->map->n_nodes) {
        json_put(&object, "from_node",
                 json_uint(status->map->nodes[link->from].id));
    }
    json_put(&object, "to_node", json_uint(fault->node));
    json_put(&object, "fault",
             json_text(path_fault_name((enum path_fault)fault->kind)));
    if (fault->kind == PATH_LOSS) {
        json_put(&object, "loss_percent", json_uint(fault->loss_percent));
    }
    if (fault->relay != 0) {
        json_put(&object, "relay", json_uint(fault->relay));
    }
    return object;
}

void status_links_put(const struct cluster_status *status, json_t **object)
{
    struct links links = status_links_list(status);
    json_t *array = json_array();

    for (size_t i = 0; i < links.n; i++) {
        json_append(&array, link_json(status, &links.list[i]));
    }
    json_put(object, "link_faults", array);
    free(links.list);
}
