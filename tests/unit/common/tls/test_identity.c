/* Roles, and the files that say who somebody is. */
#include <errno.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include <check.h>

#include "tests/lib/identity_files.h"
#include "tests/run_suite.h"

/* ------------------------------------------------------------------- roles */

static const char *const good_roles[] = {
    "node/1",
    "node/65535",
    "admin/ann",
    "admin/a-b_c.d",
    "client/laptop/0123456789abcdef",
    "client/123456789012345678901234567890123456789/fedcba9876543210",
};

START_TEST(good_roles_are_understood)
{
    char text[ROLE_TEXT_SIZE];
    struct role role;

    ck_assert_int_eq(role_parse(good_roles[_i], &role), 0);
    role_print(&role, text);
    ck_assert_str_eq(text, good_roles[_i]);
}
END_TEST

static const char *const bad_roles[] = {
    "",
    "node",
    "node/",
    "node/0",
    "node/65536",
    "node/1x",
    "node/-1",
    "admin/",
    "admin/-a",
    "admin/a b",
    "admin/a/b",
    "admin/1234567890123456789012345678901234567890",
    "client/laptop",
    "client/laptop/",
    "client/laptop/0000000000000000",
    "client/laptop/123456789abcdef",
    "client/laptop/0123456789ABCDEF",
    "client/laptop/0123456789abcdef0",
    "client//0123456789abcdef",
    "root/ann",
};

START_TEST(bad_roles_are_refused)
{
    struct role role;

    ck_assert_int_eq(role_parse(bad_roles[_i], &role), -EINVAL);
}
END_TEST

/* ------------------------------------------------------------------- files */

START_TEST(an_identity_says_who_it_is_and_until_when)
{
    struct identity *identity = identity_make("ours", "node/7");
    int64_t left_s = identity_expires_s(identity) - (int64_t)time(NULL);

    ck_assert_int_eq(identity_role(identity)->kind, ROLE_NODE);
    ck_assert_uint_eq(identity_role(identity)->id, 7);
    ck_assert_int_gt(left_s, 86000);
    ck_assert_int_le(left_s, 86400);
    identity_unref(identity);
}
END_TEST

START_TEST(a_file_is_never_replaced)
{
    struct errmsg msg = { "" };

    ck_assert_int_eq(authority_create(identity_file("ours.pem"), &msg),
                     -EEXIST);
    ck_assert_ptr_nonnull(strstr(msg.text, "ours.pem"));
}
END_TEST

/* The file must be refused with these words. */
static void refuse(const char *path, int error, const char *words)
{
    struct identity *identity = NULL;
    struct errmsg msg = { "" };

    ck_assert_int_eq(identity_load(path, &identity, &msg), error);
    ck_assert_msg(strstr(msg.text, words) != NULL, "%s", msg.text);
}

START_TEST(an_expired_identity_is_refused)
{
    refuse(identity_issue("ours", "admin/ann", -60), -EKEYEXPIRED,
           "the certificate has expired");
    refuse(identity_issue("ours", "admin/ann", -60), -EKEYEXPIRED,
           "'gabion identity admin/ann NEW-FILE'");
    refuse(identity_issue("ours", "client/web/1f0c55a2e5d3b780", -60),
           -EKEYEXPIRED, "'gabion client renew web NEW-FILE'");
    refuse(identity_issue("ours", "node/3", -60), -EKEYEXPIRED,
           "'gabion node token 3'");
}
END_TEST

START_TEST(an_identity_that_everybody_can_read_is_refused)
{
    const char *path = identity_issue("ours", "admin/ann", 60);

    ck_assert_int_eq(chmod(path, 0644), 0);
    refuse(path, -EACCES, "accessible to all users");
}
END_TEST

START_TEST(an_authority_is_no_identity)
{
    refuse(identity_file("ours.pem"), -EINVAL, "is not signed by");
}
END_TEST

START_TEST(an_identity_is_no_authority)
{
    struct authority *authority = NULL;
    struct errmsg msg = { "" };
    const char *path = identity_issue("ours", "node/1", 60);

    ck_assert_int_eq(authority_load(path, &authority, &msg), -EINVAL);
    ck_assert_ptr_nonnull(strstr(msg.text, "not a CA certificate"));
}
END_TEST

/* Change a file by a shell command. */
static const char *compose(const char *format, const char *a, const char *b)
{
    char command[512];

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    (void)snprintf(command, sizeof command, format, a, b);
#pragma GCC diagnostic pop
    ck_assert_int_eq(system(command), 0);
    return a;
}

START_TEST(a_certificate_of_another_authority_is_refused)
{
    char own[128];

    (void)snprintf(own, sizeof own, "%s",
                   identity_issue("ours", "admin/ann", 60));
    /* The last certificate is replaced. */
    refuse(compose("f=%s; sed -i '1,/END PRIVATE/!d' $f; cat %s >>$f", own,
                   identity_file("other.pem")),
           -EINVAL, "is not signed by a CA");
}
END_TEST

START_TEST(a_file_without_its_key_is_refused)
{
    const char *path = identity_issue("ours", "admin/ann", 60);

    refuse(compose("sed -i '/BEGIN PRIVATE/,/END PRIVATE/d' %s %s", path, ""),
           -EINVAL, "no unencrypted private key");
    refuse(identity_file("absent"), -ENOENT, "absent: ");
}
END_TEST

/* After the handlers of exit(3), as a thread that nobody has joined may be. */
__attribute__((destructor)) static void openssl_outlives_the_program(void)
{
    if (OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CRYPTO_STRINGS, NULL) != 1) {
        (void)fputs("failed: OpenSSL has been torn down\n", stderr);
        _Exit(EXIT_FAILURE);
    }
}

int main(void)
{
    Suite *suite = suite_create("identity");
    TCase *roles = tcase_create("roles");
    TCase *files = tcase_create("files");

    tcase_add_loop_test(roles, good_roles_are_understood, 0,
                        sizeof good_roles / sizeof *good_roles);
    tcase_add_loop_test(roles, bad_roles_are_refused, 0,
                        sizeof bad_roles / sizeof *bad_roles);
    tcase_add_checked_fixture(files, identity_files_make,
                              identity_files_remove);
    tcase_add_test(files, an_identity_says_who_it_is_and_until_when);
    tcase_add_test(files, a_file_is_never_replaced);
    tcase_add_test(files, an_expired_identity_is_refused);
    tcase_add_test(files, an_identity_that_everybody_can_read_is_refused);
    tcase_add_test(files, an_authority_is_no_identity);
    tcase_add_test(files, an_identity_is_no_authority);
    tcase_add_test(files, a_certificate_of_another_authority_is_refused);
    tcase_add_test(files, a_file_without_its_key_is_refused);
    suite_add_tcase(suite, roles);
    suite_add_tcase(suite, files);
    return run_suite(suite);
}
