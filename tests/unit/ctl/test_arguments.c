/* The command line of gabion. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/tree_arguments.h"
#include "ctl/cluster/create.h"
#include "ctl/identity/client_command.h"
#include "tests/run_suite.h"

#define ARGS_MAX 12

static const struct tree_group *const groups[] = { COMMAND_LIST };

static const char *name_of(struct tree_call *call)
{
    if (call->command == NULL) {
        return "help";
    }
    return call->command->word == NULL
               ? call->group->name
               : arena_printf(&call->arena, "%s %s", call->group->name,
                              call->command->word);
}

static const struct client_request *request_of(const struct tree_call *call)
{
    return call->request;
}

static int parse(const char *const *words,
                 struct tree_call *arguments,
                 struct errmsg *msg)
{
    char *argv[ARGS_MAX] = { (char *)(uintptr_t) "gabion" };
    int argc = 1;

    while (words[argc - 1] != NULL) {
        argv[argc] = (char *)(uintptr_t)words[argc - 1];
        argc++;
    }
    msg->text[0] = '\0';
    return tree_arguments_parse(groups, argc, argv, arguments, msg);
}

static const struct {
    const char *words[ARGS_MAX];
    const char *command;
    const char *seeds; /* joined by spaces */
    bool json;
} good[] = {
    { { "status", "--cluster", "a:1" }, "status", "a:1", false },
    { { "status", "--cluster=a:1,b:2,[::1]:3", "--json" },
      "status",
      "a:1 b:2 [::1]:3",
      true },
    { { "status", "--json", "--cluster", "a:1", "--cluster", "b:2" },
      "status",
      "a:1 b:2",
      true },
    { { "status", "--cluster", "host,10.0.0.2,[::1],a:1" },
      "status",
      "host:7700 10.0.0.2:7700 [::1]:7700 a:1",
      false },
    { { "fsck", "--cluster", "a:1", "--quick" }, "fsck", "a:1", false },
    { { "repair", "--now", "--cluster=a:1" }, "repair", "a:1", false },
    { { "rebalance", "--json", "--cluster=a:1" }, "rebalance", "a:1", true },
    { { "extract", "--to", "x", "dir" }, "extract", "", false },
    { { "restore", "--config", "f", "dir" }, "restore", "", false },
    { { "backup", "dir", "--cluster=a:1" }, "backup", "a:1", false },
    { { "backup", "--release", "--cluster=a:1" }, "backup", "a:1", false },
    { { "df", "-h", "--cluster=a:1" }, "df", "a:1", false },
    { { "du", "-h", "/", "--cluster=a:1" }, "du", "a:1", false },
    { { "df", "--help" }, "help", "", false },
    { { "help", "node" }, "help", "", false },
    { { "fsck", "--metadata", "--cluster", "a:1" }, "fsck", "a:1", false },
    { { "fsck", "--json", "--cluster=a:1", "--metadata" },
      "fsck",
      "a:1",
      true },
    { { "scrub", "--now", "--cluster=a:1" }, "scrub", "a:1", false },
    { { "node", "list", "--cluster", "a:1", "--json" },
      "node list",
      "a:1",
      true },
    { { "node", "add", "b:2", "--zone=0", "--weight", "7", "--cluster=a" },
      "node add",
      "a:7700",
      false },
    { { "node", "dead", "4", "--cluster=a:1" }, "node dead", "a:1", false },
    { { "node", "drain", "4", "--cluster=a:1", "--cancel" },
      "node drain",
      "a:1",
      false },
    { { "node", "weight", "4", "50", "--cluster=a:1" },
      "node weight",
      "a:1",
      false },
    { { "node", "remove", "4", "--cluster=a:1" }, "node remove", "a:1", false },
    { { "client", "list", "--identity", "f", "--cluster=a" },
      "client list",
      "a:7700",
      false },
    { { "client", "add", "pc", "f", "--authority", "g", "--cluster=a:1" },
      "client add",
      "a:1",
      false },
    { { "client", "renew", "pc", "f", "--authority=g", "--cluster=a:1" },
      "client renew",
      "a:1",
      false },
    { { "node", "token", "3", "--authority=g", "--valid", "60" },
      "node token",
      "",
      false },
    { { "client", "remove", "pc", "--cluster=a:1" },
      "client remove",
      "a:1",
      false },
    { { "client", "limit", "pc", "--cluster=a:1", "--json" },
      "client limit",
      "a:1",
      true },
    { { "cluster", "create", "d", "a", "b:2" },
      "cluster create",
      "a:7700 b:2",
      false },
    { { "identity", "node/7", "f", "--authority=g" }, "identity", "", false },
    { { "cluster", "create", "d", "--cluster=a" },
      "cluster create",
      "a:7700",
      false },
    { { "status", "--verbose", "--cluster=a:1" }, "status", "a:1", false },
    { { "node", "--help" }, "help", "", false },
    { { "df", "--cluster=a:1", "--json" }, "df", "a:1", true },
    { { "policy", "/mnt" }, "policy", "", false },
    { { "policy", "/mnt", "ec:8+3", "-R" }, "policy", "", false },
    { { "policy", "/mnt", "default" }, "policy", "", false },
    { { "recover", "--config", "f", "--shards=0" }, "recover", "", false },
    { { "--help" }, "help", "", false },
    { { "help" }, "help", "", false },
    { { "-h" }, "help", "", false },
    { { "status", "--help" }, "help", "", false },
    { { "s3", "user", "list", "--json", "--cluster=a:1" },
      "s3 list",
      "a:1",
      true },
    { { "s3", "user", "add", "ann", "--owner=1", "--cluster=a:1" },
      "s3 add",
      "a:1",
      false },
    { { "s3", "user", "remove", "ann", "--cluster=a:1" },
      "s3 remove",
      "a:1",
      false },
    { { "mounts", "--cluster", " a, b c\n" },
      "mounts",
      "a:7700 b:7700 c:7700",
      false },
    { { "mounts", "evict", "4", "web1", "--cluster=a:1" },
      "mounts evict",
      "a:1",
      false },
    { { "config", "get", "--json", "--cluster=a:1" },
      "config get",
      "a:1",
      true },
    { { "node", "maintenance", "a", "--for", "1h 30m", "--cluster=a:1" },
      "node maintenance",
      "a:1",
      false },
    { { "node", "token", "3", "--authority=g", "--valid", "2d" },
      "node token",
      "",
      false },
    { { "client", "add", "pc", "f", "--authority=g", "--squash=none",
        "--cluster=a:1" },
      "client add",
      "a:1",
      false },
    { { "--version" }, "version", "", false },
    { { "version" }, "version", "", false },
};

START_TEST(good_command_lines_are_understood)
{
    struct tree_call arguments;
    struct errmsg msg;
    char seeds[128] = "";

    ck_assert_msg(parse(good[_i].words, &arguments, &msg) == 0, "%s", msg.text);
    ck_assert_str_eq(name_of(&arguments), good[_i].command);
    ck_assert_int_eq(arguments.json, good[_i].json);
    for (size_t i = 0; i < arguments.n_seeds; i++) {
        (void)strcat(seeds, i > 0 ? " " : "");
        (void)strcat(seeds, arguments.seeds[i]);
    }
    ck_assert_str_eq(seeds, good[_i].seeds);
    tree_call_close(&arguments);
}
END_TEST

static const struct {
    const char *words[ARGS_MAX];
    const char *says;
} bad[] = {
    { { NULL }, "missing command" },
    { { "stats" }, "'stats' (did you mean 'status'?)" },
    { { "nodes", "list" }, "did you mean 'node'" },
    { { "drain", "3" }, "did you mean 'node drain'" },
    { { "node", "maint", "3" }, "did you mean 'maintenance'" },
    { { "mounts", "evcit", "3" }, "did you mean 'evict'" },
    { { "xyzzy" }, "'xyzzy': see" },
    { { "status", "-json" }, "did you mean '--json'" },
    { { "config", "set" }, "a setting and its value" },
    { { "node", "maintenance", "3", "--for=31d" }, "from 1s to 30d" },
    { { "node", "maintenance", "3", "--for=1h", "--cancel" }, "combined" },
    { { "node", "join",
        "AQABAAABm012345678901234567890123456789012345678901234567890123456789"
        "0",
        "a" },
      "incomplete join token" },
    { { "" }, "''" },
    { { "status" }, "give --cluster" },
    { { "policy" }, "a path on" },
    { { "policy", "/mnt", "-R" }, "needs a policy" },
    { { "policy", "/mnt", "ec:8" }, "invalid policy 'ec:8'" },
    { { "policy", "/mnt", "copies:2", "x" }, "'x'" },
    { { "status", "--metadata", "--cluster", "a:1" }, "'--metadata'" },
    { { "status", "--now", "--cluster", "a:1" }, "unknown" },
    { { "fsck", "--metadata" }, "give --cluster" },
    { { "fsck", "--cluster=a:1", "--metadata", "--quick" },
      "cannot be combined" },
    { { "repair", "--quick", "--cluster", "a:1" }, "'--quick'" },
    { { "help", "me" }, "'me'" },
    { { "status", "--json" }, "give --cluster" },
    { { "node" }, "missing subcommand" },
    { { "node", "kill", "4" }, "subcommand 'kill'" },
    { { "node", "list" }, "give --cluster" },
    { { "node", "add", "--cluster", "a:1" }, "address of the new node" },
    { { "node", "add", "::1", "--cluster", "a:1" }, "'::1'" },
    { { "node", "add", "b:1", "c:1", "--cluster", "a:1" }, "'c:1'" },
    { { "node", "add", "b:1", "--weight", "0", "--cluster", "a" }, "--weight" },
    { { "node", "add", "b:1", "--cluster", "a", "--zone" }, "--zone" },
    { { "node", "dead", "0", "--cluster", "a:1" }, "node id" },
    { { "node", "drain", "--cluster", "a:1" }, "node id" },
    { { "node", "remove", "4", "--cancel", "--cluster", "a:1" }, "'--cancel'" },
    { { "node", "weight", "4", "--cluster", "a:1" }, "the weight" },
    { { "node", "weight", "4", "0", "--cluster", "a:1" }, "weight '0'" },
    { { "node", "weight", "4", "5", "6", "--cluster", "a:1" }, "'6'" },
    { { "node", "dead", "--cluster", "a:1" }, "node id" },
    { { "node", "list", "4", "--cluster", "a:1" }, "'4'" },
    { { "status", "--cluster" }, "invalid address" },
    { { "status", "--cluster", "" }, "''" },
    { { "status", "--cluster", "::1" }, "'::1'" },
    { { "status", "--cluster", "-host" }, "'-host'" },
    { { "status", "--cluster", "a:1," }, "''" },
    { { "status", "--cluster", "a:1,b:0" }, "'b:0'" },
    { { "status", "--cluster=a:99999" }, "'a:99999'" },
    { { "status", "--cluster", "a:1", "more" }, "'more'" },
    { { "status", "--jsonx", "--cluster", "a:1" }, "'--jsonx'" },
    { { "top", "--json", "--cluster", "a:1" }, "option '--json'" },
    { { "backup", "--cluster", "a:1" }, "directory to create" },
    { { "node", "add", "--wieght", "5", "--cluster", "a:1" }, "option '--wi" },
    { { "policy", "--recursive", "/mnt", "copies:2" }, "option '--rec" },
    { { "stats", "--help" }, "'stats'" },
    { { "backup", "dir", "--release", "--cluster=a:1" }, "combined" },
    { { "backup", "dir", "--keep=366d", "--cluster=a:1" }, "--keep" },
    { { "backup", "-", "--cluster=a:1" }, "'-'" },
    { { "scrub", "--allow", "--cluster=a:1" }, "'--allow'" },
    { { "node", "join", "a", "b" }, "join token" },
    { { "client", "add", "pc", "f", "--owner=no such user" },
      "invalid --owner" },
    { { "client", "add", "pc", "f", "--owner=1:" }, "invalid --owner" },
    { { "client", "add", "pc", "f", "--owner=4294967295" }, "invalid --owner" },
    { { "client", "add", "pc", "f", "--authority=g", "--owner=1" },
      "needs --path" },
    { { "client" }, "missing subcommand" },
    { { "client", "add", "a b", "--cluster=a:1" }, "client name 'a b'" },
    { { "client", "add", "pc", "f", "--cluster=a:1" }, "--authority" },
    { { "client", "remove", "--cluster=a:1" }, "client name" },
    { { "client", "add", "pc", "f", "--path", "a" }, "--path 'a'" },
    { { "client", "add", "pc", "f", "--path", "/a/.." }, "--path '/a/..'" },
    { { "client", "add", "pc", "f", "--mode=w" }, "expected rw or ro" },
    { { "client", "add", "pc", "f", "--squash", "a" }, "'a': expected root" },
    { { "client", "remove", "pc", "--mode=ro" }, "unknown option '--mode=ro'" },
    { { "client", "limit", "--ops=10", "--cluster=a:1" }, "client name" },
    { { "client", "limit", "pc", "--ops", "9" }, "invalid --ops" },
    { { "client", "limit", "pc", "--ops=1K" }, "invalid --ops" },
    { { "client", "limit", "pc", "--bytes=1000K" }, "invalid --bytes" },
    { { "client", "limit", "pc", "--bytes", "2000T" }, "invalid --bytes" },
    { { "client", "add", "pc", "f", "--ops=10" }, "unknown option '--ops=10'" },
    { { "s3" }, "missing subcommand" },
    { { "s3", "user" }, "missing subcommand" },
    { { "s3", "add", "ann" }, "subcommand 'add'" },
    { { "s3", "user", "limit" }, "subcommand 'limit'" },
    { { "s3 user", "list" }, "unknown command" },
    { { "s3", "user", "add", "a b" }, "user name 'a b'" },
    { { "s3", "user", "rotate", "ann", "--mode=ro" }, "unknown option" },
    { { "cluster", "create", "d" }, "addresses of all nodes" },
    { { "cluster", "create", "d", "::1" }, "'::1'" },
    { { "cluster", "create", "d", "a,disk=2" }, "property 'disk'" },
    { { "cluster", "create", "d", "a,disks=0" }, "disks '0'" },
    { { "cluster", "create", "d", "a", "zone=b" }, "has no address" },
    { { "cluster", "create", "d", "a", "--zone=a/b" }, "'a/b' is not a zone" },
    { { "cluster", "create", "d", "a", "--metadata=m" }, "needs --data" },
    { { "cluster", "create", "d", "a", "--data=x,,y" }, "'x,,y'" },
    { { "node", "token", "8-5", "--authority=g" }, "'5'" },
    { { "node", "zone", "host1", "--cluster=a" }, "the zone" },
    { { "node", "weight", "4", "5M", "--cluster=a" }, "weight '5M'" },
    { { "disk", "add" }, "the new disk" },
    { { "disk", "replace", "1", "a", "b" }, "'b'" },
    { { "identity", "node/0", "f", "--authority=g" }, "'node/0'" },
    { { "identity", "client/a/0123456789abcdef", "f" }, "invalid role" },
    { { "identity", "admin/ann", "f" }, "--authority" },
};

/* What help is given about. */
static const struct {
    const char *words[ARGS_MAX];
    const struct tree_group *help_topic;
} topics[] = {
    { { "help" }, NULL },
    { { "--help" }, NULL },
    { { "help", "fsck" }, &fsck_group },
    { { "fsck", "--quick", "--help" }, &fsck_group },
    { { "rebalance", "-h" }, &rebalance_group },
    { { "help", "node" }, &node_group },
    { { "node", "--help" }, &node_group },
    { { "node", "drain", "--help" }, &node_group },
    { { "help", "extract" }, &extract_group },
    { { "recover", "--help" }, &recover_group },
    { { "client", "add", "--help" }, &client_group },
    { { "s3", "user", "add", "--help" }, &s3_group },
    { { "help", "identity" }, &identity_group },
};

START_TEST(help_is_about_what_was_asked)
{
    struct tree_call arguments;
    struct errmsg msg;

    ck_assert_msg(parse(topics[_i].words, &arguments, &msg) == 0, "%s",
                  msg.text);
    ck_assert_ptr_null(arguments.command);
    ck_assert_ptr_eq(arguments.group, topics[_i].help_topic);
    tree_call_close(&arguments);
}
END_TEST

START_TEST(bad_command_lines_are_refused)
{
    struct tree_call arguments;
    struct errmsg msg;

    ck_assert_int_eq(parse(bad[_i].words, &arguments, &msg), -EINVAL);
    ck_assert_msg(strstr(msg.text, bad[_i].says) != NULL, "%s", msg.text);
    tree_call_close(&arguments);
}
END_TEST

START_TEST(cluster_is_that_of_the_environment)
{
    const char *const words[] = { "status", NULL };
    struct tree_call arguments;
    struct errmsg msg;

    ck_assert_int_eq(setenv("GABION_CLUSTER", "a:1,b", 1), 0);
    ck_assert_msg(parse(words, &arguments, &msg) == 0, "%s", msg.text);
    ck_assert_int_eq(unsetenv("GABION_CLUSTER"), 0);
    ck_assert_uint_eq(arguments.n_seeds, 2);
    ck_assert_str_eq(arguments.seeds[1], "b:7700");
    tree_call_close(&arguments);
}
END_TEST

START_TEST(a_pasted_token_is_trimmed)
{
    struct arena arena = { 0 };

    ck_assert_str_eq(
        argument_clean_token(&arena, " \"Ab-c\r\n  d_9\"\xc2\xa0\n"),
        "Ab-cd_9");
    arena_close(&arena);
}
END_TEST

static void put_file(const char *name, const char *text)
{
    FILE *file = fopen(name, "w");

    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(text, file), 0);
    ck_assert_int_eq(fclose(file), 0);
}

/* `cluster` is an option, or NULL. */
static void check_defaults(const char *cluster,
                           const char *seed,
                           const char *identity)
{
    const char *const words[] = { "status", cluster, NULL };
    struct tree_call arguments;
    struct errmsg msg;

    ck_assert_msg(parse(words, &arguments, &msg) == 0, "%s", msg.text);
    ck_assert_str_eq(arguments.seeds[arguments.n_seeds - 1], seed);
    ck_assert_pstr_eq(arguments.identity, identity);
    tree_call_close(&arguments);
}

START_TEST(the_files_of_a_node_are_the_defaults_for_its_cluster)
{
    char dir[] = "/tmp/gabion-test-arguments-XXXXXX";

    ck_assert_int_eq(chdir(mkdtemp(dir)), 0);
    ck_assert_int_eq(setenv("GABION_CONFIG_DIR", ".", 1), 0);
    put_file("cluster.conf", "[cluster]\nnew_key = 1\n[node 1]\naddress = "
                             "a\n[node 2]\naddress = b:2\n");
    check_defaults(NULL, "b:2", NULL);
    put_file("node-2.pem", "");
    check_defaults(NULL, "b:2", "./node-2.pem");
    put_file("admin.pem", "");
    check_defaults(NULL, "b:2", "./admin.pem");
    check_defaults("--identity=f", "b:2", "f");
    check_defaults("--cluster=a", "a:7700", "./admin.pem");
    check_defaults("--cluster=other", "other:7700", NULL);
    ck_assert(unlink("cluster.conf") == 0 && unlink("node-2.pem") == 0 &&
              unlink("admin.pem") == 0 && chdir("/") == 0 && rmdir(dir) == 0);
    ck_assert_int_eq(setenv("GABION_CONFIG_DIR", "/nonexistent", 1), 0);
}
END_TEST

START_TEST(clients_are_confined)
{
    static const char *const words[][ARGS_MAX] = {
        { "client", "add", "a", "f", "--authority=g", "--cluster=a", "--path",
          "//home/ann/", "--mode=ro", "--squash=all" },
        { "client", "add", "a", "f", "--authority=g", "--cluster=a", "--path=/",
          "--mode", "rw", "--squash", "root" },
    };
    struct tree_call arguments;
    struct errmsg msg;

    for (uint32_t i = 0; i < 2; i++) {
        ck_assert_msg(parse(words[i], &arguments, &msg) == 0, "%s", msg.text);
        ck_assert_str_eq(request_of(&arguments)->client.path,
                         i == 0 ? "/home/ann" : "");
        ck_assert_int_eq(request_of(&arguments)->client.is_read_only, i == 0);
        ck_assert_uint_eq(request_of(&arguments)->client.squash, 2 - i);
        tree_call_close(&arguments);
    }
}
END_TEST

static const struct {
    const char *text;
    uint32_t uid, gid;
} owners[] = { { "1000", 1000, 1000 },
               { "1000:50", 1000, 50 },
               { "root:7", 0, 7 },
               { "7:root", 7, 0 } };

START_TEST(owners_are_names_or_numbers)
{
    const char *const words[] = { "client",    "add",           "a",
                                  "f",         "--authority=g", "--cluster=a",
                                  "--path=/a", "--owner",       owners[_i].text,
                                  NULL };
    struct tree_call arguments;
    struct errmsg msg;

    ck_assert_msg(parse(words, &arguments, &msg) == 0, "%s", msg.text);
    ck_assert(request_of(&arguments)->client.has_owner);
    ck_assert_uint_eq(request_of(&arguments)->client.uid, owners[_i].uid);
    ck_assert_uint_eq(request_of(&arguments)->client.gid, owners[_i].gid);
    tree_call_close(&arguments);
}
END_TEST

START_TEST(limits_that_are_not_given_are_not_set)
{
    static const char *const words[][ARGS_MAX] = {
        { "client", "limit", "a", "--cluster=a", "--ops=500" },
        { "client", "limit", "a", "--cluster=a", "--bytes", "20M" },
        { "client", "limit", "a", "--cluster=a", "--bytes=0", "--ops=0" },
    };
    struct tree_call arguments;
    struct errmsg msg;

    for (uint32_t i = 0; i < 3; i++) {
        ck_assert_msg(parse(words[i], &arguments, &msg) == 0, "%s", msg.text);
        ck_assert_int_eq(request_of(&arguments)->limits.sets_ops, i != 1);
        ck_assert_int_eq(request_of(&arguments)->limits.sets_bytes, i != 0);
        ck_assert_uint_eq(request_of(&arguments)->limits.ops, i == 0 ? 500 : 0);
        ck_assert_uint_eq(request_of(&arguments)->limits.bytes,
                          i == 1 ? 20 << 20 : 0);
        tree_call_close(&arguments);
    }
}
END_TEST

START_TEST(hosts_have_as_many_disks_as_the_first_unless_they_say_otherwise)
{
    static const char *const words[] = {
        "cluster", "create",     "d", "a", "b,c:9,zone=Top,disks=5",
        "e",       "--data=x,y", NULL
    };
    static const uint32_t n_disks[] = { 2, 5, 5, 2 };
    const struct create_plan *plan;
    struct tree_call arguments;
    struct errmsg msg;

    ck_assert_msg(parse(words, &arguments, &msg) == 0, "%s", msg.text);
    plan = arguments.request;
    ck_assert_uint_eq(plan->n_hosts, 4);
    for (size_t i = 0; i < 4; i++) {
        ck_assert_uint_eq(plan->hosts[i].n_disks, n_disks[i]);
        ck_assert_str_eq(plan->hosts[i].zone.name,
                         n_disks[i] == 5 ? "top" : "");
    }
    ck_assert_str_eq(plan->hosts[2].address, "c:9");
    tree_call_close(&arguments);
}
END_TEST

#define N(table) ((int)(sizeof(table) / sizeof *(table)))

int main(void)
{
    Suite *suite = suite_create("arguments");
    TCase *tcase = tcase_create("arguments");

    (void)unsetenv("GABION_CLUSTER");
    (void)unsetenv("GABION_IDENTITY");
    (void)setenv("GABION_CONFIG_DIR", "/nonexistent", 1);
    tcase_add_loop_test(tcase, good_command_lines_are_understood, 0, N(good));
    tcase_add_loop_test(tcase, help_is_about_what_was_asked, 0, N(topics));
    tcase_add_test(tcase, cluster_is_that_of_the_environment);
    tcase_add_test(tcase, clients_are_confined);
    tcase_add_loop_test(tcase, owners_are_names_or_numbers, 0, N(owners));
    tcase_add_test(tcase, limits_that_are_not_given_are_not_set);
    tcase_add_loop_test(tcase, bad_command_lines_are_refused, 0, N(bad));
    tcase_add_test(
        tcase, hosts_have_as_many_disks_as_the_first_unless_they_say_otherwise);
    tcase_add_test(tcase, a_pasted_token_is_trimmed);
    tcase_add_test(tcase, the_files_of_a_node_are_the_defaults_for_its_cluster);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
