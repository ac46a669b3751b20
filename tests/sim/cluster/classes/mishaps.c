#include "tests/sim/cluster/classes/mishaps.h"

#include <assert.h>

#include "tests/sim/cluster/admin/faults.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/audit/claim.h"

#define RUN_NS (7200 * SECOND)

/* How long a fault waits for work, and then lets it go on. */
#define AMBUSH_NS (2 * SECOND)
#define LEEWAY_NS (100 * MILLISECOND)

/* With more faults at a time, the programs would make too little progress. */
#define ACTIVE_MAX 2u

enum harm {
    HARM_KILL,
    HARM_POWER,
    HARM_PAUSE,
};

static unsigned n_holds = 1;
static unsigned n_active;
static unsigned harmed; /* a set of nodes */
static struct wait_queue changed;
static struct wait_queue working;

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

/* Harm a set of nodes, the first of them in the middle of some work. A hold
 * ends the fault early. Only a single node can be paused. */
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
    (void)thread_wait(&working, now_ns() + AMBUSH_NS);
    thread_sleep(rng_scale(rng, MILLISECOND, LEEWAY_NS));
    is_caught =
        n_holds == 0 && fault_catch(all[__builtin_ctz(nodes)].process, rng);
    for (unsigned i = 0; is_caught && i < sim_cluster.n_nodes; i++) {
        if ((nodes & 1u << i) != 0) {
            events[i] = event_begin_on(EVENT_NODE_DOWN, &all[i]);
            begin_harm(&all[i], harm);
        }
    }
    for (int64_t end_ns = now_ns() + length_ns;
         is_caught && n_holds == 0 && now_ns() < end_ns;) {
        (void)thread_wait(&changed, end_ns);
    }
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (events[i] != NULL) {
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
    return strike_briefly(node_bit(cluster_pick(rng)), HARM_KILL, rng);
}

static bool cut_power(struct rng *rng)
{
    return strike_briefly(node_bit(cluster_pick(rng)), HARM_POWER, rng);
}

static bool pause_node(struct rng *rng)
{
    return strike_briefly(node_bit(cluster_pick(rng)), HARM_PAUSE, rng);
}

static bool black_out(struct rng *rng)
{
    return strike_briefly(cluster_nodes_on(NULL), HARM_POWER, rng);
}

static bool lose_one(struct rng *rng)
{
    return strike_long(node_bit(cluster_pick(rng)), rng);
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

static bool is_held(void)
{
    return n_holds > 0;
}

void mishaps_start(void)
{
    static const struct action actions[] = {
        { "fault.tight_kill", 85, 100, kill_node },
        { "fault.tight_power", 85, 100, cut_power },
        { "fault.tight_pause", 70, 60, pause_node },
        { "fault.tight_leader", 70, 40, depose_leader },
        { "fault.tight_one_down", 70, 12, lose_one },
        { "fault.tight_two_down", 70, 12, lose_two },
        { "fault.tight_blackout", 40, 5, black_out },
        { 0 },
    };
    const struct action_lane lane = { "fault.tight", actions,
                                      choose_scale("tight.gap_ms", 400, 2500) *
                                          MILLISECOND,
                                      true, is_held };

    actions_init(now_ns() + RUN_NS);
    if (choose_flag(lane.name, 90)) {
        actions_start(&lane);
    }
}

void mishaps_note_work(void)
{
    thread_wake_all(&working);
}

void mishaps_hold(void)
{
    n_holds++;
    thread_wake_all(&working);
    thread_wake_all(&changed);
    while (n_active > 0) {
        (void)thread_wait(&changed, NEVER);
    }
    services_await();
}

void mishaps_release(void)
{
    assert(n_holds > 0);
    n_holds--;
}
