/* Many seeds through the simulator of shards, and planted bugs that it must
 * find.
 *
 * SHARD_SIM_SEEDS (default 6) and SHARD_SIM_FIRST (1) choose the seeds; a
 * seed that fails is printed and fails again with SHARD_SIM_FIRST=n
 * SHARD_SIM_SEEDS=1. SHARD_SIM_SECONDS ends a long run early, SHARD_SIM_VERBOSE
 * tells what happens, SHARD_SIM_PLANTS is a sum of SIM_PLANT_*,
 * SHARD_SIM_TXN_PLANTS of TXN_PLANT_*; SHARD_SIM_NODES and SHARD_SIM_CALLS
 * change the size of the world. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "storaged/meta/txn/txn_coordinator.h"
#include "tests/run_suite.h"
#include "tests/sim/shard/shard_sim.h"

static char folder[64];

static uint64_t number_from(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

static struct sim_options options_of(uint64_t seed)
{
    return (struct sim_options){
        .seed = seed,
        .n_shards = seed % 2 == 0 ? SIM_SHARDS_MAX : 1,
        .n_nodes =
            (unsigned)number_from("SHARD_SIM_NODES", seed % 5 == 0    ? 5
                                                     : seed % 11 == 0 ? 1
                                                                      : 3),
        .n_calls = (unsigned)number_from("SHARD_SIM_CALLS", 300),
        .folder = folder,
        .plants = (unsigned)number_from("SHARD_SIM_PLANTS", 0),
        .coordinator_plants = (unsigned)number_from("SHARD_SIM_TXN_PLANTS", 0),
        .is_verbose = getenv("SHARD_SIM_VERBOSE") != NULL,
    };
}

static void make_folder(void)
{
    (void)snprintf(folder, sizeof folder, "%s/gabion-shardsim-XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(folder));
}

static void remove_folder(void)
{
    ck_assert_int_eq(rmdir(folder), 0);
}

static void add(struct sim_result *sum, const struct sim_result *result)
{
    sum->n_events += result->n_events;
    sum->n_entries += result->n_entries;
    sum->n_ops += result->n_ops;
    sum->n_repeats += result->n_repeats;
    sum->n_answers += result->n_answers;
    sum->n_reads += result->n_reads;
    sum->n_txns += result->n_txns;
    sum->n_aborts += result->n_aborts;
    sum->n_batches += result->n_batches;
    sum->n_long_batches += result->n_long_batches;
    sum->n_published += result->n_published;
    sum->n_moves += result->n_moves;
    sum->n_replays += result->n_replays;
    sum->n_loans += result->n_loans;
    sum->n_epochs += result->n_epochs;
    sum->n_leaders += result->n_leaders;
    sum->n_overlaps += result->n_overlaps;
    sum->n_crashes += result->n_crashes;
    sum->n_snapshots += result->n_snapshots;
    sum->n_installs += result->n_installs;
}

static void print(const struct sim_result *sum, uint64_t n)
{
    printf(
        "%" PRIu64 " seeds: %" PRIu64 " events, %" PRIu64 " entries, %" PRIu64
        " ops, %" PRIu64 " repeated, %" PRIu64 " answers, %" PRIu64
        " reads, %" PRIu64 " transactions (%" PRIu64 " aborted), %" PRIu64
        " leaders (%" PRIu64 " beside another), %" PRIu64 " crashes, %" PRIu64
        " snapshots, %" PRIu64 " installs, %" PRIu64
        " files published, %" PRIu64 " batches (%" PRIu64 " of several ops)\n",
        n, sum->n_events, sum->n_entries, sum->n_ops, sum->n_repeats,
        sum->n_answers, sum->n_reads, sum->n_txns, sum->n_aborts,
        sum->n_leaders, sum->n_overlaps, sum->n_crashes, sum->n_snapshots,
        sum->n_installs, sum->n_published, sum->n_batches, sum->n_long_batches);
    printf("%" PRIu64 " moves of slots, %" PRIu64 " chunks of changes, %" PRIu64
           " borrowed objects, %" PRIu64 " snapshots of the filesystem\n",
           sum->n_moves, sum->n_replays, sum->n_loans, sum->n_epochs);
}

START_TEST(seed_replays_exactly)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct sim_options options = options_of(seed);
        struct sim_result first;
        struct sim_result second;

        sim_run(&options, &first);
        sim_run(&options, &second);
        ck_assert_mem_eq(&first, &second, sizeof first);
    }
}
END_TEST

/* Moves take seconds, so their runs are longer. */
static void add_moves(struct sim_options *options)
{
    options->has_moves = true;
    options->has_whole_ops = options->seed % 6 != 0;
    options->has_stated_ops = options->seed % 6 != 2;
    options->n_calls *= 2;
}

/* At the lowest feature level; with whole-file ops; with ops that state their
 * inodes; with moves of slots; and with snapshots too. The last three run only
 * the seeds with several shards. */
START_TEST(no_seed_violates_anything)
{
    uint64_t n = number_from("SHARD_SIM_SEEDS", _i >= 2 ? 3 : 6);
    uint64_t first = number_from("SHARD_SIM_FIRST", 1);
    int64_t end_ms = clock_mono_ns() / 1000000 +
                     (int64_t)number_from("SHARD_SIM_SECONDS", 86400) * 1000;
    struct sim_result sum = { .n_events = 0 };
    uint64_t done = 0;

    while (done < n && clock_mono_ns() / 1000000 < end_ms) {
        struct sim_options options =
            options_of(_i >= 2 ? 2 * (first + done) : first + done);
        struct sim_result result;

        options.has_whole_ops = _i == 1;
        options.has_stated_ops = _i == 2;
        options.has_snapshots = _i == 4;
        if (_i >= 3) {
            add_moves(&options);
        }
        options.batch_ms = (unsigned)(options.seed % 3) * 20;
        sim_run(&options, &result);
        add(&sum, &result);
        done++;
        if (result.violation[0] != '\0') {
            printf("FAILED: %s\nSHARD_SIM_FIRST=%" PRIu64
                   " SHARD_SIM_SEEDS=1\n",
                   result.violation, first + done);
            (void)fflush(stdout);
            ck_abort_msg("%s", result.violation);
        }
    }
    print(&sum, done);
    ck_assert_uint_gt(sum.n_answers, 0);
    ck_assert_uint_gt(sum.n_reads, 0);
    ck_assert_int_eq(sum.n_epochs > 0, _i == 4);
    ck_assert_int_eq(sum.n_published > 0, _i == 1 || _i >= 3);
    ck_assert_int_eq(sum.n_long_batches > 0, _i >= 2);
    ck_assert_int_eq(sum.n_moves > 0 && sum.n_replays > 0 && sum.n_loans > 0,
                     _i >= 3);
}
END_TEST

/* Each planted bug, and the first seed that is tried; an even one has several
 * shards. SHARD_SIM_PLANT_FIRST and SHARD_SIM_PLANT_SEEDS search elsewhere. */
static const struct {
    const char *name;
    unsigned plants;
    unsigned coordinator_plants;
    uint64_t first;
} plants[] = {
    { "a log that lies about syncs", SIM_PLANT_LYING_SYNC, 0, 6 },
    { "an answer before the commit", SIM_PLANT_EARLY_ANSWER, 0, 1 },
    { "results that are not looked up", SIM_PLANT_NO_DEDUP, 0, 1 },
    { "a read without a term check", SIM_PLANT_NO_TERM_CHECK, 0, 3 },
    { "a read that does not wait for applying", SIM_PLANT_NO_APPLIED_WAIT, 0,
      1 },
    { "a database that lies about syncs", SIM_PLANT_LYING_DB_SYNC, 0, 5 },
    { "a compaction beyond the sync", SIM_PLANT_EARLY_COMPACT, 0, 3 },
    { "parts that are prepared after their end", SIM_PLANT_NO_TOMBSTONE, 0, 2 },
    { "a transaction without its commit", SIM_PLANT_NO_COMMIT, 0, 2 },
    { "locks that a new leader forgets", SIM_PLANT_LOST_LOCKS, 0, 10 },
    { "a transaction answered before its commit", 0, TXN_PLANT_EARLY_ANSWER,
      2 },
    { "directories moved without the lock", 0, TXN_PLANT_NO_MOVES_LOCK, 2 },
    { "directories moved without a walk", 0, TXN_PLANT_NO_WALK, 8 },
    { "failed ops of a batch that are finished", 0, TXN_PLANT_WHOLE_BATCH, 2 },
    { "changes that a move does not copy", SIM_PLANT_LOST_CHANGES, 0, 2 },
    { "slots that change while frozen", SIM_PLANT_NO_FREEZE, 0, 2 },
    { "a snapshot that does not wait for transactions",
      SIM_PLANT_NO_FINISH_WAIT, 0, 4 },
};

START_TEST(planted_bug_is_caught)
{
    uint64_t first = number_from("SHARD_SIM_PLANT_FIRST", plants[_i].first);
    uint64_t n = number_from("SHARD_SIM_PLANT_SEEDS", 200);

    for (uint64_t seed = first; seed < first + n; seed++) {
        struct sim_options options = options_of(seed);
        struct sim_result result;

        options.plants = plants[_i].plants;
        options.coordinator_plants = plants[_i].coordinator_plants;
        options.has_stated_ops =
            options.coordinator_plants == TXN_PLANT_WHOLE_BATCH;
        if (options.plants >= SIM_PLANT_LOST_CHANGES && options.n_shards > 1) {
            options.has_snapshots = options.plants == SIM_PLANT_NO_FINISH_WAIT;
            add_moves(&options);
        }
        sim_run(&options, &result);
        if (result.violation[0] != '\0') {
            printf("%s: %s\n", plants[_i].name, result.violation);
            return;
        }
    }
    ck_abort_msg("%s is not caught", plants[_i].name);
}
END_TEST

static TCase *add_case(Suite *suite, const char *name)
{
    TCase *tcase = tcase_create(name);

    tcase_add_checked_fixture(tcase, make_folder, remove_folder);
    tcase_set_timeout(tcase, 100000);
    suite_add_tcase(suite, tcase);
    return tcase;
}

int main(void)
{
    Suite *suite = suite_create("shard_sim");
    TCase *seeds = add_case(suite, "seeds");

    tcase_add_test(seeds, seed_replays_exactly);
    tcase_add_loop_test(seeds, no_seed_violates_anything, 0, 3);
    tcase_add_loop_test(add_case(suite, "moves"), no_seed_violates_anything, 3,
                        4);
    tcase_add_loop_test(add_case(suite, "snapshots"), no_seed_violates_anything,
                        4, 5);
    tcase_add_loop_test(add_case(suite, "plants"), planted_bug_is_caught, 0,
                        sizeof plants / sizeof plants[0]);
    return run_suite(suite);
}
