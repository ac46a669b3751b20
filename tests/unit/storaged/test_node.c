/* Whole nodes, several in one process, asked over RPC. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "cluster/calls/cluster_client.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "common/feature.h"
#include "ctl/status/status.h"
#include "proto/block.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/node.h"
#include "tests/lib/loopback.h"
#include "tests/run_suite.h"

#define N_NODES 3u
#define ID      0x0123456789abcdefu

#define PATIENCE_MS 60000

static char dir[64];
static struct cluster_map *map;
static struct rpc_client *rpc;
static struct node *nodes[N_NODES]; /* by id - 1 */

/* ----------------------------------------------------------------- cluster */

static const char *in_dir(const char *format, uint32_t number)
{
    static char path[128];
    int n = snprintf(path, sizeof path, "%s/", dir);

    /* The formats are of this file. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    (void)snprintf(path + n, sizeof path - (size_t)n, format, number);
#pragma GCC diagnostic pop
    return path;
}

static void make_map(void)
{
    struct errmsg msg = { "" };
    FILE *file = fopen(in_dir("cluster.conf", 0), "w");

    ck_assert_ptr_nonnull(file);
    (void)fprintf(file, "[cluster]\nid=0123456789abcdef\npolicy=ec:2+1\n"
                        "shards=1\n");
    for (uint32_t i = 0; i < N_NODES; i++) {
        (void)fprintf(file, "[node %u]\naddress=%s:%u\n", i + 1,
                      loopback_host(), 7701 + i);
    }
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(in_dir("cluster.conf", 0), &map, &msg) == 0,
                  "%s", msg.text);
}

static int new_node(uint32_t id, struct node **ret_node, struct errmsg *msg)
{
    struct node_config config = { .id = id,
                                  .data = in_dir("node%u", id),
                                  .reserve = NODE_RESERVE_DEFAULT,
                                  .map = map };

    return node_new(&config, ret_node, msg);
}

static void start(uint32_t id)
{
    struct errmsg msg = { "" };

    ck_assert_msg(new_node(id, &nodes[id - 1], &msg) == 0, "%s", msg.text);
    ck_assert_msg(node_start(nodes[id - 1], &msg) == 0, "%s", msg.text);
}

static void stop(uint32_t id)
{
    if (nodes[id - 1] != NULL) {
        node_stop(nodes[id - 1]);
    }
    node_free(nodes[id - 1]);
    nodes[id - 1] = NULL;
}

static void start_all(void)
{
    (void)snprintf(dir, sizeof dir, "/tmp/gabion-test-node-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    make_map();
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
    for (uint32_t id = 1; id <= N_NODES; id++) {
        ck_assert_int_eq(mkdir(in_dir("node%u", id), 0700), 0);
        start(id);
    }
}

static void stop_all(void)
{
    char command[128];

    rpc_client_free(rpc);
    for (uint32_t id = 1; id <= N_NODES; id++) {
        stop(id);
    }
    cluster_map_unref(map);
    (void)snprintf(command, sizeof command, "rm -rf %s", dir);
    ck_assert_int_eq(system(command), 0);
}

/* ------------------------------------------------------------------- calls */

static struct rpc_peer *peer_of(uint32_t id)
{
    struct rpc_peer *peer = NULL;

    ck_assert_int_eq(
        rpc_client_peer(rpc, cluster_map_node(map, id)->address, &peer), 0);
    return peer;
}

/* Call until the connection is up again: a peer that was down counts as down
 * for a moment. */
static int call_node(uint32_t id, struct rpc_call *call)
{
    int64_t end = clock_mono_ms() + 20000;
    int rc;

    do {
        rpc_call_clear(call);
        call->deadline_ms = clock_mono_ms() + PATIENCE_MS;
        rc = rpc_call_sync(rpc, peer_of(id), call);
    } while (rc == -EHOSTUNREACH && clock_mono_ms() < end);
    return rc;
}

static uint8_t object_id[16] = { [7] = 1, [15] = 9 };

static void set_key(Gabion__BlockKey *key)
{
    gabion__block_key__init(key);
    key->object.len = sizeof object_id;
    key->object.data = object_id;
}

/* Errno of the answer. */
static int put_block(uint32_t id, const char *text)
{
    Gabion__BlockKey key;
    Gabion__PutBlockRequest request;
    struct buf *buf = buf_new(strlen(text));
    uint32_t checksum = checksum_crc32c(text, strlen(text));
    struct rpc_call call = { RPC_CALL(rpc_block_put_block, &request),
                             .lane = RPC_DATA, .payload = buf,
                             .payload_size = strlen(text) };
    int error;

    set_key(&key);
    gabion__put_block_request__init(&request);
    request.cluster = ID;
    request.key = &key;
    request.length = (uint32_t)strlen(text);
    request.n_checksum = 1;
    request.checksum = &checksum;
    memcpy(buf->data, text, strlen(text));
    ck_assert_int_eq(call_node(id, &call), 0);
    error = ((Gabion__PutBlockReply *)call.reply)->error;
    rpc_call_clear(&call);
    buf_unref(buf);
    return error;
}

/* Errno of the answer; the block's bytes as a string. */
static int get_block(uint32_t id, char text[64])
{
    Gabion__BlockKey key;
    Gabion__GetBlockRequest request;
    struct rpc_call call = { RPC_CALL(rpc_block_get_block, &request),
                             .lane = RPC_DATA };
    int error;

    set_key(&key);
    gabion__get_block_request__init(&request);
    request.cluster = ID;
    request.key = &key;
    request.length = 63;
    ck_assert_int_eq(call_node(id, &call), 0);
    error = ((Gabion__GetBlockReply *)call.reply)->error;
    memset(text, 0, 64);
    if (error == 0) {
        ck_assert_uint_lt(rpc_call_payload_size(&call), 64);
        rpc_call_copy_payload(&call, text);
    }
    rpc_call_clear(&call);
    return error;
}

/* ------------------------------------------------------------------- tests */

static void pause_before(int64_t end_ms)
{
    (void)usleep(10000);
    ck_assert_int_lt(clock_mono_ms(), end_ms);
}

/* By the map that the nodes have now. */
static void collect(struct cluster_status *status)
{
    const char *seeds[N_NODES];
    struct cluster_query query = { .seeds = seeds,
                                   .n_seeds = N_NODES,
                                   .cluster = ID,
                                   .deadline_ms =
                                       clock_mono_ms() + PATIENCE_MS };
    struct cluster_map *newest = NULL;
    struct errmsg msg = { "" };

    for (uint32_t id = 1; id <= N_NODES; id++) {
        seeds[id - 1] = cluster_map_node(map, id)->address;
    }
    ck_assert_msg(cluster_client_get_map(rpc, &query, &newest, &msg) == 0, "%s",
                  msg.text);
    ck_assert_int_eq(
        status_collect(rpc, newest, clock_mono_ms() + PATIENCE_MS, status), 0);
    cluster_map_unref(newest);
}

/* Ask until the cluster has been founded and all are up: a peer that was down
 * counts as down for a moment. */
static void collect_healthy(struct cluster_status *status)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;

    collect(status);
    while (status->health != HEALTH_GOOD) {
        status_clear(status);
        pause_before(end_ms);
        collect(status);
    }
}

static void wait_healthy(void)
{
    struct cluster_status status;

    collect_healthy(&status);
    status_clear(&status);
}

/* The errno that the node answers when asked for the root directory. */
static int get_root(uint32_t id)
{
    Gabion__GetAttrRequest request;
    struct rpc_call call = { RPC_CALL(rpc_meta_get_attr, &request),
                             .lane = RPC_CONTROL };
    int error;

    gabion__get_attr_request__init(&request);
    request.cluster = ID;
    request.ino = 1;
    ck_assert_int_eq(call_node(id, &call), 0);
    error = ((const Gabion__AttrReply *)call.reply)->error;
    rpc_call_clear(&call);
    return error;
}

/* Wait until one of the nodes that are up leads the shard; its id. */
static uint32_t wait_leader(void)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;

    for (;; pause_before(end_ms)) {
        for (uint32_t id = 1; id <= N_NODES; id++) {
            int error = nodes[id - 1] != NULL ? get_root(id) : EREMCHG;

            if (error != EREMCHG) {
                ck_assert_int_eq(error, 0);
                return id;
            }
        }
    }
}

START_TEST(a_cluster_in_one_process_is_founded)
{
    struct cluster_status status;

    collect_healthy(&status);
    for (size_t i = 0; i < N_NODES; i++) {
        ck_assert_msg(status.nodes[i].up, "%s", status.nodes[i].failure.text);
        ck_assert_uint_gt(status.nodes[i].total, 0);
    }
    ck_assert_uint_eq(status.n_shards, 1);
    status_clear(&status);
    (void)wait_leader();
}
END_TEST

START_TEST(every_node_tells_the_map)
{
    for (uint32_t id = 1; id <= N_NODES; id++) {
        const char *seed = cluster_map_node(map, id)->address;
        struct cluster_query query = { .seeds = &seed,
                                       .n_seeds = 1,
                                       .cluster = ID,
                                       .deadline_ms =
                                           clock_mono_ms() + PATIENCE_MS };
        struct cluster_map *copy = NULL;
        struct errmsg msg = { "" };

        ck_assert_msg(cluster_client_get_map(rpc, &query, &copy, &msg) == 0,
                      "%s", msg.text);
        ck_assert_uint_eq(copy->id, ID);
        ck_assert_uint_eq(copy->n_nodes, N_NODES);
        ck_assert_mem_eq(placement_table(copy->placement),
                         placement_table(map->placement),
                         sizeof(uint32_t) * PLACEMENT_PARTITIONS * N_NODES);
        cluster_map_unref(copy);
    }
}
END_TEST

static const struct {
    uint32_t protocol;
    uint32_t level;
    uint64_t cluster;
    int error;
} questions[] = {
    { 1, FEATURE_LEVEL_MAX, 0, 0 },
    { 1, FEATURE_LEVEL_FLOOR, ID, 0 },
    { 1, FEATURE_LEVEL_FLOOR - 1, ID, EPROTONOSUPPORT },
    { 1, FEATURE_LEVEL_MAX, ID + 1, ESTALE },
    { 2, FEATURE_LEVEL_MAX, ID, EPROTONOSUPPORT },
    { 0, 0, 0, EPROTONOSUPPORT },
};

START_TEST(the_map_is_only_for_those_who_understand_it)
{
    Gabion__GetMapRequest request;
    struct rpc_call call = { RPC_CALL(rpc_cluster_get_map, &request),
                             .lane = RPC_CONTROL };
    const Gabion__GetMapReply *reply;

    gabion__get_map_request__init(&request);
    request.protocol = questions[_i].protocol;
    request.feature_level = questions[_i].level;
    request.cluster = questions[_i].cluster;
    ck_assert_int_eq(call_node(2, &call), 0);
    reply = (const Gabion__GetMapReply *)call.reply;
    ck_assert_int_eq(reply->error, questions[_i].error);
    ck_assert_int_eq(reply->map != NULL, reply->error == 0);
    ck_assert_int_eq(reply->detail[0] != '\0', reply->error != 0);
    rpc_call_clear(&call);
}
END_TEST

static int shard_stats(uint32_t id)
{
    Gabion__ShardStatsRequest request;
    struct rpc_call call = { RPC_CALL(rpc_meta_shard_stats, &request),
                             .lane = RPC_CONTROL };

    int error;

    gabion__shard_stats_request__init(&request);
    request.cluster = ID;
    ck_assert_int_eq(call_node(id, &call), 0);
    error = ((const Gabion__ShardStatsReply *)call.reply)->error;
    rpc_call_clear(&call);
    return error;
}

START_TEST(every_node_keeps_a_replica_of_the_shard)
{
    wait_healthy();
    for (uint32_t id = 1; id <= N_NODES; id++) {
        ck_assert_int_eq(access(in_dir("node%u/meta/shard-0.db", id), F_OK), 0);
        while (shard_stats(id) == EREMCHG) { /* it opens later than others */
            (void)usleep(10000);
        }
        ck_assert_int_eq(shard_stats(id), 0);
    }
}
END_TEST

START_TEST(blocks_survive_a_restart_of_their_node)
{
    char text[64];

    ck_assert_int_eq(get_block(2, text), ENOENT);
    ck_assert_int_eq(put_block(2, "a stone"), 0);
    ck_assert_int_eq(get_block(2, text), 0);
    ck_assert_str_eq(text, "a stone");
    ck_assert_int_eq(get_block(3, text), ENOENT);
    stop(2);
    start(2);
    ck_assert_int_eq(get_block(2, text), 0);
    ck_assert_str_eq(text, "a stone");
}
END_TEST

/* Whether the node tells the line. */
static bool has_metric(uint32_t id, const char *line)
{
    char *text = NULL;
    size_t size = 0;
    FILE *page = open_memstream(&text, &size);
    bool has;

    ck_assert_ptr_nonnull(page);
    node_write_metrics(nodes[id - 1], page);
    ck_assert_int_eq(fclose(page), 0);
    has = strstr(text, line) != NULL;
    free(text);
    return has;
}

START_TEST(each_node_counts_for_itself)
{
    static const char served[] =
        "\ngabion_rpc_served_seconds_count{method=\"PutBlock\"} 1\n";

    wait_healthy();
    ck_assert_int_eq(put_block(2, "a stone"), 0);
    for (uint32_t id = 1; id <= N_NODES; id++) {
        ck_assert_int_eq(has_metric(id, "\ngabion_blocks_put_total 1\n"),
                         id == 2);
        ck_assert_int_eq(has_metric(id, "\ngabion_blocks_bytes 7\n"), id == 2);
        ck_assert_int_eq(has_metric(id, served), id == 2);
        ck_assert(has_metric(id, "\ngabion_raft_applied_index{shard=\"0\"} "));
    }
}
END_TEST

START_TEST(metadata_is_served_while_any_node_restarts)
{
    wait_healthy();
    for (uint32_t id = 1; id <= N_NODES; id++) {
        (void)wait_leader();
        stop(id);
        ck_assert_uint_ne(wait_leader(), id);
        start(id);
        wait_healthy();
    }
}
END_TEST

START_TEST(all_nodes_restart)
{
    wait_healthy();
    for (uint32_t id = 1; id <= N_NODES; id++) {
        stop(id);
    }
    for (uint32_t id = 1; id <= N_NODES; id++) {
        start(id);
    }
    wait_healthy();
    (void)wait_leader();
}
END_TEST

START_TEST(a_cluster_is_founded_only_when_all_nodes_are_there)
{
    char command[128];

    for (uint32_t id = 1; id <= N_NODES; id++) {
        stop(id);
    }
    (void)snprintf(command, sizeof command, "rm -rf %s/node*/*", dir);
    ck_assert_int_eq(system(command), 0);
    start(1);
    start(2);
    (void)usleep(500000);
    ck_assert_int_eq(shard_stats(1), EREMCHG);
    ck_assert_int_ne(access(in_dir("node%u/meta/raft.db", 1), F_OK), 0);
    start(3);
    wait_healthy();
}
END_TEST

START_TEST(a_data_directory_has_one_user)
{
    struct node *node = NULL;
    struct errmsg msg = { "" };

    ck_assert_int_eq(new_node(3, &node, &msg), -EBUSY);
    ck_assert_ptr_null(node);
    ck_assert_ptr_nonnull(strstr(msg.text, in_dir("node%u", 3)));
}
END_TEST

START_TEST(a_taken_port_is_told_and_the_directory_given_back)
{
    struct node_config config = { .id = 3,
                                  .data = in_dir("node%u", 3),
                                  .listen = cluster_map_node(map, 1)->address,
                                  .map = map };
    struct node *node = NULL;
    struct errmsg msg = { "" };

    stop(3);
    ck_assert_int_eq(node_new(&config, &node, &msg), -EADDRINUSE);
    ck_assert_ptr_null(node);
    ck_assert_ptr_nonnull(strstr(msg.text, cluster_map_node(map, 1)->address));
    start(3);
}
END_TEST

START_TEST(a_node_that_is_not_in_the_map_is_refused)
{
    struct node *node = NULL;
    struct errmsg msg = { "" };

    ck_assert_int_eq(new_node(4, &node, &msg), -EINVAL);
    ck_assert_str_eq(msg.text, "node 4 is not in the cluster map");
}
END_TEST

START_TEST(a_node_that_never_served_is_freed)
{
    struct node *node = NULL;
    struct errmsg msg = { "" };

    stop(1);
    ck_assert_msg(new_node(1, &node, &msg) == 0, "%s", msg.text);
    ck_assert_int_gt(node_port(node), 0);
    node_stop(node);
    node_free(node);
    node_free(NULL);
}
END_TEST

START_TEST(a_file_in_the_place_of_the_blocks_is_told)
{
    struct node *node = NULL;
    struct errmsg msg = { "" };
    char command[128];

    stop(2);
    (void)snprintf(command, sizeof command,
                   "cd %s/node2 && rm -r blocks && touch blocks", dir);
    ck_assert_int_eq(system(command), 0);
    ck_assert_int_ne(new_node(2, &node, &msg), 0);
    ck_assert_ptr_null(node);
    ck_assert_msg(strstr(msg.text, "node2/blocks") != NULL, "%s", msg.text);
}
END_TEST

#define N(table) ((int)(sizeof(table) / sizeof *(table)))

int main(void)
{
    Suite *suite = suite_create("node");
    TCase *tcase = tcase_create("node");

    tcase_set_timeout(tcase, 100);
    tcase_add_checked_fixture(tcase, start_all, stop_all);
    tcase_add_test(tcase, a_cluster_in_one_process_is_founded);
    tcase_add_test(tcase, every_node_tells_the_map);
    tcase_add_loop_test(tcase, the_map_is_only_for_those_who_understand_it, 0,
                        N(questions));
    tcase_add_test(tcase, every_node_keeps_a_replica_of_the_shard);
    tcase_add_test(tcase, blocks_survive_a_restart_of_their_node);
    tcase_add_test(tcase, each_node_counts_for_itself);
    tcase_add_test(tcase, metadata_is_served_while_any_node_restarts);
    tcase_add_test(tcase, all_nodes_restart);
    tcase_add_test(tcase, a_cluster_is_founded_only_when_all_nodes_are_there);
    tcase_add_test(tcase, a_data_directory_has_one_user);
    tcase_add_test(tcase, a_taken_port_is_told_and_the_directory_given_back);
    tcase_add_test(tcase, a_node_that_is_not_in_the_map_is_refused);
    tcase_add_test(tcase, a_node_that_never_served_is_freed);
    tcase_add_test(tcase, a_file_in_the_place_of_the_blocks_is_told);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
