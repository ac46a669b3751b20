/* The model against closed formulas, and against a cluster that is simulated
 * block by block, at rates at which it loses data often. */
#include <math.h>
#include <string.h>

#include <check.h>

#include "cluster/health/loss_model.h"
#include "common/mix64.h"
#include "tests/run_suite.h"

/* In this test a node fails once a year, which is 1,000 ticks. */
constexpr double TICK_S = LOSS_YEAR_S / 1000;
constexpr unsigned N_LISTS = 12;
constexpr unsigned BLOCKS_MAX = 6;

static const struct scenario {
    uint32_t n_nodes, k, m;
    unsigned n_failures;
    double rebuild, delay; /* in ticks, of one disk */
} scenarios[] = {
    { 12, 4, 2, 300000, 12, 4 },
    { 12, 4, 1, 20000, 12, 4 },
    { 12, 4, 1, 20000, 1, 10 },
    { 6, 4, 2, 100000, 5, 10 },
};

static struct loss_model model_of(const struct scenario *scenario)
{
    return (struct loss_model){
        .assumed = { .loss_percent = -100 * expm1(-1),
                     .bytes_per_s = 1,
                     .replace_s = scenario->delay * TICK_S,
                     .dead_after_s = scenario->delay * TICK_S },
        .n_nodes = scenario->n_nodes,
        .k = scenario->k,
        .m = scenario->m,
        .n_lists = N_LISTS,
        .node_bytes = scenario->rebuild * TICK_S,
    };
}

/* Blocks are rebuilt one after the other, the most endangered list first. A
 * list that has lost too many is counted and made whole. */
struct world {
    const struct scenario *scenario;
    uint64_t n_draws;
    uint32_t nodes[N_LISTS][BLOCKS_MAX];
    double due[N_LISTS][BLOCKS_MAX]; /* when its repair may begin; 0: intact */
    double now;
    double *rebuilding; /* an element of `due`, or NULL */
    double rebuilt;     /* when that ends */
    unsigned n_lists_lost, n_losses;
};

/* A random number from 0 to below 1. */
static double draw(struct world *world)
{
    return (double)(mix64(++world->n_draws * 0x9e3779b97f4a7c15u) >> 11) *
           0x1p-53;
}

static uint32_t count_lacking(const struct world *world, uint32_t list)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < BLOCKS_MAX; i++) {
        n += world->due[list][i] > 0;
    }
    return n;
}

static void draw_lists(struct world *world)
{
    const struct scenario *scenario = world->scenario;

    for (uint32_t list = 0; list < N_LISTS; list++) {
        uint32_t n_wanted = scenario->k + scenario->m;

        for (uint32_t node = scenario->n_nodes; node > 0; node--) {
            if (draw(world) * node < n_wanted) {
                world->nodes[list][--n_wanted] = node;
            }
        }
    }
}

static void fail_node(struct world *world, uint32_t node)
{
    unsigned n_before = world->n_lists_lost;

    for (uint32_t list = 0; list < N_LISTS; list++) {
        for (uint32_t i = 0; i < BLOCKS_MAX; i++) {
            if (world->nodes[list][i] == node && world->due[list][i] == 0) {
                world->due[list][i] = world->now + world->scenario->delay;
            }
        }
        if (count_lacking(world, list) > world->scenario->m) {
            memset(world->due[list], 0, sizeof world->due[list]);
            world->n_lists_lost++;
        }
    }
    world->n_losses += world->n_lists_lost > n_before;
}

/* Choose the next block. Returns when to try again if none is due. */
static double choose_block(struct world *world)
{
    uint32_t first = (uint32_t)(draw(world) * N_LISTS);
    double next = INFINITY;
    uint32_t most = 0;

    for (uint32_t i = 0; i < N_LISTS * BLOCKS_MAX; i++) {
        uint32_t list = (first + i / BLOCKS_MAX) % N_LISTS;
        double *due = &world->due[list][i % BLOCKS_MAX];

        if (*due > world->now) {
            next = fmin(next, *due);
        } else if (*due > 0 && count_lacking(world, list) > most) {
            most = count_lacking(world, list);
            world->rebuilding = due;
        }
    }
    return next;
}

static void repair_until(struct world *world, double end)
{
    const struct scenario *scenario = world->scenario;
    uint32_t n = scenario->k + scenario->m;
    double speed = scenario->n_nodes > n
                       ? (scenario->n_nodes - 1.0) / (scenario->k + 1)
                       : 1;
    double ticks =
        scenario->rebuild * scenario->n_nodes / (N_LISTS * n) / speed;

    while (world->now < end) {
        if (world->rebuilding == nullptr) {
            double next = choose_block(world);

            world->rebuilt = world->now + ticks;
            world->now =
                world->rebuilding != nullptr ? world->now : fmin(next, end);
        } else if ((world->now = fmin(world->rebuilt, end)) < end) {
            *world->rebuilding = 0;
            world->rebuilding = nullptr;
        }
    }
}

START_TEST(a_simulated_cluster_loses_as_much)
{
    const struct scenario *scenario = &scenarios[_i];
    const struct loss_model model = model_of(scenario);
    struct world world = { .scenario = scenario };
    double seconds;

    draw_lists(&world);
    for (unsigned i = 0; i < scenario->n_failures; i++) {
        repair_until(&world, world.now - log1p(-draw(&world)) * 1000 /
                                             scenario->n_nodes);
        fail_node(&world, 1 + (uint32_t)(draw(&world) * scenario->n_nodes));
    }
    seconds = world.now * TICK_S;
    ck_assert_uint_gt(world.n_losses, 100);
    ck_assert_double_eq_tol(
        world.n_lists_lost /
            (loss_model_object_rate(&model) * N_LISTS * seconds),
        1, 0.25);
    ck_assert_double_eq_tol(
        world.n_losses / (loss_model_any_rate(&model) * seconds), 1, 0.25);
}
END_TEST

/* The mean time to the loss of two copies is (3l + r) / 2l^2. */
START_TEST(two_copies_have_their_closed_form)
{
    const struct loss_model model =
        model_of(&(struct scenario){ 2, 1, 1, .rebuild = 8, .delay = 6 });

    ck_assert_double_eq_tol(1 / loss_model_object_rate(&model) / LOSS_YEAR_S,
                            51.5, 1e-9);
    ck_assert_double_eq_tol(
        1 / loss_model_shard_rate(&model.assumed, 2, 2, 2, 4 * TICK_S) /
            LOSS_YEAR_S,
        51.5, 1e-9);
}
END_TEST

START_TEST(without_redundancy_the_first_loss_is_the_last)
{
    struct loss_model model =
        model_of(&(struct scenario){ 5, 1, 0, .delay = 1 });

    model.n_lists = 4096;
    ck_assert_double_eq_tol(loss_model_object_rate(&model) * LOSS_YEAR_S, 1,
                            1e-9);
    ck_assert_double_eq_tol(loss_model_any_rate(&model) * LOSS_YEAR_S, 5, 1e-9);
}
END_TEST

/* With as many lists for each node, a larger cluster rebuilds no faster. */
START_TEST(one_node_rebuilds_a_list)
{
    const struct loss_model large = {
        loss_model_assume(nullptr), 2000, 4, 2, 4096, 0, 20e12
    };
    const struct loss_model larger = {
        large.assumed, 4000, 4, 2, 8192, 0, 20e12
    };

    ck_assert_double_eq_tol(loss_model_object_rate(&larger) /
                                loss_model_object_rate(&large),
                            1, 1e-9);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("loss_model");
    TCase *tcase = tcase_create("loss_model");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, a_simulated_cluster_loses_as_much, 0,
                        (int)(sizeof scenarios / sizeof *scenarios));
    tcase_add_test(tcase, two_copies_have_their_closed_form);
    tcase_add_test(tcase, without_redundancy_the_first_loss_is_the_last);
    tcase_add_test(tcase, one_node_rebuilds_a_list);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
