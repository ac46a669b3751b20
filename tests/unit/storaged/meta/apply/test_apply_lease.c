/* Leases of directories in the state machine: what they keep out, and when they
 * end. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <check.h>

#include "storaged/meta/db/meta_range_lease.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

#define HOLDER 1u
#define OTHER  2u

static struct meta_fixture f;
static uint64_t sequences[3] = { 0 }; /* of the sessions, but the current one */
static uint64_t dir;                  /* leased to HOLDER, with "a" in it */
static uint64_t old;                  /* "a": was there before the lease */

/* Ops come from that session from now on. */
static void become(uint64_t session)
{
    sequences[f.session] = f.sequence;
    f.session = session;
    f.sequence = sequences[session];
}

static int take(uint64_t ino, bool is_wanted)
{
    Gabion__TakeLease body = GABION__TAKE_LEASE__INIT;

    body.ino = ino;
    body.is_wanted = is_wanted;
    return meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &body)->error;
}

static int give(uint64_t first, uint64_t second)
{
    Gabion__GiveLeases body = GABION__GIVE_LEASES__INIT;
    uint64_t inos[] = { first, second };

    body.ino = inos;
    body.n_ino = 2;
    return meta_fixture_run(&f, GABION__OP__BODY_GIVE_LEASES, &body)->error;
}

/* Make a directory, leased from birth. */
static uint64_t make_leased(uint64_t parent, const char *name)
{
    Gabion__Create body = GABION__CREATE__INIT;

    body.parent = parent;
    body.name = meta_fixture_bytes(name);
    body.ino = f.next_ino++;
    body.mode = S_IFDIR | 0755;
    body.lease = true;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &body)->error, 0);
    return body.ino;
}

static int64_t n_leases(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM inode WHERE lease > 0");
}

static void setup(void)
{
    meta_fixture_open(&f);
    sequences[OTHER] = 1;
    meta_fixture_open_session(&f, OTHER);
    dir = meta_fixture_directory(&f, META_ROOT_INO, "dir");
    old = meta_fixture_file(&f, dir, "a");
    ck_assert_int_eq(take(dir, false), 0);
}

static void teardown(void)
{
    meta_fixture_check(&f);
    meta_fixture_close(&f);
}

/* ------------------------------------------------------------------- reads */

static int read_attr(uint64_t ino, uint64_t session)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__AttrReply *reply;
    int error;

    request.ino = ino;
    request.session = session;
    ck_assert_int_eq(meta_read_attr(f.reader, &request, &reply), 0);
    error = reply->error;
    gabion__attr_reply__free_unpacked(reply, NULL);
    return error;
}

/* `*ret_nlink` is what is told of the inode found. */
static int look_up(uint64_t parent,
                   const char *name,
                   uint64_t session,
                   uint32_t *ret_nlink)
{
    Gabion__LookupRequest request = GABION__LOOKUP_REQUEST__INIT;
    Gabion__AttrReply *reply;
    int error;

    request.parent = parent;
    request.name = meta_fixture_bytes(name);
    request.session = session;
    ck_assert_int_eq(meta_read_lookup(f.reader, &request, &reply), 0);
    error = reply->error;
    *ret_nlink = error == 0 ? reply->attr->nlink : 0;
    gabion__attr_reply__free_unpacked(reply, NULL);
    return error;
}

/* `*ret_n_attrs`: of how many entries there are attributes. */
static int list(uint64_t ino, uint64_t session, unsigned *ret_n_attrs)
{
    Gabion__ReadDirRequest request = GABION__READ_DIR_REQUEST__INIT;
    Gabion__ReadDirReply *reply;
    int error;

    request.ino = ino;
    request.limit = 100;
    request.plus = true;
    request.session = session;
    ck_assert_int_eq(meta_read_dir(f.reader, &request, &reply), 0);
    error = reply->error;
    *ret_n_attrs = 0;
    for (size_t i = 0; i < reply->n_entry; i++) {
        *ret_n_attrs += reply->entry[i]->attr != NULL;
    }
    gabion__read_dir_reply__free_unpacked(reply, NULL);
    return error;
}

static int read_xattr(uint64_t ino, uint64_t session)
{
    Gabion__GetXattrRequest request = GABION__GET_XATTR_REQUEST__INIT;
    Gabion__GetXattrReply *reply;
    int error;

    request.ino = ino;
    request.session = session;
    ck_assert_int_eq(meta_read_xattr(f.reader, &request, &reply), 0);
    error = reply->error;
    gabion__get_xattr_reply__free_unpacked(reply, NULL);
    return error;
}

START_TEST(reads_of_others_meet_the_lease)
{
    static const char *const names[] = { "a", "none", ".", ".." };
    struct meta_lease_conflict leased;
    uint32_t nlink;
    unsigned n;

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        ck_assert_int_eq(look_up(dir, names[i], OTHER, &nlink), EINPROGRESS);
        ck_assert_int_eq(look_up(dir, names[i], 0, &nlink), EINPROGRESS);
        ck_assert_int_eq(look_up(dir, names[i], HOLDER, &nlink),
                         i == 1 ? ENOENT : 0);
    }
    ck_assert_int_eq(list(dir, OTHER, &n), EINPROGRESS);
    ck_assert_int_eq(read_xattr(dir, OTHER), EINPROGRESS);
    ck_assert_int_eq(read_attr(dir, OTHER), EINPROGRESS);
    leased = meta_reader_take_conflict(f.reader);
    ck_assert_uint_eq(leased.ino, dir);
    ck_assert_uint_eq(leased.holder, HOLDER);
    ck_assert_uint_eq(meta_reader_take_conflict(f.reader).ino, 0);

    ck_assert_int_eq(list(dir, HOLDER, &n), 0);
    ck_assert_uint_eq(n, 1);
    ck_assert_int_eq(read_xattr(dir, HOLDER), 0);
    ck_assert_int_eq(read_attr(dir, HOLDER), 0);
    ck_assert_msg(read_attr(old, OTHER) == 0, "it was known before");
}
END_TEST

START_TEST(the_parent_tells_the_name_and_no_attributes)
{
    uint64_t below = meta_fixture_directory(&f, dir, "below");
    uint32_t nlink;
    unsigned n;

    ck_assert_int_eq(look_up(META_ROOT_INO, "dir", OTHER, &nlink), 0);
    ck_assert_uint_eq(nlink, 0);
    ck_assert_int_eq(look_up(below, "..", OTHER, &nlink), 0);
    ck_assert_uint_eq(nlink, 0);
    ck_assert_int_eq(list(META_ROOT_INO, OTHER, &n), 0);
    ck_assert_uint_eq(n, 0);
    ck_assert_int_eq(look_up(META_ROOT_INO, "dir", HOLDER, &nlink), 0);
    ck_assert_uint_eq(nlink, 3);
    ck_assert_int_eq(list(META_ROOT_INO, HOLDER, &n), 0);
    ck_assert_uint_eq(n, 1);
}
END_TEST

/* --------------------------------------------------------------------- ops */

/* Each is refused to others; `*ret_leased` is what the result says is in the
 * way. */
static int change(unsigned which)
{
    uint64_t ino;

    switch (which) {
    case 0:
        return meta_fixture_create(&f, dir, "new", S_IFREG | 0644, &ino);
    case 1:
        return meta_fixture_unlink(&f, dir, "a", false);
    case 2:
        return meta_fixture_unlink(&f, dir, "none", false);
    case 3:
        return meta_fixture_link(&f, old, dir, "b");
    case 4:
        return meta_fixture_rename(&f, dir, "a", META_ROOT_INO, "b", 0);
    case 5:
        return meta_fixture_rename(&f, META_ROOT_INO, "x", dir, "x", 0);
    case 6:
        return meta_fixture_rename(&f, META_ROOT_INO, "dir", META_ROOT_INO, "e",
                                   0);
    case 7:
        return meta_fixture_unlink(&f, META_ROOT_INO, "dir", true);
    case 8:
        return meta_fixture_set_xattr(&f, dir, "user.a", "b", 1, 0);
    default: {
        Gabion__SetAttr body = GABION__SET_ATTR__INIT;

        body.ino = dir;
        body.valid = 1;
        body.mode = 0700;
        return meta_fixture_run(&f, GABION__OP__BODY_SET_ATTR, &body)->error;
    }
    }
}

START_TEST(changes_by_others_meet_the_lease)
{
    char *before;
    char *after;

    (void)meta_fixture_file(&f, META_ROOT_INO, "x");
    before = meta_fixture_dump(&f);
    become(OTHER);
    ck_assert_int_eq(change((unsigned)_i), EINPROGRESS);
    ck_assert_uint_eq(f.results.results[0]->leased, dir);
    ck_assert_uint_eq(f.results.results[0]->holder, HOLDER);
    after = meta_fixture_dump(&f);
    ck_assert_str_eq(before, after);
    free(before);
    free(after);
    become(HOLDER);
    ck_assert_int_ne(change((unsigned)_i), EINPROGRESS);
}
END_TEST

START_TEST(what_is_next_to_the_lease_is_free)
{
    uint64_t below = meta_fixture_directory(&f, dir, "below");
    uint64_t ino;

    become(OTHER);
    ck_assert_int_eq(meta_fixture_set_size(&f, old, 5), 0);
    ck_assert_int_eq(meta_fixture_create(&f, below, "x", S_IFREG | 0644, &ino),
                     0);
    ck_assert_int_eq(
        meta_fixture_create(&f, META_ROOT_INO, "x", S_IFDIR | 0755, &ino), 0);
    /* The way up, which shows that there is no ring, leads through it. */
    ck_assert_int_eq(meta_fixture_rename(&f, META_ROOT_INO, "x", below, "y", 0),
                     0);
}
END_TEST

/* ------------------------------------------------------------ take and give */

START_TEST(a_lease_is_exclusive)
{
    become(OTHER);
    ck_assert_int_eq(take(dir, false), EBUSY);
    become(HOLDER);
    ck_assert_int_eq(take(dir, false), 0);
    ck_assert_msg(take(dir, true) == 0, "it has it");
    ck_assert_int_eq(give(12345, dir), 0);
    ck_assert_int_eq(n_leases(), 0);
    ck_assert_int_eq(take(dir, true), EBUSY);
    become(OTHER);
    ck_assert_int_eq(take(dir, false), 0);
    become(HOLDER);
    ck_assert_msg(give(dir, dir) == 0, "not its own: passed over");
    ck_assert_int_eq(n_leases(), 1);
}
END_TEST

START_TEST(only_directories_below_the_root_are_leased)
{
    uint64_t fifo;
    uint64_t gone = meta_fixture_directory(&f, META_ROOT_INO, "gone");

    f.held_open = true; /* it stays for a while */
    ck_assert_int_eq(meta_fixture_unlink(&f, META_ROOT_INO, "gone", true), 0);
    ck_assert_int_eq(take(gone, false), ENOENT);
    ck_assert_int_eq(take(META_ROOT_INO, false), EBUSY);
    ck_assert_int_eq(
        meta_fixture_create(&f, META_ROOT_INO, "fifo", S_IFIFO | 0644, &fifo),
        0);
    ck_assert_int_eq(take(fifo, false), ENOTDIR);
    ck_assert_int_eq(take(999999, false), ENOENT);
    ck_assert_int_eq(n_leases(), 1);
}
END_TEST

START_TEST(a_directory_can_be_born_leased)
{
    uint64_t born = make_leased(META_ROOT_INO, "born");
    uint64_t ino;

    become(OTHER);
    ck_assert_int_eq(meta_fixture_create(&f, born, "x", S_IFREG | 0644, &ino),
                     EINPROGRESS);
    become(HOLDER);
    (void)meta_fixture_file(&f, born, "x");
    ck_assert_int_eq(n_leases(), 2);
}
END_TEST

START_TEST(a_lease_ends_with_its_directory)
{
    uint64_t born = make_leased(META_ROOT_INO, "born");

    (void)make_leased(META_ROOT_INO, "next");
    ck_assert_int_eq(n_leases(), 3);
    f.held_open = true;
    ck_assert_int_eq(meta_fixture_unlink(&f, META_ROOT_INO, "born", true), 0);
    ck_assert_int_eq(n_leases(), 2);
    ck_assert_int_eq(take(born, false), ENOENT);
    (void)meta_fixture_directory(&f, META_ROOT_INO, "new");
    ck_assert_int_eq(
        meta_fixture_rename(&f, META_ROOT_INO, "new", META_ROOT_INO, "next", 0),
        0);
    ck_assert_int_eq(n_leases(), 1);
}
END_TEST

START_TEST(leases_end_with_the_session)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    uint64_t born = make_leased(dir, "born");
    uint64_t ino;

    become(OTHER);
    (void)make_leased(META_ROOT_INO, "mine");
    become(HOLDER);
    body.expired = _i == 1;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CLOSE_SESSION, &body)->error, 0);
    ck_assert_int_eq(n_leases(), 1);
    become(OTHER);
    ck_assert_int_eq(meta_fixture_create(&f, born, "x", S_IFREG | 0644, &ino),
                     0);
    ck_assert_int_eq(meta_fixture_create(&f, dir, "x", S_IFREG | 0644, &ino),
                     0);
}
END_TEST

START_TEST(leases_outlive_the_process)
{
    meta_fixture_reopen(&f);
    become(OTHER);
    ck_assert_int_eq(change(0), EINPROGRESS);
    become(HOLDER);
    ck_assert_int_eq(change(0), 0);
}
END_TEST

/* -------------------------------------------------------------------- order */

static Gabion__Op create_op(Gabion__Create *body,
                            uint64_t parent,
                            const char *name)
{
    Gabion__Op op = GABION__OP__INIT;

    gabion__create__init(body);
    body->parent = parent;
    body->name = meta_fixture_bytes(name);
    body->ino = f.next_ino++;
    body->mode = S_IFREG | 0644;
    body->exclusive = true;
    op.session = f.session;
    op.sequence = ++f.sequence;
    op.body_case = GABION__OP__BODY_CREATE;
    op.create = body;
    return op;
}

/* A failure is a result; one that has to come again holds up those that follow
 * it. */
START_TEST(ops_wait_for_the_one_that_they_follow)
{
    static const int errors[] = { 0, EEXIST, EINPROGRESS, EAGAIN, EAGAIN, 0 };
    Gabion__Create bodies[6];
    Gabion__Op ops[6];
    Gabion__Op *pointers[6];
    Gabion__Batch batch = GABION__BATCH__INIT;

    become(OTHER);
    for (unsigned i = 0; i < 6; i++) {
        ops[i] = create_op(&bodies[i], i == 2 ? dir : META_ROOT_INO,
                           i == 0 ? "dir1" : "dir2");
        ops[i].follows = i % 5 != 0; /* the last begins a new request */
        pointers[i] = &ops[i];
    }
    bodies[1].name = meta_fixture_bytes("dir1");
    batch.version = 1;
    batch.op = pointers;
    batch.n_op = 6;
    meta_fixture_apply_batch(&f, &batch);
    for (unsigned i = 0; i < 6; i++) {
        ck_assert_int_eq(f.results.results[i]->error, errors[i]);
    }
    become(HOLDER);
    ck_assert_int_eq(give(dir, dir), 0);
    become(OTHER);
    meta_fixture_apply_batch(&f, &batch);
    ck_assert_int_eq(f.results.results[0]->error, 0);
    ck_assert_int_eq(f.results.results[1]->error, EEXIST);
    ck_assert_int_eq(f.results.results[2]->error, 0);
    ck_assert_int_eq(f.results.results[3]->error, EEXIST);
}
END_TEST

/* The columns are those of META_RANGE_LEASES_OF_OTHERS. */
static const struct {
    const char *row;
    int rc;
} range_rows[] = {
    { "SELECT 1, 5, 6, 0, 0", 0 },
    { "SELECT 1, 5, 5, 0, 0", -EBADMSG },
    { "SELECT 1, 0, -1, 0, 0", -EBADMSG },
    { "SELECT 1, 0, 100, 10, 10", -EBADMSG },
};

START_TEST(a_damaged_range_lease_is_an_error)
{
    sqlite3_stmt *rows;
    uint64_t holder;
    sqlite3 *db;

    ck_assert_int_eq(sqlite3_open(":memory:", &db), SQLITE_OK);
    ck_assert_int_eq(
        sqlite3_prepare_v2(db, range_rows[_i].row, -1, &rows, NULL), SQLITE_OK);
    ck_assert_int_eq(meta_range_lease_find(rows, BYTE_SET_ALL, &holder),
                     range_rows[_i].rc);
    ck_assert_uint_eq(holder, range_rows[_i].rc == 0 ? 1 : 0);
    (void)sqlite3_finalize(rows);
    (void)sqlite3_close(db);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_lease");
    TCase *tcase = tcase_create("apply_lease");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, reads_of_others_meet_the_lease);
    tcase_add_test(tcase, the_parent_tells_the_name_and_no_attributes);
    tcase_add_loop_test(tcase, changes_by_others_meet_the_lease, 0, 10);
    tcase_add_test(tcase, what_is_next_to_the_lease_is_free);
    tcase_add_test(tcase, a_lease_is_exclusive);
    tcase_add_test(tcase, only_directories_below_the_root_are_leased);
    tcase_add_test(tcase, a_directory_can_be_born_leased);
    tcase_add_test(tcase, a_lease_ends_with_its_directory);
    tcase_add_loop_test(tcase, leases_end_with_the_session, 0, 2);
    tcase_add_test(tcase, leases_outlive_the_process);
    tcase_add_test(tcase, ops_wait_for_the_one_that_they_follow);
    tcase_add_loop_test(tcase, a_damaged_range_lease_is_an_error, 0,
                        sizeof range_rows / sizeof *range_rows);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
