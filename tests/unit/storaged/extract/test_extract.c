/* The parts of `gabion extract`: blocks out of a data directory that nobody
 * serves, and what is to be copied. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "storaged/extract/block_source.h"
#include "storaged/extract/extract.h"
#include "storaged/extract/file_copy.h"
#include "storaged/extract/ino_paths.h"
#include "storaged/extract/tree_copy.h"
#include "storaged/meta/db/meta_db.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

#define LENGTH 20000u

static char data[96]; /* a data directory, whose blocks are the fixture's */
static char copy[96]; /* of the index */

static void setup(void)
{
    char link[128];

    fixture_setup();
    (void)snprintf(data, sizeof data, "%s.data", fixture_dir);
    (void)snprintf(copy, sizeof copy, "%s.index", fixture_dir);
    (void)snprintf(link, sizeof link, "%s/blocks", data);
    ck_assert_int_eq(mkdir(data, 0700), 0);
    ck_assert_int_eq(symlink(fixture_dir, link), 0);
}

static void teardown(void)
{
    char link[128];

    (void)snprintf(link, sizeof link, "%s/blocks", data);
    (void)unlink(link);
    (void)rmdir(data);
    fixture_teardown();
}

/* Three blocks, and a store that is closed. */
static void fill(void)
{
    struct block_store *store = fixture_open();

    for (uint32_t i = 0; i < 3; i++) {
        struct block_key key = fixture_key(5, 0, i);

        ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    }
    block_store_close(store);
}

static struct block_source *open_source(void)
{
    struct block_source *source = NULL;
    struct errmsg msg = { "" };

    ck_assert_msg(block_source_open(data, copy, &source, &msg) == 0, "%s",
                  msg.text);
    return source;
}

/* All of a block, and a piece from its middle to behind its end. */
static void check_block(struct block_source *source, uint32_t index)
{
    struct block_key key = fixture_key(5, 0, index);
    uint8_t expected[LENGTH];
    uint8_t bytes[LENGTH];
    struct block_read read = { 0 };

    fixture_fill(&key, 0, LENGTH, expected);
    ck_assert_int_eq(block_source_get(source, &key, 0, LENGTH, bytes, &read),
                     0);
    ck_assert_uint_eq(read.length, LENGTH);
    ck_assert_mem_eq(bytes, expected, LENGTH);
    ck_assert_int_eq(
        block_source_get(source, &key, 16384, LENGTH, bytes, &read), 0);
    ck_assert_uint_eq(read.length, LENGTH - 16384);
    ck_assert_uint_eq(read.block_size, LENGTH);
    ck_assert_mem_eq(bytes, expected + 16384, read.length);
}

START_TEST(blocks_are_found_by_the_index)
{
    struct block_key other = fixture_key(6, 0, 0);
    struct block_source *source;
    uint8_t byte;
    struct block_read read = { 0 };

    fill();
    source = open_source();
    ck_assert_uint_eq(block_source_count(source), 3);
    check_block(source, 0);
    check_block(source, 2);
    ck_assert_int_eq(block_source_get(source, &other, 0, 1, &byte, &read),
                     -ENOENT);
    block_source_close(source);
    ck_assert_int_ne(access(copy, F_OK), 0);
}
END_TEST

START_TEST(lost_index_is_made_up_for_by_the_segments)
{
    struct block_source *source;
    char path[128];

    fill();
    fixture_lose_index();
    source = open_source();
    ck_assert_uint_eq(block_source_count(source), 3);
    check_block(source, 1);
    block_source_close(source);
    /* Nothing is written to the source. */
    ck_assert_int_ne(access(fixture_index("", path), F_OK), 0);
}
END_TEST

static void put_and_die(struct block_store *store, int fd)
{
    (void)fd;
    for (uint32_t i = 0; i < 3; i++) {
        struct block_key key = fixture_key(5, 0, i);

        ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    }
}

START_TEST(blocks_of_a_killed_daemon_are_found)
{
    struct block_source *source;
    uint8_t none;

    (void)fixture_run_and_kill(put_and_die, &none, 0);
    source = open_source();
    check_block(source, 0);
    check_block(source, 2);
    block_source_close(source);
}
END_TEST

START_TEST(damage_is_never_handed_out)
{
    struct block_key key = fixture_key(5, 0, 0);
    struct block_source *source;
    uint8_t bytes[LENGTH];
    struct block_read read = { 0 };
    char path[128];
    FILE *file;

    fill();
    ck_assert(fixture_segment(0, path));
    file = fopen(path, "r+");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(fseek(file, 10000, SEEK_SET), 0);
    ck_assert_uint_eq(fwrite("rot", 1, 3, file), 3);
    ck_assert_int_eq(fclose(file), 0);
    source = open_source();
    ck_assert_int_eq(block_source_get(source, &key, 0, LENGTH, bytes, &read),
                     -EBADMSG);
    /* Its first unit is sound. */
    ck_assert_int_eq(block_source_get(source, &key, 0, 4096, bytes, &read), 0);
    check_block(source, 1);
    block_source_close(source);
}
END_TEST

START_TEST(directory_without_blocks_is_told)
{
    struct block_source *source;
    struct errmsg msg = { "" };

    ck_assert_int_eq(block_source_open("/proc", copy, &source, &msg), -ENOENT);
    ck_assert_ptr_nonnull(strstr(msg.text, "/proc"));
}
END_TEST

START_TEST(metadata_older_than_the_blocks_is_not_everything)
{
    const struct meta_shard_id all = { 0, 0, 1023 };
    char to[] = "/tmp/gabion-test-out-XXXXXX";
    char meta[128];
    char database[160];
    char text[1024];
    FILE *report = fmemopen(text, sizeof text, "w");
    struct extract_options options = { .dirs = (const char *[]){ data },
                                       .n_dirs = 1,
                                       .to = to };
    struct errmsg msg = { "" };
    enum extract_result result;

    fill();
    (void)snprintf(meta, sizeof meta, "%s/meta", data);
    (void)snprintf(database, sizeof database, "%s/shard-0.db", meta);
    ck_assert_int_eq(mkdir(meta, 0700), 0);
    ck_assert_int_eq(meta_db_create(database, 1, &all, 1, NULL, &msg), 0);
    ck_assert_ptr_nonnull(mkdtemp(to));
    result = extract_run(&options, report, NULL, &msg);
    ck_assert_int_eq(fclose(report), 0);
    file_copy_remove(database);
    ck_assert_int_eq(rmdir(meta), 0);
    ck_assert_int_eq(rmdir(to), 0);
    ck_assert_msg(result == EXTRACT_INCOMPLETE, "%s", msg.text);
    ck_assert_ptr_nonnull(strstr(text, "end in -wal"));
}
END_TEST

static const struct {
    const char *path;
    bool is_wanted;
} paths[] = {
    { "/home", true },          { "/home/ann", true },
    { "/home/ann/x/y", true },  { "/home/bob", false },
    { "/home/annabel", false }, { "/hom", false },
    { "/etc", true },           { "/etcetera", false },
    { "/var", false },
};

START_TEST(wanted_paths_and_the_way_to_them_are_copied)
{
    char home[] = "/home/ann";
    char etc[] = "/etc";
    char *only[] = { home, etc };

    ck_assert_int_eq(tree_copy_is_wanted(only, 2, paths[_i].path),
                     paths[_i].is_wanted);
    ck_assert(tree_copy_is_wanted(NULL, 0, paths[_i].path));
}
END_TEST

START_TEST(places_of_many_inodes_are_remembered)
{
    struct hash_table places = { 0 };
    char text[32];

    ck_assert_ptr_null(ino_paths_get(&places, 1));
    for (uint64_t i = 1; i <= 5000; i++) {
        (void)snprintf(text, sizeof text, "/%d", (int)i);
        ck_assert_int_eq(ino_paths_add(&places, i << 20, text), 0);
    }
    ck_assert_str_eq(ino_paths_get(&places, 77u << 20), "/77");
    ck_assert_str_eq(ino_paths_get(&places, 5000ull << 20), "/5000");
    ck_assert_ptr_null(ino_paths_get(&places, 5001ull << 20));
    ino_paths_clear(&places);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("extract");
    TCase *tcase = tcase_create("extract");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, blocks_are_found_by_the_index);
    tcase_add_test(tcase, lost_index_is_made_up_for_by_the_segments);
    tcase_add_test(tcase, blocks_of_a_killed_daemon_are_found);
    tcase_add_test(tcase, damage_is_never_handed_out);
    tcase_add_test(tcase, directory_without_blocks_is_told);
    tcase_add_test(tcase, metadata_older_than_the_blocks_is_not_everything);
    tcase_add_loop_test(tcase, wanted_paths_and_the_way_to_them_are_copied, 0,
                        (int)(sizeof paths / sizeof *paths));
    tcase_add_test(tcase, places_of_many_inodes_are_remembered);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
