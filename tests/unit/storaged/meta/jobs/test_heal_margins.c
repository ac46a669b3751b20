/* What status makes of the margins that a leader reports. */
#include <stdlib.h>

#include <check.h>

#include "cluster/health/health.h"
#include "storaged/meta/jobs/heal_margins.h"
#include "tests/lib/meta_fixture.h"
#include "tests/lib/meta_ops.h"
#include "tests/lib/status_scene.h"
#include "tests/run_suite.h"

constexpr unsigned LAYOUT = 4711;

static struct meta_fixture f;
static struct heal_margins *margins;

/* The healer has ended a round under LAYOUT, and found nothing. */
static void setup(void)
{
    Gabion__SetLayout body = GABION__SET_LAYOUT__INIT;

    meta_fixture_open(&f);
    body.layout = LAYOUT;
    body.pass = 1;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_SET_LAYOUT, &body)->error,
        0);
    ck_assert_int_eq(heal_margins_new(&margins), 0);
    heal_margins_begin_round(margins, 0);
    heal_margins_end_round(margins);
    scene_open(40, 40, 0);
}

static void teardown(void)
{
    scene_close();
    heal_margins_free(margins);
    meta_fixture_check_and_close(&f);
}

/* Commit an object of 4+2 blocks without the first one. */
static struct object_id write_partial(uint64_t layout)
{
    uint64_t file = meta_fixture_file(&f, META_ROOT_INO, "file");
    const struct object_id id = { f.session, ++f.serial };
    struct op_box box;

    op_commit(&box, f.session, 0, file, &id);
    box.object.k = 4;
    box.object.m = 2;
    box.object.missing = 1;
    box.object.layout = 0;
    box.object.partial_layout = layout;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_COMMIT_WRITES, &box.body.commit)
            ->error,
        0);
    return id;
}

static int count_losable(void)
{
    struct replica_status *leader = &scene.shards[0].replicas[0];
    Gabion__ShardStatsReply *reply = leader->reply;

    leader->n_repair = reply->n_repair = 1;
    leader->margin = 1;
    heal_margins_report(margins, f.reader, scene.map, reply);
    ck_assert_uint_eq(reply->n_margin_group, 1);
    scene_assess();
    gabion__margin_group__free_unpacked(reply->margin_group[0], nullptr);
    free(reply->margin_group);
    reply->margin_group = nullptr;
    reply->n_margin_group = 0;
    ck_assert_uint_eq(scene.repair.n_unchecked_shards, 0);
    return health_count_losable_blocks(&scene.repair);
}

/* Under another layout, the writer has skipped another node, and the absent one
 * may have a block. With 0, a block is on a spare, or the client is old. */
START_TEST(an_absent_node_is_free_only_if_the_writer_has_skipped_it)
{
    static const uint64_t layouts[] = { LAYOUT, LAYOUT - 1, 0 };
    const struct object_id id = write_partial(layouts[_i]);

    ck_assert_int_eq(count_losable(), 1);
    scene_take_down(placement_nodes(scene.map->placement, &id)[0] - 1);
    ck_assert_int_eq(count_losable(), layouts[_i] == LAYOUT);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("heal_margins");
    TCase *tcase = tcase_create("heal_margins");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(
        tcase, an_absent_node_is_free_only_if_the_writer_has_skipped_it, 0, 3);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
