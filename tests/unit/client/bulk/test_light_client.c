/* A light client works on a degraded cluster. */
#include <check.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/meta/ino.h"
#include "common/thread/lock_guard.h"
#include "proto/wire.h"
#include "tests/lib/meta_fake.h"
#include "tests/run_suite.h"

#include "client/bulk/light_client.h"

static struct meta_fake fake;
static struct cluster_map *map;
static struct light_client light;
static struct errmsg msg;

static void setup(void)
{
    meta_fake_init(&fake, 1, 3);
    map = meta_fake_map(&fake);
    light = (struct light_client){ .map = map, .msg = &msg };
    ck_assert_int_eq(cluster_client_new(nullptr, &light.rpc, &msg), 0);
}

static void teardown(void)
{
    light_client_close(&light);
    rpc_client_free(light.rpc);
    cluster_map_unref(map);
    meta_fake_close(&fake);
}

static uint64_t in_last_shard(void)
{
    unsigned slot = 0;

    while (map->slot_shard[slot] != 2) {
        slot++;
    }
    return ino_make(slot, 7);
}

static int make_directory(uint64_t *ret_ino)
{
    return light_client_mkdir(&light,
                              (struct fs_name){ in_last_shard(), "new" }, 5,
                              nullptr, ret_ino);
}

START_TEST(a_read_needs_only_its_own_shard)
{
    Gabion__Attr attr;

    meta_fake_lead(&fake, 0, 0);
    meta_fake_lead(&fake, 1, 0);
    ck_assert_int_eq(
        light_client_look_up(&light, in_last_shard(), wire_text(""), &attr), 0);
    ck_assert_uint_eq(attr.ino, in_last_shard());
}
END_TEST

START_TEST(a_change_reads_no_root_and_leaves_no_session)
{
    uint64_t ino;

    meta_fake_lead(&fake, 1, 0);
    ck_assert_int_eq(make_directory(&ino), 0);
    ck_assert_uint_eq(ino_realm(ino), 5);
    LOCK_GUARD(&fake.lock);
    ck_assert_uint_eq(fake.shards[0].n_reads, 0);
    ck_assert_uint_ge(fake.shards[0].n_closed, 1);
    ck_assert_uint_ge(fake.shards[2].n_closed, 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("light_client");
    TCase *tcase = tcase_create("light_client");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 120);
    tcase_add_test(tcase, a_read_needs_only_its_own_shard);
    tcase_add_test(tcase, a_change_reads_no_root_and_leaves_no_session);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
