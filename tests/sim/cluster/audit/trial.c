/* A trial begins in whatever state the run is in, and has four parts:
 *
 * 1. The clients and commands end, and so do the faults of links and disks.
 *    Nodes that are down stay down. Whatever fails later is thus the trial's
 *    own doing, and no writer can outdate a promise.
 * 2. In most trials the administrator begins to move data, slowly. In most,
 *    one node then fails on the word of status, and may be declared dead. In
 *    others all nodes get zones, and a zone fails without any promise.
 * 3. A promise is obtained: from the first status that makes one, or from the
 *    success of a command that waits for redundancy or gives up a node.
 * 4. The worst set within that promise fails, and a new mount reads everything.
 *
 * Unlike the counting of verdict.c, this also tests Raft's voters, the data
 * keys, and whether readers find blocks that are not in their place. */
#include "tests/sim/cluster/audit/trial.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/audit/readout.h"
#include "tests/sim/cluster/audit/verdict.h"
#include "tests/sim/cluster/audit/victims.h"
#include "tests/sim/cluster/mount/mount.h"
#include "tests/sim/cluster/mount/trap.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/os/branch.h"

/* A trial ends without a result if it gets no promise within this time. */
#define PATIENCE_NS (8 * SECOND)
#define POLL_NS     (700 * MILLISECOND)

struct trial {
    struct rng rng;
    const struct sim_node *subject; /* borrowed: the node that is changed */
    const char *witness;            /* the command that has promised */
    struct claim claim;             /* the latest */
    unsigned failed;                /* by the trial */
};

static int64_t move_delay_ns;

/* ---------------------------------------------------------------- isolation */

static bool is_no_node(const struct process *process)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (sim_cluster.nodes[i].process == process) {
            return false;
        }
    }
    return true;
}

/* Status cannot know of damage that no node has read yet. */
static void mend(struct disk *disk)
{
    if (disk != NULL) {
        disk_end_all_faults(disk);
        disk_undo_unread_damage(disk);
    }
}

static void isolate(void)
{
    processes_kill_if(is_no_node);
    traps_forget();
    network_end_all_faults();
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        mend(sim_cluster.nodes[i].disk);
        mend(sim_cluster.nodes[i].ssd);
    }
}

/* A bad sector that a node has met may spoil a further block of its folio. */
static bool has_unknown_damage(void)
{
    struct sim_census *census = sim_census_take();
    bool has = false;

    for (size_t i = 0; i < census->n_objects; i++) {
        const struct counted *object = &census->objects[i];

        for (size_t j = 0; j < object->n_copies; j++) {
            has |= object->state == COUNTED_LIVE &&
                   object->copies[j].state == COPY_LATENT;
        }
    }
    sim_census_free(census);
    return has;
}

/* ----------------------------------------------------------------- failures */

/* The peers of a host without power get no reset, and must time out. */
static void fail_nodes(struct trial *trial, unsigned nodes)
{
    bool cuts_power = rng_one_in(&trial->rng, 2);

    trial->failed |= nodes;
    for (; nodes != 0; nodes &= nodes - 1) {
        unsigned index = (unsigned)__builtin_ctz(nodes);
        const struct sim_node *node = &sim_cluster.nodes[index];
        unsigned host = trial->claim.domains[DOMAIN_HOST][index];

        trace(TRACE_STEPS, "trial: node %u fails", node->id);
        service_hold(node);
        if (cuts_power && (host & ~trial->failed) == 0 &&
            node->machine->is_on) {
            machine_cut_power(node->machine);
        }
        process_kill(node->process);
    }
}

static bool await_margin(struct trial *trial)
{
    int64_t until_ns = now_ns() + PATIENCE_NS;

    while (!claim_fetch(&trial->claim) ||
           trial->claim.n_losable[DOMAIN_NODE] < 1) {
        if (now_ns() > until_ns) {
            return false;
        }
        thread_sleep(POLL_NS);
    }
    return true;
}

/* Repeat `gabion node VERB ID` until it succeeds. Returns whether it has. */
static bool insist(const char *verb, const struct sim_node *node)
{
    int64_t until_ns = now_ns() + PATIENCE_NS;

    while (gabion_run(PATIENCE_NS, "node %s %u", verb, node->id)->status != 0) {
        if (now_ns() > until_ns) {
            return false;
        }
        thread_sleep(POLL_NS);
    }
    return true;
}

/* A node that is being changed is the most likely one to be miscounted. */
static void fail_one_early(struct trial *trial)
{
    const struct sim_node *node =
        rng_one_in(&trial->rng, 4) ? cluster_pick(&trial->rng) : trial->subject;

    if (await_margin(trial) && (trial->claim.up & node_bit(node)) != 0) {
        fail_nodes(trial, node_bit(node));
        if (!rng_one_in(&trial->rng, 4)) {
            (void)insist("dead", node);
        }
        thread_sleep(rng_scale(&trial->rng, 100 * MILLISECOND, 3 * SECOND));
    }
}

/* ------------------------------------------------------------------ changes */

static void add_node(void)
{
    struct machine *host = cluster_add_host();
    char *address = cluster_next_address(host);

    if (!node_commands_is_adding() &&
        gabion_run(PATIENCE_NS, "node add %s", address)->status == 0) {
        service_enable(cluster_add_node(host));
        mounts_set_seeds(sim_cluster.seeds);
    }
    free(address);
}

static bool drain(const struct sim_node *node)
{
    if (gabion_run(PATIENCE_NS, "node drain %u", node->id)->status == 0) {
        return true;
    }
    add_node();
    return insist("drain", node);
}

/* The cluster may refuse any of these. */
static void begin_change(struct trial *trial)
{
    static const char *const changes[][2] = {
        { "weight", "30" }, { "weight", "300" }, { "zone", "rack1" },
        { "class", "hdd" }, { "class", "ssd" },
    };
    const char *const *change = PICK(&trial->rng, changes);
    uint64_t kind = rng_below(&trial->rng, 6);

    (void)gabion_run(PATIENCE_NS, "config set repair_limit 1M");
    if (kind < 3) {
        (void)drain(trial->subject);
    } else if (kind == 3) {
        add_node();
    } else {
        (void)gabion_run(PATIENCE_NS, "node %s %u %s", change[0],
                         trial->subject->id, change[1]);
    }
    thread_sleep(rng_scale(&trial->rng, 100 * MILLISECOND, 3 * SECOND));
}

/* The pair of nodes that has the fewest replicas, so that the shards can still
 * make a promise without it. */
static unsigned find_spare_zone(const struct claim *claim)
{
    unsigned spare = 0;
    int n_least = INT_MAX;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        unsigned zone = claim->domains[DOMAIN_ZONE][i] & claim->up;
        int n = 0;

        for (unsigned j = 0; j < claim->n_shards; j++) {
            n += __builtin_popcount(claim->shards[j].replicas & zone);
        }
        if (__builtin_popcount(zone) > 1 && n < n_least) {
            n_least = n;
            spare = zone;
        }
    }
    return spare;
}

/* The nodes of a new zone share no partition, but may share the stripes that
 * have yet to move. Status promises no zone then, but power can fail anyway. */
static void lose_new_zone(struct trial *trial)
{
    move_delay_ns = 8 * PATIENCE_NS;
    for (unsigned i = 0; i + 1 < sim_cluster.n_nodes; i += 2) {
        (void)gabion_run(PATIENCE_NS, "node zone %u %u pair%u", i + 1, i + 2,
                         i / 2);
    }
    thread_sleep(rng_scale(&trial->rng, 2 * SECOND, 6 * SECOND));
    if (claim_fetch(&trial->claim)) {
        fail_nodes(trial, find_spare_zone(&trial->claim));
    }
}

/* ----------------------------------------------------------------- promises */

/* monitoring.md: status makes promises for the cluster and for each class. */
static bool ask_status(struct trial *trial, struct promise *ret_promise)
{
    const struct claim *claim = &trial->claim;
    enum domain domain = (enum domain)rng_below(&trial->rng, N_DOMAINS);
    enum sim_class index = (enum sim_class)rng_below(&trial->rng, N_CLASSES);
    const struct claimed_class *class = &claim->classes[index];

    trial->witness = "status";
    /* "Healthy" promises more than the metadata may let a trial destroy. */
    sim_census_free(verdict_check(&trial->claim));
    if (!await_margin(trial)) {
        return false;
    }
    domain = claim->n_losable[domain] > 0 ? domain : DOMAIN_NODE;
    *ret_promise = (struct promise){ domain, (unsigned)claim->n_losable[domain],
                                     claim->up };
    if (class->n_losable[domain] > claim->n_losable[domain]) {
        ret_promise->n = (unsigned)class->n_losable[domain];
        ret_promise->among &= claim_fetch_class(index);
    }
    return true;
}

/* The failures that the codings and the replicas are meant to survive. */
static unsigned count_full_redundancy(const struct claim *claim)
{
    struct sim_census *census = sim_census_take();
    unsigned n = NODES_MAX;

    for (size_t i = 0; i < census->n_objects; i++) {
        if (census->objects[i].state == COUNTED_LIVE) {
            n = MIN(n, census->objects[i].m);
        }
    }
    for (unsigned i = 0; i < claim->n_shards; i++) {
        int n_replicas = __builtin_popcount(claim->shards[i].replicas);

        n = MIN(n, (unsigned)(n_replicas - 1) / 2);
    }
    sim_census_free(census);
    return n;
}

/* hosts.md: `gabion repair` "exits with 0 only if the cluster then has its full
 * redundancy". Status only supplies the nodes and the replicas here. */
static bool ask_repair(struct trial *trial, struct promise *ret_promise)
{
    trial->witness = "repair";
    if (gabion_run(2 * PATIENCE_NS, "repair")->status != 0 ||
        !claim_fetch(&trial->claim)) {
        return false;
    }
    *ret_promise =
        (struct promise){ DOMAIN_NODE, count_full_redundancy(&trial->claim),
                          trial->claim.up };
    return true;
}

/* operations.md: a drained node is empty once `gabion rebalance` has ended, and
 * only then can it be removed. Giving it up thus costs no redundancy. */
static bool ask_removal(struct trial *trial, struct promise *ret_promise)
{
    const struct sim_node *node = trial->subject;
    bool removes = rng_one_in(&trial->rng, 2);

    if (!ask_repair(trial, ret_promise) || !service_is_up(node)) {
        return false;
    }
    trial->witness = removes ? "node remove" : "rebalance";
    if (!drain(node) ||
        !(removes ? insist("remove", node)
                  : gabion_run(2 * PATIENCE_NS, "rebalance")->status == 0)) {
        return false;
    }
    fail_nodes(trial, node_bit(node));
    if (!claim_fetch(&trial->claim)) {
        return false;
    }
    ret_promise->among = trial->claim.up;
    ret_promise->n = MIN(ret_promise->n, count_full_redundancy(&trial->claim));
    return true;
}

/* ---------------------------------------------------------------- the trial */

/* A node may end because of an earlier fault of its disk, which is one failure
 * more than was promised. For the blocks, see verdict_find_excused(). */
static bool is_excused(const struct trial *trial)
{
    unsigned left = trial->claim.up & ~trial->failed;
    struct sim_census *census = sim_census_take();
    bool is = false;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        is |= (left & 1u << i) != 0 && !service_is_up(&sim_cluster.nodes[i]);
    }
    for (size_t i = 0; i < census->n_objects; i++) {
        const struct counted *object = &census->objects[i];

        is |= object->state == COUNTED_LIVE &&
              victims_margin(object, left) < 0 &&
              (verdict_find_excused(object) & left) != 0;
    }
    sim_census_free(census);
    return is;
}

static bool obtain_promise(struct trial *trial, struct promise *ret_promise)
{
    uint64_t kind = rng_below(&trial->rng, 8);

    if (trial->claim.n_losable[DOMAIN_NODE] > 1 && sim_cluster.n_nodes >= 6 &&
        rng_one_in(&trial->rng, 2)) {
        lose_new_zone(trial);
        return ask_status(trial, ret_promise);
    }
    if (kind == 0) {
        return ask_removal(trial, ret_promise);
    }
    /* A run has so little data that any repair_limit moves it in one batch. */
    if (kind > 1 && !rng_one_in(&trial->rng, 4)) {
        move_delay_ns = rng_scale(&trial->rng, SECOND, 2 * PATIENCE_NS);
    }
    if (!rng_one_in(&trial->rng, 4)) {
        begin_change(trial);
    }
    if (!rng_one_in(&trial->rng, 3)) {
        fail_one_early(trial);
    }
    /* The early failure alone must be survived too. */
    return (kind == 1 && ask_repair(trial, ret_promise)) ||
           ask_status(trial, ret_promise) || trial->failed != 0;
}

static const char *run(void *context)
{
    struct trial *trial = context;
    struct promise promise = { .n = 0 };
    struct sim_census *census;
    unsigned victims;
    char *problem;

    isolate();
    if (has_unknown_damage()) {
        return "unknown_damage";
    }
    trial->subject = cluster_pick(&trial->rng);
    if (!await_margin(trial) || !obtain_promise(trial, &promise)) {
        return "no_promise";
    }
    census = sim_census_take();
    victims = victims_choose(&promise, &trial->claim, census, &trial->rng);
    sim_census_free(census);
    fail_nodes(trial, victims);
    problem = readout_everything();
    if (problem == NULL) {
        return trial->witness;
    }
    if (!is_excused(trial)) {
        sim_fail("promise is broken",
                 "at %.3f s, `gabion %s` let the nodes %#x of %#x fail, but %s",
                 (double)trial->claim.begin_ns / SECOND, trial->witness,
                 victims, trial->claim.up, problem);
    }
    free(problem);
    return "excused";
}

int64_t trial_move_delay_ns(void)
{
    return move_delay_ns;
}

void trial_hold(struct rng *rng)
{
    static const char *const spared[] = { NULL };
    struct trial trial = { .rng = { rng_next(rng) } };

    branch_run("audit.trial", spared, run, &trial);
}

/* The steps of a lane come in bursts, which would all meet the same state. */
static void hold_trials(void *context)
{
    const int64_t *end_ns = context;
    int64_t n = choose("audit.trials", 0, 3);
    int64_t begin_ns = now_ns();

    for (int64_t i = 0; i < n; i++) {
        struct rng rng = rng_named("trial", (uint64_t)i);
        int64_t part_ns = (*end_ns - begin_ns) / n;

        (void)thread_wait(NULL, begin_ns + i * part_ns +
                                    (int64_t)rng_below(&rng, part_ns));
        trial_hold(&rng);
    }
}

void trials_start(int64_t end_ns)
{
    static int64_t kept_end_ns;

    kept_end_ns = end_ns;
    (void)thread_start(NULL, "trial", hold_trials, &kept_end_ns);
}
