/* Files that are being written when too many nodes for their code fail. */
#include <string.h>

#include "common/object/policy.h"
#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

static void take_down_two(void)
{
    file_fake_allow_narrowing(fake);
    file_fake_set_node(fake, 2, FAKE_GONE);
    file_fake_set_node(fake, 5, FAKE_GONE);
}

/* Another mount reads it, although a third node has failed. */
static void expect_narrow(uint64_t ino, size_t size, uint32_t policy)
{
    struct file *file = open_in(file_fake_second_store(fake), ino);

    ck_assert_uint_eq(file_fake_policy(fake, ino), policy);
    file_fake_set_node(fake, 1, FAKE_GONE);
    ck_assert(reads_back(file, 0, size));
    file_put(file);
}

/* Nothing is sent yet; some stripes are; all are, and only the sync is left. */
START_TEST(an_object_that_was_begun_is_stored_again_narrowly)
{
    static const size_t sizes[][2] = { { (size_t)300 * KIB, (size_t)300 * KIB },
                                       { (size_t)2 * MIB + 1, (size_t)7 * MIB },
                                       { (size_t)2 * MIB, (size_t)2 * MIB } };
    struct file *file = create_file(INO);

    ck_assert_int_eq(write_at(file, 0, sizes[_i][0]), 0);
    take_down_two();
    ck_assert_int_eq(file_write(file, sizes[_i][0], sizes[_i][1] - sizes[_i][0],
                                bytes + sizes[_i][0], false),
                     0);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert(reads_back(file, 0, sizes[_i][1]));
    file_put(file);
    expect_narrow(INO, sizes[_i][1], policy_pack(2, 2));
}
END_TEST

START_TEST(the_files_of_a_pack_that_is_too_wide_are_stored)
{
    struct file *files[3];
    uint64_t n_lost;

    for (uint64_t i = 0; i < 3; i++) {
        files[i] = create_file(INO + i);
        ck_assert_int_eq(write_at(files[i], 0, (size_t)100 * KIB), 0);
    }
    take_down_two();
    ck_assert_int_eq(file_store_sync(file_fake_store(fake), &n_lost), 0);
    for (uint64_t i = 0; i < 3; i++) {
        ck_assert_int_eq(file_fsync(files[i]), 0);
        file_put(files[i]);
    }
    for (uint64_t i = 0; i < 3; i++) {
        expect_narrow(INO + i, (size_t)100 * KIB, policy_pack(2, 2));
    }
}
END_TEST

START_TEST(a_stream_that_exceeds_the_memory_goes_on)
{
    struct file *file = create_file(INO);
    size_t n;

    for (uint64_t i = 0; i < 70; i++) {
        if (i == 20) {
            take_down_two();
        }
        ck_assert_int_eq(file_write(file, i * MIB, MIB, bytes + i, false), 0);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    for (uint64_t i = 0; i < 70; i++) {
        ck_assert_int_eq(file_read(file, i * MIB, MIB, buffer, &n), 0);
        ck_assert(n == MIB && memcmp(buffer, bytes + i, MIB) == 0);
    }
    file_put(file);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("file_narrow");
    TCase *tcase = new_case(suite, "narrow", setup_without_writeback);

    tcase_add_loop_test(
        tcase, an_object_that_was_begun_is_stored_again_narrowly, 0, 3);
    tcase_add_test(tcase, the_files_of_a_pack_that_is_too_wide_are_stored);
    tcase_add_test(tcase, a_stream_that_exceeds_the_memory_goes_on);
    return run_suite(suite);
}
