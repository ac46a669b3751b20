/* The failure domains of a placement, and the share of each list position that
 * each node should get; used only to implement placement_plan.h. Pure functions
 * with integer arithmetic only.
 *
 * Zones come in rounds. Every zone contributes one node to the first round of
 * positions, every zone of at least two nodes one to the second round, and so
 * on. So the first positions of a list are in distinct zones as far as there
 * are zones, and no zone holds more of a prefix of the list than it must.
 *
 * The hosts of a zone divide the zone's contributions into rounds in the same
 * way. The rule for a list is that no zone comes twice in a round, and no host
 * twice in a round of its zone's hosts.
 *
 * How much of a position a node should get follows from the shares of prefixes.
 * Among the first l positions of a round a zone should appear in a fraction of
 * the lists that is proportional to its weight, but at most 1; likewise a host
 * in its zone, and a node on its host. Differences of successive prefixes are
 * the shares of positions. Zone, host and node are chosen independently, so
 * their shares multiply. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/placement.h"

/* One row, as a fixed-point number. */
constexpr int PLACEMENT_ROW_UNIT = 65536;

/* One level of domains. Nodes are given by their index. */
struct placement_level {
    uint32_t n;                       /* domains */
    uint32_t of[PLACEMENT_NODES_MAX]; /* of each node, 0..n-1, ascending */
    /* the first node of each domain, and the number of nodes */
    uint32_t first[PLACEMENT_NODES_MAX + 1];
};

/* Where a pick falls when domains take turns. */
struct placement_turn {
    uint32_t round;
    uint32_t first, end; /* the round's first pick, and one past its last */
};

struct placement_domains {
    struct placement_node nodes[PLACEMENT_NODES_MAX]; /* by zone, host and id */
    uint32_t n_nodes;
    uint32_t n_rows;
    uint32_t width;
    struct placement_level zones, hosts;
    struct placement_turn turns[PLACEMENT_WIDTH_MAX]; /* of each position */
    /* [zone][round]: the round of the zone's hosts in that round of zones */
    uint8_t host_round[PLACEMENT_NODES_MAX][PLACEMENT_WIDTH_MAX];
};

/* Fill in `domains`, which is zeroed, for a table of the `nodes`.
 * These are valid and number at least its width. */
void placement_domains_init(struct placement_domains *domains,
                            const struct placement_node *nodes,
                            size_t n_nodes,
                            struct placement_shape shape);

/* Compute in how many lists each node should hold each position, as
 * `ret_targets[position * n_nodes + node]`. `ret_totals[node]` is the sum over
 * all positions before rounding, in PLACEMENT_ROW_UNITs. Errors: -ENOMEM */
MUST_CHECK int placement_domains_share(const struct placement_domains *domains,
                                       int32_t *ret_targets,
                                       int64_t *ret_totals);
