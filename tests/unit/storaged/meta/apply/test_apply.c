/* What ops of any kind have in common: sessions, results that are kept,
 * entries; and the end of inodes without a name. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/session_number.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "tests/lib/apply_world.h"

/* ---------------------------------------------------------------- orphans */

static size_t orphans(struct meta_orphan ret_orphans[16])
{
    size_t n;

    ck_assert_int_eq(meta_read_orphans(f.reader, 0, 16, ret_orphans, &n), 0);
    return n;
}

static void reap(uint64_t ino)
{
    Gabion__ReapOrphans body = GABION__REAP_ORPHANS__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.n_ino = 1;
    body.ino = &ino;
    op.body_case = GABION__OP__BODY_REAP_ORPHANS;
    op.reap_orphans = &body;
    ck_assert_int_eq(meta_fixture_apply(&f, &op)->error, 0);
}

START_TEST(unlinked_inode_is_an_orphan_while_anybody_may_hold_it)
{
    struct meta_orphan found[16];
    uint64_t held = meta_fixture_file(&f, ROOT, "held");
    uint64_t shared = meta_fixture_file(&f, ROOT, "shared");
    uint64_t lonely = meta_fixture_file(&f, ROOT, "lonely");

    f.held_open = true;
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "held", false), 0);
    f.held_open = false;
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "lonely", false), 0);
    meta_fixture_open_session(&f, 2);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "shared", false), 0);

    ck_assert_uint_eq(meta_fixture_attr(&f, lonely).ino, 0);
    ck_assert_uint_eq(orphans(found), 2);
    ck_assert_uint_eq(found[0].ino, held);
    ck_assert_uint_eq(found[1].ino, shared);
    ck_assert_uint_gt(found[1].number, found[0].number);
    reap(shared);
    reap(shared);
    ck_assert_uint_eq(meta_fixture_attr(&f, shared).ino, 0);
    ck_assert_uint_eq(orphans(found), 1);
}
END_TEST

START_TEST(reaping_passes_over_what_has_a_name)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "file");

    reap(ino);
    reap(ROOT);
    reap(12345);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).ino, ino);
}
END_TEST

/* A file of `n` extents of one byte each, with holes between them. */
static uint64_t scattered_file(const char *name, size_t n)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, name);
    Gabion__Extent *extents = calloc(n, sizeof *extents);
    Gabion__Extent **pointers = calloc(n, sizeof *pointers);
    Gabion__CommitWrites commit = GABION__COMMIT_WRITES__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__FileWrite *files = &file;
    Gabion__ObjectInfo info;
    Gabion__ObjectInfo *infos = &info;
    uint8_t id[16];

    info = meta_fixture_object(&f, n, id);
    for (size_t i = 0; i < n; i++) {
        gabion__extent__init(&extents[i]);
        extents[i].offset = 2 * i;
        extents[i].length = 1;
        extents[i].object = 1;
        extents[i].object_offset = i;
        pointers[i] = &extents[i];
    }
    file.ino = ino;
    file.n_extent = n;
    file.extent = pointers;
    commit.n_object = 1;
    commit.object = &infos;
    commit.n_file = 1;
    commit.file = &files;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_COMMIT_WRITES, &commit)->error,
        0);
    free(pointers);
    free(extents);
    return ino;
}

static int64_t garbage_count(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM object WHERE live = 0");
}

START_TEST(reaping_goes_in_portions)
{
    struct meta_orphan found[16];
    uint64_t ino = scattered_file("big", 20000);

    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "big", false), 0);
    ck_assert_uint_eq(orphans(found), 1);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM extent"),
                     20000 - 8192);
    reap(ino);
    ck_assert_uint_eq(orphans(found), 1);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT live FROM object"),
                     20000 - 2 * 8192);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).allocated, 20000 - 2 * 8192);
    ck_assert_int_eq(garbage_count(), 0);
    reap(ino);
    ck_assert_uint_eq(orphans(found), 0);
    ck_assert_int_eq(garbage_count(), 1);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).ino, 0);
}
END_TEST

START_TEST(freeing_an_inode_frees_all_it_had)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "file");

    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 5000), 0);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, "user.a", "1", 1, 0), 0);
    (void)meta_fixture_symlink(&f, ROOT, "link");
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "file", false), 0);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "link", false), 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM inode"), 1);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM extent"), 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM xattr"), 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM symlink"), 0);
    ck_assert_int_eq(garbage_count(), 1);
}
END_TEST

/* ---------------------------------------------------------------- sessions */

/* A create with a sequence of its own choice. */
static const Gabion__OpResult *create_giving_up(uint64_t session,
                                                uint64_t sequence,
                                                uint64_t acked,
                                                uint64_t given_up,
                                                const char *name)
{
    Gabion__Create create = GABION__CREATE__INIT;
    Gabion__Op op = GABION__OP__INIT;

    create.parent = ROOT;
    create.name = meta_fixture_bytes(name);
    create.ino = f.next_ino++;
    create.mode = S_IFREG | 0644;
    create.exclusive = true;
    op.session = session;
    op.sequence = sequence;
    op.acked = acked;
    op.given_up = &given_up;
    op.n_given_up = given_up != 0;
    op.now_ns = 77;
    op.body_case = GABION__OP__BODY_CREATE;
    op.create = &create;
    return meta_fixture_apply(&f, &op);
}

static const Gabion__OpResult *create_with(uint64_t session,
                                           uint64_t sequence,
                                           uint64_t acked,
                                           const char *name)
{
    return create_giving_up(session, sequence, acked, 0, name);
}

START_TEST(repeated_op_gives_its_first_result)
{
    uint64_t ino = f.next_ino;

    ck_assert_int_eq(create_with(1, 50, 0, "a")->error, 0);
    ck_assert_int_eq(create_with(1, 49, 0, "b")->error, 0);
    ck_assert_int_eq(create_with(1, 51, 0, "a")->error, EEXIST);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "a", false), 0);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(create_with(1, 50, 0, "a")->error, 0);
    ck_assert_uint_eq(last()->n_attr, 2);
    ck_assert_uint_eq(last()->attr[0]->ino, ino);
    ck_assert_int_eq(create_with(1, 49, 0, "b")->error, 0);
    ck_assert_uint_eq(last()->attr[0]->ino, ino + 1);
    ck_assert_int_eq(create_with(1, 51, 0, "a")->error, EEXIST);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "a"), 0);
}
END_TEST

START_TEST(repeated_op_in_one_entry_is_applied_once)
{
    Gabion__ReserveInodes reserve = GABION__RESERVE_INODES__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Op *ops[] = { &op, &op };
    Gabion__Batch batch = GABION__BATCH__INIT;

    reserve.count = 10;
    op.session = 1;
    op.sequence = 90;
    op.body_case = GABION__OP__BODY_RESERVE_INODES;
    op.reserve_inodes = &reserve;
    batch.n_op = 2;
    batch.op = ops;
    meta_fixture_apply_batch(&f, &batch);
    ck_assert_uint_eq(f.results.results[0]->ino, 100002);
    ck_assert_uint_eq(f.results.results[1]->ino, 100002);
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT next_sequence FROM counter"), 100012);
}
END_TEST

START_TEST(acknowledged_results_are_dropped_in_bulk)
{
    char name[16];

    for (uint64_t i = 10; i < 200; i++) {
        (void)snprintf(name, sizeof name, "f%d", (int)i);
        ck_assert_int_eq(create_with(1, i, i - 1, name)->error, 0);
    }
    ck_assert_int_lt(meta_fixture_query(&f, "SELECT count(*) FROM result"), 66);
    ck_assert_int_eq(create_with(1, 20, 0, "f20")->error, ESTALE);
    ck_assert_int_eq(create_with(1, 199, 0, "f199")->error, 0);
}
END_TEST

/* The mount has given the op up and told its program so: coming late it must
 * not change what has been done since. */
START_TEST(an_op_that_was_given_up_is_refused_when_it_comes_late)
{
    ck_assert_int_eq(create_with(1, 50, 0, "a")->error, 0);
    ck_assert_int_eq(create_with(1, 52, 51, "b")->error, 0);
    ck_assert_int_eq(create_with(1, 51, 0, "late")->error, ESTALE);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(create_with(1, 51, 0, "late")->error, ESTALE);
    ck_assert_int_eq(create_with(1, 52, 51, "b")->error, 0);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "late"), 0);
}
END_TEST

/* Also when the mark cannot pass it, since an older one is still under way. */
START_TEST(an_op_given_up_above_the_mark_is_refused_too)
{
    ck_assert_int_eq(create_with(1, 50, 49, "a")->error, 0);
    ck_assert_int_eq(create_giving_up(1, 53, 50, 52, "b")->error, 0);
    ck_assert_int_eq(create_with(1, 52, 50, "late")->error, ESTALE);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(create_with(1, 52, 50, "late")->error, ESTALE);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "late"), 0);
    ck_assert_int_eq(create_with(1, 51, 50, "c")->error, 0);
    /* One that had been applied keeps its result. */
    ck_assert_int_eq(create_giving_up(1, 54, 50, 53, "d")->error, 0);
    ck_assert_int_eq(create_with(1, 53, 50, "b")->error, 0);
    /* So does the one that tells, when it comes again. */
    ck_assert_int_eq(create_giving_up(1, 54, 50, 55, "d")->error, 0);
    ck_assert_int_eq(create_with(1, 55, 50, "late")->error, ESTALE);
}
END_TEST

/* What a mount repeats after it has lost its session hits nothing else. */
START_TEST(names_must_stand_for_what_is_meant)
{
    uint64_t mine = meta_fixture_file(&f, ROOT, "a");
    Gabion__Create create = GABION__CREATE__INIT;
    Gabion__Unlink unlink = GABION__UNLINK__INIT;
    Gabion__Rename rename = GABION__RENAME__INIT;

    create.parent = ROOT;
    create.ino = mine;
    create.mode = S_IFREG | 0644;
    create.exclusive = true;
    for (unsigned i = 0; i < 2; i++) { /* also when it has another name */
        create.name = meta_fixture_bytes(i == 0 ? "a" : "b");
        ck_assert_int_eq(
            meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create)->error,
            EEXIST);
        ck_assert_uint_eq(last()->ino, mine);
    }
    create.ino = f.next_ino;
    create.name = meta_fixture_bytes("a");
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create)->error, EEXIST);
    ck_assert_uint_eq(last()->ino, 0);

    unlink.parent = ROOT;
    unlink.name = meta_fixture_bytes("a");
    rename.parent = ROOT;
    rename.name = unlink.name;
    rename.new_parent = ROOT;
    rename.new_name = meta_fixture_bytes("c");
    for (unsigned i = 0; i < 2; i++) {
        rename.ino = i == 0 ? mine + 1 : mine;
        ck_assert_int_eq(
            meta_fixture_run(&f, GABION__OP__BODY_RENAME, &rename)->error,
            i == 0 ? ENOENT : 0);
    }
    unlink.name = rename.new_name;
    for (unsigned i = 0; i < 2; i++) {
        unlink.ino = i == 0 ? mine + 1 : mine;
        ck_assert_int_eq(
            meta_fixture_run(&f, GABION__OP__BODY_UNLINK, &unlink)->error,
            i == 0 ? ENOENT : 0);
    }
}
END_TEST

START_TEST(unknown_session_is_stale)
{
    ck_assert_int_eq(create_with(9, 1, 0, "a")->error, ESTALE);
    ck_assert_int_eq(create_with(0, 1, 0, "a")->error, ESTALE);
    ck_assert_int_eq(create_with(1, 0, 0, "a")->error, EINVAL);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "a"), 0);
}
END_TEST

static int open_session_error(uint64_t session, uint64_t sequence)
{
    Gabion__OpenSession body;
    Gabion__Op op = GABION__OP__INIT;

    gabion__open_session__init(&body);
    op.session = session;
    op.sequence = sequence;
    op.body_case = GABION__OP__BODY_OPEN_SESSION;
    op.open_session = &body;
    return meta_fixture_apply(&f, &op)->error;
}

static int close_session_error(uint64_t session,
                               uint64_t sequence,
                               bool expired)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.expired = expired;
    op.session = session;
    op.sequence = sequence;
    op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    op.close_session = &body;
    return meta_fixture_apply(&f, &op)->error;
}

START_TEST(session_numbers_are_never_used_twice)
{
    uint64_t *sessions;
    size_t n;

    ck_assert_uint_eq(f.db->counters.next_session, 2);
    ck_assert_int_eq(open_session_error(5, 1), 0);
    ck_assert_uint_eq(last()->ino, 5);
    ck_assert_uint_eq(f.db->counters.next_session, 6);
    ck_assert_int_eq(open_session_error(5, 1), 0); /* repeated */
    ck_assert_int_eq(open_session_error(5, 2), EEXIST);
    ck_assert_int_eq(meta_read_sessions(f.reader, &sessions, &n), 0);
    ck_assert_uint_eq(n, 2);
    ck_assert_uint_eq(sessions[0], 1);
    ck_assert_uint_eq(sessions[1], 5);
    free(sessions);
    ck_assert_int_eq(close_session_error(5, 3, false), 0);
    ck_assert_int_eq(open_session_error(5, 1), ESTALE);
    ck_assert_int_eq(open_session_error(UINT64_MAX, 1), EINVAL);
}
END_TEST

START_TEST(session_without_number_gets_the_next)
{
    ck_assert_int_eq(open_session_error(5, 1), 0);
    ck_assert_int_eq(open_session_error(0, 1), 0);
    ck_assert_uint_eq(last()->ino, 6);
    ck_assert_int_eq(open_session_error(0, 1), 0);
    ck_assert_uint_eq(last()->ino, 7);
    ck_assert_int_eq(open_session_error(0, 0), EINVAL);
    ck_assert_uint_eq(last()->ino, 0);
    ck_assert_int_eq(create_with(7, 2, 0, "a")->error, 0);
    ck_assert_int_eq(open_session_error(6, 1), 0); /* what is kept of it */
    ck_assert_uint_eq(last()->ino, 6);
    ck_assert_int_eq(open_session_error(6, 2), EEXIST);
    ck_assert_int_eq(close_session_error(7, 3, false), 0);
    ck_assert_int_eq(open_session_error(0, 1), 0);
    ck_assert_uint_eq(last()->ino, 8);
}
END_TEST

/* Mounts attach to a shard in any order. */
START_TEST(sessions_attach_with_lower_numbers_unless_closed)
{
    ck_assert_int_eq(open_session_error(9, 1), 0);
    ck_assert_int_eq(open_session_error(4, 1), 0);
    ck_assert_uint_eq(last()->ino, 4);
    ck_assert_int_eq(close_session_error(4, 0, true), 0);
    ck_assert_int_eq(open_session_error(4, 1), ESTALE);
    ck_assert_int_eq(open_session_error(3, 1), 0);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(open_session_error(4, 1), ESTALE);
    ck_assert_int_eq(open_session_error(5, 1), 0);
    ck_assert_uint_eq(f.db->counters.next_session, 10);
}
END_TEST

/* Of the closed sessions the highest 4096 are remembered. */
START_TEST(closed_sessions_are_remembered_within_bounds)
{
    ck_assert_int_eq(open_session_error(12, 1), 0);
    for (uint64_t i = 10; i <= 10 + META_GONE_MAX; i += i == 11 ? 2 : 1) {
        ck_assert_int_eq(open_session_error(i, 1), 0);
        ck_assert_int_eq(close_session_error(i, 0, true), 0);
    }
    ck_assert_int_eq(open_session_error(4, 1), 0);
    ck_assert_int_eq(open_session_error(10, 1), ESTALE);

    ck_assert_int_eq(open_session_error(0, 1), 0);
    ck_assert_int_eq(close_session_error(last()->ino, 0, true), 0);
    ck_assert_int_eq(open_session_error(9, 1), ESTALE); /* never seen */
    ck_assert_int_eq(open_session_error(10, 1), ESTALE);
    ck_assert_int_eq(create_with(12, 2, 0, "a")->error, 0);
    ck_assert_int_eq(create_with(4, 2, 0, "b")->error, 0);
    ck_assert_int_eq(close_session_error(4, 0, true), 0);
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT count(*) FROM gone_session"),
        META_GONE_MAX);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(open_session_error(4, 1), ESTALE);
    ck_assert_int_eq(open_session_error(9, 1), ESTALE);
}
END_TEST

static uint64_t confined_number(uint64_t count, uint32_t client)
{
    return session_number_from(count << 16, client);
}

static void open_and_close(uint64_t session)
{
    ck_assert_int_eq(open_session_error(session, 1), 0);
    ck_assert_int_eq(close_session_error(session, 0, true), 0);
}

/* At shards other than 0 a client makes up all but its own number. */
START_TEST(numbers_that_a_client_made_up_keep_out_nobody_else)
{
    const uint64_t top = UINT32_MAX - META_GONE_MAX;

    open_and_close(confined_number(1, 7));
    for (uint64_t i = 0; i <= META_GONE_MAX; i++) {
        open_and_close(confined_number(top + i - 1, 7));
    }
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT count(*) FROM gone_session"),
        META_GONE_MAX + 1);
    ck_assert_int_eq(open_session_error(confined_number(1, 7), 1), ESTALE);
    ck_assert_int_eq(open_session_error(confined_number(2, 7), 1), ESTALE);
    ck_assert_int_eq(open_session_error(confined_number(top, 7), 1), ESTALE);
    ck_assert_int_eq(open_session_error(confined_number(2, 8), 1), 0);
    open_and_close(3);
    ck_assert_int_eq(open_session_error(2, 1), 0);
}
END_TEST

/* As old entries of the log were applied. */
START_TEST(version_1_remembers_sessions_of_clients_among_others)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Op *ops = &op;
    Gabion__Batch batch = GABION__BATCH__INIT;

    body.expired = true;
    op.session = confined_number(1, 7);
    op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    op.close_session = &body;
    batch.version = 1;
    batch.n_op = 1;
    batch.op = &ops;
    ck_assert_int_eq(open_session_error(op.session, 1), 0);
    meta_fixture_apply_batch(&f, &batch);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT id FROM gone_session"),
                     (int64_t)op.session);
    ck_assert_int_eq(open_session_error(op.session, 1), ESTALE);
}
END_TEST

START_TEST(closed_session_leaves_no_results)
{
    ck_assert_int_eq(open_session_error(2, 1), 0);
    ck_assert_int_eq(create_with(2, 2, 0, "a")->error, 0);
    ck_assert_int_eq(close_session_error(2, _i == 0 ? 3 : 0, _i != 0), 0);
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT count(*) FROM result WHERE session=2"),
        0);
    ck_assert_int_eq(create_with(2, 4, 0, "b")->error, ESTALE);
    ck_assert_int_eq(close_session_error(2, 5, _i != 0), ESTALE);
    ck_assert_uint_ne(meta_fixture_resolve(&f, "a"), 0);
}
END_TEST

START_TEST(reserved_numbers_do_not_overlap)
{
    static const uint32_t counts[] = { 1, 1048576, 7 };
    Gabion__ReserveInodes reserve = GABION__RESERVE_INODES__INIT;
    uint64_t expected = 100002;

    for (size_t i = 0; i < 3; i++) {
        reserve.count = counts[i];
        ck_assert_uint_eq(
            meta_fixture_run(&f, GABION__OP__BODY_RESERVE_INODES, &reserve)
                ->ino,
            expected);
        expected += counts[i];
    }
    reserve.count = 0;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_RESERVE_INODES, &reserve)->error,
        EINVAL);
    reserve.count = 1048577;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_RESERVE_INODES, &reserve)->error,
        EINVAL);
}
END_TEST

START_TEST(keepers_ops_are_not_for_sessions)
{
    Gabion__ReapOrphans body = GABION__REAP_ORPHANS__INIT;
    Gabion__ForgetObjects forget = GABION__FORGET_OBJECTS__INIT;

    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_REAP_ORPHANS, &body)->error,
        EINVAL);
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_FORGET_OBJECTS, &forget)->error,
        EINVAL);
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY__NOT_SET, NULL)->error, EINVAL);
}
END_TEST

START_TEST(entry_is_applied_once)
{
    Gabion__Batch batch = GABION__BATCH__INIT;
    struct apply_results results;
    uint64_t applied = meta_db_applied(f.db);

    ck_assert_int_eq(meta_db_begin(f.db), 0);
    ck_assert_int_eq(apply_entry(f.db, applied, &batch, &results), 0);
    ck_assert_uint_eq(results.n, 0);
    ck_assert_ptr_null(results.results);
    ck_assert_int_eq(apply_entry(f.db, applied + 5, &batch, &results), 0);
    ck_assert_int_eq(meta_db_commit(f.db), 0);
    ck_assert_uint_eq(meta_db_applied(f.db), applied + 5);
}
END_TEST

START_TEST(stats_count)
{
    Gabion__ShardStatsReply *reply;
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");

    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 100), 0);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 100), 0);
    meta_fixture_reach_floor(&f);
    ck_assert_int_eq(meta_read_stats(f.reader, &reply), 0);
    ck_assert_uint_eq(reply->n_inodes, 2);
    ck_assert_uint_eq(reply->n_objects, 2);
    ck_assert_uint_eq(reply->n_garbage, 1);
    ck_assert_uint_eq(reply->n_sessions, 1);
    ck_assert_uint_eq(reply->applied, f.index);
    gabion__shard_stats_reply__free_unpacked(reply, NULL);
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_test(tcase,
                   unlinked_inode_is_an_orphan_while_anybody_may_hold_it);
    tcase_add_test(tcase, reaping_passes_over_what_has_a_name);
    tcase_add_test(tcase, reaping_goes_in_portions);
    tcase_add_test(tcase, freeing_an_inode_frees_all_it_had);
    tcase_add_test(tcase, repeated_op_gives_its_first_result);
    tcase_add_test(tcase, repeated_op_in_one_entry_is_applied_once);
    tcase_add_test(tcase, acknowledged_results_are_dropped_in_bulk);
    tcase_add_test(tcase,
                   an_op_that_was_given_up_is_refused_when_it_comes_late);
    tcase_add_test(tcase, an_op_given_up_above_the_mark_is_refused_too);
    tcase_add_test(tcase, names_must_stand_for_what_is_meant);
    tcase_add_test(tcase, unknown_session_is_stale);
    tcase_add_test(tcase, session_numbers_are_never_used_twice);
    tcase_add_test(tcase, session_without_number_gets_the_next);
    tcase_add_test(tcase, sessions_attach_with_lower_numbers_unless_closed);
    tcase_add_test(tcase, closed_sessions_are_remembered_within_bounds);
    tcase_add_test(tcase, numbers_that_a_client_made_up_keep_out_nobody_else);
    tcase_add_test(tcase, version_1_remembers_sessions_of_clients_among_others);
    tcase_add_loop_test(tcase, closed_session_leaves_no_results, 0, 2);
    tcase_add_test(tcase, reserved_numbers_do_not_overlap);
    tcase_add_test(tcase, keepers_ops_are_not_for_sessions);
    tcase_add_test(tcase, entry_is_applied_once);
    tcase_add_test(tcase, stats_count);
}

int main(void)
{
    return run_apply_suite("apply", add_tests);
}
