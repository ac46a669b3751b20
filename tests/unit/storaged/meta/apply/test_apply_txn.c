/* Parts of transactions, as a shard applies them. The other shards are played
 * by hand. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <check.h>
#include <sqlite3.h>

#include "cluster/validate/validate.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "storaged/meta/query/meta_read_txn.h"
#include "tests/lib/cluster_oracle.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

/* A shard and an inode that are not the fixture's. */
#define OTHER     5u
#define REMOTE(n) (UINT64_C(400) << META_SLOT_SHIFT | (n))

static struct meta_fixture f;

static void setup(void)
{
    meta_fixture_open(&f);
}

static void teardown(void)
{
    meta_fixture_close(&f);
}

/* ------------------------------------------------------------------ helpers */

static const Gabion__OpResult *run_own(Gabion__Op__BodyCase which, void *body)
{
    return meta_fixture_apply_own(&f, which, body);
}

static Gabion__TxnStep step_of(enum txn_step kind, uint64_t ino)
{
    Gabion__TxnStep step;

    gabion__txn_step__init(&step);
    step.kind = kind;
    step.ino = ino;
    step.place = 1;
    return step;
}

static Gabion__TxnStep name_step(uint64_t parent,
                                 const char *name,
                                 uint64_t old_ino,
                                 uint64_t new_ino)
{
    Gabion__TxnStep step = step_of(TXN_STEP_NAME, parent);

    step.place = 2;
    step.name = meta_fixture_bytes(name);
    step.old_ino = old_ino;
    step.new_ino = new_ino;
    step.new_type = new_ino != 0 ? S_IFREG : 0;
    return step;
}

/* A part of transaction `number` of the other shard. */
static const Gabion__OpResult *prepare(uint64_t number,
                                       Gabion__TxnStep *steps,
                                       size_t n)
{
    Gabion__TxnStep *pointers[TXN_STEPS_MAX];
    Gabion__TxnPrepare body;

    for (size_t i = 0; i < n; i++) {
        pointers[i] = &steps[i];
    }
    gabion__txn_prepare__init(&body);
    body.coordinator = OTHER;
    body.number = number;
    body.session = f.session;
    body.now_ns = f.now_ns + 5000;
    body.n_step = n;
    body.step = pointers;
    return run_own(GABION__OP__BODY_TXN_PREPARE, &body);
}

static int prepare_one(uint64_t number, Gabion__TxnStep step)
{
    return prepare(number, &step, 1)->error;
}

static void finish(uint64_t number, bool is_committed, uint64_t low)
{
    Gabion__TxnFinish body;

    gabion__txn_finish__init(&body);
    body.coordinator = OTHER;
    body.number = number;
    body.commit = is_committed;
    body.low = low;
    ck_assert_int_eq(run_own(GABION__OP__BODY_TXN_FINISH, &body)->error, 0);
}

static int lookup(uint64_t parent, const char *name, Gabion__Attr *ret_attr)
{
    Gabion__LookupRequest request;
    Gabion__AttrReply *reply;
    int error;

    gabion__lookup_request__init(&request);
    request.parent = parent;
    request.name = meta_fixture_bytes(name);
    ck_assert_int_eq(meta_read_lookup(f.reader, &request, &reply), 0);
    error = reply->error;
    if (error == 0 && ret_attr != NULL) {
        *ret_attr = *reply->attr;
    }
    gabion__attr_reply__free_unpacked(reply, NULL);
    return error;
}

static int get_attr(uint64_t ino)
{
    Gabion__GetAttrRequest request;
    Gabion__AttrReply *reply;
    int error;

    gabion__get_attr_request__init(&request);
    request.ino = ino;
    ck_assert_int_eq(meta_read_attr(f.reader, &request, &reply), 0);
    error = reply->error;
    gabion__attr_reply__free_unpacked(reply, NULL);
    return error;
}

/* Read a directory with attributes; the number of entries that have them. */
static int read_dir(uint64_t ino, size_t *ret_n, size_t *ret_n_attrs)
{
    Gabion__ReadDirRequest request;
    Gabion__ReadDirReply *reply;
    int error;

    gabion__read_dir_request__init(&request);
    request.ino = ino;
    request.limit = 100;
    request.plus = true;
    ck_assert_int_eq(meta_read_dir(f.reader, &request, &reply), 0);
    error = reply->error;
    *ret_n = reply->n_entry;
    *ret_n_attrs = 0;
    for (size_t i = 0; i < reply->n_entry; i++) {
        *ret_n_attrs += reply->entry[i]->attr != NULL;
    }
    gabion__read_dir_reply__free_unpacked(reply, NULL);
    return error;
}

static int create(uint64_t parent, const char *name)
{
    uint64_t ino;

    return meta_fixture_create(&f, parent, name, S_IFREG | 0644, &ino);
}

static int lock_file(uint64_t ino)
{
    Gabion__LockFile lock = GABION__LOCK_FILE__INIT;

    lock.ino = ino;
    lock.type = 1;
    return meta_fixture_run(&f, GABION__OP__BODY_LOCK_FILE, &lock)->error;
}

static void expect_sound(void)
{
    meta_fixture_check(&f);
}

/* ------------------------------------------------------------- participants */

START_TEST(what_a_part_is_about_to_change_is_kept_from_ops_and_readers)
{
    size_t n;
    size_t n_attrs;
    Gabion__Attr attr;

    (void)meta_fixture_file(&f, META_ROOT_INO, "y");
    ck_assert_int_eq(
        prepare_one(1, name_step(META_ROOT_INO, "x", 0, REMOTE(1))), 0);
    ck_assert_int_eq(create(META_ROOT_INO, "x"), EINPROGRESS);
    ck_assert_int_eq(lookup(META_ROOT_INO, "x", NULL), EINPROGRESS);
    ck_assert_int_eq(get_attr(META_ROOT_INO), EINPROGRESS);
    ck_assert_int_eq(read_dir(META_ROOT_INO, &n, &n_attrs), EINPROGRESS);
    expect_sound();
    /* ... and nothing else */
    ck_assert_int_eq(create(META_ROOT_INO, "z"), 0);
    ck_assert_int_eq(lookup(META_ROOT_INO, "y", NULL), 0);
    ck_assert_int_eq(
        meta_fixture_rename(&f, META_ROOT_INO, "y", META_ROOT_INO, "w", 0), 0);

    meta_fixture_reopen(&f);
    ck_assert_msg(create(META_ROOT_INO, "x") == EINPROGRESS,
                  "locks are there after reopening");
    finish(1, true, 0);
    ck_assert_int_eq(lookup(META_ROOT_INO, "x", &attr), 0);
    ck_assert_uint_eq(attr.ino, REMOTE(1));
    ck_assert_uint_eq(attr.mode, S_IFREG);
    ck_assert_uint_eq(attr.nlink, 0);
    ck_assert_int_eq(read_dir(META_ROOT_INO, &n, &n_attrs), 0);
    ck_assert_uint_eq(n, 3);
    ck_assert_uint_eq(n_attrs, 2);
    ck_assert_uint_eq(meta_fixture_attr(&f, META_ROOT_INO).size, 3);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM lock"), 0);
    expect_sound();
}
END_TEST

START_TEST(a_late_finish_does_not_set_a_directory_back)
{
    int64_t wanted_ns;

    meta_fixture_migrate(&f, FEATURE_LEVEL_MAX);
    ck_assert_int_eq(create(META_ROOT_INO, "first"), 0);
    ck_assert_int_eq(
        prepare_one(1, name_step(META_ROOT_INO, "x", 0, REMOTE(1))), 0);
    f.now_ns += 1000000;
    ck_assert_int_eq(create(META_ROOT_INO, "later"), 0);
    wanted_ns = f.now_ns;
    finish(1, true, 0);
    ck_assert_int_eq(meta_fixture_attr(&f, META_ROOT_INO).mtime_ns, wanted_ns);

    /* A client whose clock is behind still changes the time. */
    f.now_ns -= 500000;
    ck_assert_int_eq(
        prepare_one(2, name_step(META_ROOT_INO, "y", 0, REMOTE(2))), 0);
    finish(2, true, 0);
    ck_assert_int_lt(meta_fixture_attr(&f, META_ROOT_INO).mtime_ns, wanted_ns);
}
END_TEST

START_TEST(an_aborted_part_leaves_nothing)
{
    char *before;
    char *after;

    (void)meta_fixture_file(&f, META_ROOT_INO, "a");
    finish(1, false, 0); /* so that there is a tombstone in both */
    before = meta_fixture_dump(&f);
    finish(1, false, 0);
    ck_assert_int_eq(
        prepare_one(2, name_step(META_ROOT_INO, "x", 0, REMOTE(1))), 0);
    finish(2, false, 3); /* trims the tombstones, raises the mark */
    after = meta_fixture_dump(&f);
    ck_assert_str_ne(before, after); /* but for these two */
    ck_assert_int_eq(create(META_ROOT_INO, "x"), 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM lock"), 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM intent"), 0);
    expect_sound();
    free(before);
    free(after);
}
END_TEST

START_TEST(a_refusal_is_not_kept)
{
    Gabion__Create body;

    gabion__create__init(&body);
    body.parent = META_ROOT_INO;
    body.name = meta_fixture_bytes("x");
    body.ino = f.next_ino++;
    body.mode = S_IFREG | 0644;
    ck_assert_int_eq(
        prepare_one(1, name_step(META_ROOT_INO, "x", 0, REMOTE(1))), 0);
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &body)->error,
        EINPROGRESS);
    finish(1, false, 0);
    f.sequence--;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &body)->error, 0);
}
END_TEST

START_TEST(a_late_part_is_refused)
{
    Gabion__TxnStep step = name_step(META_ROOT_INO, "x", 0, REMOTE(1));

    ck_assert_int_eq(prepare_one(3, step), 0);
    finish(3, false, 0);
    ck_assert_int_eq(prepare_one(3, step), ESTALE);
    finish(4, false, 0);
    ck_assert_msg(prepare_one(4, step) == ESTALE, "it overtakes its prepare");
    finish(9, false, 9);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM tombstone"),
                     1);
    ck_assert_msg(prepare_one(3, step) == ESTALE, "below the mark");
    ck_assert_int_eq(prepare_one(10, step), 0);
    expect_sound();
}
END_TEST

START_TEST(a_doubled_part_gets_the_same_answer)
{
    uint64_t ino = meta_fixture_file(&f, META_ROOT_INO, "a");

    for (int i = 0; i < 2; i++) {
        Gabion__TxnStep step = step_of(TXN_STEP_LINK, ino);
        const Gabion__OpResult *result = prepare(1, &step, 1);

        ck_assert_int_eq(result->error, 0);
        ck_assert_uint_eq(result->n_attr, 1);
        ck_assert_uint_eq(result->n_place, 1);
        ck_assert_uint_eq(result->place[0], 1);
        ck_assert_uint_eq(result->attr[0]->nlink, 2);
        ck_assert_int_eq(result->attr[0]->ctime_ns, f.now_ns + 5000);
    }
    finish(1, true, 0);
    finish(1, true, 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).nlink, 2);
}
END_TEST

START_TEST(a_locked_inode_is_kept_from_ops_and_readers)
{
    uint64_t ino = meta_fixture_file(&f, META_ROOT_INO, "a");
    size_t n;
    size_t n_attrs;

    ck_assert_int_eq(prepare_one(1, step_of(TXN_STEP_LINK, ino)), 0);
    ck_assert_int_eq(meta_fixture_set_size(&f, ino, 5), EINPROGRESS);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 5), EINPROGRESS);
    ck_assert_int_eq(meta_fixture_link(&f, ino, META_ROOT_INO, "b"),
                     EINPROGRESS);
    ck_assert_int_eq(meta_fixture_unlink(&f, META_ROOT_INO, "a", false),
                     EINPROGRESS);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, "user.a", "b", 1, 0),
                     EINPROGRESS);
    ck_assert_int_eq(
        meta_fixture_rename(&f, META_ROOT_INO, "a", META_ROOT_INO, "b", 0),
        EINPROGRESS);
    ck_assert_int_eq(get_attr(ino), EINPROGRESS);
    ck_assert_int_eq(lookup(META_ROOT_INO, "a", NULL), EINPROGRESS);
    ck_assert_int_eq(read_dir(META_ROOT_INO, &n, &n_attrs), 0);
    ck_assert_uint_eq(n, 1);
    ck_assert_msg(n_attrs == 0, "its attributes are about to change");
    ck_assert_int_eq(prepare_one(2, step_of(TXN_STEP_LINK, ino)), EINPROGRESS);
}
END_TEST

START_TEST(a_directory_that_is_going_takes_no_entries)
{
    uint64_t dir = meta_fixture_directory(&f, META_ROOT_INO, "dir");
    uint64_t full = meta_fixture_directory(&f, META_ROOT_INO, "full");

    (void)meta_fixture_file(&f, full, "file");
    ck_assert_int_eq(prepare_one(1, step_of(TXN_STEP_DROP, full)), ENOTEMPTY);
    ck_assert_int_eq(prepare_one(2, name_step(dir, "x", 0, REMOTE(1))), 0);
    ck_assert_int_eq(prepare_one(3, step_of(TXN_STEP_DROP, dir)), EINPROGRESS);
    ck_assert_msg(meta_fixture_unlink(&f, META_ROOT_INO, "dir", true) ==
                      EINPROGRESS,
                  "nor may it go while it gets one");
    finish(2, false, 0);
    ck_assert_int_eq(prepare_one(4, step_of(TXN_STEP_DROP, dir)), 0);
    ck_assert_int_eq(create(dir, "x"), EINPROGRESS);
    ck_assert_int_eq(
        meta_fixture_rename(&f, META_ROOT_INO, "full", dir, "x", 0),
        EINPROGRESS);
    ck_assert_int_eq(prepare_one(5, name_step(dir, "x", 0, REMOTE(1))),
                     EINPROGRESS);
}
END_TEST

START_TEST(what_somebody_may_have_open_lives_on)
{
    uint64_t a = meta_fixture_file(&f, META_ROOT_INO, "a");
    uint64_t b = meta_fixture_file(&f, META_ROOT_INO, "b");

    /* The names are taken away by hand: they are in other shards. */
    (void)sqlite3_exec(f.sqlite, "DELETE FROM dentry", NULL, NULL, NULL);
    ck_assert_int_eq(prepare_one(1, step_of(TXN_STEP_DROP, a)), 0);
    finish(1, true, 0);
    ck_assert_msg(meta_fixture_attr(&f, a).ino == 0,
                  "the only session here has done it itself");
    f.session = 77; /* not attached here */
    ck_assert_int_eq(prepare_one(2, step_of(TXN_STEP_DROP, b)), 0);
    finish(2, true, 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, b).ino, b);
    ck_assert_uint_eq(meta_fixture_attr(&f, b).nlink, 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM orphan"), 1);
}
END_TEST

START_TEST(a_plan_that_has_something_twice_is_refused)
{
    uint64_t ino = meta_fixture_file(&f, META_ROOT_INO, "a");
    Gabion__TxnStep names[] = { name_step(META_ROOT_INO, "x", 0, REMOTE(1)),
                                name_step(META_ROOT_INO, "x", 0, REMOTE(2)) };
    Gabion__TxnStep links[] = { step_of(TXN_STEP_LINK, ino),
                                step_of(TXN_STEP_LINK, ino) };

    ck_assert_int_eq(prepare(1, names, 2)->error, EINVAL);
    ck_assert_int_eq(prepare(2, links, 2)->error, EINVAL);
    ck_assert_int_eq(prepare(3, names, 0)->error, EINVAL);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM intent"), 0);
}
END_TEST

START_TEST(a_name_that_leads_elsewhere_makes_a_new_plan_necessary)
{
    uint64_t ino = meta_fixture_file(&f, META_ROOT_INO, "a");
    Gabion__TxnStep step = name_step(META_ROOT_INO, "a", ino, 0);

    ck_assert_int_eq(
        prepare_one(1, name_step(META_ROOT_INO, "a", 0, REMOTE(1))), EAGAIN);
    ck_assert_int_eq(
        prepare_one(2, name_step(META_ROOT_INO, "b", REMOTE(1), 0)), EAGAIN);
    step.refuse = EISDIR;
    ck_assert_int_eq(prepare_one(3, step), EISDIR);
    ck_assert_int_eq(prepare_one(4, name_step(99, "b", 0, REMOTE(1))), ENOENT);
    ck_assert_int_eq(prepare_one(5, name_step(ino, "b", 0, REMOTE(1))),
                     ENOTDIR);
}
END_TEST

/* ------------------------------------------------------------- coordinators */

/* Begin `mkdir name` in the directory for the fixture's session, with an inode
 * of the other shard. */
static uint64_t begin_mkdir(uint64_t parent, const char *name)
{
    uint32_t shards[] = { 0, OTHER };
    Gabion__TxnStep step = name_step(parent, name, 0, REMOTE(1));
    Gabion__TxnStep *steps[] = { &step };
    const Gabion__OpResult *result;
    Gabion__Create create_body;
    Gabion__TxnBegin body;

    step.new_type = S_IFDIR;
    gabion__create__init(&create_body);
    create_body.parent = parent;
    create_body.name = meta_fixture_bytes(name);
    create_body.ino = REMOTE(1);
    create_body.mode = S_IFDIR | 0777;
    create_body.umask = 022;
    gabion__txn_begin__init(&body);
    body.n_shard = 2;
    body.shard = shards;
    body.n_step = 1;
    body.step = steps;
    body.create = &create_body;
    result = meta_fixture_run(&f, GABION__OP__BODY_TXN_BEGIN, &body);
    ck_assert_int_eq(result->error, 0);
    ck_assert_ptr_nonnull(result->inode);
    ck_assert_uint_eq(result->inode->attr->ino, REMOTE(1));
    ck_assert_uint_eq(result->inode->attr->parent, parent);
    return result->txn;
}

static const Gabion__OpResult *commit(uint64_t number)
{
    Gabion__Attr attr;
    Gabion__Attr *attrs[] = { &attr };
    uint32_t places[] = { 1 };
    Gabion__TxnCommit body;

    gabion__attr__init(&attr);
    attr.ino = REMOTE(1);
    attr.mode = S_IFDIR | 0755;
    attr.nlink = 2;
    gabion__txn_commit__init(&body);
    body.number = number;
    body.n_attr = body.n_place = 1;
    body.attr = attrs;
    body.place = places;
    return run_own(GABION__OP__BODY_TXN_COMMIT, &body);
}

static int abort_txn(uint64_t number, int error)
{
    Gabion__TxnAbort body;

    gabion__txn_abort__init(&body);
    body.number = number;
    body.error = (uint32_t)error;
    return run_own(GABION__OP__BODY_TXN_ABORT, &body)->error;
}

static int forget(uint64_t number)
{
    Gabion__TxnForget body;

    gabion__txn_forget__init(&body);
    body.number = number;
    return run_own(GABION__OP__BODY_TXN_FORGET, &body)->error;
}

/* The client's op comes again: its kept result, or what it is refused with. */
static const Gabion__OpResult *repeat(void)
{
    Gabion__Create body;

    gabion__create__init(&body);
    body.parent = META_ROOT_INO;
    body.name = meta_fixture_bytes("dir");
    body.ino = REMOTE(1);
    body.mode = S_IFDIR | 0777;
    f.sequence--;
    return meta_fixture_run(&f, GABION__OP__BODY_CREATE, &body);
}

START_TEST(the_result_is_kept_with_the_commit)
{
    uint64_t number = begin_mkdir(META_ROOT_INO, "dir");
    const Gabion__OpResult *result;

    ck_assert_uint_ne(number, 0);
    ck_assert_msg(repeat()->error == EINPROGRESS, "it is under way");
    meta_fixture_reopen(&f);
    ck_assert_int_eq(repeat()->error, EINPROGRESS);
    ck_assert_int_eq(forget(number), ESTALE);
    result = commit(number);
    ck_assert_int_eq(result->error, 0);
    ck_assert_uint_eq(result->n_attr, 2);
    ck_assert_uint_eq(result->attr[0]->ino, REMOTE(1));
    ck_assert_uint_eq(result->attr[1]->ino, META_ROOT_INO);
    ck_assert_uint_eq(result->attr[1]->nlink, 3);
    result = repeat();
    ck_assert_int_eq(result->error, 0);
    ck_assert_uint_eq(result->n_attr, 2);
    ck_assert_uint_eq(result->attr[0]->ino, REMOTE(1));
    ck_assert_int_eq(commit(number)->error, ESTALE);
    ck_assert_int_eq(abort_txn(number, 0), EBUSY);
    ck_assert_int_eq(lookup(META_ROOT_INO, "dir", NULL), 0);
    ck_assert_int_eq(forget(number), 0);
    ck_assert_int_eq(forget(number), ESTALE);
    expect_sound();
}
END_TEST

START_TEST(an_abort_keeps_an_error_or_nothing)
{
    uint64_t number = begin_mkdir(META_ROOT_INO, "dir");

    ck_assert_int_eq(abort_txn(number, 0), 0);
    ck_assert_int_eq(abort_txn(number, 0), 0);
    ck_assert_int_eq(commit(number)->error, ESTALE);
    ck_assert_msg(repeat()->error == EREMOTE, "it may be tried again");
    f.sequence--;
    number = begin_mkdir(META_ROOT_INO, "dir");
    ck_assert_int_eq(abort_txn(number, EEXIST), 0);
    ck_assert_int_eq(repeat()->error, EEXIST);
    ck_assert_int_eq(lookup(META_ROOT_INO, "dir", NULL), ENOENT);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM lock"), 0);
    expect_sound();
}
END_TEST

START_TEST(a_directory_inherits_across_shards)
{
    uint64_t parent = meta_fixture_directory(&f, META_ROOT_INO, "parent");
    static const uint8_t acl[] = { 2, 0,    0,    0,    1,    0,    7,
                                   0, 0xff, 0xff, 0xff, 0xff, 4,    0,
                                   5, 0,    0xff, 0xff, 0xff, 0xff, 0x20,
                                   0, 0,    0,    0xff, 0xff, 0xff, 0xff };
    Gabion__TxnStep step = step_of(TXN_STEP_INSERT, f.next_ino++);
    Gabion__TxnInode inode;
    Gabion__Attr attr;
    const Gabion__OpResult *result;
    uint8_t copy[sizeof acl];
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;

    meta_fixture_migrate(&f, FEATURE_LEVEL_MAX);
    set.ino = parent;
    set.valid = 64;
    set.policy = policy_pack(1, 2);
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_SET_ATTR, &set)->error, 0);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, parent,
                                            "system.posix_acl_default", acl,
                                            sizeof acl, 0),
                     0);
    (void)begin_mkdir(parent, "dir");
    result = f.results.results[0];
    ck_assert_uint_eq(result->inode->default_acl.len, sizeof acl);
    ck_assert_mem_eq(result->inode->default_acl.data, acl, sizeof acl);
    ck_assert_uint_eq(result->inode->attr->mode, S_IFDIR | 0750);
    ck_assert_uint_eq(result->inode->attr->policy, set.policy);

    /* At the other end. */
    memcpy(copy, acl, sizeof acl);
    attr = *result->inode->attr;
    attr.ino = step.ino;
    attr.parent = REMOTE(9);
    gabion__txn_inode__init(&inode);
    inode.attr = &attr;
    inode.default_acl = (ProtobufCBinaryData){ sizeof copy, copy };
    step.inode = &inode;
    ck_assert_int_eq(prepare_one(1, step), 0);
    ck_assert_int_eq(get_attr(step.ino), EINPROGRESS);
    ck_assert_int_eq(lock_file(step.ino), EINPROGRESS);
    finish(1, true, 0);
    ck_assert_int_eq(lock_file(step.ino), 0);

    ck_assert_uint_eq(meta_fixture_attr(&f, step.ino).mode, S_IFDIR | 0750);
    ck_assert(meta_fixture_attr(&f, step.ino).has_xattrs);
    ck_assert_uint_eq(meta_fixture_attr(&f, step.ino).policy, set.policy);
    ck_assert_int_eq(create(step.ino, "file"), 0);
    expect_sound();
}
END_TEST

/* ------------------------------------------------------------ single shards */

START_TEST(what_concerns_other_shards_is_refused)
{
    uint64_t dir = meta_fixture_directory(&f, META_ROOT_INO, "dir");
    Gabion__Clone clone;
    uint64_t ino = meta_fixture_file(&f, META_ROOT_INO, "file");

    ck_assert_int_eq(
        prepare_one(1, name_step(META_ROOT_INO, "x", 0, REMOTE(1))), 0);
    finish(1, true, 0);
    ck_assert_int_eq(meta_fixture_unlink(&f, META_ROOT_INO, "x", false),
                     EREMOTE);
    ck_assert_int_eq(meta_fixture_link(&f, REMOTE(1), META_ROOT_INO, "y"),
                     EREMOTE);
    ck_assert_int_eq(meta_fixture_rename(&f, META_ROOT_INO, "x", dir, "x", 0),
                     EREMOTE);
    ck_assert_int_eq(
        meta_fixture_rename(&f, META_ROOT_INO, "file", REMOTE(2), "x", 0),
        EREMOTE);
    ck_assert_int_eq(
        meta_fixture_rename(&f, META_ROOT_INO, "file", META_ROOT_INO, "x", 0),
        EREMOTE);
    gabion__clone__init(&clone);
    clone.source = REMOTE(1);
    clone.ino = ino;
    clone.length = 1;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CLONE, &clone)->error, EXDEV);
}
END_TEST

START_TEST(a_move_is_settled_here_when_the_walk_stays_here)
{
    uint64_t a = meta_fixture_directory(&f, META_ROOT_INO, "a");
    uint64_t b = meta_fixture_directory(&f, a, "b");
    uint64_t c = meta_fixture_directory(&f, META_ROOT_INO, "c");
    char sql[128];

    ck_assert_int_eq(meta_fixture_rename(&f, META_ROOT_INO, "c", b, "c", 0), 0);
    ck_assert_int_eq(meta_fixture_rename(&f, META_ROOT_INO, "a", c, "a", 0),
                     EINVAL);
    /* Now `a` hangs in another shard. */
    (void)snprintf(sql, sizeof sql,
                   "UPDATE inode SET parent = %lld WHERE ino = %d;"
                   "UPDATE dentry SET ino = %lld WHERE ino = %d",
                   (long long)REMOTE(7), (int)a, (long long)REMOTE(8), (int)a);
    ck_assert_int_eq(sqlite3_exec(f.sqlite, sql, NULL, NULL, NULL), SQLITE_OK);
    meta_fixture_reopen(&f);
    (void)meta_fixture_directory(&f, META_ROOT_INO, "d");
    (void)meta_fixture_directory(&f, a, "e");
    ck_assert_msg(meta_fixture_rename(&f, META_ROOT_INO, "d", c, "d", 0) ==
                      EREMOTE,
                  "the walk from c leaves the shard");
    ck_assert_msg(meta_fixture_rename(&f, a, "e", c, "e", 0) == 0,
                  "it meets the old parent before");
    ck_assert_msg(meta_fixture_rename(&f, c, "e", a, "f", 0) == 0,
                  "the walk from the old parent meets the new one");
    ck_assert_int_eq(prepare_one(1, step_of(TXN_STEP_MOVE, b)), 0);
    ck_assert_msg(meta_fixture_rename(&f, a, "f", c, "f", 0) == EINPROGRESS,
                  "b is on the way, and moves");
}
END_TEST

/* --------------------------------------------------------------- all shards */

static const struct {
    const char *sql;
    const char *finding;
} damages[] = {
    { "DELETE FROM dentry WHERE ino = 3", "inode 3: nlink 1, names 0" },
    { "UPDATE inode SET nlink = 2 WHERE ino = 3", "inode 3: nlink 2, names 1" },
    { "INSERT INTO dentry VALUES (1, x'61', 3602879701896396801, 32768, 90)",
      "which is nowhere" },
    { "UPDATE dentry SET type = 16384 WHERE ino = 3", "says type" },
    { "DELETE FROM dentry WHERE ino = 2", "directory 2: parent 1, but 0" },
    { "UPDATE dentry SET parent = 2 WHERE ino = 2", "cannot be reached" },
};

START_TEST(each_contradiction_between_shards_is_found)
{
    struct meta_findings findings;
    bool found = false;

    ck_assert_uint_eq(meta_fixture_directory(&f, META_ROOT_INO, "dir"), 2);
    ck_assert_uint_eq(meta_fixture_file(&f, META_ROOT_INO, "file"), 3);
    ck_assert_int_eq(cluster_oracle(&f.db, 1, &findings), 0);
    ck_assert_uint_eq(findings.n, 0);
    meta_findings_clear(&findings);
    ck_assert_int_eq(sqlite3_exec(f.sqlite, damages[_i].sql, NULL, NULL, NULL),
                     SQLITE_OK);
    ck_assert_int_eq(cluster_oracle(&f.db, 1, &findings), 0);
    for (size_t i = 0; i < findings.n_texts; i++) {
        found = found || strstr(findings.texts[i], damages[_i].finding) != NULL;
    }
    ck_assert_msg(found, "%s: %s", damages[_i].sql,
                  findings.n > 0 ? findings.texts[0] : "");
    meta_findings_clear(&findings);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_txn");
    TCase *tcase = tcase_create("apply_txn");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase,
                   what_a_part_is_about_to_change_is_kept_from_ops_and_readers);
    tcase_add_test(tcase, a_late_finish_does_not_set_a_directory_back);
    tcase_add_test(tcase, an_aborted_part_leaves_nothing);
    tcase_add_test(tcase, a_refusal_is_not_kept);
    tcase_add_test(tcase, a_late_part_is_refused);
    tcase_add_test(tcase, a_doubled_part_gets_the_same_answer);
    tcase_add_test(tcase, a_locked_inode_is_kept_from_ops_and_readers);
    tcase_add_test(tcase, a_directory_that_is_going_takes_no_entries);
    tcase_add_test(tcase, what_somebody_may_have_open_lives_on);
    tcase_add_test(tcase, a_plan_that_has_something_twice_is_refused);
    tcase_add_test(tcase,
                   a_name_that_leads_elsewhere_makes_a_new_plan_necessary);
    tcase_add_test(tcase, the_result_is_kept_with_the_commit);
    tcase_add_test(tcase, an_abort_keeps_an_error_or_nothing);
    tcase_add_test(tcase, a_directory_inherits_across_shards);
    tcase_add_test(tcase, what_concerns_other_shards_is_refused);
    tcase_add_test(tcase, a_move_is_settled_here_when_the_walk_stays_here);
    tcase_add_loop_test(tcase, each_contradiction_between_shards_is_found, 0,
                        (int)(sizeof damages / sizeof damages[0]));
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
