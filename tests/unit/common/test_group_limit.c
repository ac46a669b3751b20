/* Finding the memory limit in copies of /proc and /sys. */
#include <stdio.h>
#include <stdlib.h>

#include <check.h>

#include "common/memory/group_limit.h"
#include "tests/run_suite.h"

static const struct row {
    const char *groups;
    const char *files; /* pairs of a path in /sys/fs/cgroup and its text */
    uint64_t limit;
} rows[] = {
    { "0::/a/b", "a/b/memory.max max", UINT64_MAX },
    { "0::/a/b", "a/b/memory.max 900 a/c/memory.max 100", 900 },
    { "0::/a/b", "a/b/memory.max 900 a/memory.max 500", 500 },
    { "0::/a/b", "a/b/memory.max 900 a/b/memory.high 700", 700 },
    { "0::/", "memory.max 300", 300 },
    { "3:cpu:/x\n2:memory:/docker/1\n0::/",
      "memory/memory.limit_in_bytes 200 memory/x/memory.limit_in_bytes 100",
      200 },
    { "nonsense", "memory.max 300", UINT64_MAX },
};

START_TEST(the_lowest_limit_above_the_process_counts)
{
    char root[] = "/tmp/gabion-groups.XXXXXX";
    char command[1024];
    uint64_t limit;

    ck_assert_ptr_nonnull(mkdtemp(root));
    ck_assert_uint_eq(group_memory_limit(root), UINT64_MAX);
    (void)snprintf(
        command, sizeof command,
        "cd %s && mkdir -p proc/self sys/fs/cgroup && echo '%s' "
        ">proc/self/cgroup && "
        "cd sys/fs/cgroup && set -- %s && while [ $# -gt 0 ]; do "
        "mkdir -p $(dirname $1) && echo $2 >$1 && shift 2 || exit; done",
        root, rows[_i].groups, rows[_i].files);
    ck_assert_int_eq(system(command), 0); /* NOLINT: one thread */
    limit = group_memory_limit(root);
    (void)snprintf(command, sizeof command, "rm -r %s", root);
    ck_assert_int_eq(system(command), 0); /* NOLINT: one thread */
    ck_assert_uint_eq(limit, rows[_i].limit);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("group_limit");
    TCase *tcase = tcase_create("group_limit");

    tcase_add_loop_test(tcase, the_lowest_limit_above_the_process_counts, 0,
                        sizeof rows / sizeof *rows);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
