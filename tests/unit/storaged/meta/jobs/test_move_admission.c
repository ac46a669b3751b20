/* The admission of moves, on six nodes whose figures are given. */
#include <errno.h>

#include <check.h>

#include "common/feature.h"
#include "common/object/policy.h"
#include "storaged/membership/verdict_quorum.h"
#include "storaged/meta/jobs/move_admission.h"
#include "tests/run_suite.h"

constexpr uint64_t MIB = UINT64_C(1) << 20;
constexpr unsigned N_NODES = 6;
constexpr unsigned DISK_MIB = 1000; /* so the headroom is 100 MiB */
constexpr uint64_t SIZE = 16 * MIB;

struct coding {
    uint32_t k, m;
};

/* All live bytes of one object of SIZE move, unless `moved_mib` is set. */
static const struct row {
    const char *name;
    struct coding from, to;
    uint64_t live_mib; /* 0: its size */
    uint64_t moved_mib;
    uint64_t free_mib;
    uint64_t aside_mib;
    uint32_t missing;
    uint32_t n_down;
    uint32_t n_dead;
    bool empties, is_held, is_borrowed, is_shared, is_stored, returns;

    enum move_effect effect;
    int rc;
    uint32_t min_write; /* 0: all blocks */
} rows[] = {
    /* clang-format off */
    { "conversion", { 2, 2 }, { 4, 2 }, .effect = MOVE_FREES },
    { "of clones", { 2, 2 }, { 4, 2 }, .live_mib = 320, .effect = MOVE_FREES },
    { "that does not fit", { 1, 2 }, { 1, 1 }, .free_mib = 8, .effect = MOVE_FREES, .rc = -EAGAIN },
    { "held", { 2, 2 }, { 4, 2 }, .free_mib = 110, .is_held = true, .effect = MOVE_COSTS },
    { "held, tight", { 2, 2 }, { 4, 2 }, .free_mib = 100, .is_held = true, .effect = MOVE_COSTS, .rc = -EAGAIN },
    { "borrowed", { 2, 2 }, { 4, 2 }, .is_borrowed = true, .effect = MOVE_COSTS, .rc = -EAGAIN },
    { "one of two clones", { 2, 2 }, { 4, 2 }, .live_mib = 32, .moved_mib = 16, .effect = MOVE_COSTS, .rc = -EAGAIN },
    { "a whole copy", { 1, 2 }, { 4, 2 }, .is_shared = true, .effect = MOVE_COSTS, .rc = -EAGAIN },
    { "that exists", { 1, 2 }, { 4, 2 }, .is_shared = true, .is_stored = true, .effect = MOVE_COSTS },
    { "part of an object", { 1, 2 }, { 4, 2 }, .moved_mib = 4, .free_mib = 30, .effect = MOVE_IS_EVEN },
    { "the same, tight", { 1, 2 }, { 4, 2 }, .moved_mib = 4, .free_mib = 20, .effect = MOVE_IS_EVEN, .rc = -EAGAIN },
    { "more parity", { 4, 2 }, { 1, 2 }, .free_mib = 110, .effect = MOVE_COSTS, .rc = -EAGAIN },
    { "merging", { 4, 2 }, { 4, 2 }, .moved_mib = 4, .free_mib = 90, .effect = MOVE_COSTS, .rc = -EAGAIN },
    { "return", { 2, 1 }, { 1, 2 }, .free_mib = 220, .returns = true, .min_write = 2,
      .effect = MOVE_COSTS },
    { "return, tight", { 2, 1 }, { 1, 2 }, .free_mib = 210, .returns = true, .min_write = 2,
      .effect = MOVE_COSTS, .rc = -EAGAIN },
    { "compaction", { 4, 2 }, { 4, 2 }, .live_mib = 15, .empties = true, .effect = MOVE_FREES },
    { "that cannot finish", { 4, 2 }, { 4, 2 }, .live_mib = 15, .moved_mib = 1, .empties = true, .effect = MOVE_FREES,
      .rc = -ENOSPC },
    { "in what is set aside", { 4, 2 }, { 4, 2 }, .live_mib = 15, .moved_mib = 1, .aside_mib = 4, .empties = true,
      .effect = MOVE_FREES },
    { "a node is down", { 4, 2 }, { 4, 2 }, .live_mib = 4, .n_down = 1, .effect = MOVE_FREES, .min_write = 5 },
    { "two may return", { 4, 2 }, { 4, 2 }, .live_mib = 4, .n_down = 2, .effect = MOVE_FREES, .rc = -EAGAIN, .min_write = 5 },
    { "two are dead", { 4, 2 }, { 4, 2 }, .live_mib = 4, .n_dead = 2, .effect = MOVE_FREES, .min_write = 4 },
    { "a block is missing", { 4, 2 }, { 4, 2 }, .live_mib = 4, .missing = 1, .effect = MOVE_FREES, .min_write = 5 },
    { "a lone disk", { 1, 1 }, { 1, 1 }, .live_mib = 4, .n_dead = 5, .effect = MOVE_FREES, .min_write = 1 },
    { "a weaker copy", { 2, 2 }, { 4, 2 }, .n_dead = 1, .effect = MOVE_FREES, .rc = -EAGAIN },
    /* clang-format on */
};

static struct cluster_node nodes[N_NODES];
static struct cluster_shard shard = { .n_replicas = 3 };
static struct cluster_map map;
static struct move_figures figures;
static struct move_set set;
static struct move_admission admission;

/* The figures never expire, so no node is queried. */
static void make_nodes(const struct row *row)
{
    struct placement_node places[N_NODES];

    move_figures_init(&figures);
    for (uint32_t i = 0; i < N_NODES; i++) {
        uint32_t id = i + 1;

        places[i] = (struct placement_node){ .id = id, .weight = 1 };
        nodes[i] = (struct cluster_node){ .id = id,
                                          .incarnation = id,
                                          .is_dead = i < row->n_dead,
                                          .disk_class = DISK_CLASS_SSD };
        figures.nodes[id] = (struct node_space){
            .node = id,
            .is_known = i >= row->n_down,
            .filesystem = id,
            .total = DISK_MIB * MIB,
            .available = row->free_mib * MIB,
            .stored = (DISK_MIB - row->free_mib) * MIB,
            .compaction_room = (row->free_mib + row->aside_mib) * MIB,
        };
        figures.until_ms[id] = INT64_MAX;
    }
    map = (struct cluster_map){
        .nodes = nodes,
        .n_nodes = N_NODES,
        .shards = &shard,
        .hot_tiers = { policy_with_class(policy_pack(1, 2), DISK_CLASS_SSD) },
        .n_hot_tiers = row->returns,
    };
    ck_assert_int_eq(placement_new(places, N_NODES, N_NODES, &map.placement),
                     0);
}

static void prepare(const struct row *row)
{
    uint64_t live = row->live_mib > 0 ? row->live_mib * MIB : SIZE;
    uint64_t moved = row->moved_mib > 0 ? row->moved_mib * MIB : live;

    make_nodes(row);
    set.ranges.policy =
        (struct objio_policy){ .k = row->to.k,
                               .m = row->to.m,
                               .min_write = row->to.k + 1,
                               .disk_class = row->returns ? DISK_CLASS_SSD
                                                          : DISK_CLASS_ANY };
    set.ranges.n = set.n_sources = 1;
    set.ranges.bytes = moved < SIZE ? moved : SIZE;
    set.sources[0] = (struct move_source){
        .object = { .id = { 7, object_serial(row->is_borrowed, 1) },
                    .size = SIZE,
                    .k = row->from.k,
                    .m = row->from.m,
                    .missing = row->missing },
        .live = live,
        .moved = moved,
        .copied = set.ranges.bytes,
        .is_held = row->is_held,
        .is_shared = row->is_shared,
    };
    admission = (struct move_admission){
        .figures = &figures,
        .map = &map,
        .set = &set,
        .id = { OBJECT_SESSION_SHARD, object_serial(0, 1) },
        .empties = row->empties,
        .is_stored = row->is_stored,
    };
}

static void teardown(void)
{
    placement_unref(map.placement);
    move_figures_close(&figures);
}

START_TEST(a_move_is_admitted_by_its_net_effect)
{
    const struct row *row = &rows[_i];
    int rc;

    prepare(row);
    rc = move_admission_begin(&admission);
    ck_assert_msg(
        rc == row->rc && admission.effect == row->effect &&
            admission.min_write ==
                (row->min_write > 0 ? row->min_write : row->to.k + row->to.m),
        "%s: rc=%d effect=%d min_write=%u", row->name, rc, admission.effect,
        admission.min_write);
}
END_TEST

START_TEST(a_move_that_costs_stops_when_others_take_its_room)
{
    prepare(&(struct row){ .from = { 5, 1 }, .to = { 4, 2 }, .free_mib = 105 });
    ck_assert_int_eq(move_admission_begin(&admission), 0);
    ck_assert_int_eq(move_admission_take(&admission, SIZE / 2), 0);
    ck_assert_int_eq(move_admission_take(&admission, SIZE / 4), 0);
    figures.nodes[1].available -= 2 * MIB;
    ck_assert_int_eq(move_admission_take(&admission, SIZE / 4), -EAGAIN);
}
END_TEST

/* Compaction frees nothing unless its garbage is deleted. */
START_TEST(a_lone_disk_confirms_its_garbage)
{
    struct verdict_claim claim = { .verdict = OBJECT_GARBAGE };

    prepare(&(struct row){ .n_dead = N_NODES - 1 });
    map.shards = &(struct cluster_shard){ .n_replicas = 2 };
    map.feature_level = FEATURE_LEVEL_COHERENCE;
    ck_assert_int_eq(
        verdict_quorum_confirm(&(struct replica_set){ .map = &map }, &claim, 1),
        0);
    ck_assert(claim.is_confirmed);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("move_admission");
    TCase *tcase = tcase_create("move_admission");

    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_loop_test(tcase, a_move_is_admitted_by_its_net_effect, 0,
                        sizeof rows / sizeof *rows);
    tcase_add_test(tcase, a_move_that_costs_stops_when_others_take_its_room);
    tcase_add_test(tcase, a_lone_disk_confirms_its_garbage);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
