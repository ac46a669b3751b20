/* What must happen once the faults have ended. */
#include <inttypes.h>
#include <stdlib.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/audit/audit.h"
#include "tests/sim/cluster/audit/churn.h"
#include "tests/sim/cluster/audit/database.h"
#include "tests/sim/cluster/audit/dormancy.h"
#include "tests/sim/cluster/audit/narrow.h"
#include "tests/sim/cluster/audit/replays.h"
#include "tests/sim/cluster/audit/steady.h"
#include "tests/sim/cluster/audit/verdict.h"

/* Retries back off for up to a minute, and the second search after a restart
 * follows a minute later. */
constexpr int64_t REPAIR_NS = 150 * SECOND;

/* Files stay for 3 minutes after the expiry of a session (mount.md). */
constexpr int64_t FREEING_NS = 300 * SECOND;

constexpr int64_t COMMAND_NS = 120 * SECOND;
constexpr int64_t AGREEING_NS = 60 * SECOND;

/* The last segment stays until its tombstones take 1 MiB
 * (design/block-store.md). */
constexpr unsigned EMPTY_SPACE_MAX = 1u << 20;

struct recovery {
    struct sim_census *first; /* owned: later objects are not examined */
    unsigned states;          /* of the copies that count */
    bool has_latent_damage;
};

/* --------------------------------------------------------------- redundancy */

static char *find_weak_stripe(struct recovery *recovery,
                              const struct claim *claim,
                              const struct counted *object)
{
    const unsigned *nodes = claim->domains[DOMAIN_NODE];

    /* fsck reports such a block even if another node has a surplus copy. */
    for (size_t i = 0; i < object->n_copies; i++) {
        recovery->has_latent_damage |= object->copies[i].state == COPY_LATENT;
    }
    for (unsigned i = 0; i < object->n_stripes; i++) {
        struct spread counted = spread_of(object, i, recovery->states);

        if (!spread_survives(&counted, object->k, claim->up, nodes,
                             object->m)) {
            return counted_describe(object, i);
        }
    }
    return nullptr;
}

/* verdict_condition */
static char *is_redundant(const struct claim *claim,
                          const struct sim_census *census,
                          void *context)
{
    struct recovery *recovery = context;
    char *problem = nullptr;

    recovery->has_latent_damage = false;
    for (size_t i = 0; problem == nullptr && i < recovery->first->n_objects;
         i++) {
        const struct counted *object =
            sim_census_find(census, recovery->first->objects[i].name);

        if (object != nullptr && object->state == COUNTED_LIVE) {
            problem = find_weak_stripe(recovery, claim, object);
        }
    }
    if (problem == nullptr &&
        (!claim->is_settled || !claim_has_shards_healed(claim->begin_ns - 1) ||
         !claim->is_healthy)) {
        return sim_format("no block is missing, but status has a problem");
    }
    return problem;
}

/* verdict_condition */
static char *is_collected(const struct claim *,
                          const struct sim_census *census,
                          void *context)
{
    const struct sim_census *first = context;

    for (size_t i = 0; i < first->n_objects; i++) {
        const struct counted *object =
            sim_census_find(census, first->objects[i].name);

        if (first->objects[i].state == COUNTED_GARBAGE && object != nullptr &&
            object->state == COUNTED_GARBAGE) {
            return counted_describe(object, 0);
        }
    }
    return nullptr;
}

/* ----------------------------------------------------------------- metadata */

static bool has_damaged_database(const struct disk *disk)
{
    for (const struct damage *damage = disk != nullptr ? disk_damages(disk)
                                                       : nullptr;
         damage != nullptr; damage = damage->next) {
        if (damage->gone_ns == NEVER &&
            (damage->kind & (FILE_SHARD | FILE_RAFT | FILE_INDEX)) != 0) {
            return true;
        }
    }
    return false;
}

static bool needs_scrub(const struct recovery *recovery)
{
    bool needs = recovery->has_latent_damage;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        const struct sim_node *node = &sim_cluster.nodes[i];

        needs |= cluster_has(node) && (has_damaged_database(node->disk) ||
                                       has_damaged_database(node->ssd));
    }
    return needs;
}

/* Returns false if the replicas have not applied the same entries. */
static bool compare_replica(sqlite3 *reference,
                            const struct sim_node *node,
                            unsigned shard)
{
    static const char query[] = "SELECT applied FROM counter";
    sqlite3 *database = database_of_shard(node, shard);
    bool is_level =
        reference != nullptr && database != nullptr &&
        database_number(database, query) == database_number(reference, query);
    const char *table =
        is_level ? database_compare(reference, database) : nullptr;

    if (table != nullptr) {
        sim_fail("replicas differ", "in the table %s of shard %u on node %u",
                 table, shard, node->id);
    }
    (void)sqlite3_close(database);
    return is_level;
}

static bool has_other_members(unsigned shard, unsigned replicas)
{
    struct claim claim;

    return claim_fetch(&claim) && claim.shards[shard].replicas != replicas;
}

/* Returns false if a replica has moved since the last status, as it does when a
 * new disk registers. */
static bool compare_shard(unsigned shard)
{
    const struct claimed_shard claimed = claim_latest()->shards[shard];
    unsigned left = claimed.replicas & ~(1u << claimed.newest);
    int64_t begin_ns = now_ns();

    while (left != 0) {
        sqlite3 *reference =
            database_of_shard(&sim_cluster.nodes[claimed.newest], shard);

        for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
            if ((left & 1u << i) != 0 &&
                compare_replica(reference, &sim_cluster.nodes[i], shard)) {
                left &= ~(1u << i);
            }
        }
        (void)sqlite3_close(reference);
        if (now_ns() - begin_ns > AGREEING_NS) {
            if (has_other_members(shard, claimed.replicas)) {
                return false;
            }
            sim_fail("replicas differ",
                     "those of shard %u on the nodes %#x are damaged, or never "
                     "level with node %u",
                     shard, left, claimed.newest + 1);
        }
        thread_sleep(left != 0 ? 700 * MILLISECOND : 0);
    }
    return true;
}

static void check_with_fsck(const char *options)
{
    const struct process *fsck = gabion_run(COMMAND_NS, "fsck%s", options);

    if (fsck->status != 0) {
        sim_fail("fsck is not clean", "exit status %d: %s %s", fsck->status,
                 fsck->output, fsck->last_error);
    }
}

void audit_recovery(void)
{
    struct recovery recovery = { .first = sim_census_take(),
                                 .states = COPY_INTACT | COPY_LATENT };
    struct program *program =
        choose_flag("audit.churn", 20) ? churn_prepare() : nullptr;

    if (program != nullptr) {
        churn_start(SECOND);
    }
    verdict_await("redundancy does not return",
                  REPAIR_NS + sim_cluster.dead_after_ns, is_redundant,
                  &recovery);
    if (program != nullptr) {
        verdict_await("garbage stays", REPAIR_NS, is_collected, recovery.first);
        churn_stop();
        churn_remove(program);

        /* Its own writes may have left out a node that it considered slow. */
        sim_census_free(recovery.first);
        recovery.first = sim_census_take();
        verdict_await("redundancy does not return", REPAIR_NS, is_redundant,
                      &recovery);
    }
    /* A node that finds a damaged database restarts, which ends its scrub. */
    if (needs_scrub(&recovery)) {
        for (unsigned i = 0;
             i < 3 && gabion_run(COMMAND_NS, "scrub --now")->status != 0; i++) {
            verdict_await("redundancy does not return", REPAIR_NS, is_redundant,
                          &recovery);
        }
        recovery.states = COPY_INTACT;
        verdict_await("damage outlasts a scrub", REPAIR_NS, is_redundant,
                      &recovery);
    }
    narrow_await_conversion();
    check_with_fsck("");
    for (unsigned i = 0; i < claim_latest()->n_shards; i++) {
        for (unsigned n_moves = 0; !compare_shard(i); n_moves++) {
            if (n_moves > 0) {
                sim_fail("replicas keep moving", "those of shard %u", i);
            }
        }
    }
    sim_census_free(recovery.first);
}

/* -------------------------------------------------------------------- space */

static char *find_leftover_rows(const struct claim *claim, unsigned shard)
{
    static const char *const leftovers[] = {
        "inode WHERE nlink = 0",
        "inode WHERE mode & 0xf000 <> 0x4000",
        "orphan",
        "extent",
        "inline_data",
        "symlink",
        "cut",
        "loan",
        "kept",
        "trash",
        "old_inode",
        "old_dentry",
        "old_extent",
        "intent",
    };
    sqlite3 *database = database_of_shard(
        &sim_cluster.nodes[claim->shards[shard].newest], shard);
    char *problem = database == nullptr
                        ? sim_format("shard %u is damaged", shard)
                        : nullptr;

    for (size_t i = 0;
         problem == nullptr && i < sizeof leftovers / sizeof *leftovers; i++) {
        char *query = sim_format("SELECT count(*) FROM %s", leftovers[i]);
        int64_t n = database_number(database, query);

        if (n != 0) {
            problem = sim_format("shard %u has %" PRId64 " rows in %s", shard,
                                 n, leftovers[i]);
        }
        free(query);
    }
    (void)sqlite3_close(database);
    return problem;
}

static bool has_grace_period(const struct claim *claim)
{
    bool has = false;

    for (unsigned i = 0; !has && i < claim->n_shards; i++) {
        sqlite3 *database =
            database_of_shard(&sim_cluster.nodes[claim->shards[i].newest], i);

        has = database != nullptr &&
              database_number(
                  database,
                  "SELECT 1 FROM meta, orphan"
                  " WHERE key LIKE 'expired:%' OR key LIKE 'dormant:%'") == 1;
        (void)sqlite3_close(database);
    }
    return has;
}

/* Whether the nodes have no garbage, orphans or surplus copies. */
static bool has_only_live_blocks(const struct claim *claim,
                                 const struct sim_census *census)
{
    int64_t n_live = 0;

    for (size_t i = 0; i < census->n_objects; i++) {
        const struct counted *object = &census->objects[i];

        if (object->state == COUNTED_GARBAGE) {
            return false;
        }
        n_live += (int64_t)object->n_stripes * (object->k + object->m);
    }
    return claim->n_blocks <= n_live;
}

/* verdict_condition */
static char *is_empty(const struct claim *claim,
                      const struct sim_census *census,
                      void *)
{
    char *problem = nullptr;

    for (size_t i = 0; i < census->n_objects; i++) {
        const struct counted *object = &census->objects[i];

        if (object->state != COUNTED_UNKNOWN || claim->n_blocks > 0) {
            return counted_describe(
                object, object->n_copies > 0 ? object->copies->stripe : 0);
        }
    }
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        const struct sim_node *node = &sim_cluster.nodes[i];

        if (cluster_has(node) && copies_space(node) > EMPTY_SPACE_MAX) {
            return sim_format("the segments of node %u take %" PRIu64 " bytes",
                              node->id, copies_space(node));
        }
    }
    if (claim->n_blocks > 0 || !claim->is_healthy) {
        return sim_format("no object is left, but status has a problem");
    }
    for (unsigned i = 0; problem == nullptr && i < claim->n_shards; i++) {
        problem = find_leftover_rows(claim, i);
    }
    return problem;
}

/* verdict_condition */
static char *is_empty_but_for_grace(const struct claim *claim,
                                    const struct sim_census *census,
                                    void *context)
{
    return claim->is_settled && claim_has_shards_healed(claim->begin_ns - 1) &&
                   has_only_live_blocks(claim, census) &&
                   has_grace_period(claim)
               ? nullptr
               : is_empty(claim, census, context);
}

/* Idle time is expensive, so only some seeds wait for minutes. */
void audit_emptiness(void)
{
    bool is_patient = choose_flag("audit.patient", 15);
    bool has_wounds = choose_flag("fault.steady", 30);

    if (choose_flag("fault.replays", 20)) {
        replays_check();
    }
    if (choose_flag("fault.narrow", 15)) {
        narrow_check();
    }
    if (has_wounds) {
        steady_check();
    }
    if (choose_flag("fault.dormancy", 15)) {
        dormancy_check();
    }
    if (is_patient) {
        dormancy_evict_all();
    } else {
        (void)gabion_require(COMMAND_NS, "config set orphan_after 2s");
    }
    verdict_await("space is not freed",
                  FREEING_NS + 3 * sim_cluster.orphan_after_ns,
                  is_patient ? is_empty : is_empty_but_for_grace, nullptr);
    /* Files that steady_check() has destroyed may be in a grace period. */
    check_with_fsck(has_wounds && claim_latest()->n_blocks > 0 ? " --metadata"
                                                               : "");
}
