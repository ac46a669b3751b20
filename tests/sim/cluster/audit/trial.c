/* A trial begins in whatever state the run is in, and has four parts:
 *
 * 1. The clients and commands end, and so do the faults of links and disks.
 *    Nodes that are down stay down. Whatever fails later is thus the trial's
 *    own doing, and no writer can outdate a promise.
 * 2. In most trials the administrator begins up to three changes of the map,
 *    whose data moves slowly. Between them a node, host or zone may fail on the
 *    word of status, and be declared dead, removed, restarted or replaced. In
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
#include "tests/sim/cluster/audit/trial_changes.h"
#include "tests/sim/cluster/audit/verdict.h"
#include "tests/sim/cluster/audit/victims.h"
#include "tests/sim/cluster/mount/trap.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/os/branch.h"

struct trial {
    struct rng rng;
    const struct sim_node *subject; /* borrowed: the node that is changed */
    const char *witness;            /* the command that has promised */
    const char *change;             /* the last one that has begun */
    unsigned unsupervised; /* their services stand still in the branch */
    bool has_failed_early;
    struct claim claim; /* the latest */
    unsigned failed;    /* by the trial */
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
    if (disk != nullptr) {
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
    int64_t until_ns = now_ns() + TRIAL_PATIENCE_NS;

    while (!claim_fetch(&trial->claim) ||
           trial->claim.n_losable[DOMAIN_NODE] < 1) {
        if (now_ns() > until_ns) {
            return false;
        }
        thread_sleep(TRIAL_POLL_NS);
    }
    return true;
}

/* The widest domain of which one may fail, but sometimes a narrower one. */
static enum domain draw_domain(struct trial *trial)
{
    enum domain domain = DOMAIN_ZONE;

    while (domain != DOMAIN_NODE &&
           (trial->claim.n_losable[domain] < 1 || rng_one_in(&trial->rng, 2))) {
        domain--;
    }
    return domain;
}

/* hosts.md, "Replace a host": the node starts with empty disks. */
static void restart(struct trial *trial, struct sim_node *node, bool replaces)
{
    trace(TRACE_STEPS, "trial: node %u %s", node->id,
          replaces ? "is replaced" : "returns");
    if (!node->machine->is_on) {
        machine_boot(node->machine);
    }
    if (replaces) {
        cluster_wipe(node);
    }
    if ((trial->unsupervised & node_bit(node)) != 0) {
        service_renew(node);
    } else {
        service_release(node);
    }
    trial->unsupervised &= ~node_bit(node);
    trial->failed &= ~node_bit(node);
}

static void deal_with_failure(struct trial *trial, unsigned nodes)
{
    static const char *const names[] = { "remove", "replace", "return" };
    bool declares_dead = !rng_one_in(&trial->rng, 4);
    uint64_t kind = rng_below(&trial->rng, 6);

    for (; nodes != 0; nodes &= nodes - 1) {
        struct sim_node *node = &sim_cluster.nodes[__builtin_ctz(nodes)];

        if (declares_dead && trial_change_insist("dead", node)) {
            trial->change = "dead";
        }
        thread_sleep(rng_scale(&trial->rng, 100 * MILLISECOND, 3 * SECOND));
        if (kind == 0 && trial_change_insist("remove", node)) {
            trial->change = names[kind];
        } else if (kind == 1 || kind == 2) {
            restart(trial, node, kind == 1);
            trial->change = names[kind];
        }
    }
    thread_sleep(rng_scale(&trial->rng, 100 * MILLISECOND, 3 * SECOND));
}

/* A node that is being changed is the most likely one to be miscounted. */
static void fail_early(struct trial *trial)
{
    const struct sim_node *node =
        rng_one_in(&trial->rng, 4) ? cluster_pick(&trial->rng) : trial->subject;

    if (await_margin(trial) && (trial->claim.up & node_bit(node)) != 0) {
        unsigned nodes = trial->claim.up &
                         trial->claim.domains[draw_domain(trial)][node->id - 1];

        fail_nodes(trial, nodes);
        trial->has_failed_early = true;
        deal_with_failure(trial, nodes);
    }
}

/* ------------------------------------------------------------------ changes */

static void begin_change(struct trial *trial)
{
    const char *change = trial_change_any(trial->subject, &trial->rng);

    trial->change = change != nullptr ? change : trial->change;
    thread_sleep(rng_scale(&trial->rng, 100 * MILLISECOND, 3 * SECOND));
    sim_census_free(verdict_check(&trial->claim));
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
    trial->change = "zones";
    move_delay_ns = 8 * TRIAL_PATIENCE_NS;
    for (unsigned i = 0; i + 1 < sim_cluster.n_nodes; i += 2) {
        (void)gabion_run(TRIAL_PATIENCE_NS, "node zone %u %u pair%u", i + 1,
                         i + 2, i / 2);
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
    enum sim_class index = (enum sim_class)rng_below(&trial->rng, N_CLASSES);
    const struct claimed_class *class = &claim->classes[index];
    enum domain domain;

    trial->witness = "status";
    /* "Healthy" promises more than the metadata may let a trial destroy. */
    sim_census_free(verdict_check(&trial->claim));
    if (!await_margin(trial)) {
        return false;
    }
    domain = draw_domain(trial);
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
    if (gabion_run(2 * TRIAL_PATIENCE_NS, "repair")->status != 0 ||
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
    trial->change = "drain";
    trial->witness = removes ? "node remove" : "rebalance";
    if (!trial_change_drain(node, &trial->rng) ||
        !(removes
              ? trial_change_insist("remove", node)
              : gabion_run(2 * TRIAL_PATIENCE_NS, "rebalance")->status == 0)) {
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
        move_delay_ns = rng_scale(&trial->rng, SECOND, 2 * TRIAL_PATIENCE_NS);
    }
    (void)gabion_run(TRIAL_PATIENCE_NS, "config set repair_limit 1M");
    for (uint64_t n = rng_below(&trial->rng, 3); n < 3; n++) {
        if (!rng_one_in(&trial->rng, 5)) {
            begin_change(trial);
        }
        if (rng_one_in(&trial->rng, 3)) {
            fail_early(trial);
        }
        if (rng_one_in(&trial->rng, 2)) {
            trial->subject = cluster_pick(&trial->rng);
        }
    }
    /* The early failure alone must be survived too. */
    return (kind == 1 && ask_repair(trial, ret_promise)) ||
           ask_status(trial, ret_promise) || trial->has_failed_early;
}

static const char *run(void *context)
{
    static const char *const domain_names[] = { "nodes", "hosts", "zones" };
    struct trial *trial = context;
    struct promise promise = { .n = 0 };
    struct sim_census *census;
    unsigned victims;
    char *problem;

    trial->unsupervised = cluster_nodes_on(nullptr);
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
    if (problem == nullptr) {
        return sim_format("%s.%s.%s", trial->witness,
                          domain_names[promise.domain], trial->change);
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
    static const char *const spared[] = { nullptr };
    struct trial trial = { .rng = { rng_next(rng) }, .change = "unchanged" };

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

        (void)thread_wait(nullptr, begin_ns + i * part_ns +
                                       (int64_t)rng_below(&rng, part_ns));
        trial_hold(&rng);
    }
}

void trials_start(int64_t end_ns)
{
    static int64_t kept_end_ns;

    kept_end_ns = end_ns;
    (void)thread_start(nullptr, "trial", hold_trials, &kept_end_ns);
}
