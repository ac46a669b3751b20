#include "tests/lib/node_world.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/leader_call.h"
#include "cluster/calls/routes.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/feature.h"
#include "ctl/status/status.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/state/state_file.h"
#include "tests/lib/loopback.h"

/* ------------------------------------------------------------------- files */

const char *node_world_path(const struct node_world *world,
                            const char *format,
                            uint32_t node,
                            uint32_t shard)
{
    static char path[160];
    int n = snprintf(path, sizeof path, "%s/", world->dir);

    /* The formats are of the tests. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    (void)snprintf(path + n, sizeof path - (size_t)n, format, node, shard);
#pragma GCC diagnostic pop
    return path;
}

static void run(const char *format, const char *dir, uint32_t node)
{
    char command[160];

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    (void)snprintf(command, sizeof command, format, dir, node);
#pragma GCC diagnostic pop
    ck_assert_int_eq(system(command), 0);
}

/* The map of a cluster.conf with the nodes first..last. */
static struct cluster_map *make_map(const struct node_world *world,
                                    uint32_t first,
                                    uint32_t last,
                                    unsigned n_shards,
                                    const char *more)
{
    const char *path = node_world_path(world, "cluster.conf", 0, 0);
    struct cluster_map *map = NULL;
    struct errmsg msg = { "" };
    FILE *file = fopen(path, "w");

    ck_assert_ptr_nonnull(file);
    (void)fprintf(file,
                  "[cluster]\nid=0123456789abcdef\npolicy=copies:3\n"
                  "shards=%u\n%s\n",
                  n_shards, more);
    for (uint32_t i = first; i <= last; i++) {
        (void)fprintf(file, "[node %u]\naddress=%s\n", i, world->addresses[i]);
    }
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &map, &msg) == 0, "%s", msg.text);
    return map;
}

void node_world_add_conf(struct node_world *world, uint32_t node)
{
    world->confs[node] =
        make_map(world, 1, node, (unsigned)world->map->n_shards, "replicas=1");
    ck_assert_int_eq(mkdir(node_world_path(world, "node%u", node, 0), 0700), 0);
}

/* ------------------------------------------------------------------- nodes */

void node_world_start(struct node_world *world, uint32_t node)
{
    struct cluster_map *map =
        world->confs[node] != NULL ? world->confs[node] : world->map;
    char keys[sizeof world->dir + 16];
    struct node_config config = { .id = node,
                                  .data =
                                      node_world_path(world, "node%u", node, 0),
                                  .reserve = NODE_RESERVE_DEFAULT,
                                  .map = map,
                                  .keys = keys };
    struct errmsg msg = { "" };

    (void)snprintf(keys, sizeof keys, "%s/keys%" PRIu32, world->dir, node);
    ck_assert_msg(node_new(&config, &world->nodes[node], &msg) == 0, "%s",
                  msg.text);
    ck_assert_msg(node_start(world->nodes[node], &msg) == 0, "%s", msg.text);
}

void node_world_stop(struct node_world *world, uint32_t node)
{
    if (world->nodes[node] != NULL) {
        node_stop(world->nodes[node]);
        node_free(world->nodes[node]);
        world->nodes[node] = NULL;
    }
}

void node_world_wipe(struct node_world *world, uint32_t node)
{
    ck_assert_ptr_null(world->nodes[node]);
    run("rm -rf %s/node%u/*", world->dir, node);
}

void node_world_begin(struct node_world *world,
                      unsigned n_nodes,
                      unsigned n_shards,
                      const char *more)
{
    memset(world, 0, sizeof *world);
    (void)snprintf(world->dir, sizeof world->dir, "/tmp/gabion-nodes-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(world->dir));
    /* All worlds have one cluster id, so clients must not find the session
     * markers of other tests. NOLINTNEXTLINE(concurrency-mt-unsafe) */
    ck_assert_int_eq(setenv("XDG_STATE_HOME", world->dir, 1), 0);
    for (uint32_t i = 1; i <= NODE_WORLD_MAX; i++) {
        (void)snprintf(world->addresses[i], sizeof world->addresses[i],
                       "%s:%" PRIu32, loopback_host(), 7700 + i);
    }
    world->map = make_map(world, 1, n_nodes, n_shards, more);
    ck_assert_int_eq(rpc_client_new(true, &world->rpc), 0);
    for (uint32_t i = 1; i <= n_nodes; i++) {
        ck_assert_int_eq(mkdir(node_world_path(world, "node%u", i, 0), 0700),
                         0);
        node_world_start(world, i);
    }
}

void node_world_close(struct node_world *world)
{
    for (uint32_t i = 1; i <= NODE_WORLD_MAX; i++) {
        node_world_stop(world, i);
        cluster_map_unref(world->confs[i]);
    }
    rpc_client_free(world->rpc);
    cluster_map_unref(world->map);
    run("rm -rf %s", world->dir, 0);
}

/* ------------------------------------------------------------------- calls */

/* The newest map of the running nodes; NULL if none has replied in time. */
static struct cluster_map *query_maps(struct node_world *world)
{
    struct cluster_map *newest = NULL;

    for (uint32_t i = 1; i <= NODE_WORLD_MAX; i++) {
        const char *seed = world->addresses[i];
        struct cluster_query query = { .seeds = &seed,
                                       .n_seeds = 1,
                                       .cluster = NODE_WORLD_CLUSTER,
                                       .deadline_ms = clock_mono_ms() + 5000 };
        struct cluster_map *map = NULL;
        struct errmsg msg = { "" };

        if (world->nodes[i] == NULL ||
            cluster_client_get_map(world->rpc, &query, &map, &msg) != 0) {
            continue;
        }
        if (newest == NULL || map->version > newest->version ||
            newest->nodes[0].incarnation == 0) {
            cluster_map_unref(newest);
            newest = map;
        } else {
            cluster_map_unref(map);
        }
    }
    return newest;
}

struct cluster_map *node_world_get_map(struct node_world *world)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    struct cluster_map *map;

    while ((map = query_maps(world)) == NULL) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
    return map;
}

static int submit(struct node_world *world, Gabion__Op *op, uint64_t *ret_ino)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    int rc;

    request.cluster = NODE_WORLD_CLUSTER;
    request.op = &op;
    request.n_op = 1;
    do {
        struct cluster_map *map = node_world_get_map(world);
        struct leader_call call = {
            .rpc = world->rpc,
            .map = map,
            RPC_CALL(rpc_meta_submit, &request),
            .deadline_ms = clock_mono_ms() + 2000,
        };
        ProtobufCMessage *message = NULL;

        rc = leader_call_run(&call, &message);
        if (rc == 0) {
            const Gabion__SubmitReply *reply =
                (const Gabion__SubmitReply *)message;

            rc = reply->error != 0 ? -reply->error : -reply->result[0]->error;
            if (rc == 0 && ret_ino != NULL) {
                *ret_ino = reply->result[0]->ino;
            }
            protobuf_c_message_free_unpacked(message, NULL);
        }
        cluster_map_unref(map);
        ck_assert_int_lt(clock_mono_ms(), end_ms);
    } while (rc == -EHOSTUNREACH);
    return rc;
}

int node_world_submit(struct node_world *world, Gabion__Op *op)
{
    return submit(world, op, NULL);
}

static void open_session(struct node_world *world)
{
    struct op_box box;

    op_open(&box);
    world->sequence = 1;
    ck_assert_int_eq(submit(world, &box.op, &world->session), 0);
    op_reserve(&box, world->session, ++world->sequence, 100000);
    ck_assert_int_eq(submit(world, &box.op, &world->next_ino), 0);
}

/* The session sends no heartbeats: it may have expired between two calls. */
int node_world_create(struct node_world *world, const char *name)
{
    int rc = -ESTALE;

    while (rc == -ESTALE) {
        struct op_box box;

        if (world->session == 0) {
            open_session(world);
        }
        op_create(&box, world->session, ++world->sequence, name,
                  world->next_ino++);
        box.op.acked = world->sequence - 1;
        rc = submit(world, &box.op, NULL);
        if (rc == -ESTALE) {
            world->session = 0;
        }
    }
    return rc;
}

/* -------------------------------------------------------------- membership */

/* What one node says of the shard; NULL: nothing. */
static Gabion__ShardStatsReply *ask(struct node_world *world,
                                    const struct cluster_map *map,
                                    uint32_t node,
                                    uint32_t shard)
{
    Gabion__ShardStatsRequest request = GABION__SHARD_STATS_REQUEST__INIT;
    struct rpc_call call = { RPC_CALL(rpc_meta_shard_stats, &request),
                             .lane = RPC_CONTROL,
                             .deadline_ms = clock_mono_ms() + 2000 };
    Gabion__ShardStatsReply *reply = NULL;
    struct rpc_peer *peer;

    request.cluster = NODE_WORLD_CLUSTER;
    request.shard = shard;
    ck_assert_int_eq(rpc_client_peer(world->rpc,
                                     cluster_map_node(map, node)->address,
                                     &peer),
                     0);
    if (rpc_call_sync(world->rpc, peer, &call) == 0 &&
        ((const Gabion__ShardStatsReply *)call.reply)->error == 0) {
        reply = (Gabion__ShardStatsReply *)rpc_call_take_reply(&call);
    }
    rpc_call_clear(&call);
    return reply;
}

/* Whether the leader's members are the listed ones. */
static bool has_members(const Gabion__ShardStatsReply *reply,
                        const struct cluster_shard *shard)
{
    size_t n = 0;

    for (size_t i = 0; i < reply->n_member; i++) {
        for (size_t j = 0; j < shard->n_replicas; j++) {
            n += shard->replica_ids[j] == reply->member[i];
        }
    }
    return reply->settled && reply->n_member == shard->n_replicas &&
           reply->n_voters == n && n == shard->n_replicas;
}

static bool is_settled(struct node_world *world,
                       const struct cluster_map *map,
                       const struct cluster_shard *shard)
{
    uint64_t applied_min = UINT64_MAX;
    uint64_t committed = 0;
    bool is_led = false;

    for (size_t i = 0; i < shard->n_replicas; i++) {
        Gabion__ShardStatsReply *reply =
            ask(world, map, shard->replicas[i], shard->id);

        if (reply == NULL) {
            return false;
        }
        if (reply->leads) {
            is_led = has_members(reply, shard);
            committed = reply->committed;
        }
        applied_min =
            reply->applied < applied_min ? reply->applied : applied_min;
        gabion__shard_stats_reply__free_unpacked(reply, NULL);
    }
    return is_led && applied_min >= committed;
}

void node_world_settle(struct node_world *world)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    bool is_done = false;

    while (!is_done) {
        struct cluster_map *map = node_world_get_map(world);

        is_done = cluster_shard_has_ids(&map->shards[0]);
        for (size_t i = 0; i < map->n_shards && is_done; i++) {
            is_done = is_settled(world, map, &map->shards[i]);
        }
        cluster_map_unref(map);
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
}

/* ----------------------------------------------------------- a new cluster */

static bool has_saved(const struct node_world *world,
                      uint32_t node,
                      const struct cluster_map *map)
{
    ProtobufCMessage *saved = NULL;
    bool has = state_file_load_in(node_world_path(world, "node%u", node, 0),
                                  "map", &gabion__cluster_map__descriptor,
                                  &saved, NULL) == 0 &&
               ((const Gabion__ClusterMap *)saved)->version == map->version;

    protobuf_c_message_free_unpacked(saved, NULL);
    return has;
}

/* A shard refuses Inspect until it has migrated. */
static bool has_migrated(struct node_world *world,
                         const struct cluster_map *map,
                         uint32_t shard)
{
    uint32_t slot = (shard + 1) * METADATA_SLOTS / (uint32_t)map->n_shards - 1;
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery *queries = &query;

    query.ino = ino_make(slot, 1);
    return CALL_INSPECT(TO_SHARD(world->rpc, map, map->slot_shard[slot], NULL),
                        NULL, .query = &queries, .n_query = 1) == 0;
}

static bool has_preferred_leader(struct node_world *world,
                                 const struct cluster_map *map,
                                 uint32_t shard)
{
    Gabion__ShardStatsReply *reply =
        ask(world, map, map->shards[shard].replicas[0], shard);
    bool has = reply != NULL && reply->leads;

    gabion__shard_stats_reply__free_unpacked(reply, NULL);
    return has;
}

static bool is_ready(struct node_world *world)
{
    struct cluster_map *map = node_world_get_map(world);
    bool is = map->feature_level == FEATURE_LEVEL_MAX;

    for (size_t i = 0; i < map->n_nodes && is; i++) {
        is = map->nodes[i].weight_source !=
                 GABION__WEIGHT_SOURCE__WEIGHT_PENDING &&
             has_saved(world, map->nodes[i].id, map);
    }
    for (uint32_t i = 0; i < map->n_shards && is; i++) {
        is = has_preferred_leader(world, map, i) && has_migrated(world, map, i);
    }
    cluster_map_unref(map);
    return is;
}

void node_world_init(struct node_world *world,
                     unsigned n_nodes,
                     unsigned n_shards,
                     const char *more)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    node_world_begin(world, n_nodes, n_shards, more);
    while (!is_ready(world)) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(50000);
    }
    node_world_settle(world);
}
