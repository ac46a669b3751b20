/* Examinations and forwarding, without TLS. The fixture's client has a wrong
 * address for the target, so only the relay reaches it. Lost packets need
 * nftables: see tests/mount/failures/links.sh. */
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/rpc/path/path_watch.h"
#include "common/rpc/path/relay.h"
#include "common/rpc/path/wire_probe.h"
#include "common/rpc/rpc_peer.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "tests/lib/rpc_world.h"
#include "tests/run_suite.h"

constexpr int PATIENCE_MS = 30000;

enum {
    RELAY = 1,
    TARGET = 2
};

struct test_node {
    struct rpc_client *rpc;
    struct relay *relay;
    struct rpc_server *server;
    char address[32];
};

static struct test_node relay, target;
static struct rpc_request *_Atomic held;
static int closed_fd; /* bound, but not listening */
static unsigned closed_port;

static void handle_sync(struct rpc_request *request, void *)
{
    const Gabion__SyncBlocksRequest *message =
        (const void *)rpc_request_message(request);
    Gabion__SyncBlocksReply reply;

    gabion__sync_blocks_reply__init(&reply);
    reply.instance = 42; /* as rpc_sync() expects */
    if (message->cluster == ORDER_HOLD) {
        held = request;
    } else if (message->cluster == ORDER_REFUSE) {
        rpc_reject(request, -EAGAIN, "busy");
    } else {
        rpc_reply(request, &reply.base, nullptr, 0, 0);
    }
}

static void start_node(struct test_node *node)
{
    struct rpc_bindings bindings = {
        { { &rpc_block_sync_blocks, handle_sync, nullptr } }, 1
    };
    struct errmsg msg;

    ck_assert_int_eq(rpc_client_new(false, &node->rpc), 0);
    ck_assert_int_eq(relay_new(node->rpc, &node->relay), 0);
    relay_bind(node->relay, &bindings);
    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" },
                       bindings.items, bindings.n, 1, &node->server, &msg),
        0);
    ck_assert_int_eq(rpc_server_start(node->server), 0);
    (void)snprintf(node->address, sizeof node->address, "127.0.0.1:%d",
                   rpc_server_port(node->server));
}

static void stop_node(struct test_node *node)
{
    if (node->server != nullptr) {
        relay_stop(node->relay);
        rpc_server_stop(node->server, SOON_MS);
        rpc_server_free(node->server);
        relay_free(node->relay);
        rpc_client_free(node->rpc);
        node->server = nullptr;
    }
}

/* Give the relay the target's address. */
static void introduce(const char *address)
{
    struct rpc_peer *other;

    ck_assert_int_eq(rpc_client_node(relay.rpc, TARGET, address, &other), 0);
    ck_assert_int_eq(
        path_watch_set_nodes(relay.rpc, &(struct path_nodes){ .version = 1,
                                                              .peers = &other,
                                                              .n_peers = 1 }),
        0);
}

static void setup(void)
{
    struct sockaddr_in address = { .sin_family = AF_INET,
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t size = sizeof address;
    struct rpc_peer *peers[2];
    char closed[32];

    rpc_setup();
    start_node(&relay);
    start_node(&target);
    closed_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(closed_fd, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(getsockname(closed_fd, (struct sockaddr *)&address, &size),
                     0);
    closed_port = ntohs(address.sin_port);
    (void)snprintf(closed, sizeof closed, "127.0.0.1:%u", closed_port);
    ck_assert_int_eq(rpc_client_node(client, RELAY, relay.address, &peers[0]),
                     0);
    ck_assert_int_eq(rpc_client_node(client, TARGET, closed, &peers[1]), 0);
    ck_assert_int_eq(
        path_watch_set_nodes(
            client,
            &(struct path_nodes){ .version = 1, .peers = peers, .n_peers = 2 }),
        0);
    peer = peers[1];
    held = nullptr;
}

static void teardown(void)
{
    stop_node(&relay);
    stop_node(&target);
    rpc_teardown();
    (void)close(closed_fd);
}

static void wait_briefly(int64_t begin_ms)
{
    ck_assert_int_lt(clock_mono_ms(), begin_ms + PATIENCE_MS);
    (void)rpc_queue_wait(queue, clock_mono_ms() + 10);
}

static struct path_report await_cut(bool is_certain)
{
    int64_t begin_ms = clock_mono_ms();
    struct path_report report;

    while (path_watch_list(client, &report, 1) == 0 ||
           report.is_certain != is_certain) {
        wait_briefly(begin_ms);
    }
    ck_assert_uint_eq(report.node, TARGET);
    ck_assert_int_eq(report.fault, PATH_CUT);
    return report;
}

START_TEST(calls_go_through_a_node_that_reaches_the_target)
{
    introduce(target.address);
    rpc_sync_until_served(PATIENCE_MS);
    ck_assert_uint_eq(await_cut(true).relay, RELAY);
    ck_assert_int_eq(rpc_sync(ORDER_REFUSE, SOON_MS), -EAGAIN);
    ck_assert_int_eq(rpc_get(peer, RPC_DATA, 1), -ENOSYS);
    ck_assert(!rpc_peer_is_up(peer));
    ck_assert(path_watch_is_reached_by_others(client, TARGET));

    stop_node(&target);
    ck_assert_uint_eq(await_cut(false).relay, 0);
    ck_assert(!path_watch_is_reached_by_others(client, TARGET));
}
END_TEST

START_TEST(a_target_of_an_earlier_release_is_alive_but_gets_no_calls)
{
    introduce(world.address);
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), -EHOSTUNREACH);
    ck_assert_uint_eq(await_cut(true).relay, 0);
    ck_assert(path_watch_is_reached_by_others(client, TARGET));
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), -EHOSTUNREACH);
}
END_TEST

START_TEST(a_relay_forwards_only_to_nodes_of_its_map)
{
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), -EHOSTUNREACH);
    ck_assert(!path_watch_await_relay(client, TARGET, INT64_MAX));
    ck_assert_uint_eq(await_cut(false).relay, 0);
    ck_assert(!path_watch_is_reached_by_others(client, TARGET));
}
END_TEST

START_TEST(a_relay_that_stops_fails_its_calls)
{
    int64_t begin_ms = clock_mono_ms();
    struct rpc_call call = { 0 };

    introduce(target.address);
    rpc_sync_until_served(PATIENCE_MS);
    rpc_start_sync(queue, peer, &call, ORDER_HOLD, INT64_MAX);
    while (held == nullptr) {
        wait_briefly(begin_ms);
    }
    stop_node(&relay);
    rpc_await(&call);
    ck_assert_int_eq(call.rc, -EHOSTUNREACH);
    rpc_call_clear(&call);
    rpc_reject(held, -EAGAIN, "late");
}
END_TEST

/* The peers are not watched, so their symptoms remain. */
START_TEST(a_failed_call_also_makes_its_relay_suspect)
{
    struct rpc_peer *via;

    ck_assert_int_eq(rpc_client_node(client, 8, rpc_peer_address(peer), &via),
                     0);
    ck_assert_int_eq(rpc_client_node(client, 9, target.address, &peer), 0);
    rpc_peer_route(peer, true, via);
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, PATIENCE_MS), -EHOSTUNREACH);
    ck_assert_uint_ne(rpc_peer_symptoms(via) & RPC_SYMPTOM_FAILED, 0);
}
END_TEST

/* The first address refuses, unless the test listens there. */
static struct wire_probe run_probe(unsigned second_port, unsigned n_samples)
{
    struct wire_probe probe = { .samples_min = n_samples, .losses_max = 4 };

    (void)snprintf(probe.target, sizeof probe.target,
                   "ipv6:[::ffff:127.0.0.1]:%u,[::ffff:127.0.0.1]:%u",
                   closed_port, second_port);
    wire_probe_start(&probe, clock_mono_ms());
    while (probe.state != WIRE_DONE) {
        (void)wire_probe_step(&probe);
        (void)poll(nullptr, 0, 1);
    }
    return probe;
}

START_TEST(a_probe_tries_each_address_and_the_server_tolerates_it)
{
    struct wire_probe probe =
        run_probe((unsigned)rpc_server_port(world.server), WIRE_SAMPLES_MAX);

    ck_assert_int_eq(probe.fault, PATH_SOUND);
    ck_assert_uint_eq(probe.n_samples, WIRE_SAMPLES_MAX);
    ck_assert_int_eq(run_probe(closed_port, 1).fault, PATH_CUT);
}
END_TEST

START_TEST(a_server_that_gets_no_processor_has_a_sound_path)
{
    struct wire_probe probe;

    ck_assert_int_eq(listen(closed_fd, 1), 0);
    probe = run_probe(closed_port, 40);
    ck_assert_int_eq(probe.fault, PATH_SOUND);
    ck_assert_uint_ge(probe.n_samples, 40);
}
END_TEST

START_TEST(a_slow_node_is_avoided_until_it_recovers)
{
    struct own_pace *own = path_watch_own_pace(relay.rpc);
    int64_t begin_ms = clock_mono_ms();
    bool is_sound;
    struct rpc_peer *slow = path_watch_find(client, RELAY, &is_sound);

    ck_assert_ptr_nonnull(own);
    own->is_slow = true;
    while (!path_watch_is_slow(client, RELAY, true)) {
        wait_briefly(begin_ms);
    }
    ck_assert(own->is_suspected && !rpc_peer_is_up(slow));
    own->is_slow = false;
    while (!rpc_peer_is_up(slow)) {
        wait_briefly(begin_ms);
    }
}
END_TEST

/* path_directory.find: all nodes have the address `context`. */
static const char *find_any(void *context, uint32_t)
{
    return context;
}

START_TEST(a_node_of_the_directory_is_watched_and_relayed_on_demand)
{
    static char closed[32];
    bool is_sound;
    struct rpc_peer *via = path_watch_find(client, RELAY, &is_sound);
    const struct path_nodes own = { .version = 2,
                                    .peers = &via,
                                    .n_peers = 1,
                                    .others = { find_any, nullptr, closed } };
    const struct path_nodes relays = {
        .version = 1, .others = { find_any, nullptr, target.address }
    };

    (void)snprintf(closed, sizeof closed, "%s", rpc_peer_address(peer));
    ck_assert_int_eq(path_watch_set_nodes(client, &own), 0);
    ck_assert_int_eq(path_watch_set_nodes(relay.rpc, &relays), 0);
    ck_assert_int_eq(rpc_client_node(client, 77, closed, &peer), 0);
    rpc_sync_until_served(PATIENCE_MS);
    ck_assert(path_watch_is_reached_by_others(client, 77));
}
END_TEST

START_TEST(an_idle_connection_closes_and_the_next_call_reopens_it)
{
    const struct path_nodes nodes = { .version = 2, .idle_ms = 100 };
    int64_t begin_ms = clock_mono_ms();

    ck_assert_int_eq(rpc_client_node(client, 77, target.address, &peer), 0);
    rpc_sync_until_served(PATIENCE_MS);
    ck_assert(rpc_link_is_connected(&peer->links[RPC_CONTROL]));
    ck_assert_int_eq(path_watch_set_nodes(client, &nodes), 0);
    while (rpc_link_is_connected(&peer->links[RPC_CONTROL])) {
        wait_briefly(begin_ms);
    }
    rpc_sync_until_served(PATIENCE_MS);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rpc_path");
    TCase *tc = tcase_create("rpc_path");

    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_set_timeout(tc, 90);
    tcase_add_test(tc, calls_go_through_a_node_that_reaches_the_target);
    tcase_add_test(tc,
                   a_target_of_an_earlier_release_is_alive_but_gets_no_calls);
    tcase_add_test(tc, a_relay_forwards_only_to_nodes_of_its_map);
    tcase_add_test(tc, a_relay_that_stops_fails_its_calls);
    tcase_add_test(tc, a_failed_call_also_makes_its_relay_suspect);
    tcase_add_test(tc, a_probe_tries_each_address_and_the_server_tolerates_it);
    tcase_add_test(tc, a_server_that_gets_no_processor_has_a_sound_path);
    tcase_add_test(tc, a_slow_node_is_avoided_until_it_recovers);
    tcase_add_test(tc,
                   a_node_of_the_directory_is_watched_and_relayed_on_demand);
    tcase_add_test(tc, an_idle_connection_closes_and_the_next_call_reopens_it);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
