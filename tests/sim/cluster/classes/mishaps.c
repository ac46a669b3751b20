#include "tests/sim/cluster/classes/mishaps.h"

#include <assert.h>

#include "tests/sim/cluster/admin/faults.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/audit/claim.h"
#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/net/network.h"

constexpr int64_t RUN_NS = 7200 * SECOND;

/* For the cleaning and the moves that follow some work. */
constexpr int64_t AFTERMATH_NS = SECOND;

/* The faults of a *spell* hit one node, unless it is a storm. */
constexpr int64_t SPELL_NS = 15 * SECOND;

/* The longest *glitch*: a fault of a link, a connection or a disk. */
constexpr int64_t GLITCH_NS = 500 * MILLISECOND;

/* Longer than a writer waits for space that is about to be freed. */
constexpr int64_t MUTE_NS = 120 * SECOND;

/* With more faults at a time, the programs would make too little progress. */
constexpr unsigned ACTIVE_MAX = 2;
constexpr unsigned GLITCHES_MAX = 5;

enum harm {
    HARM_KILL,
    HARM_POWER,
    HARM_PAUSE,
};

static unsigned n_holds = 1;
static unsigned n_active;
static unsigned harmed; /* a set of nodes */
static struct wait_queue changed;
static unsigned n_glitches;
static unsigned n_working;
static int64_t worked_ns;
static uint64_t storm_percent;
static struct {
    unsigned shard;
    bool hits_mounts;
    int64_t until_ns;
} mute;

static bool is_resting(void)
{
    return n_holds > 0 || now_ns() < mute.until_ns ||
           (n_working == 0 && now_ns() > worked_ns + AFTERMATH_NS);
}

static const struct sim_node *pick_node(struct rng *rng)
{
    struct rng spell = rng_named("tight spell", now_ns() / SPELL_NS);

    return cluster_pick(rng_below(&spell, 100) < storm_percent ? rng : &spell);
}

/* A hold ends a fault early. */
static void last(int64_t length_ns)
{
    for (int64_t end_ns = now_ns() + length_ns;
         n_holds == 0 && now_ns() < end_ns;) {
        (void)thread_wait(&changed, end_ns);
    }
}

/* -------------------------------------------------------------------- nodes */

static void begin_harm(const struct sim_node *node, enum harm harm)
{
    static const char *const names[] = { "is killed", "loses power",
                                         "is paused" };

    trace(TRACE_STEPS, "fault: node %u %s", node->id, names[harm]);
    service_hold(node);
    if (harm == HARM_KILL) {
        process_kill(node->process);
    } else if (harm == HARM_POWER) {
        machine_cut_power(node->machine);
    }
}

static void end_harm(const struct sim_node *node, enum harm harm)
{
    trace(TRACE_STEPS, "fault ends: node %u", node->id);
    if (harm == HARM_POWER) {
        machine_boot(node->machine);
    } else if (harm == HARM_PAUSE) {
        process_resume(node->process);
    }
    service_release(node);
}

/* Harm a set of nodes, the first of them in the middle of some work. Only a
 * single node can be paused. */
static bool strike(unsigned nodes,
                   enum harm harm,
                   int64_t length_ns,
                   struct rng *rng)
{
    const struct sim_node *all = sim_cluster.nodes;
    struct event *events[NODES_MAX] = {};
    bool is_caught;

    assert(nodes != 0 && (harm != HARM_PAUSE || (nodes & (nodes - 1)) == 0));
    if (n_holds > 0 || n_active == ACTIVE_MAX || (nodes & harmed) != 0) {
        return false;
    }
    n_active++;
    harmed |= nodes;
    is_caught = fault_catch(all[__builtin_ctz(nodes)].process, rng);
    for (unsigned i = 0; is_caught && i < sim_cluster.n_nodes; i++) {
        if ((nodes & 1u << i) != 0) {
            events[i] = event_begin_on(EVENT_NODE_DOWN, &all[i]);
            begin_harm(&all[i], harm);
        }
    }
    last(is_caught ? length_ns : 0);
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (events[i] != nullptr) {
            end_harm(&all[i], harm);
            event_end(events[i]);
        }
    }
    harmed &= ~nodes;
    n_active--;
    thread_wake_all(&changed);
    return is_caught;
}

static bool strike_briefly(unsigned nodes, enum harm harm, struct rng *rng)
{
    return strike(nodes, harm, rng_scale(rng, 5 * MILLISECOND, SECOND), rng);
}

/* That is long enough for elections, and for writers to narrow their code. */
static bool strike_long(unsigned nodes, struct rng *rng)
{
    enum harm harm = rng_one_in(rng, 3) ? HARM_POWER : HARM_KILL;

    return strike(nodes, harm, rng_scale(rng, 3 * SECOND, 10 * SECOND), rng);
}

static bool kill_node(struct rng *rng)
{
    return strike_briefly(node_bit(pick_node(rng)), HARM_KILL, rng);
}

static bool cut_power(struct rng *rng)
{
    return strike_briefly(node_bit(pick_node(rng)), HARM_POWER, rng);
}

static bool pause_node(struct rng *rng)
{
    return strike_briefly(node_bit(pick_node(rng)), HARM_PAUSE, rng);
}

static bool black_out(struct rng *rng)
{
    return strike_briefly(cluster_nodes_on(nullptr), HARM_POWER, rng);
}

static bool lose_one(struct rng *rng)
{
    return strike_long(node_bit(pick_node(rng)), rng);
}

static bool lose_two(struct rng *rng)
{
    unsigned n = sim_cluster.n_nodes;
    unsigned first = (unsigned)rng_below(rng, n);
    unsigned other = (first + 1 + (unsigned)rng_below(rng, n - 1)) % n;

    return strike_long(1u << first | 1u << other, rng);
}

/* A paused leader resumes its jobs after another one has taken them over. */
static bool depose_leader(struct rng *rng)
{
    enum harm harm = rng_one_in(rng, 2) ? HARM_PAUSE : HARM_KILL;
    int64_t length_ns = rng_scale(rng, SECOND, 3 * SECOND);
    struct claim claim;
    unsigned leader;

    if (harmed != 0 || !claim_fetch(&claim)) {
        return false;
    }
    leader = claim.shards[rng_below(rng, claim.n_shards)].leader;
    return leader != 0 && strike(1u << (leader - 1), harm, length_ns, rng);
}

/* -------------------------------------------- links, connections and disks */

static bool begin_glitch(void)
{
    bool may_begin = !is_resting() && n_glitches < GLITCHES_MAX;

    n_glitches += may_begin;
    return may_begin;
}

static bool end_glitch(bool has_occurred)
{
    n_glitches--;
    thread_wake_all(&changed);
    return has_occurred;
}

static void last_briefly(const char *what,
                         unsigned kinds,
                         const struct sim_node *node,
                         struct rng *rng)
{
    struct event *event = event_begin_on(kinds, node);

    trace(TRACE_STEPS, "fault: %s of node %u", what, node->id);
    last(rng_scale(rng, 5 * MILLISECOND, GLITCH_NS));
    trace(TRACE_STEPS, "fault ends: %s of node %u", what, node->id);
    event_end(event);
}

/* It affects the node's links to one machine or to all, in one direction or in
 * both. */
static bool disturb(const char *what, struct link_fault fault, struct rng *rng)
{
    const struct sim_node *node = pick_node(rng);
    const struct machine *other =
        rng_one_in(rng, 2) ? cluster_pick(rng)->machine : nullptr;
    struct link_fault both[2] = { fault, fault };
    uint64_t directions = 1 + rng_below(rng, 3);

    if (other == node->machine || !begin_glitch()) {
        return false;
    }
    both[0].from = both[1].to = node->machine;
    both[0].to = both[1].from = other;
    for (unsigned i = 0; i < 2; i++) {
        if ((directions >> i & 1) != 0) {
            network_add_fault(&both[i]);
        }
    }
    last_briefly(what, EVENT_NETWORK, node, rng);
    for (unsigned i = 0; i < 2; i++) {
        if ((directions >> i & 1) != 0) {
            network_remove_fault(&both[i]);
        }
    }
    return end_glitch(true);
}

static bool cut_link(struct rng *rng)
{
    return disturb("cut link", (struct link_fault){ .loss_percent = 100 }, rng);
}

static bool lose_packets(struct rng *rng)
{
    const struct link_fault fault = { .loss_percent =
                                          (unsigned)rng_scale(rng, 3, 70) };

    return disturb("packet loss", fault, rng);
}

static bool delay_packets(struct rng *rng)
{
    const struct link_fault fault = { .delay_ns = rng_scale(rng, MILLISECOND,
                                                            GLITCH_NS) };

    return disturb("delay", fault, rng);
}

static bool reset(struct rng *rng)
{
    const struct sim_node *node = pick_node(rng);
    const struct machine *other =
        rng_one_in(rng, 2) ? cluster_pick(rng)->machine : nullptr;
    unsigned n_reset;

    if (is_resting() || !service_is_up(node)) {
        return false;
    }
    n_reset = network_reset(node->process, other);
    trace(TRACE_STEPS, "fault: reset of %u connections of node %u", n_reset,
          node->id);
    event_end(event_begin_on(EVENT_NETWORK, node));
    return n_reset > 0;
}

/* It counts only if it meets a packet. */
static bool block(const char *what,
                  enum connection_fault_kind kind,
                  struct rng *rng)
{
    const struct sim_node *node = pick_node(rng);
    struct connection *connection = connection_pick(
        node->process, CONNECTION_GRPC | CONNECTION_EXPRESS, rng);

    if (connection == nullptr || !begin_glitch()) {
        return false;
    }
    if (!connection_add_fault(connection, kind, now_ns() + GLITCH_NS, rng)) {
        return end_glitch(false);
    }
    last_briefly(what, EVENT_NETWORK, node, rng);
    connection_remove_fault(connection);
    return end_glitch(true);
}

static bool cut_connection(struct rng *rng)
{
    return block("cut connection", CONNECTION_CUT, rng);
}

static bool stall_connection(struct rng *rng)
{
    return block("stalled connection", CONNECTION_STALL, rng);
}

static bool impair(const char *what, enum disk_fault fault, struct rng *rng)
{
    const struct sim_node *node = pick_node(rng);

    if (!service_is_up(node) || !begin_glitch()) {
        return false;
    }
    disk_begin_fault(node->disk, fault, rng);
    last_briefly(what, EVENT_DISK_SLOW, node, rng);
    disk_end_fault(node->disk, fault);
    return end_glitch(true);
}

static bool slow_disk(struct rng *rng)
{
    return impair("slow disk", DISK_SLOW, rng);
}

static bool hang_disk(struct rng *rng)
{
    return impair("hung disk", DISK_HUNG, rng);
}

/* ------------------------------------------------------------------- shards */

void mishaps_mute(unsigned shard)
{
    assert(n_holds == 0);
    mute.shard = shard;
    mute.hits_mounts = choose_flag("tight.mute_to_mounts", 50);
    mute.until_ns = now_ns() + MUTE_NS;
    trace(TRACE_STEPS, "fault: shard %u is mute", shard);
}

bool mishaps_is_mute(unsigned shard, bool is_for_move)
{
    return now_ns() < mute.until_ns && shard == mute.shard &&
           (is_for_move || mute.hits_mounts);
}

/* ---------------------------------------------------------------- the lanes */

void mishaps_spare_time(void)
{
    if (choose_flag("tight.is_lean", 90)) {
        choice_preset("shape.unit_shift", choose("tight.unit_shift", 4, 6));
        choice_preset("setting.scrubs", 0);
        choice_preset("net.express_keys", 0);
        choice_preset("limit.page_cache.shrinks", 0);
        choice_preset("limit.snapshot_entries.shrinks", 0);
    }
}

void mishaps_start(void)
{
    static const struct action strikes[] = {
        { "fault.tight_kill", 85, 100, kill_node },
        { "fault.tight_power", 85, 100, cut_power },
        { "fault.tight_pause", 70, 60, pause_node },
        { "fault.tight_leader", 70, 15, depose_leader },
        { "fault.tight_one_down", 70, 4, lose_one },
        { "fault.tight_two_down", 70, 4, lose_two },
        { "fault.tight_blackout", 40, 2, black_out },
        { 0 },
    };
    static const struct action glitches[] = {
        { "fault.tight_link_cut", 80, 60, cut_link },
        { "fault.tight_link_loss", 80, 60, lose_packets },
        { "fault.tight_link_delay", 80, 60, delay_packets },
        { "fault.tight_reset", 80, 100, reset },
        { "fault.tight_connection_cut", 80, 60, cut_connection },
        { "fault.tight_connection_stall", 80, 60, stall_connection },
        { "fault.tight_disk_slow", 80, 80, slow_disk },
        { "fault.tight_disk_hung", 80, 80, hang_disk },
        { 0 },
    };
    int64_t gap_ns = choose_scale("tight.gap_ms", 150, 600) * MILLISECOND;
    const struct action_lane lanes[] = {
        { "fault.tight", strikes, gap_ns, true, is_resting },
        { "fault.glitches", glitches,
          choose_scale("tight.glitch_gap_ms", 40, 100) * MILLISECOND, true,
          is_resting },
    };

    storm_percent = (uint64_t)choose("tight.storm_percent", 0, 100);
    actions_init(now_ns() + RUN_NS);
    for (size_t i = 0; i < sizeof lanes / sizeof *lanes; i++) {
        if (choose_flag(lanes[i].name, 95)) {
            actions_start(&lanes[i]);
        }
    }
}

void mishaps_begin_work(void)
{
    n_working++;
}

void mishaps_end_work(void)
{
    assert(n_working > 0);
    n_working--;
    worked_ns = now_ns();
}

void mishaps_hold(void)
{
    n_holds++;
    mute.until_ns = 0;
    thread_wake_all(&changed);
    while (n_active + n_glitches > 0) {
        (void)thread_wait(&changed, NEVER);
    }
    services_await();
}

void mishaps_release(void)
{
    assert(n_holds > 0);
    n_holds--;
}
