#include "common/object/placement_domains.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/object/placement_share.h"
#include "common/sorted.h"

constexpr int ROW_UNIT = PLACEMENT_ROW_UNIT;
constexpr unsigned NODES = PLACEMENT_NODES_MAX;

/* The domains `first` to `end` - 1 of a level, which take turns. */
struct rivals {
    const struct placement_level *level; /* borrowed */
    uint32_t first, end;
};

/* ------------------------------------------------------------------ rounds */

DEFINE_ORDER(by_domain,
             struct placement_node,
             node,
             node->zone,
             node->zone != 0 ? node->host : 0,
             node->id);

/* Add the next node to the last domain, or to a new one. */
static void add_node(struct placement_level *level, uint32_t node, bool is_new)
{
    level->n += is_new;
    level->of[node] = level->n - 1;
    level->first[level->n] = node + 1;
}

static uint32_t count_nodes(const struct placement_level *level,
                            uint32_t domain)
{
    return level->first[domain + 1] - level->first[domain];
}

static struct rivals all_zones(const struct placement_domains *domains)
{
    return (struct rivals){ &domains->zones, 0, domains->zones.n };
}

static struct rivals hosts_of(const struct placement_domains *domains,
                              uint32_t zone)
{
    const uint32_t *first = &domains->zones.first[zone];

    return (struct rivals){ &domains->hosts, domains->hosts.of[first[0]],
                            domains->hosts.of[first[1] - 1] + 1 };
}

/* The rivals have more than `pick` nodes. */
static struct placement_turn find_turn(struct rivals rivals, uint32_t pick)
{
    struct placement_turn turn = { 0 };

    for (;; turn.round++) {
        for (uint32_t i = rivals.first; i < rivals.end; i++) {
            turn.end += count_nodes(rivals.level, i) > turn.round;
        }
        if (pick < turn.end) {
            return turn;
        }
        assert(turn.end > turn.first);
        turn.first = turn.end;
    }
}

void placement_domains_init(struct placement_domains *domains,
                            const struct placement_node *nodes,
                            size_t n_nodes,
                            struct placement_shape shape)
{
    uint32_t width = shape.width;

    domains->n_rows = shape.n_partitions;
    domains->n_nodes = (uint32_t)n_nodes;
    domains->width = width;
    memcpy(domains->nodes, nodes, n_nodes * sizeof *nodes);
    SORT(domains->nodes, n_nodes, by_domain);
    for (uint32_t i = 0; i < n_nodes; i++) {
        const struct placement_node *node = &domains->nodes[i];
        bool is_new = i == 0 || node->zone == 0 || node->zone != node[-1].zone;

        add_node(&domains->zones, i, is_new);
        add_node(&domains->hosts, i,
                 is_new || node->host == 0 || node->host != node[-1].host);
    }
    for (uint32_t position = 0; position < width; position++) {
        struct placement_turn *turn = &domains->turns[position];

        *turn = find_turn(all_zones(domains), position);
        turn->end = turn->end < width ? turn->end : width;
    }
    for (uint32_t zone = 0; zone < domains->zones.n; zone++) {
        uint32_t n = count_nodes(&domains->zones, zone);

        for (uint32_t round = 0; round < n && round < width; round++) {
            domains->host_round[zone][round] =
                (uint8_t)find_turn(hosts_of(domains, zone), round).round;
        }
    }
}

/* ------------------------------------------------------------------ shares */

/* Scratch for the shares: one element per node, or per domain, of which there
 * are no more. */
struct shares {
    const struct placement_domains *domains; /* borrowed */
    uint64_t weights[NODES];
    uint64_t before[NODES]; /* of prefixes up to a pick */
    uint64_t after[NODES];  /* of prefixes that include it, then of the pick */
    uint64_t nodes[NODES];  /* of each node, at the position at hand */
    /* of all nodes up to this one, at all positions so far; in ROW_UNITs */
    uint64_t rows[NODES];
};

/* Divide pick number `pick` among `n` candidates, from `weights` to `after`. */
static void share_pick(struct shares *shares, uint32_t n, uint32_t pick)
{
    placement_share_divide(shares->weights, n, pick, shares->before);
    placement_share_divide(shares->weights, n, pick + 1, shares->after);
    for (uint32_t i = 0; i < n; i++) { /* roundings may cross */
        shares->after[i] = shares->after[i] > shares->before[i]
                               ? shares->after[i] - shares->before[i]
                               : 0;
    }
}

/* Set the shares of a host's nodes in the host's pick for `round`. */
static void share_host(struct shares *shares, uint32_t host, uint32_t round)
{
    const struct placement_domains *domains = shares->domains;
    uint32_t first = domains->hosts.first[host];
    uint32_t n = count_nodes(&domains->hosts, host);

    if (n > round) {
        for (uint32_t i = 0; i < n; i++) {
            shares->weights[i] = domains->nodes[first + i].weight;
        }
        share_pick(shares, n, round);
        memcpy(&shares->nodes[first], shares->after, n * sizeof *shares->after);
    }
}

/* Multiply the share of each node by that of its domain in the rivals' pick. */
static void share_rivals(struct shares *shares,
                         struct rivals rivals,
                         uint32_t pick)
{
    const struct placement_level *level = rivals.level;
    struct placement_turn turn = find_turn(rivals, pick);
    uint32_t first = level->first[rivals.first];
    uint32_t end = level->first[rivals.end];
    uint32_t n = rivals.end - rivals.first;

    memset(shares->weights, 0, n * sizeof *shares->weights);
    for (uint32_t i = first; i < end; i++) {
        if (count_nodes(level, level->of[i]) > turn.round) {
            shares->weights[level->of[i] - rivals.first] +=
                shares->domains->nodes[i].weight;
        }
    }
    share_pick(shares, n, pick - turn.first);
    for (uint32_t i = first; i < end; i++) {
        shares->nodes[i] *= shares->after[level->of[i] - rivals.first];
        shares->nodes[i] >>= PLACEMENT_SHARE_BITS;
    }
}

/* Fill in `nodes` for a position. */
static void share_position(struct shares *shares, uint32_t position)
{
    const struct placement_domains *domains = shares->domains;
    uint32_t round = domains->turns[position].round;

    memset(shares->nodes, 0, domains->n_nodes * sizeof *shares->nodes);
    for (uint32_t zone = 0; zone < domains->zones.n; zone++) {
        struct rivals hosts = hosts_of(domains, zone);

        if (count_nodes(&domains->zones, zone) <= round) {
            continue;
        }
        for (uint32_t host = hosts.first; host < hosts.end; host++) {
            share_host(shares, host, domains->host_round[zone][round]);
        }
        share_rivals(shares, hosts, round);
    }
    share_rivals(shares, all_zones(domains), position);
}

/* To whole rows. */
static int32_t round_rows(uint64_t rows)
{
    return (int32_t)((rows + ROW_UNIT / 2) / ROW_UNIT);
}

/* Rounding sums, not terms, makes the targets add up: those of a position to
 * the number of rows, those of a node over any first positions to its share of
 * them. */
static void round_targets(struct shares *shares, int32_t *ret_targets)
{
    uint32_t n_nodes = shares->domains->n_nodes;
    uint64_t total = 0;
    uint64_t sum = 0;
    int32_t rows = 0;

    for (uint32_t i = 0; i < n_nodes; i++) {
        total += shares->nodes[i];
    }
    assert(total > 0); /* some zone of the round is not yet in all prefixes */
    for (uint32_t i = 0; i < n_nodes; i++) {
        int32_t before = round_rows(shares->rows[i]);
        int32_t upto;

        sum += shares->nodes[i];
        shares->rows[i] += sum * shares->domains->n_rows * ROW_UNIT / total;
        upto = round_rows(shares->rows[i]) - before;
        ret_targets[i] = upto - rows;
        rows = upto;
    }
}

int placement_domains_share(const struct placement_domains *domains,
                            int32_t *ret_targets,
                            int64_t *ret_totals)
{
    struct shares *shares = calloc(1, sizeof *shares);

    if (shares == nullptr) {
        return -ENOMEM;
    }
    shares->domains = domains;
    for (uint32_t position = 0; position < domains->width; position++) {
        share_position(shares, position);
        round_targets(shares,
                      ret_targets + (size_t)position * domains->n_nodes);
    }
    for (uint32_t i = 0; i < domains->n_nodes; i++) {
        ret_totals[i] =
            (int64_t)(shares->rows[i] - (i > 0 ? shares->rows[i - 1] : 0));
    }
    free(shares);
    return 0;
}
