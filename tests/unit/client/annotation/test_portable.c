/* The form in which annotations leave a mount and return to it. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "common/mix64.h"
#include "tests/run_suite.h"

#include "client/annotation/portable.h"

static uint8_t packed[1u << 16];

static int read_nothing(void *, uint64_t, void *, size_t)
{
    return -EIO;
}

/* Export a file's record with `n` bytes each of random checksums and of text.
 */
static ProtobufCBinaryData export_sample(size_t n)
{
    static uint8_t checksums[20000];
    static uint8_t text[sizeof checksums];
    Gabion__S3__Annotation annotation = GABION__S3__ANNOTATION__INIT;
    Gabion__S3__Content content = GABION__S3__CONTENT__INIT;
    Gabion__S3__Object record = GABION__S3__OBJECT__INIT;
    struct portable_inode inode = { .bytes = { 7, 1 },
                                    .annotation.data = packed };
    ProtobufCBinaryData value;

    for (size_t i = 0; i < n; i++) {
        checksums[i] = (uint8_t)mix64(i);
    }
    content.part_checksums = (ProtobufCBinaryData){ n, checksums };
    content.upload_id = (ProtobufCBinaryData){ n, text };
    record.content = &content;
    record.version = 5;
    annotation.format = 1;
    annotation.object = &record;
    inode.annotation.len = gabion__s3__annotation__pack(&annotation, packed);
    ck_assert_int_eq(portable_export(&inode, read_nothing, nullptr, &value), 0);
    return value;
}

static int import_value(ProtobufCBinaryData value,
                        struct portable_import *ret_import)
{
    const struct portable_inode copy = { .bytes = { 8, 3 } };

    return portable_import(&copy, value, read_nothing, nullptr, ret_import);
}

START_TEST(only_a_value_that_is_too_long_loses_the_checksums_of_parts)
{
    static const size_t sizes[] = { 10, 3000, 20000 };
    ProtobufCBinaryData value = export_sample(sizes[_i]);
    Gabion__S3__Annotation *annotation;
    struct portable_import import;

    ck_assert_uint_le(value.len, PORTABLE_SIZE_WANTED);
    ck_assert_int_eq(import_value(value, &import), 0);
    annotation = gabion__s3__annotation__unpack(nullptr, import.annotation.len,
                                                import.annotation.data);
    ck_assert(record_is_intact(annotation->object, 3));
    ck_assert_uint_eq(annotation->object->version, 5);
    ck_assert_uint_eq(annotation->object->original_ino, 7);
    ck_assert_uint_eq(annotation->object->content->upload_id.len, sizes[_i]);
    ck_assert_uint_eq(annotation->object->content->part_checksums.len,
                      _i < 2 ? sizes[_i] : 0);
    gabion__s3__annotation__free_unpacked(annotation, nullptr);
    free(import.annotation.data);
    free(value.data);
}
END_TEST

START_TEST(a_damaged_value_is_invalid_or_harmless)
{
    ProtobufCBinaryData value = export_sample(_i == 0 ? 10 : 20000);
    size_t n_refused = 0;

    for (size_t i = 0; i < 2 * value.len; i++) {
        ProtobufCBinaryData damaged = { i % 2 == 0 ? value.len : i / 2,
                                        packed };
        struct portable_import import;
        int rc;

        memcpy(packed, value.data, value.len);
        packed[i / 2] ^= (uint8_t)(mix64(i) | 1u);
        rc = import_value(damaged, &import);
        ck_assert(rc == 0 || rc == -EINVAL);
        n_refused += rc != 0;
        free(import.annotation.data);
    }
    ck_assert_uint_gt(n_refused, value.len);
    free(value.data);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("portable");
    TCase *tcase = tcase_create("portable");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(
        tcase, only_a_value_that_is_too_long_loses_the_checksums_of_parts, 0,
        3);
    tcase_add_loop_test(tcase, a_damaged_value_is_invalid_or_harmless, 0, 2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
