#include "tests/lib/status_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"

struct fake fakes[N_NODES];
struct rpc_client *rpc;
struct cluster_map *map;

static void answer_node(struct rpc_request *request, void *context)
{
    const Gabion__NodeStatsRequest *question =
        (const Gabion__NodeStatsRequest *)rpc_request_message(request);
    struct fake *fake = context;
    protobuf_c_boolean has_key = !fake->lacks_key;
    Gabion__NodeStatsReply reply;

    gabion__node_stats_reply__init(&reply);
    reply.error = question->cluster == CLUSTER ? fake->error : ESTALE;
    reply.detail = (char *)(uintptr_t)fake->detail;
    reply.node = fake->id;
    reply.machine = fake->machine;
    reply.has_key = &has_key;
    reply.n_has_key = fake->lists_key;
    reply.n_unreported_damage = fake->n_unreported_damage;
    reply.disk_is_failing = fake->disk_is_failing;
    reply.metadata_disk_is_failing = fake->metadata_disk_is_failing;
    reply.total = 1000000;
    reply.available = (uint64_t)3 << 29;
    reply.used = UINT64_C(2048) * fake->id;
    reply.n_blocks = 10 + fake->id;
    reply.block_bytes = 77;
    reply.n_held_orphans = fake->n_held_orphans;
    reply.instance = fake->instance;
    reply.put_bytes = fake->put_bytes;
    reply.syncs = &fake->syncs;
    reply.now_ns = clock_real_ns() + fake->ahead_s * 1000000000;
    reply.certificate_ends_s =
        clock_real_ns() / 1000000000 + fake->certificate_left_s;
    rpc_reply(request, &reply.base, nullptr, 0, 0);
}

static void answer_shard(struct rpc_request *request, void *context)
{
    struct fake *fake = context;
    uint64_t members[N_NODES + 1] = { 1, 2, 3, 4, 5, 6 };
    Gabion__ShardStatsReply reply;

    gabion__shard_stats_reply__init(&reply);
    reply.error = fake->no_shard ? EREMCHG : fake->error;
    reply.detail = (char *)(uintptr_t)fake->detail;
    reply.n_inodes = 10 + fake->id;
    reply.n_objects = 22;
    reply.n_garbage = 33;
    reply.n_sessions = 44;
    reply.n_leases = 55;
    reply.applied = fake->applied;
    reply.term = fake->term;
    reply.catching_up = fake->is_catching_up || fake->n_behind > 0;
    fake->n_behind -= fake->n_behind > 0;
    reply.leads = fake->leads && fake->n_unelected == 0;
    fake->n_unelected -= fake->n_unelected > 0;
    reply.committed = fake->leads ? 5000 : 0;
    reply.layout = fake->is_looking ? 1 : cluster_map_layout(map);
    reply.n_repair = fake->n_repair;
    reply.n_endangered = fake->n_repair / 2;
    reply.n_lost = fake->n_lost;
    reply.margin = fake->margin;
    reply.policy = &fake->policy;
    reply.n_policy = fake->policy != 0;
    reply.outdated_policy = fake->outdated_policy;
    reply.searches_outdated = fake->searches_outdated;
    reply.assesses_damage = fake->assesses_damage;
    reply.member = members;
    reply.behind = fake->behind;
    reply.n_member = fake->n_members;
    reply.n_voters = fake->n_voters;
    reply.verifies = fake->n_verified > 0;
    reply.verified = fake->verified;
    reply.n_verified = fake->n_verified;
    reply.repair_bytes_per_s = 5 << 20;
    reply.repair_objects_per_hour = 100;
    rpc_reply(request, &reply.base, nullptr, 0, 0);
}

static void answer_map(struct rpc_request *request, void *context)
{
    const struct fake *fake = context;
    Gabion__GetMapReply reply;

    gabion__get_map_reply__init(&reply);
    reply.map = cluster_map_encode(map);
    if (fake->stale_level != 0) {
        reply.map->version--;
        reply.map->feature_level = fake->stale_level;
    }
    reply.version = reply.map->version;
    rpc_reply(request, &reply.base, nullptr, 0, 0);
    gabion__cluster_map__free_unpacked(reply.map, nullptr);
}

static void start_fake(struct fake *fake, uint32_t id)
{
    const struct rpc_binding methods[] = {
        { &rpc_block_node_stats, answer_node, fake },
        { &rpc_meta_shard_stats, answer_shard, fake },
        { &rpc_cluster_get_map, answer_map, fake },
    };
    struct errmsg msg = { "" };

    *fake = (struct fake){ .id = id,
                           .detail = "",
                           .syncs = GABION__SERVED_CALLS__INIT,
                           .leads = id == 2,
                           .term = 7,
                           .applied = 4999,
                           .certificate_left_s = INT64_C(100) * 86400 };
    ck_assert_msg(rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" },
                                 methods, 3, 1, &fake->server, &msg) == 0,
                  "%s", msg.text);
    ck_assert_int_eq(rpc_server_start(fake->server), 0);
}

void stop_fake(struct fake *fake)
{
    if (fake->server != nullptr) {
        rpc_server_stop(fake->server, 0);
        rpc_server_free(fake->server);
        fake->server = nullptr;
    }
}

static void load_map(void)
{
    char path[] = "/tmp/gabion-test-status-XXXXXX";
    int fd = mkstemp(path);
    FILE *file = fdopen(fd, "w");
    struct errmsg msg = { "" };

    ck_assert_ptr_nonnull(file);
    (void)fprintf(file, "[cluster]\nid=0123456789abcdef\npolicy=ec:3+2\n"
                        "shards=1\n");
    for (uint32_t i = 0; i < N_NODES; i++) {
        (void)fprintf(file, "[node %u]\naddress=127.0.0.1:%d\nweight=%u\n",
                      i + 1, rpc_server_port(fakes[i].server),
                      i == 1 ? 200 : 100); /* the shard prefers node 2 */
    }
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &map, &msg) == 0, "%s", msg.text);
    (void)unlink(path);
    for (size_t i = 0; i < map->n_nodes; i++) {
        map->nodes[i].incarnation = i + 1;
    }
}

void start_all(void)
{
    for (uint32_t i = 0; i < N_NODES; i++) {
        start_fake(&fakes[i], i + 1);
    }
    load_map();
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
}

void stop_all(void)
{
    rpc_client_free(rpc);
    for (uint32_t i = 0; i < N_NODES; i++) {
        stop_fake(&fakes[i]);
    }
    cluster_map_unref(map);
}

void collect(struct cluster_status *status)
{
    ck_assert_int_eq(status_collect(rpc, map, clock_mono_ms() + 20000, status),
                     0);
}
