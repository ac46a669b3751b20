/* What each error of a commit does to a file's data: the table of outcomes in
 * docs/design/write-back.md. */
#include <errno.h>

#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned SIZE = 100;

static const struct {
    int rc;       /* of the first commit */
    int error;    /* of the flush */
    bool is_late; /* even under a lease */
    bool is_refusal;
    bool is_lost;
} rows[] = {
    { .rc = -ECANCELED },
    { .rc = -ERR_SLOT_MOVED },
    { .rc = -ETIMEDOUT, .error = -ETIMEDOUT },
    { .rc = -EINTR, .error = -EINTR },
    { .rc = -ENOSPC, .error = -ENOSPC, .is_late = true, .is_refusal = true },
    { .rc = -EROFS, .error = -EROFS, .is_refusal = true },
    { .rc = -EUCLEAN, .error = -EIO, .is_lost = true },
    /* No error of a shard is taken for a decision of the mount. */
    { .rc = -EINPROGRESS, .error = -EINPROGRESS, .is_refusal = true },
};

constexpr int N_ROWS = (int)(sizeof rows / sizeof rows[0]);

static struct file *flush_with_error(int row, bool is_closed)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(write_at(file, 0, SIZE), 0);
    ck_assert_int_eq(is_closed ? file_close(file) : 0, 0);
    file_fake_fail_commits(fake, 1, rows[row].rc, false);
    ck_assert_int_eq(file_flush(file), rows[row].error);
    return file;
}

static bool stays_pending(int row)
{
    return rows[row].error != 0 && !rows[row].is_lost;
}

static void flush_again(struct file *file, int row)
{
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(shard_attr(INO).size, rows[row].is_lost ? 0 : SIZE);
    ck_assert_int_eq(file_store_refusal(file_fake_store(fake)), 0);
    file_put(file);
}

/* A replay of the mount's journal has applied the commit already. */
START_TEST(a_duplicate_is_not_sent_again)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(write_at(file, 0, SIZE), 0);
    file_fake_fail_commits(fake, 1, -ERR_DUPLICATE, false);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert(!file_store_has_unsaved(file_fake_store(fake)));
    ck_assert_uint_eq(shard_attr(INO).size, 0);
    file_put(file);
}
END_TEST

START_TEST(an_open_file_keeps_its_lease_unless_space_is_lacking)
{
    struct file *file = flush_with_error(_i, false);

    ck_assert_int_eq(file_store_has_buffered(file_fake_store(fake), INO),
                     stays_pending(_i) && !rows[_i].is_late);
    flush_again(file, _i);
}
END_TEST

START_TEST(a_closed_file_stays_promised_and_becomes_late)
{
    struct file_store *store = file_fake_store(fake);
    struct file *file = flush_with_error(_i, true);

    ck_assert_int_eq(file_store_has_promise(store, INO), stays_pending(_i));
    ck_assert(!file_store_has_buffered(store, INO));
    ck_assert_int_eq(file_store_refusal(store),
                     rows[_i].is_refusal ? rows[_i].rc : 0);
    flush_again(file, _i);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("flush_outcome");
    TCase *tcase = new_case(suite, "commit", setup_without_writeback);

    tcase_add_loop_test(
        tcase, an_open_file_keeps_its_lease_unless_space_is_lacking, 0, N_ROWS);
    tcase_add_test(tcase, a_duplicate_is_not_sent_again);
    tcase_add_loop_test(tcase, a_closed_file_stays_promised_and_becomes_late, 0,
                        N_ROWS);
    return run_suite(suite);
}
