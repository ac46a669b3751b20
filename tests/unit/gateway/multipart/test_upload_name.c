/* The ids of uploads and the names of their directories. */
#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/multipart/upload_name.h"

START_TEST(names_sort_by_key_and_then_by_time)
{
    static const char *const keys[] = { "\1",  "a",  "a\1",     "a.b",
                                        "a/b", "a0", "\xc3\xa4" };
    static const int64_t times_ns[] = { 1, 255, 256, INT64_MAX };
    struct upload_name previous = { "" };

    for (size_t k = 0; k < sizeof keys / sizeof keys[0]; k++) {
        for (size_t t = 0; t < sizeof times_ns / sizeof times_ns[0]; t++) {
            struct upload_name name =
                upload_name_of(keys[k], upload_id_new(times_ns[t], ~t));

            ck_assert_str_gt(name.text, previous.text);
            ck_assert(!upload_name_is_above(name.text, keys[k]));
            ck_assert(k == 0 || upload_name_is_above(name.text, keys[k - 1]));
            previous = name;
        }
    }
}
END_TEST

START_TEST(a_long_key_is_cut_to_its_stem)
{
    struct upload_id id = upload_id_new(7, 8);
    struct upload_id parsed;
    struct upload_name name;
    char key[1025] = "";

    memset(key, 'k', sizeof key - 1);
    name = upload_name_of(key, id);
    ck_assert(upload_name_parse(name.text, &parsed));
    ck_assert_mem_eq(&parsed, &id, sizeof id);

    key[UPLOAD_STEM_SIZE_MAX] = 'a';
    ck_assert(!upload_name_is_above(name.text, key));
    key[UPLOAD_STEM_SIZE_MAX - 1] = 'a';
    ck_assert(upload_name_is_above(name.text, key));
}
END_TEST

START_TEST(only_32_hexadecimal_digits_are_an_id)
{
    struct upload_id id;

    ck_assert(upload_id_parse("0123456789abcdef0123456789abcdef", &id));
    ck_assert(!upload_id_parse("0123456789abcdef0123456789abcde", &id));
    ck_assert(!upload_id_parse("0123456789abcdef0123456789abcdef0", &id));
    ck_assert(!upload_id_parse("../3456789abcdef0123456789abcdef", &id));
    ck_assert(!upload_id_parse("", &id));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("upload_name");
    TCase *tcase = tcase_create("all");

    tcase_add_test(tcase, names_sort_by_key_and_then_by_time);
    tcase_add_test(tcase, a_long_key_is_cut_to_its_stem);
    tcase_add_test(tcase, only_32_hexadecimal_digits_are_an_id);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
