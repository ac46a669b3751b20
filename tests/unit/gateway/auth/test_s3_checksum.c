#include <errno.h>
#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/auth/s3_checksum.h"

/* The checksums of an object with the parts "1234" and "56789". */
static const struct {
    const char *algorithm;
    const char *type;
    const char *text;
} objects[] = {
    { "crc32", "FULL_OBJECT", "y/Q5Jg==" },
    { "crc32c", "FULL_OBJECT", "4waSgw==" },
    { "crc64nvme", nullptr, "rosUhgp5mIg=" },
    { "crc32", nullptr, "rBMwBw==-2" },
    { "sha256", "COMPOSITE", "bnRBBTileCDVQlLT/6fZJGrqcf3O3X6G8kD8V7zZqxQ=-2" },
};

static void add_part(struct s3_checksum_state *object,
                     enum s3_checksum_type type,
                     const char *bytes)
{
    struct s3_checksum_state state;
    struct s3_checksum part;

    ck_assert_int_eq(s3_checksum_init(&state, object->algorithm), 0);
    s3_checksum_update(&state, bytes, strlen(bytes));
    ck_assert_int_eq(s3_checksum_finish(&state, &part), 0);
    s3_checksum_close(&state);
    s3_checksum_add_part(object, type, &part, strlen(bytes));
}

START_TEST(parts_combine_to_the_checksum_of_the_object)
{
    enum s3_checksum_algorithm algorithm =
        s3_checksum_by_name(objects[_i].algorithm);
    char text[S3_CHECKSUM_TEXT_SIZE];
    struct s3_checksum_state state;
    struct s3_checksum combined;
    struct s3_checksum parsed;
    enum s3_checksum_type type;

    ck_assert_int_eq(
        s3_checksum_choose_type(algorithm, objects[_i].type, &type), 0);
    ck_assert_int_eq(s3_checksum_init(&state, algorithm), 0);
    add_part(&state, type, "1234");
    add_part(&state, type, "56789");
    ck_assert_int_eq(s3_checksum_finish(&state, &combined), 0);
    s3_checksum_close(&state);
    s3_checksum_format(&combined, text);
    ck_assert_str_eq(text, objects[_i].text);
    ck_assert_int_eq(s3_checksum_parse(algorithm, text, &parsed), 0);
    ck_assert(s3_checksum_is_equal(&parsed, &combined));
    ck_assert_uint_eq(parsed.n_parts, combined.n_parts);
}
END_TEST

START_TEST(impossible_types_and_values_are_rejected)
{
    enum s3_checksum_type type;
    struct s3_checksum checksum;

    ck_assert_int_eq(
        s3_checksum_choose_type(S3_CHECKSUM_SHA1, "FULL_OBJECT", &type),
        -EINVAL);
    ck_assert_int_eq(
        s3_checksum_choose_type(S3_CHECKSUM_CRC64NVME, "COMPOSITE", &type),
        -EINVAL);
    ck_assert_int_eq(s3_checksum_parse(S3_CHECKSUM_SHA1, "y/Q5Jg==", &checksum),
                     -EINVAL);
    ck_assert_int_eq(
        s3_checksum_parse(S3_CHECKSUM_CRC32, "y/Q5Jg==-0", &checksum), -EINVAL);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("s3_checksum");
    TCase *tcase = tcase_create("s3_checksum");

    tcase_add_loop_test(tcase, parts_combine_to_the_checksum_of_the_object, 0,
                        sizeof objects / sizeof *objects);
    tcase_add_test(tcase, impossible_types_and_values_are_rejected);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
