/* Permissions and ownership of a data directory. Most tests need root. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "storaged/state/data_dir.h"
#include "tests/lib/host_dirs.h"
#include "tests/run_suite.h"

/* The node's user, which has no name. */
constexpr int NODE_UID = 4711;

static void shell(const char *command)
{
    char line[256];

    (void)snprintf(line, sizeof line, "cd %s && %s", data_dir(0), command);
    run("%s", line);
}

static void setup(void)
{
    make_hosts(1);
    ck_assert_int_eq(chmod(dir, 0755), 0);
    shell("mkdir -p meta/copies blocks/segments && touch superblock lock "
          "meta/raft.db meta/shard-12.db-wal blocks/index.db-seal "
          "blocks/segments/1.seg && chmod -R go= . && chown -R 4711:4712 .");
}

static int check_as_node(struct errmsg *msg)
{
    int rc;

    ck_assert_int_eq(seteuid(NODE_UID), 0);
    rc = data_dir_check_access(data_dir(0), true, msg);
    ck_assert_int_eq(seteuid(0), 0);
    return rc;
}

static const struct {
    const char *command;
    const char *file;
    const char *remedy;
} denials[] = {
    { "chown 0 meta/raft.db",
      "/meta/raft.db: Permission denied (owner root, mode 0600; this process "
      "runs as 4711)",
      "run 'chown -R 4711 /tmp/" },
    { "chown 0 meta/shard-12.db-wal", "/meta/shard-12.db-wal: ", "chown" },
    { "chown 0 blocks/index.db-seal", "/blocks/index.db-seal: ", "chown" },
    { "chown 0 blocks/segments/1.seg", "/segments/1.seg: ", "chown" },
    { "chown 0 meta/copies", "/meta/copies: ", "chown" },
    { "chown 0 superblock", "/superblock: ", "chown" },
    { "chown -R 0 .", "/0: ", "run 'chown" },
    { "chown -R 4713 .", "/0: ", "run it as 4713" },
    { "chmod 400 lock", "/lock: ", "run 'chmod -R u+rwX /tmp/" },
    { "chmod 600 meta", "/meta: ", "chmod" },
    { "chmod 700 ..", "/0: ", "give user 4711 search (x) permission" },
};

START_TEST(a_denial_names_the_file_and_the_remedy)
{
    struct errmsg msg = { "" };

    ck_assert_msg(check_as_node(&msg) == 0, "%s", msg.text);
    shell(denials[_i].command);
    ck_assert_int_eq(check_as_node(&msg), -EACCES);
    ck_assert_msg(strstr(msg.text, denials[_i].file) != nullptr &&
                      strstr(msg.text, denials[_i].remedy) != nullptr,
                  "%s", msg.text);
}
END_TEST

START_TEST(files_that_the_node_need_not_open_or_write_are_accepted)
{
    struct errmsg msg = { "" };

    shell("umask 77 && mkdir lost+found meta.old blocks/lost+found && "
          "touch meta/raft.db.bak map && chmod 644 map");
    ck_assert_msg(check_as_node(&msg) == 0, "%s", msg.text);
}
END_TEST

START_TEST(a_file_in_place_of_a_directory_is_not_a_denial)
{
    struct errmsg msg = { "" };

    shell("rm -r meta && touch meta");
    ck_assert_msg(check_as_node(&msg) == 0, "%s", msg.text);
}
END_TEST

/* With a data directory of the node, and with one of root. */
START_TEST(only_the_files_of_the_node_change_their_owner)
{
    shell("chown -R 0:0 lock meta blocks && mkdir lost+found");
    if (_i == 1) {
        shell("chown 0:0 .");
    }
    ck_assert_int_eq(data_dir_restore_owner(data_dir(0), nullptr), 0);
    shell("test \"$(find * ! -uid 4711 -o ! -gid 4712)\" = lost+found");
}
END_TEST

START_TEST(files_outside_the_directory_keep_their_owner)
{
    shell("mkdir ../other && touch ../other/a ../other/b ../other/index.db && "
          "rm -r blocks && ln -s ../other blocks && ln -s ../other/a map && "
          "ln ../other/b joins");
    ck_assert_int_eq(data_dir_restore_owner(data_dir(0), nullptr), 0);
    shell("! find ../other ! -uid 0 | grep .");
}
END_TEST

START_TEST(a_directory_with_only_lost_and_found_is_empty)
{
    make_hosts(1);
    shell("mkdir lost+found");
    ck_assert(data_dir_is_empty(data_dir(0)));
    shell("touch .a");
    ck_assert(!data_dir_is_empty(data_dir(0)));
    remove_hosts();
    ck_assert(!data_dir_is_empty(data_dir(0)));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("data_dir");
    TCase *tcase = tcase_create("any user");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, a_directory_with_only_lost_and_found_is_empty);
    suite_add_tcase(suite, tcase);
    if (geteuid() == 0) {
        tcase = tcase_create("root");
        tcase_add_checked_fixture(tcase, setup, remove_hosts);
        tcase_set_timeout(tcase, 60);
        tcase_add_loop_test(tcase, a_denial_names_the_file_and_the_remedy, 0,
                            sizeof denials / sizeof *denials);
        tcase_add_test(tcase,
                       files_that_the_node_need_not_open_or_write_are_accepted);
        tcase_add_loop_test(
            tcase, only_the_files_of_the_node_change_their_owner, 0, 2);
        tcase_add_test(tcase, a_file_in_place_of_a_directory_is_not_a_denial);
        tcase_add_test(tcase, files_outside_the_directory_keep_their_owner);
        suite_add_tcase(suite, tcase);
    }
    return run_suite(suite);
}
