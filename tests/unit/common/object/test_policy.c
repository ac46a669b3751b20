/* How policies are written. */
#include <errno.h>
#include <string.h>

#include <check.h>

#include "common/object/policy.h"
#include "tests/run_suite.h"

static const struct {
    const char *text;
    uint32_t k, m;
} good[] = {
    { "ec:4+2", 4, 2 },   { "ec:16+8", 16, 8 }, { "ec:2+0", 2, 0 },
    { "copies:1", 1, 0 }, { "copies:3", 1, 2 }, { "copies:9", 1, 8 },
};

START_TEST(a_policy_is_read_as_it_is_written)
{
    char text[POLICY_TEXT_SIZE];
    struct errmsg msg = { "" };
    uint32_t k = 0;
    uint32_t m = 0;
    uint32_t policy;

    ck_assert_int_eq(policy_parse(good[_i].text, &k, &m, &msg), 0);
    ck_assert_uint_eq(k, good[_i].k);
    ck_assert_uint_eq(m, good[_i].m);
    policy_print(k, m, text);
    ck_assert_str_eq(text, good[_i].text);
    policy = policy_pack(k, m);
    ck_assert_uint_ne(policy, 0);
    ck_assert(policy_is_valid(policy));
    ck_assert_uint_eq(policy_k(policy), k);
    ck_assert_uint_eq(policy_m(policy), m);
}
END_TEST

START_TEST(case_blanks_and_the_prefix_do_not_matter)
{
    static const char *const texts[] = { "4+2", "EC:4+2", " ec: 4 + 2\n" };

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        uint32_t k = 0;
        uint32_t m = 0;

        ck_assert_int_eq(policy_parse(texts[i], &k, &m, NULL), 0);
        ck_assert_uint_eq(policy_pack(k, m), policy_pack(4, 2));
    }
}
END_TEST

static const char *const bad[] = {
    "",         "ec:",     "ec:4",     "ec:4+",           "ec:+2",
    "ec:0+2",   "ec:17+2", "ec:4+9",   "ec:1 2+2",        "ec:4+-1",
    "4",        "rs:4+2",  "copies:",  "copies:0",        "copies:10",
    "copies:x", "default", "ec:4+2+1", "ec:4294967297+1",
};

START_TEST(other_words_are_no_policy)
{
    struct errmsg msg = { "" };
    uint32_t k;
    uint32_t m;

    ck_assert_int_eq(policy_parse(bad[_i], &k, &m, &msg), -EINVAL);
    ck_assert_ptr_nonnull(strstr(msg.text, "expected ec:K+M"));
}
END_TEST

START_TEST(a_choice_may_be_encrypted)
{
    static const char *const wrong[] = {
        "ec:4+2,",       "ec:4+2,plain",   ",encrypted",
        "encrypted",     "zstd",           "default,zstd,zstd",
        "default,zstd,", "default,zstd:9", "default,encrypted,encrypted"
    };
    char text[POLICY_TEXT_SIZE];
    struct errmsg msg = { "" };
    uint32_t suffixes;
    uint32_t policy;
    uint32_t k;
    uint32_t m;

    ck_assert_int_eq(
        policy_parse_full("ec:16+8,encrypted", &k, &m, &suffixes, &msg), 0);
    ck_assert_uint_eq(suffixes, POLICY_ENCRYPTED);
    policy = policy_encrypt(policy_pack(k, m));
    ck_assert(policy_is_valid(policy));
    ck_assert_uint_eq(policy_k(policy), 16);
    ck_assert_uint_eq(policy_m(policy), 8);
    policy_print_full(policy, text);
    ck_assert_str_eq(text, "ec:16+8,encrypted");
    ck_assert_int_eq(policy_parse_full("default", &k, &m, &suffixes, &msg), 0);
    ck_assert(suffixes == 0 && k == 0);
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        ck_assert_int_eq(policy_parse_full(wrong[i], &k, &m, &suffixes, &msg),
                         -EINVAL);
    }
}
END_TEST

START_TEST(compression_combines_with_encryption_in_any_order)
{
    static const struct objio_policy defaults = {
        .k = 4, .m = 2, .unit = 4096, .min_write = 6
    };
    static const char *const texts[] = { "ec:4+2,zstd,encrypted",
                                         "4+2, Encrypted, ZSTD" };
    char text[POLICY_TEXT_SIZE];
    struct errmsg msg = { "" };
    uint32_t suffixes;
    uint32_t policy;
    uint32_t k;
    uint32_t m;

    ck_assert_int_eq(policy_parse_full(texts[_i], &k, &m, &suffixes, &msg), 0);
    policy = policy_pack(k, m) | suffixes;
    ck_assert(policy_is_valid(policy));
    policy_print_full(policy, text);
    ck_assert_str_eq(text, texts[0]);
    policy &= ~POLICY_ENCRYPTED;
    policy_print_full(policy, text);
    ck_assert_str_eq(text, "ec:4+2,zstd");
    ck_assert(policy_to_objio(policy, &defaults).is_compressed);
    ck_assert_uint_eq(policy_to_objio(policy, &defaults).min_write, 6);
}
END_TEST

START_TEST(other_numbers_are_no_policy)
{
    ck_assert(policy_is_valid(0));
    ck_assert(!policy_is_valid(1));
    ck_assert(!policy_is_valid(policy_pack(17, 0)));
    ck_assert(!policy_is_valid(policy_pack(1, 9)));
    ck_assert(!policy_is_valid(UINT32_MAX));
    ck_assert(!policy_is_valid(policy_encrypt(0)));
    ck_assert(!policy_is_valid(POLICY_COMPRESSED));
    ck_assert(!policy_is_valid(policy_pack(4, 2) | 1u << 20));
}
END_TEST

static const struct {
    const char *text;
    const char *printed; /* NULL: it is invalid */
} tiered[] = {
    { "copies:3,SSD", "copies:3,ssd" },
    { "copies:3,ssd then 4+2,hdd after 30d",
      "copies:3,ssd then ec:4+2,hdd after 30d" },
    { "16+8,zstd,nvme then 16+8,encrypted,zstd,nvme after 3650d",
      "ec:16+8,nvme,zstd,encrypted then ec:16+8,nvme,zstd after 3650d" },
    { "copies:2 then copies:1 after never",
      "copies:2 then copies:1 after never" },
    { "copies:2 then 2+1 after 101d", "copies:2 then ec:2+1 after 105d" },
    { "copies:2,ssd,hdd", NULL },
    { "copies:2,any", NULL },
    { "copies:2 then 2+1", NULL },
    { "copies:2 then default after 1d", NULL },
    { "copies:2 then 2+1 after 0", NULL },
    { "copies:2 then 2+1 after 3651d", NULL },
    { "copies:2 then 2+1 after 1d then 4+2 after 2d", NULL },
};

START_TEST(classes_and_tiers_fit_into_the_number)
{
    char text[POLICY_TEXT_SIZE];
    uint32_t k, m, rest;
    int rc = policy_parse_full(tiered[_i].text, &k, &m, &rest, NULL);

    ck_assert_int_eq(rc, tiered[_i].printed != NULL ? 0 : -EINVAL);
    if (rc == 0) {
        ck_assert(policy_is_valid(policy_pack(k, m) | rest));
        policy_print_full(policy_pack(k, m) | rest, text);
        ck_assert_str_eq(text, tiered[_i].printed);
    }
}
END_TEST

START_TEST(an_id_has_room_for_its_class_in_every_realm)
{
    for (uint32_t realm = 0; realm <= OBJECT_REALM_LAST; realm++) {
        for (uint32_t key = 0; key <= OBJECT_KEYS_MAX; key++) {
            const uint64_t session = _i == 0 ? 5 : OBJECT_SESSION_SHARD;
            struct object_id plain = { session, 4 + DISK_CLASS_SSD };
            struct object_id marked;

            object_id_set_realm(&plain, realm);
            marked = plain;
            object_id_mark(&marked);
            if (key != 0) {
                object_id_set_key(&plain, key);
                object_id_set_key(&marked, key);
            }
            ck_assert(object_id_class(&plain) == DISK_CLASS_ANY &&
                      object_id_class(&marked) == DISK_CLASS_SSD &&
                      object_id_realm(&marked) == realm &&
                      object_id_key(&marked) == key &&
                      object_id_session(&marked) == session &&
                      marked.session <= INT64_MAX);
        }
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("policy");
    TCase *tcase = tcase_create("policy");

    tcase_add_loop_test(tcase, a_policy_is_read_as_it_is_written, 0,
                        sizeof good / sizeof good[0]);
    tcase_add_loop_test(tcase, other_words_are_no_policy, 0,
                        sizeof bad / sizeof bad[0]);
    tcase_add_test(tcase, a_choice_may_be_encrypted);
    tcase_add_loop_test(
        tcase, compression_combines_with_encryption_in_any_order, 0, 2);
    tcase_add_test(tcase, other_numbers_are_no_policy);
    tcase_add_test(tcase, case_blanks_and_the_prefix_do_not_matter);
    tcase_add_loop_test(tcase, classes_and_tiers_fit_into_the_number, 0,
                        sizeof tiered / sizeof *tiered);
    tcase_add_loop_test(tcase, an_id_has_room_for_its_class_in_every_realm, 0,
                        2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
