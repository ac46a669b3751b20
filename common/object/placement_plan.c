/* The table is worked on column by column: column p says which node holds block
 * p of each partition.
 *
 * Zones come in rounds. Every zone contributes one node to the first round of
 * positions, every zone of at least two nodes one to the second round, and so
 * on. So the first positions of a list are in distinct zones as far as there
 * are zones, and no zone holds more of a prefix of the list than it must.
 * Rule: within a round no zone comes twice.
 *
 * How much of column p a node should get follows from the shares of prefixes.
 * Among the first l positions of a round a zone should appear in a fraction of
 * the lists that is proportional to its weight, but at most 1; likewise a node
 * among the nodes that its zone contributes to the first r rounds. Differences
 * of successive prefixes are the shares of positions; a position of a round and
 * a round of a zone are chosen independently, so their shares multiply.
 *
 * 1. keep    entries that are still nodes and obey the rule
 * 2. fill    the gaps, drawing from an urn of what each node has yet to get
 * 3. balance entries of nodes above their share go to nodes below it
 *
 * In an existing table, changing an entry moves data, so entries change only to
 * correct the shares of all positions together. A node of the old list takes
 * another position in that list only if no other node can: its block of the old
 * position would be where readers search last, and where mounts of older
 * releases do not search at all. */
#include "common/object/placement_plan.h"

#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/mix64.h"
#include "common/object/placement_share.h"

#define ROWS     PLACEMENT_PARTITIONS
#define NONE     UINT16_MAX
#define ROW_UNIT ((uint64_t)1 << 16) /* one row, as a fixed-point number */
#define NODES    PLACEMENT_NODES_MAX
#define WIDTH    PLACEMENT_WIDTH_MAX

/* Sized for the largest cluster. Two-dimensional arrays are packed by the
 * actual `n_nodes` and `width`. */
struct plan {
    struct placement_node nodes[NODES]; /* sorted by zone, then id */
    uint32_t n_nodes;
    uint32_t zone[NODES];           /* of each node, 0..n_zones-1, ascending */
    uint32_t zone_first[NODES + 1]; /* first node of each zone, and the end */
    uint32_t n_zones;
    uint32_t width;
    uint32_t round[WIDTH];         /* of each position */
    uint32_t round_first[WIDTH];   /* first position of its round */
    uint32_t round_end[WIDTH];     /* one past the last one */
    int32_t target[WIDTH * NODES]; /* [position][node] rows it should hold */
    int32_t count[WIDTH * NODES];  /* [position][node] rows it holds */
    int32_t total_lack[NODES];     /* target less count, of all positions */
    uint16_t cells[ROWS * WIDTH];  /* [row][position] node index, or NONE */
    const uint32_t *old;           /* borrowed: the table before the change */
    bool is_new;                   /* the old table has none of the nodes */
    bool is_joining[NODES];        /* the node is not in the old table */
    bool is_off[NODES];            /* far from its total share, or joining */
    bool node_mark[NODES];         /* scratch of draw(), false between calls */
    bool zone_mark[NODES];         /* scratch of draw(), false between calls */
    uint32_t receivers[NODES];     /* scratch: nodes below their share */
};

static uint16_t *row_cells(struct plan *plan, uint32_t row)
{
    return plan->cells + (size_t)row * plan->width;
}

static int32_t *count_of(struct plan *plan, uint32_t position, uint32_t node)
{
    return &plan->count[(size_t)position * plan->n_nodes + node];
}

/* Rows that the node has yet to get at this position; negative: too many. */
static int32_t lack(struct plan *plan, uint32_t position, uint32_t node)
{
    return plan->target[(size_t)position * plan->n_nodes + node] -
           *count_of(plan, position, node);
}

static void put_cell(struct plan *plan,
                     uint32_t row,
                     uint32_t position,
                     uint16_t node)
{
    uint16_t *cell = &row_cells(plan, row)[position];

    if (*cell != NONE) {
        --*count_of(plan, position, *cell);
        ++plan->total_lack[*cell];
    }
    *cell = node;
    if (node != NONE) {
        ++*count_of(plan, position, node);
        --plan->total_lack[node];
    }
}

/* ------------------------------------------------------------ setting up */

static int compare_nodes(const void *a, const void *b)
{
    const struct placement_node *x = a;
    const struct placement_node *y = b;

    if (x->zone != y->zone) {
        return x->zone < y->zone ? -1 : 1;
    }
    return (x->id > y->id) - (x->id < y->id);
}

/* Number the zones; each node without one is its own. */
static void find_zones(struct plan *plan)
{
    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        uint32_t zone = plan->nodes[i].zone;

        if (i == 0 || zone == 0 || zone != plan->nodes[i - 1].zone) {
            plan->zone_first[plan->n_zones++] = i;
        }
        plan->zone[i] = plan->n_zones - 1;
    }
    plan->zone_first[plan->n_zones] = plan->n_nodes;
}

static uint32_t zone_size(const struct plan *plan, uint32_t zone)
{
    return plan->zone_first[zone + 1] - plan->zone_first[zone];
}

/* Zones that have a node left for this round, as many as it has positions. */
static uint32_t round_size(const struct plan *plan, uint32_t round)
{
    uint32_t n = 0;

    for (uint32_t zone = 0; zone < plan->n_zones; zone++) {
        n += zone_size(plan, zone) > round;
    }
    return n;
}

static void find_rounds(struct plan *plan)
{
    uint32_t first = 0;

    for (uint32_t round = 0; first < plan->width; round++) {
        uint32_t end = first + round_size(plan, round);

        if (end > plan->width) {
            end = plan->width;
        }
        for (uint32_t position = first; position < end; position++) {
            plan->round[position] = round;
            plan->round_first[position] = first;
            plan->round_end[position] = end;
        }
        first = end;
    }
}

/* ---------------------------------------------------------------- shares */

/* Scratch for the shares: one element per node, or per zone, of which there are
 * no more. */
struct shares {
    uint64_t weights[NODES];
    uint64_t before[NODES];  /* of prefixes up to a position */
    uint64_t after[NODES];   /* of prefixes that include it */
    uint64_t in_zone[NODES]; /* of nodes: of the pick that their
                                              zone makes for this round */
    uint64_t rows[NODES];    /* of all nodes up to this one, at all
                                              positions so far; in ROW_UNITs */
};

static uint64_t difference(uint64_t after, uint64_t before)
{
    return after > before ? after - before : 0; /* roundings may cross */
}

/* Fill in `in_zone` for a round. */
static void share_zones(const struct plan *plan,
                        uint32_t round,
                        struct shares *shares)
{
    for (uint32_t zone = 0; zone < plan->n_zones; zone++) {
        uint32_t first = plan->zone_first[zone];
        uint32_t n = zone_size(plan, zone);

        if (n <= round) {
            memset(&shares->in_zone[first], 0, n * sizeof *shares->in_zone);
            continue;
        }
        for (uint32_t i = 0; i < n; i++) {
            shares->weights[i] = plan->nodes[first + i].weight;
        }
        placement_share_divide(shares->weights, n, round, shares->before);
        placement_share_divide(shares->weights, n, round + 1, shares->after);
        for (uint32_t i = 0; i < n; i++) {
            shares->in_zone[first + i] =
                difference(shares->after[i], shares->before[i]);
        }
    }
}

/* Weights of the zones that take part in a round. */
static void weigh_zones(const struct plan *plan,
                        uint32_t round,
                        struct shares *shares)
{
    memset(shares->weights, 0, plan->n_zones * sizeof *shares->weights);
    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        if (zone_size(plan, plan->zone[i]) > round) {
            shares->weights[plan->zone[i]] += plan->nodes[i].weight;
        }
    }
}

/* To whole rows. */
static int32_t round_rows(uint64_t rows)
{
    return (int32_t)((rows + ROW_UNIT / 2) / ROW_UNIT);
}

static void target_position(struct plan *plan,
                            uint32_t position,
                            struct shares *shares)
{
    uint32_t prefix = position - plan->round_first[position];
    int32_t *target = plan->target + (size_t)position * plan->n_nodes;
    uint64_t total = 0;
    uint64_t sum = 0;
    int32_t rows = 0;

    share_zones(plan, plan->round[position], shares);
    weigh_zones(plan, plan->round[position], shares);
    placement_share_divide(shares->weights, plan->n_zones, prefix,
                           shares->before);
    placement_share_divide(shares->weights, plan->n_zones, prefix + 1,
                           shares->after);
    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        uint32_t zone = plan->zone[i];

        shares->in_zone[i] *=
            difference(shares->after[zone], shares->before[zone]);
        shares->in_zone[i] >>= PLACEMENT_SHARE_BITS;
        total += shares->in_zone[i];
    }
    assert(total > 0); /* some zone of the round is not yet in all prefixes */
    /* Rounding sums, not terms, makes the targets add up: those of a position
     * to ROWS, those of a node over any first positions to its share of them.
     */
    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        int32_t before = round_rows(shares->rows[i]);
        int32_t upto;

        sum += shares->in_zone[i];
        shares->rows[i] += sum * ROWS * ROW_UNIT / total;
        upto = round_rows(shares->rows[i]) - before;
        target[i] = upto - rows;
        plan->total_lack[i] += target[i];
        rows = upto;
    }
}

static int find_targets(struct plan *plan)
{
    struct shares *shares = calloc(1, sizeof *shares);

    if (shares == NULL) {
        return -ENOMEM;
    }
    for (uint32_t position = 0; position < plan->width; position++) {
        target_position(plan, position, shares);
    }
    free(shares);
    return 0;
}

/* ------------------------------------------------------------------ rows */

/* Position of a node in a row, or width when it is not there. */
static uint32_t find_in_row(struct plan *plan, uint32_t row, uint32_t node)
{
    const uint16_t *cells = row_cells(plan, row);
    uint32_t position = 0;

    while (position < plan->width && cells[position] != node) {
        position++;
    }
    return position;
}

/* Whether the old table has the node at another position of the row. */
static bool was_elsewhere(const struct plan *plan,
                          uint32_t row,
                          uint32_t position,
                          uint32_t node)
{
    const uint32_t *list = plan->old + (size_t)row * plan->width;

    for (uint32_t p = 0; p < plan->width && !plan->is_new; p++) {
        if (p != position && list[p] == plan->nodes[node].id) {
            return true;
        }
    }
    return false;
}

/* Whether another position of the same round is in the zone. */
static bool round_has_zone(struct plan *plan,
                           uint32_t row,
                           uint32_t position,
                           uint32_t zone)
{
    const uint16_t *cells = row_cells(plan, row);

    for (uint32_t p = plan->round_first[position];
         p < plan->round_end[position]; p++) {
        if (p != position && cells[p] != NONE && plan->zone[cells[p]] == zone) {
            return true;
        }
    }
    return false;
}

/* Keep the entries of the old table that are still valid. */
static void keep(struct plan *plan, const uint32_t *table)
{
    uint32_t n_joining = 0;
    uint16_t index_of[UINT16_MAX + 1];

    plan->old = table;
    memset(index_of, 0xff, sizeof index_of);
    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        index_of[plan->nodes[i].id] = (uint16_t)i;
    }
    memset(plan->cells, 0xff, (size_t)ROWS * plan->width * sizeof *plan->cells);
    memset(plan->is_joining, true, plan->n_nodes * sizeof *plan->is_joining);
    for (uint32_t row = 0; row < ROWS; row++) {
        for (uint32_t p = 0; p < plan->width; p++) {
            uint32_t id = table[(size_t)row * plan->width + p];
            uint16_t node = id > UINT16_MAX ? NONE : index_of[id];

            if (node != NONE && find_in_row(plan, row, node) == plan->width &&
                !round_has_zone(plan, row, p, plan->zone[node])) {
                put_cell(plan, row, p, node);
                plan->is_joining[node] = false;
            }
        }
    }
    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        n_joining += plan->is_joining[i];
    }
    plan->is_new = n_joining == plan->n_nodes;
}

/* ------------------------------------------------------------------ fill */

/* Mark, or unmark, the nodes and zones that may not take a position: nodes that
 * are in the row and zones that are in the round. Nodes of later rounds may, as
 * a last resort: taking one opens a gap there. */
static void mark_barred(struct plan *plan,
                        uint32_t row,
                        uint32_t position,
                        bool from_later,
                        bool mark)
{
    const uint16_t *cells = row_cells(plan, row);
    uint32_t end = from_later ? plan->round_end[position] : plan->width;

    for (uint32_t p = 0; p < end; p++) {
        if (cells[p] == NONE) {
            continue;
        }
        plan->node_mark[cells[p]] = mark;
        if (plan->round[p] == plan->round[position]) {
            plan->zone_mark[plan->zone[cells[p]]] = mark;
        }
    }
}

/* The demand of a node for a free position. In an existing table its other
 * entries stay, so the demand is capped by its total deficit. */
static int32_t demand(struct plan *plan, uint32_t position, uint32_t node)
{
    int32_t rows = lack(plan, position, node);

    return plan->is_new || rows < plan->total_lack[node]
               ? rows
               : plan->total_lack[node];
}

/* The weight of a node in the draw. It is quadratic, because a node with a
 * large deficit would otherwise end up with only lists that already contain
 * it. */
static uint64_t chance(int32_t rows)
{
    return (uint64_t)rows * (uint64_t)rows;
}

/* Pick a candidate at random, weighted by chance(); `urn` is the total
 * weight. */
static uint16_t draw_ball(struct plan *plan,
                          uint32_t row,
                          uint32_t position,
                          const uint16_t *candidates,
                          uint64_t urn)
{
    uint64_t ball = mix64(((uint64_t)row << 32 | position) + 1) % urn;

    for (uint32_t i = 0;; i++) {
        uint64_t balls = chance(demand(plan, position, candidates[i]));

        if (ball < balls) {
            return candidates[i];
        }
        ball -= balls;
    }
}

/* Which nodes may take a position; each includes those before it. */
enum reach {
    REACH_OUTSIDE, /* those that are in neither the old nor the new list */
    REACH_DROPPED, /* those that have lost another position of the list */
    REACH_LATER    /* those that hold a position of a later round */
};

/* Choose a node for a position by a weighted draw or, if no node has a deficit
 * there, the one least above its share. Returns NONE if no node is eligible. */
static uint16_t draw(struct plan *plan,
                     uint32_t row,
                     uint32_t position,
                     enum reach reach)
{
    bool from_later = reach == REACH_LATER;
    uint16_t candidates[NODES];
    uint32_t n = 0;
    uint64_t urn = 0;
    uint16_t best = NONE;

    mark_barred(plan, row, position, from_later, true);
    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        int32_t rows = demand(plan, position, i);

        if (plan->node_mark[i] || plan->zone_mark[plan->zone[i]] ||
            (reach == REACH_OUTSIDE && was_elsewhere(plan, row, position, i))) {
            continue;
        }
        if (rows > 0) {
            urn += chance(rows);
            candidates[n++] = (uint16_t)i;
        } else if (best == NONE || rows > demand(plan, position, best)) {
            best = (uint16_t)i;
        }
    }
    mark_barred(plan, row, position, from_later, false);
    return urn > 0 ? draw_ball(plan, row, position, candidates, urn) : best;
}

/* Fill gaps from left to right, so that a gap opened by taking a node from a
 * later round is filled too. A node always exists: a round with a gap omits a
 * zone that has more nodes than there are earlier rounds. */
static void fill(struct plan *plan)
{
    for (uint32_t row = 0; row < ROWS; row++) {
        for (uint32_t p = 0; p < plan->width; p++) {
            uint16_t node;

            if (row_cells(plan, row)[p] != NONE) {
                continue;
            }
            node = draw(plan, row, p, REACH_OUTSIDE);
            if (node == NONE) {
                node = draw(plan, row, p, REACH_DROPPED);
            }
            if (node == NONE) {
                node = draw(plan, row, p, REACH_LATER);
                assert(node != NONE);
                put_cell(plan, row, find_in_row(plan, row, node), NONE);
            }
            put_cell(plan, row, p, node);
        }
    }
}

/* --------------------------------------------------------------- balance */

/* Whether `node` may take this position from its holder. Either it is not in
 * the row, or it holds a later position at which it has a surplus and the two
 * swap. */
static bool can_receive(struct plan *plan,
                        uint32_t row,
                        uint32_t position,
                        uint32_t node)
{
    uint16_t holder = row_cells(plan, row)[position];
    uint32_t place = find_in_row(plan, row, node);

    if (was_elsewhere(plan, row, position, node)) {
        return false;
    }
    if (place < plan->width) {
        if (place <= position || lack(plan, place, node) >= 0) {
            return false;
        }
        if (plan->round[place] == plan->round[position]) {
            return true;
        }
        if (round_has_zone(plan, row, place, plan->zone[holder])) {
            return false;
        }
    }
    return !round_has_zone(plan, row, position, plan->zone[node]);
}

static void receive(struct plan *plan,
                    uint32_t row,
                    uint32_t position,
                    uint16_t node)
{
    uint16_t holder = row_cells(plan, row)[position];
    uint32_t place = find_in_row(plan, row, node);

    if (place < plan->width) {
        put_cell(plan, row, place, NONE);
    }
    put_cell(plan, row, position, node);
    if (place < plan->width) {
        put_cell(plan, row, place, holder);
    }
}

/* The deficit of a node at `position`, or in total if that is `width`. */
static int32_t lack_at(struct plan *plan, uint32_t position, uint32_t node)
{
    return position < plan->width ? lack(plan, position, node)
                                  : plan->total_lack[node];
}

/* Whether moving a position to `node` is worthwhile; `counted` is as in
 * lack_at(). Existing blocks move only from a node with a total surplus to one
 * with a total deficit: any other donor would need another block in return. */
static bool is_worth_it(struct plan *plan,
                        uint32_t row,
                        uint32_t position,
                        uint32_t counted,
                        uint32_t node)
{
    uint16_t holder = row_cells(plan, row)[position];

    return plan->is_new ||
           (find_in_row(plan, row, node) == plan->width &&
            plan->total_lack[node] > 0 && plan->total_lack[holder] < 0 &&
            (counted < plan->width || plan->is_off[node] ||
             plan->is_off[holder]));
}

/* If the holder has a surplus, give its position to the eligible receiver with
 * the largest deficit. Both are measured by lack_at() at `counted`. */
static void balance_cell(struct plan *plan,
                         uint32_t row,
                         uint32_t position,
                         uint32_t counted,
                         uint32_t n_receivers)
{
    uint16_t holder = row_cells(plan, row)[position];
    uint16_t best = NONE;
    int32_t best_lack = 0;

    if (lack_at(plan, counted, holder) >= 0) {
        return;
    }
    for (uint32_t i = 0; i < n_receivers; i++) {
        uint32_t node = plan->receivers[i];

        if (lack_at(plan, counted, node) > best_lack &&
            is_worth_it(plan, row, position, counted, node) &&
            can_receive(plan, row, position, node)) {
            best = (uint16_t)node;
            best_lack = lack_at(plan, counted, node);
        }
    }
    if (best != NONE) {
        receive(plan, row, position, best);
    }
}

/* Visit the rows in a scattered order. An odd stride reaches each row once. */
static uint32_t scatter(uint32_t i, uint32_t salt)
{
    uint64_t hash = mix64(salt + 1);

    return ((uint32_t)(hash >> 32) + i * ((uint32_t)hash | 1)) % ROWS;
}

/* Whether entries of a position should move to the node. A joining node needs
 * only a deficit. An existing node needs one larger than the random variation
 * after other nodes have left, both here and in the prefix that ends here;
 * otherwise it would only swap positions of the same data. */
static bool should_receive(struct plan *plan, uint32_t position, uint32_t node)
{
    int32_t rows = lack(plan, position, node);
    int32_t prefix = 0;
    int32_t tolerance;

    if (plan->is_joining[node]) {
        return rows > 0;
    }
    tolerance = (rows + *count_of(plan, position, node)) / 16 + 8;
    for (uint32_t p = 0; p <= position; p++) {
        prefix += lack(plan, p, node);
    }
    return rows > tolerance && prefix > tolerance;
}

/* Move entries of one position to the nodes that lack them there. */
static void balance_position(struct plan *plan, uint32_t position)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        if (should_receive(plan, position, i)) {
            plan->receivers[n++] = i;
        }
    }
    for (uint32_t i = 0; i < ROWS && n > 0; i++) {
        balance_cell(plan, scatter(i, position), position, position, n);
    }
}

/* How far from its share of all positions a node may be. */
static int32_t tolerance_of(struct plan *plan, uint32_t node)
{
    int32_t target = plan->total_lack[node];

    for (uint32_t p = 0; p < plan->width; p++) {
        target += *count_of(plan, p, node);
    }
    return target / 32 + 2;
}

/* Balance the total shares. Per-position balancing falls short in two cases:
 * when a node joins, the zone rule lets only nodes of its zone make room; and
 * when a node loses weight, each other node gains too little to count. */
static void balance_totals(struct plan *plan)
{
    bool any_off = false;
    uint32_t n = 0;

    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        plan->is_off[i] = plan->is_joining[i] ||
                          abs(plan->total_lack[i]) > tolerance_of(plan, i);
        any_off = any_off || plan->is_off[i];
        if (plan->total_lack[i] > 0) {
            plan->receivers[n++] = i;
        }
    }
    for (uint32_t i = 0; i < ROWS && any_off && n > 0; i++) {
        for (uint32_t p = 0; p < plan->width; p++) {
            balance_cell(plan, scatter(i, p), p, plan->width, n);
        }
    }
}

/* Move a position to the node with the smallest total surplus, if that narrows
 * the gap between it and the holder. */
static void relieve(struct plan *plan, uint32_t row, uint32_t position)
{
    uint16_t holder = row_cells(plan, row)[position];
    int32_t best_lack = plan->total_lack[holder] + 1;
    uint16_t best = NONE;

    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        if (plan->total_lack[i] > best_lack &&
            find_in_row(plan, row, i) == plan->width &&
            can_receive(plan, row, position, i)) {
            best = (uint16_t)i;
            best_lack = plan->total_lack[i];
        }
    }
    if (best != NONE) {
        receive(plan, row, position, best);
    }
}

/* A node with a surplus may share all its lists with the nodes that have a
 * deficit. It then gives entries to other nodes. */
static void relieve_all(struct plan *plan)
{
    for (uint32_t i = 0; i < ROWS; i++) {
        for (uint32_t p = 0; p < plan->width; p++) {
            uint32_t row = scatter(i, p);
            uint16_t holder = row_cells(plan, row)[p];

            if (plan->is_off[holder] &&
                -plan->total_lack[holder] > tolerance_of(plan, holder)) {
                relieve(plan, row, p);
            }
        }
    }
}

static void balance(struct plan *plan)
{
    for (uint32_t p = 0; p < plan->width; p++) {
        balance_position(plan, p);
    }
    if (!plan->is_new) {
        balance_totals(plan);
        relieve_all(plan);
    }
}

/* ---------------------------------------------------------------- result */

int placement_plan(const struct placement_node *nodes,
                   size_t n_nodes,
                   uint32_t width,
                   uint32_t *table)
{
    struct plan *plan = calloc(1, sizeof *plan);
    int rc;

    assert(n_nodes <= NODES && width > 0 && width <= WIDTH && width <= n_nodes);
    if (plan == NULL) {
        return -ENOMEM;
    }
    plan->n_nodes = (uint32_t)n_nodes;
    plan->width = width;
    memcpy(plan->nodes, nodes, n_nodes * sizeof *nodes);
    qsort(plan->nodes, n_nodes, sizeof *plan->nodes, compare_nodes);
    find_zones(plan);
    find_rounds(plan);
    rc = find_targets(plan);
    if (rc == 0) {
        keep(plan, table);
        fill(plan);
        balance(plan);
        for (size_t i = 0; i < (size_t)ROWS * width; i++) {
            table[i] = plan->nodes[plan->cells[i]].id;
        }
    }
    free(plan);
    return rc;
}
