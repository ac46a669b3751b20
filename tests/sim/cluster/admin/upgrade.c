#include "tests/sim/cluster/admin/upgrade.h"

#include "common/feature.h"
#include "tests/sim/cluster/admin/action.h"
#include "tests/sim/cluster/audit/database.h"
#include "tests/sim/cluster/audit/verdict.h"
#include "tests/sim/cluster/run/report.h"

constexpr int64_t RISE_NS = 60 * SECOND;

/* The format of a shard's database is its level plus this. */
constexpr int FORMAT_BASE = 9;

static bool is_chosen;
static int64_t upgrade_ns; /* 0: the nodes are new from the start */

uint32_t upgrade_supported_level(void)
{
    return now_ns() < upgrade_ns ? FEATURE_LEVEL_FLOOR : FEATURE_LEVEL_MAX;
}

/* -1 if the node has no intact replica of the shard. */
static int64_t read_level(const struct sim_node *node, unsigned shard)
{
    sqlite3 *database = database_of_shard(node, shard);
    int64_t level = -1;

    if (database != nullptr) {
        level = database_number(database,
                                "SELECT value FROM meta WHERE key = 'format'") -
                FORMAT_BASE;
    }
    (void)sqlite3_close(database);
    return level;
}

static bool has_migrated_replica(void)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (read_level(&sim_cluster.nodes[i], 0) > FEATURE_LEVEL_FLOOR) {
            return true;
        }
    }
    return false;
}

void upgrade_choose(void)
{
    is_chosen = choose_flag("admin.upgrade", 15);
    upgrade_ns = is_chosen ? NEVER : 0;
}

void upgrade_start(void)
{
    if (!is_chosen) {
        return;
    }
    if (has_migrated_replica()) {
        sim_fail("level rises early", "no node supports it yet");
    }
    upgrade_ns =
        now_ns() + actions_left_ns() / 100 * choose("upgrade.percent", 5, 70);
    trace(TRACE_STEPS, "the nodes are upgraded in %.3f s",
          (double)(upgrade_ns - now_ns()) / SECOND);
}

/* verdict_condition */
static char *has_risen(const struct claim *claim,
                       const struct sim_census *,
                       void *)
{
    for (unsigned i = 0; i < claim->n_shards; i++) {
        int64_t level =
            read_level(&sim_cluster.nodes[claim->shards[i].newest], i);

        if (level != FEATURE_LEVEL_MAX) {
            return sim_format("shard %u is at level %d", i, (int)level);
        }
    }
    return nullptr;
}

void upgrade_count(void)
{
    if (is_chosen) {
        report_count("admin.upgrade_%s_faults",
                     has_migrated_replica() ? "under" : "after");
    }
}

void upgrade_await(void)
{
    if (is_chosen) {
        verdict_await("level does not rise", RISE_NS, has_risen, nullptr);
    }
}
