#include <errno.h>

#include <check.h>

#include "common/rpc_address.h"
#include "tests/run_suite.h"

static const struct {
    const char *address;
    const char *target; /* NULL: -EINVAL */
} targets[] = {
    { "127.0.0.1:7000", "ipv4:127.0.0.1:7000" },
    { "[::1]:7000", "ipv6:[::1]:7000" },
    { "node-1.example.org:65535", "dns:node-1.example.org:65535" },
    { "unix:/run/gabion/node.sock", "unix:/run/gabion/node.sock" },
    { "", NULL },
    { ":7000", NULL },
    { "127.0.0.1", NULL },
    { "127.0.0.1:", NULL },
    { "127.0.0.1:0", NULL },
    { "127.0.0.1:65536", NULL },
    { "127.0.0.1:99999999999", NULL },
    { "127.0.0.1:+80", NULL },
    { "127.0.0.1:80 ", NULL },
    { "::1:7000", NULL },
    { "[::1:7000", NULL },
    { "[127.0.0.1]:7000", NULL },
    { "[]:7000", NULL },
    { "dns:///evil:7000", NULL },
    { "-name:7000", NULL },
    { "two words:7000", NULL },
    { "unix:relative", NULL },
    { "unix:", NULL },
};

START_TEST(address_becomes_target)
{
    char target[RPC_TARGET_SIZE_MAX];
    int rc = rpc_address_target(targets[_i].address, target);

    if (targets[_i].target != NULL) {
        ck_assert_int_eq(rc, 0);
        ck_assert_str_eq(target, targets[_i].target);
    } else {
        ck_assert_int_eq(rc, -EINVAL);
    }
}
END_TEST

START_TEST(port_0_is_for_listening_only)
{
    char target[RPC_TARGET_SIZE_MAX];

    ck_assert_int_eq(rpc_address_check_listen("127.0.0.1:0"), 0);
    ck_assert_int_eq(rpc_address_check_listen("127.0.0.1"), -EINVAL);
    ck_assert_int_eq(rpc_address_target("127.0.0.1:0", target), -EINVAL);
}
END_TEST

START_TEST(loopback_is_told_from_the_rest)
{
    static const char *const here[] = { "127.0.0.1:1", "127.65.0.9:1",
                                        "[::1]:1", "localhost:1", "unix:/a" };
    static const char *const elsewhere[] = {
        "0.0.0.0:1",        "[::]:1",           "10.0.0.1:1",
        "128.0.0.1:1",      "[::2]:1",          "host:1",
        "127.0.0.1.host:1", "localhost.host:1", "nonsense",
    };

    for (size_t i = 0; i < sizeof here / sizeof *here; i++) {
        ck_assert_msg(rpc_address_is_loopback(here[i]), "%s", here[i]);
    }
    for (size_t i = 0; i < sizeof elsewhere / sizeof *elsewhere; i++) {
        ck_assert_msg(!rpc_address_is_loopback(elsewhere[i]), "%s",
                      elsewhere[i]);
    }
}
END_TEST

/* tests/mount/hostname.sh covers the names that are widened. */
START_TEST(an_explicit_loopback_address_is_not_widened)
{
    static const char *const addresses[] = { "127.0.1.1:7700", "[::1]:7700",
                                             "localhost:7700",
                                             "LOCALHOST.:7700",
                                             "ip6-localhost:7700" };
    char buffer[RPC_TARGET_SIZE_MAX];

    for (size_t i = 0; i < sizeof addresses / sizeof *addresses; i++) {
        ck_assert_str_eq(rpc_address_reachable(addresses[i], buffer),
                         addresses[i]);
    }
}
END_TEST

START_TEST(a_foreign_address_is_diagnosed)
{
    struct errmsg msg = { "" };

    ck_assert_int_eq(rpc_address_diagnose("192.0.2.1:7000", &msg),
                     -EADDRNOTAVAIL);
    ck_assert_str_eq(msg.text, "cannot listen on 192.0.2.1:7000: Cannot assign "
                               "requested address");
}
END_TEST

static Suite *suite(void)
{
    Suite *s = suite_create("rpc_address");
    TCase *tc = tcase_create("rpc_address");

    tcase_add_loop_test(tc, address_becomes_target, 0,
                        (int)(sizeof targets / sizeof *targets));
    tcase_add_test(tc, port_0_is_for_listening_only);
    tcase_add_test(tc, loopback_is_told_from_the_rest);
    tcase_add_test(tc, an_explicit_loopback_address_is_not_widened);
    tcase_add_test(tc, a_foreign_address_is_diagnosed);
    suite_add_tcase(s, tc);
    return s;
}

int main(void)
{
    return run_suite(suite());
}
