/* Which shards take part in an op, and in which order. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "storaged/meta/txn/txn_plan.h"
#include "tests/run_suite.h"

/* Inodes 100..199 are of shard 1, and so on; the op is sent to shard 1. */
#define PARENT     100u
#define FILE_HERE  101u
#define FILE_THERE 301u
#define DIR_HERE   110u
#define DIR_THERE  310u
#define NEW_PARENT 200u
#define VICTIM     402u

static uint32_t shard_of(void *context, uint64_t ino)
{
    (void)context;
    return (uint32_t)(ino / 100);
}

static const struct txn_map map = { 1, shard_of, NULL };
static uint8_t letters[] = "ab";

static struct {
    Gabion__Op op;
    Gabion__Create create;
    Gabion__Link link;
    Gabion__Unlink unlink;
    Gabion__Rename rename;
    struct txn_peeks peeks;
    struct txn_plan plan;
    Gabion__TxnPeek peek;
} w;

static void setup(void)
{
    memset(&w, 0, sizeof w);
    gabion__op__init(&w.op);
    w.peeks.here = (struct txn_peek_result){
        .is_known = true, .exists = true, .mode = S_IFDIR | 0755, .nlink = 2
    };
    w.peeks.there = w.peeks.here;
    w.peeks.moves = w.peeks.here;
}

static enum txn_need plan(void)
{
    return txn_plan(&w.op, &map, &w.peeks, &w.peek, &w.plan);
}

static void set_entry(struct txn_peek_result *sight,
                      uint64_t ino,
                      uint32_t type)
{
    sight->entry = ino;
    sight->entry_type = type;
}

static void set_rename(uint64_t new_parent, uint32_t flags)
{
    gabion__rename__init(&w.rename);
    w.rename.parent = PARENT;
    w.rename.name = (ProtobufCBinaryData){ 1, &letters[0] };
    w.rename.new_parent = new_parent;
    w.rename.new_name = (ProtobufCBinaryData){ 1, &letters[1] };
    w.rename.flags = flags;
    w.op.body_case = GABION__OP__BODY_RENAME;
    w.op.rename = &w.rename;
}

static void set_unlink(bool directory)
{
    gabion__unlink__init(&w.unlink);
    w.unlink.parent = PARENT;
    w.unlink.name = (ProtobufCBinaryData){ 1, &letters[0] };
    w.unlink.directory = directory;
    w.op.body_case = GABION__OP__BODY_UNLINK;
    w.op.unlink = &w.unlink;
}

static void set_mkdir(uint64_t ino)
{
    gabion__create__init(&w.create);
    w.create.parent = PARENT;
    w.create.name = (ProtobufCBinaryData){ 1, &letters[0] };
    w.create.ino = ino;
    w.create.mode = S_IFDIR | 0755;
    w.op.body_case = GABION__OP__BODY_CREATE;
    w.op.create = &w.create;
}

static void set_link(uint64_t ino)
{
    gabion__link__init(&w.link);
    w.link.parent = PARENT;
    w.link.name = (ProtobufCBinaryData){ 1, &letters[0] };
    w.link.ino = ino;
    w.op.body_case = GABION__OP__BODY_LINK;
    w.op.link = &w.link;
}

/* The parts as text: "1:name,move 2:name". */
static void expect_parts(const char *text)
{
    static const char *const kinds[] = { "?",    "name", "insert", "link",
                                         "drop", "move", "read",   "moves" };
    char found[256] = "";

    for (size_t i = 0; i < w.plan.n_parts; i++) {
        const struct txn_part *part = &w.plan.parts[i];
        size_t length = strlen(found);

        (void)snprintf(found + length, sizeof found - length,
                       "%s%u:", i > 0 ? " " : "", part->shard);
        for (size_t j = 0; j < part->n; j++) {
            length = strlen(found);
            ck_assert_ptr_eq(part->pointers[j], &part->steps[j]);
            (void)snprintf(found + length, sizeof found - length, "%s%s",
                           j > 0 ? "," : "", kinds[part->steps[j].kind]);
        }
    }
    ck_assert_str_eq(found, text);
}

static void expect_refusal(uint32_t part, int error)
{
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    ck_assert_uint_gt(w.plan.n_parts, part);
    ck_assert_uint_eq(w.plan.parts[part].steps[0].refuse, error);
}

/* --------------------------------------------------------------------- tests
 */

START_TEST(numbers_tell_what_is_remote)
{
    set_mkdir(DIR_THERE);
    ck_assert(txn_is_remote(&w.op, &map));
    set_mkdir(DIR_HERE);
    ck_assert(!txn_is_remote(&w.op, &map));
    set_link(FILE_THERE);
    ck_assert(txn_is_remote(&w.op, &map));
    set_rename(NEW_PARENT, 0);
    ck_assert(txn_is_remote(&w.op, &map));
    set_rename(PARENT, 0);
    ck_assert(!txn_is_remote(&w.op, &map));
    set_unlink(false);
    ck_assert(!txn_is_remote(&w.op, &map));
}
END_TEST

START_TEST(what_is_not_known_is_asked_for)
{
    w.peeks = (struct txn_peeks){ .here = { .is_known = false } };
    set_rename(NEW_PARENT, 0);
    ck_assert_int_eq(plan(), TXN_NEEDS_PEEK);
    ck_assert_uint_eq(w.peek.ino, PARENT);
    ck_assert_ptr_eq(txn_peeks_next(&w.peeks), &w.peeks.here);
    setup();
    w.peeks.there.is_known = w.peeks.moves.is_known = false;
    set_rename(NEW_PARENT, 0);
    set_entry(&w.peeks.here, DIR_HERE, S_IFDIR);
    ck_assert_int_eq(plan(), TXN_NEEDS_PEEK);
    ck_assert_uint_eq(w.peek.ino, NEW_PARENT);
    ck_assert_ptr_eq(txn_peeks_next(&w.peeks), &w.peeks.there);
    w.peeks.there.is_known = true;
    ck_assert_int_eq(plan(), TXN_NEEDS_PEEK);
    ck_assert_msg(w.peek.ino == 0, "the lock of directory moves");
    ck_assert_ptr_eq(txn_peeks_next(&w.peeks), &w.peeks.moves);
}
END_TEST

START_TEST(simple_ops_have_two_parts)
{
    set_mkdir(DIR_THERE);
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name 3:insert");
    ck_assert_uint_eq(w.plan.insert, DIR_THERE);
    set_link(FILE_THERE);
    w.peeks.there.mode = S_IFREG | 0644;
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name 3:link");
    set_unlink(true);
    set_entry(&w.peeks.here, DIR_THERE, S_IFDIR);
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name 3:drop");
    set_entry(&w.peeks.here, DIR_HERE, S_IFDIR);
    ck_assert_int_eq(plan(), TXN_IS_SINGLE);
}
END_TEST

START_TEST(errors_are_found_under_locks)
{
    set_unlink(false);
    expect_refusal(0, ENOENT);
    set_entry(&w.peeks.here, DIR_THERE, S_IFDIR);
    expect_refusal(0, EISDIR);
    set_mkdir(DIR_THERE);
    expect_refusal(0, EEXIST);
    set_link(FILE_THERE);
    expect_refusal(0, EEXIST);
    set_entry(&w.peeks.here, 0, 0);
    expect_refusal(0, EPERM); /* it is a directory */
    set_rename(NEW_PARENT, 0);
    expect_refusal(0, ENOENT);
    set_entry(&w.peeks.here, FILE_HERE, S_IFREG);
    w.rename.flags = 2;
    expect_refusal(1, ENOENT);
    set_entry(&w.peeks.there, VICTIM, S_IFDIR);
    w.rename.flags = 1;
    expect_refusal(1, EEXIST);
    w.rename.flags = 0;
    expect_refusal(1, EISDIR);
    set_entry(&w.peeks.here, DIR_HERE, S_IFDIR);
    set_entry(&w.peeks.there, VICTIM, S_IFREG);
    expect_refusal(1, ENOTDIR);
}
END_TEST

START_TEST(a_parent_that_is_gone_needs_no_lock)
{
    set_mkdir(DIR_THERE);
    w.peeks.here.nlink = 0;
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    ck_assert_uint_eq(w.plan.error, ENOENT);
    ck_assert_uint_eq(w.plan.n_parts, 0);
    w.peeks.here.mode = S_IFREG | 0644;
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    ck_assert_uint_eq(w.plan.error, ENOTDIR);
    setup();
    set_rename(NEW_PARENT, 0);
    w.peeks.there.exists = false;
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    ck_assert_uint_eq(w.plan.error, ENOENT);
}
END_TEST

START_TEST(a_rename_of_a_file_has_as_few_parts_as_it_can)
{
    set_rename(NEW_PARENT, 0);
    set_entry(&w.peeks.here, FILE_HERE, S_IFREG);
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name,move 2:name");
    set_entry(&w.peeks.there, 207, S_IFREG);
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name,move 2:name,drop");
    set_entry(&w.peeks.there, VICTIM, S_IFREG);
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name,move 2:name 4:drop");
    set_entry(&w.peeks.here, FILE_THERE, S_IFREG);
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name 2:name 4:drop 3:move");
    w.rename.flags = 2;
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name 2:name 3:move 4:move");
    set_entry(&w.peeks.there, FILE_THERE, S_IFREG);
    w.rename.flags = 0;
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name 2:name 3:read");
    ck_assert_uint_eq(w.plan.last, 0);
    ck_assert_uint_eq(w.plan.n_walks, 0);
}
END_TEST

START_TEST(a_directory_moves_with_the_lock_and_after_a_walk)
{
    set_rename(NEW_PARENT, 0);
    set_entry(&w.peeks.here, DIR_THERE, S_IFDIR);
    set_entry(&w.peeks.there, 207, S_IFDIR);
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name 0:moves 2:name 3:move 2:drop");
    ck_assert_uint_eq(w.plan.last, 1);
    ck_assert_msg(w.plan.walk_before == 4, "a ring is told before ENOTEMPTY");
    ck_assert_uint_eq(w.plan.n_walks, 1);
    ck_assert_uint_eq(w.plan.walks[0].from, NEW_PARENT);
    ck_assert_uint_eq(w.plan.walks[0].sought, DIR_THERE);
    w.rename.flags = 2;
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name 0:moves 2:name,move 3:move");
    ck_assert_uint_eq(w.plan.walk_before, 4);
    ck_assert_uint_eq(w.plan.n_walks, 2);
    ck_assert_uint_eq(w.plan.walks[1].from, PARENT);
    ck_assert_uint_eq(w.plan.walks[1].sought, 207);
}
END_TEST

START_TEST(a_directory_that_stays_with_its_parent_needs_neither)
{
    set_rename(PARENT, 0);
    set_entry(&w.peeks.here, DIR_THERE, S_IFDIR);
    ck_assert_int_eq(plan(), TXN_IS_PLANNED);
    expect_parts("1:name,name 3:move");
    ck_assert_uint_eq(w.plan.last, 0);
    ck_assert_uint_eq(w.plan.n_walks, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("txn_plan");
    TCase *tcase = tcase_create("txn_plan");

    tcase_add_checked_fixture(tcase, setup, NULL);
    tcase_add_test(tcase, numbers_tell_what_is_remote);
    tcase_add_test(tcase, what_is_not_known_is_asked_for);
    tcase_add_test(tcase, simple_ops_have_two_parts);
    tcase_add_test(tcase, errors_are_found_under_locks);
    tcase_add_test(tcase, a_parent_that_is_gone_needs_no_lock);
    tcase_add_test(tcase, a_rename_of_a_file_has_as_few_parts_as_it_can);
    tcase_add_test(tcase, a_directory_moves_with_the_lock_and_after_a_walk);
    tcase_add_test(tcase, a_directory_that_stays_with_its_parent_needs_neither);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
