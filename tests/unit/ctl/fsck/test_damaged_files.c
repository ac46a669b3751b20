/* From damage of objects to damage of files. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "ctl/fsck/damaged_files.h"
#include "tests/run_suite.h"

#define MIB (1u << 20)

static struct damaged_files files;

static void teardown(void)
{
    damaged_files_clear(&files);
}

static void add(struct object_extent extent, struct data_damage damage)
{
    ck_assert_int_eq(damaged_files_add(&files, &extent, &damage, 1), 0);
}

static void name(uint64_t ino, const char *path)
{
    struct damaged_file *file = damaged_files_find(&files, ino);

    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(damaged_file_add_path(file, strdup(path)), 0);
}

static void print_json(const struct damaged_files *list, FILE *file)
{
    json_print(damaged_files_json(list), file);
}

static char *print(void (*how)(const struct damaged_files *files, FILE *file))
{
    char *text = NULL;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);

    how(&files, file);
    (void)fclose(file);
    return text;
}

START_TEST(only_files_with_bytes_in_the_damage_are_concerned)
{
    const struct data_damage damage = { MIB, 2 * MIB, DATA_LOST };

    add((struct object_extent){ 7, 0, MIB, 0 }, damage);
    add((struct object_extent){ 8, 0, 100, MIB - 50 }, damage);
    add((struct object_extent){ 9, 5000, 3 * MIB, 0 }, damage);
    add((struct object_extent){ 10, 0, MIB, 2 * MIB }, damage);
    ck_assert_int_eq(damaged_files_group(&files), 0);
    ck_assert_uint_eq(files.n_files, 2);
    ck_assert_ptr_null(damaged_files_find(&files, 7));
    ck_assert_ptr_null(damaged_files_find(&files, 10));
    ck_assert_uint_eq(damaged_files_find(&files, 8)->first->from, 50);
    ck_assert_uint_eq(damaged_files_find(&files, 8)->first->end, 100);
    ck_assert_uint_eq(damaged_files_find(&files, 9)->first->from, 5000 + MIB);
    ck_assert_uint_eq(damaged_files_find(&files, 9)->first->end,
                      5000 + 2 * MIB);
}
END_TEST

START_TEST(what_lies_side_by_side_is_told_as_one)
{
    add((struct object_extent){ 7, MIB, MIB, 0 },
        (struct data_damage){ 0, MIB, DATA_LOST });
    add((struct object_extent){ 7, 0, MIB, 0 },
        (struct data_damage){ 0, MIB, DATA_LOST });
    add((struct object_extent){ 7, 2 * MIB, MIB, 0 },
        (struct data_damage){ 0, MIB, DATA_DEGRADED });
    ck_assert_int_eq(damaged_files_group(&files), 0);
    ck_assert_uint_eq(files.n_files, 1);
    ck_assert_uint_eq(files.files[0].n_ranges, 2);
    ck_assert_uint_eq(files.files[0].first[0].end, 2 * MIB);
    ck_assert_int_eq(files.files[0].state, DATA_LOST);
}
END_TEST

START_TEST(people_read_paths_the_worst_first)
{
    char *text;

    add((struct object_extent){ 7, 0, 10, 0 },
        (struct data_damage){ 0, 10, DATA_DEGRADED });
    add((struct object_extent){ 8, 0, 10, 0 },
        (struct data_damage){ 0, 10, DATA_LOST });
    ck_assert_int_eq(damaged_files_group(&files), 0);
    name(7, "/a/first");
    name(7, "/b\n\033[2J");
    name(8, "/c");
    text = print(damaged_files_print);
    ck_assert_str_eq(text,
                     "  /c: bytes 0-9 are lost, the rest is readable\n"
                     "  /a/first: degraded, readable, being repaired\n"
                     "  /b\\012\\033[2J: degraded, readable, being repaired\n");
    free(text);
    text = print(print_json);
    ck_assert_ptr_nonnull(strstr(
        text, "{\"inode\":8,\"state\":\"lost\",\"paths\":[\"/c\"],\"ranges\":[{"
              "\"from\":0,\"end\":10,\"state\":\"lost\"}],\"stored_inode\":8},{"
              "\"inode\":7"));
    free(text);
}
END_TEST

START_TEST(programs_read_any_name)
{
    char *text;

    add((struct object_extent){ 7, 0, 10, 0 },
        (struct data_damage){ 0, 10, DATA_LOST });
    ck_assert_int_eq(damaged_files_group(&files), 0);
    name(7, "/\"caf\xc3\xa9\" \xe2\x82\xac\n\xe9\xed\xa0\x80");
    text = print(print_json);
    ck_assert_ptr_nonnull(strstr(text, "\"/\\\"caf\xc3\xa9\\\" \xe2\x82\xac\\n"
                                       "\\udce9\\udced\\udca0\\udc80\""));
    free(text);
}
END_TEST

START_TEST(json_keeps_large_numbers_and_names_that_look_like_escapes)
{
    char *text;

    add((struct object_extent){ 7, UINT64_MAX - 10, 10, 0 },
        (struct data_damage){ 0, 10, DATA_LOST });
    ck_assert_int_eq(damaged_files_group(&files), 0);
    name(7, "\\u0000dc80");
    name(7, "\\u0000#1");
    name(7, "\"\\\xff");
    text = print(print_json);
    ck_assert_str_eq(text,
                     "[{\"inode\":7,\"state\":\"lost\",\"paths\":["
                     "\"\\\\u0000dc80\",\"\\\\u0000#1\",\"\\\"\\\\\\udcff\"],"
                     "\"ranges\":[{\"from\":18446744073709551605,"
                     "\"end\":18446744073709551615,\"state\":\"lost\"}],"
                     "\"stored_inode\":7}]\n");
    free(text);
}
END_TEST

START_TEST(nothing_is_nothing)
{
    char *text;

    ck_assert_int_eq(damaged_files_group(&files), 0);
    ck_assert_ptr_null(damaged_files_find(&files, 7));
    text = print(damaged_files_print);
    ck_assert_str_eq(text, "");
    free(text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("damaged_files");
    TCase *tcase = tcase_create("damaged_files");

    tcase_add_checked_fixture(tcase, NULL, teardown);
    tcase_add_test(tcase, only_files_with_bytes_in_the_damage_are_concerned);
    tcase_add_test(tcase, what_lies_side_by_side_is_told_as_one);
    tcase_add_test(tcase, people_read_paths_the_worst_first);
    tcase_add_test(tcase, programs_read_any_name);
    tcase_add_test(tcase,
                   json_keeps_large_numbers_and_names_that_look_like_escapes);
    tcase_add_test(tcase, nothing_is_nothing);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
