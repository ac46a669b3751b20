/* Cluster maps: from files, from messages, and back. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/map/cluster_map.h"
#include "cluster/meta/ino.h"
#include "cluster/validate/validate.h"
#include "tests/run_suite.h"

#define SIX_NODES                        \
    "[node 1]\naddress=127.0.0.1:7001\n" \
    "[node 2]\naddress=127.0.0.1:7002\n" \
    "[node 3]\naddress=127.0.0.1:7003\n" \
    "[node 4]\naddress=127.0.0.1:7004\n" \
    "[node 5]\naddress=127.0.0.1:7005\n" \
    "[node 6]\naddress=127.0.0.1:7006\n"
#define ID "[cluster]\nid = 0123456789abcdef\n"

static char path[64];

static void make_path(void)
{
    int fd;

    (void)snprintf(path, sizeof path, "/tmp/gabion-test-map-XXXXXX");
    fd = mkstemp(path);
    ck_assert_int_ge(fd, 0);
    (void)close(fd);
}

static void remove_path(void)
{
    (void)unlink(path);
}

static int load(const char *text,
                struct cluster_map **ret_map,
                struct errmsg *msg)
{
    FILE *file = fopen(path, "w");

    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(text, file), 0);
    ck_assert_int_eq(fclose(file), 0);
    msg->text[0] = '\0';
    return cluster_map_load(path, ret_map, msg);
}

static struct cluster_map *load_good(const char *text)
{
    struct cluster_map *map = NULL;
    struct errmsg msg;

    ck_assert_msg(load(text, &map, &msg) == 0, "%s", msg.text);
    return map;
}

START_TEST(a_short_file_gets_the_defaults)
{
    struct cluster_map *map = load_good(ID SIX_NODES);

    ck_assert_uint_eq(map->id, 0x0123456789abcdef);
    ck_assert_uint_eq(map->version, 1);
    ck_assert_uint_eq(map->policy.k, 4);
    ck_assert_uint_eq(map->policy.m, 2);
    ck_assert_uint_eq(map->policy.unit, 256 * 1024);
    ck_assert_uint_eq(map->policy.min_write, 5);
    ck_assert_uint_eq(map->n_nodes, 6);
    ck_assert_uint_eq(placement_width(map->placement), 6);
    ck_assert_uint_eq(map->n_shards, 16);
    for (uint32_t i = 0; i < 16; i++) {
        ck_assert_uint_eq(map->shards[i].id, i);
        ck_assert_uint_eq(map->shards[i].first_slot, i * 64);
        ck_assert_uint_eq(map->shards[i].last_slot, i * 64 + 63);
        ck_assert_uint_eq(map->shards[i].n_replicas, 5);
    }
    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        ck_assert_uint_eq(map->slot_shard[slot], slot / 64);
    }
    for (uint32_t id = 1; id <= 6; id++) {
        const struct cluster_node *node = cluster_map_node(map, id);

        ck_assert_ptr_nonnull(node);
        ck_assert_uint_eq(node->id, id);
        ck_assert_uint_eq(node->zone, 0);
        ck_assert_uint_eq(node->weight, 100);
        ck_assert_uint_eq(node->incarnation, 0);
    }
    ck_assert_str_eq(cluster_map_node(map, 4)->address, "127.0.0.1:7004");
    ck_assert_ptr_null(cluster_map_node(map, 7));
    ck_assert_ptr_null(cluster_map_node(map, 0));
    cluster_map_unref(map);
}
END_TEST

START_TEST(every_key_is_taken)
{
    struct cluster_map *map =
        load_good(ID "policy=ec:1+2\nunit=64K\nmin_write=3\nshards=3\n"
                     "replicas=1\n"
                     "[node 300]\naddress=[::1]:5\nzone=9\nweight=250\n"
                     "[node 20]\naddress=host.example:65535\n"
                     "[node 7]\naddress=10.0.0.1:1\n");

    ck_assert_uint_eq(map->policy.k, 1);
    ck_assert_uint_eq(map->policy.m, 2);
    ck_assert_uint_eq(map->policy.unit, 64 * 1024);
    ck_assert_uint_eq(map->policy.min_write, 3);
    ck_assert_uint_eq(map->n_shards, 3);
    ck_assert_uint_eq(map->slot_shard[340], 0);
    ck_assert_uint_eq(map->slot_shard[341], 1);
    ck_assert_uint_eq(map->slot_shard[1023], 2);
    ck_assert_uint_eq(map->shards[0].n_replicas, 1);
    ck_assert_uint_eq(map->shards[0].replicas[0], 300); /* the heaviest */
    ck_assert_uint_eq(map->nodes[0].id, 7);
    ck_assert_uint_eq(map->nodes[2].id, 300);
    ck_assert_uint_eq(map->nodes[2].zone, 9);
    ck_assert_uint_eq(map->nodes[2].weight, 250);
    cluster_map_unref(map);
}
END_TEST

static const struct {
    const char *policy;
    uint32_t k, m, min_write;
} policies[] = {
    { "copies:1", 1, 0, 1 }, { "copies:3", 1, 2, 2 }, { "ec:2+1", 2, 1, 3 },
    { "ec:6+0", 6, 0, 6 },   { "ec:2+4", 2, 4, 3 },
};

START_TEST(policies_have_two_spellings)
{
    char text[1024];
    struct cluster_map *map;

    (void)snprintf(text, sizeof text, ID "policy = %s\n" SIX_NODES,
                   policies[_i].policy);
    map = load_good(text);
    ck_assert_uint_eq(map->policy.k, policies[_i].k);
    ck_assert_uint_eq(map->policy.m, policies[_i].m);
    ck_assert_uint_eq(map->policy.min_write, policies[_i].min_write);
    cluster_map_unref(map);
}
END_TEST

static const struct {
    const char *text;
    const char *says;
} bad[] = {
    { "[cluster]\npolicy=ec:1+0\n" SIX_NODES, "section [cluster] has no id" },
    { "[cluster]\nid=123\n", ":2: id: '123' is not a nonzero number of 16" },
    { "[cluster]\nid=0123456789abcdeg\n", "is not a nonzero number of 16" },
    { "[cluster]\nid=0123456789abcdef0\n", "is not a nonzero number of 16" },
    { "[cluster]\nid=0000000000000000\n", "nonzero" },
    { "[cluster]\nid=0x23456789abcdef\n", "is not a nonzero number of 16" },
    { ID, "add a section [node 1]" },
    { ID "policy=raid5\n", ":3: policy: invalid policy 'raid5'" },
    { ID "policy=ec:4\n", "invalid policy" },
    { ID "policy=ec:17+2\n", "invalid policy" },
    { ID "policy=ec:4+9\n", "invalid policy" },
    { ID "policy=ec:0+2\n", "invalid policy" },
    { ID "policy=ec:4+2x\n", "invalid policy" },
    { ID "policy=ec:00000000000004+2\n", "invalid policy" },
    { ID "policy=copies:0\n", "invalid policy" },
    { ID "policy=copies:10\n", "invalid policy" },
    { ID "policy=copies:\n", "invalid policy" },
    { ID "unit=5000\n", "multiple of 4K" },
    { ID "unit=2M\n", "multiple of 4K" },
    { ID "unit=0\n", "multiple of 4K" },
    { ID "min_write=3\n" SIX_NODES, "min_write is not in 4..6" },
    { ID "min_write=7\n" SIX_NODES, "min_write is not in 4..6" },
    { ID "shards=0\n", ":3: shards: '0' is not a number in 1..128" },
    { ID "shards=129\n", "shards: '129' is not" },
    { ID "replicas=4\n",
      ":3: replicas: 4 is even: it tolerates no more failures than 3" },
    { ID "replicas=17\n", "replicas: '17' is not a number in 1..15" },
    { ID "replicas=7\n" SIX_NODES, "7 replicas need at least as many nodes" },
    { ID "[node 1]\naddress=127.0.0.1:1\n",
      "4+2 nodes, but the cluster has 1" },
    { ID "[node 1]\nzone=4\n", "[node 1] has no address" },
    { ID "[node 0]\naddress=127.0.0.1:1\n", ":4: address: '0' is not" },
    { ID "[node 65536]\naddress=127.0.0.1:1\n", "'65536' is not" },
    { ID "[node x]\naddress=127.0.0.1:1\n", "'x' is not" },
    { ID "[node 01]\naddress=127.0.0.1:1\n", "must not have a leading 0" },
    { ID "policy=copies:1\n[node 1]\naddress=::1\n", "in brackets" },
    { ID "policy=copies:1\n[node 1]\naddress=127.0.0.1:0\n", "a port from 1" },
    { ID "policy=copies:1\n[node 1]\naddress=unix:/x\n", "not host:port" },
    { ID "[node 1]\naddress=a:1\n[node 2]\naddress=a:1\n",
      ":6: address: node 1 already has the address a:1" },
    { ID "[node 1]\naddress=a:1\nweight=0\n", "weight: '0' is not" },
    { ID "[node 1]\naddress=a:1\nweight=1000001\n", "is not a number in" },
    { ID "[node 1]\naddress=a:1\nzone=-1\n", "zone: '-1' is not" },
    { ID "colour=red\n", ":3: unknown key 'colour'" },
};

START_TEST(a_wrong_file_is_refused_with_the_reason)
{
    struct cluster_map *map = NULL;
    struct errmsg msg;

    ck_assert_int_eq(load(bad[_i].text, &map, &msg), -EINVAL);
    ck_assert_ptr_null(map);
    ck_assert_msg(strncmp(msg.text, path, strlen(path)) == 0, "%s", msg.text);
    ck_assert_msg(strstr(msg.text, bad[_i].says) != NULL, "%s", msg.text);
}
END_TEST

START_TEST(a_missing_file_is_told)
{
    struct cluster_map *map = NULL;
    struct errmsg msg;

    ck_assert_int_eq(cluster_map_load("/nonexistent/x", &map, &msg), -ENOENT);
    ck_assert_ptr_nonnull(strstr(msg.text, "/nonexistent/x"));
}
END_TEST

static struct cluster_map *decode_good(const Gabion__ClusterMap *message)
{
    struct cluster_map *map = NULL;
    struct errmsg msg = { "" };

    ck_assert_msg(cluster_map_decode(message, &map, &msg) == 0, "%s", msg.text);
    return map;
}

/* Two of one name, of whom the first has been removed, and two that are
 * confined. */
static void add_clients(struct cluster_map *map)
{
    const struct cluster_client_entry clients[] = {
        { .id = 4, .is_removed = true, .name = "laptop" },
        { .id = 5,
          .name = "laptop",
          .limits = { .ops = 500, .bytes = 20 << 20 } },
        { .id = CLUSTER_CONFINED_BITS | 1,
          .name = "ann",
          .confines = { .number = 7,
                        .path = strdup("/home/ann"),
                        .root = ino_in_realm(100, 7),
                        .above = 3 } },
        { .id = CLUSTER_CONFINED_BITS | 2,
          .name = "web",
          .confines = { .number = 8,
                        .path = strdup(""),
                        .is_read_only = true,
                        .squash = GABION__SQUASH__SQUASH_ALL } },
    };

    free(map->clients);
    map->clients = malloc(sizeof clients);
    ck_assert_ptr_nonnull(map->clients);
    memcpy(map->clients, clients, sizeof clients);
    map->n_clients = 4;
}

static void check_clients(const struct cluster_map *map)
{
    const struct cluster_client_entry *ann =
        cluster_map_client(map, CLUSTER_CONFINED_BITS | 1);
    const struct cluster_client_entry *web =
        cluster_map_client(map, CLUSTER_CONFINED_BITS | 2);

    ck_assert_uint_eq(map->n_clients, 4);
    ck_assert_str_eq(map->clients[1].name, "laptop");
    ck_assert(!cluster_map_client(map, 5)->is_removed);
    ck_assert(cluster_map_client(map, 4)->is_removed);
    ck_assert_ptr_null(cluster_map_client(map, 3));
    ck_assert_uint_eq(cluster_map_client(map, 5)->confines.number, 0);
    ck_assert_uint_eq(cluster_map_client(map, 5)->limits.ops, 500);
    ck_assert_uint_eq(cluster_map_client(map, 5)->limits.bytes, 20 << 20);
    ck_assert_uint_eq(ann->limits.ops, 0);
    ck_assert_uint_eq(ann->confines.number, 7);
    ck_assert_str_eq(ann->confines.path, "/home/ann");
    ck_assert_uint_eq(ann->confines.root, ino_in_realm(100, 7));
    ck_assert(!ann->confines.is_read_only);
    ck_assert(web->confines.is_read_only);
    ck_assert_int_eq(web->confines.squash, GABION__SQUASH__SQUASH_ALL);
    ck_assert(map->has_confined);
    ck_assert(map->has_limited);
    ck_assert(cluster_map_is_within(map, 7, 7));
    ck_assert(cluster_map_is_within(map, 7, 3));
    ck_assert(!cluster_map_is_within(map, 3, 7));
    ck_assert(!cluster_map_is_within(map, 0, 7));
    ck_assert(!cluster_map_is_within(map, 4095, 7));
}

START_TEST(a_map_survives_the_wire)
{
    struct cluster_map *map = load_good(
        ID "shards=3\n[node 9]\naddress=a:1\nzone=2\nweight=7\n" SIX_NODES);
    Gabion__ClusterMap *message;
    Gabion__ClusterMap *unpacked;
    struct cluster_map *copy;
    uint8_t *bytes;
    size_t size;

    map->version = 77;
    map->nodes[1].incarnation = UINT64_MAX - 1;
    add_clients(map);
    message = cluster_map_encode(map);
    ck_assert_uint_eq(message->n_shard, 3);
    size = gabion__cluster_map__get_packed_size(message);
    bytes = malloc(size);
    ck_assert_uint_eq(gabion__cluster_map__pack(message, bytes), size);
    unpacked = gabion__cluster_map__unpack(NULL, size, bytes);
    ck_assert_ptr_nonnull(unpacked);
    copy = decode_good(unpacked);
    ck_assert_uint_eq(copy->id, map->id);
    ck_assert_uint_eq(copy->version, 77);
    ck_assert_mem_eq(&copy->policy, &map->policy, sizeof copy->policy);
    ck_assert_uint_eq(copy->n_shards, 3);
    ck_assert_mem_eq(copy->shards, map->shards, 3 * sizeof *copy->shards);
    ck_assert_mem_eq(copy->slot_shard, map->slot_shard,
                     sizeof copy->slot_shard);
    ck_assert_uint_eq(copy->nodes[0].incarnation, 0);
    ck_assert_uint_eq(copy->nodes[1].incarnation, UINT64_MAX - 1);
    ck_assert_uint_eq(copy->n_nodes, 7);
    ck_assert_str_eq(cluster_map_node(copy, 9)->address, "a:1");
    ck_assert_uint_eq(cluster_map_node(copy, 9)->zone, 2);
    ck_assert_uint_eq(cluster_map_node(copy, 9)->weight, 7);
    ck_assert_mem_eq(placement_table(copy->placement),
                     placement_table(map->placement),
                     (size_t)PLACEMENT_PARTITIONS * 7 * sizeof(uint32_t));
    check_clients(copy);
    gabion__cluster_map__free_unpacked(message, NULL);
    gabion__cluster_map__free_unpacked(unpacked, NULL);
    free(bytes);
    cluster_map_unref(copy);
    cluster_map_unref(map);
}
END_TEST

static uint64_t layout_of(Gabion__ClusterMap *message)
{
    struct cluster_map *map = decode_good(message);
    uint64_t layout = cluster_map_layout(map);

    ck_assert_uint_ne(layout, 0);
    cluster_map_unref(map);
    return layout;
}

static void swap_ids(uint32_t *a, uint32_t *b)
{
    uint32_t id = *a;

    *a = *b;
    *b = id;
}

START_TEST(the_layout_tells_where_blocks_must_be)
{
    struct cluster_map *map = load_good(
        ID SIX_NODES "[node 7]\naddress=a:1\n[node 8]\naddress=a:2\n");
    Gabion__ClusterMap *message = cluster_map_encode(map);
    uint64_t layout = cluster_map_layout(map);
    uint32_t *last = &message->placement[(size_t)PLACEMENT_PARTITIONS * 8 - 8];

    message->version++;
    swap_ids(&last[6], &last[7]); /* spares */
    ck_assert_uint_eq(layout_of(message), layout);
    swap_ids(&last[4], &last[5]);
    ck_assert_uint_ne(layout_of(message), layout);
    swap_ids(&last[4], &last[5]);
    ck_assert_uint_eq(layout_of(message), layout);
    for (size_t i = 0; i < message->n_node; i++) {
        message->node[i]->incarnation++; /* another disk */
        ck_assert_uint_ne(layout_of(message), layout);
        message->node[i]->incarnation--;
    }
    ck_assert_uint_eq(layout_of(message), layout);
    gabion__cluster_map__free_unpacked(message, NULL);
    cluster_map_unref(map);
}
END_TEST

static void break_id(Gabion__ClusterMap *m)
{
    m->id = 0;
}

static void break_version(Gabion__ClusterMap *m)
{
    m->version = 0;
}

static void drop_policy(Gabion__ClusterMap *m)
{
    free(m->policy);
    m->policy = NULL;
}

static void widen_policy(Gabion__ClusterMap *m)
{
    m->policy->k = 5;
    m->policy->min_write = 6;
}

static void break_unit(Gabion__ClusterMap *m)
{
    m->policy->unit = 4097;
}

static void break_min_write(Gabion__ClusterMap *m)
{
    m->policy->min_write = 3;
}

static void repeat_node(Gabion__ClusterMap *m)
{
    m->node[5]->id = 1;
}

static void renumber_node(Gabion__ClusterMap *m)
{
    m->node[5]->id = 70000;
}

static void lose_node(Gabion__ClusterMap *m)
{
    m->node[5]->id = 60; /* the placement still names 6 */
}

static void break_address(Gabion__ClusterMap *m)
{
    m->node[0]->address[0] = '\0';
}

static void break_weight(Gabion__ClusterMap *m)
{
    m->node[0]->weight = 0;
}

static void gap_in_slots(Gabion__ClusterMap *m)
{
    m->shard[15]->last_slot = 1022;
}

static void slots_beyond_the_end(Gabion__ClusterMap *m)
{
    m->shard[15]->last_slot = 1024;
}

static void slots_backwards(Gabion__ClusterMap *m)
{
    m->shard[0]->first_slot = 63;
    m->shard[0]->last_slot = 0;
}

/* As many slots as there are, but one of them twice. */
static void overlapping_shards(Gabion__ClusterMap *m)
{
    m->shard[0]->last_slot++;
    m->shard[15]->last_slot--;
}

static void shard_nowhere(Gabion__ClusterMap *m)
{
    m->shard[7]->replica[4] = 66;
}

static void shard_twice_on_a_node(Gabion__ClusterMap *m)
{
    m->shard[7]->replica[4] = m->shard[7]->replica[1];
}

static void shard_without_replicas(Gabion__ClusterMap *m)
{
    m->shard[3]->n_replica = 0;
}

static void shards_out_of_order(Gabion__ClusterMap *m)
{
    m->shard[3]->id = 4;
    m->shard[4]->id = 3;
}

static void lose_shards(Gabion__ClusterMap *m)
{
    while (m->n_shard > 0) {
        gabion__shard__free_unpacked(m->shard[--m->n_shard], NULL);
    }
}

static void repeat_incarnation(Gabion__ClusterMap *m)
{
    m->node[1]->incarnation = 5;
    m->node[4]->incarnation = 5;
}

static void zero_width(Gabion__ClusterMap *m)
{
    m->placement_width = 0;
}

static void huge_width(Gabion__ClusterMap *m)
{
    m->placement_width = UINT32_MAX;
}

static void narrow_width(Gabion__ClusterMap *m)
{
    m->placement_width = 3;
    m->n_placement = PLACEMENT_PARTITIONS * 3;
}

static void short_placement(Gabion__ClusterMap *m)
{
    m->n_placement--;
}

static void repeat_in_list(Gabion__ClusterMap *m)
{
    m->placement[601] = m->placement[602];
}

static void zero_in_list(Gabion__ClusterMap *m)
{
    m->placement[601] = 0;
}

static void (*const breakers[])(Gabion__ClusterMap *message) = {
    break_id,
    break_version,
    drop_policy,
    widen_policy,
    break_unit,
    break_min_write,
    repeat_node,
    renumber_node,
    lose_node,
    break_address,
    break_weight,
    gap_in_slots,
    slots_backwards,
    shard_nowhere,
    zero_width,
    huge_width,
    narrow_width,
    short_placement,
    repeat_in_list,
    zero_in_list,
    slots_beyond_the_end,
    overlapping_shards,
    shard_twice_on_a_node,
    shard_without_replicas,
    shards_out_of_order,
    lose_shards,
    repeat_incarnation,
};

/* Rule 2m+1, as far as there are nodes. */
static const struct {
    const char *policy;
    uint32_t n_nodes, n_replicas;
} replica_rules[] = {
    { "copies:1", 6, 1 }, { "ec:2+1", 3, 3 },   { "ec:2+1", 6, 3 },
    { "ec:4+2", 6, 5 },   { "copies:3", 3, 3 }, { "copies:3", 4, 3 },
    { "ec:1+8", 20, 15 }, { "copies:2", 2, 1 },
};

START_TEST(shards_survive_what_data_survives)
{
    char text[2048];
    int length =
        snprintf(text, sizeof text, ID "policy=%s\n", replica_rules[_i].policy);
    struct cluster_map *map;

    for (uint32_t i = 1; i <= replica_rules[_i].n_nodes; i++) {
        length += snprintf(text + length, sizeof text - (size_t)length,
                           "[node %u]\naddress=a:%u\n", i, i);
    }
    map = load_good(text);
    ck_assert_uint_eq(map->shards[0].n_replicas, replica_rules[_i].n_replicas);
    cluster_map_unref(map);
}
END_TEST

START_TEST(the_order_of_the_file_means_nothing)
{
    struct cluster_map *a = load_good(
        ID "policy=ec:2+1\n[node 1]\naddress=a:1\n[node 2]\naddress=a:2\n"
           "weight=7\n[node 3]\naddress=a:3\n[node 4]\naddress=a:4\n");
    struct cluster_map *b = load_good(
        ID "policy=ec:2+1\n[node 4]\naddress=a:4\n[node 2]\naddress=a:2\n"
           "weight=7\n[node 3]\naddress=a:3\n[node 1]\naddress=a:1\n");

    ck_assert_mem_eq(a->shards, b->shards, 16 * sizeof *a->shards);
    cluster_map_unref(a);
    cluster_map_unref(b);
}
END_TEST

START_TEST(a_wrong_message_is_refused)
{
    struct cluster_map *map = load_good(ID SIX_NODES);
    Gabion__ClusterMap *message = cluster_map_encode(map);
    struct cluster_map *copy = NULL;
    struct errmsg msg = { "" };

    breakers[_i](message);
    ck_assert_int_eq(cluster_map_decode(message, &copy, &msg), -EINVAL);
    ck_assert_int_eq(cluster_map_decode(message, &copy, NULL), -EINVAL);
    ck_assert_ptr_null(copy);
    ck_assert_str_ne(msg.text, "");
    gabion__cluster_map__free_unpacked(message, NULL);
    cluster_map_unref(map);
}
END_TEST

START_TEST(mutated_maps_are_refused_or_safe)
{
    struct cluster_map *map =
        load_good(ID "policy=copies:1\n[node 1]\naddress=a:1\n");
    Gabion__ClusterMap *message = cluster_map_encode(map);
    size_t size = gabion__cluster_map__get_packed_size(message);
    uint8_t *good = malloc(size);
    uint8_t *bytes = malloc(size);
    uint32_t state = 1;
    unsigned n_passed = 0;

    ck_assert_uint_eq(gabion__cluster_map__pack(message, good), size);
    for (int round = 0; round < 5000; round++) {
        Gabion__ClusterMap *mutant;
        struct cluster_map *decoded = NULL;

        memcpy(bytes, good, size);
        for (int change = 0; change <= round % 3; change++) {
            state = state * 1664525 + 1013904223;
            /* mostly in front of the placement */
            bytes[(state >> 12) % (round % 8 == 0 ? size : 60)] =
                (uint8_t)(state >> 4);
        }
        mutant = gabion__cluster_map__unpack(
            NULL, round % 5 == 0 ? state % size : size, bytes);
        if (mutant != NULL && cluster_map_decode(mutant, &decoded, NULL) == 0) {
            n_passed++;
            cluster_map_unref(decoded);
        }
        gabion__cluster_map__free_unpacked(mutant, NULL);
    }
    ck_assert_uint_gt(n_passed, 0);
    free(good);
    free(bytes);
    gabion__cluster_map__free_unpacked(message, NULL);
    cluster_map_unref(map);
}
END_TEST

START_TEST(a_map_is_counted)
{
    struct cluster_map *map = load_good(ID SIX_NODES);

    ck_assert_ptr_eq(cluster_map_ref(map), map);
    cluster_map_unref(map);
    ck_assert_uint_eq(map->n_nodes, 6);
    cluster_map_unref(map);
    cluster_map_unref(NULL);
}
END_TEST

#define N(table) ((int)(sizeof(table) / sizeof *(table)))

int main(void)
{
    Suite *suite = suite_create("cluster_map");
    TCase *tcase = tcase_create("cluster_map");

    tcase_add_checked_fixture(tcase, make_path, remove_path);
    tcase_add_test(tcase, a_short_file_gets_the_defaults);
    tcase_add_test(tcase, every_key_is_taken);
    tcase_add_loop_test(tcase, policies_have_two_spellings, 0, N(policies));
    tcase_add_loop_test(tcase, a_wrong_file_is_refused_with_the_reason, 0,
                        N(bad));
    tcase_add_test(tcase, a_missing_file_is_told);
    tcase_add_loop_test(tcase, shards_survive_what_data_survives, 0,
                        N(replica_rules));
    tcase_add_test(tcase, the_order_of_the_file_means_nothing);
    tcase_add_test(tcase, a_map_survives_the_wire);
    tcase_add_test(tcase, the_layout_tells_where_blocks_must_be);
    tcase_add_loop_test(tcase, a_wrong_message_is_refused, 0, N(breakers));
    tcase_add_test(tcase, mutated_maps_are_refused_or_safe);
    tcase_add_test(tcase, a_map_is_counted);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
