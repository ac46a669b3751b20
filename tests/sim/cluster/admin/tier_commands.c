/* Classes of disks and tiers: see tiers.md. The clusters are too small for two
 * classes, so one tier names a class, and the other uses all nodes. */
#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/audit/claim.h"
#include "tests/sim/cluster/workload/work.h"

constexpr int64_t POLL_NS = 3 * SECOND;

static bool has_tiers(void)
{
    return choose_flag("admin.tiers", 30);
}

static bool names_ssd(void)
{
    return choose_flag("tiers.ssd", 70);
}

static const char *class_name(bool is_named)
{
    return is_named == names_ssd() ? "ssd" : "hdd";
}

static bool set_policy(void)
{
    const struct sim_cluster *c = &sim_cluster;
    bool encrypts = c->has_keys && choose_flag("tiers.encrypted", 40);
    int after_s = (int)choose_scale("tiers.after", 1, 15);

    return gabion_run(SETTLE_NS,
                      "policy " WORK_DIRECTORY
                      " copies:%u%s%s --cold ec:%u+%u%s --after %ds -R",
                      c->m + 1, names_ssd() ? ",ssd" : "",
                      encrypts ? ",encrypted" : "", c->k, c->m,
                      names_ssd() ? "" : ",hdd", after_s)
               ->status == 0;
}

/* The class gets nodes until it has enough failure domains. */
void tier_commands_prepare(void)
{
    struct sim_cluster *c = &sim_cluster;
    unsigned n;

    if (!has_tiers()) {
        return;
    }
    n = c->m + (names_ssd() ? 1 : c->k) +
        (unsigned)choose("tiers.spares", 0, 1);
    for (unsigned id = 1; id <= c->n_nodes; id++) {
        (void)gabion_require(SETTLE_NS, "node class %u %s", id,
                             class_name(id <= n));
    }
    while (!set_policy()) {
        if (++n > c->n_nodes) {
            sim_fail("call fails without a fault", "tiers are refused");
        }
        (void)gabion_require(SETTLE_NS, "node class %u %s", n,
                             class_name(true));
    }
    c->n_fewest = c->m + 1;
    c->may_need_all |= c->m < 2;
}

static bool move(struct rng *rng)
{
    return administrator_attend(
        gabion_start("tier " WORK_DIRECTORY " --%s",
                     rng_one_in(rng, 2) ? "hot" : "cold"),
        rng);
}

static bool reclassify(struct rng *rng)
{
    unsigned id = cluster_pick(rng)->id;

    return administrator_change(
        gabion_start("node class %u %s", id, class_name(rng_one_in(rng, 2))),
        rng);
}

void tier_commands_start(int64_t gap_ns)
{
    static const struct action commands[] = {
        { "admin.tier_move", 80, 100, move },
        { "admin.node_class", 60, 60, reclassify },
        { 0 },
    };

    if (has_tiers()) {
        actions_start(&(struct action_lane){ "admin.tier_commands", commands,
                                             gap_ns, false, nullptr });
    }
}

void tier_commands_finish(void)
{
    for (unsigned i = 0; has_tiers() && i < sim_cluster.n_nodes; i++) {
        if (cluster_has(&sim_cluster.nodes[i])) {
            /* This fails for a node whose removal has just taken effect. */
            (void)gabion_run(SETTLE_NS, "node class %u %s", i + 1,
                             class_name(true));
        }
    }
}

void tier_commands_await_cold(void)
{
    int64_t until_ns = now_ns() + 2 * SETTLE_NS;

    while (has_tiers()) {
        const struct process *command =
            gabion_require(SETTLE_NS, "tier " WORK_DIRECTORY " --json");
        json_t *report = gabion_json(command);
        json_int_t hot =
            json_integer_value(json_object_get(report, "hot_bytes"));
        json_int_t cold =
            json_integer_value(json_object_get(report, "cold_bytes"));

        json_decref(report);
        /* The other checks decide whether any object may be lost. */
        if (hot == 0 || claim_latest()->n_lost > 0) {
            report_count("audit.tiers.%s", hot > 0    ? "lost"
                                           : cold > 0 ? "arrived"
                                                      : "empty");
            return;
        }
        if (now_ns() > until_ns) {
            sim_fail("unused data stays hot", "%s", command->output);
        }
        thread_sleep(POLL_NS);
    }
}
