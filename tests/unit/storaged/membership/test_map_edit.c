/* Changes of the cluster map: who is there, and who has what. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "storaged/membership/admin_change.h"
#include "storaged/membership/client_change.h"
#include "storaged/membership/map_edit.h"
#include "storaged/membership/map_place.h"
#include "storaged/membership/map_spread.h"
#include "storaged/membership/node_change.h"
#include "tests/run_suite.h"

#define N_SHARDS 16u

static Gabion__ClusterMap *map;

/* A map as it is after the founding: the nodes are in `zones`, a digit each. */
static void make_map(const char *zones, const char *more)
{
    char path[] = "/tmp/gabion-test-map-edit-XXXXXX";
    FILE *file = fdopen(mkstemp(path), "w");
    struct cluster_map *loaded = NULL;
    struct errmsg msg = { "" };

    ck_assert_ptr_nonnull(file);
    (void)fprintf(file,
                  "[cluster]\nid=0123456789abcdef\npolicy=copies:3\n"
                  "shards=%u\n%s\n",
                  N_SHARDS, more);
    for (size_t i = 0; zones[i] != '\0'; i++) {
        (void)fprintf(file, "[node %zu]\naddress=a:%zu\nzone=%c\n", i + 1,
                      i + 1, zones[i]);
    }
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &loaded, &msg) == 0, "%s", msg.text);
    (void)unlink(path);
    for (size_t i = 0; i < loaded->n_nodes; i++) {
        loaded->nodes[i].incarnation = i + 1;
    }
    for (size_t i = 0; i < loaded->n_shards; i++) {
        for (size_t j = 0; j < loaded->shards[i].n_replicas; j++) {
            loaded->shards[i].replica_ids[j] = 1000 * (i + 1) + j;
        }
    }
    map = cluster_map_encode(loaded);
    ck_assert_ptr_nonnull(map);
    cluster_map_unref(loaded);
}

static void teardown(void)
{
    struct errmsg msg = { "" };

    ck_assert_msg(validate_cluster_map(map, &msg) == 0, "%s", msg.text);
    gabion__cluster_map__free_unpacked(map, NULL);
}

static size_t count(uint32_t node)
{
    size_t n = 0;

    for (size_t i = 0; i < map->n_shard; i++) {
        for (size_t j = 0; j < map->shard[i]->n_replica; j++) {
            n += map->shard[i]->replica[j] == node;
        }
    }
    return n;
}

/* How many replicas have an id that they did not begin with. */
static size_t count_new(void)
{
    size_t n = 0;

    for (size_t i = 0; i < map->n_shard; i++) {
        for (size_t j = 0; j < map->shard[i]->n_replica; j++) {
            n += map->shard[i]->replica_id[j] != 1000 * (i + 1) + j;
        }
    }
    return n;
}

/* In how many partitions the node is a home, or, with `spares`, listed. */
static size_t count_lists(uint32_t node, bool spares)
{
    size_t n = 0;

    for (size_t i = 0; i < map->n_placement; i++) {
        n += map->placement[i] == node &&
             (spares || i % map->placement_width < 3);
    }
    return n;
}

static int change(Gabion__NodeChange what, uint32_t node, uint32_t weight)
{
    Gabion__ChangeNodeRequest request;
    struct errmsg msg = { "" };
    uint64_t version = map->version;
    int rc;

    gabion__change_node_request__init(&request);
    request.node = node;
    request.change = what;
    request.weight = weight;
    rc = node_change_apply(map, &request, &msg);
    ck_assert_uint_eq(map->version, rc == 0 ? version + 1 : map->version);
    ck_assert_int_eq(rc == 0 || rc == -EALREADY, msg.text[0] == '\0');
    return rc;
}

/* After a refusal the map is thrown away. */
static void expect_refusal(int rc,
                           Gabion__NodeChange what,
                           uint32_t node,
                           uint32_t weight)
{
    Gabion__ClusterMap *old = map;
    size_t size = gabion__cluster_map__get_packed_size(old);
    uint8_t *bytes = malloc(size);

    ck_assert_uint_eq(gabion__cluster_map__pack(old, bytes), size);
    map = gabion__cluster_map__unpack(NULL, size, bytes);
    ck_assert_ptr_nonnull(map);
    ck_assert_int_eq(change(what, node, weight), rc);
    gabion__cluster_map__free_unpacked(map, NULL);
    free(bytes);
    map = old;
}

static uint32_t client_number; /* of the client that was changed last */

/* `confines` may be NULL. */
static int confine_client(const char *name,
                          uint64_t id,
                          Gabion__Confines *confines)
{
    Gabion__ChangeClientRequest request;
    struct errmsg msg = { "" };
    uint64_t version = map->version;
    char copy[64];
    int rc;

    gabion__change_client_request__init(&request);
    (void)snprintf(copy, sizeof copy, "%s", name);
    request.name = copy;
    request.id = id;
    request.confines = confines;
    rc = client_change_apply(map, &request, NULL, &client_number, &msg);
    ck_assert_uint_eq(map->version, version + (rc == 0));
    return rc;
}

static int change_client(const char *name, uint64_t id)
{
    return confine_client(name, id, NULL);
}

START_TEST(a_client_that_was_removed_stays_so)
{
    struct cluster_map *decoded = NULL;
    struct errmsg msg = { "" };

    make_map("000", "");
    ck_assert_int_eq(change_client("laptop", 0), -ENOENT);
    ck_assert_int_eq(change_client("lap top", 7), -EINVAL);
    ck_assert_int_eq(change_client("laptop", 7), 0);
    ck_assert_int_eq(change_client("laptop", 7), -EALREADY);
    ck_assert_int_eq(change_client("laptop", 8), -EEXIST);
    ck_assert_int_eq(change_client("laptop", 0), 0);
    ck_assert_int_eq(change_client("laptop", 0), -ENOENT);
    ck_assert_int_eq(change_client("laptop", 8), 0);
    ck_assert_msg(cluster_map_decode(map, &decoded, &msg) == 0, "%s", msg.text);
    ck_assert(cluster_map_client(decoded, 7)->is_removed);
    ck_assert(!cluster_map_client(decoded, 8)->is_removed);
    cluster_map_unref(decoded);
}
END_TEST

/* Set the limit `ops` or `bytes` that is not UINT64_MAX. */
static int limit_client(uint64_t id, uint64_t ops, uint64_t bytes)
{
    Gabion__ChangeClientRequest request;
    Gabion__ChangeLimits limits = GABION__CHANGE_LIMITS__INIT;
    char name[] = "laptop";
    struct errmsg msg = { "" };
    uint64_t version = map->version;
    int rc;

    gabion__change_client_request__init(&request);
    request.name = name;
    request.id = id;
    request.limits = &limits;
    limits.sets_ops = ops != UINT64_MAX;
    limits.ops = (uint32_t)ops;
    limits.sets_bytes = bytes != UINT64_MAX;
    limits.bytes = bytes;
    rc = client_change_apply(map, &request, NULL, &client_number, &msg);
    ck_assert_uint_eq(map->version, version + (rc == 0));
    ck_assert_int_eq(rc == 0 || rc == -EALREADY, msg.text[0] == '\0');
    return rc;
}

START_TEST(a_client_keeps_the_limits_that_are_not_changed)
{
    const Gabion__ClientLimits *limits;

    make_map("000", "");
    ck_assert_int_eq(limit_client(7, 500, UINT64_MAX), -ENOENT);
    ck_assert_int_eq(change_client("laptop", 7), 0);
    ck_assert_int_eq(limit_client(8, 500, UINT64_MAX), -ENOENT);
    ck_assert_int_eq(limit_client(7, 0, 0), -EALREADY);
    ck_assert_int_eq(limit_client(7, 500, UINT64_MAX), 0);
    ck_assert_int_eq(limit_client(7, UINT64_MAX, 20 << 20), 0);
    limits = map->client[0]->limits;
    ck_assert_uint_eq(limits->ops, 500);
    ck_assert_uint_eq(limits->bytes, 20 << 20);
    ck_assert_int_eq(limit_client(7, 500, 20 << 20), -EALREADY);
    ck_assert_int_eq(limit_client(7, 0, UINT64_MAX), 0);
    ck_assert_uint_eq(limits->ops, 0);
    ck_assert_uint_eq(limits->bytes, 20 << 20);
}
END_TEST

/* Replace the access key of the client whose name is its one-digit id. A `key`
 * of NULL revokes it. */
static int set_access_key(uint64_t id, char *previous, char *key)
{
    Gabion__ChangeClientRequest request;
    Gabion__ChangeS3User change;
    Gabion__S3User user;
    char name[] = { (char)('0' + id), '\0' };

    gabion__change_client_request__init(&request);
    gabion__change_s3_user__init(&change);
    gabion__s3_user__init(&user);
    user.access_key = key;
    change.previous_key = previous;
    change.user = key != NULL ? &user : NULL;
    request.name = name;
    request.id = id;
    request.s3 = &change;
    return client_change_apply(map, &request, NULL, &client_number, NULL);
}

START_TEST(an_access_key_changes_by_compare_and_swap)
{
    char first[] = "GABAAAAAAAAAAAAAAAAA";
    char second[] = "GABBBBBBBBBBBBBBBBBB";
    char none[] = "";

    make_map("000", "");
    ck_assert_int_eq(change_client("1", 1), 0);
    ck_assert_int_eq(change_client("2", 2), 0);
    ck_assert_int_eq(set_access_key(3, none, first), -ENOENT);
    ck_assert_int_eq(set_access_key(1, none, first + 1), -EINVAL);
    ck_assert_int_eq(set_access_key(1, none, first), 0);
    ck_assert_int_eq(set_access_key(1, none, first), -EALREADY);
    ck_assert_int_eq(set_access_key(1, none, second), -EBUSY);
    ck_assert_int_eq(set_access_key(2, none, first), -EINVAL);
    ck_assert_int_eq(set_access_key(1, first, second), 0);
    ck_assert_str_eq(map->client[0]->s3->access_key, second);
    ck_assert_int_eq(set_access_key(1, second, NULL), 0);
    ck_assert_ptr_null(map->client[0]->s3);
    ck_assert_int_eq(set_access_key(2, none, first), 0);
    ck_assert_int_eq(change_client("2", 0), 0);
    ck_assert_ptr_null(map->client[1]->s3);
}
END_TEST

START_TEST(a_limit_leaves_a_mount_alive)
{
    static const uint64_t bytes[] = { 1, CLIENT_BYTES_MIN - 1,
                                      CLIENT_BYTES_MAX + 1 };

    make_map("000", "");
    ck_assert_int_eq(change_client("laptop", 7), 0);
    ck_assert_int_eq(limit_client(7, UINT64_MAX, bytes[_i]), -ERANGE);
    ck_assert_int_eq(validate_cluster_map(map, NULL), -EINVAL);
    map->client[0]->limits->bytes = 0;
}
END_TEST

#define CONFINED(id) (CLUSTER_CONFINED_BITS | (id))

START_TEST(a_client_gets_a_realm_of_its_own_or_one_that_is_there)
{
    Gabion__Confines confines;
    char path[] = "/home/ann";
    uint64_t root = ino_in_realm(99, 1);

    make_map("000", "");
    gabion__confines__init(&confines);
    confines.path = path;
    ck_assert_int_eq(confine_client("ann", 7, &confines), -EINVAL);
    ck_assert_int_eq(confine_client("ann", CONFINED(7), &confines), 0);
    ck_assert_uint_eq(client_number, 1);
    confines.root = root + 1; /* nobody's yet, and then another one */
    ck_assert_int_eq(confine_client("pc", CONFINED(8), &confines), -EINVAL);
    confines.root = ino_in_realm(99, 2);
    ck_assert_int_eq(confine_client("ann", CONFINED(7), &confines), -EINVAL);
    confines.root = root;
    ck_assert_int_eq(confine_client("ann", CONFINED(7), &confines), 0);
    ck_assert_int_eq(confine_client("ann", CONFINED(7), &confines), -EALREADY);
    confines.root = root + 1;
    ck_assert_int_eq(confine_client("ann", CONFINED(7), &confines), -EINVAL);

    /* Numbers and realms outlive their clients. */
    ck_assert_int_eq(change_client("ann", 0), 0);
    confines.root = root;
    ck_assert_int_eq(confine_client("pc", CONFINED(8), &confines), 0);
    ck_assert_uint_eq(client_number, 2);
    confines.root = 0;
    confines.above = 4;
    ck_assert_int_eq(confine_client("x", CONFINED(9), &confines), -EINVAL);
    confines.above = 1;
    ck_assert_int_eq(confine_client("x", CONFINED(9), &confines), 0);
    ck_assert_uint_eq(client_number, 3);
}
END_TEST

START_TEST(clients_do_not_become_too_many)
{
    char name[32];

    make_map("000", "");
    for (uint64_t i = 1; i <= MAP_CLIENTS_MAX; i++) {
        (void)snprintf(name, sizeof name, "c%u", (unsigned)i);
        ck_assert_int_eq(change_client(name, i), 0);
    }
    ck_assert_int_eq(change_client("c1", 0), 0);
    ck_assert_int_eq(change_client("c1", MAP_CLIENTS_MAX + 1), -ENOSPC);
}
END_TEST

START_TEST(a_join_token_counts_once)
{
    make_map("000", "");
    ck_assert_int_eq(map_edit_admit_join(map, 9, 100, 1), -ENOENT);
    ck_assert_int_eq(map_edit_admit_join(map, 2, 100, 1), 0);
    ck_assert_uint_eq(map->version, 2);
    /* Who has asked may ask again: the answer may have been lost. */
    ck_assert_int_eq(map_edit_admit_join(map, 2, 100, 1), -EALREADY);
    ck_assert_int_eq(map_edit_admit_join(map, 2, 100, 2), -EEXIST);
    ck_assert_int_eq(map_edit_admit_join(map, 2, 99, 3), -EEXIST);
    ck_assert_int_eq(map_edit_admit_join(map, 3, 99, 3), 0);
    ck_assert_int_eq(map_edit_admit_join(map, 2, 101, 4), 0);
    ck_assert_int_eq(map_edit_admit_join(map, 2, 100, 1), -EEXIST);
    ck_assert_uint_eq(map->version, 4);
}
END_TEST

START_TEST(another_directory_is_other_replicas)
{
    size_t n;

    make_map("000", "");
    n = count(2);
    ck_assert_uint_gt(n, 0);
    ck_assert_int_eq(map_edit_announce(map, 2, 2, "a:2"), -EALREADY);
    ck_assert_uint_eq(map->version, 1);
    ck_assert_int_eq(map_edit_announce(map, 2, 77, "b:9"), 0);
    ck_assert_uint_eq(map->version, 2);
    ck_assert_uint_eq(count_new(), n);
    ck_assert_uint_eq(map->node[1]->incarnation, 77);
    ck_assert_str_eq(map->node[1]->address, "b:9");
    ck_assert_int_eq(map_edit_announce(map, 9, 78, "b:9"), -ENOENT);
}
END_TEST

START_TEST(another_address_is_the_same_replicas)
{
    make_map("000", "");
    ck_assert_int_eq(map_edit_announce(map, 2, 2, "b:9"), 0);
    ck_assert_uint_eq(count_new(), 0);
    ck_assert_str_eq(map->node[1]->address, "b:9");
}
END_TEST

START_TEST(a_new_node_gets_an_id_that_no_node_had)
{
    uint32_t node = 0;

    make_map("000", "");
    ck_assert_int_eq(map_edit_add_node(map, "a:3", 0, 1, &node), -EEXIST);
    ck_assert_int_eq(map_edit_add_node(map, "a:4", 5, 7, &node), 0);
    ck_assert_uint_eq(node, 4);
    ck_assert_uint_eq(map->node[3]->zone, 5);
    ck_assert_uint_eq(map->node[3]->weight, 7);
    ck_assert_int_eq(map_edit_add_node(map, "a:4", 5, 7, &node), -EALREADY);
    ck_assert_int_eq(map_edit_add_node(map, "a:4", 5, 8, &node), -EEXIST);
    ck_assert_uint_eq(node, 4);
    ck_assert_int_eq(map_spread(map), -EALREADY); /* it was not there yet */
}
END_TEST

START_TEST(two_nodes_get_two_replicas)
{
    make_map("000", "replicas=1");
    ck_assert_int_eq(map_edit_drain(map, 3, true), 0);
    map->replicas = 3;
    ck_assert_int_eq(map_spread(map), 0);
    ck_assert_uint_eq(count(1), N_SHARDS);
    ck_assert_uint_eq(count(2), N_SHARDS);

    ck_assert_int_eq(map_edit_drain(map, 2, true), 0);
    ck_assert_int_eq(map_spread_trim(map, false), 0);
    ck_assert_uint_eq(count(2), N_SHARDS);
    map->policy->m = 0;
    map->policy->min_write = 1;
    ck_assert_int_eq(map_spread_trim(map, false), 0);
    ck_assert_uint_eq(count(2), 0);
}
END_TEST

START_TEST(what_is_spread_is_left_alone)
{
    make_map("000000", "");
    ck_assert_int_eq(map_spread(map), -EALREADY);
    ck_assert_uint_eq(count_new(), 0);
}
END_TEST

START_TEST(only_the_replicas_of_a_dead_node_move)
{
    size_t n;

    make_map("000000", "");
    n = count(3);
    ck_assert_int_eq(map_edit_declare_dead(map, 3), 0);
    ck_assert_int_eq(map_edit_declare_dead(map, 3), -EALREADY);
    ck_assert_int_eq(map_spread(map), 0);
    ck_assert_uint_eq(count(3), 0);
    ck_assert_uint_eq(count_new(), n);
    ck_assert_int_eq(map_spread(map), -EALREADY);
    for (uint32_t node = 1; node <= 6; node++) { /* 5 nodes, 5 replicas */
        ck_assert_uint_eq(count(node), node == 3 ? 0 : N_SHARDS);
    }
}
END_TEST

START_TEST(without_another_node_a_replica_stays)
{
    make_map("00000", "");
    ck_assert_int_eq(map_edit_declare_dead(map, 3), 0);
    ck_assert_int_eq(map_spread(map), -EALREADY);
    ck_assert_uint_eq(count(3), N_SHARDS);
}
END_TEST

START_TEST(moved_replicas_are_shared_out)
{
    make_map("00000000", "replicas=3");
    ck_assert_int_eq(map_edit_declare_dead(map, 1), 0);
    ck_assert_int_eq(map_spread(map), 0);
    for (uint32_t node = 2; node <= 8; node++) { /* 48 over 7 */
        ck_assert_uint_ge(count(node), 6);
        ck_assert_uint_le(count(node), 8);
    }
}
END_TEST

START_TEST(moved_replicas_keep_to_the_zones)
{
    make_map("112233", "replicas=3");
    ck_assert_int_eq(map_edit_declare_dead(map, 1), 0);
    ck_assert_int_eq(map_spread(map), 0);
    for (size_t i = 0; i < map->n_shard; i++) {
        const Gabion__Shard *shard = map->shard[i];
        unsigned zones = 0;

        for (size_t j = 0; j < shard->n_replica; j++) {
            zones |= 1u << map->node[shard->replica[j] - 1]->zone;
        }
        ck_assert_uint_eq(zones, 2 + 4 + 8);
    }
}
END_TEST

START_TEST(nodes_that_come_give_shards_more_replicas)
{
    uint32_t node;

    make_map("000", "");
    ck_assert_uint_eq(map->shard[0]->n_replica, 3);
    ck_assert_int_eq(map_edit_add_node(map, "a:4", 0, 100, &node), 0);
    ck_assert_int_eq(map_edit_announce(map, 4, 44, "a:4"), 0);
    ck_assert_int_eq(map_spread(map), -EALREADY); /* an even number: no */
    ck_assert_int_eq(map_edit_add_node(map, "a:5", 0, 100, &node), 0);
    ck_assert_int_eq(map_edit_announce(map, 5, 55, "a:5"), 0);
    ck_assert_int_eq(map_spread(map), 0);
    for (size_t i = 0; i < map->n_shard; i++) {
        ck_assert_uint_eq(map->shard[i]->n_replica, 5);
        ck_assert_uint_eq(map->shard[i]->n_replica_id, 5);
    }
    ck_assert_uint_eq(count_new(), 2 * N_SHARDS);
}
END_TEST

START_TEST(what_was_recovered_is_all_that_counts)
{
    uint32_t node;

    make_map("00000", "replicas=3");
    node = map->shard[4]->replica[1];
    ck_assert_int_eq(map_edit_reclaim(map, 4, node, 99), 0);
    ck_assert_uint_eq(map->shard[4]->replica_id[1], 99);
    ck_assert_uint_eq(count_new(), 3);
    ck_assert_int_eq(map_edit_reclaim(map, 4, node, 99), -EALREADY);
    ck_assert_int_eq(map_edit_reclaim(map, 4, 9, 99), -ENOENT);
    ck_assert_int_eq(map_edit_reclaim(map, N_SHARDS, node, 99), -EINVAL);
}
END_TEST

START_TEST(a_node_gets_blocks_once_it_is_there)
{
    uint32_t node;

    make_map("00000", "");
    ck_assert(!map_place_is_stale(map));
    ck_assert_int_eq(map_edit_add_node(map, "a:6", 0, 100, &node), 0);
    ck_assert_int_eq(map_rearrange(map), -EALREADY);
    ck_assert_int_eq(map_edit_announce(map, 6, 66, "a:6"), 0);
    ck_assert(map_place_is_stale(map));
    ck_assert_int_eq(map_rearrange(map), 0);
    ck_assert_uint_ge(count_lists(6, false), 2000); /* 3 * 4096 / 6 */
    ck_assert_uint_le(count_lists(6, false), 2100);
    ck_assert_int_eq(map_rearrange(map), -EALREADY);
}
END_TEST

START_TEST(blocks_leave_a_dead_node_when_there_is_where_to)
{
    make_map("0000", "");
    ck_assert_int_eq(map_edit_declare_dead(map, 3), 0);
    ck_assert_int_eq(map_rearrange(map), 0);
    ck_assert_uint_eq(count_lists(3, false), 0);
    ck_assert_uint_eq(count_lists(3, true), PLACEMENT_PARTITIONS);
    ck_assert_int_eq(map_edit_declare_dead(map, 1), 0);
    ck_assert(!map_place_is_stale(map)); /* three are needed */
    ck_assert_int_eq(map_place(map), -ENOSPC);
    ck_assert_uint_eq(count_lists(1, false), PLACEMENT_PARTITIONS);
    ck_assert_int_eq(map_edit_announce(map, 3, 3, "a:3"), 0);
    ck_assert_int_eq(map_rearrange(map), 0);
    ck_assert_uint_eq(count_lists(3, false), PLACEMENT_PARTITIONS);
    ck_assert_uint_eq(count_lists(1, false), 0);
}
END_TEST

START_TEST(a_drained_node_ends_with_nothing_and_may_go)
{
    uint32_t node;

    make_map("000000", "");
    ck_assert_uint_gt(count(2), 0);
    expect_refusal(-EBUSY, GABION__NODE_CHANGE__NODE_REMOVE, 2, 0);
    ck_assert_int_eq(change(GABION__NODE_CHANGE__NODE_DRAIN, 2, 0), 0);
    ck_assert_uint_eq(count(2), 0);
    ck_assert_uint_eq(count_lists(2, false), 0);
    ck_assert_uint_eq(count_lists(2, true), PLACEMENT_PARTITIONS);
    expect_refusal(-EALREADY, GABION__NODE_CHANGE__NODE_DRAIN, 2, 0);
    ck_assert_int_eq(change(GABION__NODE_CHANGE__NODE_UNDRAIN, 2, 0), 0);
    ck_assert_uint_ge(count_lists(2, false), 2000);
    ck_assert_int_eq(change(GABION__NODE_CHANGE__NODE_DRAIN, 6, 0), 0);
    ck_assert_int_eq(change(GABION__NODE_CHANGE__NODE_REMOVE, 6, 0), 0);
    expect_refusal(-EALREADY, GABION__NODE_CHANGE__NODE_REMOVE, 6, 0);
    ck_assert_uint_eq(count_lists(6, true), 0);
    ck_assert_uint_eq(map->n_node, 5);
    ck_assert_int_eq(map_edit_add_node(map, "a:6", 0, 100, &node), 0);
    ck_assert_uint_eq(node, 7);
}
END_TEST

START_TEST(a_node_that_is_needed_is_not_drained)
{
    make_map("0000", "replicas=1");
    ck_assert_int_eq(change(GABION__NODE_CHANGE__NODE_DRAIN, 2, 0), 0);
    expect_refusal(-ENOSPC, GABION__NODE_CHANGE__NODE_DRAIN, 3, 0);
    expect_refusal(-ENOENT, GABION__NODE_CHANGE__NODE_DRAIN, 9, 0);
    expect_refusal(-EINVAL, GABION__NODE_CHANGE__NODE_NO_CHANGE, 3, 0);
    gabion__cluster_map__free_unpacked(map, NULL);
    make_map("00000", "replicas=5");
    expect_refusal(-ENOSPC, GABION__NODE_CHANGE__NODE_DRAIN, 3, 0);
}
END_TEST

START_TEST(a_node_has_data_by_its_weight)
{
    size_t before;

    make_map("000000", "");
    before = count_lists(4, false);
    ck_assert_int_eq(change(GABION__NODE_CHANGE__NODE_WEIGHT, 4, 50), 0);
    ck_assert_uint_lt(count_lists(4, false), before * 6 / 10);
    expect_refusal(-EALREADY, GABION__NODE_CHANGE__NODE_WEIGHT, 4, 50);
    expect_refusal(-EINVAL, GABION__NODE_CHANGE__NODE_WEIGHT, 4, 0);
    expect_refusal(-EINVAL, GABION__NODE_CHANGE__NODE_WEIGHT, 4, 1000001);
}
END_TEST

/* Have homes for another policy. The first `n_assigned` of each list must stay.
 */
static int admit(uint32_t k,
                 uint32_t m,
                 uint32_t n_assigned,
                 struct errmsg *msg)
{
    size_t n = map->n_placement;
    uint32_t width = map->placement_width;
    uint32_t *old = calloc(n, sizeof *old);
    int rc;

    memcpy(old, map->placement, n * sizeof *old);
    rc = map_place_add_policy(map, policy_pack(k, m), msg);
    if (rc == 0) {
        bool stays = true;

        for (size_t i = 0; i < n; i++) {
            size_t j = i / width * map->placement_width + i % width;

            stays = stays &&
                    (i % width >= n_assigned || old[i] == map->placement[j]);
        }
        ck_assert(stays);
    }
    free(old);
    return rc;
}

static const char *const widened[] = { "00000000", "0000000000000000",
                                       "11112222333344445555",
                                       "111111122334455" };

START_TEST(a_wider_policy_leaves_blocks_where_they_are)
{
    struct errmsg msg = { "" };
    size_t n_drained = 0;
    uint64_t version;

    make_map(widened[_i], "");
    ck_assert_int_eq(change(GABION__NODE_CHANGE__NODE_DRAIN, 4, 0), 0);
    version = map->version;
    ck_assert_int_eq(admit(4, 2, 3, &msg), 0);
    ck_assert_uint_eq(map->version, version + 1);
    ck_assert_uint_eq(cluster_map_count_assigned(map), 6);
    ck_assert_int_eq(admit(6, 1, 6, &msg), 0);
    ck_assert_uint_eq(cluster_map_count_assigned(map), 7);
    ck_assert_int_eq(admit(2, 1, 7, &msg), -EALREADY);
    ck_assert_uint_eq(map->version, version + 2);
    for (size_t i = 0; i < map->n_placement; i++) {
        n_drained += i % map->placement_width < 7 && map->placement[i] == 4;
    }
    ck_assert_uint_eq(n_drained, 0);
    ck_assert(!map_place_is_stale(map));
}
END_TEST

START_TEST(a_policy_is_refused_without_nodes_for_it)
{
    struct errmsg msg = { "" };

    make_map("000000", "");
    ck_assert_int_eq(admit(8, 3, 3, &msg), -ENOSPC);
    ck_assert_str_eq(msg.text, "ec:8+3 needs 11 nodes, but only 6 are usable");
    ck_assert_int_eq(admit(1, 6, 3, &msg), -ENOSPC);
    ck_assert_str_eq(msg.text, "copies:7 needs 7 nodes, but only 6 are usable");
    ck_assert_int_eq(admit(17, 1, 3, &msg), -EINVAL);
}
END_TEST

START_TEST(nodes_that_the_widest_policy_needs_are_not_drained)
{
    struct errmsg msg = { "" };

    make_map("000000", "replicas=1");
    ck_assert_int_eq(admit(4, 1, 3, &msg), 0);
    ck_assert_int_eq(change(GABION__NODE_CHANGE__NODE_DRAIN, 2, 0), 0);
    expect_refusal(-ENOSPC, GABION__NODE_CHANGE__NODE_DRAIN, 3, 0);
}
END_TEST

/* Blocks of the widest policy lack a home; those of the others need not. */
START_TEST(blocks_leave_a_dead_node_although_the_widest_policy_lacks_one)
{
    struct errmsg msg = { "" };

    make_map("000000", "replicas=1");
    ck_assert_int_eq(admit(4, 2, 3, &msg), 0);
    ck_assert_int_eq(map_edit_declare_dead(map, 5), 0);
    ck_assert(map_place_is_stale(map));
    ck_assert_int_eq(map_rearrange(map), 0);
    ck_assert_uint_eq(count_lists(5, false), 0);
    ck_assert_uint_eq(cluster_map_count_assigned(map), 6);
    ck_assert(!map_place_is_stale(map));
    expect_refusal(-EBUSY, GABION__NODE_CHANGE__NODE_REMOVE, 5, 0);
}
END_TEST

static void set_default(uint32_t k, uint32_t m)
{
    Gabion__AdministerRequest request = GABION__ADMINISTER_REQUEST__INIT;
    Gabion__SetSetting setting = GABION__SET_SETTING__INIT;

    setting.setting = GABION__SETTING__SETTING_POLICY;
    setting.value = policy_pack(k, m);
    request.body_case = GABION__ADMINISTER_REQUEST__BODY_SETTING;
    request.setting = &setting;
    map->feature_level = FEATURE_LEVEL_FLOOR;
    ck_assert_int_eq(admin_change_apply(map, &request, 0, NULL), 0);
}

static uint32_t narrow_for(uint32_t node)
{
    Gabion__ChangeNodeRequest request;

    gabion__change_node_request__init(&request);
    request.node = node;
    request.change = GABION__NODE_CHANGE__NODE_DRAIN;
    return node_change_narrow(map, &request);
}

START_TEST(a_former_default_policy_blocks_no_drain)
{
    make_map("000000", "");
    set_default(4, 2);
    ck_assert_uint_eq(narrow_for(6), 0);
    set_default(2, 1);
    for (uint32_t node = 6; node > 3; node--) {
        ck_assert_uint_eq(narrow_for(node), node - 1);
        ck_assert_int_eq(change(GABION__NODE_CHANGE__NODE_DRAIN, node, 0), 0);
        ck_assert_uint_eq(count(node) + count_lists(node, false), 0);
        ck_assert_uint_eq(map->shard[0]->n_replica, node == 6 ? 5 : 3);
    }
    ck_assert_uint_eq(narrow_for(3), 0);
    ck_assert_int_eq(change(GABION__NODE_CHANGE__NODE_REMOVE, 6, 0), 0);
    for (uint32_t node = 4; node <= 5; node++) {
        ck_assert_int_eq(change(GABION__NODE_CHANGE__NODE_UNDRAIN, node, 0), 0);
        ck_assert_uint_eq(map->homes, node);
    }
    ck_assert_uint_eq(map->shard[0]->n_replica, 5);
}
END_TEST

START_TEST(replicas_that_were_chosen_outlast_the_default_policy)
{
    make_map("0000000", "replicas=7");
    set_default(2, 1);
    expect_refusal(-ENOSPC, GABION__NODE_CHANGE__NODE_DRAIN, 3, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("map_edit");
    TCase *tcase = tcase_create("map_edit");

    tcase_add_checked_fixture(tcase, NULL, teardown);
    tcase_add_test(tcase, another_directory_is_other_replicas);
    tcase_add_test(tcase, a_join_token_counts_once);
    tcase_add_test(tcase, a_client_that_was_removed_stays_so);
    tcase_add_test(tcase,
                   a_client_gets_a_realm_of_its_own_or_one_that_is_there);
    tcase_add_test(tcase, clients_do_not_become_too_many);
    tcase_add_test(tcase, a_client_keeps_the_limits_that_are_not_changed);
    tcase_add_test(tcase, an_access_key_changes_by_compare_and_swap);
    tcase_add_loop_test(tcase, a_limit_leaves_a_mount_alive, 0, 3);
    tcase_add_test(tcase, another_address_is_the_same_replicas);
    tcase_add_test(tcase, a_new_node_gets_an_id_that_no_node_had);
    tcase_add_test(tcase, two_nodes_get_two_replicas);
    tcase_add_test(tcase, what_is_spread_is_left_alone);
    tcase_add_test(tcase, only_the_replicas_of_a_dead_node_move);
    tcase_add_test(tcase, without_another_node_a_replica_stays);
    tcase_add_test(tcase, moved_replicas_are_shared_out);
    tcase_add_test(tcase, moved_replicas_keep_to_the_zones);
    tcase_add_test(tcase, nodes_that_come_give_shards_more_replicas);
    tcase_add_test(tcase, what_was_recovered_is_all_that_counts);
    tcase_add_test(tcase, a_node_gets_blocks_once_it_is_there);
    tcase_add_test(tcase, blocks_leave_a_dead_node_when_there_is_where_to);
    tcase_add_test(tcase, a_drained_node_ends_with_nothing_and_may_go);
    tcase_add_test(tcase, a_node_that_is_needed_is_not_drained);
    tcase_add_test(tcase, a_node_has_data_by_its_weight);
    tcase_add_loop_test(tcase, a_wider_policy_leaves_blocks_where_they_are, 0,
                        sizeof widened / sizeof widened[0]);
    tcase_add_test(tcase, a_policy_is_refused_without_nodes_for_it);
    tcase_add_test(tcase, nodes_that_the_widest_policy_needs_are_not_drained);
    tcase_add_test(
        tcase, blocks_leave_a_dead_node_although_the_widest_policy_lacks_one);
    tcase_add_test(tcase, a_former_default_policy_blocks_no_drain);
    tcase_add_test(tcase, replicas_that_were_chosen_outlast_the_default_policy);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
