/* What Gabion expects of gRPC beyond its interface (docs/design/libraries.md).
 * test_rpc_link.c has the dialers. */
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>

#include <check.h>
#include <grpc/grpc.h>

#include "common/clock.h"
#include "common/rpc/grpc/rpc_self_check.h"
#include "common/rpc/grpc/rpc_shutdown.h"
#include "common/rpc/grpc/rpc_texts.h"
#include "common/rpc/grpc/rpc_tuning.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_peer.h"
#include "tests/lib/cut_links.h"
#include "tests/lib/identity_files.h"
#include "tests/lib/loopback.h"
#include "tests/lib/rpc_world.h"
#include "tests/run_suite.h"

static char host[INET_ADDRSTRLEN];

static void become(const char *authority)
{
    struct identity *identity = identity_make(authority, "node/2");

    ck_assert_int_eq(rpc_client_set_identity(client, identity), 0);
    identity_unref(identity);
}

static void choose_peer(int port)
{
    char address[32];

    (void)snprintf(address, sizeof address, "%s:%d", host, port);
    ck_assert_int_eq(rpc_client_node(client, 1, address, &peer), 0);
}

/* rpc_guard.admit */
static int admit_all(void *,
                     const struct rpc_caller *,
                     const struct rpc_method *,
                     struct errmsg *)
{
    return 0;
}

static void set_up(void)
{
    const struct in_addr own = loopback_address();
    char address[32];

    identity_files_make();
    rpc_setup();
    world_stop(&world);
    world.guard =
        (struct rpc_guard){ .identity = identity_make("ours", "node/1"),
                            .admit = admit_all };
    (void)inet_ntop(AF_INET, &own, host, sizeof host);
    (void)snprintf(address, sizeof address, "%s:0", host);
    ck_assert_int_eq(world_start(&world, address, nullptr), 0);
    become("ours");
    choose_peer(rpc_server_port(world.server));
}

static void tear_down(void)
{
    clock_correct(0);
    rpc_teardown();
    identity_unref(world.guard.identity);
    identity_files_remove();
}

/* Wait for a call that must fail, and return its cause. */
static enum rpc_cause await_cause(struct rpc_call *call)
{
    enum rpc_cause cause;

    rpc_await(call);
    ck_assert_msg(call->rc == -EHOSTUNREACH, "%s", rpc_call_reason(call));
    cause = rpc_texts_find_cause(rpc_call_reason(call));
    rpc_call_clear(call);
    return cause;
}

static enum rpc_cause find_cause(void)
{
    struct rpc_call call = { 0 };

    rpc_start_sync(queue, peer, &call, ORDER_ANSWER, clock_mono_ms() + SOON_MS);
    return await_cause(&call);
}

START_TEST(the_check_at_start_finds_no_fault)
{
    ck_assert_uint_eq(rpc_self_check(rpc_server_port(world.server), true), 0);
    ck_assert_uint_eq(rpc_self_check(1, true), RPC_CHECK_NO_VERDICT);
}
END_TEST

START_TEST(an_untrusted_certificate_is_recognized)
{
    become("other");
    ck_assert_int_eq(find_cause(), RPC_CAUSE_CERTIFICATE);
}
END_TEST

START_TEST(a_handshake_uses_the_agreed_time)
{
    clock_correct(clock_local_ns() - clock_boot_ns() +
                  INT64_C(3) * 86400 * 1000000000);
    ck_assert_int_eq(find_cause(), RPC_CAUSE_CERTIFICATE);
}
END_TEST

START_TEST(a_closed_connection_and_a_damaged_reply_are_recognized)
{
    const int ports[3] = { 0, rpc_server_port(world.server) };
    struct cut_links *proxy = cut_links_new(2, ports);
    struct rpc_call call = { 0 };

    choose_peer(cut_links_port(proxy, 2, 1));
    rpc_sync_until_served(SOON_MS);
    rpc_start_sync(queue, peer, &call, ORDER_HOLD, clock_mono_ms() + SOON_MS);
    world_await_held(&world, 1);
    cut_links_strike(proxy, _i == 0 ? CUT_LINKS_RESET : CUT_LINKS_FLIP_BODY,
                     true);
    world_release(&world);
    ck_assert_int_eq(await_cause(&call),
                     _i == 0 ? RPC_CAUSE_CLOSED : RPC_CAUSE_DAMAGE);
    ck_assert_uint_eq(peer->n_damaged, (unsigned)_i);
    cut_links_free(proxy);
}
END_TEST

static int get_option(int fd, int level, int name)
{
    int value = 0;

    (void)getsockopt(fd, level, name, &value, &(socklen_t){ sizeof value });
    return value;
}

START_TEST(a_client_limits_the_wait_for_acknowledgements)
{
    int fd = 0;

    rpc_sync_until_served(SOON_MS);
    while (fd < 1024 && get_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT) != 2000) {
        fd++;
    }
    ck_assert_int_lt(fd, 1024);
}
END_TEST

/* Only the builds of Debian 12 and 13 have these names. */
START_TEST(the_private_functions_of_version_1_51_are_found)
{
    bool is_old = strncmp(grpc_version_string(), "29.", 3) == 0;

    rpc_sync_until_served(SOON_MS);
    ck_assert(rpc_shutdown_is_guarded() == is_old);
    ck_assert(rpc_tuning_has_found_abseil() || !is_old);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rpc_grpc");
    TCase *tc = tcase_create("expectations");

    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, the_check_at_start_finds_no_fault);
    tcase_add_test(tc, an_untrusted_certificate_is_recognized);
    tcase_add_test(tc, a_handshake_uses_the_agreed_time);
    tcase_add_loop_test(
        tc, a_closed_connection_and_a_damaged_reply_are_recognized, 0, 2);
    tcase_add_test(tc, a_client_limits_the_wait_for_acknowledgements);
    tcase_add_test(tc, the_private_functions_of_version_1_51_are_found);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
