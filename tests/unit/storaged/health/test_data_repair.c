/* A node recovers from damage to the small files of its data directory. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

constexpr unsigned VICTIM = 2;

static struct node_world world;

/* Run a shell command in the victim's data directory. */
static void shell(const char *command)
{
    char line[512];

    (void)snprintf(line, sizeof line, "cd %s/node%u && %s", world.dir, VICTIM,
                   command);
    ck_assert_int_eq(system(line), 0); /* NOLINT: a fixed command */
}

static uint64_t get_incarnation(void)
{
    struct cluster_map *map = node_world_get_map(&world);
    uint64_t incarnation = cluster_map_node(map, VICTIM)->incarnation;

    cluster_map_unref(map);
    return incarnation;
}

static void await_new_incarnation(uint64_t old)
{
    int64_t end_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    while (get_incarnation() == old) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
}

static void setup(void)
{
    node_world_init(&world, 3, 1, "replicas=3");
    ck_assert_int_eq(node_world_create(&world, "file"), 0);
}

static void teardown(void)
{
    node_world_close(&world);
}

/* The running victim notices the damage, and its next start repairs it. */
static void damage_and_restart(const char *command)
{
    struct errmsg msg = { "" };

    ck_assert_msg(node_check(world.nodes[VICTIM], &msg) == DATA_FAULT_NONE,
                  "%s", msg.text);
    shell(command);
    ck_assert_msg(node_check(world.nodes[VICTIM], &msg) == DATA_FAULT_DAMAGE,
                  "not noticed: %s", command);
    node_world_stop(&world, VICTIM);
    node_world_start(&world, VICTIM);
}

/* The victim's replica is needed for a majority. */
static void check_victim_votes(void)
{
    node_world_settle(&world);
    node_world_stop(&world, 1);
    ck_assert_int_eq(node_world_create(&world, "file"), -EEXIST);
    ck_assert_int_eq(node_world_create(&world, "other"), 0);
}

#define OVERWRITE(file, offset, byte)                       \
    "printf '" byte "' | dd of=" file " bs=1 seek=" #offset \
    " conv=notrunc status=none"

static const char *const damages[] = {
    "rm superblock",
    "truncate -s 20 superblock",
    "sed -i '1y/0123456789/1032547698/' superblock", /* one bit of the format */
    "rm formation",
    OVERWRITE("formation", 7, "\\005"),
    OVERWRITE("map", 0, "x"),
    "truncate -s 0 founded",
    "rm map founded lock",
};

START_TEST(an_initial_member_keeps_its_identity)
{
    uint64_t incarnation = get_incarnation();

    damage_and_restart(damages[_i]);
    check_victim_votes();
    ck_assert_uint_eq(get_incarnation(), incarnation);
}
END_TEST

START_TEST(the_formation_is_fetched_although_the_configuration_has_changed)
{
    node_world_add_conf(&world, 4);
    world.confs[VICTIM] = cluster_map_ref(world.confs[4]);
    damage_and_restart("rm formation");
    check_victim_votes();
}
END_TEST

/* Each may have lost the record of a vote, or cannot prove who it is. */
static const char *const unproven[] = {
    "rm -r superblock founded meta",
    "rm superblock formation",
};

START_TEST(an_unproven_identity_is_not_reused)
{
    uint64_t incarnation = get_incarnation();

    node_world_stop(&world, VICTIM);
    shell(unproven[_i]);
    node_world_start(&world, VICTIM);
    await_new_incarnation(incarnation);
    check_victim_votes();
}
END_TEST

static const struct {
    const char *command;
    bool renews;
} later_damages[] = {
    { "cp ../old/superblock .", true },
    { "rm superblock", true },
    { "cp ../old/formation .", false },
};

START_TEST(a_later_member_does_not_become_an_initial_one_again)
{
    uint64_t first = get_incarnation();
    uint64_t second;

    node_world_stop(&world, VICTIM);
    shell("mkdir ../old && cp superblock formation ../old && rm -r meta");
    node_world_start(&world, VICTIM);
    await_new_incarnation(first);
    node_world_settle(&world);
    second = get_incarnation();

    node_world_stop(&world, VICTIM);
    shell(later_damages[_i].command);
    node_world_start(&world, VICTIM);
    if (later_damages[_i].renews) {
        await_new_incarnation(second);
    }
    check_victim_votes();
    ck_assert_uint_ne(get_incarnation(), first);
}
END_TEST

/* Open the victim's data directory as a start does, without joining. */
static int open_victim(struct errmsg *msg)
{
    struct node_config config = { .id = VICTIM,
                                  .data = node_world_path(&world, "node%u",
                                                          VICTIM, 0),
                                  .map = world.map };
    struct node *node = nullptr;
    int rc = node_new(&config, &node, msg);

    node_free(node);
    return rc;
}

static const char *const early_damages[] = {
    "rm superblock",
    OVERWRITE("superblock", 24, "x"),
    /* The first start has failed early. */
    "rm -r meta && echo damaged > superblock",
    "rm -r meta blocks && echo damaged > superblock",
    /* Clients may store blocks before the node has joined. */
    "rm superblock && echo > blocks/segments/data",
};

START_TEST(a_new_disk_survives_damage_before_it_has_joined)
{
    uint64_t incarnation = get_incarnation();
    struct errmsg msg = { "" };

    node_world_stop(&world, VICTIM);
    shell("rm -r ./*");
    ck_assert_msg(open_victim(&msg) == 0, "%s", msg.text);
    shell("test ! -e formation && test ! -e map");
    shell(early_damages[_i]);
    node_world_start(&world, VICTIM);
    await_new_incarnation(incarnation);
    check_victim_votes();
}
END_TEST

static const char *const unidentified[] = {
    "rm formation map founded",
    "rm -r formation map meta/*",
    "rm -r ./* && mkdir meta",
};

START_TEST(a_directory_of_unknown_origin_is_refused)
{
    struct errmsg msg = { "" };

    node_world_stop(&world, VICTIM);
    shell(unidentified[_i]);
    shell("echo damaged > superblock");
    ck_assert_int_eq(open_victim(&msg), -EBADMSG);
    ck_assert_msg(strstr(msg.text, "empty the directory") != nullptr, "%s",
                  msg.text);
    shell("grep -qx damaged superblock");
}
END_TEST

static const char *const denied[] = { "meta", "meta/raft.db" };

/* Root ignores permissions, so the whole process runs as another user. */
static void setup_unprivileged(void)
{
    ck_assert(getuid() != 0 || seteuid(4711) == 0);
    setup();
}

static void teardown_unprivileged(void)
{
    teardown();
    ck_assert_int_eq(seteuid(getuid()), 0);
}

START_TEST(missing_permission_is_neither_damage_nor_a_failed_disk)
{
    struct node_config config = { .id = VICTIM, .map = world.map };
    uint64_t incarnation = get_incarnation();
    struct errmsg msg = { "" };
    struct node *node = nullptr;
    char text[128];
    char data[96];

    (void)snprintf(data, sizeof data, "%s/node%u", world.dir, VICTIM);
    (void)snprintf(text, sizeof text, "%s/%s", data, denied[_i]);
    config.data = data;
    ck_assert_int_eq(chmod(text, 0), 0);
    ck_assert_int_eq(node_check(world.nodes[VICTIM], &msg),
                     DATA_FAULT_PERMISSION);
    ck_assert_msg(strstr(msg.text, text) != nullptr, "%s", msg.text);
    node_world_stop(&world, VICTIM);

    ck_assert_int_eq(node_new(&config, &node, &msg), -EACCES);
    ck_assert_msg(strstr(msg.text, text) != nullptr, "%s", msg.text);

    ck_assert_int_eq(chmod(text, 0700), 0);
    node_world_start(&world, VICTIM);
    check_victim_votes();
    ck_assert_uint_eq(get_incarnation(), incarnation);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("data_repair");
    TCase *tcase = tcase_create("data_repair");
    TCase *permissions = tcase_create("permissions");
    TCase *identity = tcase_create("identity");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, an_initial_member_keeps_its_identity, 0,
                        sizeof damages / sizeof *damages);
    tcase_add_test(
        tcase, the_formation_is_fetched_although_the_configuration_has_changed);
    tcase_add_loop_test(tcase, an_unproven_identity_is_not_reused, 0,
                        sizeof unproven / sizeof *unproven);
    tcase_add_loop_test(tcase,
                        a_later_member_does_not_become_an_initial_one_again, 0,
                        sizeof later_damages / sizeof *later_damages);
    suite_add_tcase(suite, tcase);
    tcase_add_checked_fixture(identity, setup, teardown);
    tcase_set_timeout(identity, 120);
    tcase_add_loop_test(identity,
                        a_new_disk_survives_damage_before_it_has_joined, 0,
                        sizeof early_damages / sizeof *early_damages);
    tcase_add_loop_test(identity, a_directory_of_unknown_origin_is_refused, 0,
                        sizeof unidentified / sizeof *unidentified);
    suite_add_tcase(suite, identity);
    tcase_add_checked_fixture(permissions, setup_unprivileged,
                              teardown_unprivileged);
    tcase_set_timeout(permissions, 120);
    tcase_add_loop_test(permissions,
                        missing_permission_is_neither_damage_nor_a_failed_disk,
                        0, sizeof denied / sizeof *denied);
    suite_add_tcase(suite, permissions);
    return run_suite(suite);
}
