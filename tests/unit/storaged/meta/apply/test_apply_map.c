/* The cluster map in the database of shard 0. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

static struct meta_fixture f;
static struct cluster_map *first;

/* A map of three nodes, with `n_shards` shards. */
static struct cluster_map *load_map(uint64_t cluster, unsigned n_shards)
{
    char path[] = "/tmp/gabion-test-apply-map-XXXXXX";
    FILE *file = fdopen(mkstemp(path), "w");
    struct cluster_map *map = NULL;
    struct errmsg msg = { "" };

    ck_assert_ptr_nonnull(file);
    (void)fprintf(file,
                  "[cluster]\nid=%016llx\npolicy=ec:2+1\nshards=%u\n"
                  "[node 1]\naddress=a:1\n[node 2]\naddress=a:2\n"
                  "[node 3]\naddress=a:3\n",
                  (unsigned long long)cluster, n_shards);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &map, &msg) == 0, "%s", msg.text);
    (void)unlink(path);
    return map;
}

static void setup(void)
{
    meta_fixture_open(&f);
    first = load_map(FIXTURE_CLUSTER, 16);
    first->nodes[0].incarnation = 77;
    meta_fixture_remake(&f, first);
}

static void teardown(void)
{
    cluster_map_unref(first);
    meta_fixture_close(&f);
}

/* Apply a SetMap of the shard itself; the errno of its result. */
static int set_map(uint64_t version, const struct cluster_map *map)
{
    Gabion__ClusterMap *message = cluster_map_encode(map);
    size_t size = gabion__cluster_map__get_packed_size(message);
    Gabion__SetMap body = GABION__SET_MAP__INIT;
    Gabion__Op op = GABION__OP__INIT;
    int error;

    body.version = version;
    body.map.data = malloc(size);
    body.map.len = gabion__cluster_map__pack(message, body.map.data);
    op.body_case = GABION__OP__BODY_SET_MAP;
    op.set_map = &body;
    error = meta_fixture_apply(&f, &op)->error;
    free(body.map.data);
    gabion__cluster_map__free_unpacked(message, NULL);
    return error;
}

/* The map there has this version, and this weight of node 2. */
static void check_map(uint64_t version, uint32_t weight)
{
    struct cluster_map *map = NULL;

    ck_assert_int_eq(meta_read_map(f.reader, &map), 0);
    ck_assert_uint_eq(map->version, version);
    ck_assert_uint_eq(map->nodes[0].incarnation, 77);
    ck_assert_uint_eq(map->nodes[1].weight, weight);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT version FROM cluster_map"),
                     (int64_t)version);
    cluster_map_unref(map);
}

START_TEST(the_database_is_born_with_the_first_map)
{
    check_map(1, 100);
}
END_TEST

START_TEST(a_map_is_followed_by_its_successor_only)
{
    first->version = 2;
    first->nodes[1].weight = 5;
    ck_assert_int_eq(set_map(1, first), 0);
    check_map(2, 5);
    ck_assert_int_eq(set_map(1, first), ESTALE); /* once more */
    first->nodes[1].weight = 6;
    ck_assert_int_eq(set_map(1, first), ESTALE);
    first->version = 4;
    ck_assert_int_eq(set_map(3, first), ESTALE);
    check_map(2, 5);
    first->version = 3;
    ck_assert_int_eq(set_map(2, first), 0);
    meta_fixture_reopen(&f);
    check_map(3, 6);
}
END_TEST

START_TEST(inodes_stay_with_their_shards)
{
    struct cluster_map *other = load_map(FIXTURE_CLUSTER, 8);

    other->version = 2;
    ck_assert_int_eq(set_map(1, other), EINVAL);
    cluster_map_unref(other);
    first->version = 2;
    first->shards[3].last_slot--;
    first->shards[4].first_slot--;
    ck_assert_int_eq(set_map(1, first), EINVAL);
    check_map(1, 100);
}
END_TEST

START_TEST(the_map_of_another_cluster_is_refused)
{
    struct cluster_map *other = load_map(FIXTURE_CLUSTER + 1, 16);

    other->version = 2;
    ck_assert_int_eq(set_map(1, other), EINVAL);
    cluster_map_unref(other);
    check_map(1, 100);
}
END_TEST

START_TEST(mounts_cannot_change_the_map)
{
    Gabion__SetMap body = GABION__SET_MAP__INIT;

    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_SET_MAP, &body)->error, EINVAL);
    check_map(1, 100);
}
END_TEST

/* Other shards have no map, whatever they are made with. */
START_TEST(only_shard_0_keeps_the_map)
{
    const struct meta_shard_id id = { 3, 192, 255 };
    struct meta_reader *reader = NULL;
    struct meta_db *db = NULL;
    struct cluster_map *map = NULL;
    char path[128];
    char command[160];

    (void)snprintf(path, sizeof path, "%s/other.db", f.directory);
    ck_assert_int_eq(
        meta_db_create(path, FIXTURE_CLUSTER, &id, FIXTURE_NOW_NS, first, NULL),
        0);
    ck_assert_int_eq(meta_db_open(path, FIXTURE_CLUSTER, &id, &db, NULL), 0);
    ck_assert_int_eq(meta_reader_open(db, &reader), 0);
    ck_assert_int_eq(meta_read_map(reader, &map), -ENOENT);
    meta_reader_close(reader);
    meta_db_close(db);
    (void)snprintf(command, sizeof command, "rm %s*", path);
    ck_assert_int_eq(system(command), 0);
}
END_TEST

/* Request a session number as a mount does; the errno of the result. */
static int open_mount(uint64_t nonce)
{
    Gabion__OpenSession body;
    Gabion__Op op = GABION__OP__INIT;

    gabion__open_session__init(&body);
    body.takes_shares = true;
    body.nonce = nonce;
    op.sequence = 1;
    op.body_case = GABION__OP__BODY_OPEN_SESSION;
    op.open_session = &body;
    return meta_fixture_apply(&f, &op)->error;
}

static void advance_map(void)
{
    first->version++;
    ck_assert_int_eq(set_map(first->version - 1, first), 0);
}

/* It may have fetched the map before the slots got their targets. */
START_TEST(a_legacy_mount_gets_no_session_while_slots_move)
{
    ck_assert_int_eq(open_mount(0), 0);
    first->has_slot_table = true;
    first->slot_target[63] = 1;
    advance_map();
    ck_assert_int_eq(open_mount(0), EPROTONOSUPPORT);
    ck_assert_int_eq(open_mount(7), 0);
    first->slot_shard[63] = 1;
    first->slots_version = 1;
    advance_map();
    ck_assert_int_eq(open_mount(0), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_map");
    TCase *tcase = tcase_create("apply_map");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, the_database_is_born_with_the_first_map);
    tcase_add_test(tcase, a_map_is_followed_by_its_successor_only);
    tcase_add_test(tcase, inodes_stay_with_their_shards);
    tcase_add_test(tcase, the_map_of_another_cluster_is_refused);
    tcase_add_test(tcase, mounts_cannot_change_the_map);
    tcase_add_test(tcase, only_shard_0_keeps_the_map);
    tcase_add_test(tcase, a_legacy_mount_gets_no_session_while_slots_move);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
