#include "storaged/membership/map_classes.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_classes.h"
#include "cluster/map/failure_domain.h"
#include "cluster/map/id_list.h"
#include "common/object/policy.h"
#include "common/sorted.h"
#include "proto/wire.h"
#include "storaged/membership/map_place.h"

/* Every node is a member of DISK_CLASS_ANY. */
static bool is_member(const Gabion__Node *node, uint32_t disk_class)
{
    return map_place_is_usable(node) &&
           (disk_class == DISK_CLASS_ANY || node->disk_class == disk_class);
}

uint32_t map_classes_count(const Gabion__ClusterMap *map, uint32_t disk_class)
{
    uint32_t n = 0;

    for (size_t i = 0; i < map->n_node; i++) {
        n += is_member(map->node[i], disk_class);
    }
    return n;
}

/* ---------------------------------------------------------- failure domains */

/* Whether a table of the class may list the node. */
static bool may_hold(const Gabion__Node *node, uint32_t disk_class)
{
    return node->incarnation != 0 && node->disk_class != DISK_CLASS_ANY &&
           node->disk_class <= disk_class;
}

static bool may_lend(const Gabion__Node *node, uint32_t disk_class)
{
    return is_member(node, disk_class) ||
           (may_hold(node, disk_class) && map_place_is_usable(node));
}

static bool is_usable(const Gabion__Node *node, uint32_t)
{
    return map_place_is_usable(node);
}

typedef bool node_filter(const Gabion__Node *node, uint32_t disk_class);

DEFINE_ORDER(by_domain, uint32_t, domain, *domain);

/* Whether the chosen nodes can hold a stripe of `tier` so that it survives the
 * loss of a host, or of a zone. */
static bool can_spread(const Gabion__ClusterMap *map,
                       uint32_t tier,
                       node_filter *is_chosen,
                       bool by_host)
{
    struct placement_node nodes[PLACEMENT_NODES_MAX];
    uint32_t domains[PLACEMENT_NODES_MAX];
    uint32_t n_each = policy_m(tier);
    uint32_t room = 0;
    size_t n = 0;

    failure_domain_list(map, nodes);
    for (size_t i = 0; i < map->n_node; i++) {
        if (is_chosen(map->node[i], policy_class(tier))) {
            domains[n++] = by_host ? nodes[i].host : nodes[i].zone;
        }
    }
    SORT(domains, n, by_domain);
    for (size_t i = 0; i < n && n_each > 0; i++) {
        room +=
            domains[i] == 0 || i < n_each || domains[i - n_each] != domains[i];
    }
    return room >= policy_k(tier) + policy_m(tier);
}

/* Whether `tier` survives a host or a zone only with slower nodes. */
static bool needs_slower(const Gabion__ClusterMap *map,
                         const Gabion__ClassTable *table,
                         uint32_t tier)
{
    bool needs = false;

    for (int by_host = 0; by_host <= 1; by_host++) {
        needs = needs || (policy_class(tier) == table->disk_class &&
                          policy_k(tier) + policy_m(tier) <= table->homes &&
                          !can_spread(map, tier, is_member, by_host) &&
                          can_spread(map, tier, may_lend, by_host));
    }
    return needs;
}

/* A failure domain outranks a class. A table of release 0.5.0
 * lists no codings, so the tiers count too, and plain copies on all homes,
 * which need the fewest domains. */
static bool lacks_domains(const Gabion__ClusterMap *map,
                          const Gabion__ClassTable *table)
{
    uint32_t n_copies = MIN(table->homes, EC_M_MAX + 1);
    bool lacks = needs_slower(
        map, table,
        policy_with_class(policy_pack(1, n_copies - 1), table->disk_class));

    for (size_t i = 0; i < table->n_coding && !lacks; i++) {
        lacks = needs_slower(map, table, table->coding[i]);
    }
    for (size_t i = 0; i < map->n_hot_tier && !lacks; i++) {
        lacks = needs_slower(map, table, policy_hot(map->hot_tier[i])) ||
                needs_slower(map, table, policy_cold(map->hot_tier[i]));
    }
    return lacks;
}

/* ---------------------------------------------------------------- placement */

static void mark_homes(const Gabion__ClassTable *table, bool *is_home)
{
    for (size_t i = 0; i < table->n_placement; i++) {
        is_home[table->placement[i]] |=
            i % table->placement_width < table->homes;
    }
}

/* List the nodes of a table, and return their number. Slower nodes are its
 * spares. If the class has too few members or failure domains, slower nodes
 * also get blocks. If that is not enough either, former members keep theirs. */
static size_t list_nodes(const Gabion__ClusterMap *map,
                         const Gabion__ClassTable *table,
                         const bool *is_home,
                         struct placement_node *nodes)
{
    uint32_t n_usable = map_classes_count(map, table->disk_class);
    bool borrows = n_usable < table->homes || lacks_domains(map, table);
    size_t n = 0;

    for (uint32_t i = DISK_CLASS_HDD; borrows && i < table->disk_class; i++) {
        n_usable += map_classes_count(map, i);
    }
    failure_domain_list(map, nodes);
    for (size_t i = 0; i < map->n_node; i++) {
        const Gabion__Node *node = map->node[i];

        if (is_member(node, table->disk_class)) {
            nodes[i].weight = borrows ? CLUSTER_WEIGHT_MAX : node->weight;
        } else if (borrows && may_lend(node, table->disk_class)) {
            nodes[i].weight = 1;
        } else if (n_usable < table->homes && is_home[node->id]) {
            nodes[i].weight = CLUSTER_WEIGHT_MAX;
            n_usable++;
        } else {
            nodes[i].weight = 0;
        }
        if (may_hold(node, table->disk_class) || is_home[node->id]) {
            nodes[n++] = nodes[i];
        }
    }
    return n;
}

/* The first placement of a class, without the nodes of other classes. */
static int place_members(const struct placement_node *nodes,
                         size_t n_nodes,
                         struct placement_shape shape,
                         struct placement **ret_placement)
{
    struct placement_node members[PLACEMENT_NODES_MAX];
    size_t n = 0;

    for (size_t i = 0; i < n_nodes; i++) {
        if (nodes[i].weight > 0) {
            members[n++] = nodes[i];
        }
    }
    return n > 0 ? placement_new_shaped(members, n, shape, ret_placement)
                 : -ENOSPC;
}

/* Errors: -EALREADY, -ENOMEM */
static int place(const Gabion__ClusterMap *map, Gabion__ClassTable *table)
{
    const struct placement_shape shape = placement_shape_for(
        map_classes_count(map, table->disk_class), table->homes);
    struct placement_node nodes[PLACEMENT_NODES_MAX];
    bool is_home[UINT16_MAX + 1] = { false };
    struct placement *old = nullptr;
    struct placement *new = nullptr;
    size_t n;
    int rc;

    mark_homes(table, is_home);
    n = list_nodes(map, table, is_home, nodes);
    rc = table->n_placement == 0
             ? place_members(nodes, n, shape, &old)
             : placement_decode_sized(table->placement, table->n_placement,
                                      table->placement_width,
                                      shape.n_partitions, &old);
    if (rc == 0) {
        rc = placement_edit(old, table->homes, nodes, n, &new);
    }
    if (rc == 0) {
        rc = map_place_store(new, &table->placement, &table->n_placement,
                             &table->placement_width);
    }
    placement_unref(old);
    placement_unref(new);
    return rc;
}

int map_classes_place(Gabion__ClusterMap *map)
{
    int rc = -EALREADY;

    for (size_t i = 0; i < map->n_class_table; i++) {
        rc = map_place_combine(rc, place(map, map->class_table[i]));
    }
    return rc;
}

static bool is_stale(const Gabion__ClusterMap *map,
                     const Gabion__ClassTable *table)
{
    struct placement_node nodes[PLACEMENT_NODES_MAX];
    bool is_home[UINT16_MAX + 1] = { false };
    bool has_borrowed = false;
    size_t n;

    mark_homes(table, is_home);
    for (size_t i = 0; i < map->n_node; i++) {
        has_borrowed |= is_home[map->node[i]->id] &&
                        !is_member(map->node[i], table->disk_class);
    }
    if (!has_borrowed && lacks_domains(map, table)) {
        return true;
    }
    n = list_nodes(map, table, is_home, nodes);
    for (size_t i = 0; i < n; i++) {
        /* A borrowed node need not get a block. */
        if (is_home[nodes[i].id] ? nodes[i].weight == 0 : nodes[i].weight > 1) {
            return true;
        }
    }
    return false;
}

bool map_classes_are_stale(const Gabion__ClusterMap *map)
{
    for (size_t i = 0; i < map->n_class_table; i++) {
        if (is_stale(map, map->class_table[i])) {
            return true;
        }
    }
    return false;
}

bool map_classes_is_home(const Gabion__ClusterMap *map, uint32_t node)
{
    bool is_home[UINT16_MAX + 1] = { false };

    for (size_t i = 0; i < map->n_class_table; i++) {
        mark_homes(map->class_table[i], is_home);
    }
    return node <= UINT16_MAX && is_home[node];
}

/* ---------------------------------------------------------------- admission */

/* Naming a class must not cost a tolerance that the coding has on all nodes. */
static int check_domains(const Gabion__ClusterMap *map,
                         uint32_t tier,
                         bool by_host,
                         struct errmsg *msg)
{
    const char *kind = by_host ? "host" : "zone";
    uint32_t m = policy_m(tier);
    uint32_t n_blocks = policy_k(tier) + m;
    char text[POLICY_TEXT_SIZE];

    if (can_spread(map, tier, is_member, by_host) ||
        !can_spread(map, tier, is_usable, by_host)) {
        return 0;
    }
    policy_print_full(policy_shape(tier), text);
    errmsg_set(
        msg,
        "class %s has too few failure domains for %s: one %s would have more "
        "than %" PRIu32 " of the %" PRIu32
        " blocks, so its loss would destroy data; add such disks to another %s",
        disk_class_name(policy_class(tier)), text, kind, m, n_blocks, kind);
    return -ENOSPC;
}

int map_classes_check(const Gabion__ClusterMap *map,
                      uint32_t tier,
                      struct errmsg *msg)
{
    uint32_t n_blocks = policy_k(tier) + policy_m(tier);
    uint32_t n_usable = map_classes_count(map, policy_class(tier));
    char text[POLICY_TEXT_SIZE];
    int rc;

    if (n_usable < n_blocks) {
        policy_print_full(policy_shape(tier), text);
        errmsg_set(
            msg,
            "%s needs %" PRIu32 " nodes of class %s, but only %" PRIu32
            " are usable: see 'gabion node list' and 'gabion node class'",
            text, n_blocks, disk_class_name(policy_class(tier)), n_usable);
        return -ENOSPC;
    }
    rc = check_domains(map, tier, true, msg);
    return rc != 0 ? rc : check_domains(map, tier, false, msg);
}

/* NULL when out of memory. */
static Gabion__ClassTable *add_table(Gabion__ClusterMap *map,
                                     uint32_t disk_class)
{
    Gabion__ClassTable table = GABION__CLASS_TABLE__INIT;

    assert(map->n_class_table < DISK_CLASSES);
    table.disk_class = disk_class;
    return WIRE_APPEND(map, class_table, &table) == 0
               ? map->class_table[map->n_class_table - 1]
               : nullptr;
}

/* The order in which cluster_classes_encode() lists them. */
DEFINE_ORDER(by_coding,
             uint32_t,
             coding,
             policy_k(*coding) << 8 | policy_m(*coding));

/* Errors: -EALREADY it is listed; -ENOMEM */
static int add_coding(Gabion__ClassTable *table, uint32_t tier)
{
    uint32_t coding = policy_shape(tier);
    uint32_t *codings;

    assert(policy_class(coding) == table->disk_class);
    if (id_list_has32(table->coding, table->n_coding, coding)) {
        return -EALREADY;
    }
    codings = reallocarray(table->coding, table->n_coding + 1, sizeof *codings);
    if (codings == nullptr) {
        return -ENOMEM;
    }
    codings[table->n_coding++] = coding;
    table->coding = codings;
    SORT(codings, table->n_coding, by_coding);
    return 0;
}

int map_classes_admit(Gabion__ClusterMap *map,
                      uint32_t tier,
                      struct errmsg *msg)
{
    uint32_t n_blocks = policy_k(tier) + policy_m(tier);
    Gabion__ClassTable *table = cluster_classes_find(map, policy_class(tier));
    bool has_homes = table != nullptr && table->homes >= n_blocks;
    int rc;

    /* A dead node must not keep files from getting a policy that is in use. */
    if (has_homes && map_classes_count(map, table->disk_class) < n_blocks) {
        return -EALREADY;
    }
    rc = map_classes_check(map, tier, msg);
    if (rc != 0 || has_homes) {
        return rc != 0 ? rc : add_coding(table, tier);
    }
    table = table != nullptr ? table : add_table(map, policy_class(tier));
    if (table == nullptr || add_coding(table, tier) == -ENOMEM) {
        return -ENOMEM;
    }
    table->homes = n_blocks;
    return map_place_combine(0, place(map, table));
}

int map_classes_add_hot(Gabion__ClusterMap *map, uint32_t policy)
{
    uint32_t *tiers;

    if (!policy_has_tiers(policy) ||
        cluster_classes_has_pair(map->hot_tier, map->n_hot_tier, policy)) {
        return -EALREADY;
    }
    tiers = reallocarray(map->hot_tier, map->n_hot_tier + 1, sizeof *tiers);
    if (tiers == nullptr) {
        return -ENOMEM;
    }
    tiers[map->n_hot_tier++] = policy;
    map->hot_tier = tiers;
    return 0;
}

static bool is_too_wide(uint32_t tier, uint32_t disk_class, uint32_t n_homes)
{
    return policy_class(tier) == disk_class &&
           policy_k(tier) + policy_m(tier) > n_homes;
}

static void narrow_table(Gabion__ClassTable *table, uint32_t n_homes)
{
    size_t n = 0;

    assert(n_homes < table->homes);
    table->homes = n_homes;
    for (size_t i = 0; i < table->n_coding; i++) {
        if (!is_too_wide(table->coding[i], table->disk_class, n_homes)) {
            table->coding[n++] = table->coding[i];
        }
    }
    table->n_coding = n;
}

void map_classes_narrow(Gabion__ClusterMap *map,
                        uint32_t disk_class,
                        uint32_t n_homes)
{
    size_t n = 0;

    for (size_t i = 0; i < map->n_hot_tier; i++) {
        uint32_t policy = map->hot_tier[i];

        if (!is_too_wide(policy, disk_class, n_homes) &&
            !is_too_wide(policy_cold(policy), disk_class, n_homes)) {
            map->hot_tier[n++] = policy;
        }
    }
    map->n_hot_tier = n;
    n = 0;
    for (size_t i = 0; i < map->n_class_table; i++) {
        Gabion__ClassTable *table = map->class_table[i];

        if (table->disk_class == disk_class) {
            narrow_table(table, n_homes);
        }
        if (table->homes > 0) {
            map->class_table[n++] = table;
        } else {
            gabion__class_table__free_unpacked(table, nullptr);
        }
    }
    map->n_class_table = n;
}
