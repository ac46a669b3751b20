/* Fetching the map when the first seeds are down or too old. */
#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/calls/cluster_client.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/rpc/rpc_server.h"
#include "proto/services.pb-c.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

/* One after the other, each for a second, they would outlast PATIENCE_MS. */
constexpr int N_HUNG = 60;
constexpr int PATIENCE_MS = 40000;

static struct node_world world;
static int sockets[N_HUNG];
static char addresses[N_HUNG][32];
static const char *seeds[N_HUNG + 2]; /* the hung ones, then node 1 */

/* Listen on a new port, and never accept. */
static void hang(size_t index)
{
    struct sockaddr_in in = { .sin_family = AF_INET,
                              .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t size = sizeof in;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&in, size), 0);
    ck_assert_int_eq(listen(fd, 64), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&in, &size), 0);
    (void)snprintf(addresses[index], sizeof addresses[index], "127.0.0.1:%u",
                   ntohs(in.sin_port));
    sockets[index] = fd;
    seeds[index] = addresses[index];
}

static void set_up(void)
{
    node_world_init(&world, 3, 1, "");
    for (size_t i = 0; i < N_HUNG; i++) {
        hang(i);
    }
    seeds[N_HUNG] = world.addresses[1];
}

static void tear_down(void)
{
    node_world_close(&world);
    for (size_t i = 0; i < N_HUNG; i++) {
        (void)close(sockets[i]);
    }
}

static int get_map(size_t n_seeds,
                   uint64_t cluster,
                   int64_t ms,
                   struct errmsg *msg)
{
    const struct cluster_query query = { .seeds = seeds,
                                         .n_seeds = n_seeds,
                                         .cluster = cluster,
                                         .deadline_ms = clock_mono_ms() + ms };
    struct cluster_map *map = nullptr;
    int rc = cluster_client_get_map(world.rpc, &query, &map, msg);

    ck_assert(rc == 0 ? map->id == NODE_WORLD_CLUSTER : map == nullptr);
    cluster_map_unref(map);
    return rc;
}

START_TEST(a_node_is_found_between_hung_seeds_and_an_invalid_one)
{
    struct errmsg msg = { "" };

    seeds[N_HUNG + 1] = "no address";
    ck_assert_msg(get_map(N_HUNG + 2, 0, PATIENCE_MS, &msg) == 0, "%s",
                  msg.text);
}
END_TEST

START_TEST(a_rejection_is_reported_rather_than_the_timeouts)
{
    struct errmsg msg = { "" };

    ck_assert_int_eq(get_map(N_HUNG + 1, 1, PATIENCE_MS, &msg), -ESTALE);
    ck_assert_ptr_nonnull(strstr(msg.text, world.addresses[1]));
}
END_TEST

START_TEST(hung_seeds_alone_are_unreachable)
{
    struct errmsg msg = { "" };
    int rc = get_map(N_HUNG, 0, 2000, &msg);

    ck_assert(rc == -ETIMEDOUT || rc == -EHOSTUNREACH);
    ck_assert_ptr_nonnull(strstr(msg.text, "none of 60 nodes is reachable"));
}
END_TEST

/* A node of release 0.5.0, whose map is the context. Without one, an upgraded
 * node that has yet to migrate. */
static void serve_old_map(struct rpc_request *rpc, void *context)
{
    Gabion__GetMapReply reply;

    gabion__get_map_reply__init(&reply);
    reply.map = context;
    reply.error = context == nullptr ? ETIMEDOUT : 0;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

static struct rpc_server *serve_seed(size_t index,
                                     const struct rpc_binding *binding)
{
    struct rpc_server *server;

    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" }, binding,
                       1, 1, &server, nullptr),
        0);
    ck_assert_int_eq(rpc_server_start(server), 0);
    (void)snprintf(addresses[index], sizeof addresses[index], "127.0.0.1:%d",
                   rpc_server_port(server));
    return server;
}

START_TEST(an_older_node_is_reported_unless_another_has_the_map)
{
    struct cluster_map *map = node_world_get_map(&world);
    Gabion__ClusterMap *old = cluster_map_encode(map);
    const struct rpc_binding binding = { &rpc_cluster_get_map, serve_old_map,
                                         old };
    const struct rpc_binding upgrading = { &rpc_cluster_get_map, serve_old_map,
                                           nullptr };
    struct rpc_server *server;
    struct rpc_server *other;
    struct errmsg msg = { "" };

    old->feature_level = FEATURE_LEVEL_FLOOR - 1;
    server = serve_seed(0, &binding);
    ck_assert_int_eq(get_map(2, 0, PATIENCE_MS, &msg), -EPROTONOSUPPORT);
    ck_assert_ptr_nonnull(strstr(msg.text, "older than release 0.6.0"));
    other = serve_seed(1, &upgrading);
    seeds[0] = addresses[1];
    seeds[1] = addresses[0];
    ck_assert_int_eq(get_map(2, 0, 2000, &msg), -ETIMEDOUT);
    ck_assert_ptr_null(strstr(msg.text, "older than release"));
    rpc_server_stop(other, 0);
    rpc_server_free(other);
    seeds[0] = addresses[0];
    seeds[1] = world.addresses[1];
    ck_assert_msg(get_map(2, 0, PATIENCE_MS, &msg) == 0, "%s", msg.text);
    rpc_server_stop(server, 0);
    rpc_server_free(server);
    gabion__cluster_map__free_unpacked(old, nullptr);
    cluster_map_unref(map);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cluster_client");
    TCase *tcase = tcase_create("seeds");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_set_timeout(tcase, 120);
    tcase_add_test(tcase,
                   a_node_is_found_between_hung_seeds_and_an_invalid_one);
    tcase_add_test(tcase, a_rejection_is_reported_rather_than_the_timeouts);
    tcase_add_test(tcase, hung_seeds_alone_are_unreachable);
    tcase_add_test(tcase, an_older_node_is_reported_unless_another_has_the_map);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
