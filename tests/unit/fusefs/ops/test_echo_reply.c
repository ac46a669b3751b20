/* Which requests a successor takes for those of an inherited echo. A pipe
 * stands in for the device, and this process for the echo's. */
#define FUSE_USE_VERSION 312

#include <errno.h>
#include <linux/fuse.h>
#include <unistd.h>

#include <check.h>

#include "common/thread/process.h"
#include "fusefs/ops/echo_reply.h"
#include "tests/run_suite.h"

static const uint32_t changes[] = {
    FUSE_CREATE, FUSE_MKNOD,   FUSE_MKDIR, FUSE_UNLINK,     FUSE_RMDIR,
    FUSE_RENAME, FUSE_SETATTR, FUSE_OPEN,  FUSE_REMOVEXATTR
};

static struct ops_context ops;
static int device[2];
static uint64_t started;

static void setup(void)
{
    struct fuse_args args = FUSE_ARGS_INIT(0, nullptr);
    char path[32];

    ck_assert_int_eq(pipe(device), 0);
    ck_assert_int_eq(fuse_opt_add_arg(&args, "test"), 0);
    ops.session = fuse_session_new(&args, &ops_table, sizeof ops_table, &ops);
    fuse_opt_free_args(&args);
    (void)snprintf(path, sizeof path, "/dev/fd/%d", device[1]);
    ck_assert_int_eq(fuse_session_mount(ops.session, path), 0);
    ck_assert_int_eq(process_start_time(getpid(), &started), 0);
    echo_reply_init(&ops);
}

static void teardown(void)
{
    fuse_session_destroy(ops.session);
    (void)close(device[0]);
}

static bool is_intercepted(uint32_t opcode, pid_t pid)
{
    struct fuse_in_header header = { .unique = 2,
                                     .opcode = opcode,
                                     .nodeid = FUSE_ROOT_ID,
                                     .pid = (uint32_t)pid };

    return echo_reply_intercept(&header);
}

START_TEST(an_inherited_request_is_refused)
{
    struct fuse_out_header reply;

    echo_reply_set_caller(getpid(), started);
    ck_assert(is_intercepted(changes[_i], getpid()));
    ck_assert_int_eq(read(device[0], &reply, sizeof reply), sizeof reply);
    ck_assert_int_eq(reply.error, -ENOMEM);
    ck_assert(!is_intercepted(changes[_i], getpid() + 1));
}
END_TEST

START_TEST(a_later_process_with_its_id_is_served)
{
    echo_reply_set_caller(getpid(), started - 1);
    ck_assert(!is_intercepted(FUSE_UNLINK, getpid()));
}
END_TEST

START_TEST(a_caller_outside_the_pid_namespace_is_served)
{
    echo_reply_set_caller(0, 0);
    ck_assert(!is_intercepted(FUSE_UNLINK, 0));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("echo_reply");
    TCase *tcase = tcase_create("echo_reply");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, an_inherited_request_is_refused, 0,
                        (int)(sizeof changes / sizeof *changes));
    tcase_add_test(tcase, a_later_process_with_its_id_is_served);
    tcase_add_test(tcase, a_caller_outside_the_pid_namespace_is_served);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
