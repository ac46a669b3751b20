/* Keys, conditions, version ids and the stored formats. */
#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "client/annotation/history_name.h"
#include "gateway/store/condition.h"
#include "gateway/store/content.h"
#include "gateway/store/key.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

static struct arena arena;

static void teardown(void)
{
    arena_close(&arena);
}

static const struct {
    const char *key;
    bool is_valid;
} keys[] = {
    { "a", true },
    { "a/b/", true },
    { "...", true },
    { "..a/.b", true },
    { " /\\\n", true },
    { "a/.gabion-s3", true },
    { ".gabion-s3x", true },
    { "", false },
    { "/", false },
    { "/a", false },
    { "a//b", false },
    { "a//", false },
    { ".", false },
    { "../a", false },
    { "a/..", false },
    { "a/./", false },
    { "\xff", false },
    { ".gabion-s3", false },
    { ".gabion-s3/versions/a", false },
};

START_TEST(only_plain_relative_paths_are_keys)
{
    ck_assert_int_eq(key_defect(keys[_i].key) == nullptr, keys[_i].is_valid);
}
END_TEST

static const struct {
    const char *list;
    bool matches_strongly;
    bool matches_weakly;
} lists[] = {
    { "\"ab\"", true, true },    { "ab", true, true },
    { "*", true, true },         { "\"x\", \"ab\"", true, true },
    { "W/\"ab\"", false, true }, { "\"a\",\"abc\"", false, false },
    { "\"*\"", false, false },   { "", false, false },
    { "\"ab", false, false },    { "W/", false, false },
};

START_TEST(a_list_of_etags_matches_by_whole_elements)
{
    ck_assert_int_eq(condition_lists_etag(lists[_i].list, "\"ab\"", false),
                     lists[_i].matches_strongly);
    ck_assert_int_eq(condition_lists_etag(lists[_i].list, "\"ab\"", true),
                     lists[_i].matches_weakly);
}
END_TEST

START_TEST(a_version_has_exactly_one_id)
{
    static const char *const malformed[] = {
        "",
        "1",
        "NULL",
        "0000000000000000",
        "00000000000000AB",
        "0x000000000000ab",
        "000000000000000ab",
    };
    uint64_t version;

    ck_assert(object_parse_version("00000000000000ab", &version));
    ck_assert_uint_eq(version, 0xab);
    ck_assert(object_parse_version("null", &version));
    ck_assert_uint_eq(version, 0);
    for (size_t i = 0; i < COUNT(malformed); i++) {
        ck_assert(!object_parse_version(malformed[i], &version));
    }
}
END_TEST

START_TEST(the_names_of_the_history_never_change)
{
    char path[HISTORY_NAME_SIZE];
    char key[HISTORY_NAME_PIECE + 2] = "";

    history_name_path("a/b c.txt", 1, path);
    ck_assert_str_eq(path, "a._b!`c..txt fffffffffffffffe");
    memset(key, 'k', sizeof(key) - 1);
    history_name_path(key, 0x10, path);
    ck_assert_str_eq(path + 199, "k/k ffffffffffffffef");
}
END_TEST

/* An object with an MD5, one part of 5 bytes, and version 2. */
static const uint8_t stored_object[] = "\x08\x01\x1a\x25\x12\x1a\x0a\x10"
                                       "0123456789abcdef"
                                       "\x10\x01\x32\x04\x08\x05\x10\x01"
                                       "\x29\x02\0\0\0\0\0\0\0";

START_TEST(a_stored_etag_lasts_until_the_bytes_change)
{
    struct fs_info info = {
        .ino = 7,
        .content_version = FS_CONTENT_PUBLISHED,
        .mode = S_IFREG,
        .annotation = { stored_object, sizeof(stored_object) - 1 },
    };
    struct object objects[3];

    for (size_t i = 0; i < COUNT(objects); i++, info.content_version++) {
        ck_assert_int_eq(object_describe(&info, &objects[i]), OBJECT_FILE);
        ck_assert_uint_eq(objects[i].version, i == 0 ? 2 : 0);
    }
    ck_assert_str_eq(objects[0].etag, "\"30313233343536373839616263646566-1\"");
    ck_assert_str_ne(objects[1].etag, objects[0].etag);
    ck_assert_str_ne(objects[2].etag, objects[1].etag);
}
END_TEST

START_TEST(an_annotation_of_a_later_format_is_refused)
{
    struct fs_annotation bytes = { (const uint8_t *)"\x08\x02", 2 };
    Gabion__S3__Annotation *annotation;

    ck_assert_int_eq(annotation_decode(&arena, bytes, &annotation), -EBADMSG);
}
END_TEST

START_TEST(the_most_parts_fit_an_annotation)
{
    struct content_part *parts =
        ARENA_NEW(&arena, struct content_part, CONTENT_PARTS_MAX);
    Gabion__S3__Annotation *annotation = annotation_new(&arena);
    struct fs_annotation bytes;
    struct content_part part;
    uint64_t offset = 0;

    for (uint32_t i = 0; i < CONTENT_PARTS_MAX; i++) {
        parts[i].size = (UINT64_C(4) << 30) + (_i == 0 ? i : i / 3000);
        parts[i].checksum =
            (struct s3_checksum){ S3_CHECKSUM_SHA256, 0, { (uint8_t)i } };
    }
    annotation->object = annotation_new_object(&arena);
    content_set_checksum(&arena, annotation->object->content,
                         &parts[0].checksum);
    content_set_parts(&arena, annotation->object->content, parts,
                      CONTENT_PARTS_MAX);
    bytes = annotation_encode(&arena, annotation);
    ck_assert_uint_lt(bytes.size, FS_ANNOTATION_MAX - (64u << 10));
    ck_assert_int_eq(annotation_decode(&arena, bytes, &annotation), 0);
    for (uint32_t i = 0; i < CONTENT_PARTS_MAX; offset += parts[i++].size) {
        if (i % 1000 == 0 || i % 1000 == 999) {
            ck_assert(
                content_get_part(annotation->object->content, i + 1, &part));
            ck_assert_uint_eq(part.offset, offset);
            ck_assert_uint_eq(part.size, parts[i].size);
            ck_assert(s3_checksum_is_equal(&part.checksum, &parts[i].checksum));
        }
    }
    ck_assert(!content_get_part(annotation->object->content, 0, &part));
    ck_assert(!content_get_part(annotation->object->content,
                                CONTENT_PARTS_MAX + 1, &part));
}
END_TEST

/* The second form is that of release 0.6.0. */
START_TEST(both_stored_forms_of_sha512_are_read)
{
    const struct s3_checksum sha512 = { S3_CHECKSUM_SHA512, 0, { [63] = 7 } };
    Gabion__S3__ExtendedChecksum apart = GABION__S3__EXTENDED_CHECKSUM__INIT;
    Gabion__S3__Annotation *annotation = annotation_new(&arena);
    Gabion__S3__Content *content;
    struct s3_checksum decoded;
    struct fs_annotation bytes;

    annotation->object = annotation_new_object(&arena);
    content = annotation->object->content;
    content_set_checksum(&arena, content, &sha512);
    if (_i == 1) {
        apart.algorithm = content->checksum_algorithm;
        apart.checksum = content->checksum;
        content->checksum_algorithm = S3_CHECKSUM_NONE;
        content->checksum.len = 0;
        content->extended_checksum = &apart;
    }
    bytes = annotation_encode(&arena, annotation);

    ck_assert_int_eq(annotation_decode(&arena, bytes, &annotation), 0);
    decoded = content_checksum(annotation->object->content);
    ck_assert(s3_checksum_is_equal(&decoded, &sha512));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("store_formats");
    TCase *tcase = tcase_create("store_formats");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_loop_test(tcase, only_plain_relative_paths_are_keys, 0,
                        COUNT(keys));
    tcase_add_loop_test(tcase, a_list_of_etags_matches_by_whole_elements, 0,
                        COUNT(lists));
    tcase_add_test(tcase, a_version_has_exactly_one_id);
    tcase_add_test(tcase, the_names_of_the_history_never_change);
    tcase_add_test(tcase, a_stored_etag_lasts_until_the_bytes_change);
    tcase_add_test(tcase, an_annotation_of_a_later_format_is_refused);
    tcase_add_loop_test(tcase, the_most_parts_fit_an_annotation, 0, 2);
    tcase_add_loop_test(tcase, both_stored_forms_of_sha512_are_read, 0, 2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
