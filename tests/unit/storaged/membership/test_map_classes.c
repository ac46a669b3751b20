/* The placement by class of disks, on three hosts with one SSD and two hard
 * disks each, and in a cluster of thousands of nodes. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <check.h>

#include "cluster/map/cluster_classes.h"
#include "cluster/map/failure_domain.h"
#include "cluster/map/map_delta.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "common/rpc/rpc_message.h"
#include "storaged/membership/map_edit.h"
#include "storaged/membership/map_place.h"
#include "storaged/membership/node_change.h"
#include "storaged/raft/log/raft_types.h"
#include "storaged/state/state_file.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

#define TIERS "copies:3,ssd then ec:4+2,hdd after 30d"
constexpr unsigned ALL = PLACEMENT_PARTITIONS;

static Gabion__ClusterMap *map;
static struct errmsg msg;

/* The first node of each host is an SSD. */
static void make_map(unsigned n_nodes)
{
    char path[] = "/tmp/gabion-test-map-classes-XXXXXX";
    FILE *file = fdopen(mkstemp(path), "w");
    struct cluster_map *loaded = nullptr;

    ck_assert_ptr_nonnull(file);
    (void)fputs("[cluster]\nid=0123456789abcdef\n", file);
    for (unsigned i = 0; i < n_nodes; i++) {
        (void)fprintf(file, "[node %u]\naddress=host%u:%u\n", i + 1, i / 3,
                      i + 1);
    }
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &loaded, &msg) == 0, "%s", msg.text);
    (void)unlink(path);
    for (size_t i = 0; i < n_nodes; i++) {
        loaded->nodes[i].incarnation = i + 1;
        loaded->nodes[i].disk_class =
            i % 3 == 0 ? DISK_CLASS_SSD : DISK_CLASS_HDD;
    }
    for (size_t i = 0; i < loaded->n_shards; i++) {
        for (size_t j = 0; j < loaded->shards[i].n_replicas; j++) {
            loaded->shards[i].replica_ids[j] = 1 + j;
        }
    }
    loaded->feature_level = FEATURE_LEVEL_FLOOR;
    map = cluster_map_encode(loaded);
    cluster_map_unref(loaded);
    ck_assert_int_eq(failure_domain_place_new(map), 0);
}

static void teardown(void)
{
    ck_assert_msg(validate_cluster_map(map, &msg) == 0, "%s", msg.text);
    gabion__cluster_map__free_unpacked(map, nullptr);
}

static int admit(const char *text)
{
    uint32_t k, m, rest;

    ck_assert_int_eq(policy_parse_full(text, &k, &m, &rest, &msg), 0);
    return map_place_add_policy(map, policy_pack(k, m) | rest, &msg);
}

static size_t count_homes(uint32_t disk_class, uint32_t node)
{
    const Gabion__ClassTable *table = cluster_classes_find(map, disk_class);
    size_t n = 0;

    for (size_t i = 0; i < table->n_placement; i++) {
        n += table->placement[i] == node &&
             i % table->placement_width < table->homes;
    }
    return n;
}

/* The planner repeats this after every version, so it must come to an end. */
static void rearrange(void)
{
    for (int i = 0; map_rearrange(map) != -EALREADY; i++) {
        ck_assert_int_lt(i, 2);
    }
}

START_TEST(naming_classes_moves_metadata_but_no_other_data)
{
    struct cluster_map *before;

    make_map(9);
    rearrange();
    ck_assert_int_eq(cluster_map_decode(map, &before, &msg), 0);
    ck_assert_int_eq(admit(TIERS), 0);
    ck_assert_int_eq(admit(TIERS), -EALREADY);
    rearrange();
    ck_assert(memcmp(map->placement, placement_table(before->placement),
                     map->n_placement * sizeof *map->placement) == 0);
    for (uint32_t id = 1; id <= 9; id++) {
        ck_assert_uint_eq(count_homes(DISK_CLASS_SSD, id),
                          id % 3 == 1 ? ALL : 0);
        ck_assert_uint_eq(count_homes(DISK_CLASS_HDD, id),
                          id % 3 == 1 ? 0 : ALL);
    }
    for (size_t i = 0; i < map->n_shard; i++) {
        unsigned on_host[3] = { 0 };
        unsigned n_fast = 0;

        for (size_t j = 0; j < map->shard[i]->n_replica; j++) {
            n_fast += map->shard[i]->replica[j] % 3 == 1;
            ck_assert_uint_le(++on_host[(map->shard[i]->replica[j] - 1) / 3],
                              2);
        }
        ck_assert(n_fast == 3 && map->shard[i]->replica[0] % 3 == 1);
    }
    cluster_map_unref(before);
}
END_TEST

START_TEST(a_class_needs_its_nodes_and_failure_domains)
{
    make_map(9);
    ck_assert_int_eq(admit("copies:4,ssd"), -ENOSPC);
    ck_assert_ptr_nonnull(strstr(msg.text, "needs 4 nodes of class ssd"));
    for (size_t i = 0; i < 3; i++) {
        map->node[i]->disk_class = DISK_CLASS_NVME;
    }
    ck_assert_int_eq(admit("copies:3,nvme"), -ENOSPC);
    ck_assert_ptr_nonnull(strstr(msg.text, "too few failure domains"));
    ck_assert_int_eq(admit("copies:1,nvme"), 0);
    ck_assert_int_eq(admit("copies:2 then copies:2,zstd after 1d"), -EINVAL);
}
END_TEST

START_TEST(only_slower_disks_stand_in_for_a_dead_one)
{
    make_map(9);
    ck_assert_int_eq(admit(TIERS), 0);
    ck_assert_int_eq(map_edit_declare_dead(map, 1), 0);
    ck_assert_int_eq(map_edit_declare_dead(map, 9), 0);
    rearrange();
    ck_assert_uint_eq(
        count_homes(DISK_CLASS_SSD, 2) + count_homes(DISK_CLASS_SSD, 3), ALL);
    ck_assert_uint_eq(count_homes(DISK_CLASS_SSD, 4), ALL);
    ck_assert_uint_eq(count_homes(DISK_CLASS_HDD, 9), ALL);
    ck_assert_int_eq(map_edit_announce(map, 1, 1, "host0:1"), 0);
    rearrange();
    ck_assert_uint_eq(count_homes(DISK_CLASS_SSD, 1), ALL);
}
END_TEST

/* The most assigned SSD blocks that one host has of a stripe. */
static unsigned count_most_on_host(void)
{
    const Gabion__ClassTable *table = cluster_classes_find(map, DISK_CLASS_SSD);
    unsigned most = 0;

    for (size_t i = 0; i < table->n_placement; i += table->placement_width) {
        unsigned on_host[4] = { 0 };

        for (size_t j = 0; j < table->homes; j++) {
            unsigned n = ++on_host[(table->placement[i + j] - 1) / 3];

            most = MAX(most, n);
        }
    }
    return most;
}

/* The first host has three SSDs, and the next two have one each. */
START_TEST(a_failure_domain_outranks_a_class)
{
    bool is_coded = _i == 1;
    struct cluster_map *decoded;

    make_map(9);
    map->node[1]->disk_class = map->node[2]->disk_class = DISK_CLASS_SSD;
    ck_assert_int_eq(admit(is_coded ? "ec:2+1,ssd" : "copies:3,ssd"), 0);
    map->class_table[0]->n_coding *=
        is_coded; /* release 0.5.0 has listed none */
    ck_assert_int_eq(cluster_map_decode(map, &decoded, &msg), 0);
    teardown();
    map = cluster_map_encode(decoded);
    cluster_map_unref(decoded);

    ck_assert_int_eq(map_edit_declare_dead(map, 4), 0);
    rearrange();
    ck_assert_uint_eq(count_most_on_host(), is_coded ? 1 : 2);
    ck_assert_int_eq(map_edit_declare_dead(map, 7), 0);
    rearrange();
    ck_assert_uint_eq(count_most_on_host(), 1);

    ck_assert_int_eq(map_edit_announce(map, 4, 4, "host1:4"), 0);
    ck_assert_int_eq(map_edit_announce(map, 7, 7, "host2:7"), 0);
    rearrange();
    ck_assert_uint_eq(count_homes(DISK_CLASS_SSD, 4) +
                          count_homes(DISK_CLASS_SSD, 7),
                      (size_t)2 * ALL);
}
END_TEST

START_TEST(the_table_of_a_class_leaves_with_its_nodes)
{
    Gabion__ChangeNodeRequest request;
    uint32_t n_left;

    make_map(9);
    ck_assert_int_eq(admit(TIERS), 0);
    gabion__change_node_request__init(&request);
    for (request.node = 1; request.node <= 7; request.node += 3) {
        request.change = GABION__NODE_CHANGE__NODE_DRAIN;
        ck_assert(
            !node_change_narrow_class(map, &request, DISK_CLASS_HDD, &n_left));
        ck_assert(
            node_change_narrow_class(map, &request, DISK_CLASS_SSD, &n_left));
        ck_assert_int_eq(node_change_apply(map, &request, &msg), 0);
        request.change = GABION__NODE_CHANGE__NODE_REMOVE;
        ck_assert_int_eq(node_change_apply(map, &request, &msg), 0);
        ck_assert_int_eq(validate_cluster_map(map, &msg), 0);
    }
    ck_assert(map->n_class_table == 1 && map->n_hot_tier == 0);
}
END_TEST

/* Each host has a name of 253 characters, and each zone one of 39. */
static void lengthen_names(void)
{
    for (size_t i = 0; i < map->n_node; i++) {
        Gabion__Node *node = map->node[i];
        char name[ZONE_NAME_SIZE];
        struct zone zone;

        free(node->address);
        ck_assert_int_gt(asprintf(&node->address,
                                  "h%062zu.a%062d.b%062d.c%060d:%zu", i / 3, 0,
                                  0, 0, 10000 + i),
                         0);
        (void)snprintf(name, sizeof name, "z%038zu", i / 300);
        ck_assert_int_eq(zone_parse(name, &zone, &msg), 0);
        node->zone = zone.number;
        ck_assert_int_eq(cluster_map_name_zone(node, zone.name), 0);
    }
}

static void check_and_free(Gabion__ClusterMap *copy)
{
    ck_assert_uint_eq(copy->version, map->version);
    ck_assert_uint_eq(gabion__cluster_map__get_packed_size(copy),
                      gabion__cluster_map__get_packed_size(map));
    gabion__cluster_map__free_unpacked(copy, nullptr);
}

static void pass_through_delta(const struct cluster_map *first)
{
    Gabion__ClusterMap *old = cluster_map_encode(first);
    Gabion__ClusterMap *copy;
    ProtobufCBinaryData delta;

    ck_assert_int_eq(map_delta_make(old, map, &delta), 0);
    ck_assert_int_eq(map_delta_apply(old, delta, &copy), 0);
    check_and_free(copy);
    free(delta.data);
    gabion__cluster_map__free_unpacked(old, nullptr);
}

static void pass_through_file(const char *dir)
{
    ProtobufCMessage *copy;
    char path[128];

    ck_assert_int_eq(state_file_save_in(dir, "map", &map->base), 0);
    ck_assert_int_eq(
        state_file_load_in(dir, "map", map->base.descriptor, &copy, &msg), 0);
    check_and_free((Gabion__ClusterMap *)copy);
    (void)snprintf(path, sizeof path, "%s/map", dir);
    ck_assert_int_eq(unlink(path), 0);
}

static void pass_through_shard(struct meta_fixture *shard)
{
    Gabion__SetMap body = GABION__SET_MAP__INIT;
    struct cluster_map *stored;

    body.version = map->version - 1;
    body.map.data = malloc(gabion__cluster_map__get_packed_size(map));
    body.map.len = gabion__cluster_map__pack(map, body.map.data);
    ck_assert_int_eq(
        meta_fixture_apply_own(shard, GABION__OP__BODY_SET_MAP, &body)->error,
        0);
    free(body.map.data);
    ck_assert_int_eq(meta_read_map(shard->reader, &stored), 0);
    check_and_free(cluster_map_encode(stored));
    cluster_map_unref(stored);
}

/* A quarter of a message stays free for clients, and for the message itself. */
START_TEST(a_full_map_of_4096_nodes_fits_wherever_it_is_carried)
{
    struct meta_fixture shard;
    struct cluster_map *first;

    make_map(4096);
    ck_assert_uint_eq(map->client_level, FEATURE_LEVEL_FLOOR);
    map->id = FIXTURE_CLUSTER;
    ck_assert_int_eq(cluster_map_decode(map, &first, &msg), 0);
    lengthen_names();
    for (size_t i = 0; i < map->n_node; i += 6) {
        map->node[i]->disk_class = DISK_CLASS_NVME;
    }
    ck_assert_int_eq(admit(TIERS), 0);
    ck_assert_int_eq(admit("copies:3,nvme"), 0);
    map->version = first->version + 1;
    ck_assert_uint_lt(gabion__cluster_map__get_packed_size(map),
                      (size_t)MIN(RPC_MESSAGE_SIZE_MAX, RAFT_DATA_MAX) / 4 * 3);
    pass_through_delta(first);
    meta_fixture_open(&shard);
    meta_fixture_remake(&shard, first);
    pass_through_shard(&shard);
    pass_through_file(shard.directory);
    meta_fixture_close(&shard);
    cluster_map_unref(first);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("map_classes");
    TCase *tcase = tcase_create("map_classes");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_test(tcase, naming_classes_moves_metadata_but_no_other_data);
    tcase_add_test(tcase, a_class_needs_its_nodes_and_failure_domains);
    tcase_add_test(tcase, only_slower_disks_stand_in_for_a_dead_one);
    tcase_add_loop_test(tcase, a_failure_domain_outranks_a_class, 0, 2);
    tcase_add_test(tcase, the_table_of_a_class_leaves_with_its_nodes);
    tcase_add_test(tcase, a_full_map_of_4096_nodes_fits_wherever_it_is_carried);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
