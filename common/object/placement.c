#include "common/object/placement.h"

#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/mix64.h"
#include "common/object/placement_plan.h"
#include "common/object/placement_spares.h"

#define NODE_ID_MAX UINT16_MAX
#define WEIGHT_MAX  1000000u

struct placement {
    int refs;                     /* atomic */
    uint32_t width;               /* nodes listed per partition */
    struct placement_node *nodes; /* owned: by id; NULL: no zones recorded */
    uint32_t n_nodes;             /* elements of `nodes` */
    uint32_t *ids;                /* owned: the recorded nodes, or NULL */
    uint32_t n_ids;
    uint32_t table[]; /* node ids: [partition][position] */
};

static int placement_alloc(uint32_t width, struct placement **ret_placement)
{
    struct placement *placement;
    size_t n = (size_t)PLACEMENT_PARTITIONS * width;

    placement = calloc(1, sizeof *placement + n * sizeof *placement->table);
    if (placement == NULL) {
        return -ENOMEM;
    }
    placement->refs = 1;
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

int placement_new(const struct placement_node *nodes,
                  size_t n_nodes,
                  uint32_t width,
                  struct placement **ret_placement)
{
    struct placement *placement = NULL;
    int rc = check_nodes(nodes, n_nodes, 1);

    if (rc != 0) {
        return rc;
    }
    if (width == 0 || width > PLACEMENT_WIDTH_MAX) {
        return -EINVAL;
    }
    rc = placement_alloc(min_width(width, n_nodes), &placement);
    if (rc != 0) {
        return rc;
    }
    rc = placement_plan(nodes, n_nodes, placement->width, placement->table);
    if (rc != 0) {
        placement_unref(placement);
        return rc;
    }
    *ret_placement = placement;
    return 0;
}

/* Copy the first `n` columns of a table, padding with 0 if `from` is
 * narrower. */
static void copy_columns(const uint32_t *from,
                         uint32_t from_width,
                         uint32_t n,
                         uint32_t *to,
                         uint32_t to_width)
{
    for (size_t row = 0; row < PLACEMENT_PARTITIONS; row++) {
        for (uint32_t i = 0; i < n; i++) {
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
    assigned = calloc(PLACEMENT_PARTITIONS, n_assigned * sizeof *assigned);
    if (assigned == NULL) {
        return -ENOMEM;
    }
    copy_columns(old->table, old->width, n_assigned, assigned, n_assigned);
    rc = placement_plan(usable, n_usable, n_assigned, assigned);
    if (rc == 0) {
        copy_columns(assigned, n_assigned, n_assigned, placement->table,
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
    struct placement_lists lists = { old->table, old->width };
    struct placement *placement = NULL;
    int rc = check_nodes(nodes, n_nodes, 0);

    if (rc != 0 || n_assigned == 0 || n_assigned > PLACEMENT_WIDTH_MAX) {
        return -EINVAL;
    }
    if (n_assigned > n_nodes) {
        return -ENOSPC;
    }
    rc = placement_alloc(min_width(PLACEMENT_WIDTH_MAX, n_nodes), &placement);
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

/* Whether the ids of a list are in range and distinct. */
static bool is_list(const uint32_t *list, uint32_t width)
{
    for (uint32_t i = 0; i < width; i++) {
        if (list[i] == 0 || list[i] > NODE_ID_MAX) {
            return false;
        }
        for (uint32_t j = 0; j < i; j++) {
            if (list[i] == list[j]) {
                return false;
            }
        }
    }
    return true;
}

int placement_decode(const uint32_t *table,
                     uint32_t width,
                     struct placement **ret_placement)
{
    struct placement *placement = NULL;
    int rc;

    if (width == 0 || width > PLACEMENT_WIDTH_MAX) {
        return -EINVAL;
    }
    for (size_t row = 0; row < PLACEMENT_PARTITIONS; row++) {
        if (!is_list(table + row * width, width)) {
            return -EINVAL;
        }
    }
    rc = placement_alloc(width, &placement);
    if (rc != 0) {
        return rc;
    }
    memcpy(placement->table, table,
           (size_t)PLACEMENT_PARTITIONS * width * sizeof *table);
    *ret_placement = placement;
    return 0;
}

int placement_set_zones(struct placement *placement,
                        const struct placement_node *nodes,
                        size_t n_nodes)
{
    uint32_t id_max = 0;

    assert(placement->nodes == NULL && n_nodes > 0);
    for (size_t i = 0; i < n_nodes; i++) {
        id_max = nodes[i].id > id_max ? nodes[i].id : id_max;
    }
    placement->nodes = calloc((size_t)id_max + 1, sizeof *placement->nodes);
    placement->ids = calloc(n_nodes, sizeof *placement->ids);
    if (placement->nodes == NULL || placement->ids == NULL) {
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
    if (placement != NULL &&
        __atomic_sub_fetch(&placement->refs, 1, __ATOMIC_ACQ_REL) == 0) {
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

uint32_t placement_partition(const struct object_id *object)
{
    uint64_t hash = mix64(mix64(object->session) + object->serial);

    return (uint32_t)(hash % PLACEMENT_PARTITIONS);
}

const uint32_t *placement_nodes(const struct placement *placement,
                                const struct object_id *object)
{
    return placement->table +
           (size_t)placement_partition(object) * placement->width;
}

uint32_t placement_search_order(const struct placement *placement,
                                const struct object_id *object,
                                uint32_t ret_nodes[PLACEMENT_NODES_MAX])
{
    const uint32_t *list = placement_nodes(placement, object);
    uint32_t n = placement->width;
    uint8_t listed[(NODE_ID_MAX + 1) / 8];

    memcpy(ret_nodes, list, n * sizeof *list);
    if (placement->n_ids <= n) {
        return n;
    }
    memset(listed, 0, sizeof listed);
    for (uint32_t i = 0; i < placement->width; i++) {
        add_id(listed, list[i]);
    }
    for (uint32_t i = 0; i < placement->n_ids && n < PLACEMENT_NODES_MAX; i++) {
        if (!has_id(listed, placement->ids[i])) {
            ret_nodes[n++] = placement->ids[i];
        }
    }
    return n;
}
