/* Inline bytes and long xattr values in their own tables, and their move there
 * from older formats. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "storaged/meta/db/meta_inline.h"
#include "tests/lib/meta_commit.h"
#include "tests/lib/whole_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned FILE_SIZE = 6000;
constexpr unsigned N_OLD = 1200; /* files: three steps of the upgrade */
constexpr unsigned HOW_PUNCH = 2;

static unsigned seed;

static void setup(void)
{
    seed = 1;
    meta_fixture_open(&f);
}

static void teardown(void)
{
    meta_fixture_check_and_close(&f);
}

static size_t draw(size_t bound)
{
    return (size_t)rand_r(&seed) % bound;
}

/* Write random bytes to a range of the file and of `model`. */
static void write_inline(uint64_t ino,
                         uint8_t *model,
                         size_t offset,
                         size_t length)
{
    struct meta_commit commit;

    for (size_t i = 0; i < length; i++) {
        model[offset + i] = (uint8_t)draw(256);
    }
    meta_commit_init(&commit, &f, 0);
    meta_commit_add(&commit, ino, &(struct commit_piece){ offset, 1, 0, 0 }, 1,
                    0);
    commit.extents[0][0].length = length;
    commit.extents[0][0].data = (ProtobufCBinaryData){ length, model + offset };
    ck_assert_int_eq(meta_commit_run(&commit), 0);
}

static void check_bytes(uint64_t ino, const uint8_t *model, size_t size)
{
    Gabion__GetLayoutRequest request = GABION__GET_LAYOUT_REQUEST__INIT;
    Gabion__GetLayoutReply *layout;
    uint8_t bytes[FILE_SIZE] = { 0 };

    request.ino = ino;
    request.limit = 1000;
    ck_assert_int_eq(meta_read_layout(f.reader, &request, &layout), 0);
    ck_assert(layout->end);
    for (size_t i = 0; i < layout->n_extent; i++) {
        const Gabion__Extent *extent = layout->extent[i];

        ck_assert_uint_eq(extent->data.len, extent->length);
        memcpy(bytes + extent->offset, extent->data.data, extent->length);
    }
    gabion__get_layout_reply__free_unpacked(layout, nullptr);
    ck_assert_mem_eq(bytes, model, size);
}

static int64_t count_long_rows(void)
{
    return meta_fixture_query(
        &f, "SELECT count(*) FROM extent WHERE length(data) > 64");
}

static int64_t count_apart(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM inline_data");
}

START_TEST(an_extent_leaves_its_row_when_it_outgrows_the_limit)
{
    uint64_t ino = meta_fixture_file(&f, META_ROOT_INO, "file");
    uint8_t model[FILE_SIZE];

    whole_migrate();
    write_inline(ino, model, 0, META_INLINE_IN_ROW_MAX);
    ck_assert_int_eq(count_apart(), 0);
    write_inline(ino, model, META_INLINE_IN_ROW_MAX, 1);
    write_inline(ino, model, META_INLINE_IN_ROW_MAX + 1, 1000);
    ck_assert_int_eq(count_apart(), 1);
    ck_assert_int_eq(count_long_rows(), 0);
    check_bytes(ino, model, META_INLINE_IN_ROW_MAX + 1001);
}
END_TEST

static void change_at_random(const uint64_t inos[2],
                             uint8_t models[2][FILE_SIZE])
{
    size_t i = draw(2);
    size_t length = 1 + draw(draw(2) == 0 ? 200 : 2000);
    size_t offset = draw(FILE_SIZE - length);
    size_t from = draw(FILE_SIZE - length);

    switch (draw(8)) {
    case 0:
        ck_assert_int_eq(meta_fixture_set_size(&f, inos[i], offset), 0);
        ck_assert_int_eq(meta_fixture_set_size(&f, inos[i], FILE_SIZE), 0);
        memset(&models[i][offset], 0, FILE_SIZE - offset);
        break;
    case 1:
        ck_assert_int_eq(
            meta_fixture_allocate(&f, inos[i], offset, length, HOW_PUNCH), 0);
        memset(&models[i][offset], 0, length);
        break;
    case 2:
        ck_assert_int_eq(
            meta_fixture_clone(&f, inos[1 - i], from, inos[i], offset, length),
            0);
        memcpy(&models[i][offset], &models[1 - i][from], length);
        break;
    default:
        write_inline(inos[i], models[i], offset, length);
    }
}

START_TEST(bytes_survive_writes_cuts_and_clones_in_both_formats)
{
    const uint64_t inos[] = { meta_fixture_file(&f, META_ROOT_INO, "a"),
                              meta_fixture_file(&f, META_ROOT_INO, "b") };
    uint8_t models[2][FILE_SIZE] = { { 0 } };

    ck_assert_int_eq(meta_fixture_set_size(&f, inos[0], FILE_SIZE), 0);
    ck_assert_int_eq(meta_fixture_set_size(&f, inos[1], FILE_SIZE), 0);
    for (unsigned step = 0; step < 600; step++) {
        if (step == 100) {
            whole_migrate();
        }
        change_at_random(inos, models);
        check_bytes(inos[0], models[0], FILE_SIZE);
        check_bytes(inos[1], models[1], FILE_SIZE);
    }
    ck_assert_int_eq(count_long_rows(), 0);
}
END_TEST

START_TEST(old_rows_move_in_steps_that_survive_restarts_and_writes)
{
    static uint8_t models[N_OLD][300];
    static uint64_t inos[N_OLD];

    for (size_t i = 0; i < N_OLD; i++) {
        char name[16];

        (void)snprintf(name, sizeof name, "%zu", i);
        inos[i] = meta_fixture_file(&f, META_ROOT_INO, name);
        write_inline(inos[i], models[i], 0, sizeof models[i]);
    }
    whole_migrate();
    ck_assert_int_gt(count_apart(), 0);
    ck_assert_int_gt(count_long_rows(), N_OLD / 2);
    write_inline(inos[0], models[0], 140, 10);
    write_inline(inos[N_OLD - 1], models[N_OLD - 1], 140, 10);
    for (unsigned step = 0; step < 2; step++) {
        meta_fixture_reopen(&f);
        whole_migrate();
        for (size_t i = 0; i < N_OLD; i++) {
            check_bytes(inos[i], models[i], sizeof models[i]);
        }
    }
    ck_assert_int_eq(count_long_rows(), 0);
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT count(*) FROM inline_upgrade"), 0);
}
END_TEST

/* Set the xattr to `size` random bytes, and read it back. */
static void set_xattr(uint64_t ino, size_t size)
{
    Gabion__GetXattrRequest request = GABION__GET_XATTR_REQUEST__INIT;
    Gabion__GetXattrReply *reply;
    uint8_t value[FILE_SIZE];

    for (size_t i = 0; i < size; i++) {
        value[i] = (uint8_t)draw(256);
    }
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, "user.a", value, size, 0),
                     0);
    request.ino = ino;
    request.name = meta_fixture_bytes("user.a");
    ck_assert_int_eq(meta_read_xattr(f.reader, &request, &reply), 0);
    ck_assert_int_eq(reply->error, 0);
    ck_assert_uint_eq(reply->value.len, size);
    ck_assert(size == 0 || memcmp(reply->value.data, value, size) == 0);
    gabion__get_xattr_reply__free_unpacked(reply, nullptr);
}

static int64_t count_long_values(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM xattr_value");
}

START_TEST(only_long_xattr_values_leave_their_rows)
{
    static const size_t sizes[] = { FILE_SIZE, 513, 512, 2000, 0, 600 };
    Gabion__RemoveXattr remove = GABION__REMOVE_XATTR__INIT;

    remove.ino = meta_fixture_file(&f, META_ROOT_INO, "file");
    remove.name = meta_fixture_bytes("user.a");
    set_xattr(remove.ino, FILE_SIZE);
    whole_migrate();
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        set_xattr(remove.ino, sizes[i]);
        ck_assert_int_eq(count_long_values(), sizes[i] > 512);
    }
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_REMOVE_XATTR, &remove)->error, 0);
    ck_assert_int_eq(count_long_values(), 0);
}
END_TEST

START_TEST(the_bytes_of_a_deleted_file_are_freed)
{
    Gabion__ReapOrphans reap = GABION__REAP_ORPHANS__INIT;
    uint64_t ino = meta_fixture_file(&f, META_ROOT_INO, "file");
    uint8_t model[FILE_SIZE];

    whole_migrate();
    write_inline(ino, model, 0, FILE_SIZE);
    set_xattr(ino, FILE_SIZE);
    ck_assert_int_eq(count_apart(), 1);
    ck_assert_int_eq(meta_fixture_unlink(&f, META_ROOT_INO, "file", false), 0);
    reap.n_ino = 1;
    reap.ino = &ino;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_REAP_ORPHANS, &reap)->error,
        0);
    ck_assert_int_eq(count_apart(), 0);
    ck_assert_int_eq(count_long_values(), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_inline");
    TCase *tcase = tcase_create("meta_inline");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 150);
    tcase_add_test(tcase, an_extent_leaves_its_row_when_it_outgrows_the_limit);
    tcase_add_test(tcase, bytes_survive_writes_cuts_and_clones_in_both_formats);
    tcase_add_test(tcase,
                   old_rows_move_in_steps_that_survive_restarts_and_writes);
    tcase_add_test(tcase, only_long_xattr_values_leave_their_rows);
    tcase_add_test(tcase, the_bytes_of_a_deleted_file_are_freed);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
