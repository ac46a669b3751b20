/* Unary calls on express connections, with TLS. test_rpc_stream.c has the
 * streams. */
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/fd_io.h"
#include "common/rpc/express/express_accept.h"
#include "common/rpc/express/express_server.h"
#include "common/rpc/path/path_damage.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_caller.h"
#include "common/rpc/rpc_channel.h"
#include "common/rpc/rpc_message.h"
#include "common/rpc/rpc_server_internal.h"
#include "tests/lib/cut_links.h"
#include "tests/lib/express_hook.h"
#include "tests/lib/identity_files.h"
#include "tests/lib/loopback.h"
#include "tests/lib/rpc_world.h"
#include "tests/run_suite.h"

/* Longer than any pause of a pool. */
constexpr int PATIENCE_MS = 100000;

static char host[INET_ADDRSTRLEN];
static char listen_address[32];

/* Of the latest call. */
static atomic_bool was_express;
static _Atomic uint64_t calling_node;

static _Atomic uint64_t refused_node;

/* While this is set, the threads of express connections hang. */
static atomic_bool is_express_blocked;

/* rpc_guard.admit */
static int admit(void *,
                 const struct rpc_caller *caller,
                 const struct rpc_method *method,
                 struct errmsg *why)
{
    struct certificate certificate;

    while (is_express_blocked && express_hook_is_serving()) {
        (void)poll(nullptr, 0, 10);
    }
    if (method->request_type != nullptr) {
        was_express = express_hook_is_serving();
        calling_node = caller->role.id;
    }
    errmsg_set(why, "revoked");
    return caller->role.id != refused_node &&
                   rpc_caller_certificate(caller, &certificate) == 0 &&
                   certificate_is_serial(certificate.serial)
               ? 0
               : -EACCES;
}

static void become(const char *role)
{
    struct identity *identity = identity_make("ours", role);

    ck_assert_int_eq(rpc_client_set_identity(client, identity), 0);
    identity_unref(identity);
}

static void choose_peer(int port)
{
    char address[32];

    (void)snprintf(address, sizeof address, "%s:%d", host, port);
    ck_assert_int_eq(rpc_client_node(client, 1, address, &peer), 0);
    rpc_sync_until_served(PATIENCE_MS);
}

static void set_up(void)
{
    const struct in_addr own = loopback_address();

    identity_files_make();
    rpc_setup();
    world_stop(&world);
    express_hook_is_on = true;
    express_hook_n_accepted = 0;
    express_budget_enable(true);
    express_accept_locally(false);
    refused_node = 0;
    world.guard =
        (struct rpc_guard){ .identity = identity_make("ours", "node/1"),
                            .admit = admit };
    (void)inet_ntop(AF_INET, &own, host, sizeof host);
    (void)snprintf(listen_address, sizeof listen_address, "%s:0", host);
    ck_assert_int_eq(world_start(&world, listen_address, nullptr), 0);
    (void)snprintf(listen_address, sizeof listen_address, "%s:%d", host,
                   rpc_server_port(world.server));
    become("node/2");
    choose_peer(rpc_server_port(world.server));
}

static void tear_down(void)
{
    rpc_teardown();
    identity_unref(world.guard.identity);
    identity_files_remove();
}

/* Make calls until one comes from `node` on an express connection. */
static void warm_up_as(uint64_t node)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;

    do {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), 0);
    } while (!was_express || calling_node != node);
}

static void start_held(struct rpc_call *call)
{
    warm_up_as(2);
    rpc_start_sync(queue, peer, call, ORDER_HOLD,
                   clock_mono_ms() + PATIENCE_MS);
    world_await_held(&world, 1);
    ck_assert(was_express);
}

static int finish(struct rpc_call *call)
{
    int rc;

    while (!call->is_finished) {
        (void)rpc_queue_wait(queue, INT64_MAX);
    }
    rc = call->rc;
    rpc_call_clear(call);
    return rc;
}

START_TEST(only_a_busy_caller_gets_a_connection)
{
    struct buf *buf = buf_new(RPC_MESSAGE_SIZE_MAX - 4096);

    for (int i = 0; i < 10; i++) {
        ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), 0);
    }
    ck_assert_uint_eq(express_hook_n_accepted, 0);
    warm_up_as(2);
    rpc_fill(buf->data, buf->size);
    ck_assert_int_eq(rpc_put(peer, RPC_CONTROL, buf, buf->size), 0);
    ck_assert_int_eq(rpc_get(peer, RPC_CONTROL, buf->size), 0);
    ck_assert_int_eq(rpc_get(peer, RPC_CONTROL, RPC_MESSAGE_SIZE_MAX),
                     -EMSGSIZE);
    ck_assert_int_eq(rpc_sync(ORDER_REFUSE + EAGAIN, SOON_MS), -EAGAIN);
    ck_assert_int_eq(rpc_sync(ORDER_DEFER, SOON_MS), 0);
    ck_assert(was_express);
    rpc_unref_last(buf);
}
END_TEST

static int find_listener(void)
{
    int listens = 0;
    int fd = -1;

    while (!listens) {
        ck_assert_int_lt(++fd, 1024);
        (void)getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens,
                         &(socklen_t){ sizeof listens });
    }
    return fd;
}

/* A connection has its listener's congestion control from the handshake on. */
START_TEST(a_listener_on_loopback_is_not_paced)
{
    char name[16] = "";

    warm_up_as(2);
    ck_assert_int_eq(getsockopt(find_listener(), IPPROTO_TCP, TCP_CONGESTION,
                                name, &(socklen_t){ sizeof name - 1 }),
                     0);
    ck_assert_str_eq(name, "reno");
}
END_TEST

START_TEST(many_threads_lose_no_call)
{
    struct loader loaders[8];

    warm_up_as(2);
    for (size_t i = 0; i < N(loaders); i++) {
        loaders[i] = (struct loader){ .n_calls = 150 };
        ck_assert_int_eq(
            pthread_create(&loaders[i].thread, nullptr, rpc_load, &loaders[i]),
            0);
    }
    for (size_t i = 0; i < N(loaders); i++) {
        (void)pthread_join(loaders[i].thread, nullptr);
        ck_assert_int_eq(loaders[i].bad_rc, 0);
    }
}
END_TEST

START_TEST(a_thread_waits_for_both_kinds_of_call)
{
    struct rpc_call held = { 0 };

    start_held(&held);
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), 0);
    ck_assert(!was_express);
    ck_assert_int_eq(rpc_queue_wait(queue, clock_mono_ms() + 5), -ETIMEDOUT);
    world_release(&world);
    ck_assert_int_eq(finish(&held), 0);
}
END_TEST

START_TEST(a_late_reply_reaches_no_other_call)
{
    struct rpc_call held = { 0 };

    if (_i == 0) {
        start_held(&held);
        rpc_call_cancel(&held);
        ck_assert_int_eq(finish(&held), -ECANCELED);
    } else {
        warm_up_as(2);
        ck_assert_int_eq(rpc_sync(ORDER_HOLD, 100), -ETIMEDOUT);
    }
    world_release(&world);
    ck_assert(rpc_peer_is_up(peer));
    ck_assert_int_eq(rpc_get(peer, RPC_CONTROL, 5000), 0);
}
END_TEST

START_TEST(each_call_is_authorized)
{
    warm_up_as(2);
    refused_node = 2;
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), -EACCES);
    ck_assert(was_express);
}
END_TEST

START_TEST(a_new_certificate_replaces_the_connections)
{
    warm_up_as(2);
    become("node/3");
    warm_up_as(3);
}
END_TEST

START_TEST(a_connection_that_ended_while_idle_fails_no_call)
{
    warm_up_as(2);
    ck_assert_int_eq(shutdown(express_hook_last_fd, SHUT_RDWR), 0);
    ck_assert_int_eq(rpc_queue_wait(queue, clock_mono_ms() + 100), -ETIMEDOUT);
    warm_up_as(2);
}
END_TEST

START_TEST(a_server_without_express_connections_is_served)
{
    warm_up_as(2);
    world_stop(&world);
    express_hook_is_on = false;
    ck_assert_int_eq(world_start(&world, listen_address, nullptr), 0);
    rpc_sync_until_served(PATIENCE_MS);
    for (int i = 0; i < 300; i++) {
        ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), 0);
        ck_assert(!was_express);
    }
}
END_TEST

/* The join port has such callers. */
START_TEST(a_caller_without_a_certificate_gets_no_ticket)
{
    struct express_ticket ticket;

    warm_up_as(2);
    ck_assert_int_eq(express_server_issue(rpc_server_express(world.server),
                                          &(struct rpc_caller_record){ 0 },
                                          &ticket),
                     -ENOSYS);
}
END_TEST

static void *stop_server(void *context)
{
    rpc_server_stop(world.server, world.stop_grace_ms);
    return context;
}

START_TEST(a_call_has_the_grace_of_a_stopping_server)
{
    struct rpc_call held = { 0 };
    pthread_t thread;

    start_held(&held);
    world.stop_grace_ms = _i == 0 ? 0 : PATIENCE_MS;
    ck_assert_int_eq(pthread_create(&thread, nullptr, stop_server, nullptr), 0);
    while (rpc_sync(ORDER_ANSWER, SOON_MS) == 0) {
    }
    if (_i == 1) {
        world_release(&world);
    }
    ck_assert_int_eq(finish(&held), _i == 0 ? -EHOSTUNREACH : 0);
    world_release(&world);
    (void)pthread_join(thread, nullptr);
}
END_TEST

static struct cut_links *use_proxy(void)
{
    const int ports[3] = { 0, rpc_server_port(world.server) };
    struct cut_links *proxy = cut_links_new(2, ports);

    choose_peer(cut_links_port(proxy, 2, 1));
    return proxy;
}

START_TEST(a_local_caller_needs_tcp_only_for_a_proxy)
{
    struct cut_links *proxy;

    express_accept_locally(true);
    warm_up_as(2);
    ck_assert_int_eq(rpc_get(peer, RPC_CONTROL, RPC_MESSAGE_SIZE_MAX - 4096),
                     0);
    refused_node = 2;
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), -EACCES);
    ck_assert(was_express);
    ck_assert_uint_eq(express_hook_n_accepted, 0);
    refused_node = 0;
    proxy = use_proxy();
    warm_up_as(2);
    ck_assert_uint_gt(express_hook_n_accepted, 0);
    cut_links_free(proxy);
}
END_TEST

START_TEST(a_server_that_hangs_is_detected)
{
    struct cut_links *proxy = use_proxy();
    struct rpc_call held = { 0 };

    start_held(&held);
    cut_links_set(proxy, 1, true);
    ck_assert_int_eq(finish(&held), -EHOSTUNREACH);
    cut_links_free(proxy);
}
END_TEST

/* Make a call that must succeed, and return whether it was sent again. */
static bool is_repeated(void)
{
    struct rpc_call call = { 0 };

    rpc_start_sync(queue, peer, &call, ORDER_ANSWER,
                   clock_mono_ms() + PATIENCE_MS);
    ck_assert_int_eq(finish(&call), 0);
    return call.was_repeated;
}

START_TEST(a_call_outlasts_each_fault_of_its_connection)
{
    struct cut_links *proxy = use_proxy();

    warm_up_as(2);
    cut_links_strike(proxy, (enum cut_links_fault)(_i / 2), _i % 2 == 1);
    ck_assert(is_repeated());
    ck_assert(!was_express && rpc_peer_is_up(peer));
    cut_links_free(proxy);
}
END_TEST

START_TEST(a_call_outlasts_a_thread_that_hangs)
{
    warm_up_as(2);
    is_express_blocked = true;
    ck_assert(is_repeated());
    is_express_blocked = false;
}
END_TEST

/* Also if its caller does not wait meanwhile. */
START_TEST(a_slow_call_is_not_repeated)
{
    struct rpc_call held = { 0 };

    start_held(&held);
    if (_i == 0) {
        ck_assert_int_eq(
            rpc_queue_wait(queue, clock_mono_ms() + 2L * EXPRESS_STALL_MS),
            -ETIMEDOUT);
    } else {
        (void)poll(nullptr, 0, 2 * EXPRESS_STALL_MS);
        ck_assert_int_eq(rpc_queue_wait(queue, 0), -ETIMEDOUT);
    }
    world_release(&world);
    ck_assert_int_eq(finish(&held), 0);
    ck_assert(!held.was_repeated);
}
END_TEST

START_TEST(damage_is_reported_for_its_peer)
{
    struct cut_links *proxy = use_proxy();
    struct path_report report;

    warm_up_as(2);
    ck_assert_uint_eq(path_damage_list(client, &report, 1), 0);
    cut_links_strike(proxy, CUT_LINKS_FLIP_BODY, _i == 1);
    ck_assert(is_repeated());
    ck_assert_uint_eq(path_damage_list(client, &report, 1), 1);
    ck_assert(report.node == 1 && report.fault == PATH_DAMAGE);
    cut_links_free(proxy);
}
END_TEST

static int issue_for(uint64_t node)
{
    const struct rpc_caller_record caller = { .is_authenticated = true,
                                              .role = { ROLE_NODE, node, "" } };
    struct express_ticket ticket;

    return express_server_issue(rpc_server_express(world.server), &caller,
                                &ticket);
}

START_TEST(no_caller_takes_all_connections)
{
    warm_up_as(2);
    while (issue_for(7) == 0) {
    }
    ck_assert_int_eq(issue_for(8), 0);
    express_budget_enable(false);
    ck_assert_int_eq(issue_for(9), -ENOSYS);
}
END_TEST

START_TEST(connections_yield_their_descriptors)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;
    struct rlimit usual;
    struct rlimit tight;

    warm_up_as(2);
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &usual), 0);
    tight = (struct rlimit){ (rlim_t)fd_lowest_free() + 1, usual.rlim_max };
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &tight), 0);
    while (was_express) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), 0);
    }
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &usual), 0);
}
END_TEST

/* Keep the pool busy at time 0, and lend a wire that never has input. */
static struct express_wire *lend_wire(struct express_pool *pool)
{
    for (int i = 0; i < 100; i++) {
        ck_assert_ptr_null(express_pool_take(pool, 0));
    }
    pool->n_lent++;
    return express_wire_new(eventfd(0, EFD_CLOEXEC),
                            &(struct express_ticket){ 0 }, true);
}

START_TEST(heartbeats_alone_keep_no_connection_open)
{
    const bool is_busy = _i == 1;
    struct express_pool pool = { 0 };
    struct express_wire *wire = lend_wire(&pool);
    int64_t ms = 0;

    while (wire != nullptr && ms < 30000) {
        express_pool_put(&pool, wire, EXPRESS_SOUND, ms);
        ms += is_busy ? 10 : 1000;
        wire = express_pool_take(&pool, ms);
    }
    ck_assert_int_ge(ms, 10000);
    ck_assert((wire != nullptr) == is_busy);
    express_wire_free(wire);
}
END_TEST

START_TEST(the_pause_after_failures_grows_until_they_cease)
{
    static const int64_t pauses_s[] = { 5, 10, 20, 40, 80, 160, 320, 320, 5 };
    struct express_pool pool = { .target = "a test" };
    int64_t ms = 0;

    for (size_t i = 0; i < N(pauses_s); i++) {
        ms += i + 1 < N(pauses_s) ? 1000 : 100000;
        for (int j = 0; j < 2; j++) {
            pool.n_lent++;
            express_pool_put(&pool, nullptr, EXPRESS_STALLED, ms);
        }
        ms += pauses_s[i] * 1000;
        ck_assert_int_eq(pool.pause_end_ms, ms);
    }
}
END_TEST

static void never_start(struct rpc_exchange *exchange)
{
    ck_assert_ptr_null(exchange);
}

START_TEST(an_express_reply_does_not_vouch_for_the_grpc_connection)
{
    const struct rpc_route route = { .args = _i == 0 ? &rpc_args_control
                                                     : &rpc_args_data };
    struct rpc_channel *channel = rpc_channel_new(&route, false);
    struct rpc_exchange waiting = { .deadline_ms = INT64_MAX,
                                    .start = never_start };
    struct rpc_exchange quick = { .deadline_ms = INT64_MAX,
                                  .wire = lend_wire(&channel->express) };
    int64_t probe_ms = rpc_channel_add(channel, &waiting, 0);

    (void)rpc_channel_add(channel, &quick, clock_mono_ms());
    rpc_channel_remove(&quick, GRPC_STATUS_OK);
    ck_assert_int_eq(channel->probe_ms, probe_ms);
    rpc_channel_remove(&waiting, GRPC_STATUS_OK);
    rpc_channel_free(channel);
}
END_TEST

START_TEST(a_cancelled_grpc_call_is_still_followed_by_a_probe)
{
    const struct rpc_route route = { .args = &rpc_args_control };
    struct rpc_channel *channel = rpc_channel_new(&route, false);
    struct rpc_exchange poll = { .deadline_ms = INT64_MAX,
                                 .held_ms = 100,
                                 .start = never_start };
    struct rpc_exchange quick = { .deadline_ms = INT64_MAX,
                                  .wire = lend_wire(&channel->express) };
    int64_t now_ms = clock_mono_ms();
    int64_t probe_ms;

    channel->replied_ms = now_ms;
    probe_ms = rpc_channel_add(channel, &poll, now_ms);
    ck_assert_int_lt(probe_ms, now_ms + 1000);
    rpc_channel_remove(&poll, GRPC_STATUS_CANCELLED);
    (void)rpc_channel_add(channel, &quick, now_ms);
    rpc_channel_remove(&quick, GRPC_STATUS_OK);
    ck_assert_int_eq(channel->probe_ms, probe_ms);
    rpc_channel_free(channel);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("express");
    TCase *tc = tcase_create("calls");

    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_set_timeout(tc, 200);
    tcase_add_test(tc, only_a_busy_caller_gets_a_connection);
    tcase_add_test(tc, a_listener_on_loopback_is_not_paced);
    tcase_add_test(tc, many_threads_lose_no_call);
    tcase_add_test(tc, a_thread_waits_for_both_kinds_of_call);
    tcase_add_loop_test(tc, a_late_reply_reaches_no_other_call, 0, 2);
    tcase_add_test(tc, each_call_is_authorized);
    tcase_add_test(tc, a_new_certificate_replaces_the_connections);
    tcase_add_test(tc, a_connection_that_ended_while_idle_fails_no_call);
    tcase_add_test(tc, a_server_without_express_connections_is_served);
    tcase_add_loop_test(tc, a_call_has_the_grace_of_a_stopping_server, 0, 2);
    tcase_add_test(tc, a_local_caller_needs_tcp_only_for_a_proxy);
    tcase_add_test(tc, a_server_that_hangs_is_detected);
    tcase_add_loop_test(tc, a_call_outlasts_each_fault_of_its_connection,
                        2 * CUT_LINKS_STALL, 2 * CUT_LINKS_N_FAULTS);
    tcase_add_test(tc, a_call_outlasts_a_thread_that_hangs);
    tcase_add_loop_test(tc, a_slow_call_is_not_repeated, 0, 2);
    tcase_add_loop_test(tc, damage_is_reported_for_its_peer, 0, 2);
    tcase_add_test(tc, no_caller_takes_all_connections);
    tcase_add_test(tc, connections_yield_their_descriptors);
    tcase_add_test(tc, a_caller_without_a_certificate_gets_no_ticket);
    suite_add_tcase(suite, tc);
    tc = tcase_create("channel");
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, heartbeats_alone_keep_no_connection_open, 0, 2);
    tcase_add_loop_test(
        tc, an_express_reply_does_not_vouch_for_the_grpc_connection, 0, 2);
    tcase_add_test(tc, a_cancelled_grpc_call_is_still_followed_by_a_probe);
    tcase_add_test(tc, the_pause_after_failures_grows_until_they_cease);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
