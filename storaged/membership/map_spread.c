#include "storaged/membership/map_spread.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/map/cluster_classes.h"
#include "cluster/map/failure_domain.h"
#include "common/random.h"
#include "storaged/membership/map_edit.h"

/* A node and its replica counts. */
struct holder {
    const Gabion__Node *node; /* borrowed */
    uint32_t zone;            /* its failure domain; 0: it is its own */
    uint32_t host;            /* within the zone; 0: it is its own */
    bool is_usable;
    bool is_fast;   /* it has metadata on an SSD, and some policy names SSDs */
    uint32_t n_led; /* shards that prefer it as their leader */
    uint32_t n_replicas; /* shards that it replicates */
    bool is_member;      /* of the shard at hand */
    uint32_t n_in_zone;  /* usable members in its zone */
    uint32_t n_on_host;  /* of those, on its host */
};

struct spread {
    Gabion__ClusterMap *map; /* borrowed */
    struct holder *holders;  /* owned: one for each node */
    size_t n_usable;
    bool has_fast;
    bool has_changed;
};

/* The holder of a node, which the map has. */
static struct holder *find(const struct spread *spread, uint32_t node)
{
    size_t i = 0;

    while (spread->holders[i].node->id != node) {
        i++;
        assert(i < spread->map->n_node);
    }
    return &spread->holders[i];
}

static int begin(struct spread *spread, Gabion__ClusterMap *map)
{
    struct placement_node domains[PLACEMENT_NODES_MAX];
    bool wants_fast = cluster_classes_find(map, DISK_CLASS_SSD) != nullptr ||
                      cluster_classes_find(map, DISK_CLASS_NVME) != nullptr;

    failure_domain_list(map, domains);
    spread->map = map;
    spread->holders = calloc(map->n_node, sizeof *spread->holders);
    if (spread->holders == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < map->n_node; i++) {
        const Gabion__Node *node = map->node[i];

        spread->holders[i].node = node;
        spread->holders[i].zone = domains[i].zone;
        spread->holders[i].host = domains[i].host;
        spread->holders[i].is_usable =
            !node->dead && !node->draining && node->incarnation != 0;
        spread->holders[i].is_fast =
            wants_fast && spread->holders[i].is_usable && !node->is_crowded &&
            (node->disk_class >= DISK_CLASS_SSD || node->fast_metadata);
        spread->has_fast |= spread->holders[i].is_fast;
        spread->n_usable += spread->holders[i].is_usable;
    }
    for (size_t i = 0; i < map->n_shard; i++) {
        const Gabion__Shard *shard = map->shard[i];

        find(spread, shard->replica[0])->n_led++;
        for (size_t j = 0; j < shard->n_replica; j++) {
            find(spread, shard->replica[j])->n_replicas++;
        }
    }
    return 0;
}

/* Mark the members of the shard, and count them per zone and host. */
static void select_shard(struct spread *spread, const Gabion__Shard *shard)
{
    size_t n = spread->map->n_node;

    for (size_t i = 0; i < n; i++) {
        spread->holders[i].is_member = false;
        spread->holders[i].n_in_zone = 0;
        spread->holders[i].n_on_host = 0;
    }
    for (size_t j = 0; j < shard->n_replica; j++) {
        struct holder *member = find(spread, shard->replica[j]);

        member->is_member = true;
        for (size_t i = 0; i < n; i++) {
            struct holder *holder = &spread->holders[i];

            if (member->is_usable && holder->zone != 0 &&
                holder->zone == member->zone) {
                holder->n_in_zone++;
                holder->n_on_host +=
                    holder->host != 0 && holder->host == member->host;
            }
        }
    }
}

/* (count + 1) / weight of `a` less than that of `b`. */
static bool has_less(uint32_t a_count,
                     const struct holder *a,
                     uint32_t b_count,
                     const struct holder *b)
{
    return (uint64_t)(a_count + 1) * b->node->weight <
           (uint64_t)(b_count + 1) * a->node->weight;
}

static bool is_better(const struct holder *a,
                      const struct holder *b,
                      bool leads)
{
    if (a->n_in_zone != b->n_in_zone) {
        return a->n_in_zone < b->n_in_zone;
    }
    if (a->n_on_host != b->n_on_host) {
        return a->n_on_host < b->n_on_host;
    }
    if (a->node->is_crowded != b->node->is_crowded) {
        return b->node->is_crowded;
    }
    if (a->is_fast != b->is_fast) {
        return a->is_fast;
    }
    if (leads && has_less(a->n_led, a, b->n_led, b)) {
        return true;
    }
    if (leads && has_less(b->n_led, b, a->n_led, a)) {
        return false;
    }
    return has_less(a->n_replicas, a, b->n_replicas, b);
}

/* The best node for a new replica of the shard at hand, or NULL. */
static struct holder *choose(const struct spread *spread, bool leads)
{
    struct holder *best = nullptr;

    for (size_t i = 0; i < spread->map->n_node; i++) {
        struct holder *holder = &spread->holders[i];

        if (holder->is_usable && !holder->is_member &&
            (best == nullptr || is_better(holder, best, leads))) {
            best = holder;
        }
    }
    return best;
}

/* Put a new replica on `holder` at `place`, in front of the others when that is
 * 0. */
static void put(struct spread *spread,
                Gabion__Shard *shard,
                size_t place,
                struct holder *holder)
{
    holder->n_led += place == 0;
    holder->n_replicas++;
    shard->replica[place] = holder->node->id;
    spread->has_changed = true;
    shard->replica_id[place] = random_id();
}

static void replace_leaving(struct spread *spread, Gabion__Shard *shard)
{
    for (size_t i = 0; i < shard->n_replica; i++) {
        struct holder *old = find(spread, shard->replica[i]);
        struct holder *new;

        if (!old->node->dead && !old->node->draining) {
            continue;
        }
        select_shard(spread, shard);
        new = choose(spread, i == 0);
        if (new != nullptr) {
            old->n_led -= i == 0;
            old->n_replicas--;
            put(spread, shard, i, new);
        }
    }
}

/* How many of `n` possible replicas are useful. An even number keeps its quorum
 * through no more failures than one fewer. But two replicas, unlike one, keep
 * the metadata through the loss of a disk. */
static size_t count_useful(size_t n)
{
    return n - (n > 2 && n % 2 == 0);
}

/* How many replicas a shard shall have. */
static size_t target(const struct spread *spread, const Gabion__Shard *shard)
{
    size_t n = spread->map->replicas < spread->n_usable ? spread->map->replicas
                                                        : spread->n_usable;

    n = count_useful(n);
    return n > shard->n_replica ? n : shard->n_replica;
}

static int append(struct spread *spread, Gabion__Shard *shard)
{
    size_t n = target(spread, shard);
    uint32_t *nodes = reallocarray(shard->replica, n, sizeof *nodes);
    uint64_t *ids;

    if (nodes == nullptr) {
        return -ENOMEM;
    }
    shard->replica = nodes;
    ids = reallocarray(shard->replica_id, n, sizeof *ids);
    if (ids == nullptr) {
        return -ENOMEM;
    }
    shard->replica_id = ids;
    while (shard->n_replica < n) {
        struct holder *new;

        select_shard(spread, shard);
        new = choose(spread, false);
        if (new == nullptr) {
            break; /* dead members occupy the remaining places */
        }
        put(spread, shard, shard->n_replica, new);
        shard->n_replica++;
        shard->n_replica_id++;
    }
    return 0;
}

/* The place of the replica to move out of the fullest failure domain: that on
 * the node with the most replicas, and not the preferred leader. The shard has
 * been examined by select_shard(), and has at least two replicas. */
static size_t most_crowded(const struct spread *spread,
                           const Gabion__Shard *shard)
{
    size_t worst = 1;

    for (size_t i = 2; i < shard->n_replica; i++) {
        if (is_better(find(spread, shard->replica[worst]),
                      find(spread, shard->replica[i]), false)) {
            worst = i;
        }
    }
    return worst;
}

/* Move replicas while one failure domain has at least two more than another
 * domain with a free node. */
static void even_out(struct spread *spread, Gabion__Shard *shard)
{
    while (shard->n_replica > 1) {
        struct holder *old;
        struct holder *new;
        size_t place;

        select_shard(spread, shard);
        place = most_crowded(spread, shard);
        old = find(spread, shard->replica[place]);
        new = choose(spread, false);
        if (new == nullptr || old->n_in_zone < new->n_in_zone + 2) {
            break;
        }
        old->n_replicas--;
        put(spread, shard, place, new);
    }
}

/* The best node in the zone of `old` whose host has at least two replicas fewer
 * than that of `old`, or NULL. */
static struct holder *choose_other_host(const struct spread *spread,
                                        const struct holder *old)
{
    struct holder *best = nullptr;

    for (size_t i = 0; i < spread->map->n_node; i++) {
        struct holder *holder = &spread->holders[i];

        if (holder->is_usable && !holder->is_member &&
            holder->zone == old->zone &&
            holder->n_on_host + 2 <= old->n_on_host &&
            (best == nullptr || is_better(holder, best, false))) {
            best = holder;
        }
    }
    return best;
}

/* Move replicas off the crowded hosts of each zone, except the preferred
 * leader. */
static void even_out_hosts(struct spread *spread, Gabion__Shard *shard)
{
    for (size_t place = shard->n_replica - 1; place > 0; place--) {
        struct holder *old = find(spread, shard->replica[place]);
        struct holder *new;

        select_shard(spread, shard);
        new = choose_other_host(spread, old);
        if (new != nullptr) {
            old->n_replicas--;
            put(spread, shard, place, new);
        }
    }
}

/* Whether a move of the replica from `old` to `new` crowds no failure domain.
 */
static bool keeps_spread(const struct holder *old, const struct holder *new)
{
    bool is_same_zone = old->zone == new->zone && old->zone != 0;

    return is_same_zone
               ? old->host == new->host || new->n_on_host < old->n_on_host
               : new->n_in_zone < MAX(old->n_in_zone, 1);
}

/* Whether `new` has what `old` lacks: room, or else speed. */
static bool is_gain(const struct holder *old, const struct holder *new)
{
    return old->node->is_crowded ? new->is_usable && !new->node->is_crowded
                                 : new->is_fast && !old->is_fast;
}

/* Move the replica at `place` to a better disk, if there is a suitable one. */
static void move_to_better(struct spread *spread,
                           Gabion__Shard *shard,
                           size_t place)
{
    struct holder *old = find(spread, shard->replica[place]);
    struct holder *best = nullptr;

    if (!old->is_usable ||
        (!old->node->is_crowded && (old->is_fast || !spread->has_fast))) {
        return;
    }
    select_shard(spread, shard);
    for (size_t i = 0; i < spread->map->n_node; i++) {
        struct holder *new = &spread->holders[i];

        if (is_gain(old, new) && !new->is_member && keeps_spread(old, new) &&
            (best == nullptr || is_better(new, best, place == 0))) {
            best = new;
        }
    }
    if (best == nullptr) {
        return;
    }
    old->n_led -= place == 0;
    old->n_replicas--;
    put(spread, shard, place, best);
}

/* Prefer the fast member that leads the fewest shards to a slow leader. */
static void lead_from_fast(struct spread *spread, Gabion__Shard *shard)
{
    struct holder *old = find(spread, shard->replica[0]);
    struct holder *best = old;
    uint64_t old_id = shard->replica_id[0];
    size_t place = 0;

    for (size_t i = 1; i < shard->n_replica; i++) {
        struct holder *member = find(spread, shard->replica[i]);

        if (member->is_fast && !old->is_fast &&
            (place == 0 || member->n_led < best->n_led)) {
            best = member;
            place = i;
        }
    }
    old->n_led--;
    best->n_led++;
    shard->replica[0] = best->node->id;
    shard->replica_id[0] = shard->replica_id[place];
    shard->replica[place] = old->node->id;
    shard->replica_id[place] = old_id;
    spread->has_changed |= place != 0;
}

/* Every synced write waits for a majority of the replicas, so a hot tier is
 * only as fast as their disks, and a shard stops when those are full. */
static void improve_disks(struct spread *spread, Gabion__Shard *shard)
{
    for (size_t place = shard->n_replica; place > 0; place--) {
        move_to_better(spread, shard, place - 1);
    }
    lead_from_fast(spread, shard);
}

int map_spread(Gabion__ClusterMap *map)
{
    struct spread spread = { 0 };
    bool by_host = failure_domain_is_spread(map);
    int rc = begin(&spread, map);

    for (size_t i = 0; i < map->n_shard && rc == 0; i++) {
        Gabion__Shard *shard = map->shard[i];

        if (shard->n_replica_id != shard->n_replica) {
            continue; /* the replica ids are unknown */
        }
        replace_leaving(&spread, shard);
        if (target(&spread, shard) > shard->n_replica) {
            rc = append(&spread, shard);
        }
        if (by_host) {
            even_out(&spread, shard);
            even_out_hosts(&spread, shard);
        }
        improve_disks(&spread, shard);
    }
    free(spread.holders);
    if (rc == 0 && !spread.has_changed) {
        return -EALREADY;
    }
    map->version++;
    return rc;
}

/* The place of the replica that the shard needs least. */
static size_t choose_surplus(struct spread *spread, const Gabion__Shard *shard)
{
    size_t worst = shard->n_replica - 1;

    select_shard(spread, shard);
    for (size_t i = 0; i < shard->n_replica; i++) {
        const struct holder *holder = find(spread, shard->replica[i]);

        if (!holder->is_usable) {
            return i;
        }
        if (i > 0 &&
            is_better(find(spread, shard->replica[worst]), holder, false)) {
            worst = i;
        }
    }
    return worst;
}

/* A pair may go back to one node once its policy has no redundancy. */
static bool may_shrink(const Gabion__ClusterMap *map,
                       const Gabion__Shard *shard,
                       size_t n)
{
    return (map->min_replicas != 0 && n >= map->min_replicas) ||
           (n == 1 && shard->n_replica == 2 && map->policy->m == 0);
}

int map_spread_trim(Gabion__ClusterMap *map, bool allows_pair)
{
    struct spread spread = { 0 };
    int rc = begin(&spread, map);
    size_t n = spread.n_usable;
    bool is_pair = allows_pair && n == 2;

    n -= n > 0 && n % 2 == 0 && !is_pair;
    for (size_t i = 0; i < map->n_shard && rc == 0; i++) {
        Gabion__Shard *shard = map->shard[i];

        while (shard->n_replica_id > n &&
               (is_pair || may_shrink(map, shard, n))) {
            size_t place = choose_surplus(&spread, shard);

            find(&spread, shard->replica[place])->n_replicas--;
            shard->replica[place] = shard->replica[--shard->n_replica];
            shard->replica_id[place] = shard->replica_id[--shard->n_replica_id];
        }
    }
    free(spread.holders);
    return rc;
}

/* An empty shard at the end of the map, with room for `n` replicas. */
static Gabion__Shard *new_shard(Gabion__ClusterMap *map, size_t n)
{
    Gabion__Shard **shards =
        reallocarray(map->shard, map->n_shard + 1, sizeof(Gabion__Shard *));
    Gabion__Shard *shard = shards != nullptr ? malloc(sizeof *shard) : nullptr;

    map->shard = shards != nullptr ? shards : map->shard;
    if (shard == nullptr) {
        return nullptr;
    }
    gabion__shard__init(shard);
    shard->id = (uint32_t)map->n_shard;
    shard->first_slot = 1;
    map->shard[map->n_shard++] = shard;
    shard->replica = calloc(n, sizeof *shard->replica);
    shard->replica_id = calloc(n, sizeof *shard->replica_id);
    shard->initial_replica = calloc(n, sizeof *shard->initial_replica);
    shard->initial_replica_id = calloc(n, sizeof *shard->initial_replica_id);
    return shard->replica != nullptr && shard->replica_id != nullptr &&
                   shard->initial_replica != nullptr &&
                   shard->initial_replica_id != nullptr
               ? shard
               : nullptr;
}

static int add_shard(struct spread *spread)
{
    size_t n = MIN(spread->map->shard[0]->n_replica, spread->n_usable);
    Gabion__Shard *shard = n > 0 ? new_shard(spread->map, n) : nullptr;
    int rc = shard != nullptr ? 0 : n > 0 ? -ENOMEM : -ENOSPC;

    n = count_useful(n);
    for (size_t i = 0; i < n && rc == 0; i++) {
        struct holder *holder;

        select_shard(spread, shard);
        holder = choose(spread, i == 0);
        if (holder == nullptr) {
            return -ENOSPC;
        }
        put(spread, shard, i, holder);
        shard->initial_replica[i] = shard->replica[i];
        shard->initial_replica_id[i] = shard->replica_id[i];
        shard->n_replica = shard->n_replica_id = i + 1;
        shard->n_initial_replica = shard->n_initial_replica_id = i + 1;
    }
    return rc;
}

int map_spread_add_shard(Gabion__ClusterMap *map)
{
    struct spread spread = { 0 };
    int rc = begin(&spread, map);

    if (rc == 0) {
        rc = add_shard(&spread);
    }
    free(spread.holders);
    return rc;
}

/* Move the shard's replica on the busiest other node of the host of `new`, if
 * that node has more than `part` replicas. The preferred leader stays. */
static void relieve_host(struct spread *spread,
                         Gabion__Shard *shard,
                         struct holder *new,
                         uint32_t part)
{
    struct holder *old = nullptr;
    size_t place = 0;

    select_shard(spread, shard);
    for (size_t i = 1; i < shard->n_replica_id && !new->is_member; i++) {
        struct holder *member = find(spread, shard->replica[i]);

        if (member->host == new->host && member->zone == new->zone &&
            member->n_replicas > part && (new->is_fast || !member->is_fast) &&
            (old == nullptr || member->n_replicas > old->n_replicas)) {
            old = member;
            place = i;
        }
    }
    if (old == nullptr) {
        return;
    }
    old->n_replicas--;
    put(spread, shard, place, new);
}

/* The replicas for each usable node on the host of `holder`, rounded down. */
static uint32_t even_part(const struct spread *spread,
                          const struct holder *holder)
{
    uint32_t n_replicas = 0;
    uint32_t n_nodes = 0;

    for (size_t i = 0; i < spread->map->n_node; i++) {
        if (spread->holders[i].is_usable &&
            spread->holders[i].host == holder->host) {
            n_replicas += spread->holders[i].n_replicas;
            n_nodes++;
        }
    }
    return holder->is_usable && holder->host != 0 && n_nodes > 0
               ? n_replicas / n_nodes
               : 0;
}

int map_spread_within_host(Gabion__ClusterMap *map, uint32_t node)
{
    struct spread spread = { 0 };
    int rc = begin(&spread, map);

    if (rc == 0) {
        struct holder *new = find(&spread, node);
        uint32_t part = even_part(&spread, new);

        for (size_t i = 0; i < map->n_shard && new->n_replicas < part; i++) {
            relieve_host(&spread, map->shard[i], new, part);
        }
    }
    free(spread.holders);
    return rc;
}
