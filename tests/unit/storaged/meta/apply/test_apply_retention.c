/* The rules of storaged/meta/db/meta_retention.h. */
#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "common/feature.h"
#include "storaged/meta/query/meta_read_retention.h"
#include "tests/lib/whole_fixture.h"
#include "tests/run_suite.h"

constexpr int NONE = GABION__RETENTION_MODE__RETENTION_NONE;
constexpr int GOVERNANCE = GABION__RETENTION_MODE__RETENTION_GOVERNANCE;
constexpr int COMPLIANCE = GABION__RETENTION_MODE__RETENTION_COMPLIANCE;
constexpr int UNTIL_MS = 5000; /* long before the time of the fixture's ops */
constexpr unsigned EXCHANGE = 2;

/* The file has the names "current" and "history/old". */
static uint64_t file;
static uint64_t history;

static int set(uint64_t ino, Gabion__SetRetention op)
{
    op.base = (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(
        &gabion__set_retention__descriptor);
    op.ino = ino;
    return meta_fixture_run(&f, GABION__OP__BODY_SET_RETENTION, &op)->error;
}

static int set_period(Gabion__RetentionMode mode,
                      int64_t until_ms,
                      bool bypasses)
{
    Gabion__Retention retention = GABION__RETENTION__INIT;

    retention.mode = mode;
    retention.until_ms = until_ms;
    return set(file, (Gabion__SetRetention){ .retention = &retention,
                                             .sets_period = true,
                                             .bypasses_governance = bypasses });
}

static void set_hold(Gabion__LegalHold hold)
{
    Gabion__Retention retention = GABION__RETENTION__INIT;

    retention.hold = hold;
    retention.anchor = ROOT;
    ck_assert_int_eq(
        set(file, (Gabion__SetRetention){ .retention = &retention }), 0);
}

static void end_periods(int64_t agreed_ms)
{
    Gabion__EndRetention op = GABION__END_RETENTION__INIT;

    op.agreed_ms = agreed_ms;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_END_RETENTION, &op)->error,
        0);
}

static int remove_name(uint64_t parent, const char *name)
{
    Gabion__Remove op = GABION__REMOVE__INIT;

    op.parent = parent;
    op.name = meta_fixture_bytes(name);
    return meta_fixture_run(&f, GABION__OP__BODY_REMOVE, &op)->error;
}

static int take_lease(uint64_t ino)
{
    Gabion__TakeLease op = GABION__TAKE_LEASE__INIT;

    op.ino = ino;
    op.is_file_lease = ino == file;
    return meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &op)->error;
}

static uint64_t publish_retained(const char *name)
{
    Gabion__Retention retention = GABION__RETENTION__INIT;
    struct publish publish;

    retention.mode = GOVERNANCE;
    retention.until_ms = UNTIL_MS;
    retention.anchor = history;
    publish_init(&publish, name);
    publish.properties.retention = &retention;
    ck_assert_int_eq(publish_run(&publish), 0);
    return publish.body.ino;
}

static void migrate_to(uint32_t level)
{
    Gabion__Migrate op = GABION__MIGRATE__INIT;

    op.feature_level = level;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_MIGRATE, &op);
}

static void setup(void)
{
    struct publish link;

    whole_setup();
    migrate_to(FEATURE_LEVEL_RETENTION);
    f.manages_retention = true;
    history = meta_fixture_directory(&f, ROOT, "history");
    ck_assert_int_eq(set(history, (Gabion__SetRetention){ 0 }), 0);
    file = publish_retained("current");
    publish_init_existing(&link, "old", GABION__PUBLISH_SOURCE__PUBLISH_LINKED,
                          file);
    link.body.parent = history;
    ck_assert_int_eq(publish_run(&link), 0);
    f.manages_retention = false;
    meta_fixture_reopen(&f);
}

START_TEST(no_client_changes_a_retained_file)
{
    uint64_t other = whole_file("other");

    f.manages_retention = true;
    ck_assert_int_eq(meta_fixture_write(&f, file, 0, 10), ESTALE);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), EPERM);
    ck_assert_int_eq(meta_fixture_allocate(&f, file, 0, 10, 2), EPERM);
    ck_assert_int_eq(meta_fixture_clone(&f, other, 0, file, 0, 10), EPERM);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, file, "user.a", "b", 1, 0),
                     EPERM);
    ck_assert_int_eq(take_lease(file), EBUSY);
    ck_assert_int_eq(meta_fixture_clone(&f, file, 0, other, 0, 10), 0);
}
END_TEST

START_TEST(only_the_shard_may_commit_a_copy)
{
    Gabion__CommitWrites op = GABION__COMMIT_WRITES__INIT;
    Gabion__FileWrite write = GABION__FILE_WRITE__INIT;
    Gabion__Extent extent = GABION__EXTENT__INIT;
    Gabion__FileWrite *writes = &write;
    Gabion__Extent *extents = &extent;

    extent.offset = 100;
    extent.length = 3;
    extent.data = meta_fixture_bytes("abc");
    write.ino = file;
    write.is_copy = true;
    write.known_version = meta_fixture_attr(&f, file).data_version;
    write.extent = &extents;
    write.n_extent = 1;
    op.file = &writes;
    op.n_file = 1;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_COMMIT_WRITES, &op)->error,
        ESTALE);
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_COMMIT_WRITES, &op)->error,
        0);
    ck_assert(meta_fixture_attr(&f, file).is_retained);

    /* A mount that resolves a doubt sends no data. */
    meta_fixture_migrate(&f, FEATURE_LEVEL_COHERENCE);
    write.is_copy = false;
    write.n_extent = 0;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_COMMIT_WRITES, &op)->error, 0);
}
END_TEST

START_TEST(a_mount_changes_no_name_or_annotation)
{
    struct publish publish;

    (void)whole_file("other");
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "current", false), EPERM);
    ck_assert_int_eq(meta_fixture_link(&f, file, ROOT, "more"), EPERM);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "current", ROOT, "x", 0),
                     EPERM);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "other", ROOT, "current", 0),
                     EPERM);
    ck_assert_int_eq(remove_name(ROOT, "current"), EPERM);
    ck_assert_int_eq(whole_annotate(file, "new", ""), EPERM);
    publish_init(&publish, "current");
    ck_assert_int_eq(publish_run(&publish), EPERM);
}
END_TEST

START_TEST(a_gateway_removes_neither_the_anchored_nor_the_last_name)
{
    struct publish move;

    f.manages_retention = true;
    set_hold(GABION__LEGAL_HOLD__LEGAL_HOLD_OFF); /* with another anchor */
    ck_assert_int_eq(remove_name(history, "old"), EPERM);
    publish_init_existing(&move, "x", GABION__PUBLISH_SOURCE__PUBLISH_LINKED,
                          file);
    move.body.from_parent = history;
    move.body.from_name = meta_fixture_bytes("old");
    ck_assert_int_eq(publish_run(&move), EPERM);
    ck_assert_int_eq(remove_name(ROOT, "current"), 0);
    (void)publish_retained("single");
    ck_assert_int_eq(remove_name(ROOT, "single"), EPERM);
}
END_TEST

START_TEST(a_pinned_directory_stays_until_it_is_empty)
{
    (void)meta_fixture_directory(&f, ROOT, "other");
    ck_assert_int_eq(take_lease(history), EBUSY);
    ck_assert_int_eq(whole_annotate(history, "", "x"), EPERM);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "history", ROOT, "x", 0),
                     EPERM);
    ck_assert_int_eq(
        meta_fixture_rename(&f, ROOT, "other", ROOT, "history", EXCHANGE),
        EPERM);
    end_periods(UNTIL_MS);
    ck_assert_int_eq(meta_fixture_unlink(&f, history, "old", false), 0);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "history", true), 0);
}
END_TEST

/* Returns the number of the loose pin that results, or 0. */
static uint32_t change_pin(Gabion__PinChange change, uint32_t number)
{
    ck_assert_int_eq(
        set(history,
            (Gabion__SetRetention){ .pin = change, .loose_pin = number }),
        0);
    return meta_fixture_attr(&f, history).loose_pin;
}

START_TEST(a_pin_ends_only_if_it_has_stayed_loose)
{
    uint32_t first, second;

    migrate_to(FEATURE_LEVEL_UNPINNING);
    first = change_pin(GABION__PIN_CHANGE__PIN_LOOSEN, 0);
    ck_assert(first != 0 && !meta_fixture_attr(&f, history).is_retained);
    ck_assert_uint_eq(change_pin(GABION__PIN_CHANGE__PIN_LOOSEN, 0), first);
    (void)change_pin(GABION__PIN_CHANGE__PIN_SET, 0);
    (void)change_pin(GABION__PIN_CHANGE__PIN_END, first);
    ck_assert(meta_fixture_attr(&f, history).is_retained);

    second = change_pin(GABION__PIN_CHANGE__PIN_LOOSEN, 0);
    (void)change_pin(GABION__PIN_CHANGE__PIN_END, first);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(take_lease(history), EBUSY);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "history", ROOT, "x", 0),
                     EPERM);
    (void)change_pin(GABION__PIN_CHANGE__PIN_END, second);
    ck_assert_uint_eq(change_pin(GABION__PIN_CHANGE__PIN_LOOSEN, 0), 0);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "history", ROOT, "x", 0), 0);
}
END_TEST

START_TEST(an_arrival_is_recorded_from_its_level_on)
{
    uint64_t ino = whole_file("a");
    struct publish link;
    Gabion__Attr attr;

    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "a", ROOT, "b", 0), 0);
    ck_assert_int_eq(meta_fixture_attr(&f, ino).arrived_ns, 0);
    migrate_to(FEATURE_LEVEL_ARRIVALS);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "b", ROOT, "c", 0), 0);
    attr = meta_fixture_attr(&f, ino);
    ck_assert_int_eq(attr.arrived_ns, attr.ctime_ns);
    ck_assert_uint_eq(attr.rdev, 0);

    publish_init_existing(&link, "again",
                          GABION__PUBLISH_SOURCE__PUBLISH_LINKED, file);
    link.body.arrives = true;
    ck_assert_int_eq(publish_run(&link), 0);
    attr = meta_fixture_attr(&f, file);
    ck_assert_int_eq(attr.arrived_ns, attr.ctime_ns);
}
END_TEST

START_TEST(a_lease_is_recalled_before_a_directory_is_pinned)
{
    uint64_t directory = meta_fixture_directory(&f, ROOT, "leased");

    ck_assert_int_eq(take_lease(directory), 0);
    meta_fixture_open_session(&f, 2);
    f.session = 2;
    ck_assert_int_eq(set(directory, (Gabion__SetRetention){ 0 }), EINPROGRESS);
}
END_TEST

/* Prepare a step for another shard. */
static int prepare(enum txn_step kind, uint64_t ino, uint64_t parent)
{
    Gabion__TxnPrepare op = GABION__TXN_PREPARE__INIT;
    Gabion__TxnStep step = GABION__TXN_STEP__INIT;
    Gabion__TxnStep *steps = &step;

    step.kind = kind;
    step.ino = ino;
    step.parent = parent;
    op.coordinator = 5;
    op.number = 1;
    op.session = f.session;
    op.step = &steps;
    op.n_step = 1;
    return meta_fixture_apply_own(&f, GABION__OP__BODY_TXN_PREPARE, &op)->error;
}

START_TEST(transactions_of_other_shards_follow_the_same_rules)
{
    ck_assert_int_eq(prepare(TXN_STEP_DROP, file, 0), EPERM);
    ck_assert_int_eq(prepare(TXN_STEP_DROP, file, history), EPERM);
    ck_assert_int_eq(prepare(TXN_STEP_LINK, file, 0), EPERM);
    ck_assert_int_eq(prepare(TXN_STEP_MOVE, file, REMOTE_INO), EPERM);
    ck_assert_int_eq(prepare(TXN_STEP_MOVE, history, REMOTE_INO), EPERM);
    ck_assert_int_eq(prepare(TXN_STEP_DROP, file, REMOTE_INO), 0);
}
END_TEST

START_TEST(only_governance_can_be_weakened)
{
    ck_assert_int_eq(set_period(GOVERNANCE, UNTIL_MS - 1, false), EPERM);
    ck_assert_int_eq(set_period(NONE, 0, false), EPERM);
    ck_assert_int_eq(set_period(NONE, 0, true), 0);
    ck_assert(!meta_fixture_attr(&f, file).is_retained);
    ck_assert_int_eq(set_period(COMPLIANCE, UNTIL_MS, false), 0);
    ck_assert_int_eq(set_period(COMPLIANCE, UNTIL_MS - 1, true), EPERM);
    ck_assert_int_eq(set_period(GOVERNANCE, UNTIL_MS + 1, true), EPERM);
    ck_assert_int_eq(set_period(COMPLIANCE, UNTIL_MS + 1, false), 0);
}
END_TEST

START_TEST(only_a_copy_gives_way_to_a_copy)
{
    Gabion__Retention copy = GABION__RETENTION__INIT;
    const Gabion__SetRetention op = { .retention = &copy };

    migrate_to(FEATURE_LEVEL_CARRYING);
    copy.is_copy = true;
    copy.mode = COMPLIANCE;
    copy.until_ms = UNTIL_MS;
    ck_assert_int_eq(set(file, op), EPERM);
    ck_assert_int_eq(set_period(NONE, 0, true), 0);
    ck_assert_int_eq(set(file, op), 0);
    ck_assert_int_eq(set_period(NONE, 0, true), EPERM);
    meta_fixture_reopen(&f);
    copy.until_ms--;
    ck_assert_int_eq(set(file, op), 0);
    ck_assert_int_eq(set_period(COMPLIANCE, UNTIL_MS, false), 0);
    ck_assert_int_eq(set(file, op), EPERM);
}
END_TEST

START_TEST(a_period_ends_by_the_time_of_the_leader)
{
    int64_t until_ms;

    end_periods(UNTIL_MS - 1);
    ck_assert_int_eq(meta_read_retention_end(f.reader, &until_ms), 0);
    ck_assert_int_eq(until_ms, UNTIL_MS);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), EPERM);
    end_periods(UNTIL_MS);
    ck_assert_int_eq(meta_read_retention_end(f.reader, &until_ms), 0);
    ck_assert_int_eq(until_ms, 0);
    ck_assert_int_eq(remove_name(history, "old"), 0);
    ck_assert_int_eq(remove_name(ROOT, "current"), 0);
    whole_reap(file);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM retention"),
                     0);
}
END_TEST

START_TEST(a_legal_hold_outlasts_the_period)
{
    set_hold(GABION__LEGAL_HOLD__LEGAL_HOLD_ON);
    end_periods(UNTIL_MS);
    ck_assert_int_eq(set_period(NONE, 0, true), 0);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), EPERM);
    set_hold(GABION__LEGAL_HOLD__LEGAL_HOLD_OFF);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), 0);
}
END_TEST

START_TEST(a_sealed_tree_changes_only_by_its_removal_once_it_is_retired)
{
    const Gabion__SetRetention seal = { .pin = GABION__PIN_CHANGE__PIN_SEAL };
    const Gabion__SetRetention retire = { .pin =
                                              GABION__PIN_CHANGE__PIN_RETIRE };
    uint64_t plain = whole_file("plain");
    struct publish publish;

    f.manages_retention = true;
    ck_assert_int_eq(set(plain, seal), EOPNOTSUPP);
    migrate_to(FEATURE_LEVEL_UNPINNING);
    ck_assert_int_eq(set(file, seal), EPERM);
    ck_assert_int_eq(set(history, seal), EPERM);
    ck_assert_int_eq(set(plain, seal), 0);
    ck_assert_int_eq(set(ROOT, _i == 0 ? seal : retire), 0);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(meta_fixture_set_size(&f, plain, 0), EROFS);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ROOT, "user.a", "b", 1, 0),
                     EROFS);
    ck_assert_int_eq(take_lease(ROOT), EBUSY);
    ck_assert_int_eq(set(ROOT, (Gabion__SetRetention){ 0 }), EROFS);
    ck_assert_int_eq(remove_name(ROOT, "plain"), EROFS);
    publish_init(&publish, "new");
    ck_assert_int_eq(publish_run(&publish), EROFS);
    ck_assert_int_eq(set(plain, retire), 0);
    ck_assert_int_eq(meta_fixture_write(&f, plain, 0, 10), ESTALE);
    ck_assert_int_eq(remove_name(ROOT, "plain"), _i == 0 ? EROFS : 0);
    ck_assert_int_eq(
        set(ROOT,
            (Gabion__SetRetention){ .pin = GABION__PIN_CHANGE__PIN_UNSEAL }),
        0);
    ck_assert_int_eq(take_lease(ROOT), 0);
}
END_TEST

/* A conversion that is killed may leave a retired directory at its path. */
START_TEST(a_directory_is_replaced_only_from_its_mark_until_a_rename)
{
    Gabion__SetRetention op = { .pin = GABION__PIN_CHANGE__PIN_REPLACE };
    uint64_t directory = meta_fixture_directory(&f, ROOT, "parked");

    f.manages_retention = true;
    migrate_to(FEATURE_LEVEL_UNPINNING);
    ck_assert_int_eq(set(directory, op), EOPNOTSUPP);
    migrate_to(FEATURE_LEVEL_COHERENCE);
    ck_assert_int_eq(set(file, op), EINVAL);
    ck_assert_int_eq(set(directory, op), 0);
    ck_assert_int_eq(meta_fixture_attr(&f, directory).replaced,
                     GABION__REPLACED__REPLACED_ITSELF);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "parked", ROOT, "back", 0),
                     0);
    op.pin = GABION__PIN_CHANGE__PIN_RETIRE;
    ck_assert_int_eq(set(directory, op), 0);
    ck_assert_int_eq(meta_fixture_attr(&f, directory).replaced,
                     GABION__REPLACED__REPLACED_NOT);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_retention");
    TCase *tcase = tcase_create("apply_retention");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, whole_teardown);
    tcase_add_test(tcase, no_client_changes_a_retained_file);
    tcase_add_test(tcase, only_the_shard_may_commit_a_copy);
    tcase_add_test(tcase, a_mount_changes_no_name_or_annotation);
    tcase_add_test(tcase,
                   a_gateway_removes_neither_the_anchored_nor_the_last_name);
    tcase_add_test(tcase, a_pinned_directory_stays_until_it_is_empty);
    tcase_add_test(tcase, a_pin_ends_only_if_it_has_stayed_loose);
    tcase_add_test(tcase, an_arrival_is_recorded_from_its_level_on);
    tcase_add_test(tcase, a_lease_is_recalled_before_a_directory_is_pinned);
    tcase_add_test(tcase, transactions_of_other_shards_follow_the_same_rules);
    tcase_add_loop_test(
        tcase, a_sealed_tree_changes_only_by_its_removal_once_it_is_retired, 0,
        2);
    tcase_add_test(tcase, only_governance_can_be_weakened);
    tcase_add_test(tcase, only_a_copy_gives_way_to_a_copy);
    tcase_add_test(tcase, a_period_ends_by_the_time_of_the_leader);
    tcase_add_test(tcase, a_legal_hold_outlasts_the_period);
    tcase_add_test(tcase,
                   a_directory_is_replaced_only_from_its_mark_until_a_rename);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
