#include "storaged/membership/admin_change.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_settings.h"
#include "cluster/map/id_list.h"
#include "common/object/policy.h"
#include "storaged/membership/identity_change.h"
#include "storaged/membership/map_edit.h"
#include "storaged/membership/map_place.h"
#include "storaged/membership/slot_change.h"

/* ----------------------------------------------------------------- settings */

/* With 2m+1 replicas, metadata tolerates as many failures as data. */
static uint32_t replicas_for(uint32_t m)
{
    return MIN(2 * m + 1, REPLICAS_MAX);
}

/* The replicas follow the default policy, unless cluster.conf has chosen
 * another number. They become fewer only when a drain needs that, and not below
 * three. */
static void adjust_replicas(Gabion__ClusterMap *map, uint32_t m)
{
    uint32_t before = replicas_for(map->policy->m);

    if (map->min_replicas != 0 || map->replicas <= before) {
        map->min_replicas = replicas_for(MAX(m, 1));
    }
    if (map->replicas >= before) {
        map->replicas = MAX(map->replicas, replicas_for(m));
    }
}

/* The administrator has asked for `n` replicas instead. None is removed. */
static void choose_replicas(Gabion__ClusterMap *map, uint32_t n)
{
    if (map->min_replicas != 0 || n > map->replicas) {
        map->min_replicas = n;
    }
    map->replicas = MAX(map->replicas, n);
}

/* Data of the old policy stays, so the number of assigned nodes does too. */
static int set_policy(Gabion__ClusterMap *map,
                      uint32_t policy,
                      uint32_t n_replicas,
                      struct errmsg *msg)
{
    Gabion__Policy *current = map->policy;
    struct objio_policy wanted = { .unit = current->unit };
    bool is_same = policy == policy_pack(current->k, current->m);
    int rc;

    if (n_replicas > REPLICAS_MAX || (n_replicas > 0 && n_replicas % 2 == 0)) {
        errmsg_set(msg, "the number of replicas must be odd, and at most %u",
                   REPLICAS_MAX);
        return -EINVAL;
    }
    if (is_same && n_replicas <= map->replicas) {
        return -EALREADY;
    }
    map->homes = cluster_map_count_assigned(map);
    rc = map_place_add_policy(map, policy, msg);
    if (rc != 0 && rc != -EALREADY) {
        return rc;
    }
    wanted = policy_to_objio(policy, &wanted);
    if (wanted.k + wanted.m > map_place_count_usable(map)) {
        errmsg_set(
            msg, "the policy needs %" PRIu32 " nodes, but only %zu are usable",
            wanted.k + wanted.m, map_place_count_usable(map));
        return -ENOSPC;
    }
    if (n_replicas > 0) {
        choose_replicas(map, n_replicas);
    } else {
        adjust_replicas(map, wanted.m);
    }
    current->k = wanted.k;
    current->m = wanted.m;
    current->min_write = is_same ? current->min_write : wanted.min_write;
    rc = map_rearrange(map);
    return rc == -EALREADY ? 0 : rc;
}

static int set_setting(Gabion__ClusterMap *map,
                       const Gabion__SetSetting *change,
                       struct errmsg *msg)
{
    if (!cluster_setting_is_valid(change->setting, change->value,
                                  map->feature_level)) {
        errmsg_set(msg, "this node does not support the setting or its value");
        return -EINVAL;
    }
    if (change->setting == GABION__SETTING__SETTING_POLICY) {
        return set_policy(map, (uint32_t)change->value, change->replicas, msg);
    }
    return cluster_setting_change(map, change->setting, change->value)
               ? 0
               : -EALREADY;
}

/* -------------------------------------------------------------- maintenance */

static int set_maintenance(Gabion__ClusterMap *map,
                           const Gabion__SetMaintenance *change,
                           uint64_t now_ms,
                           struct errmsg *msg)
{
    uint64_t until_ms = change->duration_s > 0
                            ? now_ms + change->duration_s * UINT64_C(1000)
                            : 0;
    int rc = -EALREADY;

    if (change->duration_s > CLUSTER_MAINTENANCE_S_MAX ||
        change->n_node > PLACEMENT_NODES_MAX) {
        errmsg_set(msg, "the maintenance is too long or lists too many nodes");
        return -EINVAL;
    }
    for (size_t i = 0; i < change->n_node; i++) {
        Gabion__Node *node = map_edit_find_node(map, change->node[i]);

        if (node == nullptr) {
            errmsg_set(msg, "the cluster has no node %" PRIu32,
                       change->node[i]);
            return -ENOENT;
        }
        if (!node->dead && node->maintenance_until_ms != until_ms) {
            node->maintenance_until_ms = until_ms;
            rc = 0;
        }
    }
    return rc;
}

int admin_change_end_maintenance(Gabion__ClusterMap *map, uint64_t now_ms)
{
    int rc = -EALREADY;

    for (size_t i = 0; i < map->n_node; i++) {
        Gabion__Node *node = map->node[i];

        if (node->maintenance_until_ms != 0 &&
            (node->dead || node->maintenance_until_ms <= now_ms)) {
            node->maintenance_until_ms = 0;
            rc = 0;
        }
    }
    map->version += rc == 0;
    return rc;
}

/* ----------------------------------------------------------------- eviction */

/* Append a session, dropping the oldest if the list is full. The list has room
 * for CLUSTER_EVICTED_MAX. Returns false if the session is listed already. */
static bool add_evicted(Gabion__ClusterMap *map, uint64_t session)
{
    if (id_list_has64(map->evicted, map->n_evicted, session)) {
        return false;
    }
    if (map->n_evicted == CLUSTER_EVICTED_MAX) {
        memmove(map->evicted, map->evicted + 1,
                --map->n_evicted * sizeof *map->evicted);
    }
    map->evicted[map->n_evicted++] = session;
    return true;
}

static int evict(Gabion__ClusterMap *map,
                 const Gabion__EvictSessions *change,
                 struct errmsg *msg)
{
    bool is_valid = change->n_session <= CLUSTER_EVICTED_MAX;
    uint64_t *evicted;
    int rc = -EALREADY;

    for (size_t i = 0; i < change->n_session; i++) {
        is_valid = is_valid && change->session[i] != 0;
    }
    if (!is_valid) {
        errmsg_set(msg, "too many sessions to evict, or session 0");
        return -EINVAL;
    }
    evicted = reallocarray(map->evicted, CLUSTER_EVICTED_MAX, sizeof *evicted);
    if (evicted == nullptr) {
        return -ENOMEM;
    }
    map->evicted = evicted;
    for (size_t i = 0; i < change->n_session; i++) {
        rc = add_evicted(map, change->session[i]) ? 0 : rc;
    }
    return rc;
}

int admin_change_apply(Gabion__ClusterMap *map,
                       const Gabion__AdministerRequest *request,
                       uint64_t now_ms,
                       struct errmsg *msg)
{
    uint64_t version = map->version + 1;
    int rc;

    switch (request->body_case) {
    case GABION__ADMINISTER_REQUEST__BODY_SETTING:
        rc = set_setting(map, request->setting, msg);
        break;
    case GABION__ADMINISTER_REQUEST__BODY_MAINTENANCE:
        rc = set_maintenance(map, request->maintenance, now_ms, msg);
        break;
    case GABION__ADMINISTER_REQUEST__BODY_EVICT:
        rc = evict(map, request->evict, msg);
        break;
    case GABION__ADMINISTER_REQUEST__BODY_IDENTITY:
        rc = identity_change_apply(map, request->identity, msg);
        break;
    case GABION__ADMINISTER_REQUEST__BODY_SHARDS:
        rc = slot_change_set_target(map, request->shards, msg);
        break;
    default:
        errmsg_set(msg, "this node does not support the change: upgrade it");
        return -EINVAL;
    }
    if (rc == 0) {
        map->version = version;
    }
    return rc;
}
