/* Digests, and the access keys that are derived with them. The expected values
 * come from Python's hashlib and hmac. */
#include <errno.h>
#include <string.h>

#include <check.h>

#include "common/crypto/access_key.h"
#include "common/crypto/digest.h"
#include "common/encoding.h"
#include "tests/run_suite.h"

/* HMACs of "message" under a key of the letter k. */
static const struct {
    enum digest_kind kind;
    size_t key_size;
    const char *hmac;
} hmacs[] = {
    { DIGEST_MD5, 4, "161e451bbd7436f958e1be75940d11d1" },
    { DIGEST_SHA1, 40, "de462faed6988717dedddb1654e40327b2800393" },
    { DIGEST_SHA256, 64,
      "890f3a16e0ca0aaa3bf180f70fa8e3970b3fd6505e98fde157988dcc19d1685c" },
    { DIGEST_SHA256, 65,
      "0c256505306af48015530c139bb7add5ad7a6a9291cd511278a067e765816fbd" },
};

static void assert_hex(const uint8_t *value, const char *expected)
{
    char text[ENCODING_HEX_SIZE(DIGEST_SHA256_SIZE)];

    encoding_to_hex(value, strlen(expected) / 2, text);
    ck_assert_str_eq(text, expected);
}

START_TEST(finish_begins_an_empty_message)
{
    uint8_t value[DIGEST_MD5_SIZE];
    struct digest *digest;

    ck_assert_int_eq(digest_new(DIGEST_MD5, &digest), 0);
    digest_update(digest, "a", 1);
    digest_update(digest, "bc", 2);
    ck_assert_int_eq(digest_finish(digest, value), 0);
    assert_hex(value, "900150983cd24fb0d6963f7d28e17f72");
    ck_assert_int_eq(digest_finish(digest, value), 0);
    assert_hex(value, "d41d8cd98f00b204e9800998ecf8427e");
    digest_free(digest);
}
END_TEST

START_TEST(hmac_may_overwrite_its_key)
{
    uint8_t key[80];

    memset(key, 'k', sizeof key);
    ck_assert_int_eq(
        digest_hmac(hmacs[_i].kind, key, hmacs[_i].key_size, "message", 7, key),
        0);
    assert_hex(key, hmacs[_i].hmac);
}
END_TEST

/* A different derivation would invalidate the keys that users have. */
START_TEST(secret_key_derivation_is_stable)
{
    const struct access_key_master master = { { 7 } };
    char secret[ACCESS_KEY_SECRET_SIZE];

    ck_assert_int_eq(
        access_key_derive_secret(&master, "GABAAAAAAAAAAAAAAAAA", secret), 0);
    ck_assert_str_eq(secret, "dc47eb17a51a990b300822a73059679a91717f0c");
}
END_TEST

START_TEST(generated_ids_are_valid_and_differ)
{
    char first[ACCESS_KEY_ID_SIZE];
    char second[ACCESS_KEY_ID_SIZE];

    ck_assert_int_eq(access_key_generate_id(first), 0);
    ck_assert_int_eq(access_key_generate_id(second), 0);
    ck_assert(access_key_is_id(first));
    ck_assert_str_ne(first, second);
    ck_assert(!access_key_is_id(first + 1));
    first[5] = '/';
    ck_assert(!access_key_is_id(first));
}
END_TEST

START_TEST(imported_secret_needs_its_master_and_id)
{
    const struct access_key_master master = { { 7 } };
    const struct access_key_master other = { { 8 } };
    char longest[ACCESS_KEY_SECRET_SIZE + 1] = "";
    const struct access_key_pair pair = { "ann", longest + 1 };
    char secret[ACCESS_KEY_SECRET_SIZE];
    struct access_key_import import;

    memset(longest, 's', ACCESS_KEY_SECRET_SIZE);
    ck_assert(!access_key_is_secret(longest));
    ck_assert_int_eq(access_key_seal(&master, "A", pair, &import), 0);
    ck_assert_ptr_null(memmem(&import, sizeof import, longest, 8));
    ck_assert_int_eq(access_key_find_secret(&master, "A", &import, secret), 0);
    ck_assert_str_eq(secret, pair.secret);
    ck_assert_int_eq(access_key_find_secret(&master, "B", &import, secret),
                     -EBADMSG);
    ck_assert_int_eq(access_key_find_secret(&other, "A", &import, secret),
                     -EBADMSG);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("digest");
    TCase *tcase = tcase_create("digest");

    tcase_add_test(tcase, finish_begins_an_empty_message);
    tcase_add_loop_test(tcase, hmac_may_overwrite_its_key, 0,
                        sizeof hmacs / sizeof *hmacs);
    tcase_add_test(tcase, secret_key_derivation_is_stable);
    tcase_add_test(tcase, generated_ids_are_valid_and_differ);
    tcase_add_test(tcase, imported_secret_needs_its_master_and_id);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
