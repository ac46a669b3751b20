/* A mount that follows its cluster's map. */
#include <time.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "tests/lib/meta_fake.h"
#include "tests/run_suite.h"

#include "client/cluster/map_watch.h"
#include "client/meta/meta_client.h"

static struct meta_fake fake;
static struct rpc_client *rpc;
static struct cluster_map *map;
static struct meta_client *meta;
static struct map_watch *watch;

static int follow(void *context, struct cluster_map *newer)
{
    return meta_client_set_map(context, newer);
}

static void set_up(void)
{
    struct meta_client_config config = { .timeout_ms = 20000 };

    meta_fake_init(&fake, 2, 2);
    map = meta_fake_map(&fake);
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
    config.rpc = rpc;
    config.map = map;
    ck_assert_int_eq(meta_client_new(&config, &meta), 0);
    ck_assert_int_eq(map_watch_new(rpc, map, (struct identity_origin){ 0 },
                                   follow, meta, &watch),
                     0);
}

static void tear_down(void)
{
    map_watch_free(watch);
    meta_client_free(meta);
    rpc_client_free(rpc);
    meta_fake_close(&fake);
    cluster_map_unref(fake.offered);
    cluster_map_unref(map);
}

static void offer(struct cluster_map *newer)
{
    struct cluster_map *old;

    (void)pthread_mutex_lock(&fake.lock);
    old = fake.offered;
    fake.offered = newer;
    (void)pthread_mutex_unlock(&fake.lock);
    cluster_map_unref(old);
}

/* The node of shard 0 comes back under another address, which the other one
 * tells. */
START_TEST(a_node_that_has_moved_is_found)
{
    Gabion__Attr attr;

    meta_fake_stop(&fake, 1);
    fake.nodes[0].port = 0;
    meta_fake_start(&fake, 1);
    fake.map_version = 2;
    offer(meta_fake_map(&fake));
    ck_assert_int_eq(meta_client_get_attr(meta, 5, &attr), 0);
    ck_assert_uint_eq(fake.shards[0].n_reads, 1);
}
END_TEST

START_TEST(nodes_that_have_all_moved_are_found_through_a_seed)
{
    Gabion__Attr attr;

    for (uint32_t id = 1; id <= 2; id++) {
        meta_fake_stop(&fake, id);
        fake.nodes[id - 1].port = 0;
        meta_fake_start(&fake, id);
    }
    fake.map_version = 2;
    offer(meta_fake_map(&fake));
    map_watch_set_seeds(watch, &fake.offered->nodes[1].address, 1);
    ck_assert_int_eq(meta_client_get_attr(meta, 5, &attr), 0);
}
END_TEST

static unsigned n_map_asked(void)
{
    unsigned n;

    (void)pthread_mutex_lock(&fake.lock);
    n = fake.n_map_asked;
    (void)pthread_mutex_unlock(&fake.lock);
    return n;
}

/* It cannot be of this cluster's mounts: their shards never change. */
START_TEST(a_map_that_cannot_be_followed_does_no_harm)
{
    struct meta_fake other;
    Gabion__Attr attr;
    int64_t start_ms = clock_mono_ms();
    unsigned n;

    meta_fake_init(&other, 1, 1);
    other.map_version = 2;
    offer(meta_fake_map(&other));
    meta_fake_close(&other);
    n = n_map_asked();
    while (n_map_asked() < n + 3) {
        ck_assert_int_lt(clock_mono_ms() - start_ms, 20000);
        nanosleep(&(struct timespec){ .tv_nsec = 1000000 }, NULL);
    }
    ck_assert_int_eq(meta_client_get_attr(meta, ino_make(1000, 5), &attr), 0);
    ck_assert_uint_eq(fake.shards[1].n_reads, 1);
}
END_TEST

/* A mount that has slept asks before it believes in its map again. */
START_TEST(a_map_is_confirmed_by_a_question_asked_after)
{
    unsigned n = n_map_asked();

    map_watch_sync(watch);
    ck_assert_uint_gt(n_map_asked(), n);
}
END_TEST

START_TEST(the_watch_ends_although_nobody_answers)
{
    int64_t start_ms = clock_mono_ms();

    meta_fake_stop(&fake, 1);
    meta_fake_stop(&fake, 2);
    map_watch_free(watch);
    watch = NULL;
    ck_assert_int_lt(clock_mono_ms() - start_ms, 10000);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("map_watch");
    TCase *tcase = tcase_create("map_watch");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_node_that_has_moved_is_found);
    tcase_add_test(tcase, nodes_that_have_all_moved_are_found_through_a_seed);
    tcase_add_test(tcase, a_map_that_cannot_be_followed_does_no_harm);
    tcase_add_test(tcase, a_map_is_confirmed_by_a_question_asked_after);
    tcase_add_test(tcase, the_watch_ends_although_nobody_answers);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
