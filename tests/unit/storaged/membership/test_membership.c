/* Nodes come, go and lose their disks: the replicas of the metadata follow. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/leader_call.h"
#include "common/clock.h"
#include "common/crypto/key_file.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "proto/block.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/backup/backup.h"
#include "storaged/offline.h"
#include "storaged/replicas/recover.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

static struct node_world world;

static void teardown(void)
{
    node_world_close(&world);
}

static void create_files(const char *prefix, unsigned n)
{
    char name[32];

    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(name, sizeof name, "%s%u", prefix, i);
        ck_assert_int_eq(node_world_create(&world, name), 0);
    }
}

static void check_files(const char *prefix, unsigned n)
{
    char name[32];

    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(name, sizeof name, "%s%u", prefix, i);
        ck_assert_int_eq(node_world_create(&world, name), -EEXIST);
    }
}

/* Wait until the newest map has the node's incarnation for another one than
 * `old`. */
static void await_incarnation(uint32_t node, uint64_t old)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    uint64_t incarnation = old;

    while (incarnation == old) {
        struct cluster_map *map = node_world_get_map(&world);

        incarnation = cluster_map_node(map, node)->incarnation;
        cluster_map_unref(map);
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
}

static uint64_t incarnation_of(uint32_t node)
{
    struct cluster_map *map = node_world_get_map(&world);
    uint64_t incarnation = cluster_map_node(map, node)->incarnation;

    cluster_map_unref(map);
    return incarnation;
}

START_TEST(a_wiped_node_rebuilds_its_replicas)
{
    node_world_init(&world, 3, 2, "replicas=3");
    create_files("before", 50);
    for (uint32_t node = 1; node <= 3; node++) {
        uint64_t old = incarnation_of(node);
        char prefix[16];

        node_world_stop(&world, node);
        node_world_wipe(&world, node);
        node_world_start(&world, node);
        (void)snprintf(prefix, sizeof prefix, "n%u-", node);
        create_files(prefix, 50);
        await_incarnation(node, old);
        node_world_settle(&world);
    }
    /* None of the first replicas is left. */
    check_files("before", 50);
    check_files("n1-", 50);
    check_files("n3-", 50);
}
END_TEST

/* The answer of shard 0's leader: its error; `*ret_reply` is to be freed. */
static int ask_leader(const struct rpc_method *method,
                      const ProtobufCMessage *request,
                      ProtobufCMessage **ret_reply)
{
    struct cluster_map *map = node_world_get_map(&world);
    struct leader_call call = { .rpc = world.rpc,
                                .map = map,
                                .method = method,
                                .request = request,
                                .deadline_ms = clock_mono_ms() + 20000 };

    ck_assert_int_eq(leader_call_run(&call, ret_reply), 0);
    cluster_map_unref(map);
    return leader_call_error(*ret_reply, NULL);
}

/* It gets the id that is expected. */
static void add_node(uint32_t node)
{
    Gabion__AddNodeRequest request;
    ProtobufCMessage *reply = NULL;

    gabion__add_node_request__init(&request);
    request.cluster = NODE_WORLD_CLUSTER;
    request.address = world.addresses[node];
    request.weight = 100;
    ck_assert_int_eq(ask_leader(&rpc_cluster_add_node, &request.base, &reply),
                     0);
    ck_assert_uint_eq(((const Gabion__AddNodeReply *)reply)->node, node);
    protobuf_c_message_free_unpacked(reply, NULL);
}

static int declare_dead(uint32_t node)
{
    Gabion__DeclareDeadRequest request = GABION__DECLARE_DEAD_REQUEST__INIT;
    ProtobufCMessage *reply = NULL;
    int error;

    request.cluster = NODE_WORLD_CLUSTER;
    request.node = node;
    error = ask_leader(&rpc_cluster_declare_dead, &request.base, &reply);
    protobuf_c_message_free_unpacked(reply, NULL);
    return error;
}

/* A node that has just stopped is up, to the others, for a moment. */
static void declare_dead_soon(uint32_t node)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    int error;

    while ((error = declare_dead(node)) == EBUSY) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
    ck_assert_int_eq(error, 0);
}

/* Wait until each shard has `n` replicas in the map, none on `without`. */
static void await_replicas(size_t n, uint32_t without)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    bool is_done = false;

    while (!is_done) {
        struct cluster_map *map = node_world_get_map(&world);

        is_done = true;
        for (size_t i = 0; i < map->n_shards; i++) {
            is_done = is_done && map->shards[i].n_replicas == n &&
                      cluster_shard_replica_on(&map->shards[i], without) == 0;
        }
        cluster_map_unref(map);
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
}

/* Wait until the node has no database of the shard. */
static void await_forgotten(uint32_t node, uint32_t shard)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    while (
        access(node_world_path(&world, "node%u/meta/shard-%u.db", node, shard),
               F_OK) == 0) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
}

START_TEST(shards_get_replicas_on_nodes_that_are_added)
{
    node_world_init(&world, 3, 2, "replicas=3");
    create_files("before", 10);
    add_node(4);
    node_world_add_conf(&world, 4);
    node_world_start(&world, 4);
    await_incarnation(4, 0);
    node_world_settle(&world); /* a spare: three are enough */
    await_replicas(3, 4);
    node_world_stop(&world, 2);
    declare_dead_soon(2);
    await_replicas(3, 2);
    create_files("after", 10);
    node_world_settle(&world);
    check_files("before", 10);
}
END_TEST

START_TEST(shards_of_a_cluster_that_grows_get_more_replicas)
{
    node_world_init(&world, 3, 2, "");
    await_replicas(3, 0);
    create_files("before", 10);
    for (uint32_t node = 4; node <= 5; node++) {
        add_node(node);
        node_world_add_conf(&world, node);
        node_world_start(&world, node);
    }
    await_replicas(5, 0);
    create_files("after", 10);
    node_world_settle(&world);
    node_world_stop(&world, 1);
    node_world_stop(&world, 2);
    check_files("before", 10);
    check_files("after", 10);
}
END_TEST

START_TEST(a_dead_node_comes_back_and_forgets)
{
    node_world_init(&world, 4, 2, "replicas=3");
    create_files("before", 10);
    ck_assert_int_eq(declare_dead(1), EBUSY);
    node_world_stop(&world, 1);
    declare_dead_soon(1);
    await_replicas(3, 1);
    node_world_settle(&world);
    create_files("after", 10);
    node_world_start(&world, 1);
    await_forgotten(1, 0);
    await_forgotten(1, 1);
    create_files("more", 10);
    node_world_settle(&world);
    check_files("before", 10);
}
END_TEST

static int change_node(uint32_t node, Gabion__NodeChange change)
{
    Gabion__ChangeNodeRequest request;
    ProtobufCMessage *reply = NULL;
    int error;

    gabion__change_node_request__init(&request);
    request.cluster = NODE_WORLD_CLUSTER;
    request.node = node;
    request.change = change;
    error = ask_leader(&rpc_cluster_change_node, &request.base, &reply);
    protobuf_c_message_free_unpacked(reply, NULL);
    return error;
}

static void remove_drained(uint32_t node)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    int error;

    /* Blocks that are needed, then replicas that the map has given away. */
    while ((error = change_node(node, GABION__NODE_CHANGE__NODE_REMOVE)) ==
               EBUSY ||
           error == EAGAIN) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
    ck_assert_int_eq(error, 0);
    node_world_stop(&world, node);
}

/* It may lead shards, and does all the while. */
START_TEST(a_drained_node_hands_everything_over_and_goes)
{
    struct cluster_map *map;

    node_world_init(&world, 4, 2, "replicas=3");
    create_files("before", 10);
    ck_assert_int_eq(change_node(1, GABION__NODE_CHANGE__NODE_REMOVE), EBUSY);
    ck_assert_int_eq(change_node(1, GABION__NODE_CHANGE__NODE_DRAIN), 0);
    ck_assert_int_eq(change_node(2, GABION__NODE_CHANGE__NODE_DRAIN), ENOSPC);
    await_replicas(3, 1);
    create_files("after", 10);
    remove_drained(1);
    map = node_world_get_map(&world);
    ck_assert_ptr_null(cluster_map_node(map, 1));
    cluster_map_unref(map);
    node_world_settle(&world);
    check_files("before", 10);
    check_files("after", 10);
}
END_TEST

START_TEST(a_node_joins_after_all_initial_ones_have_gone)
{
    node_world_init(&world, 3, 1, "replicas=3");
    for (uint32_t node = 4; node <= 7; node++) {
        add_node(node);
        node_world_add_conf(&world, node);
        node_world_start(&world, node);
        await_incarnation(node, 0);
        if (node < 7) {
            ck_assert_int_eq(
                change_node(node - 3, GABION__NODE_CHANGE__NODE_DRAIN), 0);
            remove_drained(node - 3);
        }
    }
}
END_TEST

static int admit_policy(uint32_t policy, struct errmsg *ret_detail)
{
    Gabion__AdmitPolicyRequest request = GABION__ADMIT_POLICY_REQUEST__INIT;
    ProtobufCMessage *reply = NULL;
    int error;

    request.cluster = NODE_WORLD_CLUSTER;
    request.policy = policy;
    error = ask_leader(&rpc_cluster_admit_policy, &request.base, &reply);
    errmsg_set(ret_detail, "%s",
               ((const Gabion__AdmitPolicyReply *)reply)->detail);
    protobuf_c_message_free_unpacked(reply, NULL);
    return error;
}

START_TEST(a_wider_policy_gets_its_places_or_a_reason)
{
    struct errmsg detail;
    struct cluster_map *map;

    node_world_init(&world, 4, 2, "replicas=3");
    ck_assert_int_eq(admit_policy(policy_pack(1, 1), &detail), 0);
    ck_assert_int_eq(admit_policy(policy_pack(8, 3), &detail), ENOSPC);
    ck_assert_str_eq(detail.text,
                     "ec:8+3 needs 11 nodes, but only 4 are usable");
    ck_assert_int_eq(admit_policy(policy_pack(3, 1), &detail), 0);
    map = node_world_get_map(&world);
    ck_assert_uint_eq(map->n_assigned, 4);
    cluster_map_unref(map);
    /* No file has the policy, so it does not prevent a drain. */
    ck_assert_int_eq(change_node(1, GABION__NODE_CHANGE__NODE_DRAIN), 0);
    ck_assert_int_eq(admit_policy(policy_pack(3, 1), &detail), ENOSPC);
    ck_assert_str_eq(detail.text,
                     "ec:3+1 needs 4 nodes, but only 3 are usable");
}
END_TEST

static void give_key(uint32_t node)
{
    struct errmsg msg = { "" };

    ck_assert_int_eq(key_file_save(node_world_path(&world, "keys%u", node, 0),
                                   "1 00112233445566778899aabbccddeeff"
                                   "00112233445566778899aabbccddeeff\n",
                                   &msg),
                     0);
}

START_TEST(a_key_is_used_once_most_nodes_have_it)
{
    const uint32_t policy = policy_encrypt(policy_pack(1, 1));
    struct errmsg detail = { "" };

    node_world_init(&world, 3, 2, "replicas=3");
    /* Until it is the leader that alone has the key. */
    for (uint32_t node = 1;
         strstr(detail.text, "only 1 of 3 nodes have") == NULL;
         node = node % 3 + 1) {
        give_key(node);
        ck_assert_int_eq(admit_policy(policy, &detail), ENOKEY);
        (void)unlink(node_world_path(&world, "keys%u", node, 0));
    }
    for (uint32_t node = 1; node <= 3; node++) {
        give_key(node);
    }
    ck_assert_int_eq(admit_policy(policy, &detail), 0);
}
END_TEST

START_TEST(a_silent_node_is_given_up)
{
    node_world_init(&world, 4, 2, "replicas=3\ndead_after=2");
    create_files("before", 10);
    node_world_stop(&world, 2);
    await_replicas(3, 2);
    node_world_settle(&world);
    create_files("after", 10);
    check_files("before", 10);
}
END_TEST

START_TEST(what_is_interrupted_is_finished)
{
    node_world_init(&world, 3, 2, "replicas=3");
    for (unsigned round = 0; round < 6; round += test_sized(2, 1)) {
        uint64_t old = incarnation_of(3);

        node_world_stop(&world, 3);
        node_world_wipe(&world, 3);
        node_world_start(&world, 3);
        await_incarnation(3, old);
        (void)usleep(40000 * round);
        for (uint32_t node = 1; node <= 3; node++) {
            node_world_stop(&world, node);
        }
        for (uint32_t node = 1; node <= 3; node++) {
            node_world_start(&world, node);
        }
        node_world_settle(&world);
    }
}
END_TEST

/* What --recover says of a node's shards; `shards` NULL: changes nothing. */
static int try_recover(uint32_t node, const char *shards, char text[1024])
{
    char dir[160];
    FILE *file = fmemopen(text, 1024, "w");
    struct recover recover = { .dir = dir,
                               .cluster = NODE_WORLD_CLUSTER,
                               .node = node,
                               .shards = shards,
                               .file = file };
    struct errmsg msg = { "" };
    int rc;

    (void)snprintf(dir, sizeof dir, "%s",
                   node_world_path(&world, "node%u/meta", node, 0));
    rc = recover_run(&recover, &msg);
    ck_assert_int_eq(fclose(file), 0);
    return rc;
}

static void recover(uint32_t node, const char *shards, char text[1024])
{
    ck_assert_int_eq(try_recover(node, shards, text), 0);
}

/* The index that the text tells of the shard. */
static unsigned long told_index(const char *text, unsigned shard)
{
    char head[32];
    const char *line;

    (void)snprintf(head, sizeof head, "shard %u ", shard);
    line = strstr(text, head);
    ck_assert_ptr_nonnull(line);
    line = strstr(line, " index ");
    ck_assert_ptr_nonnull(line);
    return strtoul(line + 7, NULL, 10);
}

START_TEST(two_of_five_replicas_recover_a_cluster)
{
    char texts[3][1024];
    uint64_t session;
    uint64_t ino;

    node_world_init(&world, 5, 2, "replicas=5");
    create_files("before", 30);
    session = world.session;
    ino = world.next_ino;
    node_world_settle(&world);
    for (uint32_t node = 1; node <= 5; node++) {
        node_world_stop(&world, node);
    }
    for (uint32_t node = 1; node <= 3; node++) {
        node_world_wipe(&world, node);
    }
    recover(4, NULL, texts[0]);
    recover(5, NULL, texts[1]);
    ck_assert_ptr_null(strstr(texts[0], "only member"));
    ck_assert_int_eq(try_recover(4, "0,7", texts[2]), -ENOENT);
    ck_assert_int_eq(try_recover(4, "0;1", texts[2]), -EINVAL);
    ck_assert_ptr_null(strstr(texts[2], "only member"));
    for (unsigned shard = 0; shard < 2; shard++) {
        bool is_longer =
            told_index(texts[0], shard) >= told_index(texts[1], shard);
        char list[8];
        char text[1024];

        (void)snprintf(list, sizeof list, "%u", shard);
        recover(is_longer ? 4 : 5, list, text);
        ck_assert_ptr_nonnull(strstr(text, "only member"));
    }
    for (uint32_t node = 1; node <= 5; node++) {
        node_world_start(&world, node);
    }
    node_world_settle(&world);
    world.session = 0; /* begin another one */
    check_files("before", 30);
    create_files("after", 10);
    ck_assert_uint_gt(world.session, session + 1000000000);
    ck_assert_uint_gt(world.next_ino, ino + 1000000000);
    node_world_settle(&world);
}
END_TEST

static void attach_to_shard_1(uint64_t session)
{
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    struct cluster_map *map = node_world_get_map(&world);
    const struct leader_call call = {
        .rpc = world.rpc,
        .map = map,
        .shard = 1,
        RPC_CALL(rpc_meta_submit, &request),
        .deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS,
    };
    ProtobufCMessage *reply;
    struct op_box box;

    op_open(&box);
    box.op.session = session;
    request.op = &box.pointer;
    request.n_op = 1;
    leader_call_address(&request.base, map, 1);
    ck_assert_int_eq(leader_call_run(&call, &reply), 0);
    ck_assert_int_eq(leader_call_error(reply, NULL), 0);
    protobuf_c_message_free_unpacked(reply, NULL);
    cluster_map_unref(map);
}

static void await_map_with_node_7(uint32_t node)
{
    struct cluster_map *newest = node_world_get_map(&world);
    const struct cluster_query query = {
        .nodes = cluster_map_node(newest, node),
        .n_seeds = 1,
        .deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS,
    };
    bool has = false;

    while (!has) {
        struct cluster_map *map;

        ck_assert_int_lt(clock_mono_ms(), query.deadline_ms);
        ck_assert_int_eq(cluster_client_get_map(world.rpc, &query, &map, NULL),
                         0);
        has =
            map->version >= newest->version && cluster_map_node(map, 7) != NULL;
        cluster_map_unref(map);
        (void)usleep(10000);
    }
    cluster_map_unref(newest);
}

/* Nodes a, b and c have shard 0, and three others have shard 1. Node c misses
 * the recovery on a, and the addition of node 7. */
START_TEST(a_replica_that_missed_a_recovery_is_recovered)
{
    const uint64_t seen = UINT64_C(1) << 47; /* beyond any first recovery */
    const uint64_t claimed = (UINT64_C(1) << 48) - 2;
    struct cluster_map *map;
    uint32_t a, b, c, witness;
    char text[1024];

    node_world_init(&world, 6, 2, "replicas=3");
    create_files("before", 3);
    node_world_settle(&world);
    map = node_world_get_map(&world);
    a = map->shards[0].replicas[0];
    b = map->shards[0].replicas[1];
    c = map->shards[0].replicas[2];
    witness = map->shards[1].replicas[0];
    ck_assert_uint_eq(cluster_shard_replica_on(&map->shards[1], a), 0);
    cluster_map_unref(map);
    node_world_stop(&world, c);
    node_world_stop(&world, b);
    node_world_stop(&world, a);
    recover(a, "0", text);
    node_world_start(&world, a);
    node_world_start(&world, b);
    world.session = 0;
    create_files("lost", 1);
    add_node(7);
    await_map_with_node_7(witness);
    attach_to_shard_1(seen);
    attach_to_shard_1(claimed);

    node_world_stop(&world, a);
    node_world_stop(&world, b);
    node_world_wipe(&world, a);
    node_world_wipe(&world, b);
    recover(c, "0", text);
    node_world_start(&world, c);
    node_world_start(&world, a);
    node_world_start(&world, b);
    node_world_settle(&world);
    world.session = 0;
    check_files("before", 3);
    ck_assert_uint_gt(world.session, seen);
    ck_assert_uint_lt(world.session, seen + seen / 2);
    map = node_world_get_map(&world);
    ck_assert_ptr_nonnull(cluster_map_node(map, 7));
    cluster_map_unref(map);
}
END_TEST

/* The maps of the other nodes lead them only to each other. */
START_TEST(a_backup_is_restored_on_a_node_without_a_replica_of_shard_0)
{
    char dir[sizeof world.dir + 16];
    struct backup backup = { .dir = dir };
    struct restore restore = { .backup = dir };
    struct daemon_options options = { .id = 1 };
    struct backup_result result;
    struct errmsg msg = { "" };
    int64_t taken_ns;

    node_world_init(&world, 4, 1, "replicas=3");
    create_files("before", 3);
    (void)snprintf(dir, sizeof dir, "%s/backup", world.dir);
    backup.rpc = world.rpc;
    backup.map = node_world_get_map(&world);
    ck_assert_msg(backup_take(&backup, &result, &msg) == 0, "%s", msg.text);
    while (cluster_shard_replica_on(&backup.map->shards[0], options.id) != 0) {
        options.id++;
    }
    cluster_map_unref(backup.map);

    for (uint32_t node = 1; node <= 4; node++) {
        char *meta = strdup(node_world_path(&world, "node%u/meta", node, 0));

        node_world_stop(&world, node);
        ck_assert_int_eq(
            rename(meta, node_world_path(&world, "lost%u", node, 0)), 0);
        free(meta);
    }
    for (uint32_t node = 1; node <= 4; node++) {
        if (node != options.id) {
            node_world_start(&world, node);
        }
    }
    options.data = strdup(node_world_path(&world, "node%u", options.id, 0));
    ck_assert_msg(
        offline_restore(&options, world.map, &restore, &taken_ns, &msg) == 0,
        "%s", msg.text);
    node_world_start(&world, options.id);
    daemon_options_clear(&options);

    node_world_settle(&world);
    world.session = 0;
    check_files("before", 3);
}
END_TEST

/* Whether the node replies, as an instance without a predecessor. */
static bool reports_no_history(uint32_t node)
{
    Gabion__NodeStatsRequest request = GABION__NODE_STATS_REQUEST__INIT;
    struct rpc_call call = { RPC_CALL(rpc_block_node_stats, &request),
                             .deadline_ms = clock_mono_ms() + 5000 };
    struct rpc_peer *peer;
    bool has_none = false;

    request.cluster = NODE_WORLD_CLUSTER;
    ck_assert_int_eq(rpc_client_peer(world.rpc, world.addresses[node], &peer),
                     0);
    if (rpc_call_sync(world.rpc, peer, &call) == 0) {
        const Gabion__NodeStatsReply *reply = (const void *)call.reply;

        has_none = reply->instance != 0 && reply->previous_instance == 0 &&
                   reply->last_instance == 0;
    }
    rpc_call_clear(&call);
    return has_none;
}

/* The clone only announces itself, so no shard sees its instance. */
START_TEST(a_node_does_not_pass_as_verified_after_its_clone)
{
    Gabion__AnnounceRequest request;
    ProtobufCMessage *reply = NULL;
    struct cluster_map *map;
    int64_t end_ms;

    node_world_init(&world, 3, 1, "");
    node_world_stop(&world, 3);
    map = node_world_get_map(&world);
    gabion__announce_request__init(&request);
    request.cluster = NODE_WORLD_CLUSTER;
    request.node = 3;
    request.incarnation = cluster_map_node(map, 3)->incarnation;
    request.address = world.addresses[4];
    request.feature_level = FEATURE_LEVEL_MAX;
    cluster_map_unref(map);
    ck_assert_int_eq(ask_leader(&rpc_cluster_announce, &request.base, &reply),
                     0);
    protobuf_c_message_free_unpacked(reply, NULL);

    node_world_start(&world, 3);
    end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    while (!reports_no_history(3)) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(50000);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("membership");
    TCase *tcase = tcase_create("membership");
    TCase *restore = tcase_create("restore");
    TCase *clones = tcase_create("clones");
    TCase *turnover = tcase_create("turnover");

    tcase_set_timeout(tcase, 300);
    tcase_add_checked_fixture(tcase, NULL, teardown);
    tcase_add_test(tcase, a_wiped_node_rebuilds_its_replicas);
    tcase_add_test(tcase, shards_get_replicas_on_nodes_that_are_added);
    tcase_add_test(tcase, shards_of_a_cluster_that_grows_get_more_replicas);
    tcase_add_test(tcase, a_dead_node_comes_back_and_forgets);
    tcase_add_test(tcase, a_drained_node_hands_everything_over_and_goes);
    tcase_add_test(tcase, a_wider_policy_gets_its_places_or_a_reason);
    tcase_add_test(tcase, a_key_is_used_once_most_nodes_have_it);
    tcase_add_test(tcase, a_silent_node_is_given_up);
    tcase_add_test(tcase, what_is_interrupted_is_finished);
    tcase_add_test(tcase, two_of_five_replicas_recover_a_cluster);
    suite_add_tcase(suite, tcase);
    tcase_set_timeout(restore, 300);
    tcase_add_checked_fixture(restore, NULL, teardown);
    tcase_add_test(restore,
                   a_backup_is_restored_on_a_node_without_a_replica_of_shard_0);
    tcase_add_test(restore, a_replica_that_missed_a_recovery_is_recovered);
    suite_add_tcase(suite, restore);
    tcase_set_timeout(clones, 300);
    tcase_add_checked_fixture(clones, NULL, teardown);
    tcase_add_test(clones, a_node_does_not_pass_as_verified_after_its_clone);
    suite_add_tcase(suite, clones);
    tcase_set_timeout(turnover, 300);
    tcase_add_checked_fixture(turnover, NULL, teardown);
    tcase_add_test(turnover, a_node_joins_after_all_initial_ones_have_gone);
    suite_add_tcase(suite, turnover);
    return run_suite(suite);
}
