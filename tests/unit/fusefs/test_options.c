/* The command line of gabion-fusefs: what is taken, what is refused. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "fusefs/options/options.h"
#include "tests/run_suite.h"

#include "client/api/mount_source.h"

#define ARGS_MAX 12

/* Parse "a b c" as the arguments of a program of that name. */
static int parse(const char *line, struct options *options, struct errmsg *msg)
{
    static char copy[1024];
    char *argv[ARGS_MAX + 1] = { NULL };
    char *rest = copy;
    int argc = 0;

    (void)snprintf(copy, sizeof copy, "%s", line);
    while (rest != NULL && argc < ARGS_MAX) {
        argv[argc++] = strsep(&rest, " ");
    }
    msg->text[0] = '\0';
    return options_parse(options, argc, argv, msg);
}

/* ------------------------------------------------------------------- source */

static const struct {
    const char *source;
    const char *seeds; /* joined by spaces; NULL: refused */
    const char *subdir;
} sources[] = {
    { "a:/", "a:7700", "" },
    { "a:7701:/", "a:7701", "" },
    { "a,b:1,10.0.0.3:65535:/", "a:7700 b:1 10.0.0.3:65535", "" },
    { "[::1]:/", "[::1]:7700", "" },
    { "[::1]:9,[fe80::]:/x", "[::1]:9 [fe80::]:7700", "x" },
    { "a://x//y/./z/", "a:7700", "x/y/z" },
    { "a:/..x/...", "a:7700", "..x/..." },
    { "a:/x/../y", NULL, NULL },
    { "a", NULL, NULL },
    { "a:7700", NULL, NULL },
    { "", NULL, NULL },
    { ":/", NULL, NULL },
    { "a,:/", NULL, NULL },
    { "a:0:/", NULL, NULL },
    { "a:65536:/", NULL, NULL },
    { "a::/", NULL, NULL },
    { "a:x:/", NULL, NULL },
    { "::1:7700:/", NULL, NULL },
    { "fe80::1:7700:/", NULL, NULL },
    { "[]:/", NULL, NULL },
    { "[::1:/", NULL, NULL },
    { "[::1]x:/", NULL, NULL },
};

START_TEST(source_is_split_or_refused)
{
    char joined[256] = "";
    char **seeds;
    size_t n_seeds;
    char *subdir;
    struct errmsg msg = { "" };
    int rc =
        mount_source_parse(sources[_i].source, &seeds, &n_seeds, &subdir, &msg);

    if (sources[_i].seeds == NULL) {
        ck_assert_int_eq(rc, -EINVAL);
        ck_assert_str_ne(msg.text, "");
        return;
    }
    ck_assert_int_eq(rc, 0);
    for (size_t i = 0; i < n_seeds; i++) {
        (void)strcat(strcat(joined, i > 0 ? " " : ""), seeds[i]);
    }
    ck_assert_str_eq(joined, sources[_i].seeds);
    ck_assert_str_eq(subdir, sources[_i].subdir);
    mount_source_free_seeds(seeds, n_seeds);
    free(subdir);
}
END_TEST

/* ------------------------------------------------------------------ options */

START_TEST(defaults_are_as_documented)
{
    struct options options;
    struct errmsg msg;

    ck_assert_int_eq(parse("gabion-fusefs a:/ /mnt", &options, &msg), 0);
    ck_assert_str_eq(options.source, "a:/");
    ck_assert_str_eq(options.mountpoint, "/mnt");
    ck_assert_int_eq(options.client.timeout_ms, 30000);
    ck_assert_int_eq(options.client.attr_ms, 1000);
    ck_assert_int_eq(options.client.entry_ms, 0);
    ck_assert_int_eq(options.client.negative_ms, 0);
    ck_assert_uint_eq(options.client.cache_size, 0);
    ck_assert_int_eq(options.log_level, LOG_INFO);
    ck_assert(options.client.hard && !options.names_hard &&
              !options.foreground && !options.client.read_only);
    ck_assert(!options.client.sync_data && !options.fake);
    ck_assert_int_eq(options.allow_other, geteuid() == 0);
    ck_assert_str_eq(options.mount_flags, "");
    ck_assert_ptr_null(options.metrics);
    options_clear(&options);
}
END_TEST

START_TEST(own_options_are_taken)
{
    struct options options;
    struct errmsg msg;

    ck_assert_int_eq(
        parse("gabion-fusefs -f a:/ /mnt -o timeout=5s,hard,cache_size=64M "
              "-oattr_timeout=250ms,entry_timeout=2,negative_timeout=1s,"
              "log_level=warn,log_file=/x/y,nonempty,allow_other,"
              "metrics=no,metrics=[::1]:9700,writeback_time=5s,"
              "dir_placement=spread",
              &options, &msg),
        0);
    ck_assert_int_eq(options.client.timeout_ms, 5000);
    ck_assert(options.client.hard && options.foreground && options.nonempty);
    ck_assert(options.allow_other);
    ck_assert_uint_eq(options.client.cache_size, 64u << 20);
    ck_assert_int_eq(options.client.writeback_ms, 5000);
    ck_assert_int_eq(options.client.dir_placement, DIR_PLACEMENT_SPREAD);
    ck_assert_int_eq(options.client.attr_ms, 250);
    ck_assert_int_eq(options.client.entry_ms, 2000);
    ck_assert_int_eq(options.client.negative_ms, 1000);
    ck_assert_int_eq(options.log_level, LOG_WARN);
    ck_assert_str_eq(options.log_file, "/x/y");
    ck_assert_str_eq(options.metrics, "[::1]:9700");
    options_clear(&options);
}
END_TEST

static const struct {
    const char *list;
    int64_t retry_ms;
} retries[] = {
    { "defaults", 0 },
    { "retry=2", 120000 },
    { "retry=30s", 30000 },
    { "retry=infinity", INT64_MAX },
    { "retry=infinity,retry=0", 0 },
};

START_TEST(retry_is_in_minutes_unless_it_has_a_unit)
{
    char line[128];
    struct options options;
    struct errmsg msg;

    (void)snprintf(line, sizeof line, "mount.gabion a:/ /mnt -o %s",
                   retries[_i].list);
    ck_assert_int_eq(parse(line, &options, &msg), 0);
    ck_assert_int_eq(options.retry_ms, retries[_i].retry_ms);
    ck_assert(!options.names_hard);
    options_clear(&options);
}
END_TEST

static const struct {
    const char *list;
    bool is_hard;
} modes[] = {
    { "rw", true },
    { "soft", false },
    { "hard=no", false },
    { "timeout=30s", false },
    { "hard,timeout=5s", true },
    { "timeout=5s,hard", true },
    { "hard,soft,timeout=5s", false },
};

START_TEST(a_timeout_without_hard_selects_a_soft_mount)
{
    char line[128];
    struct options options;
    struct errmsg msg;

    (void)snprintf(line, sizeof line, "mount.gabion a:/ /mnt -o %s",
                   modes[_i].list);
    ck_assert_int_eq(parse(line, &options, &msg), 0);
    ck_assert_int_eq(options.client.hard, modes[_i].is_hard);
    options_clear(&options);
}
END_TEST

/* The daemon leaves the directory, and looks at the file again. */
START_TEST(an_identity_is_found_from_everywhere)
{
    char *dir = getcwd(NULL, 0);
    char expected[4096];
    struct options options;
    struct errmsg msg;

    (void)snprintf(expected, sizeof expected, "%s/me.pem", dir);
    ck_assert_int_eq(
        parse("gabion-fusefs a:/ /mnt -o identity=me.pem", &options, &msg), 0);
    ck_assert_str_eq(options.client.identity, expected);
    options_clear(&options);
    ck_assert_int_eq(
        parse("gabion-fusefs a:/ /mnt -o identity=/me.pem", &options, &msg), 0);
    ck_assert_str_eq(options.client.identity, "/me.pem");
    options_clear(&options);
    free(dir);
}
END_TEST

START_TEST(the_last_word_on_access_times_counts)
{
    struct options options;
    struct errmsg msg;

    ck_assert_int_eq(parse("gabion-fusefs a:/ /m", &options, &msg), 0);
    ck_assert_int_eq(options.client.atime, ATIME_RELATIVE);
    options_clear(&options);
    ck_assert_int_eq(
        parse("gabion-fusefs a:/ /m -o noatime,strictatime,nodiratime",
              &options, &msg),
        0);
    ck_assert_int_eq(options.client.atime, ATIME_STRICT);
    ck_assert(options.client.nodiratime);
    options_clear(&options);
}
END_TEST

/* What fstab(5) lines and mount(8) have in them. */
static const char *const conventional[] = {
    "defaults",
    "_netdev,nofail,noauto,auto,user,users,owner,group",
    "x-systemd.automount,x-systemd.requires=a.service,X-mount.mkdir",
    "comment=hello",
    "noatime,relatime,strictatime,nodiratime,lazytime",
    "rw,async,suid,dev,exec",
    "fsname=x,subtype=y,default_permissions,max_read=131072",
    "",
    ",,",
};

START_TEST(conventional_options_are_accepted)
{
    char line[512];
    struct options options;
    struct errmsg msg;

    (void)snprintf(line, sizeof line, "gabion-fusefs a:/ /mnt -o %s",
                   conventional[_i]);
    ck_assert_msg(parse(line, &options, &msg) == 0, "%s", msg.text);
    options_clear(&options);
}
END_TEST

START_TEST(what_concerns_the_kernel_is_handed_on)
{
    struct options options;
    struct errmsg msg;

    ck_assert_int_eq(parse("mount.gabion a:/ /mnt -o "
                           "rw,nosuid,noexec,context=\"s:o:t:s0,c1\",nodev,ro",
                           &options, &msg),
                     0);
    ck_assert_str_eq(options.mount_flags,
                     "nosuid,noexec,context=\"s:o:t:s0,c1\",nodev");
    ck_assert(options.client.read_only);
    options_clear(&options);
}
END_TEST

START_TEST(sloppy_mount_passes_over_what_is_unknown)
{
    struct options options;
    struct errmsg msg;

    ck_assert_int_eq(
        parse("mount.gabion a:/ /mnt -s -o colour=red,ro", &options, &msg), 0);
    ck_assert(options.client.read_only);
    options_clear(&options);
    ck_assert_int_eq(
        parse("mount.gabion a:/ /mnt -s -o timeout=soon", &options, &msg),
        -EINVAL);
    options_clear(&options);
}
END_TEST

START_TEST(names_are_synchronous_when_asked_for)
{
    struct options options;
    struct errmsg msg;

    ck_assert_int_eq(parse("gabion-fusefs a:/ /mnt -o dirsync", &options, &msg),
                     0);
    ck_assert(!options.client.leases && !options.client.sync_data);
    options_clear(&options);
    ck_assert_int_eq(parse("gabion-fusefs a:/ /mnt", &options, &msg), 0);
    ck_assert(options.client.leases);
    options_clear(&options);
}
END_TEST

static const struct {
    const char *line;
    const char *in_message;
} refused[] = {
    { "gabion-fusefs", "SOURCE" },
    { "gabion-fusefs a:/", "MOUNTPOINT" },
    { "gabion-fusefs a:/ /mnt more", "more" },
    { "gabion-fusefs a /mnt", "'a'" },
    { "gabion-fusefs a:/ /mnt -x", "-x" },
    { "gabion-fusefs a:/ /mnt --frob", "--frob" },
    { "gabion-fusefs a:/ /mnt -o", "-o" },
    { "gabion-fusefs a:/ /mnt -o cache_sise=1G", "'cache_sise'" },
    { "gabion-fusefs a:/ /mnt -o ro,frob,rw", "'frob'" },
    { "gabion-fusefs a:/ /mnt -o uid=5", "--squash" },
    { "gabion-fusefs a:/ /mnt -o gid=5", "ID-mapped" },
    { "gabion-fusefs a:/ /mnt -o cache_size=1M", "cache_size" },
    { "gabion-fusefs a:/ /mnt -o cache_size=lots", "cache_size" },
    { "gabion-fusefs a:/ /mnt -o cache_size", "cache_size" },
    { "gabion-fusefs a:/ /mnt -o timeout=", "timeout" },
    { "gabion-fusefs a:/ /mnt -o timeout=soon", "timeout" },
    { "gabion-fusefs a:/ /mnt -o timeout=1ms", "timeout" },
    { "gabion-fusefs a:/ /mnt -o writeback_time=1h", "writeback_time" },
    { "gabion-fusefs a:/ /mnt -o dir_placement=far", "auto or spread" },
    { "gabion-fusefs a:/ /mnt -o hard=perhaps", "hard" },
    { "gabion-fusefs a:/ /mnt -o retry=always", "'always'" },
    { "gabion-fusefs a:/ /mnt -o retry=1.5", "'1.5'" },
    { "gabion-fusefs a:/ /mnt -o retry=999999999", "'999999999'" },
    { "gabion-fusefs a:/ /mnt -o ro=1", "'ro'" },
    { "gabion-fusefs a:/ /mnt -o nosuid=1", "'nosuid'" },
    { "gabion-fusefs a:/ /mnt -o log_level=loud", "log_level" },
    { "gabion-fusefs a:/ /mnt -o conf=/nowhere/x.conf", "/nowhere/x.conf" },
};

START_TEST(mistakes_are_refused_by_name)
{
    struct options options;
    struct errmsg msg;

    ck_assert_int_lt(parse(refused[_i].line, &options, &msg), 0);
    ck_assert_msg(strstr(msg.text, refused[_i].in_message) != NULL, "%s",
                  msg.text);
    ck_assert_ptr_null(strchr(msg.text, '\n'));
    options_clear(&options);
}
END_TEST

START_TEST(letters_mean_what_mount_says_when_it_calls)
{
    struct options options;
    struct errmsg msg;

    ck_assert_int_eq(
        parse("/sbin/mount.gabion a:/ /mnt -sfnv -t gabion -N ns -o rw",
              &options, &msg),
        0);
    ck_assert(options.fake && !options.foreground);
    options_clear(&options);
    ck_assert_int_eq(parse("gabion-fusefs a:/ /mnt -n", &options, &msg),
                     -EINVAL);
    options_clear(&options);
    ck_assert_int_eq(parse("gabion-fusefs a:/ /mnt -d", &options, &msg), 0);
    ck_assert(options.foreground);
    ck_assert_int_eq(options.log_level, LOG_DEBUG);
    options_clear(&options);
    ck_assert_int_eq(parse("gabion-fusefs --help", &options, &msg), 0);
    ck_assert(options.wants_help);
    options_clear(&options);
}
END_TEST

START_TEST(the_last_of_sync_and_async_counts)
{
    static const struct {
        const char *list;
        bool data;
    } cases[] = {
        { "sync", true },
        { "dirsync", false }, /* that is of names */
        { "sync,async", false },
        { "async,sync", true },
    };
    char line[128];
    struct options options;
    struct errmsg msg;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        (void)snprintf(line, sizeof line, "gabion-fusefs a:/ /mnt -o %s",
                       cases[i].list);
        ck_assert_int_eq(parse(line, &options, &msg), 0);
        ck_assert_int_eq(options.client.sync_data, cases[i].data);
        options_clear(&options);
    }
}
END_TEST

/* ------------------------------------------------------------- client.conf */

static char conf_path[64];

static void write_conf(const char *text)
{
    int fd;

    (void)snprintf(conf_path, sizeof conf_path, "/tmp/gabion-options-XXXXXX");
    fd = mkstemp(conf_path);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    (void)close(fd);
}

static int parse_with_conf(const char *list,
                           struct options *options,
                           struct errmsg *msg)
{
    char line[256];
    int rc;

    (void)snprintf(line, sizeof line, "gabion-fusefs a:/ /mnt -o conf=%s%s",
                   conf_path, list);
    rc = parse(line, options, msg);
    (void)unlink(conf_path);
    return rc;
}

START_TEST(arguments_win_over_the_file)
{
    struct options options;
    struct errmsg msg;

    write_conf("[client]\ntimeout = 7s\nhard = yes\ncache_size = 1G\n"
               "attr_timeout = 3s\nlog_level = error\n");
    ck_assert_int_eq(parse_with_conf(",timeout=9s", &options, &msg), 0);
    ck_assert_int_eq(options.client.timeout_ms, 9000);
    ck_assert(options.client.hard);
    ck_assert_uint_eq(options.client.cache_size, 1u << 30);
    ck_assert_int_eq(options.client.attr_ms, 3000);
    ck_assert_int_eq(options.log_level, LOG_ERROR);
    options_clear(&options);
}
END_TEST

START_TEST(the_file_and_arguments_win_over_the_environment)
{
    struct options options;
    struct errmsg msg;

    write_conf("[client]\nretry = 2s\nidentity = /etc/a.pem\n");
    ck_assert_int_eq(
        setenv("GABION_MOUNT_DEFAULTS", "respawn,retry=infinity,hard", 1), 0);
    ck_assert_int_eq(
        parse_with_conf(",respawn=no,identity=none", &options, &msg), 0);
    ck_assert_int_eq(unsetenv("GABION_MOUNT_DEFAULTS"), 0);
    ck_assert(options.client.hard);
    ck_assert_int_eq(options.retry_ms, 2000);
    ck_assert_int_eq(options_set_default_identity(&options, "/etc/b.pem"), 0);
    ck_assert_ptr_null(options.client.identity);
    options_clear(&options);
}
END_TEST

START_TEST(unknown_keys_in_the_file_are_refused)
{
    struct options options;
    struct errmsg msg;

    write_conf("[client]\ntimeout = 7s\nfrob = 1\n");
    ck_assert_int_eq(parse_with_conf("", &options, &msg), -EINVAL);
    ck_assert_ptr_nonnull(strstr(msg.text, ":3:"));
    options_clear(&options);
}
END_TEST

#define LENGTH(array) ((int)(sizeof(array) / sizeof *(array)))

int main(void)
{
    Suite *suite = suite_create("options");
    TCase *tcase = tcase_create("options");

    tcase_add_loop_test(tcase, source_is_split_or_refused, 0, LENGTH(sources));
    tcase_add_test(tcase, defaults_are_as_documented);
    tcase_add_test(tcase, own_options_are_taken);
    tcase_add_loop_test(tcase, retry_is_in_minutes_unless_it_has_a_unit, 0,
                        LENGTH(retries));
    tcase_add_loop_test(tcase, a_timeout_without_hard_selects_a_soft_mount, 0,
                        LENGTH(modes));
    tcase_add_test(tcase, an_identity_is_found_from_everywhere);
    tcase_add_test(tcase, the_last_word_on_access_times_counts);
    tcase_add_loop_test(tcase, conventional_options_are_accepted, 0,
                        LENGTH(conventional));
    tcase_add_test(tcase, what_concerns_the_kernel_is_handed_on);
    tcase_add_test(tcase, sloppy_mount_passes_over_what_is_unknown);
    tcase_add_test(tcase, names_are_synchronous_when_asked_for);
    tcase_add_loop_test(tcase, mistakes_are_refused_by_name, 0,
                        LENGTH(refused));
    tcase_add_test(tcase, letters_mean_what_mount_says_when_it_calls);
    tcase_add_test(tcase, the_last_of_sync_and_async_counts);
    tcase_add_test(tcase, arguments_win_over_the_file);
    tcase_add_test(tcase, the_file_and_arguments_win_over_the_environment);
    tcase_add_test(tcase, unknown_keys_in_the_file_are_refused);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
