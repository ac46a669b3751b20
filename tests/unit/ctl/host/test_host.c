/* What a server does for a container and for systemd. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <check.h>

#include "ctl/host/host_container.h"
#include "ctl/host/host_service.h"
#include "tests/run_suite.h"

/* /proc stands for a volume, because it is always a mount of its own. */
static const struct {
    const char *dirs[2];
    int rc;
    bool warns;
} layouts[] = {
    { { "/proc", "/proc/new" }, 0, false },
    { { "/", "/proc" }, -EXDEV, false },
    { { "/proc/new", "/gabion-new/" }, -EXDEV, false },
    { { "/", "/gabion-new" }, 0, true },
};

START_TEST(a_cluster_is_never_half_inside_a_container)
{
    FILE *file = tmpfile();
    struct errmsg msg;

    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(unsetenv("GABION_CONTAINER"), 0); /* NOLINT: one thread */
    ck_assert_int_eq(host_container_check(layouts[_i].dirs, 2, file, &msg), 0);
    ck_assert_int_eq(ftell(file), 0);
    (void)setenv("GABION_CONTAINER", "1", 1); /* NOLINT: one thread */
    ck_assert_int_eq(host_container_check(layouts[_i].dirs, 2, file, &msg),
                     layouts[_i].rc);
    ck_assert_int_eq(ftell(file) > 0, layouts[_i].warns);
    (void)fclose(file);
}
END_TEST

START_TEST(readiness_reaches_an_abstract_socket)
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    socklen_t size = sizeof address;
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    char text[16] = "";

    /* The kernel chooses the name. */
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof(sa_family_t)),
                     0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    address.sun_path[0] = '@';
    (void)setenv("NOTIFY_SOCKET", address.sun_path, 1); /* NOLINT: one thread */
    host_service_report_ready();
    ck_assert_int_gt(recv(fd, text, sizeof text - 1, MSG_DONTWAIT), 0);
    ck_assert_str_eq(text, "READY=1");
    (void)close(fd);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("host");
    TCase *tc = tcase_create("host");

    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(tc, a_cluster_is_never_half_inside_a_container, 0,
                        sizeof layouts / sizeof *layouts);
    tcase_add_test(tc, readiness_reaches_an_abstract_socket);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
