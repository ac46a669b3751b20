/* Connections over loopback, in a process with few descriptors. Callers hang up
 * at once: a connection counts until the accepting side closes it. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdbool.h>
#include <sys/resource.h>
#include <unistd.h>

#include <check.h>

#include "storaged/access/connection_limit.h"
#include "tests/run_suite.h"

#define N_FDS 128

static struct rlimit old_limit;
static struct sockaddr_in address; /* of the listener */
static int listener;
static int held[N_FDS];
static size_t n_held;

static void set_up(void)
{
    socklen_t size = sizeof address;
    struct rlimit limit;

    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &old_limit), 0);
    limit = (struct rlimit){ N_FDS, old_limit.rlim_max };
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
    address = (struct sockaddr_in){ .sin_family = AF_INET,
                                    .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(listen(listener, 8), 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &size),
                     0);
}

static void await_sweep(void)
{
    (void)poll(NULL, 0, 2 * CONNECTION_LIMIT_SWEEP_MS);
}

static void release_all(void)
{
    while (n_held > 0) {
        (void)close(held[--n_held]);
    }
    await_sweep();
}

static void tear_down(void)
{
    release_all();
    (void)close(listener);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &old_limit), 0);
}

static bool is_called(int wait_ms)
{
    struct pollfd fd = { .fd = listener, .events = POLLIN };

    return poll(&fd, 1, wait_ms) == 1;
}

/* From the address that is `host` after that of loopback. */
static void call(uint32_t host)
{
    struct sockaddr_in from = { .sin_family = AF_INET,
                                .sin_addr.s_addr =
                                    htonl(INADDR_LOOPBACK + host) };
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    ck_assert_int_eq(bind(fd, (struct sockaddr *)&from, sizeof from), 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof address),
                     0);
    ck_assert(is_called(-1));
    (void)close(fd);
}

/* How many connections the host gets before one is refused. */
static int flood(uint32_t host)
{
    for (int n = 0;; n++) {
        struct sockaddr_in from;
        socklen_t size = sizeof from;
        int fd;

        call(host);
        fd = connection_limit_accept(listener, (struct sockaddr *)&from, &size,
                                     0);
        if (fd == -EAGAIN) {
            return n;
        }
        ck_assert_int_ge(fd, 0);
        ck_assert_uint_eq(ntohl(from.sin_addr.s_addr), INADDR_LOOPBACK + host);
        held[n_held++] = fd;
    }
}

START_TEST(a_host_gets_a_quarter_and_all_get_half)
{
    ck_assert_int_eq(flood(1), N_FDS / 4);
    ck_assert_int_eq(flood(2), N_FDS / 4);
    ck_assert_int_eq(flood(3), 0);
}
END_TEST

START_TEST(a_descriptor_in_other_use_counts_no_more)
{
    ck_assert_int_eq(flood(1), N_FDS / 4);
    ck_assert_int_eq(dup2(listener, held[3]), held[3]);
    await_sweep();
    ck_assert_int_eq(flood(1), 1);
}
END_TEST

START_TEST(without_descriptors_callers_are_sent_away)
{
    int rc;

    ck_assert_int_eq(connection_limit_accept(listener, NULL, NULL, 0), -EAGAIN);
    call(1);
    for (int fd = dup(listener); fd >= 0; fd = dup(listener)) {
        held[n_held++] = fd;
    }
    rc = connection_limit_accept(listener, NULL, NULL, 0);
    release_all();
    ck_assert_int_eq(rc, -EAGAIN);
    ck_assert(!is_called(0));
    ck_assert_int_eq(flood(1), N_FDS / 4);
}
END_TEST

static int option_of(int fd, int level, int name)
{
    int value = 0;
    socklen_t size = sizeof value;

    ck_assert_int_eq(getsockopt(fd, level, name, &value, &size), 0);
    return value;
}

START_TEST(the_kernel_watches_for_vanished_callers)
{
    ck_assert_int_gt(flood(1), 0);
    ck_assert_int_eq(option_of(held[0], SOL_SOCKET, SO_KEEPALIVE), 1);
    ck_assert_int_eq(option_of(held[0], IPPROTO_TCP, TCP_KEEPIDLE), 60);
    ck_assert_int_eq(option_of(held[0], IPPROTO_TCP, TCP_USER_TIMEOUT), 5000);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("gate");
    TCase *tcase = tcase_create("gate");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_host_gets_a_quarter_and_all_get_half);
    tcase_add_test(tcase, a_descriptor_in_other_use_counts_no_more);
    tcase_add_test(tcase, without_descriptors_callers_are_sent_away);
    tcase_add_test(tcase, the_kernel_watches_for_vanished_callers);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
