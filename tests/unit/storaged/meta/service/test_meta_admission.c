/* How much of a full disk's reserve locks, seals and empty commits may use. */
#include <errno.h>
#include <sys/statvfs.h>

#include <check.h>

#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/snapshot/rows/history_list.h"
#include "tests/lib/service_fixture.h"
#include "tests/run_suite.h"

#include "client/lock/file_locks.h"

constexpr uint64_t RESERVE = UINT64_C(256) << 20;

static _Atomic uint64_t free_bytes;

int __real_fstatvfs64(int fd, struct statvfs *ret_fs);
int __wrap_fstatvfs64(int fd, struct statvfs *ret_fs);

int __wrap_fstatvfs64(int fd, struct statvfs *ret_fs)
{
    int rc = __real_fstatvfs64(fd, ret_fs);

    if (rc == 0 && free_bytes != 0) {
        ret_fs->f_bavail = free_bytes / ret_fs->f_frsize;
    }
    return rc;
}

static void restart(uint64_t bytes, bool takes_snapshot)
{
    Gabion__ChangeHistory change = GABION__CHANGE_HISTORY__INIT;
    Gabion__ShardSnapshot listed = GABION__SHARD_SNAPSHOT__INIT;
    struct errmsg msg = { "" };
    struct meta_shard_id id;
    struct meta_db *db;
    uint64_t cluster;

    change.action = GABION__HISTORY_ACTION__HISTORY_BEGIN_EPOCH;
    /* The catalog lacks the snapshot, so only a lock keeps it. */
    change.agreed_ms = listed.locked_until_ms = INT64_MAX;
    change.snapshot = &listed;
    listed.number = 1;
    fixture_stop();
    ck_assert_int_eq(meta_db_identify(fixture.path, &cluster, &id, &msg), 0);
    ck_assert_int_eq(meta_db_open(fixture.path, cluster, &id, &db, &msg), 0);
    ck_assert_int_eq(meta_db_begin(db), 0);
    ck_assert_int_eq(meta_migrate(db, FEATURE_LEVEL_MAX), 0);
    ck_assert(!takes_snapshot ||
              history_list_change(&db->history, &change, nullptr) == 0);
    ck_assert_int_eq(meta_db_commit(db), 0);
    meta_db_close(db);
    fixture.reserve = RESERVE;
    free_bytes = bytes;
    fixture_start();
}

static int submit(struct mount *mount, Gabion__SetRetention *body)
{
    struct op_box box;

    op_init(&box, mount->session, ++mount->sequence);
    box.op.manages_retention = true;
    box.op.body_case = GABION__OP__BODY_SET_RETENTION;
    box.op.set_retention = body;
    return fixture_submit_op(&box, nullptr);
}

/* With a snapshot if `_i` is 1. */
START_TEST(locks_leave_only_the_last_reserve)
{
    Gabion__SetRetention body = GABION__SET_RETENTION__INIT;
    Gabion__Retention retention = GABION__RETENTION__INIT;
    struct mount mount = mount_open();
    struct op_box box;

    body.ino = mount_create(&mount, "a");
    body.retention = &retention;
    retention.hold = GABION__LEGAL_HOLD__LEGAL_HOLD_ON;
    restart(RESERVE / 4, false);
    op_create(&box, mount.session, ++mount.sequence, "b", mount.next_ino);
    ck_assert_int_eq(fixture_submit_op(&box, nullptr), -ENOSPC);
    ck_assert_int_eq(submit(&mount, &body), 0);

    restart(RESERVE / 32, _i == 1);
    ck_assert_int_eq(submit(&mount, &body), -ENOSPC);
    retention.hold = GABION__LEGAL_HOLD__LEGAL_HOLD_OFF;
    ck_assert_int_eq(submit(&mount, &body), _i == 1 ? -ENOSPC : 0);
    body.retention = nullptr;
    body.pin = GABION__PIN_CHANGE__PIN_UNSEAL;
    ck_assert_int_eq(submit(&mount, &body), _i == 1 ? -ENOSPC : 0);
    free_bytes = 0;
}
END_TEST

static int lock_file(struct mount *mount,
                     uint64_t ino,
                     uint32_t type,
                     bool is_granted)
{
    Gabion__LockFile body = GABION__LOCK_FILE__INIT;
    struct op_box box;

    body.ino = ino;
    body.type = type;
    body.last = INT64_MAX;
    op_init(&box, mount->session, ++mount->sequence);
    box.op.body_case = GABION__OP__BODY_LOCK_FILE;
    box.op.lock_file = &body;
    box.op.is_granted = is_granted;
    return fixture_submit_op(&box, nullptr);
}

/* A program may take a lock before it removes files. */
START_TEST(a_full_disk_grants_file_locks)
{
    struct mount mount = mount_open();
    uint64_t ino = mount_create(&mount, "a");

    restart(RESERVE / 4, false);
    ck_assert_int_eq(lock_file(&mount, ino, FILE_LOCK_EXCLUSIVE, false), 0);
    restart(RESERVE / 32, false);
    ck_assert_int_eq(lock_file(&mount, ino, FILE_LOCK_NONE, false), 0);
    ck_assert_int_eq(lock_file(&mount, ino, FILE_LOCK_SHARED, false), -ENOSPC);
    /* A program holds this one already, under its mount's lease. */
    ck_assert_int_eq(lock_file(&mount, ino, FILE_LOCK_SHARED, true), 0);
    free_bytes = 0;
}
END_TEST

START_TEST(sealing_leaves_room_to_unseal)
{
    Gabion__SetRetention body = GABION__SET_RETENTION__INIT;
    struct mount mount = mount_open();

    body.ino = mount_create(&mount, "a");
    restart(RESERVE / 2, true);
    body.pin = GABION__PIN_CHANGE__PIN_SEAL;
    ck_assert_int_eq(submit(&mount, &body), -ENOSPC);
    body.pin = GABION__PIN_CHANGE__PIN_UNSEAL;
    ck_assert_int_eq(submit(&mount, &body), 0);
    free_bytes = 0;
}
END_TEST

/* A mount needs the reply before it can stat or read a file whose last commit
 * is in doubt. */
START_TEST(an_empty_commit_needs_no_room)
{
    Gabion__CommitWrites body = GABION__COMMIT_WRITES__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__FileWrite *files[] = { &file };
    struct mount mount = mount_open();
    struct op_box box;

    file.ino = mount_create(&mount, "a");
    body.file = files;
    body.n_file = 1;
    restart(RESERVE / 32, true);
    for (int truncates = 0; truncates <= 1; truncates++) {
        op_init(&box, mount.session, ++mount.sequence);
        box.op.body_case = GABION__OP__BODY_COMMIT_WRITES;
        box.op.commit_writes = &body;
        file.sets_size = truncates;
        ck_assert_int_eq(fixture_submit_op(&box, nullptr),
                         truncates ? -ENOSPC : 0);
    }
    free_bytes = 0;
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_admission");
    TCase *tcase = tcase_create("meta_admission");

    tcase_add_checked_fixture(tcase, fixture_setup, fixture_teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, locks_leave_only_the_last_reserve, 0, 2);
    tcase_add_test(tcase, a_full_disk_grants_file_locks);
    tcase_add_test(tcase, sealing_leaves_room_to_unseal);
    tcase_add_test(tcase, an_empty_commit_needs_no_room);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
