/* What a shard enforces against a confined client that checks nothing itself.
 * tests/mount/security/confined.sh covers transactions. */
#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/root_only.h"
#include "cluster/meta/session_number.h"
#include "common/feature.h"
#include "common/op_flags.h"
#include "tests/lib/apply_world.h"

#define OK(call)      ck_assert_int_eq(call, 0)
#define RUN(id, body) meta_fixture_run(&f, GABION__OP__BODY_##id, body)->error

enum change {
    CHMOD,
    CHOWN,
    CHGRP,
    XATTR,
    ACL,
    LINK,
    ANNOTATE,
    N_REFUSED, /* for a device; the others are for files */
    TRUNCATE = N_REFUSED,
    WRITE,
    COMMIT_MODE,
    PUNCH,
    CLONE,
    CAPABILITY,
    RENAME,
    EXCHANGE,
    PUBLISH,
    N_CHANGES,
};

static uint64_t other;

static void begin(uint32_t level)
{
    meta_fixture_migrate(&f, level);
    other = meta_fixture_file(&f, ROOT, "other");
    OK(meta_fixture_write(&f, other, 0, 100));
}

static void confine(void)
{
    f.session = session_number_from(100, 1);
    meta_fixture_open_session(&f, f.session);
}

static int add_capability(uint64_t ino)
{
    return meta_fixture_set_xattr(&f, ino, ROOT_ONLY_XATTR, "all", 3, 0);
}

static uint64_t make_program(void)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "it");

    OK(meta_fixture_write(&f, ino, 0, 100));
    OK(set_attr(ino, SET_ATTR_MODE, 06755, 0));
    OK(add_capability(ino));
    return ino;
}

static void expect_privileges(uint64_t ino, bool has)
{
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).mode & 06000, has ? 06000 : 0);
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT count(*) FROM xattr WHERE"
                               " CAST(name AS TEXT) = '" ROOT_ONLY_XATTR "'"),
        has);
}

/* The ops that carry a mode beside something else. */
static int set_mode_with(enum change change, uint64_t ino)
{
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    Gabion__Annotate annotate = GABION__ANNOTATE__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__CommitWrites commit = GABION__COMMIT_WRITES__INIT;
    Gabion__FileProperties properties = GABION__FILE_PROPERTIES__INIT;
    Gabion__Publish publish = GABION__PUBLISH__INIT;

    set.ino = annotate.ino = file.ino = publish.ino = ino;
    set.valid = SET_ATTR_MODE;
    set.mode = properties.mode = 06777;
    annotate.set = file.set = &set;
    commit.n_file = 1;
    commit.file = &(Gabion__FileWrite *){ &file };
    publish.parent = ROOT;
    publish.name = meta_fixture_bytes("new");
    publish.source = GABION__PUBLISH_SOURCE__PUBLISH_LINKED;
    publish.properties = &properties;
    return change == ANNOTATE  ? RUN(ANNOTATE, &annotate)
           : change == PUBLISH ? RUN(PUBLISH, &publish)
                               : RUN(COMMIT_WRITES, &commit);
}

static int make_change(enum change change, uint64_t ino)
{
    switch (change) {
    case CHMOD:
        return set_attr(ino, SET_ATTR_MODE, 06777, 0);
    case CHOWN:
        return set_attr(ino, SET_ATTR_UID, 5, 0);
    case CHGRP:
        return set_attr(ino, SET_ATTR_GID, 5, 0);
    case XATTR:
        return meta_fixture_set_xattr(&f, ino, "security.selinux", "x", 1, 0);
    case ACL:
        return meta_fixture_set_xattr(&f, ino, "system.posix_acl_access", "", 0,
                                      0);
    case LINK:
        return meta_fixture_link(&f, ino, ROOT, "new");
    case TRUNCATE:
        return meta_fixture_set_size(&f, ino, 50);
    case WRITE:
        return meta_fixture_write(&f, ino, 0, 10);
    case PUNCH:
        return meta_fixture_allocate(&f, ino, 0, 10, ALLOCATE_PUNCH);
    case CLONE:
        return meta_fixture_clone(&f, other, 0, ino, 0, 10);
    case CAPABILITY:
        return add_capability(ino);
    case RENAME:
        return meta_fixture_rename(&f, ROOT, "it", ROOT, "new", 0);
    case EXCHANGE:
        return meta_fixture_rename(&f, ROOT, "other", ROOT, "it",
                                   RENAME_FLAG_EXCHANGE);
    default:
        return set_mode_with(change, ino);
    }
}

/* Replicas of 0.6.0 apply the entries below level 7, and must agree. */
START_TEST(only_a_change_by_a_confined_client_strips_privileges)
{
    bool is_confined = _i / N_CHANGES != 0;
    bool has_level = _i / N_CHANGES != 1;
    uint64_t ino;

    begin(has_level ? FEATURE_LEVEL_DORMANCY : FEATURE_LEVEL_NARROW);
    ino = make_program();
    if (is_confined) {
        confine();
    }
    OK(make_change((enum change)(_i % N_CHANGES), ino));
    expect_privileges(ino, !is_confined || !has_level);
    ck_assert_int_eq(meta_fixture_attr(&f, ino).has_xattrs,
                     meta_fixture_query(&f, "SELECT count(*) FROM xattr") > 0);
}
END_TEST

START_TEST(times_and_copies_leave_a_program_alone)
{
    uint64_t ino;

    begin(FEATURE_LEVEL_DORMANCY);
    ino = make_program();
    confine();
    OK(set_attr(ino, SET_ATTR_ATIME | SET_ATTR_MTIME, 0, 5));
    OK(meta_fixture_clone(&f, ino, 0, other, 0, 100));
    expect_privileges(ino, true);
}
END_TEST

START_TEST(only_directories_are_created_with_set_id_bits)
{
    uint64_t directory;
    uint64_t ino;

    begin(FEATURE_LEVEL_DORMANCY);
    confine();
    OK(meta_fixture_create(&f, ROOT, "shared", S_IFDIR | 02755, &directory));
    OK(set_attr(directory, SET_ATTR_GID, 5, 0));
    ck_assert_uint_eq(meta_fixture_attr(&f, directory).mode, S_IFDIR | 02755);
    OK(meta_fixture_create(&f, directory, "it", S_IFREG | 06755, &ino));
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).mode, S_IFREG | 0755);
    ck_assert_int_eq(meta_fixture_create(&f, ROOT, "disk", S_IFBLK, &ino),
                     EPERM);
    OK(meta_fixture_create(&f, ROOT, "whiteout", S_IFCHR, &ino));
    OK(meta_fixture_link(&f, ino, ROOT, "another"));
}
END_TEST

START_TEST(a_device_cannot_be_opened_to_others)
{
    uint64_t ino;

    begin(FEATURE_LEVEL_DORMANCY);
    OK(meta_fixture_create(&f, ROOT, "it", S_IFBLK | 0600, &ino));
    confine();
    ck_assert_int_eq(make_change((enum change)_i, ino), EPERM);
    OK(meta_fixture_unlink(&f, ROOT, "it", false));
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_loop_test(tcase,
                        only_a_change_by_a_confined_client_strips_privileges, 0,
                        3 * N_CHANGES);
    tcase_add_test(tcase, times_and_copies_leave_a_program_alone);
    tcase_add_test(tcase, only_directories_are_created_with_set_id_bits);
    tcase_add_loop_test(tcase, a_device_cannot_be_opened_to_others, 0,
                        N_REFUSED);
}

int main(void)
{
    return run_apply_suite("apply_privileges", add_tests);
}
