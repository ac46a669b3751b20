#include "common/object/placement_spares.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "common/mix64.h"

/* The status of a node id. */
enum standing {
    UNKNOWN = 0, /* not in the cluster */
    LEAVING,     /* may hold no new blocks */
    JOINING,     /* may hold new blocks; in no old list */
    STAYING      /* may hold new blocks; in some old list */
};

/* The spares of the list being built, with room for the nodes of two lists. */
struct spares {
    const uint8_t *standing; /* borrowed: by id, enum standing */
    const uint16_t *joining; /* borrowed: their ids */
    size_t n_joining;
    const uint32_t *assigned; /* borrowed */
    uint32_t n_assigned;
    uint32_t n;
    uint32_t ids[2 * PLACEMENT_WIDTH_MAX];
};

static bool is_listed(const struct spares *spares, uint32_t id)
{
    for (uint32_t i = 0; i < spares->n_assigned; i++) {
        if (spares->assigned[i] == id) {
            return true;
        }
    }
    for (uint32_t i = 0; i < spares->n; i++) {
        if (spares->ids[i] == id) {
            return true;
        }
    }
    return false;
}

static void insert(struct spares *spares, uint32_t place, uint32_t id)
{
    assert(spares->n < 2 * PLACEMENT_WIDTH_MAX && place <= spares->n);
    memmove(&spares->ids[place + 1], &spares->ids[place],
            (spares->n - place) * sizeof *spares->ids);
    spares->ids[place] = id;
    spares->n++;
}

static void drop(struct spares *spares, uint32_t place)
{
    assert(place < spares->n);
    spares->n--;
    memmove(&spares->ids[place], &spares->ids[place + 1],
            (spares->n - place) * sizeof *spares->ids);
}

/* Append nodes of a piece of the old list: either those that may hold new
 * blocks or those that may not. */
static void take_over(struct spares *spares,
                      const uint32_t *ids,
                      uint32_t n,
                      bool leaving)
{
    for (uint32_t i = 0; i < n; i++) {
        uint8_t standing = spares->standing[ids[i]];

        if (standing != UNKNOWN && (standing == LEAVING) == leaving &&
            !is_listed(spares, ids[i])) {
            insert(spares, spares->n, ids[i]);
        }
    }
}

/* A pseudo-random number below `n` for this node and list. */
static uint32_t lot(uint32_t row, uint32_t id, uint32_t n)
{
    return (uint32_t)(mix64(((uint64_t)row << 32 | id) + 1) % n);
}

/* Insert joining nodes at random among the first `n_plain` spares, so that each
 * is in as many lists as the other nodes. */
static void admit(struct spares *spares,
                  size_t n_nodes,
                  uint32_t row,
                  uint32_t n_plain)
{
    for (size_t i = 0; i < spares->n_joining && n_nodes > spares->n_assigned;
         i++) {
        uint32_t id = spares->joining[i];
        uint32_t place = lot(row, id, (uint32_t)n_nodes - spares->n_assigned);

        if (place <= n_plain && spares->n < 2 * PLACEMENT_WIDTH_MAX &&
            !is_listed(spares, id)) {
            insert(spares, place, id);
            n_plain++;
        }
    }
}

/* Pad the list with nodes that it does not contain yet. */
static void complete(struct spares *spares,
                     const struct placement_node *nodes,
                     size_t n_nodes,
                     uint32_t row,
                     uint32_t n_wanted)
{
    size_t first = lot(row, 0, (uint32_t)n_nodes);

    for (size_t i = 0; i < n_nodes && spares->n < n_wanted; i++) {
        uint32_t id = nodes[(first + i) % n_nodes].id;

        if (!is_listed(spares, id)) {
            insert(spares,
                   spares->standing[id] == LEAVING
                       ? spares->n
                       : lot(row, id, spares->n + 1),
                   id);
        }
    }
}

static void classify_nodes(const struct placement_lists *old,
                           const struct placement_node *nodes,
                           size_t n_nodes,
                           uint8_t *standing)
{
    for (size_t i = 0; i < n_nodes; i++) {
        standing[nodes[i].id] = nodes[i].weight == 0 ? LEAVING : JOINING;
    }
    for (size_t i = 0; i < (size_t)old->n_lists * old->width; i++) {
        uint8_t *of = &standing[old->table[i]];

        *of = *of == JOINING ? STAYING : *of;
    }
}

void placement_add_spares(const struct placement_lists *old,
                          const struct placement_node *nodes,
                          size_t n_nodes,
                          uint32_t n_assigned,
                          uint32_t width,
                          uint32_t *table)
{
    uint8_t standing[UINT16_MAX + 1] = { UNKNOWN };
    uint32_t n_old = n_assigned < old->width ? n_assigned : old->width;
    uint32_t n_wanted = width - n_assigned;
    uint16_t joining[PLACEMENT_NODES_MAX];
    size_t n_joining = 0;

    assert(n_assigned <= width && width <= n_nodes);
    classify_nodes(old, nodes, n_nodes, standing);
    for (size_t i = 0; i < n_nodes; i++) {
        if (standing[nodes[i].id] == JOINING) {
            joining[n_joining++] = (uint16_t)nodes[i].id;
        }
    }
    for (uint32_t row = 0; row < old->n_lists; row++) {
        const uint32_t *list = old->table + (size_t)row * old->width;
        uint32_t *assigned = table + (size_t)row * width;
        struct spares spares = { .standing = standing,
                                 .joining = joining,
                                 .n_joining = n_joining,
                                 .assigned = assigned,
                                 .n_assigned = n_assigned };
        uint32_t n_plain;
        uint32_t n_earlier;
        uint32_t n_last;

        take_over(&spares, list + n_old, old->width - n_old, false);
        n_plain = spares.n;
        take_over(&spares, list + n_old, old->width - n_old, true);
        n_earlier = spares.n;
        take_over(&spares, list, n_old, false);
        take_over(&spares, list, n_old, true);
        /* The nodes that were just displaced still have their blocks. */
        n_last = MIN(spares.n - n_earlier, n_wanted);
        admit(&spares, n_nodes, row, n_plain);
        complete(&spares, nodes, n_nodes, row, n_wanted);
        while (spares.n > n_wanted) {
            drop(&spares, MIN(n_wanted / 2, n_wanted - n_last));
        }
        assert(spares.n == n_wanted);
        memcpy(assigned + n_assigned, spares.ids, n_wanted * sizeof *assigned);
    }
}
