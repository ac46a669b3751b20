/* Which of a shard's replicas `gabion extract` believes, and what it makes of a
 * damaged one. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "storaged/extract/file_copy.h"
#include "storaged/extract/shard_copies.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

#define PAGE 4096
#define NAME "a file with a long name"

static struct meta_fixture fixture;
static struct shard_copies copies;
static char dirs[2][96]; /* data directories */

static const char *database_of(size_t dir)
{
    static char path[256];

    (void)snprintf(path, sizeof path, "%s/meta/shard-0.db", dirs[dir]);
    return path;
}

/* What the fixture has by now becomes the replica in a directory. */
static void put_replica(size_t dir)
{
    meta_fixture_reopen(&fixture);
    ck_assert_int_eq(file_copy_database(fixture.path, database_of(dir)), 0);
}

static void setup(void)
{
    char path[256];

    meta_fixture_open(&fixture);
    for (size_t i = 0; i < 2; i++) {
        (void)snprintf(dirs[i], sizeof dirs[i], "%s/%zu", fixture.directory, i);
        (void)snprintf(path, sizeof path, "%s/meta", dirs[i]);
        ck_assert_int_eq(mkdir(dirs[i], 0700), 0);
        ck_assert_int_eq(mkdir(path, 0700), 0);
    }
    for (int i = 0; i < 500; i++) {
        (void)snprintf(path, sizeof path, NAME " %d", i);
        (void)meta_fixture_file(&fixture, META_ROOT_INO, path);
    }
    put_replica(0);
}

static void teardown(void)
{
    char path[256];

    shard_copies_close(&copies);
    for (size_t i = 0; i < 2; i++) {
        file_copy_remove(database_of(i));
        (void)snprintf(path, sizeof path, "%s/meta", dirs[i]);
        ck_assert_int_eq(rmdir(path), 0);
        ck_assert_int_eq(rmdir(dirs[i]), 0);
    }
    meta_fixture_close(&fixture);
}

/* Pages with names of files. */
static void damage(size_t dir)
{
    static const char noise[PAGE] = "noise";
    int fd = open(database_of(dir), O_RDWR);
    char page[PAGE];
    int n = 0;

    for (off_t at = PAGE; pread(fd, page, PAGE, at) == PAGE; at += PAGE) {
        if (memmem(page, PAGE, NAME, strlen(NAME)) != NULL) {
            ck_assert_int_eq(pwrite(fd, noise, PAGE, at), PAGE);
            n++;
        }
    }
    ck_assert_int_gt(n, 2);
    ck_assert_int_eq(close(fd), 0);
}

static void take(size_t dir)
{
    struct errmsg msg = { "" };
    int rc = shard_copies_add(&copies, dirs[dir], fixture.directory, &msg);

    ck_assert_msg(rc == 0, "%s", msg.text);
}

/* 0 and 1: which replica comes first. */
START_TEST(replica_that_has_come_the_farthest_is_taken)
{
    (void)meta_fixture_file(&fixture, META_ROOT_INO, "the last");
    put_replica(1);
    take((size_t)_i);
    take((size_t)!_i);
    ck_assert_int_eq(shard_copies_finish(&copies), 0);
    ck_assert_str_eq(copies.shards[0].dir, dirs[1]);
    ck_assert(!copies.shards[0].is_damaged);
}
END_TEST

START_TEST(sound_replica_is_taken_rather_than_a_damaged_one)
{
    (void)meta_fixture_file(&fixture, META_ROOT_INO, "the last");
    put_replica(1);
    damage(1);
    take((size_t)_i);
    take((size_t)!_i);
    ck_assert_int_eq(shard_copies_finish(&copies), 0);
    ck_assert_str_eq(copies.shards[0].dir, dirs[0]);
    ck_assert(!copies.shards[0].is_damaged);
}
END_TEST

START_TEST(damaged_replica_is_better_than_none)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    struct meta_reader *reader;
    Gabion__AttrReply *reply;

    damage(0);
    take(0);
    ck_assert_int_eq(shard_copies_finish(&copies), 0);
    ck_assert(copies.shards[0].is_damaged);
    reader = shard_copies_reader(&copies, META_ROOT_INO);
    ck_assert_ptr_nonnull(reader);
    request.ino = META_ROOT_INO;
    ck_assert_int_eq(meta_read_attr(reader, &request, &reply), 0);
    ck_assert_ptr_nonnull(reply->attr);
    gabion__attr_reply__free_unpacked(reply, NULL);
}
END_TEST

/* Even: `meta` has no replica; odd: it has one, and the other does not count.
 */
START_TEST(replica_that_was_moved_aside_is_better_than_none)
{
    char aside[128];
    char path[256];

    (void)snprintf(aside, sizeof aside, "%s/%s", dirs[1],
                   _i < 2 ? "meta/damaged-1" : "meta-outdated-1");
    (void)snprintf(path, sizeof path, "%s/shard-0.db", aside);
    ck_assert_int_eq(mkdir(aside, 0700), 0);
    ck_assert_int_eq(file_copy_database(database_of(0), path), 0);
    if (_i % 2 == 1) {
        put_replica(1);
        damage(1);
    }
    take(1);
    ck_assert_ptr_nonnull(copies.shards[0].db);
    ck_assert_int_eq(copies.shards[0].is_damaged, _i % 2);
    file_copy_remove(path);
    ck_assert_int_eq(rmdir(aside), 0);
}
END_TEST

START_TEST(frozen_slots_are_read_from_their_source)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    struct meta_reader *reader;
    Gabion__AttrReply *reply;

    fixture.next_ino = ino_make(5, fixture.next_ino);
    request.ino = meta_fixture_directory(&fixture, META_ROOT_INO, "moving");
    meta_fixture_freeze(&fixture, 5);
    put_replica(1);
    take(1);
    ck_assert_int_eq(shard_copies_finish(&copies), 0);
    ck_assert_ptr_null(shard_copies_reader(&copies, request.ino));
    ck_assert_int_eq(shard_copies_thaw(&copies), 0);
    reader = shard_copies_reader(&copies, request.ino);
    ck_assert_ptr_nonnull(reader);
    ck_assert_int_eq(meta_read_attr(reader, &request, &reply), 0);
    ck_assert_ptr_nonnull(reply->attr);
    gabion__attr_reply__free_unpacked(reply, NULL);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shard_copies");
    TCase *tcase = tcase_create("shard_copies");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, replica_that_has_come_the_farthest_is_taken, 0,
                        2);
    tcase_add_loop_test(tcase, sound_replica_is_taken_rather_than_a_damaged_one,
                        0, 2);
    tcase_add_test(tcase, damaged_replica_is_better_than_none);
    tcase_add_loop_test(tcase, replica_that_was_moved_aside_is_better_than_none,
                        0, 4);
    tcase_add_test(tcase, frozen_slots_are_read_from_their_source);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
