/* Commands that change policies and settings: see policies.md and settings.md.
 */
#include <inttypes.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/permit.h"
#include "tests/sim/cluster/workload/work.h"

constexpr unsigned PARITY_MAX = 3;

static struct period {
    const char *name;
    const int64_t *first_ns;
    int64_t min_s;
    bool may_differ;
} periods[] = {
    { "dead_after", &sim_cluster.dead_after_ns, 2, false },
    { "scrub_period", &sim_cluster.scrub_period_ns, 5, false },
    { "rewrite_after", &sim_cluster.rewrite_after_ns, 1, false },
    { "orphan_after", &sim_cluster.orphan_after_ns, 40, false },
};

static bool may_default_differ;
static bool may_limit_repair;

struct coding {
    unsigned k;
    unsigned m;
};

/* From now on, the cluster keeps enough nodes for the result. */
static struct coding draw_coding(unsigned m_min, struct rng *rng)
{
    struct sim_cluster *c = &sim_cluster;
    unsigned width =
        rng_one_in(rng, 3) ? MAX(cluster_size(), c->n_needed) : c->n_needed;
    unsigned m = 1 + (unsigned)rng_below(rng, PARITY_MAX);
    struct coding coding = { .m = MIN(MAX(m, m_min), width - 1) };

    coding.k = 1 + (unsigned)rng_below(rng, width - coding.m);
    c->n_needed = MAX(c->n_needed, coding.k + coding.m);
    c->may_need_all |= coding.m < 2;
    return coding;
}

bool setting_commands_set_policy(struct rng *rng)
{
    struct coding coding =
        draw_coding(run_is_tolerant() ? sim_cluster.m : 1, rng);
    bool compresses = rng_one_in(rng, 2);
    bool encrypts = rng_one_in(rng, 2) && sim_cluster.has_keys;
    bool is_recursive = !rng_one_in(rng, 4);
    char text[32] = "default";

    if (rng_one_in(rng, 2)) {
        (void)snprintf(text, sizeof text, "ec:%u+%u", coding.k, coding.m);
    }
    return administrator_change(
        gabion_start("policy " WORK_DIRECTORY " %s%s%s%s", text,
                     compresses ? ",zstd" : "", encrypts ? ",encrypted" : "",
                     is_recursive ? " -R" : ""),
        rng);
}

/* After a weaker default, the cluster would not be healthy with the first. */
static bool set_default(struct rng *rng)
{
    struct coding coding = draw_coding(sim_cluster.m, rng);

    may_default_differ = true;
    return administrator_change(
        gabion_start("config set policy ec:%u+%u --yes", coding.k, coding.m),
        rng);
}

static bool set_period(struct rng *rng)
{
    struct period *period = &PICK(rng, periods);
    int64_t seconds =
        rng_one_in(rng, 5) ? 0 : rng_scale(rng, period->min_s, 100);

    period->may_differ = true;
    return administrator_change(
        gabion_start("config set %s %" PRId64 " --yes", period->name, seconds),
        rng);
}

static bool limit_repair(struct rng *rng)
{
    static const char *const limits[] = { "1M", "10M", "unlimited" };

    may_limit_repair = true;
    return administrator_change(
        gabion_start("config set repair_limit %s", PICK(rng, limits)), rng);
}

static bool set_strictness(struct rng *rng)
{
    bool may_be_strict = sim_cluster.is_strict || !run_is_tolerant();

    return administrator_change(
        gabion_start("config set strict_policy %s",
                     rng_one_in(rng, 2) && may_be_strict ? "yes" : "no"),
        rng);
}

const struct action setting_commands[] = {
    { "admin.policy", 70, 100, setting_commands_set_policy },
    { "admin.default_policy", 50, 50, set_default },
    { "admin.period", 50, 50, set_period },
    { "admin.repair_limit", 30, 20, limit_repair },
    { "admin.strict_policy", 30, 20, set_strictness },
    { 0 },
};

void setting_commands_prepare(void)
{
    may_limit_repair = choose_flag("admin.slow_repair", 25);
    if (may_limit_repair) {
        (void)gabion_require(SETTLE_NS, "config set repair_limit 1M");
    }
}

void setting_commands_finish(void)
{
    if (may_limit_repair) {
        (void)gabion_require(SETTLE_NS, "config set repair_limit unlimited");
    }
    for (size_t i = 0; i < sizeof periods / sizeof *periods; i++) {
        if (periods[i].may_differ) {
            (void)gabion_require(SETTLE_NS, "config set %s %" PRId64 " --yes",
                                 periods[i].name,
                                 *periods[i].first_ns / SECOND);
        }
    }
}

void setting_commands_restore_default(void)
{
    if (may_default_differ) {
        (void)gabion_require(SETTLE_NS, "config set policy ec:%u+%u --yes",
                             sim_cluster.k, sim_cluster.m);
    }
}
