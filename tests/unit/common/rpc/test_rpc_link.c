/* Deadlines, probes, reconnection and name look-ups.
 *
 * All tests run as if the wall clock had just been set far back: no timed wait
 * of gRPC ends, so none of its timers fires. The resolver is simulated. */
#include <dlfcn.h>
#include <errno.h>
#include <linux/futex.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_peer.h"
#include "common/rpc/rpc_request.h"
#include "common/thread/lock_guard.h"
#include "tests/lib/cut_links.h"
#include "tests/lib/loopback.h"
#include "tests/lib/rpc_world.h"
#include "tests/run_suite.h"

constexpr int PATIENCE_MS = 30000;
constexpr int DAY_MS = 86400000;

/* Longer than it takes to declare a server unresponsive. */
constexpr int VERDICT_MS = 6000;

enum resolver_state {
    RESOLVER_WORKS,
    RESOLVER_FAILS,
    RESOLVER_OUTDATED, /* returns an address on which nothing listens */
    RESOLVER_HANGS,
};

static _Atomic bool is_clock_behind;
static _Atomic enum resolver_state resolver;
static char host[INET_ADDRSTRLEN];
static char listen_address[32];
static struct cut_links *proxy;

long late_syscall(long number,
                  long a,
                  long op,
                  long c,
                  const struct timespec *until,
                  long e,
                  long f) __asm__("syscall");
int fake_lookup(const char *name,
                const char *service,
                const struct addrinfo *hints,
                struct addrinfo **ret_infos) __asm__("__wrap_getaddrinfo");
int real_lookup(const char *name,
                const char *service,
                const struct addrinfo *hints,
                struct addrinfo **ret_infos) __asm__("__real_getaddrinfo");

/* Replaces syscall(2), with which Abseil waits for a time of the wall clock. */
/* NOLINTNEXTLINE(readability-function-size): a system call has six arguments */
long late_syscall(long number,
                  long a,
                  long op,
                  long c,
                  const struct timespec *until,
                  long e,
                  long f)
{
    const struct timespec slice = { .tv_nsec = 50000000 };
    void *symbol = dlsym(RTLD_NEXT, "syscall");
    long (*next)(long, ...);

    memcpy(&next, &symbol, sizeof next);
    while (number == SYS_futex && (op & FUTEX_CLOCK_REALTIME) != 0 &&
           until != nullptr && until->tv_sec > 0 && is_clock_behind) {
        long rc =
            next(number, a, FUTEX_WAIT | (op & FUTEX_PRIVATE_FLAG), c, &slice);

        if (rc == 0 || errno != ETIMEDOUT) {
            return rc;
        }
    }
    return next(number, a, op, c, until, e, f);
}

/* Plain text allows only the name "localhost". In capitals it always works. */
int fake_lookup(const char *name,
                const char *service,
                const struct addrinfo *hints,
                struct addrinfo **ret_infos)
{
    enum resolver_state state = RESOLVER_WORKS;

    while (strcmp(name, "localhost") == 0 &&
           (state = resolver) == RESOLVER_HANGS) {
        (void)poll(nullptr, 0, 10);
    }
    if (state == RESOLVER_FAILS) {
        return EAI_AGAIN;
    }
    return real_lookup(state == RESOLVER_OUTDATED ? "127.63.0.1" : host,
                       service, hints, ret_infos);
}

static void choose_peer(const char *name, int port)
{
    char address[64];

    (void)snprintf(address, sizeof address, "%s:%d", name, port);
    ck_assert_int_eq(rpc_client_node(client, 1, address, &peer), 0);
}

/* `peer` reaches the server through the proxy. */
static void set_up(void)
{
    const struct in_addr own = loopback_address();
    int ports[3] = { 0 };

    is_clock_behind = true;
    rpc_setup();
    world_stop(&world);
    (void)inet_ntop(AF_INET, &own, host, sizeof host);
    (void)snprintf(listen_address, sizeof listen_address, "%s:0", host);
    ck_assert_int_eq(world_start(&world, listen_address, nullptr), 0);
    ports[1] = rpc_server_port(world.server);
    (void)snprintf(listen_address, sizeof listen_address, "%s:%d", host,
                   ports[1]);
    proxy = cut_links_new(2, ports);
    choose_peer(host, cut_links_port(proxy, 2, 1));
}

static void tear_down(void)
{
    is_clock_behind = false;
    cut_links_free(proxy);
    rpc_teardown();
    resolver = RESOLVER_WORKS;
}

START_TEST(grpc_sends_no_keepalive_pings)
{
    const grpc_channel_args *all[] = { &rpc_args_control, &rpc_args_data,
                                       &rpc_args_server };
    int time_ms = 0;

    for (size_t i = 0; i < all[_i]->num_args; i++) {
        if (strcmp(all[_i]->args[i].key, GRPC_ARG_KEEPALIVE_TIME_MS) == 0) {
            time_ms = all[_i]->args[i].value.integer;
        }
    }
    ck_assert_int_gt(time_ms, DAY_MS);
}
END_TEST

START_TEST(calls_and_waits_time_out)
{
    rpc_sync_until_served(PATIENCE_MS);
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, -1), -ETIMEDOUT);
    ck_assert_int_eq(rpc_sync(ORDER_HOLD, 300), -ETIMEDOUT);
    ck_assert_int_eq(rpc_queue_wait(queue, clock_mono_ms() + 100), -ETIMEDOUT);
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), 0);
}
END_TEST

/* Otherwise a short stall of the server would make a call time out early. */
START_TEST(the_server_gets_a_later_deadline_than_the_caller)
{
    struct rpc_call call = { 0 };

    rpc_sync_until_served(PATIENCE_MS);
    rpc_start_sync(queue, peer, &call, ORDER_HOLD,
                   clock_mono_ms() + PATIENCE_MS);
    world_await_held(&world, 1);
    ck_assert_int_gt(rpc_request_deadline_ms(world.held[0]),
                     call.deadline_ms + 500);
    world_release(&world);
    rpc_await(&call);
    rpc_call_clear(&call);
}
END_TEST

START_TEST(a_restarted_server_is_reconnected)
{
    rpc_sync_until_served(PATIENCE_MS);
    world_stop(&world);
    for (int i = 0; i < 5; i++) {
        ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), -EHOSTUNREACH);
    }
    ck_assert_int_eq(world_start(&world, listen_address, nullptr), 0);
    rpc_sync_until_served(PATIENCE_MS);
}
END_TEST

static void *stop_server(void *context)
{
    world_stop(context);
    return nullptr;
}

START_TEST(a_stopping_server_notices_its_last_reply)
{
    struct rpc_call call = { 0 };
    pthread_t thread;

    rpc_sync_until_served(PATIENCE_MS);
    rpc_start_sync(queue, peer, &call, ORDER_HOLD, clock_mono_ms() + DAY_MS);
    world_await_held(&world, 1);
    rpc_call_cancel(&call);
    rpc_await(&call);
    rpc_call_clear(&call);
    /* After a reply the client sends no probe, which would wake the pollers. */
    rpc_sync_until_served(PATIENCE_MS);
    ck_assert_int_eq(pthread_create(&thread, nullptr, stop_server, &world), 0);
    /* Meanwhile the pollers run out of events. */
    ck_assert_int_eq(rpc_queue_wait(queue, clock_mono_ms() + 100), -ETIMEDOUT);
    world_release(&world);
    ck_assert_int_eq(pthread_join(thread, nullptr), 0);
}
END_TEST

/* When the newest channel for small calls was created. */
static int64_t last_attempt_ms(void)
{
    struct rpc_link *link = &peer->links[RPC_CONTROL];

    LOCK_GUARD(&link->lock);
    return link->attempt_ms;
}

START_TEST(new_channels_to_a_dead_server_become_rarer)
{
    int64_t before_ms = 0;

    choose_peer(host, rpc_server_port(world.server));
    world_stop(&world);
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), -EHOSTUNREACH);
    for (int i = 0; i < 3; i++) {
        for (before_ms = last_attempt_ms(); last_attempt_ms() == before_ms;) {
            ck_assert_int_lt(clock_mono_ms(), before_ms + PATIENCE_MS);
            (void)poll(nullptr, 0, 50);
        }
    }
    ck_assert_int_ge(last_attempt_ms() - before_ms, 2000);
    ck_assert_int_eq(world_start(&world, listen_address, nullptr), 0);
    rpc_sync_until_served(PATIENCE_MS);
}
END_TEST

/* Here gRPC's timers run, because they are what aborts a connection attempt. */
START_TEST(a_slow_handshake_completes)
{
    is_clock_behind = false;
    cut_links_delay(proxy, 2500);
    rpc_sync_until_served(PATIENCE_MS);
}
END_TEST

static void await_input(int fd)
{
    ck_assert_int_eq(poll(&(struct pollfd){ fd, POLLIN, 0 }, 1, PATIENCE_MS),
                     1);
}

/* Returns a connection whose client waits for the server's settings. */
static int accept_handshake(int listener)
{
    int fd;

    await_input(listener);
    fd = accept(listener, nullptr, nullptr);
    ck_assert_int_ge(fd, 0);
    await_input(fd);
    return fd;
}

/* In the second case, the channel has failed before. */
START_TEST(a_channel_that_is_freed_in_its_handshake_disconnects)
{
    static const uint8_t settings[9] = { [3] = 4 }; /* an empty HTTP/2 frame */
    struct sockaddr_in address = { .sin_family = AF_INET,
                                   .sin_addr = loopback_address() };
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct rpc_dialer *dialer;
    char text[256];
    int fd;

    is_clock_behind = false;
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &size),
                     0);
    ck_assert_int_eq(listen(listener, 4), 0);
    (void)snprintf(text, sizeof text, "ipv4:%s:%d", host,
                   ntohs(address.sin_port));
    dialer = rpc_link_connect(&peer->links[RPC_CONTROL], text);
    (void)grpc_channel_check_connectivity_state(rpc_dialer_channel(dialer),
                                                true);
    if (_i == 1) {
        (void)close(accept_handshake(listener));
    }
    fd = accept_handshake(listener);
    rpc_dialer_free(dialer);
    (void)send(fd, settings, sizeof settings, MSG_NOSIGNAL);
    do {
        await_input(fd);
    } while (read(fd, text, sizeof text) > 0);
    (void)close(fd);
    (void)close(listener);
}
END_TEST

START_TEST(short_calls_detect_an_unresponsive_connection)
{
    rpc_sync_until_served(PATIENCE_MS);
    cut_links_set(proxy, 1, true);
    /* First the connection hangs, and then the attempt to make a new one. */
    for (int n_failures = 0; n_failures < 3;) {
        n_failures += rpc_sync(ORDER_ANSWER, 300) == -EHOSTUNREACH;
    }
    ck_assert(!rpc_peer_is_up(peer));
    cut_links_set(proxy, 1, false);
    rpc_sync_until_served(PATIENCE_MS);
}
END_TEST

/* Returns whether the calls are still in flight after VERDICT_MS. */
static bool hold(struct rpc_call *calls, size_t n)
{
    rpc_sync_until_served(PATIENCE_MS);
    for (size_t i = 0; i < n; i++) {
        calls[i] = (struct rpc_call){ 0 };
        rpc_start_sync(queue, peer, &calls[i], ORDER_HOLD,
                       clock_mono_ms() + DAY_MS);
    }
    if (rpc_queue_wait(queue, clock_mono_ms() + VERDICT_MS) == -ETIMEDOUT) {
        return true;
    }
    for (size_t i = 0; i < n; i++) {
        rpc_await(&calls[i]);
        rpc_call_clear(&calls[i]);
    }
    world_release(&world);
    return false;
}

/* On a busy machine the server may really not respond for seconds. */
START_TEST(held_calls_last_as_long_as_the_server_responds)
{
    static struct rpc_call calls[RPC_CONCURRENT_CALLS_MAX];
    size_t n = _i == 0 ? 1 : N(calls);

    for (int n_attempts = 1; !hold(calls, n); n_attempts++) {
        ck_assert_int_lt(n_attempts, 4);
    }
    world_await_held(&world, n);
    cut_links_set(proxy, 1, true);
    for (size_t i = 0; i < n; i++) {
        rpc_await(&calls[i]);
        ck_assert_int_eq(calls[i].rc, -EHOSTUNREACH);
        rpc_call_clear(&calls[i]);
    }
}
END_TEST

START_TEST(a_name_is_looked_up_until_it_leads_to_the_server)
{
    resolver = _i == 0 ? RESOLVER_FAILS : RESOLVER_OUTDATED;
    choose_peer("localhost", rpc_server_port(world.server));
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), -EHOSTUNREACH);
    resolver = RESOLVER_WORKS;
    rpc_sync_until_served(PATIENCE_MS);
}
END_TEST

START_TEST(a_slow_look_up_delays_only_the_calls_that_need_it)
{
    struct rpc_call waiting = { 0 };
    struct rpc_call cancelled = { 0 };

    resolver = RESOLVER_HANGS;
    choose_peer("localhost", rpc_server_port(world.server));
    rpc_start_sync(queue, peer, &waiting, ORDER_ANSWER,
                   clock_mono_ms() + DAY_MS);
    rpc_start_sync(queue, peer, &cancelled, ORDER_ANSWER,
                   clock_mono_ms() + DAY_MS);
    rpc_call_cancel(&cancelled);
    rpc_await(&cancelled);
    ck_assert_int_eq(cancelled.rc, -ECANCELED);
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, 100), -ETIMEDOUT);
    choose_peer("LOCALHOST", rpc_server_port(world.server));
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), 0);
    ck_assert(!waiting.is_finished);
    resolver = RESOLVER_WORKS;
    rpc_await(&waiting);
    ck_assert_int_eq(waiting.rc, 0);
    rpc_call_clear(&waiting);
    rpc_call_clear(&cancelled);
}
END_TEST

/* The client is then freed while its look-up still hangs. */
START_TEST(known_addresses_outlast_the_resolver)
{
    choose_peer("localhost", rpc_server_port(world.server));
    rpc_sync_until_served(PATIENCE_MS);
    resolver = RESOLVER_HANGS;
    world_stop(&world);
    for (int i = 0; i < 5; i++) {
        ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), -EHOSTUNREACH);
    }
    ck_assert_int_eq(world_start(&world, listen_address, nullptr), 0);
    rpc_sync_until_served(PATIENCE_MS);
}
END_TEST

START_TEST(data_uses_several_connections_only_on_request)
{
    size_t n_connected = 0;

    if (_i == 1) {
        rpc_client_spread_data(client);
    }
    for (size_t i = 0; i < RPC_N_LANES; i++) {
        ck_assert_int_eq(rpc_get(peer, RPC_DATA, 4096), 0);
    }
    for (size_t i = RPC_DATA; i < RPC_N_LANES; i++) {
        n_connected += rpc_link_is_connected(&peer->links[i]);
    }
    ck_assert_uint_eq(n_connected, _i == 1 ? RPC_SPREAD_LINKS : 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rpc_link");
    TCase *tcase = tcase_create("rpc_link");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, grpc_sends_no_keepalive_pings, 0, 3);
    tcase_add_test(tcase, calls_and_waits_time_out);
    tcase_add_test(tcase, the_server_gets_a_later_deadline_than_the_caller);
    tcase_add_test(tcase, a_restarted_server_is_reconnected);
    tcase_add_test(tcase, a_stopping_server_notices_its_last_reply);
    tcase_add_test(tcase, new_channels_to_a_dead_server_become_rarer);
    tcase_add_test(tcase, a_slow_handshake_completes);
    tcase_add_loop_test(
        tcase, a_channel_that_is_freed_in_its_handshake_disconnects, 0, 2);
    tcase_add_test(tcase, short_calls_detect_an_unresponsive_connection);
    tcase_add_loop_test(tcase, held_calls_last_as_long_as_the_server_responds,
                        0, 2);
    tcase_add_loop_test(tcase, a_name_is_looked_up_until_it_leads_to_the_server,
                        0, 2);
    tcase_add_test(tcase, a_slow_look_up_delays_only_the_calls_that_need_it);
    tcase_add_test(tcase, known_addresses_outlast_the_resolver);
    tcase_add_loop_test(tcase, data_uses_several_connections_only_on_request, 0,
                        2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
