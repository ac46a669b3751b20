#include "ctl/status/change_check.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "cli/consent.h"
#include "common/object/policy.h"
#include "common/rpc_address.h"
#include "common/sorted.h"
#include "ctl/status/status_disks.h"

constexpr int STATS_TIMEOUT_MS = 3000;
constexpr int ELECTION_MS = 3000;

/* ------------------------------------------------------------------ outlook */

static bool is_usable(const struct cluster_node *node)
{
    return !node->is_dead && !node->is_draining && node->incarnation != 0;
}

size_t change_check_count_usable(const struct cluster_map *map,
                                 uint32_t without)
{
    size_t n = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        n += is_usable(&map->nodes[i]) && map->nodes[i].id != without;
    }
    return n;
}

bool change_check_is_single(const struct cluster_map *map)
{
    size_t n_started = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        n_started += map->nodes[i].incarnation != 0;
    }
    return n_started == 1 && map->policy.k == 1 && map->policy.m == 0;
}

bool change_check_lacks_data(const struct cluster_status *status)
{
    return status->repair.n_lost > 0 || status->repair.margin < 0;
}

/* The failures that the cluster survives once repair has ended, with `n_nodes`.
 * Either node of a pair has all metadata. */
static int count_full(const struct cluster_status *status, size_t n_nodes)
{
    size_t n_replicas = MIN(status->map->n_replicas, n_nodes);
    int n_metadata = n_replicas == 2 ? 1 : ((int)n_replicas - 1) / 2;

    return MIN(status->repair.margin_max, n_metadata);
}

DEFINE_ORDER(by_host, uint64_t, key, *key);

/* How many blocks the sorted `hosts` of the nodes hold, with `n_each` on each.
 */
static uint32_t count_room(const uint64_t *hosts, size_t n, uint32_t n_each)
{
    uint32_t room = 0;

    for (size_t i = 0; i < n && n_each > 0; i++) {
        room += i < n_each || hosts[i - n_each] != hosts[i];
    }
    return room;
}

/* The failures of hosts that every policy survives on the usable nodes, if its
 * blocks are spread as well as they can be. */
static int count_hosts(const struct cluster_status *status, uint32_t without)
{
    const struct policy_list used = status_list_policies(status);
    const struct cluster_map *map = status->map;
    uint64_t hosts[PLACEMENT_NODES_MAX];
    uint32_t n_losable = EC_M_MAX;
    size_t n = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (is_usable(&map->nodes[i]) && map->nodes[i].id != without) {
            hosts[n++] = rpc_address_host_key(map->nodes[i].address);
        }
    }
    SORT(hosts, n, by_host);
    for (size_t i = 0; i < used.n; i++) {
        uint32_t m = policy_m(used.policies[i]);

        while (n_losable > 0 && count_room(hosts, n, m / n_losable) <
                                    policy_k(used.policies[i]) + m) {
            n_losable--;
        }
    }
    return (int)n_losable;
}

/* What the new disk cannot take must fit on the others, which can hold more
 * only if a stripe leaves some of them out. */
static bool has_room(const struct cluster_status *status,
                     const struct change *change)
{
    const struct cluster_map *map = status->map;
    uint64_t needed = status_node(status, change->node)->used;
    uint64_t room = change->new_size;
    bool has_spares =
        change_check_count_usable(map, change->node) >= map->n_assigned;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (map->nodes[i].id == change->node || !is_usable(&map->nodes[i])) {
            continue;
        }
        if (has_spares) {
            room += status->nodes[i].available;
        } else {
            needed = MAX(needed, status->nodes[i].used);
        }
    }
    return change->new_size == 0 || room >= needed;
}

struct change_outlook change_check_foresee(const struct cluster_status *status,
                                           const struct change *change)
{
    const struct cluster_map *map = status->map;
    const struct node_status *node = status_node(status, change->node);
    bool is_mirrored = status_disks_is_mirrored(status);
    size_t n_others = change_check_count_usable(map, change->node);
    struct change_outlook outlook = {
        .n_now = is_mirrored ? 1 : MAX(status->n_losable, 0),
        .n_after = count_full(status, n_others + 1),
        .n_hosts_before = count_hosts(status, 0),
        .fits = true
    };

    outlook.n_during = outlook.n_now;
    outlook.n_hosts_after = outlook.n_hosts_before;
    switch (change->kind) {
    case CHANGE_MIRROR:
        assert(change_check_is_single(map));
        outlook.n_after = 1;
        break;
    case CHANGE_DRAIN:
        outlook.n_after = count_full(status, n_others);
        outlook.n_hosts_after = count_hosts(status, change->node);
        break;
    case CHANGE_REBUILD:
        outlook.fits = has_room(status, change);
        if (node->up && !node->is_new) {
            outlook.loses_data =
                outlook.n_now == 0 ||
                (!is_mirrored && status->redundancy == HEALTH_AT_RISK);
            outlook.n_during = MAX(outlook.n_now - 1, 0);
        } else {
            outlook.loses_data = change_check_lacks_data(status);
        }
        break;
    case CHANGE_DETACH:
        /* The server refuses to detach a disk that works. */
        outlook.n_now = outlook.n_during = outlook.n_after = 0;
        break;
    default:
        break;
    }
    return outlook;
}

/* ----------------------------------------------------------------- decision */

int change_check_collect(struct rpc_client *rpc,
                         struct cluster_map *map,
                         struct cluster_status *ret_status,
                         struct errmsg *msg)
{
    int rc = status_collect_stable(rpc, map, STATS_TIMEOUT_MS, ELECTION_MS,
                                   ret_status);

    if (rc != 0) {
        errmsg_set(msg, "cannot get the cluster's status: %s", err_text(rc));
    }
    return rc;
}

static struct errmsg name_failures(int n, const char *kind)
{
    struct errmsg text = { "" };

    if (n == 0) {
        errmsg_set(&text, "no %s", kind);
    } else {
        errmsg_set(&text, "%d %s%s", n, kind, n == 1 ? "" : "s");
    }
    return text;
}

/* Describe how the change lowers the tolerance, if it does. */
static bool is_riskier(const struct cluster_status *status,
                       const struct change *change,
                       const struct change_outlook *outlook,
                       struct errmsg *ret_text)
{
    int n_full = count_full(status, change_check_count_usable(status->map, 0));

    if (outlook->n_during < outlook->n_now) {
        errmsg_set(ret_text,
                   "until the data of node %" PRIu32
                   " has been rebuilt, %s may fail instead of %d",
                   change->node, name_failures(outlook->n_during, "disk").text,
                   outlook->n_now);
    } else if (change->kind == CHANGE_DRAIN && outlook->n_after < n_full) {
        errmsg_set(
            ret_text, "without node %" PRIu32 ", %s may fail instead of %d",
            change->node, name_failures(outlook->n_after, "disk").text, n_full);
    } else if (outlook->n_hosts_after < outlook->n_hosts_before) {
        errmsg_set(
            ret_text, "without node %" PRIu32 ", %s may fail instead of %d",
            change->node, name_failures(outlook->n_hosts_after, "host").text,
            outlook->n_hosts_before);
    } else if (change->kind == CHANGE_ADD && status->map->policy.m == 0) {
        errmsg_set(ret_text, "the default policy has no redundancy, so the "
                             "loss of any one disk will "
                             "lose files: see 'gabion config set policy'");
    } else {
        return false;
    }
    return true;
}

static int refuse(const struct cluster_status *status,
                  const struct change *change,
                  const struct change_outlook *outlook,
                  struct errmsg *msg)
{
    if (outlook->loses_data && status_node(status, change->node)->up) {
        errmsg_set(msg,
                   "node %" PRIu32
                   " is up, and the cluster cannot lose a disk now: wait for "
                   "'gabion repair', or add the new disk and drain this one",
                   change->node);
        return -EBUSY;
    }
    if (outlook->loses_data) {
        errmsg_set(
            msg,
            "some data is only on disks that are down, and may be on that of "
            "node %" PRIu32
            ": bring them back or, if this one is permanently lost, add --yes",
            change->node);
        return -ENODATA;
    }
    if (!outlook->fits) {
        errmsg_set(msg,
                   "the new disk is too small for the data of node %" PRIu32
                   ": use a larger one, delete files first, or add --yes",
                   change->node);
        return -ENOSPC;
    }
    return 0;
}

int change_check_run(const struct cluster_status *status,
                     const struct change *change,
                     bool is_forced,
                     FILE *file,
                     struct errmsg *msg)
{
    const struct change_outlook outlook = change_check_foresee(status, change);
    struct errmsg risk = { "" };
    int rc = refuse(status, change, &outlook, msg);

    if (rc != 0 && (!is_forced || rc == -EBUSY)) {
        return rc;
    }
    if (file != nullptr) {
        (void)fprintf(file,
                      "During the change %s may fail without data loss, and "
                      "after it %s. %s\n",
                      name_failures(outlook.n_during, "disk").text,
                      name_failures(outlook.n_after, "disk").text,
                      outlook.fits ? "The data fits."
                                   : "The data does not fit.");
        (void)fflush(file);
    }
    return is_riskier(status, change, &outlook, &risk)
               ? consent_ask(risk.text, is_forced, msg)
               : 0;
}
