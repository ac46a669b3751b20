/* What may be mounted on; lines of mountinfo; df's sums. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "fusefs/system/mountpoint.h"
#include "tests/run_suite.h"

static char dir[64];

static void set_up(void)
{
    (void)snprintf(dir, sizeof dir, "/tmp/gabion-mountpoint-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
}

static void tear_down(void)
{
    char path[128];

    (void)snprintf(path, sizeof path, "%s/entry", dir);
    (void)unlink(path);
    (void)rmdir(dir);
}

static void add_entry(void)
{
    char path[128];
    int fd;

    (void)snprintf(path, sizeof path, "%s/entry", dir);
    fd = open(path, O_WRONLY | O_CREAT, 0600);
    ck_assert_int_ge(fd, 0);
    (void)close(fd);
}

START_TEST(missing_directory_is_named)
{
    struct errmsg msg = { "" };
    char path[128];
    char *real;

    (void)snprintf(path, sizeof path, "%s/nothing", dir);
    ck_assert_int_eq(mountpoint_check(path, &real, &msg), -ENOENT);
    ck_assert_ptr_nonnull(strstr(msg.text, path));
}
END_TEST

START_TEST(file_is_no_mountpoint)
{
    struct errmsg msg = { "" };
    char path[128];
    char *real;

    add_entry();
    (void)snprintf(path, sizeof path, "%s/entry", dir);
    ck_assert_int_eq(mountpoint_check(path, &real, &msg), -ENOTDIR);
    ck_assert_ptr_nonnull(strstr(msg.text, path));
}
END_TEST

START_TEST(entries_are_noticed_but_allowed)
{
    struct errmsg msg = { "" };
    char *real = NULL;
    int rc;

    ck_assert(!mountpoint_has_entries(dir));
    add_entry();
    ck_assert(mountpoint_has_entries(dir));
    rc = mountpoint_check(dir, &real, &msg);
    ck_assert(rc == 0 || rc == -ENODEV); /* no /dev/fuse in a container */
    free(real);
}
END_TEST

static const struct {
    const char *line;
    const char *path; /* NULL: not a line */
    const char *type;
    unsigned major, minor;
} lines[] = {
    { "36 25 0:31 / /mnt rw,relatime shared:1 - fuse.gabion a:/ rw", "/mnt",
      "fuse.gabion", 0, 31 },
    { "36 25 8:1 /x /a\\040b\\134c ro - ext4 /dev/sda1 rw", "/a b\\c", "ext4",
      8, 1 },
    { "36 25 0:31 / /a\rb rw - tmpfs  rw", "/a\rb", "tmpfs", 0, 31 },
    { "36 25 0:31 / /mnt rw,relatime", NULL, NULL, 0, 0 },
    { "", NULL, NULL, 0, 0 },
    { " - ", NULL, NULL, 0, 0 },
    { "36 25 x:31 / /mnt rw - a b c", NULL, NULL, 0, 0 },
};

static bool parse(const char *text, struct mountpoint_line *ret_line)
{
    char copy[256];
    int n = snprintf(copy, sizeof copy, "1 1 0:1 / / rw - a b rw\n%s\n", text);
    MOUNTPOINT_READ_FILE(table, fmemopen(copy, (size_t)n, "r"));

    ck_assert(mountpoint_next(&table, ret_line));
    return mountpoint_next(&table, ret_line);
}

START_TEST(the_options_of_a_mount_and_of_its_filesystem_are_told_apart)
{
    struct mountpoint_line line;

    ck_assert(parse("30 1 7:0 /d /mnt ro,idmapped - fuseblk.gabion a: "
                    "rw,user_id=9,group_id=8",
                    &line));
    ck_assert(line.is_read_only && line.is_idmapped &&
              !line.has_read_only_filesystem);
    ck_assert_uint_eq(line.owner, 9);
    ck_assert_str_eq(line.root, "/d");
    ck_assert_str_eq(line.source, "a:/");
    ck_assert(parse("30 1 7:0 / /mnt rw - fuse.gabion a:/x=y ro", &line));
    ck_assert(!line.is_read_only && !line.is_idmapped &&
              line.has_read_only_filesystem);
    ck_assert_str_eq(line.source, "a:/x=y");
}
END_TEST

START_TEST(a_path_is_found_at_or_below_its_mount)
{
    struct mountpoint_line line;
    struct mountpoint_line same;

    ck_assert_int_eq(mountpoint_find("/proc/1", &line), -ENOENT);
    ck_assert_int_eq(mountpoint_find_around("/proc/1", &line), 0);
    ck_assert_str_eq(line.path, "/proc");
    ck_assert(mountpoint_find_of(AT_FDCWD, "/proc/self", &same));
    ck_assert_uint_eq(same.id, line.id);
}
END_TEST

START_TEST(only_autofs_has_a_process_group)
{
    struct mountpoint_line line;

    ck_assert(parse("30 1 0:25 / /mnt rw - autofs systemd-1 "
                    "rw,fd=40,pgrp=17,timeout=0,direct",
                    &line));
    ck_assert_int_eq(line.autofs_group, 17);
    ck_assert(parse("30 1 0:25 / /mnt rw - tmpfs a rw,pgrp=17", &line));
    ck_assert_int_eq(line.autofs_group, 0);
}
END_TEST

START_TEST(mountinfo_line_is_parsed_or_refused)
{
    struct mountpoint_line line;

    ck_assert_int_eq(parse(lines[_i].line, &line), lines[_i].path != NULL);
    if (lines[_i].path == NULL) {
        return;
    }
    ck_assert_str_eq(line.path, lines[_i].path);
    ck_assert_str_eq(line.type, lines[_i].type);
    ck_assert_uint_eq(line.device_major, lines[_i].major);
    ck_assert_uint_eq(line.device_minor, lines[_i].minor);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mountpoint");
    TCase *tcase = tcase_create("mountpoint");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, missing_directory_is_named);
    tcase_add_test(tcase, file_is_no_mountpoint);
    tcase_add_test(tcase, entries_are_noticed_but_allowed);
    tcase_add_test(tcase,
                   the_options_of_a_mount_and_of_its_filesystem_are_told_apart);
    tcase_add_test(tcase, a_path_is_found_at_or_below_its_mount);
    tcase_add_test(tcase, only_autofs_has_a_process_group);
    tcase_add_loop_test(tcase, mountinfo_line_is_parsed_or_refused, 0,
                        (int)(sizeof lines / sizeof *lines));
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
