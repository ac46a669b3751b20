/* The feature level rises automatically, and older releases then stay out. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/calls/leader_call.h"
#include "common/clock.h"
#include "common/feature.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/state/superblock.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

constexpr unsigned N_NODES = 3;
constexpr unsigned N_SHARDS = 2;

static struct node_world world;

static void setup(void)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    uint32_t level = FEATURE_LEVEL_BASE;

    node_world_begin(&world, N_NODES, N_SHARDS, "replicas=3");
    while (level != FEATURE_LEVEL_MAX) {
        struct cluster_map *map = node_world_get_map(&world);

        level = map->feature_level;
        cluster_map_unref(map);
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
}

static void teardown(void)
{
    node_world_close(&world);
}

static bool requires_newest_level(uint32_t node)
{
    FILE *file =
        fopen(node_world_path(&world, "node%u/superblock", node, 0), "re");
    char line[32] = "";
    char wanted[32];

    ck_assert_ptr_nonnull(file);
    ck_assert_ptr_nonnull(fgets(line, sizeof line, file));
    ck_assert_int_eq(fclose(file), 0);
    (void)snprintf(wanted, sizeof wanted, "format = %u\n",
                   SUPERBLOCK_FORMAT_MAX);
    return strcmp(line, wanted) == 0;
}

START_TEST(every_node_has_recorded_the_level_when_it_rises)
{
    for (uint32_t node = 1; node <= N_NODES; node++) {
        ck_assert(requires_newest_level(node));
    }
}
END_TEST

START_TEST(a_wiped_node_records_the_level_again)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    node_world_stop(&world, 3);
    node_world_wipe(&world, 3);
    node_world_start(&world, 3);
    while (!requires_newest_level(3)) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
}
END_TEST

START_TEST(a_node_of_an_older_release_is_not_admitted)
{
    struct cluster_map *map = node_world_get_map(&world);
    Gabion__AnnounceRequest request;
    struct leader_call call = {
        .rpc = world.rpc,
        .map = map,
        RPC_CALL(rpc_cluster_announce, &request),
        .deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS,
    };
    ProtobufCMessage *reply = nullptr;
    const char *detail = nullptr;

    gabion__announce_request__init(&request);
    request.cluster = NODE_WORLD_CLUSTER;
    request.node = 3;
    request.incarnation = 77;
    request.address = world.addresses[3];
    ck_assert_int_eq(leader_call_run(&call, &reply), 0);
    ck_assert_int_eq(leader_call_error(reply, &detail), EPROTONOSUPPORT);
    ck_assert_ptr_nonnull(strstr(detail, "upgrade the node"));
    protobuf_c_message_free_unpacked(reply, nullptr);
    cluster_map_unref(map);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("feature_level");
    TCase *tcase = tcase_create("feature_level");

    tcase_set_timeout(tcase, 200);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, every_node_has_recorded_the_level_when_it_rises);
    tcase_add_test(tcase, a_wiped_node_records_the_level_again);
    tcase_add_test(tcase, a_node_of_an_older_release_is_not_admitted);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
