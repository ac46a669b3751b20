#include "storaged/membership/announce.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/routes.h"
#include "cluster/map/topology.h"
#include "common/feature.h"
#include "common/log.h"

constexpr int CALL_MS = 5000;

static bool is_registered(const struct announce *announce,
                          const struct cluster_map *map)
{
    const struct cluster_node *node = cluster_map_node(map, announce->node);

    return node != nullptr && node->incarnation == announce->incarnation &&
           !node->is_dead && strcmp(node->address, announce->address) == 0;
}

static void log_once(struct announce *announce, int error, const char *detail)
{
    if (error == announce->last_error) {
        return;
    }
    announce->last_error = error;
    log_error("cannot register this node with the cluster%s node=%" PRIu32
              " error=\"%s\"",
              error == ENOTUNIQ ? "" : ", retrying", announce->node, detail);
}

/* Returns the error of the call or of the reply, and logs it. */
static int call_leader(struct announce *announce, const struct cluster_map *map)
{
    struct errmsg why = { "" };
    struct stub_route leader =
        TO_LEADER(announce->rpc, map, .timeout_ms = CALL_MS,
                  .should_abort = announce->should_abort,
                  .context = announce->context, .msg = &why);
    int rc = CALL_ANNOUNCE(leader, nullptr, .node = announce->node,
                           .incarnation = announce->incarnation,
                           .address = stub_text(announce->address),
                           .feature_level = FEATURE_LEVEL_MAX);

    if (rc != 0 && rc != -ECANCELED) {
        log_once(announce, -rc, why.text);
    }
    return rc;
}

/* Query the nodes of `list`, which is `map` or another one. In the latter case,
 * skip those that `map` has. In a large cluster, each attempt continues the
 * search with a few nodes. Returns a map that is newer than `map`, or NULL. */
static struct cluster_map *search_among(const struct announce *announce,
                                        const struct cluster_map *list,
                                        const struct cluster_map *map,
                                        size_t *n_searched)
{
    struct cluster_map *newer = nullptr;
    size_t n = topology_is_large(list) ? TOPOLOGY_FAN_OUT : list->n_nodes;

    while (n-- > 0 && newer == nullptr &&
           !announce->should_abort(announce->context)) {
        const struct cluster_node *node =
            &list->nodes[((size_t)announce->node * TOPOLOGY_FAN_OUT +
                          (*n_searched)++) %
                         list->n_nodes];

        if (node->id != announce->node &&
            (list == map || cluster_map_node(map, node->id) == nullptr) &&
            cluster_client_get_newer(announce->rpc, node, map->id, map->version,
                                     &newer) != 0) {
            newer = nullptr;
        }
    }
    return newer;
}

/* The node's regular polling (map_follow.h) stays with the listed replicas of
 * shard 0 for as long as they reply, even if they have lost their metadata. */
static void search_newer_map(struct announce *announce,
                             const struct cluster_map *map)
{
    struct cluster_map *newer =
        search_among(announce, map, map, &announce->n_searched);

    if (newer == nullptr && announce->conf != map) {
        newer = search_among(announce, announce->conf, map,
                             &announce->n_searched_conf);
    }
    if (newer != nullptr) {
        announce->offer_map(announce->offer_context, newer);
        cluster_map_unref(newer);
    }
}

static void check_address(struct announce *announce,
                          const struct cluster_map *map)
{
    const struct cluster_node *node = cluster_map_node(map, announce->node);
    bool is_displaced =
        node != nullptr && strcmp(node->address, announce->address) != 0;

    if (is_displaced && !announce->is_displaced &&
        announce->displaced != nullptr) {
        announce->displaced(announce->offer_context);
    }
    announce->is_displaced = is_displaced;
}

bool announce_run(struct announce *announce, const struct cluster_map *map)
{
    int rc;

    /* A clone is out of date, and must not step in when the original restarts.
     */
    if (announce->last_error == ENOTUNIQ) {
        return false;
    }
    check_address(announce, map);
    if (is_registered(announce, map)) {
        announce->last_error = 0;
        announce->was_accepted = false;
        return false;
    }
    rc = call_leader(announce, map);
    /* A hint may have led to a leader that this map does not know. */
    if ((rc == -EHOSTUNREACH || announce->was_accepted) &&
        announce->offer_map != nullptr) {
        search_newer_map(announce, map);
    }
    announce->was_accepted = rc == 0;
    if (rc == 0) {
        log_info("announced to the cluster node=%" PRIu32
                 " incarnation=%016" PRIx64 " address=%s",
                 announce->node, announce->incarnation, announce->address);
    }
    return true;
}
