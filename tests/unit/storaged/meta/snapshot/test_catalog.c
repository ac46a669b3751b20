/* The catalog of snapshots, as two leaders in turn would use it. */
#include <errno.h>

#include <check.h>

#include "common/feature.h"
#include "storaged/meta/snapshot/catalog.h"
#include "tests/lib/shard_world.h"
#include "tests/run_suite.h"

static struct shard_world world;
static struct catalog current;
static struct catalog deposed;
static Gabion__Snapshot snapshot;

static void setup(void)
{
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;

    shard_world_init(&world);
    shard_world_start(&world);
    migrate.feature_level = FEATURE_LEVEL_HISTORY;
    ck_assert_int_eq(
        shard_run_op(world.shard, GABION__OP__BODY_MIGRATE, &migrate), 0);
    current.shard = deposed.shard = world.shard;
    ck_assert_int_eq(catalog_load(&current), 0);
    ck_assert_int_eq(catalog_load(&deposed), 0);
    gabion__snapshot__init(&snapshot);
    snapshot.number = 1;
    snapshot.id = 42;
}

static void teardown(void)
{
    catalog_close(&current);
    catalog_close(&deposed);
    shard_world_close(&world);
}

START_TEST(deposed_leader_cannot_publish_what_may_have_been_dropped)
{
    ck_assert_int_eq(catalog_fence(&current), 0);
    ck_assert_int_eq(catalog_put(&deposed, &snapshot), -EREMCHG);
    ck_assert_int_eq(catalog_load(&current), 0);
    ck_assert_ptr_null(catalog_find(&current, snapshot.id));
}
END_TEST

START_TEST(deposed_leader_cannot_drop_what_has_been_published)
{
    ck_assert_int_eq(catalog_put(&current, &snapshot), 0);
    ck_assert_int_eq(catalog_fence(&deposed), -EREMCHG);
    ck_assert_int_eq(catalog_remove(&deposed, false, snapshot.number),
                     -EREMCHG);
    ck_assert_int_eq(catalog_load(&current), 0);
    ck_assert_ptr_nonnull(catalog_find(&current, snapshot.id));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("catalog");
    TCase *tcase = tcase_create("catalog");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase,
                   deposed_leader_cannot_publish_what_may_have_been_dropped);
    tcase_add_test(tcase, deposed_leader_cannot_drop_what_has_been_published);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
