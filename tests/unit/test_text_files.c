/* Each kind of file that people write or paste, as different editors save it.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "cli/node_files.h"
#include "common/config/text_file.h"
#include "common/crypto/key_file.h"
#include "common/tls/https_pair.h"
#include "ctl/dashboard/login.h"
#include "tests/lib/identity_files.h"
#include "tests/run_suite.h"

#define N(table) ((int)(sizeof(table) / sizeof *(table)))
#define BOM      "\xef\xbb\xbf"
#define DIGITS   "00112233445566778899aabbccddeeff"

static const struct style {
    const char *start;
    const char *line_end;
    enum {
        UTF8,
        UTF16_LE,
        UTF16_BE
    } encoding;
} styles[] = {
    { "", "\n", UTF8 },
    { "", "\r\n", UTF8 },
    { "", "\r\r\n", UTF8 },
    { "", "\r", UTF8 },
    { BOM, "\r\n", UTF8 },
    { BOM, "\n" BOM, UTF8 },
    { "\xff\xfe", "\r\n", UTF16_LE },
    { "\xfe\xff", "\r", UTF16_BE },
};

static struct errmsg msg;

/* Returns the path, as identity_file() does. */
static const char *save(const char *name,
                        const struct style *style,
                        const char *text)
{
    const char *path = identity_file(name);
    FILE *file = fopen(path, "we");

    ck_assert_ptr_nonnull(file);
    (void)fputs(style->start, file);
    for (; *text != '\0'; text++) {
        const char plain[] = { *text, '\0' };

        for (const char *c = *text == '\n' ? style->line_end : plain;
             *c != '\0'; c++) {
            const char padded[] = { '\0', *c, '\0' };

            (void)fwrite(padded + (style->encoding != UTF16_BE), 1,
                         style->encoding == UTF8 ? 1 : 2, file);
        }
    }
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_int_eq(chmod(path, 0600), 0);
    return path;
}

START_TEST(every_user_can_log_in)
{
    const char *path = save("users", &styles[_i],
                            "ann:first password\n# more\nbob:other password");
    struct login login = { 0 };

    ck_assert_int_eq(login_load(&login, path, &msg), 0);
    ck_assert(login_accepts(&login, "Basic YW5uOmZpcnN0IHBhc3N3b3Jk"));
    ck_assert(login_accepts(&login, "Basic Ym9iOm90aGVyIHBhc3N3b3Jk"));
    login_clear(&login);

    path = save("users", &styles[_i], "# users\n\nann:short\n");
    ck_assert_int_eq(login_load(&login, path, &msg), -EINVAL);
    ck_assert_ptr_nonnull(strstr(msg.text, "users:3: "));
    login_clear(&login);
}
END_TEST

START_TEST(every_data_key_is_found)
{
    const char *path =
        save("keys", &styles[_i],
             "# keys\n1 " DIGITS DIGITS "\n2 " DIGITS DIGITS "\n");
    struct key_file keys;

    ck_assert_int_eq(key_file_read(path, &keys, &msg), 0);
    ck_assert_uint_eq(keys.newest, 2);
    ck_assert_uint_eq(keys.keys[1].bytes[31], 0xff);
}
END_TEST

START_TEST(a_pem_file_is_valid_if_it_is_complete)
{
    struct identity *identity;
    struct text_file pem;
    const char *path;
    char cut[8192];

    ck_assert_int_eq(
        text_file_read(identity_issue("ours", "node/1", 3600), &pem), 0);
    path = save("saved.pem", &styles[_i], pem.text);
    (void)snprintf(cut, sizeof cut, "%s-----BEGIN CERTIFICATE-----\nMIIB\n",
                   pem.text);
    text_file_close(&pem);
    ck_assert_int_eq(identity_load(path, &identity, &msg), 0);
    identity_unref(identity);
    ck_assert(https_pair_is_valid(path, path));
    ck_assert(!https_pair_is_valid(path, identity_file("other.pem")));

    path = save("saved.pem", &styles[_i], cut);
    ck_assert(!https_pair_is_valid(path, path));
}
END_TEST

START_TEST(an_edit_changes_only_its_line)
{
    const char *path =
        save("storaged-1.conf", &styles[_i], "[node]\ndata = old\n\nid = 1");
    struct text_file file;

    ck_assert_int_eq(node_files_set(identity_file("."), 1, "data", "new", &msg),
                     0);
    ck_assert_int_eq(text_file_read(path, &file), 0);
    ck_assert_str_eq(file.text, "[node]\ndata = new\n\nid = 1\n");
    text_file_close(&file);
}
END_TEST

START_TEST(a_long_file_is_read_whole)
{
    struct text_file file;
    char text[8192 + 1];

    (void)snprintf(text, sizeof text, "%4095d\n%4096d", 1, 2);
    ck_assert_int_eq(text_file_read(save("long", &styles[_i], text), &file), 0);
    ck_assert(strcmp(file.text, text) == 0);
    text_file_close(&file);
}
END_TEST

START_TEST(utf16_keeps_characters_of_every_length)
{
    const char *path =
        save("wide", &styles[0], "\xfe\xff\x04\x16\x20\xac\xd8\x3d\xdd\x11");
    struct text_file file;

    ck_assert_int_eq(text_file_read(path, &file), 0);
    ck_assert_str_eq(file.text, "\u0416\u20ac\U0001f511");
    text_file_close(&file);
}
END_TEST

START_TEST(endless_and_undecodable_files_are_refused)
{
    static const char *const invalid[] = { "\xff\xfex", "\xfe\xff\xd8\x3d",
                                           "\xfe\xff\xdd\x11",
                                           "\xfe\xff\xd8\x3d\x20\xac" };
    struct text_file file;

    ck_assert_int_eq(text_file_read("/dev/zero", &file), -EFBIG);
    for (int i = 0; i < N(invalid); i++) {
        ck_assert_int_eq(
            text_file_read(save("odd", &styles[0], invalid[i]), &file),
            -EILSEQ);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("text_files");
    TCase *tcase = tcase_create("text_files");

    tcase_add_checked_fixture(tcase, identity_files_make,
                              identity_files_remove);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, every_user_can_log_in, 0, N(styles));
    tcase_add_loop_test(tcase, every_data_key_is_found, 0, N(styles));
    tcase_add_loop_test(tcase, a_pem_file_is_valid_if_it_is_complete, 0,
                        N(styles));
    tcase_add_loop_test(tcase, an_edit_changes_only_its_line, 0, N(styles));
    tcase_add_loop_test(tcase, a_long_file_is_read_whole, 0, N(styles));
    tcase_add_test(tcase, utf16_keeps_characters_of_every_length);
    tcase_add_test(tcase, endless_and_undecodable_files_are_refused);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
