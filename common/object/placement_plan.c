/* The table is worked on column by column: column p says which node holds block
 * p of each partition. placement_domains.h has the rule that each list obeys,
 * and how much of each column a node should get.
 *
 * 1. keep    entries that are still nodes and obey the rule
 * 2. fill    the gaps, drawing from an urn of what each node has yet to get
 * 3. balance entries of nodes above their share go to nodes below it
 *
 * In an existing table, changing an entry moves data, so entries change only to
 * correct the shares of all positions together. A node of the old list takes
 * another position in that list only if no other node can: its block of the old
 * position would be where readers search last. */
#include "common/object/placement_plan.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/mix64.h"
#include "common/object/placement_domains.h"

constexpr int NONE = UINT16_MAX;
constexpr unsigned NODES = PLACEMENT_NODES_MAX;
constexpr unsigned WIDTH = PLACEMENT_WIDTH_MAX;

/* A table is *coarse* if it has fewer entries than this for each node. The
 * rounding of the targets then matters, so changes follow the exact shares. */
constexpr unsigned COARSE_BELOW = 96;

/* How many nodes deal() tries for an entry. */
constexpr unsigned DEAL_TRIES = 64;

/* Sized for the largest cluster. Two-dimensional arrays are packed by the
 * actual `n_nodes` and `width`. */
struct plan {
    struct placement_domains domains;
    const struct placement_node *nodes; /* borrowed: those of `domains` */
    uint32_t n_nodes;
    uint32_t n_rows;
    uint32_t width;
    int32_t target[WIDTH * NODES]; /* [position][node] rows it should hold */
    int32_t count[WIDTH * NODES];  /* [position][node] rows it holds */
    int32_t total_lack[NODES];     /* target less count, of all positions */
    int64_t share[NODES]; /* of all positions, in PLACEMENT_ROW_UNITs */
    int32_t total[NODES]; /* rows it holds, at all positions */
    const uint32_t *old;  /* borrowed: the table before the change */
    bool is_new;          /* the old table has none of the nodes */
    bool is_coarse;
    bool is_joining[NODES];    /* the node is not in the old table */
    bool is_off[NODES];        /* far from its total share, or joining */
    bool node_mark[NODES];     /* scratch of draw(), false between calls */
    bool zone_mark[NODES];     /* scratch of draw(), false between calls */
    bool host_mark[NODES];     /* scratch of draw(), false between calls */
    uint32_t receivers[NODES]; /* scratch: nodes below their share */
    uint16_t cells[];          /* [row][position] node index, or NONE */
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

/* How far the node is above its exact share, in PLACEMENT_ROW_UNITs. */
static int64_t excess(const struct plan *plan, uint32_t node)
{
    return (int64_t)plan->total[node] * PLACEMENT_ROW_UNIT - plan->share[node];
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
        --plan->total[*cell];
    }
    *cell = node;
    if (node != NONE) {
        ++*count_of(plan, position, node);
        --plan->total_lack[node];
        ++plan->total[node];
    }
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

/* Whether the host of `node` may hold only one of the positions `p` and `q`. */
static bool is_same_host_round(const struct plan *plan,
                               uint32_t node,
                               uint32_t p,
                               uint32_t q)
{
    const struct placement_domains *domains = &plan->domains;
    const uint8_t *rounds = domains->host_round[domains->zones.of[node]];

    return rounds[domains->turns[p].round] == rounds[domains->turns[q].round];
}

/* Whether the rule forbids `node` at `position` and the holder of the other
 * position `p` in the same row. */
static bool clashes(struct plan *plan,
                    uint32_t row,
                    uint32_t position,
                    uint32_t node,
                    uint32_t p)
{
    const struct placement_domains *domains = &plan->domains;
    uint16_t other = row_cells(plan, row)[p];

    if (other == NONE || domains->zones.of[other] != domains->zones.of[node]) {
        return false;
    }
    return domains->turns[p].round == domains->turns[position].round ||
           (domains->hosts.of[other] == domains->hosts.of[node] &&
            is_same_host_round(plan, node, p, position));
}

/* Whether the rule allows `node` at `position`, once it has left the position
 * that it holds, if any. */
static bool obeys_rule(struct plan *plan,
                       uint32_t row,
                       uint32_t position,
                       uint32_t node)
{
    for (uint32_t p = 0; p < plan->width; p++) {
        if (p != position && row_cells(plan, row)[p] != node &&
            clashes(plan, row, position, node, p)) {
            return false;
        }
    }
    return true;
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
    memset(plan->cells, 0xff,
           (size_t)plan->n_rows * plan->width * sizeof *plan->cells);
    memset(plan->is_joining, true, plan->n_nodes * sizeof *plan->is_joining);
    for (uint32_t row = 0; row < plan->n_rows; row++) {
        for (uint32_t p = 0; p < plan->width; p++) {
            uint32_t id = table[(size_t)row * plan->width + p];
            uint16_t node = id > UINT16_MAX ? NONE : index_of[id];

            if (node != NONE && find_in_row(plan, row, node) == plan->width &&
                obeys_rule(plan, row, p, node)) {
                put_cell(plan, row, p, node);
                plan->is_joining[node] = false;
            }
        }
    }
    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        n_joining += plan->is_joining[i];
    }
    plan->is_new = n_joining == plan->n_nodes;
    plan->is_coarse = !plan->is_new &&
                      plan->n_rows * plan->width < COARSE_BELOW * plan->n_nodes;
}

/* ------------------------------------------------------------------ fill */

/* Mark, or unmark, the nodes, hosts and zones that may not take a position:
 * nodes that are in the row, and domains that are in the round. Nodes and hosts
 * of later rounds may, as a last resort: taking one opens a gap there. */
static void mark_barred(struct plan *plan,
                        uint32_t row,
                        uint32_t position,
                        bool from_later,
                        bool mark)
{
    const struct placement_domains *domains = &plan->domains;
    const uint16_t *cells = row_cells(plan, row);
    uint32_t end = from_later ? domains->turns[position].end : plan->width;

    for (uint32_t p = 0; p < end; p++) {
        if (cells[p] == NONE) {
            continue;
        }
        plan->node_mark[cells[p]] = mark;
        if (domains->turns[p].round == domains->turns[position].round) {
            plan->zone_mark[domains->zones.of[cells[p]]] = mark;
        }
        if (is_same_host_round(plan, cells[p], p, position)) {
            plan->host_mark[domains->hosts.of[cells[p]]] = mark;
        }
    }
}

static bool is_barred(const struct plan *plan, uint32_t node)
{
    return plan->node_mark[node] ||
           plan->zone_mark[plan->domains.zones.of[node]] ||
           plan->host_mark[plan->domains.hosts.of[node]];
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

static bool is_needier(struct plan *plan,
                       uint32_t position,
                       uint32_t a,
                       uint32_t b)
{
    int64_t lead = lack(plan, position, a) - lack(plan, position, b);

    return excess(plan, a) - lead * (PLACEMENT_ROW_UNIT / 16) < excess(plan, b);
}

/* Which nodes may take a position; each includes those before it. */
enum reach {
    REACH_OUTSIDE, /* those that are in neither the old nor the new list */
    REACH_DROPPED, /* those that have lost another position of the list */
    REACH_LATER    /* those that clash with a position of a later round */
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

        if (is_barred(plan, i) ||
            (reach == REACH_OUTSIDE && was_elsewhere(plan, row, position, i))) {
            continue;
        }
        if (plan->is_coarse) {
            best = best == NONE || is_needier(plan, position, i, best)
                       ? (uint16_t)i
                       : best;
        } else if (rows > 0) {
            urn += chance(rows);
            candidates[n++] = (uint16_t)i;
        } else if (best == NONE || rows > demand(plan, position, best)) {
            best = (uint16_t)i;
        }
    }
    mark_barred(plan, row, position, from_later, false);
    return urn > 0 ? draw_ball(plan, row, position, candidates, urn) : best;
}

/* Empty the positions that keep `node` from taking `position`. */
static void make_way(struct plan *plan,
                     uint32_t row,
                     uint32_t position,
                     uint32_t node)
{
    for (uint32_t p = position + 1; p < plan->width; p++) {
        if (row_cells(plan, row)[p] == node ||
            clashes(plan, row, position, node, p)) {
            put_cell(plan, row, p, NONE);
        }
    }
}

/* Fill an empty column from a deck that has each node as often as its target.
 * Unlike draw(), this does not examine every node for every entry, which would
 * take minutes in a large cluster. It leaves a few gaps. */
static void deal(struct plan *plan, uint32_t position)
{
    uint16_t deck[PLACEMENT_PARTITIONS_MAX];
    uint64_t random = (uint64_t)(position + 1) << 32;
    uint32_t n = 0;

    for (uint32_t node = 0; node < plan->n_nodes; node++) {
        for (int32_t i = lack(plan, position, node); i > 0 && n < plan->n_rows;
             i--) {
            deck[n++] = (uint16_t)node;
        }
    }
    for (uint32_t row = 0; row < plan->n_rows && n > 0; row++) {
        uint16_t node = NONE;

        mark_barred(plan, row, position, false, true);
        for (uint32_t i = 0; i < DEAL_TRIES && node == NONE; i++) {
            uint16_t *card = &deck[mix64(random++) % n];

            if (!is_barred(plan, *card)) {
                node = *card;
                *card = deck[--n];
            }
        }
        mark_barred(plan, row, position, false, false);
        put_cell(plan, row, position, node);
    }
}

/* Fill gaps from left to right, so that a gap opened by taking a node from a
 * later round is filled too. A node always exists: a round with a gap omits a
 * zone that has more nodes than there are earlier rounds, and likewise one of
 * the zone's hosts. */
static void fill(struct plan *plan)
{
    for (uint32_t row = 0; row < plan->n_rows; row++) {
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
                make_way(plan, row, p, node);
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
    const struct placement_turn *turns = plan->domains.turns;

    if (was_elsewhere(plan, row, position, node)) {
        return false;
    }
    if (place < plan->width) {
        if (place <= position || lack(plan, place, node) >= 0) {
            return false;
        }
        if (turns[place].round == turns[position].round) {
            return true;
        }
        if (!obeys_rule(plan, row, place, holder)) {
            return false;
        }
    }
    return obeys_rule(plan, row, position, node);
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
static uint32_t scatter(const struct plan *plan, uint32_t i, uint32_t salt)
{
    uint64_t hash = mix64(salt + 1);

    return ((uint32_t)(hash >> 32) + i * ((uint32_t)hash | 1)) % plan->n_rows;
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
    for (uint32_t i = 0; i < plan->n_rows && n > 0; i++) {
        balance_cell(plan, scatter(plan, i, position), position, position, n);
    }
}

/* How far from its share of all positions a node may be. */
static int32_t tolerance_of(struct plan *plan, uint32_t node)
{
    return (plan->total_lack[node] + plan->total[node]) / 32 + 2;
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
    for (uint32_t i = 0; i < plan->n_rows && any_off && n > 0; i++) {
        for (uint32_t p = 0; p < plan->width; p++) {
            balance_cell(plan, scatter(plan, i, p), p, plan->width, n);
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
    for (uint32_t i = 0; i < plan->n_rows; i++) {
        for (uint32_t p = 0; p < plan->width; p++) {
            uint32_t row = scatter(plan, i, p);
            uint16_t holder = row_cells(plan, row)[p];

            if (plan->is_off[holder] &&
                -plan->total_lack[holder] > tolerance_of(plan, holder)) {
                relieve(plan, row, p);
            }
        }
    }
}

/* ---------------------------------------------------------- coarse tables */

/* Whether the node is further from its share than rounding explains, and more
 * than a twelfth. A split doubles the errors, but not this ratio. */
static bool is_far_off(const struct plan *plan, uint32_t node)
{
    int64_t distance = llabs(excess(plan, node));

    return distance >= PLACEMENT_ROW_UNIT && distance > plan->share[node] / 12;
}

static int64_t find_most_excess(const struct plan *plan)
{
    int64_t most = INT64_MIN;

    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        most = MAX(most, excess(plan, i));
    }
    return most;
}

/* Bring a node up to its share, from the holders that exceed theirs by at
 * least `least`. With `keeps_columns`, the positions stay balanced too. */
static void collect(struct plan *plan,
                    uint32_t node,
                    int64_t least,
                    bool keeps_columns)
{
    for (uint32_t i = 0;
         i < plan->n_rows && excess(plan, node) < -PLACEMENT_ROW_UNIT / 2;
         i++) {
        uint32_t row = scatter(plan, i, plan->nodes[node].id);

        for (uint32_t p = 0; p < plan->width; p++) {
            uint16_t holder = row_cells(plan, row)[p];

            if (excess(plan, holder) >= least &&
                excess(plan, holder) >
                    excess(plan, node) + PLACEMENT_ROW_UNIT / 2 &&
                (!keeps_columns ||
                 (lack(plan, p, node) > 0 && lack(plan, p, holder) < 0)) &&
                find_in_row(plan, row, node) == plan->width &&
                can_receive(plan, row, p, node)) {
                put_cell(plan, row, p, (uint16_t)node);
            }
        }
    }
}

/* Give an entry to the neediest node that may have it. */
static void shed(struct plan *plan, uint32_t row, uint32_t position)
{
    uint16_t holder = row_cells(plan, row)[position];
    uint16_t node;

    put_cell(plan, row, position, NONE);
    node = draw(plan, row, position, REACH_OUTSIDE);
    put_cell(plan, row, position,
             node != NONE && excess(plan, node) < MIN(excess(plan, holder), 0)
                 ? node
                 : holder);
}

/* Only nodes that join or are far from their shares cause moves. They deal with
 * the nodes that are furthest off in the other direction. */
static void balance_coarse(struct plan *plan)
{
    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        plan->is_off[i] = plan->is_joining[i] || is_far_off(plan, i);
    }
    for (int64_t least = find_most_excess(plan);
         least > -PLACEMENT_ROW_UNIT / 2;
         least -= MAX(least / 4, PLACEMENT_ROW_UNIT / 4)) {
        for (uint32_t i = 0; i < plan->n_nodes; i++) {
            if (plan->is_off[i] && find_most_excess(plan) >= least) {
                collect(plan, i, least, true);
                collect(plan, i, least + PLACEMENT_ROW_UNIT / 4, false);
            }
        }
    }
    for (uint32_t i = 0; i < plan->n_rows; i++) {
        for (uint32_t p = 0; p < plan->width; p++) {
            uint32_t row = scatter(plan, i, p);
            uint16_t holder = row_cells(plan, row)[p];

            if (plan->is_off[holder] &&
                excess(plan, holder) >= PLACEMENT_ROW_UNIT) {
                shed(plan, row, p);
            }
        }
    }
}

static void balance(struct plan *plan)
{
    if (plan->is_coarse) {
        balance_coarse(plan);
        return;
    }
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
                   struct placement_shape shape,
                   uint32_t *table)
{
    uint32_t width = shape.width;
    struct plan *plan =
        calloc(1, sizeof *plan +
                      (size_t)shape.n_partitions * width * sizeof *plan->cells);
    int rc;

    assert(n_nodes <= NODES && width > 0 && width <= WIDTH && width <= n_nodes);
    if (plan == nullptr) {
        return -ENOMEM;
    }
    plan->n_nodes = (uint32_t)n_nodes;
    plan->width = width;
    plan->n_rows = shape.n_partitions;
    plan->nodes = plan->domains.nodes;
    placement_domains_init(&plan->domains, nodes, n_nodes, shape);
    rc = placement_domains_share(&plan->domains, plan->target, plan->share);
    if (rc == 0) {
        for (size_t i = 0; i < width * n_nodes; i++) {
            plan->total_lack[i % n_nodes] += plan->target[i];
        }
        keep(plan, table);
        /* Release 0.6.0 computes the smaller tables so, and must agree. */
        if (plan->is_new && (n_nodes > PLACEMENT_SMALL_NODES_MAX ||
                             plan->n_rows > PLACEMENT_PARTITIONS)) {
            for (uint32_t p = 0; p < width; p++) {
                deal(plan, p);
            }
        }
        fill(plan);
        balance(plan);
        for (size_t i = 0; i < (size_t)plan->n_rows * width; i++) {
            table[i] = plan->nodes[plan->cells[i]].id;
        }
    }
    free(plan);
    return rc;
}
