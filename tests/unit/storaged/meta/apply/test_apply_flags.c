/* What a shard enforces of the flags of chattr(1) against a client that checks
 * nothing itself, and birth times. tests/mount/posix/chattr.sh covers
 * transactions. */
#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "common/feature.h"
#include "common/file_flags.h"
#include "common/op_flags.h"
#include "tests/lib/apply_world.h"
#include "tests/lib/meta_commit.h"

#define GIVES(call, error) ck_assert_int_eq(call, error)

static const uint32_t protections[] = { FILE_FLAG_IMMUTABLE, FILE_FLAG_APPEND };

static uint64_t dir;
static uint64_t file; /* "dir/file", of 100 bytes */

static void begin(uint32_t level)
{
    meta_fixture_migrate(&f, level);
    dir = meta_fixture_directory(&f, ROOT, "dir");
    file = meta_fixture_file(&f, dir, "file");
    GIVES(meta_fixture_write(&f, file, 0, 100), 0);
}

static int change_flags(uint64_t ino, uint32_t mask, uint32_t flags)
{
    Gabion__SetAttr op = GABION__SET_ATTR__INIT;

    op.ino = ino;
    op.flags_mask = mask;
    op.file_flags = flags;
    return meta_fixture_run(&f, GABION__OP__BODY_SET_ATTR, &op)->error;
}

static int add_flag(uint64_t ino, uint32_t flag)
{
    return change_flags(ino, flag, flag);
}

static int take_lease(uint64_t ino)
{
    Gabion__TakeLease op = GABION__TAKE_LEASE__INIT;

    op.ino = ino;
    op.is_file_lease = ino == file;
    return meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &op)->error;
}

START_TEST(a_protected_file_refuses_changes)
{
    bool appends = protections[_i] == FILE_FLAG_APPEND;
    uint64_t other;

    begin(FEATURE_LEVEL_COHERENCE);
    other = meta_fixture_file(&f, dir, "other");
    GIVES(add_flag(file, protections[_i]), 0);
    meta_fixture_reopen(&f);
    GIVES(meta_fixture_write(&f, file, 99, 10), ESTALE);
    GIVES(meta_fixture_write(&f, file, 100, 10), appends ? 0 : ESTALE);
    GIVES(meta_fixture_set_size(&f, file, 0), EPERM);
    GIVES(meta_fixture_allocate(&f, file, 0, 9, ALLOCATE_PUNCH), EPERM);
    GIVES(meta_fixture_allocate(&f, file, 0, 999, ALLOCATE_EXTEND),
          appends ? 0 : EPERM);
    GIVES(meta_fixture_clone(&f, file, 0, other, 0, 9), 0);
    GIVES(meta_fixture_clone(&f, other, 0, file, 0, 9), EPERM);
    GIVES(set_attr(file, SET_ATTR_MODE, 0, 0), EPERM);
    GIVES(set_attr(file, SET_ATTR_ATIME | SET_ATTR_MTIME, 0, 5), EPERM);
    GIVES(set_attr(file, SET_ATTR_POLICY, 0, 0), 0);
    GIVES(meta_fixture_set_xattr(&f, file, "user.a", "", 0, 0), EPERM);
    GIVES(meta_fixture_link(&f, file, dir, "new"), EPERM);
    GIVES(meta_fixture_unlink(&f, dir, "file", false), EPERM);
    GIVES(meta_fixture_rename(&f, dir, "file", dir, "new", 0), EPERM);
    GIVES(meta_fixture_rename(&f, dir, "other", dir, "file", 0), EPERM);
    GIVES(take_lease(file), EBUSY);
    GIVES(add_flag(file, FILE_FLAG_NODUMP), appends ? 0 : EPERM);
    GIVES(change_flags(file, protections[_i], 0), 0);
    GIVES(meta_fixture_unlink(&f, dir, "file", false), 0);
}
END_TEST

START_TEST(a_protected_file_accepts_an_empty_commit)
{
    struct meta_commit commit;

    begin(FEATURE_LEVEL_COHERENCE);
    GIVES(add_flag(file, protections[_i]), 0);
    meta_commit_init(&commit, &f, 0);
    meta_commit_add(&commit, file, nullptr, 0, 0);
    commit.files[0].mtime_ns = commit.files[0].ctime_ns = 0;
    GIVES(meta_commit_run(&commit), 0);
    commit.files[0].mtime_ns = 5;
    GIVES(meta_commit_run(&commit), ESTALE);
}
END_TEST

START_TEST(a_protected_directory_keeps_its_entries)
{
    int adding = protections[_i] == FILE_FLAG_APPEND ? 0 : EPERM;
    uint64_t ino;

    begin(FEATURE_LEVEL_COHERENCE);
    GIVES(meta_fixture_link(&f, file, ROOT, "outside"), 0);
    GIVES(add_flag(dir, protections[_i]), 0);
    GIVES(meta_fixture_create(&f, dir, "new", S_IFREG, &ino), adding);
    GIVES(meta_fixture_link(&f, file, dir, "link"), adding);
    GIVES(meta_fixture_rename(&f, ROOT, "outside", dir, "moved", 0), adding);
    GIVES(meta_fixture_rename(&f, dir, "file", ROOT, "moved", 0), EPERM);
    GIVES(meta_fixture_unlink(&f, dir, "file", false), EPERM);
    GIVES(meta_fixture_rename(&f, ROOT, "dir", ROOT, "moved", 0), EPERM);
    GIVES(take_lease(dir), EBUSY);
    GIVES(meta_fixture_write(&f, file, 0, 10), 0);
}
END_TEST

START_TEST(protection_waits_for_the_leases_of_the_file_and_its_directory)
{
    begin(FEATURE_LEVEL_COHERENCE);
    GIVES(take_lease(_i == 0 ? file : dir), 0);
    GIVES(add_flag(_i == 0 ? file : dir, FILE_FLAG_IMMUTABLE), EBUSY);
    meta_fixture_open_session(&f, 2);
    f.session = 2;
    GIVES(add_flag(file, FILE_FLAG_IMMUTABLE), EINPROGRESS);
}
END_TEST

static int64_t birth_in(uint64_t snapshot, uint64_t ino)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__AttrReply *reply;
    int64_t birth_ns;

    request.snapshot = snapshot;
    request.ino = ino;
    GIVES(meta_read_attr(f.reader, &request, &reply), 0);
    GIVES(reply->error, 0);
    birth_ns = reply->attr->birth_ns;
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return birth_ns;
}

START_TEST(flags_and_birth_times_begin_with_level_5)
{
    uint64_t ino;
    int64_t birth_ns;

    begin(FEATURE_LEVEL_REVOCATION);
    GIVES(add_flag(file, FILE_FLAG_NODUMP), EOPNOTSUPP);
    GIVES(meta_fixture_history(&f, HISTORY_OP(BEGIN_EPOCH), 1), 0);
    GIVES(birth_in(1, file), 0);
    meta_fixture_migrate(&f, FEATURE_LEVEL_COHERENCE);
    ino = meta_fixture_file(&f, dir, "new");
    birth_ns = f.now_ns;
    GIVES(meta_fixture_write(&f, ino, 0, 10), 0);
    GIVES(birth_in(0, file), 0);
    GIVES(birth_in(0, ino), birth_ns);
    GIVES(meta_fixture_history(&f, HISTORY_OP(BEGIN_EPOCH), 2), 0);
    GIVES(meta_fixture_unlink(&f, dir, "new", false), 0);
    GIVES(birth_in(2, ino), birth_ns);
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_loop_test(tcase, a_protected_file_refuses_changes, 0, 2);
    tcase_add_loop_test(tcase, a_protected_file_accepts_an_empty_commit, 0, 2);
    tcase_add_loop_test(tcase, a_protected_directory_keeps_its_entries, 0, 2);
    tcase_add_loop_test(
        tcase, protection_waits_for_the_leases_of_the_file_and_its_directory, 0,
        2);
    tcase_add_test(tcase, flags_and_birth_times_begin_with_level_5);
}

int main(void)
{
    return run_apply_suite("apply_flags", add_tests);
}
