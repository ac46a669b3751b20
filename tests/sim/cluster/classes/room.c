#include "tests/sim/cluster/classes/room.h"

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/disk/disk.h"

constexpr uint64_t MIB = UINT64_C(1) << 20;

/* What logs, repair and the write itself may take while a call is made. */
constexpr uint64_t SLACK = 2 * MIB;

/* failures.md, "Full disks": what a replica must have to take over. */
constexpr uint64_t SUCCESSOR_ROOM = MIB;

/* A hot tier is full with less than this above the reserve. */
constexpr uint64_t HEADROOM = 16 * MIB;

static unsigned n_nodes[N_CLASSES];
static uint64_t capacity;
static struct event *shortages[NODES_MAX]; /* borrowed; NULL: it is roomy */

void room_form_cluster(void)
{
    n_nodes[CLASS_SSD] = (unsigned)choose("classes.ssds", 2, 4);
    n_nodes[CLASS_HDD] = (unsigned)choose("classes.hdds", 2, 4);
    capacity = (uint64_t)choose("classes.disk_mib", 400, 800) * MIB;
    cluster_form_plain(n_nodes[CLASS_SSD] + n_nodes[CLASS_HDD], capacity);
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        (void)gabion_require(SETTLE_NS, "node class %u %s", i + 1,
                             class_names[room_class_of(&sim_cluster.nodes[i])]);
    }
}

unsigned room_count_nodes(enum sim_class class)
{
    return n_nodes[class];
}

enum sim_class room_class_of(const struct sim_node *node)
{
    return node->id <= n_nodes[CLASS_SSD] ? CLASS_SSD : CLASS_HDD;
}

uint64_t room_reserve(void)
{
    return capacity / 100;
}

static uint64_t draw_free_space(enum level level, struct rng *rng)
{
    switch (level) {
    case LEVEL_TIGHT:
        return room_reserve() + HEADROOM / 4 + rng_below(rng, HEADROOM / 4);
    case LEVEL_FULL:
        return room_reserve() - rng_below(rng, room_reserve() / 2);
    default:
        return capacity;
    }
}

void room_set_level(enum sim_class class, enum level level, struct rng *rng)
{
    static const char *const names[] = { "roomy", "tight", "full" };

    trace(TRACE_STEPS, "the class %s is %s", class_names[class], names[level]);
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        const struct sim_node *node = &sim_cluster.nodes[i];

        if (room_class_of(node) != class) {
            continue;
        }
        disk_leave(node->disk, draw_free_space(level, rng));
        if (shortages[i] != nullptr) {
            event_end(shortages[i]);
        }
        shortages[i] = level != LEVEL_ROOMY
                           ? event_begin(EVENT_DISK_FULL, node->machine)
                           : nullptr;
    }
}

void room_refill(void)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        struct disk *disk = sim_cluster.nodes[i].disk;

        if (shortages[i] != nullptr &&
            disk_available(disk) > room_reserve() + HEADROOM / 2) {
            disk_leave(disk, room_reserve() + HEADROOM / 2);
        }
    }
}

/* The number of running nodes of the class or a slower one that have `size`
 * bytes free. */
static unsigned count_with(enum sim_class class, uint64_t size)
{
    unsigned n = 0;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        const struct sim_node *node = &sim_cluster.nodes[i];

        n += room_class_of(node) <= class && service_is_up(node) &&
             disk_available(node->disk) >= size;
    }
    return n;
}

bool room_has_full_node(enum sim_class class)
{
    return count_with(class, room_reserve() + SLACK) < count_with(class, 0);
}

bool room_is_exhausted(void)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (disk_available(sim_cluster.nodes[i].disk) < room_reserve() / 8) {
            return true;
        }
    }
    return false;
}

bool room_has_nodes(const struct tier *tier)
{
    return count_with(tier->class, 0) > tier->k;
}

bool room_may_suffice(const struct tier *tier)
{
    return count_with(tier->class, room_reserve()) > tier->k;
}

/* tiers.md: "If a class cannot take a block, a slower class does". A write that
 * lacks room waits for any node that is down, because that may have some. */
enum prospect room_for_code(const struct tier *tier)
{
    unsigned n_all =
        tier->class == CLASS_HDD ? n_nodes[CLASS_HDD] : sim_cluster.n_nodes;

    if (count_with(tier->class, room_reserve() + SLACK) > tier->k) {
        return PROSPECT_SUCCESS;
    }
    return count_with(tier->class, 0) == n_all ? PROSPECT_NO_SPACE
                                               : PROSPECT_NO_NODES;
}

/* failures.md: nodes that are down or full narrow the code, but "A single node
 * takes no writes." */
enum prospect room_for_blocks(const struct tier *tier)
{
    if (count_with(tier->class, room_reserve() + SLACK) >= 2 &&
        !sim_cluster.is_strict) {
        return PROSPECT_SUCCESS;
    }
    return room_for_code(tier);
}

/* failures.md, "Full disks": a majority of the replicas must have room. They
 * move when a node dies or returns, so they may be on any of the nodes. */
enum prospect room_for_metadata(void)
{
    uint64_t needed = room_reserve() / 2 + SUCCESSOR_ROOM + SLACK;
    unsigned n_lacking = sim_cluster.n_nodes - count_with(CLASS_SSD, needed);
    int n_replicas = __builtin_popcount(claim_latest()->shards[0].replicas);

    return 2 * n_lacking < (unsigned)n_replicas ? PROSPECT_SUCCESS
                                                : PROSPECT_NO_SPACE;
}
