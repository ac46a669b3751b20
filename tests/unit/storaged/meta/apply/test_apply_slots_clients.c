/* What clients see in each phase of a move of slots. */
#include <errno.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "storaged/meta/check/meta_check.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/query/meta_read_slots.h"
#include "tests/lib/slot_fixture.h"
#include "tests/run_suite.h"

/* Apply an op of a client whose map has the moves up to `moved`. */
static int run_with_map(struct meta_fixture *f,
                        uint64_t moved,
                        Gabion__Op__BodyCase which,
                        void *body)
{
    Gabion__Op op = GABION__OP__INIT;

    op.session = f->session;
    op.sequence = ++f->sequence;
    op.slots_version = moved + 1;
    op.body_case = which;
    op.create = body; /* the members of the union are all pointers */
    return meta_fixture_apply(f, &op)->error;
}

static int take_lease(uint64_t ino, uint64_t moved)
{
    Gabion__TakeLease op = GABION__TAKE_LEASE__INIT;

    op.ino = ino;
    return run_with_map(first, moved, GABION__OP__BODY_TAKE_LEASE, &op);
}

static int reserve(struct meta_fixture *f, uint64_t moved)
{
    Gabion__ReserveInodes op = GABION__RESERVE_INODES__INIT;

    op.count = 10;
    return run_with_map(f, moved, GABION__OP__BODY_RESERVE_INODES, &op);
}

START_TEST(slot_is_served_by_at_most_one_shard)
{
    struct meta_findings findings;

    begin_move(0, 1);
    run_until(0, PHASE(DRAINING));
    ck_assert_int_eq(get_attr_error(first, files[0]), 0);
    ck_assert_int_eq(get_attr_error(&shards[1], files[0]), ERR_SLOT_MOVED);
    ck_assert_int_eq(meta_check(shards[1].db, nullptr, nullptr, &findings),
                     -EBUSY);
    run_until(0, PHASE(FROZEN));
    ck_assert_int_eq(get_attr_error(first, files[0]), EINPROGRESS);
    ck_assert_int_eq(meta_fixture_set_size(first, files[0], 1), EINPROGRESS);
    ck_assert_int_eq(
        meta_fixture_set_xattr(first, META_ROOT_INO, "user.a", "", 0, 0), 0);
    run_until(0, PHASE(PURGING));
    ck_assert_int_eq(get_attr_error(first, files[N_FILES - 1]), ERR_SLOT_MOVED);
    ck_assert_int_eq(write_inline(first, files[0], 0), ERR_SLOT_MOVED);
    ck_assert_int_eq(
        meta_fixture_unlink(first, META_ROOT_INO, "directory", true),
        ERR_CROSS_SHARD);
    ck_assert_int_eq(get_attr_error(&shards[1], files[0]), 0);
    run_until(0, PHASE(IDLE));
    ck_assert_int_eq(get_attr_error(first, files[0]), ERR_SLOT_MOVED);
}
END_TEST

START_TEST(retry_gets_its_first_result_after_moves)
{
    uint64_t before = first->sequence;

    ck_assert_int_eq(meta_fixture_unlink(first, directory, "a", false), 0);
    move(0, 1);
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "b", false),
                     ERR_SLOT_MOVED);
    first->sequence = before;
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "a", false), 0);
    move(1, 0);
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "b", false),
                     ERR_SLOT_MOVED);
}
END_TEST

static void note_lease(void *ino, const struct meta_lease_conflict *lease)
{
    *(uint64_t *)ino = lease->ino;
}

/* The lease of a directory, or that of a file's locks. */
START_TEST(freeze_waits_for_leases_and_none_is_granted)
{
    Gabion__GiveLeases give = GABION__GIVE_LEASES__INIT;
    uint64_t ino =
        _i == 0 ? directory : meta_fixture_file(first, directory, "x");
    uint64_t listed = 0;

    ck_assert_int_eq(take_lease(ino, 0), 0);
    begin_move(0, 1);
    run_until(0, PHASE(DRAINING));
    for (unsigned i = 0; i < 100; i++) {
        serve_call(true);
    }
    ck_assert(is_in(0, PHASE(DRAINING)));
    ck_assert_int_eq(meta_read_leases(first->reader, note_lease, &listed), 0);
    ck_assert_uint_eq(listed, ino);
    give.ino = &ino;
    give.n_ino = 1;
    (void)meta_fixture_run(first, GABION__OP__BODY_GIVE_LEASES, &give);
    ck_assert_int_eq(take_lease(ino, 0), EBUSY);
    run_until(0, PHASE(IDLE));
}
END_TEST

START_TEST(outdated_client_gets_no_lease_and_no_inode_numbers)
{
    uint64_t staying;

    first->next_ino = ino_sequence(first->next_ino);
    staying = meta_fixture_directory(first, META_ROOT_INO, "staying");
    begin_move(0, 1);
    run_until(0, PHASE(FROZEN));
    ck_assert_int_eq(reserve(first, 0), EINPROGRESS);
    run_until(0, PHASE(IDLE));
    ck_assert_uint_eq(shards[1].db->counters.next_sequence,
                      first->db->counters.next_sequence);
    ck_assert_int_eq(reserve(first, 0), ERR_SLOT_MOVED);
    ck_assert_int_eq(take_lease(staying, 0), EBUSY);
    ck_assert_int_eq(reserve(first, 1), 0);
    ck_assert_int_eq(take_lease(staying, 1), 0);
}
END_TEST

/* Release 92a8e1c sends no version, so its map may be outdated. */
START_TEST(legacy_client_gets_inode_numbers_but_no_lease_after_a_move)
{
    Gabion__TakeLease take = GABION__TAKE_LEASE__INIT;
    Gabion__ReserveInodes numbers = GABION__RESERVE_INODES__INIT;

    first->next_ino = ino_sequence(first->next_ino);
    take.ino = meta_fixture_directory(first, META_ROOT_INO, "staying");
    numbers.count = 1;
    begin_move(0, 1);
    run_until(0, PHASE(FROZEN));
    run_until(0, PHASE(IDLE));
    ck_assert_int_eq(
        meta_fixture_run(first, GABION__OP__BODY_TAKE_LEASE, &take)->error,
        EBUSY);
    ck_assert_int_eq(
        meta_fixture_run(first, GABION__OP__BODY_RESERVE_INODES, &numbers)
            ->error,
        0);
}
END_TEST

START_TEST(locks_and_open_files_keep_their_sessions)
{
    struct meta_fixture *target = &shards[1];
    struct meta_orphan orphans[64];
    size_t n_before;
    size_t n;

    ck_assert_int_eq(lock_file(first, files[1], 77), 0);
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "a", false), 0);
    ck_assert_int_eq(
        meta_read_orphans(first->reader, 0, 64, orphans, &n_before), 0);
    begin_move(0, 1);
    run_until(1, PHASE(IMPORTED));
    ck_assert_int_eq(meta_read_orphans(target->reader, 0, 64, orphans, &n), 0);
    ck_assert_uint_eq(n, 0);
    run_until(0, PHASE(IDLE));
    ck_assert_int_eq(meta_read_orphans(target->reader, 0, 64, orphans, &n), 0);
    ck_assert_uint_eq(n, n_before);
    meta_fixture_open_session(target, first->session);
    meta_fixture_open_session(target, 9);
    target->session = 9;
    target->sequence = 1;
    ck_assert_int_eq(lock_file(target, files[1], 77), EBUSY);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_slots_clients");
    TCase *tcase = tcase_create("moves");

    tcase_add_checked_fixture(tcase, slot_fixture_setup, slot_fixture_teardown);
    tcase_set_timeout(tcase, 120);
    tcase_add_test(tcase, slot_is_served_by_at_most_one_shard);
    tcase_add_test(tcase, retry_gets_its_first_result_after_moves);
    tcase_add_loop_test(tcase, freeze_waits_for_leases_and_none_is_granted, 0,
                        2);
    tcase_add_test(tcase, outdated_client_gets_no_lease_and_no_inode_numbers);
    tcase_add_test(tcase,
                   legacy_client_gets_inode_numbers_but_no_lease_after_a_move);
    tcase_add_test(tcase, locks_and_open_files_keep_their_sessions);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
