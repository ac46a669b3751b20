/* The trash of one shard. The fixture runs fsck's rules after each test. */
#include <errno.h>

#include <check.h>

#include "cluster/meta/trash_key.h"
#include "common/feature.h"
#include "storaged/meta/trash/trash_read.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned ROOT = 1;
constexpr int SIZE = 10000;

#define OK(call) ck_assert_int_eq(call, 0)
#define EXPECT(query, n) \
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT " query), n)

static struct meta_fixture f;
static uint64_t file;

static int change(Gabion__ChangeTrash *op)
{
    return meta_fixture_apply_own(&f, GABION__OP__BODY_CHANGE_TRASH, op)->error;
}

static void turn(bool is_on)
{
    Gabion__ChangeTrash op = GABION__CHANGE_TRASH__INIT;

    op.turns_on = is_on;
    op.turns_off = !is_on;
    OK(change(&op));
}

static void setup(void)
{
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;

    meta_fixture_open(&f);
    migrate.feature_level = FEATURE_LEVEL_TRASH;
    OK(meta_fixture_apply_own(&f, GABION__OP__BODY_MIGRATE, &migrate)->error);
    turn(true);
    meta_fixture_reopen(&f);
    file = meta_fixture_file(&f, ROOT, "file");
    OK(meta_fixture_write(&f, file, 0, SIZE));
}

static void teardown(void)
{
    meta_fixture_check_and_close(&f);
}

static int restore(uint64_t ino, const char *was, const char *name)
{
    const ProtobufCBinaryData old_name = meta_fixture_bytes(was);
    Gabion__Link op = GABION__LINK__INIT;
    uint8_t space[TRASH_KEY_MAX];

    op.ino = ino;
    op.parent = ROOT;
    op.name = meta_fixture_bytes(name);
    op.restores = trash_key(ROOT, &old_name, space);
    return meta_fixture_run(&f, GABION__OP__BODY_LINK, &op)->error;
}

static Gabion__ReadTrashReply *list(void)
{
    const Gabion__ReadTrashRequest request = GABION__READ_TRASH_REQUEST__INIT;
    Gabion__ReadTrashReply *page;

    meta_fixture_reach_floor(&f);
    OK(trash_read(f.reader, &request, &page));
    ck_assert_uint_gt(page->n_entry, 0);
    return page;
}

/* Consumes the page. */
static void delete_first(Gabion__ReadTrashReply *page)
{
    Gabion__ChangeTrash op = GABION__CHANGE_TRASH__INIT;

    op.entry = page->entry;
    op.n_entry = 1;
    OK(change(&op));
    gabion__read_trash_reply__free_unpacked(page, nullptr);
}

START_TEST(a_file_that_a_gateway_removes_comes_back_once)
{
    Gabion__Remove op = GABION__REMOVE__INIT;

    op.parent = ROOT;
    op.name = meta_fixture_bytes("file");
    OK(meta_fixture_run(&f, GABION__OP__BODY_REMOVE, &op)->error);
    EXPECT("size FROM trash_total", SIZE);
    ck_assert_int_eq(meta_fixture_link(&f, file, ROOT, "back"), ENOENT);
    ck_assert_int_eq(restore(file, "other", "back"), ENOENT);
    OK(restore(file, "file", "back"));
    ck_assert_int_eq(restore(file, "file", "twice"), ENOENT);
    ck_assert_uint_eq(meta_fixture_attr(&f, file).allocated, SIZE);
    EXPECT("size FROM trash_total", 0);
}
END_TEST

START_TEST(a_restore_replaces_nothing)
{
    uint64_t directory = meta_fixture_directory(&f, ROOT, "d");

    OK(meta_fixture_unlink(&f, ROOT, "d", true));
    ck_assert_int_eq(restore(directory, "d", "file"), EEXIST);
    OK(restore(directory, "d", "d"));
    (void)meta_fixture_file(&f, directory, "inside");
}
END_TEST

START_TEST(an_inode_lasts_until_its_last_entry_is_deleted)
{
    for (int i = 0; i < 3; i++) {
        OK(meta_fixture_link(&f, file, ROOT, i == 0 ? "a" : "b"));
        OK(meta_fixture_unlink(&f, ROOT, i == 0 ? "a" : "b", false));
    }
    turn(false);
    OK(meta_fixture_unlink(&f, ROOT, "file", false));
    EXPECT("n FROM trash_total", 2);
    delete_first(list());
    EXPECT("count(*) FROM orphan", 0);
    delete_first(list());
    EXPECT("count(*) FROM orphan", 1);
}
END_TEST

START_TEST(a_late_expiry_spares_a_newer_removal)
{
    Gabion__ReadTrashReply *page;

    OK(meta_fixture_unlink(&f, ROOT, "file", false));
    page = list();
    OK(restore(file, "file", "file"));
    OK(meta_fixture_unlink(&f, ROOT, "file", false));
    delete_first(page);
    EXPECT("n FROM trash_total", 1);
}
END_TEST

START_TEST(a_size_counts_while_only_the_trash_keeps_the_file)
{
    meta_fixture_migrate(&f, FEATURE_LEVEL_TRASH_SERIES);
    OK(meta_fixture_link(&f, file, ROOT, "x"));
    OK(meta_fixture_link(&f, file, ROOT, "y"));
    OK(meta_fixture_unlink(&f, ROOT, "x", false));
    OK(meta_fixture_unlink(&f, ROOT, "y", false));
    OK(meta_fixture_unlink(&f, ROOT, "file", false));
    delete_first(list());
    EXPECT("size FROM trash_total", SIZE);
    OK(restore(file, "x", "x"));
    EXPECT("size FROM trash_total", 0);
    turn(false);
    OK(meta_fixture_unlink(&f, ROOT, "x", false));
    EXPECT("size FROM trash_total", SIZE);
}
END_TEST

/* The entries of a directory, or of one name in it; -1: cannot select. */
static int count_place(uint64_t directory, const char *name)
{
    const ProtobufCBinaryData bytes =
        meta_fixture_bytes(name != nullptr ? name : "x");
    Gabion__ReadTrashRequest request = GABION__READ_TRASH_REQUEST__INIT;
    uint8_t space[TRASH_KEY_MAX];
    ProtobufCBinaryData place = trash_key(directory, &bytes, space);
    Gabion__ReadTrashReply *page;
    int n;

    place.len -= name == nullptr;
    request.place = &place;
    request.n_place = 1;
    meta_fixture_reach_floor(&f);
    OK(trash_read(f.reader, &request, &page));
    OK(page->error);
    n = page->is_selective ? (int)page->n_entry : -1;
    gabion__read_trash_reply__free_unpacked(page, nullptr);
    return n;
}

START_TEST(places_are_selected_once_all_entries_are_indexed)
{
    uint64_t directory = meta_fixture_directory(&f, ROOT, "d");

    OK(meta_fixture_link(&f, file, directory, "a"));
    OK(meta_fixture_unlink(&f, directory, "a", false));
    OK(meta_fixture_link(&f, file, directory, "a"));
    OK(meta_fixture_unlink(&f, ROOT, "file", false));
    ck_assert_int_eq(count_place(ROOT, nullptr), -1);
    OK(restore(file, "file", "file2"));
    ck_assert_int_eq(count_place(ROOT, nullptr), -1);
    OK(meta_fixture_unlink(&f, directory, "a", false));
    OK(meta_fixture_unlink(&f, ROOT, "file2", false));
    OK(meta_fixture_unlink(&f, ROOT, "d", true));
    ck_assert_int_eq(count_place(ROOT, nullptr), 2);
    ck_assert_int_eq(count_place(ROOT, "file"), 0);
    ck_assert_int_eq(count_place(ROOT, "file2"), 1);
    ck_assert_int_eq(count_place(directory, nullptr), 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("trash_rows");
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_file_that_a_gateway_removes_comes_back_once);
    tcase_add_test(tcase, a_restore_replaces_nothing);
    tcase_add_test(tcase, an_inode_lasts_until_its_last_entry_is_deleted);
    tcase_add_test(tcase, a_late_expiry_spares_a_newer_removal);
    tcase_add_test(tcase, a_size_counts_while_only_the_trash_keeps_the_file);
    tcase_add_test(tcase, places_are_selected_once_all_entries_are_indexed);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
