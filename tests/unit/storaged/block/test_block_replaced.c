/* A power failure can return the index to a time before a block was replaced.
 */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <check.h>

#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned LENGTH = 20000;

static uint8_t old_index[1u << 20];

/* Flip a bit in the payload of the last record. */
static void damage_last_block(void)
{
    char path[128];
    unsigned n = 0;
    uint8_t byte;
    off_t offset;
    int fd;

    while (fixture_segment(n + 1, path)) {
        n++;
    }
    ck_assert(fixture_segment(n, path));
    fd = open(path, O_RDWR | O_CLOEXEC);
    offset = lseek(fd, -(off_t)LENGTH / 2, SEEK_END);
    ck_assert_int_eq(pread(fd, &byte, 1, offset), 1);
    byte ^= 1;
    ck_assert_int_eq(pwrite(fd, &byte, 1, offset), 1);
    (void)close(fd);
}

START_TEST(a_block_whose_replacement_is_damaged_counts_as_damaged)
{
    const struct block_key key = fixture_key(1, 0, 0);
    struct block_store *store = fixture_open();
    struct block_info block;
    char path[128];
    ssize_t size;
    size_t n;
    int fd;

    ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    block_store_close(store);
    fd = open(fixture_index("", path), O_RDONLY | O_CLOEXEC);
    size = read(fd, old_index, sizeof old_index);
    (void)close(fd);
    ck_assert_int_gt(size, 0);

    damage_last_block();
    store = fixture_open();
    ck_assert_int_eq(block_store_verify(store, &key), -EBADMSG);
    ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    block_store_close(store);
    damage_last_block();
    fixture_lose_index();
    (void)unlink(fixture_index("-seal", path));
    fd = open(fixture_index("", path), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    ck_assert_int_eq(write(fd, old_index, (size_t)size), size);
    (void)close(fd);

    store = fixture_open();
    ck_assert_int_eq(block_store_list(store, nullptr, 1, &block, &n), 0);
    ck_assert_uint_eq(n, 1);
    ck_assert_int_eq(block.damage, DAMAGE_FOUND);
    block_store_close(store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("block_replaced");
    TCase *tcase = tcase_create("block_replaced");

    tcase_add_checked_fixture(tcase, fixture_setup, fixture_teardown);
    tcase_set_timeout(tcase, 100);
    tcase_add_test(tcase,
                   a_block_whose_replacement_is_damaged_counts_as_damaged);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
