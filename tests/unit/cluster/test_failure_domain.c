/* Placement by host, from a new cluster through changes of its nodes, and the
 * number of hosts that `gabion status` reports as losable. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/health/bottleneck.h"
#include "cluster/health/host_tolerance.h"
#include "cluster/map/failure_domain.h"
#include "common/mix64.h"
#include "common/rpc_address.h"
#include "storaged/join/formation_file.h"
#include "storaged/membership/map_edit.h"
#include "storaged/membership/map_place.h"
#include "storaged/membership/map_spread.h"
#include "storaged/membership/node_change.h"
#include "tests/run_suite.h"

constexpr unsigned NODES_MAX = 64;
constexpr unsigned N_BLOCKS = 6; /* of the default policy, ec:4+2 */
constexpr unsigned N_SHARDS = 16;
constexpr size_t TABLE_SIZE =
    sizeof(uint32_t) * PLACEMENT_PARTITIONS * N_BLOCKS;

#define THREE_BY_FOUR "aaaabbbbcccc"

static Gabion__ClusterMap *map;

static void teardown(void)
{
    if (map != nullptr) {
        ck_assert_int_eq(validate_cluster_map(map, nullptr), 0);
        gabion__cluster_map__free_unpacked(map, nullptr);
    }
    map = nullptr;
}

/* Form a cluster. `hosts` has a letter for each node, and `zones`, if not NULL,
 * a digit. Without `by_host` it is formed as older releases form it. */
static void form(const char *hosts, const char *zones, bool by_host)
{
    char path[] = "/tmp/gabion-test-failure-domain-XXXXXX";
    FILE *file = fdopen(mkstemp(path), "w");
    struct initial_member founders[NODES_MAX];
    struct cluster_map *conf = nullptr;
    struct errmsg msg = { "" };
    Gabion__Formation *choice;

    teardown();
    ck_assert_ptr_nonnull(file);
    (void)fputs("[cluster]\nid=0123456789abcdef\n", file);
    for (uint32_t i = 0; hosts[i] != '\0'; i++) {
        (void)fprintf(file, "[node %u]\naddress=%c:%u\nzone=%c\n", i + 1,
                      hosts[i], i + 1, zones != nullptr ? zones[i] : '0');
        founders[i] =
            (struct initial_member){ .node = i + 1, .incarnation = i + 1 };
    }
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &conf, &msg) == 0, "%s", msg.text);
    (void)unlink(path);
    choice = formation_choice_new(conf, founders, by_host);
    ck_assert_ptr_nonnull(choice);
    map = choice->map;
    choice->map = nullptr;
    gabion__formation__free_unpacked(choice, nullptr);
    cluster_map_unref(conf);
}

/* The tests remove no node, so ids follow the order of the map. */
static char host_of(uint32_t node)
{
    return map->node[node - 1]->address[0];
}

static unsigned most_on_a_host(const uint32_t *nodes, size_t n)
{
    unsigned counts[128] = { 0 };
    unsigned most = 0;

    for (size_t i = 0; i < n; i++) {
        unsigned count = ++counts[(int)host_of(nodes[i])];

        most = count > most ? count : most;
    }
    return most;
}

static unsigned most_blocks(void)
{
    unsigned most = 0;

    for (size_t i = 0; i < map->n_placement; i += map->placement_width) {
        unsigned n = most_on_a_host(map->placement + i, N_BLOCKS);

        most = n > most ? n : most;
    }
    return most;
}

static unsigned most_replicas(void)
{
    unsigned most = 0;

    for (size_t i = 0; i < map->n_shard; i++) {
        unsigned n =
            most_on_a_host(map->shard[i]->replica, map->shard[i]->n_replica);

        most = n > most ? n : most;
    }
    return most;
}

/* The least number of `n_pieces` that some host of usable nodes must hold. */
static unsigned least_possible(unsigned n_pieces)
{
    for (unsigned limit = 1;; limit++) {
        unsigned counts[128] = { 0 };
        unsigned n = 0;

        for (size_t i = 0; i < map->n_node; i++) {
            n += !map->node[i]->dead &&
                 ++counts[(int)map->node[i]->address[0]] <= limit;
        }
        if (n >= n_pieces) {
            return limit;
        }
    }
}

static void expect_spread(void)
{
    ck_assert(failure_domain_is_spread(map));
    ck_assert_uint_eq(most_blocks(), least_possible(N_BLOCKS));
    ck_assert_uint_eq(most_replicas(), least_possible(5));
}

static void rearrange(void)
{
    int rc = map_rearrange(map);

    ck_assert(rc == 0 || rc == -EALREADY);
}

static void add_node(char host)
{
    char address[16];
    uint32_t id = 0;

    (void)snprintf(address, sizeof address, "%c:%u", host,
                   (unsigned)map->n_node + 1);
    ck_assert_int_eq(map_edit_add_node(map, address, 0, 100, &id), 0);
    ck_assert_int_eq(map_edit_announce(map, id, id, address), 0);
    rearrange();
}

static void toggle_dead(uint32_t id)
{
    const Gabion__Node *node = map->node[id - 1];

    ck_assert_int_eq(node->dead ? map_edit_announce(map, id, id, node->address)
                                : map_edit_declare_dead(map, id),
                     0);
    rearrange();
}

static int spread(void)
{
    Gabion__ChangeNodeRequest request;
    struct errmsg msg = { "" };

    gabion__change_node_request__init(&request);
    request.change = GABION__NODE_CHANGE__NODE_SPREAD;
    return node_change_apply(map, &request, &msg);
}

/* The assigned nodes of all partitions, for free(3). */
static uint32_t *copy_table(void)
{
    uint32_t *table = malloc(TABLE_SIZE);

    ck_assert_ptr_nonnull(table);
    for (size_t row = 0; row < PLACEMENT_PARTITIONS; row++) {
        memcpy(table + row * N_BLOCKS,
               map->placement + row * map->placement_width,
               N_BLOCKS * sizeof *table);
    }
    return table;
}

/* --------------------------------------------------------------- placement */

START_TEST(spellings_of_one_host_are_one_host)
{
    ck_assert(rpc_address_host_key("Host1.:1") ==
              rpc_address_host_key("host1:2"));
    ck_assert(rpc_address_host_key("[0:0::1]:1") ==
              rpc_address_host_key("[::1]:2"));
    ck_assert(rpc_address_host_key("host1:1") !=
              rpc_address_host_key("host11:1"));
}
END_TEST

static const char *const layouts[] = { THREE_BY_FOUR, "abcabcabc", "aabbcc",
                                       "aaaaaabbcc",  "aaaabbbbc", "aaabbb",
                                       "aaaabcdefg" };

START_TEST(a_new_cluster_is_spread_over_its_hosts)
{
    form(layouts[_i], nullptr, true);
    expect_spread();
}
END_TEST

static const struct {
    const char *hosts;
    const char *zones;
} unaffected[] = { { "aaaaaaaa", nullptr },
                   { "abcdefgh", nullptr },
                   { "aaaaaaaa", "11220000" },
                   { "aabbccdd", "12341234" } };

START_TEST(hosts_change_nothing_where_they_do_not_matter)
{
    uint32_t *old;
    uint32_t *new;

    form(unaffected[_i].hosts, unaffected[_i].zones, false);
    ck_assert(failure_domain_is_spread(map));
    ck_assert_int_eq(map_rearrange(map), -EALREADY);
    old = copy_table();
    form(unaffected[_i].hosts, unaffected[_i].zones, true);
    new = copy_table();
    ck_assert_int_eq(memcmp(old, new, TABLE_SIZE), 0);
    free(old);
    free(new);
}
END_TEST

START_TEST(a_node_without_a_zone_takes_that_of_its_host)
{
    struct placement_node nodes[NODES_MAX];

    form("aabbbccd", "70120000", true);
    map->node[2]->zone = UINT32_MAX;
    failure_domain_list(map, nodes);
    ck_assert_uint_eq(nodes[1].zone, 7);
    ck_assert_uint_eq(nodes[5].zone, nodes[6].zone);
    ck_assert_uint_eq(nodes[7].zone, 0);
    for (size_t i = 0; i < 5; i++) {
        ck_assert_uint_ne(nodes[i].zone, nodes[5].zone);
        ck_assert(i == 4 || nodes[i].zone != nodes[4].zone);
    }
}
END_TEST

START_TEST(a_cluster_that_grows_from_one_host_becomes_spread)
{
    form("aaaaaa", nullptr, false);
    for (const char *host = "bbcc"; *host != '\0'; host++) {
        add_node(*host);
        expect_spread();
    }
    ck_assert_uint_eq(most_blocks(), 2);
}
END_TEST

START_TEST(the_nodes_of_a_new_host_share_its_replicas)
{
    struct cluster_map *decoded = nullptr;

    form(THREE_BY_FOUR, nullptr, true);
    for (uint32_t id = 13; id <= 16; id++) {
        add_node('d');
        ck_assert_int_eq(map_spread_within_host(map, id), 0);
        expect_spread();
    }
    ck_assert_int_eq(cluster_map_decode(map, &decoded, nullptr), 0);
    for (uint32_t id = 13; id <= 16; id++) {
        ck_assert_uint_eq(cluster_map_count_replicas(decoded, id),
                          N_SHARDS / 4);
    }
    cluster_map_unref(decoded);
}
END_TEST

START_TEST(a_cluster_stays_spread_as_nodes_come_and_go)
{
    form(layouts[_i], nullptr, true);
    for (uint64_t step = 0; step < 30; step++) {
        uint64_t random = mix64(step * 100 + (uint64_t)_i + 1);
        uint32_t id = 1 + (uint32_t)(random >> 8) % (uint32_t)map->n_node;

        if (random % 4 == 0) {
            add_node((char)('a' + (random >> 32) % 5));
        } else if (map->node[id - 1]->dead ||
                   map_place_count_usable(map) > N_BLOCKS) {
            toggle_dead(id);
        }
        expect_spread();
    }
}
END_TEST

static const struct {
    const char *hosts, *zones;
    unsigned most_blocks, most_replicas; /* on a host */
} racks[] = {
    { "aaabbbcccdddeeefff", "111111111222222222", 1, 1 },
    { "aaaabbbbccccddddeeeeffff", "111111112222222233333333", 1, 1 },
    { "aaaabbbbccccdddd", "1111111122222222", 2, 2 },
    { "aaaaaabcddddddef", "1111111122222222", 1, 1 },
};

START_TEST(the_hosts_of_a_zone_share_its_blocks_and_replicas)
{
    form(racks[_i].hosts, racks[_i].zones, true);
    ck_assert(failure_domain_is_spread(map));
    ck_assert_uint_eq(most_blocks(), racks[_i].most_blocks);
    ck_assert_uint_eq(most_replicas(), racks[_i].most_replicas);
    for (uint64_t step = 0; step < 12; step++) {
        uint32_t id = 1 + (uint32_t)(mix64(step / 2 + 1) % map->n_node);

        toggle_dead(id);
        ck_assert(failure_domain_is_spread(map));
    }
    ck_assert_uint_eq(most_blocks(), racks[_i].most_blocks);
    ck_assert_uint_eq(most_replicas(), racks[_i].most_replicas);
    form(racks[_i].hosts, racks[_i].zones, false);
    ck_assert(!failure_domain_is_spread(map));
}
END_TEST

static int set_zone(const char *name, uint32_t first, uint32_t second)
{
    Gabion__ChangeNodeRequest request;
    uint32_t nodes[] = { first, second };
    struct errmsg msg = { "" };
    struct zone zone;

    gabion__change_node_request__init(&request);
    ck_assert_int_eq(zone_parse(name, &zone, &msg), 0);
    request.change = GABION__NODE_CHANGE__NODE_ZONE;
    request.zoned = nodes;
    request.n_zoned = 2;
    request.zone = zone.number;
    request.zone_name = zone.name;
    return node_change_apply(map, &request, &msg);
}

static unsigned most_in_a_zone(const uint32_t *nodes, size_t n)
{
    unsigned most = 0;

    for (size_t i = 0; i < n; i++) {
        unsigned count = 0;

        for (size_t j = 0; j < n; j++) {
            count +=
                map->node[nodes[i] - 1]->zone == map->node[nodes[j] - 1]->zone;
        }
        most = count > most ? count : most;
    }
    return most;
}

START_TEST(zones_change_by_host_and_move_blocks_and_replicas)
{
    form("aabbccddeeffgghh", nullptr, true);
    ck_assert_int_eq(set_zone("Rack1", 1, 3), 0);
    ck_assert_int_eq(set_zone("rack1", 2, 4), -EALREADY);
    ck_assert_int_eq(set_zone("rack1", 5, 7), 0);
    ck_assert_int_eq(set_zone("rack2", 9, 11), 0);
    ck_assert_int_eq(set_zone("3", 13, 15), 0);
    ck_assert_str_eq(map->node[7]->zone_name, "rack1");
    ck_assert_uint_eq(map->node[15]->zone, 3);
    expect_spread();
    for (size_t i = 0; i < map->n_placement; i += map->placement_width) {
        ck_assert_uint_eq(most_in_a_zone(map->placement + i, N_BLOCKS), 2);
    }
    for (size_t i = 0; i < map->n_shard; i++) {
        ck_assert_uint_eq(most_in_a_zone(map->shard[i]->replica, 5), 2);
    }
    ck_assert_int_eq(set_zone("none", 1, 1), 0);
    ck_assert_str_eq(map->node[1]->zone_name, "");
    ck_assert_int_eq(set_zone("none", 1, 99), -ENOENT);
}
END_TEST

START_TEST(an_older_cluster_keeps_its_placement_until_it_is_spread)
{
    uint32_t *before;
    uint32_t *after;

    form(THREE_BY_FOUR, nullptr, false);
    ck_assert(!failure_domain_is_spread(map));
    ck_assert_int_eq(map_rearrange(map), -EALREADY);
    before = copy_table();
    add_node('d');
    after = copy_table();
    for (size_t i = 0; i < TABLE_SIZE / sizeof *before; i++) {
        ck_assert(after[i] == before[i] || after[i] == 13);
    }
    ck_assert_uint_eq(most_blocks(), 4);
    ck_assert_int_eq(spread(), 0);
    expect_spread();
    ck_assert_int_eq(spread(), -EALREADY);
    free(before);
    free(after);
}
END_TEST

/* Mounts of older releases look for a block on its assigned node and on the
 * spares, not on the nodes assigned to other blocks. */
START_TEST(spreading_leaves_enough_blocks_where_older_mounts_look)
{
    uint32_t *before;

    form(layouts[_i], nullptr, false);
    before = copy_table();
    ck_assert_int_eq(spread(), 0);
    expect_spread();
    for (size_t row = 0; row < PLACEMENT_PARTITIONS; row++) {
        const uint32_t *list = map->placement + row * map->placement_width;
        unsigned n_hidden = 0;

        for (size_t i = 0; i < N_BLOCKS; i++) {
            for (size_t j = 0; j < N_BLOCKS; j++) {
                n_hidden += i != j && list[j] == before[row * N_BLOCKS + i];
            }
        }
        ck_assert_uint_le(n_hidden, 2);
    }
    free(before);
}
END_TEST

START_TEST(a_recovered_replica_is_not_moved)
{
    for (uint32_t node = 1; node <= strlen(THREE_BY_FOUR); node++) {
        form(THREE_BY_FOUR, nullptr, true);
        for (uint32_t shard = 0; shard < N_SHARDS; shard++) {
            ck_assert_int_eq(map_edit_reclaim(map, shard, node, 99), 0);
        }
        ck_assert_int_eq(map_rearrange(map), -EALREADY);
    }
}
END_TEST

/* ------------------------------------------------------------------ status */

static struct node_status node_states[NODES_MAX];
static struct shard_status shard_states[N_SHARDS];
static uint32_t unverified; /* the node whose blocks are unchecked; 0: none */

/* The losable hosts while the node `down` (0: none) does not respond and
 * `n_repair` objects have misplaced blocks. */
static int losable_hosts(uint32_t down, uint64_t n_repair)
{
    struct cluster_status status = { .nodes = node_states,
                                     .shards = shard_states,
                                     .n_shards = N_SHARDS };
    int n;

    ck_assert_int_eq(cluster_map_decode(map, &status.map, nullptr), 0);
    for (uint32_t i = 0; i < map->n_node; i++) {
        node_states[i] =
            (struct node_status){ .id = i + 1,
                                  .up = i + 1 != down,
                                  .is_unverified = i + 1 == unverified };
    }
    for (size_t i = 0; i < N_SHARDS; i++) {
        struct shard_status *shard = &shard_states[i];

        *shard = (struct shard_status){ .n_replicas = 5 };
        for (size_t j = 0; j < shard->n_replicas; j++) {
            shard->replicas[j].node = map->shard[i]->replica[j];
            shard->replicas[j].up = shard->replicas[j].node != down;
            shard->n_up += shard->replicas[j].up;
        }
    }
    status.repair.margin = down != 0 ? 1 : 2;
    status.n_losable = status.repair.margin;
    status.repair.n_objects = n_repair;
    n = host_tolerance_get(&status).n_losable;
    cluster_map_unref(status.map);
    return n;
}

static const struct {
    const char *hosts;
    uint64_t n_repair;
    uint32_t down;
    int n_losable;
} tolerances[] = {
    { "aaaaaa", 0, 0, 0 },      { "abcdef", 0, 0, 2 },
    { "abcdef", 0, 1, 1 },      { "abcdef", 5, 0, 2 },
    { "aaabbb", 0, 0, 0 },      { "aaaabbbbc", 0, 0, 0 },
    { "aaaabcdefg", 0, 0, 2 },  { THREE_BY_FOUR, 0, 0, 1 },
    { THREE_BY_FOUR, 0, 1, 0 }, { THREE_BY_FOUR, 5, 0, 0 },
};

START_TEST(status_counts_the_hosts_that_may_fail)
{
    form(tolerances[_i].hosts, nullptr, true);
    ck_assert_int_eq(
        losable_hosts(tolerances[_i].down, tolerances[_i].n_repair),
        tolerances[_i].n_losable);
}
END_TEST

/* Each node has a filesystem of 1000 GiB, except the last one. */
static struct cluster_space list_disks(struct node_space *nodes,
                                       uint64_t last_gib)
{
    for (uint32_t i = 0; i < map->n_node; i++) {
        nodes[i] = (struct node_space){
            .node = i + 1,
            .is_known = true,
            .filesystem = i + 1,
            .total = (i + 1 < map->n_node ? 1000 : last_gib) << 30,
        };
    }
    return (struct cluster_space){ nodes, map->n_node };
}

static const struct {
    const char *hosts;
    uint64_t last_gib;
    uint32_t weight;  /* that the last disk should get */
    const char *hint; /* with equal weights; NULL: none */
} small_disks[] = {
    { "abcdef", 1000, 100, nullptr },
    { "abcdef", 2, 1,
      "node 6 (2.00 GiB) limits the capacity: it is full at 8.00 GiB" },
    { "abcdef", 2, 1, "a larger disk" },
    { "abcdefgh", 250, 25, "gabion node weight 8 auto" },
    { "abcdefgh", 3000, 300, nullptr },
    { "aaaaaabbbbbbcc", 1000, 100, "add disks or hosts" },
};

START_TEST(a_disk_is_weighed_by_its_size_and_named_if_it_limits_the_rest)
{
    struct node_space nodes[NODES_MAX];
    const char *hint = small_disks[_i].hint;
    struct cluster_map *decoded = nullptr;
    struct errmsg warning = { "" };
    struct cluster_space space;

    form(small_disks[_i].hosts, nullptr, true);
    space = list_disks(nodes, small_disks[_i].last_gib);
    ck_assert_int_eq(cluster_map_decode(map, &decoded, nullptr), 0);
    ck_assert_uint_eq(
        cluster_space_weigh(&space, decoded, small_disks[_i].last_gib << 30),
        small_disks[_i].weight);
    ck_assert(!bottleneck_describe(&space, decoded, &warning)); /* pending */
    for (size_t i = 0; i < decoded->n_nodes; i++) {
        decoded->nodes[i].weight_source = GABION__WEIGHT_SOURCE__WEIGHT_FIXED;
    }
    ck_assert(bottleneck_describe(&space, decoded, &warning) ==
              (hint != nullptr));
    ck_assert_msg(hint == nullptr || strstr(warning.text, hint) != nullptr,
                  "%s", warning.text);
    cluster_map_unref(decoded);
}
END_TEST

START_TEST(an_older_cluster_keeps_its_weights)
{
    form("abcdef", nullptr, false);
    ck_assert_int_eq(map_edit_announce(map, 1, 77, "a:1"), 0);
    for (size_t i = 0; i < map->n_node; i++) {
        ck_assert_int_eq(map->node[i]->weight_source,
                         GABION__WEIGHT_SOURCE__WEIGHT_FIXED);
    }
}
END_TEST

START_TEST(status_counts_by_the_real_placement)
{
    form(THREE_BY_FOUR, nullptr, false);
    ck_assert_int_eq(losable_hosts(0, 0), 0);
    ck_assert_int_eq(spread(), 0);
    ck_assert_int_eq(losable_hosts(0, 0), 1);
    unverified = 1;
    ck_assert_int_eq(losable_hosts(0, 0), 0);
    unverified = 0;
    memcpy(map->shard[3]->replica, (uint32_t[]){ 1, 2, 3, 5, 9 },
           5 * sizeof(uint32_t));
    ck_assert_int_eq(losable_hosts(0, 0), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("failure_domain");
    TCase *tcase = tcase_create("failure_domain");
    int n_layouts = sizeof layouts / sizeof *layouts;

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_test(tcase, spellings_of_one_host_are_one_host);
    tcase_add_loop_test(tcase, a_new_cluster_is_spread_over_its_hosts, 0,
                        n_layouts);
    tcase_add_loop_test(tcase, hosts_change_nothing_where_they_do_not_matter, 0,
                        sizeof unaffected / sizeof *unaffected);
    tcase_add_test(tcase, a_node_without_a_zone_takes_that_of_its_host);
    tcase_add_test(tcase, a_cluster_that_grows_from_one_host_becomes_spread);
    tcase_add_loop_test(tcase, a_cluster_stays_spread_as_nodes_come_and_go, 0,
                        n_layouts);
    tcase_add_test(tcase,
                   an_older_cluster_keeps_its_placement_until_it_is_spread);
    tcase_add_loop_test(tcase,
                        spreading_leaves_enough_blocks_where_older_mounts_look,
                        0, n_layouts);
    tcase_add_loop_test(tcase,
                        the_hosts_of_a_zone_share_its_blocks_and_replicas, 0,
                        sizeof racks / sizeof *racks);
    tcase_add_test(tcase, zones_change_by_host_and_move_blocks_and_replicas);
    tcase_add_test(tcase, the_nodes_of_a_new_host_share_its_replicas);
    tcase_add_test(tcase, a_recovered_replica_is_not_moved);
    tcase_add_loop_test(tcase, status_counts_the_hosts_that_may_fail, 0,
                        sizeof tolerances / sizeof *tolerances);
    tcase_add_loop_test(
        tcase, a_disk_is_weighed_by_its_size_and_named_if_it_limits_the_rest, 0,
        sizeof small_disks / sizeof *small_disks);
    tcase_add_test(tcase, an_older_cluster_keeps_its_weights);
    tcase_add_test(tcase, status_counts_by_the_real_placement);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
