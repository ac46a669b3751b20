/* What the channel changes between the kernel and libfuse. A pipe stands in for
 * the device. */
#include <linux/fuse.h>
#include <unistd.h>

#include <check.h>

#include "fusefs/ops/channel.h"
#include "tests/run_suite.h"

/* Bit `n` of the INIT flags, as a bit of `flags2`. */
#define FLAG2(n) (1u << ((n)-32))

struct request {
    struct fuse_in_header header;
    struct fuse_init_in init;
};

static int device[2];

static void setup(void)
{
    ck_assert_int_eq(pipe(device), 0);
}

static void teardown(void)
{
    (void)close(device[0]);
    (void)close(device[1]);
}

static ssize_t pass(struct channel *channel, struct request *request)
{
    ck_assert_int_gt(write(device[1], request, request->header.len), 0);
    return channel_read(channel, device[0], request, sizeof *request);
}

static const struct {
    bool is_wanted;
    uint32_t offered;
    uint32_t accepted;
} offers[] = {
    { true, FLAG2(44), FLAG2(44) },
    { true, FLAG2(43) | FLAG2(45), 0 },
    { false, FLAG2(44), 0 },
};

START_TEST(syncfs_is_accepted_if_offered_and_wanted)
{
    struct channel channel = { .wants_syncfs = offers[_i].is_wanted };
    struct request request = {
        .header = { .len = sizeof request, .opcode = FUSE_INIT, .unique = 2 },
        .init = { .flags = FUSE_INIT_EXT, .flags2 = offers[_i].offered },
    };
    struct fuse_out_header header = { .unique = 2 };
    struct fuse_init_out init = { 0 };
    struct iovec reply[] = { { &header, sizeof header },
                             { &init, sizeof init } };

    ck_assert_int_eq(pass(&channel, &request), sizeof request);
    ck_assert_int_gt(channel_writev(&channel, device[1], reply, 2), 0);
    ck_assert_int_eq(readv(device[0], reply, 2), sizeof header + sizeof init);
    ck_assert_uint_eq(init.flags2, offers[_i].accepted);
    ck_assert_uint_eq(init.flags, FUSE_PARALLEL_DIROPS |
                                      (init.flags2 != 0 ? FUSE_INIT_EXT : 0));
}
END_TEST

START_TEST(syncfs_becomes_an_fsyncdir_that_can_be_recognized)
{
    struct channel channel = { 0 };
    struct request request = {
        .header = { .len =
                        sizeof request.header + sizeof(struct fuse_syncfs_in),
                    .opcode = FUSE_SYNCFS },
    };

    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(pass(&channel, &request),
                         sizeof request.header + sizeof(struct fuse_fsync_in));
        ck_assert_uint_eq(request.header.opcode, FUSE_FSYNCDIR);
        ck_assert(channel_is_syncfs() == (i == 0));
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("channel");
    TCase *tcase = tcase_create("channel");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, syncfs_is_accepted_if_offered_and_wanted, 0,
                        (int)(sizeof offers / sizeof *offers));
    tcase_add_test(tcase, syncfs_becomes_an_fsyncdir_that_can_be_recognized);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
