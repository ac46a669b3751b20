#include "tests/lib/metadata_world.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/service/meta_service.h"
#include "tests/lib/loopback.h"

#define CALL_MS    2000
#define GIVE_UP_MS 30000

static void die(const char *what, const char *why)
{
    (void)fprintf(stderr, "metadata_world: %s: %s\n", what, why);
    abort();
}

static void need(int rc, const char *what, const struct errmsg *msg)
{
    if (rc != 0) {
        die(what,
            msg != NULL && msg->text[0] != '\0' ? msg->text : err_text(rc));
    }
}

/* --------------------------------------------------------------------- map */

static struct cluster_map *load_map(const char *path)
{
    struct cluster_map *map = NULL;
    struct errmsg msg = { "" };

    need(cluster_map_load(path, &map, &msg), "map", &msg);
    for (size_t i = 0; i < map->n_nodes; i++) {
        map->nodes[i].incarnation = 1000 + i;
    }
    return map;
}

static void make_map(struct metadata_world *world, unsigned n_shards)
{
    char path[128];
    FILE *file;

    (void)snprintf(path, sizeof path, "%s/cluster.conf", world->dir);
    file = fopen(path, "w");
    if (file == NULL) {
        die(path, err_text(errno));
    }
    (void)fprintf(file,
                  "[cluster]\nid=%016" PRIx64 "\npolicy=copies:1\n"
                  "shards=%u\nreplicas=%u\n",
                  WORLD_CLUSTER, n_shards,
                  world->n_nodes - (world->n_nodes + 1) % 2);
    for (unsigned i = 1; i <= world->n_nodes; i++) {
        (void)fprintf(file, "[node %u]\naddress=%s:%u\n", i, loopback_host(),
                      7700 + i);
    }
    (void)fclose(file);
    world->map = load_map(path);
}

/* A map in which the other nodes are where the links of `node` are. */
static struct cluster_map *linked_map(const struct metadata_world *world,
                                      uint32_t node)
{
    struct cluster_map *map;
    char path[128];

    (void)snprintf(path, sizeof path, "%s/cluster.conf", world->dir);
    map = load_map(path);
    for (size_t i = 0; i < map->n_nodes; i++) {
        struct cluster_node *other = &map->nodes[i];

        if (other->id != node) {
            free(other->address);
            if (asprintf(&other->address, "%s:%d", loopback_host(),
                         cut_links_port(world->links, node, other->id)) < 0) {
                die("map", "out of memory");
            }
        }
    }
    return map;
}

void metadata_world_link(struct metadata_world *world)
{
    int ports[WORLD_NODES_MAX + 1] = { 0 };

    for (uint32_t i = 1; i <= world->n_nodes; i++) {
        const char *address = cluster_map_node(world->map, i)->address;

        ports[i] = (int)strtol(strchr(address, ':') + 1, NULL, 10);
    }
    world->links = cut_links_new(world->n_nodes, ports);
    for (uint32_t i = 1; i <= world->n_nodes; i++) {
        world->maps[i] = linked_map(world, i);
    }
}

/* -------------------------------------------------------------------- nodes */

void metadata_world_init(struct metadata_world *world,
                         const char *parent,
                         unsigned n_nodes,
                         unsigned n_shards)
{
    memset(world, 0, sizeof *world);
    world->n_nodes = n_nodes;
    (void)snprintf(world->dir, sizeof world->dir, "%s/gabion-meta-XXXXXX",
                   parent != NULL ? parent : "/tmp");
    if (mkdtemp(world->dir) == NULL) {
        die(world->dir, err_text(errno));
    }
    make_map(world, n_shards);
    need(rpc_client_new(true, &world->client), "client", NULL);
}

void metadata_world_start(struct metadata_world *world, uint32_t node)
{
    struct world_node *n = &world->nodes[node];
    struct metadata_config config = {
        .node = node,
        .map = world->links != NULL ? world->maps[node] : world->map,
        .wal_pages_max = 4096,
        .expiry_ms = world->expiry_ms,
        .reserve = world->reserve,
        .snapshot_entries = world->snapshot_entries,
        .trailing = world->trailing
    };
    struct metadata_bootstrap_info bootstrap = { .map = world->map,
                                                 .created_ns = 1 };
    struct rpc_bindings bindings = { .n = 0 };
    struct errmsg msg = { "" };
    char dir[96];

    (void)snprintf(dir, sizeof dir, "%s/node%u", world->dir, node);
    (void)mkdir(dir, 0755);
    need(rpc_client_new(false, &n->rpc), "client", NULL);
    config.dir = dir;
    config.rpc = n->rpc;
    need(metadata_new(&config, &n->metadata, &msg), "metadata_new", &msg);
    metadata_bind(n->metadata, &bindings);
    need(rpc_server_new(
             &(struct rpc_guard){
                 .listen = cluster_map_node(world->map, node)->address },
             bindings.items, bindings.n, 1, &n->server, &msg),
         "server", &msg);
    need(metadata_start(n->metadata, n->server), "metadata_start", NULL);
    need(metadata_open(n->metadata, &bootstrap, &msg), "metadata_open", &msg);
    need(rpc_server_start(n->server), "server", NULL);
}

void metadata_world_stop(struct metadata_world *world, uint32_t node)
{
    struct world_node *n = &world->nodes[node];

    if (n->server == NULL) {
        return;
    }
    metadata_close(n->metadata);
    rpc_server_stop(n->server, 1000);
    rpc_server_free(n->server);
    metadata_free(n->metadata);
    rpc_client_free(n->rpc);
    memset(n, 0, sizeof *n);
}

void metadata_world_close(struct metadata_world *world)
{
    char command[128];

    for (uint32_t i = 1; i <= world->n_nodes; i++) {
        metadata_world_stop(world, i);
        cluster_map_unref(world->maps[i]);
    }
    cut_links_free(world->links);
    cluster_map_unref(world->map);
    rpc_client_free(world->client);
    (void)snprintf(command, sizeof command, "rm -rf '%s'", world->dir);
    if (system(command) != 0) {
        die(command, "failed");
    }
}

/* -------------------------------------------------------------------- calls */

int metadata_world_call(struct metadata_world *world,
                        uint32_t node,
                        const struct rpc_method *method,
                        const ProtobufCMessage *request,
                        ProtobufCMessage **ret_reply)
{
    struct rpc_call call = {
        .method = method,
        .lane = RPC_CONTROL,
        .request = request,
        .deadline_ms =
            clock_mono_ms() + (world->call_ms > 0 ? world->call_ms : CALL_MS),
    };
    struct rpc_peer *peer;
    int rc = rpc_client_peer(
        world->client, cluster_map_node(world->map, node)->address, &peer);

    need(rc, "peer", NULL);
    rc = rpc_call_sync(world->client, peer, &call);
    if (rc == 0) {
        *ret_reply = rpc_call_take_reply(&call);
    }
    rpc_call_clear(&call);
    return rc;
}

static void pause_ms(long ms)
{
    struct timespec pause = { .tv_nsec = ms * 1000000 };

    (void)nanosleep(&pause, NULL);
}

int metadata_world_submit(struct metadata_world *world,
                          uint32_t shard,
                          Gabion__Op *op,
                          uint64_t *ret_ino)
{
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    int64_t end_ms = clock_mono_ms() + GIVE_UP_MS;
    uint32_t node = 0;

    request.cluster = WORLD_CLUSTER;
    request.shard = shard;
    request.op = &op;
    request.n_op = 1;
    while (clock_mono_ms() < end_ms) {
        ProtobufCMessage *message;
        const Gabion__SubmitReply *reply;
        int rc;

        node = node % world->n_nodes + 1;
        if (node == world->shunned) {
            continue;
        }
        if (metadata_world_call(world, node, &rpc_meta_submit, &request.base,
                                &message) != 0) {
            continue;
        }
        reply = (const Gabion__SubmitReply *)message;
        rc = reply->error != 0 ? -reply->error : -reply->result[0]->error;
        if (ret_ino != NULL && reply->n_result == 1) {
            *ret_ino = reply->result[0]->ino;
        }
        if (rc == -EREMCHG && reply->leader > 0) {
            node = reply->leader - 1;
        }
        protobuf_c_message_free_unpacked(message, NULL);
        if (rc != -EREMCHG) {
            return rc;
        }
        pause_ms(2);
    }
    return -ETIMEDOUT;
}

uint32_t metadata_world_leader(struct metadata_world *world, uint32_t shard)
{
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT; /* no ops */
    int64_t end_ms = clock_mono_ms() + GIVE_UP_MS;

    request.cluster = WORLD_CLUSTER;
    request.shard = shard;
    while (clock_mono_ms() < end_ms) {
        for (uint32_t i = 1; i <= world->n_nodes; i++) {
            ProtobufCMessage *message;
            int error;

            if (world->nodes[i].server == NULL ||
                metadata_world_call(world, i, &rpc_meta_submit, &request.base,
                                    &message) != 0) {
                continue;
            }
            error = ((const Gabion__SubmitReply *)message)->error;
            protobuf_c_message_free_unpacked(message, NULL);
            if (error != EREMCHG) {
                return i;
            }
        }
        pause_ms(5);
    }
    die("no leader", "");
    return 0;
}
