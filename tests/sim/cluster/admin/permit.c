/* A node becomes a *victim* with its first permit. Any faults may then hit it,
 * so the other nodes must be enough for everything (failures.md, "When nodes
 * fail"):
 *
 * - They have a majority of the replicas of each shard.
 * - They have k intact blocks of each stripe. The census decides that, because
 *   a stripe that was written during an earlier fault may await its repair.
 * - They can take new stripes, if only with a narrow code.
 *
 * A victim has recovered once its faults have ended, and status has then called
 * all shards healthy. Another node may then take its place. */
#include "tests/sim/cluster/admin/permit.h"

#include <assert.h>

#include "tests/sim/cluster/admin/action.h"
#include "tests/sim/cluster/audit/census.h"
#include "tests/sim/cluster/run/report.h"

/* A permit lasts this long, and so does a caller's memory of a failure. */
constexpr int64_t REST_NS = 2 * SECOND;

/* For brief faults to end, and for their victim to recover. */
constexpr int64_t RECOVERY_NS = 7 * SECOND;

/* Between two faults of a client, which must renew its session meanwhile. */
constexpr int64_t CLIENT_REST_NS = 3 * SECOND;

constexpr int NODE_EVENTS = EVENT_OUTAGE | EVENT_CLOCK;

static bool is_tolerant;
static unsigned victims;
static unsigned full_victims;
static int64_t permitted_ns[NODES_MAX];
static bool is_watching;

/* For how long a victim gets permits, so that it then recovers; and since when.
 */
static int64_t term_ns;
static int64_t chosen_ns[NODES_MAX];

void permits_choose(void)
{
    is_tolerant = choose_flag("run.tolerant", 58);
    term_ns = choose_scale("permit.term_s", 2, 60) * SECOND;
    report_count("run.%s", is_tolerant ? "tolerant" : "harsh");
}

bool run_is_tolerant(void)
{
    return is_tolerant;
}

unsigned permits_victims(void)
{
    return victims;
}

/* ----------------------------------------------------------------- recovery */

/* The victims without a fault since `from_ns`. */
static unsigned find_rested(int64_t from_ns)
{
    unsigned rested = victims & ~events_nodes(NODE_EVENTS, from_ns, now_ns());

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        rested &= permitted_ns[i] >= from_ns ? ~(1u << i) : ALL_NODES;
    }
    return rested;
}

static void watch_victims(void *)
{
    while (victims != 0 && actions_left_ns() > 0) {
        int64_t begin_ns = now_ns();
        struct claim claim;

        if (find_rested(begin_ns - REST_NS) != 0 && claim_fetch(&claim) &&
            claim_has_shards_healed(begin_ns - 1)) {
            victims &= ~(find_rested(begin_ns - REST_NS) & claim.up);
            full_victims &= victims;
            trace(TRACE_STEPS, "the victims are the nodes %#x", victims);
        }
        thread_sleep(SECOND);
    }
    is_watching = false;
}

/* ------------------------------------------------------------------ permits */

static bool can_read_without(unsigned nodes)
{
    struct sim_census *census = sim_census_take();
    bool can_read = census->is_complete;

    for (size_t i = 0; can_read && i < census->n_objects; i++) {
        const struct counted *object = &census->objects[i];

        for (unsigned stripe = 0;
             object->state == COUNTED_LIVE && stripe < object->n_stripes;
             stripe++) {
            struct spread spread = spread_of(object, stripe, COPY_INTACT);
            /* Of two copies of a block, either may be deleted as surplus. */
            uint64_t safe =
                spread_on(&spread, ~nodes) & ~spread_on(&spread, nodes);

            can_read &= (unsigned)__builtin_popcountll(safe) >= object->k;
        }
    }
    sim_census_free(census);
    return can_read;
}

/* failures.md, "Writing with too few nodes": "A single node takes no writes."
 * No code is narrower than copies. Only harsh runs narrow it by full disks. */
static bool can_write_without(unsigned n_nodes, bool has_full)
{
    const struct sim_cluster *c = &sim_cluster;

    return n_nodes <= c->k + c->m - c->min_write ||
           (!c->is_strict && !has_full &&
            n_nodes + (c->k > 1 ? 2 : c->min_write) <= c->n_fewest);
}

static bool has_served_term(unsigned nodes)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        /* One that has not recovered meanwhile gets another term. */
        if ((nodes & victims & 1u << i) != 0 &&
            (now_ns() - chosen_ns[i]) % (term_ns + RECOVERY_NS) > term_ns) {
            return true;
        }
    }
    return false;
}

bool permit_nodes(unsigned nodes, unsigned kinds)
{
    unsigned full = full_victims | ((kinds & EVENT_DISK_FULL) != 0 ? nodes : 0);
    unsigned n = (unsigned)__builtin_popcount(victims | nodes);

    assert(nodes <= ALL_NODES);
    if (!is_tolerant) {
        return true;
    }
    if (has_served_term(nodes) || n > sim_cluster.m ||
        2 * n >= sim_cluster.n_replicas || !can_write_without(n, full != 0) ||
        ((nodes & ~victims) != 0 && !can_read_without(victims | nodes))) {
        return false;
    }
    if ((nodes & ~victims) != 0) {
        trace(TRACE_STEPS, "the victims are the nodes %#x", victims | nodes);
        report_count("permit.victims-%u", n);
    }
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        permitted_ns[i] = (nodes & 1u << i) != 0 ? now_ns() : permitted_ns[i];
        chosen_ns[i] = (victims & 1u << i) == 0 ? now_ns() : chosen_ns[i];
    }
    victims |= nodes;
    full_victims = full;
    if (!is_watching) {
        is_watching = true;
        (void)thread_start(nullptr, "victims", watch_victims, nullptr);
    }
    return true;
}

bool permit_node(const struct sim_node *node, unsigned kinds)
{
    return permit_nodes(node_bit(node), kinds);
}

bool permit_host(const struct machine *host, unsigned kinds)
{
    return permit_nodes(cluster_nodes_on(host), kinds);
}

bool permit_client(const struct mount *mount)
{
    static int64_t rested_ns[CLIENTS_MAX];
    unsigned index = 0;

    while (mounts_get(index) != mount) {
        index++;
    }
    if (is_tolerant && (now_ns() < rested_ns[index] ||
                        events_between(EVENT_DELAY, mount->machine,
                                       now_ns() - CLIENT_REST_NS, now_ns()))) {
        return false;
    }
    rested_ns[index] = now_ns() + CLIENT_REST_NS;
    return true;
}
