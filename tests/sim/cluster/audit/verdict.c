/* The cluster keeps working while the command runs, so the disks are read
 * before and after it. An object must be live in both readings, and a copy
 * counts if it is in either. So does one whose damage its node has not yet
 * found. */
#include "tests/sim/cluster/audit/verdict.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/audit/audit.h"
#include "tests/sim/cluster/audit/database.h"
#include "tests/sim/cluster/audit/trial.h"
#include "tests/sim/cluster/run/lane.h"

/* How far the files of a replica can be behind it. */
constexpr int64_t LAG_NS = 2 * SECOND;

constexpr int64_t POLL_MAX_NS = 10 * SECOND;

/* Indexes from here on stand for copies that are only assumed to exist. */
constexpr unsigned ASSUMED_INDEX = 32;

/* Returns the claim that is false for a thing that needs `k` parts and should
 * have `m` more, or NULL. */
static char *refute(const struct claim *claim,
                    const struct spread *spread,
                    unsigned k,
                    unsigned m)
{
    static const char *const names[] = { "nodes", "hosts", "zones" };

    for (unsigned i = 0; i < N_DOMAINS; i++) {
        if (claim->n_losable[i] > 0 &&
            !spread_survives(spread, k, claim->up, claim->domains[i],
                             (unsigned)claim->n_losable[i])) {
            return sim_format("%d more %s may fail", claim->n_losable[i],
                              names[i]);
        }
    }
    if (claim->is_healthy && !spread_survives(spread, k, claim->up,
                                              claim->domains[DOMAIN_NODE], m)) {
        return sim_format("the cluster is healthy");
    }
    return nullptr;
}

/* ----------------------------------------------------------------- metadata */

/* Add each node that has a file of a shard to that shard's set. */
static void find_replicas(unsigned holders[SHARDS_MAX])
{
    for (unsigned shard = 0; shard < claim_latest()->n_shards; shard++) {
        for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
            holders[shard] |=
                database_exists(&sim_cluster.nodes[i], shard) ? 1u << i : 0;
        }
    }
}

static void check_shard(const struct claim *claim,
                        unsigned shard,
                        unsigned holders)
{
    unsigned replicas = claim->shards[shard].replicas;
    unsigned n = (unsigned)__builtin_popcount(replicas);
    struct spread spread;
    char *wrong;

    for (unsigned i = 0; i < NODES_MAX; i++) {
        spread.held[i] = holders & replicas & 1u << i;
    }
    wrong = refute(claim, &spread, n / 2 + 1, (n - 1) / 2);
    if (wrong != nullptr) {
        sim_fail("status is false",
                 "it claims that %s, but shard %u belongs on the nodes %#x, is "
                 "on %#x, and %#x are up",
                 wrong, shard, replicas, holders, claim->up);
    }
}

/* ------------------------------------------------------------------- blocks */

unsigned verdict_find_excused(const struct counted *object)
{
    unsigned nodes = 0;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (events_between(EVENT_NODE_POWER, sim_cluster.nodes[i].machine,
                           object->unwritten_ns, object->committed_ns)) {
            nodes |= 1u << i;
        }
    }
    return nodes;
}

static char *refute_object(const struct claim *claim,
                           const struct counted *before,
                           const struct counted *after,
                           unsigned excused)
{
    for (unsigned stripe = 0; stripe < before->n_stripes; stripe++) {
        struct spread spread =
            spread_of(before, stripe, COPY_INTACT | COPY_LATENT);
        struct spread later =
            spread_of(after, stripe, COPY_INTACT | COPY_LATENT);
        char *wrong;

        for (unsigned i = 0; i < NODES_MAX; i++) {
            spread.held[i] |= later.held[i] | (uint64_t)(excused & 1u << i)
                                                  << ASSUMED_INDEX;
        }
        wrong = refute(claim, &spread, before->k, before->m);
        if (wrong != nullptr) {
            char *places = counted_describe(after, stripe);
            char *text = sim_format(
                "at %.3f s it claimed that %s, with the nodes %#x up, but %s",
                (double)claim->begin_ns / SECOND, wrong, claim->up, places);

            free(places);
            free(wrong);
            return text;
        }
    }
    return nullptr;
}

/* A replica that lags still has the rows of deleted objects. This waits for one
 * that has applied all that was committed by now. */
static bool is_still_live(const struct counted *object)
{
    unsigned shard = counted_shard(object);
    int64_t needed = INT64_MAX;
    bool is_live = true;
    bool is_current = false;

    while (is_live && !is_current) {
        struct sim_census *census;
        const struct counted *now;
        struct claim claim;

        if (claim_fetch(&claim) && claim.shards[shard].is_serving) {
            needed = MIN(needed, claim.shards[shard].applied);
        }
        thread_sleep(LAG_NS);
        census = sim_census_take();
        now = sim_census_find(census, object->name);
        is_live = now != nullptr && now->state == COUNTED_LIVE;
        is_current = census->applied[shard] >= needed;
        sim_census_free(census);
    }
    return is_live;
}

static void check_objects(const struct claim *claim,
                          const struct sim_census *before)
{
    struct sim_census *after = nullptr;
    char *problem = nullptr;

    for (size_t i = 0; i < before->n_objects && problem == nullptr; i++) {
        const struct counted *object = &before->objects[i];
        const struct counted *later;
        char *doubt = object->state == COUNTED_LIVE
                          ? refute_object(claim, object, object, 0)
                          : nullptr;

        if (doubt == nullptr) {
            continue;
        }
        free(doubt);
        after = after != nullptr ? after : sim_census_take();
        later = sim_census_find(after, object->name);
        if (later != nullptr && later->state == COUNTED_LIVE) {
            problem = refute_object(claim, object, later,
                                    verdict_find_excused(object));
        }
        if (problem != nullptr && is_still_live(object)) {
            sim_fail("status is false", "%s", problem);
        }
    }
    free(problem);
    if (after != nullptr) {
        sim_census_free(after);
    }
}

/* ---------------------------------------------------------------- interface */

struct sim_census *verdict_check(struct claim *ret_claim)
{
    struct sim_census *census = sim_census_take();
    const struct process *ended[NODES_MAX] = { nullptr };
    unsigned holders[SHARDS_MAX] = { 0 };

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        const struct process *process = sim_cluster.nodes[i].process;

        ended[i] = process != nullptr && !process->is_alive ? process : nullptr;
    }
    find_replicas(holders);
    if (!claim_fetch(ret_claim)) {
        return census;
    }
    find_replicas(holders);
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if ((ret_claim->up & 1u << i) != 0 &&
            sim_cluster.nodes[i].process == ended[i]) {
            sim_fail("status is false", "node %u is not up", i + 1);
        }
    }
    for (unsigned i = 0; i < ret_claim->n_shards; i++) {
        check_shard(ret_claim, i, holders[i]);
    }
    check_objects(ret_claim, census);
    report_count("audit.status.losable-%d",
                 MAX(ret_claim->n_losable[DOMAIN_NODE], 0));
    return census;
}

/* Writes that a fault has interrupted leave orphans. With small blocks, those
 * can raise the alarm (failures.md, "The mass-deletion alarm"). */
static void end_alarm(int64_t limit_ns)
{
    if (events_between(EVENT_DELAY, nullptr, 0, now_ns())) {
        report_count("audit.alarm");
        (void)gabion_run(limit_ns, "scrub --allow-deletion");
    }
}

void verdict_await(const char *check,
                   int64_t limit_ns,
                   verdict_condition *condition,
                   void *context)
{
    int64_t begin_ns = now_ns();

    for (;;) {
        int64_t waited_ns = now_ns() - begin_ns;
        /* The census reads only the shards of the previous claim. */
        unsigned n_read = claim_latest()->n_shards;
        struct claim claim;
        struct sim_census *census = verdict_check(&claim);
        char *problem = claim.n_shards > 0 && claim.n_shards <= n_read &&
                                census->is_complete
                            ? condition(&claim, census, context)
                            : sim_format("status fails, a shard is new, or no "
                                         "replica of a shard is readable");

        sim_census_free(census);
        if (problem == nullptr) {
            return;
        }
        if (waited_ns > limit_ns) {
            sim_fail(check, "after %" PRId64 " s, %s; status: %s",
                     waited_ns / SECOND, problem,
                     gabion_run(limit_ns, "status")->output);
        }
        trace(TRACE_STEPS, "audit waits: %s", problem);
        free(problem);
        if (claim.has_alarm) {
            end_alarm(limit_ns);
        }
        thread_sleep(MIN(SECOND + waited_ns / 4, POLL_MAX_NS));
    }
}

static void watch(void *lane)
{
    struct claim claim;
    struct rng rng;

    while (lane_next(lane, &rng)) {
        sim_census_free(verdict_check(&claim));
    }
}

void audit_start(int64_t end_ns)
{
    int64_t gap_ns = choose_scale("audit.gap_ms", 1500, 10000) * MILLISECOND;
    struct claim claim;

    sim_census_free(verdict_check(&claim));
    (void)thread_start(nullptr, "audit", watch,
                       lane_new("audit", gap_ns, end_ns));
    sim_census_watch_puts();
    trials_start(end_ns);
}
