#include "common/object/placement.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/mix64.h"
#include "common/object/placement_plan.h"
#include "common/object/placement_spares.h"

constexpr int NODE_ID_MAX = UINT16_MAX;
constexpr unsigned WEIGHT_MAX = 1000000;

/* With so many blocks for each node, two more or less are within 6 %. */
constexpr unsigned BLOCKS_PER_NODE_MIN = 36;

/* A table with many partitions has fewer spares, which keeps the map small. */
constexpr unsigned SHORT_WIDTH_MIN = 16;
constexpr unsigned SHORT_SPARES_MIN = 8;

struct placement {
    int refs;                     /* atomic */
    uint32_t width;               /* nodes listed per partition */
    struct placement_node *nodes; /* owned: by id; NULL: no zones recorded */
    uint32_t n_nodes;             /* elements of `nodes` */
    uint32_t *ids;                /* owned: the recorded nodes, or NULL */
    uint32_t n_ids;
    uint32_t n_partitions;
    struct placement *classes[DISK_CLASSES]; /* owned, or NULL */
    uint32_t table[]; /* node ids: [partition][position] */
};

static int placement_alloc(uint32_t n_partitions,
                           uint32_t width,
                           struct placement **ret_placement)
{
    struct placement *placement;
    size_t n = (size_t)n_partitions * width;

    placement = calloc(1, sizeof *placement + n * sizeof *placement->table);
    if (placement == nullptr) {
        return -ENOMEM;
    }
    placement->refs = 1;
    placement->n_partitions = n_partitions;
    placement->width = width;
    *ret_placement = placement;
    return 0;
}

/* Sets of node ids, as bitmaps. */
static bool has_id(const uint8_t *set, uint32_t id)
{
    return (set[id / 8] >> id % 8 & 1) != 0;
}

static void add_id(uint8_t *set, uint32_t id)
{
    set[id / 8] = (uint8_t)(set[id / 8] | 1U << id % 8);
}

static int check_nodes(const struct placement_node *nodes,
                       size_t n_nodes,
                       uint32_t weight_min)
{
    uint8_t seen[(NODE_ID_MAX + 1) / 8] = { 0 };

    if (n_nodes == 0 || n_nodes > PLACEMENT_NODES_MAX) {
        return -EINVAL;
    }
    for (size_t i = 0; i < n_nodes; i++) {
        uint32_t id = nodes[i].id;

        if (id == 0 || id > NODE_ID_MAX || nodes[i].weight < weight_min ||
            nodes[i].weight > WEIGHT_MAX || has_id(seen, id)) {
            return -EINVAL;
        }
        add_id(seen, id);
    }
    return 0;
}

static uint32_t min_width(uint32_t wanted, size_t n_nodes)
{
    return wanted < n_nodes ? wanted : (uint32_t)n_nodes;
}

static uint32_t width_for(uint32_t n_partitions, uint32_t n_assigned)
{
    uint32_t width = MAX(SHORT_WIDTH_MIN, n_assigned + SHORT_SPARES_MIN);

    return n_partitions > PLACEMENT_PARTITIONS ? MIN(width, PLACEMENT_WIDTH_MAX)
                                               : PLACEMENT_WIDTH_MAX;
}

struct placement_shape placement_shape_for(size_t n_nodes, uint32_t n_blocks)
{
    uint32_t n = PLACEMENT_PARTITIONS;

    while (n < PLACEMENT_PARTITIONS_MAX &&
           (size_t)n * n_blocks < n_nodes * BLOCKS_PER_NODE_MIN) {
        n *= 2;
    }
    return (struct placement_shape){ n, width_for(n, n_blocks) };
}

bool placement_is_size_valid(size_t n_ids, uint32_t width)
{
    return width > 0 && width <= PLACEMENT_WIDTH_MAX && n_ids % width == 0 &&
           n_ids / width >= PLACEMENT_PARTITIONS &&
           n_ids / width <= PLACEMENT_PARTITIONS_MAX && powerof2(n_ids / width);
}

int placement_new(const struct placement_node *nodes,
                  size_t n_nodes,
                  uint32_t width,
                  struct placement **ret_placement)
{
    const struct placement_shape shape = { PLACEMENT_PARTITIONS, width };

    return placement_new_shaped(nodes, n_nodes, shape, ret_placement);
}

int placement_new_shaped(const struct placement_node *nodes,
                         size_t n_nodes,
                         struct placement_shape shape,
                         struct placement **ret_placement)
{
    struct placement *placement = nullptr;
    int rc = check_nodes(nodes, n_nodes, 1);

    if (rc != 0) {
        return rc;
    }
    if (!placement_is_size_valid((size_t)shape.n_partitions * shape.width,
                                 shape.width)) {
        return -EINVAL;
    }
    shape.width = min_width(shape.width, n_nodes);
    rc = placement_alloc(shape.n_partitions, shape.width, &placement);
    if (rc != 0) {
        return rc;
    }
    rc = placement_plan(nodes, n_nodes, shape, placement->table);
    if (rc != 0) {
        placement_unref(placement);
        return rc;
    }
    *ret_placement = placement;
    return 0;
}

/* Copy the first columns of a table, padding with 0 if `from` is
 * narrower. */
static void copy_columns(const uint32_t *from,
                         uint32_t from_width,
                         struct placement_shape part,
                         uint32_t *to,
                         uint32_t to_width)
{
    for (size_t row = 0; row < part.n_partitions; row++) {
        for (uint32_t i = 0; i < part.width; i++) {
            to[row * to_width + i] =
                i < from_width ? from[row * from_width + i] : 0;
        }
    }
}

/* Errors: -ENOSPC, -ENOMEM */
static int plan_assigned(const struct placement *old,
                         uint32_t n_assigned,
                         const struct placement_node *nodes,
                         size_t n_nodes,
                         struct placement *placement)
{
    struct placement_node usable[PLACEMENT_NODES_MAX];
    const struct placement_shape part = { old->n_partitions, n_assigned };
    size_t n_usable = 0;
    uint32_t *assigned;
    int rc;

    for (size_t i = 0; i < n_nodes; i++) {
        if (nodes[i].weight > 0) {
            usable[n_usable++] = nodes[i];
        }
    }
    if (n_usable < n_assigned) {
        return -ENOSPC;
    }
    assigned = calloc(old->n_partitions, n_assigned * sizeof *assigned);
    if (assigned == nullptr) {
        return -ENOMEM;
    }
    copy_columns(old->table, old->width, part, assigned, n_assigned);
    rc = placement_plan(usable, n_usable, part, assigned);
    if (rc == 0) {
        copy_columns(assigned, n_assigned, part, placement->table,
                     placement->width);
    }
    free(assigned);
    return rc;
}

int placement_edit(const struct placement *old,
                   uint32_t n_assigned,
                   const struct placement_node *nodes,
                   size_t n_nodes,
                   struct placement **ret_placement)
{
    struct placement_lists lists = { old->table, old->width,
                                     old->n_partitions };
    struct placement *placement = nullptr;
    int rc = check_nodes(nodes, n_nodes, 0);

    if (rc != 0 || n_assigned == 0 || n_assigned > PLACEMENT_WIDTH_MAX) {
        return -EINVAL;
    }
    if (n_assigned > n_nodes) {
        return -ENOSPC;
    }
    rc = placement_alloc(
        old->n_partitions,
        min_width(width_for(old->n_partitions, n_assigned), n_nodes),
        &placement);
    if (rc == 0) {
        rc = plan_assigned(old, n_assigned, nodes, n_nodes, placement);
    }
    if (rc != 0) {
        placement_unref(placement);
        return rc;
    }
    placement_add_spares(&lists, nodes, n_nodes, n_assigned, placement->width,
                         placement->table);
    *ret_placement = placement;
    return 0;
}

/* Whether the ids of each list are in range and distinct. */
static bool are_lists(const uint32_t *table, size_t n_ids, uint32_t width)
{
    bool is_listed[NODE_ID_MAX + 1] = { true };

    for (const uint32_t *list = table; list < table + n_ids; list += width) {
        for (uint32_t i = 0; i < width; i++) {
            if (list[i] > NODE_ID_MAX || is_listed[list[i]]) {
                return false;
            }
            is_listed[list[i]] = true;
        }
        for (uint32_t i = 0; i < width; i++) {
            is_listed[list[i]] = false;
        }
    }
    return true;
}

int placement_decode(const uint32_t *table,
                     uint32_t width,
                     struct placement **ret_placement)
{
    return placement_decode_sized(table, (size_t)PLACEMENT_PARTITIONS * width,
                                  width, 0, ret_placement);
}

/* A partition is the low bits of a hash, so repeating the table splits each. */
int placement_decode_sized(const uint32_t *table,
                           size_t n_ids,
                           uint32_t width,
                           uint32_t n_partitions_min,
                           struct placement **ret_placement)
{
    size_t n_wanted = MAX(n_ids, (size_t)n_partitions_min * width);
    int rc;

    if (!placement_is_size_valid(n_ids, width) ||
        !are_lists(table, n_ids, width)) {
        return -EINVAL;
    }
    assert(placement_is_size_valid(n_wanted, width));
    rc = placement_alloc((uint32_t)(n_wanted / width), width, ret_placement);
    for (size_t at = 0; rc == 0 && at < n_wanted; at += n_ids) {
        memcpy((*ret_placement)->table + at, table, n_ids * sizeof *table);
    }
    return rc;
}

void placement_set_class(struct placement *placement,
                         uint32_t disk_class,
                         struct placement *of_class)
{
    assert(disk_class != DISK_CLASS_ANY && disk_class < DISK_CLASSES);
    assert(placement->classes[disk_class] == nullptr);
    assert(of_class->refs == 1 && of_class->nodes == nullptr);
    placement->classes[disk_class] = of_class;
}

const struct placement *placement_of_class(const struct placement *placement,
                                           uint32_t disk_class)
{
    assert(disk_class < DISK_CLASSES);
    return placement->classes[disk_class] != nullptr
               ? placement->classes[disk_class]
               : placement;
}

int placement_set_zones(struct placement *placement,
                        const struct placement_node *nodes,
                        size_t n_nodes)
{
    uint32_t id_max = 0;

    assert(placement->nodes == nullptr && n_nodes > 0);
    for (size_t i = 0; i < n_nodes; i++) {
        id_max = nodes[i].id > id_max ? nodes[i].id : id_max;
    }
    placement->nodes = calloc((size_t)id_max + 1, sizeof *placement->nodes);
    placement->ids = calloc(n_nodes, sizeof *placement->ids);
    if (placement->nodes == nullptr || placement->ids == nullptr) {
        return -ENOMEM;
    }
    placement->n_nodes = id_max + 1;
    for (size_t i = 0; i < n_nodes; i++) {
        placement->nodes[nodes[i].id] = nodes[i];
        placement->ids[placement->n_ids++] = nodes[i].id;
    }
    return 0;
}

enum placement_overlap placement_overlap(const struct placement *placement,
                                         uint32_t a,
                                         uint32_t b)
{
    const struct placement_node *nodes = placement->nodes;

    if (a >= placement->n_nodes || b >= placement->n_nodes ||
        nodes[a].zone == 0 || nodes[a].zone != nodes[b].zone) {
        return PLACEMENT_APART;
    }
    return nodes[a].host != 0 && nodes[a].host == nodes[b].host
               ? PLACEMENT_SAME_HOST
               : PLACEMENT_SAME_ZONE;
}

struct placement *placement_ref(struct placement *placement)
{
    (void)__atomic_fetch_add(&placement->refs, 1, __ATOMIC_RELAXED);
    return placement;
}

void placement_unref(struct placement *placement)
{
    if (placement != nullptr &&
        __atomic_sub_fetch(&placement->refs, 1, __ATOMIC_ACQ_REL) == 0) {
        for (size_t i = 0; i < DISK_CLASSES; i++) {
            free(placement->classes[i]);
        }
        free(placement->nodes);
        free(placement->ids);
        free(placement);
    }
}

uint32_t placement_width(const struct placement *placement)
{
    return placement->width;
}

const uint32_t *placement_table(const struct placement *placement)
{
    return placement->table;
}

uint32_t placement_n_partitions(const struct placement *placement)
{
    return placement->n_partitions;
}

uint32_t placement_n_listed(const struct placement *placement,
                            const struct object_id *object)
{
    return placement_of_class(placement, object_id_class(object))->width;
}

uint32_t placement_partition(const struct object_id *object,
                             uint32_t n_partitions)
{
    uint64_t hash = mix64(mix64(object->session) + object->serial);

    return (uint32_t)hash & (n_partitions - 1);
}

const uint32_t *placement_nodes(const struct placement *placement,
                                const struct object_id *object)
{
    const struct placement *own =
        placement_of_class(placement, object_id_class(object));

    return own->table +
           (size_t)placement_partition(object, own->n_partitions) * own->width;
}

uint32_t placement_search_order(const struct placement *placement,
                                const struct object_id *object,
                                uint32_t ret_nodes[PLACEMENT_NODES_MAX])
{
    const uint32_t *list = placement_nodes(placement, object);
    uint32_t n = placement_n_listed(placement, object);
    uint8_t listed[(NODE_ID_MAX + 1) / 8];

    memcpy(ret_nodes, list, n * sizeof *list);
    if (placement->n_ids <= n) {
        return n;
    }
    memset(listed, 0, sizeof listed);
    for (uint32_t i = 0; i < n; i++) {
        add_id(listed, list[i]);
    }
    for (uint32_t i = 0; i < placement->n_ids && n < PLACEMENT_NODES_MAX; i++) {
        if (!has_id(listed, placement->ids[i])) {
            ret_nodes[n++] = placement->ids[i];
        }
    }
    return n;
}
