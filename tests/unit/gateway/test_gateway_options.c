#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "common/fd_io.h"
#include "common/memory/arena.h"
#include "tests/run_suite.h"

#include "gateway/options.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

static struct arena arena;
static struct gateway_options options;
static struct errmsg msg;

static void teardown(void)
{
    gateway_options_clear(&options);
    arena_close(&arena);
}

/* Parse arguments that are separated by spaces. */
static int parse(const char *line)
{
    char *rest = arena_printf(&arena, "gabion-s3 %s", line);
    char *argv[16] = { 0 };
    int argc = 0;

    while (rest != nullptr) {
        argv[argc++] = strsep(&rest, " ");
    }
    return gateway_options_parse(&options, argc, argv, &msg);
}

START_TEST(the_defaults_are_private_and_bounded)
{
    ck_assert_int_eq(parse("--cluster a,[::1]:7"), 0);
    ck_assert_uint_eq(options.n_seeds, 2);
    ck_assert_str_eq(options.seeds[0], "a:7700");
    ck_assert_str_eq(options.listen, "127.0.0.1:9000");
    ck_assert_str_eq(options.buckets, "/buckets");
    ck_assert_uint_eq(options.memory, 512u << 20);
    ck_assert_uint_eq(options.max_connections, 512);
    ck_assert_ptr_null(options.metrics);
}
END_TEST

START_TEST(arguments_override_the_file)
{
    static const char text[] =
        "[s3]\ncluster = a:/\nidle_timeout = 2min\naccess_log = /log\n";
    char path[] = "/tmp/gabion-s3-conf.XXXXXX";
    int fd = mkstemp(path);
    int rc;

    ck_assert_int_eq(fd_write_all(fd, text, strlen(text)), 0);
    rc = parse(
        arena_printf(&arena, "--cluster=b --access-log no --config %s", path));
    (void)close(fd);
    (void)unlink(path);
    ck_assert_msg(rc == 0, "%s", msg.text);
    ck_assert_str_eq(options.seeds[0], "b:7700");
    ck_assert_int_eq(options.idle_timeout_ms, 120000);
    ck_assert_ptr_null(options.access_log);
}
END_TEST

static const struct {
    const char *line, *complaint;
} mistakes[] = {
    { "--memory 1G", "--cluster" },
    { "--cluster a:/dir", "set 'buckets'" },
    { "--cluster a extra", "'extra'" },
    { "--cluster a --mem 1G", "--mem" },
    { "--cluster a --memory 127M", "--memory: invalid value '127M'" },
    { "--cluster a --listen a:b", "ADDRESS:PORT" },
    { "--cluster a --buckets b", "absolute path" },
    { "--cluster a --domain a:80", "--domain" },
    { "--cluster a --idle-timeout 0", "positive time" },
    { "--cluster a --tls-key k", "both" },
    { "--cluster a --max-connections 513", "raise --memory" },
};

START_TEST(a_mistake_is_explained)
{
    ck_assert_int_eq(parse(mistakes[_i].line), -EINVAL);
    ck_assert_msg(strstr(msg.text, mistakes[_i].complaint), "%s", msg.text);
}
END_TEST

#define HOOK "[webhook a]\nurl = http://127.0.0.1/sesame\n"

static const struct {
    const char *text;
    const char *complaint;
} bad_webhooks[] = {
    { HOOK "[webhook b]\nquiet = 1s\n", "[webhook b] has no url" },
    { "[webhook a]\nurl = file:///sesame\n", "not a URL" },
    { "[webhook a]\nurl = http://127.0.0.1:sesame\n", "not a URL" },
    { "[webhook ../a]\nquiet = 1s\n", "letters, digits" },
    { HOOK "token_file = /dev/null\n", "one word" },
    { HOOK "drop_on = 400, 4xx\n", "statuses" },
    { HOOK "ca_file = /missing\n", "cannot read /missing" },
    { HOOK "keep = 8d\n", "keep: " },
};

START_TEST(a_bad_webhook_is_explained_without_its_url)
{
    const char *text = bad_webhooks[_i].text;
    char path[] = "/tmp/gabion-s3-conf.XXXXXX";
    int fd = mkstemp(path);
    int rc;

    ck_assert_int_eq(fd_write_all(fd, text, strlen(text)), 0);
    rc = parse(arena_printf(&arena, "--cluster a --config %s", path));
    (void)close(fd);
    (void)unlink(path);
    ck_assert_int_eq(rc, -EINVAL);
    ck_assert_msg(strstr(msg.text, bad_webhooks[_i].complaint), "%s", msg.text);
    ck_assert_ptr_null(strstr(msg.text, "sesame"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("gateway_options");
    TCase *tcase = tcase_create("gateway_options");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_test(tcase, the_defaults_are_private_and_bounded);
    tcase_add_test(tcase, arguments_override_the_file);
    tcase_add_loop_test(tcase, a_mistake_is_explained, 0, COUNT(mistakes));
    tcase_add_loop_test(tcase, a_bad_webhook_is_explained_without_its_url, 0,
                        COUNT(bad_webhooks));
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
