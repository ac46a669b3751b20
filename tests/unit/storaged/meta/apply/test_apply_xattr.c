/* Extended attributes and ACLs. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <check.h>

#include "common/acl.h"
#include "common/feature.h"
#include "tests/lib/apply_world.h"
#include "tests/lib/meta_commit.h"

/* ---------------------------------------------------------------- xattrs */

/* The value as a string, "-" when absent. */
static const char *get_xattr(uint64_t ino, const char *name)
{
    static char text[256];
    Gabion__GetXattrRequest request = GABION__GET_XATTR_REQUEST__INIT;
    Gabion__GetXattrReply *reply;

    request.ino = ino;
    request.name = meta_fixture_bytes(name);
    ck_assert_int_eq(meta_read_xattr(f.reader, &request, &reply), 0);
    if (reply->error != 0) {
        ck_assert_int_eq(reply->error, ENODATA);
        (void)strcpy(text, "-");
    } else {
        ck_assert_uint_lt(reply->value.len, sizeof text);
        (void)snprintf(text, sizeof text, "%.*s", (int)reply->value.len,
                       (const char *)reply->value.data);
    }
    gabion__get_xattr_reply__free_unpacked(reply, NULL);
    return text;
}

static int remove_xattr(uint64_t ino, const char *name)
{
    Gabion__RemoveXattr body = GABION__REMOVE_XATTR__INIT;

    body.ino = ino;
    body.name = meta_fixture_bytes(name);
    return meta_fixture_run(&f, GABION__OP__BODY_REMOVE_XATTR, &body)->error;
}

START_TEST(xattrs_are_set_replaced_and_removed)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");

    ck_assert_str_eq(get_xattr(ino, "user.a"), "-");
    ck_assert_int_eq(
        meta_fixture_set_xattr(&f, ino, "user.a", "1", 1, XATTR_REPLACE),
        ENODATA);
    ck_assert_int_eq(
        meta_fixture_set_xattr(&f, ino, "user.a", "1", 1, XATTR_CREATE), 0);
    ck_assert(last()->attr[0]->has_xattrs);
    ck_assert_int_eq(last()->attr[0]->ctime_ns, f.now_ns);
    ck_assert_str_eq(get_xattr(ino, "user.a"), "1");
    ck_assert_int_eq(
        meta_fixture_set_xattr(&f, ino, "user.a", "2", 1, XATTR_CREATE),
        EEXIST);
    ck_assert_int_eq(
        meta_fixture_set_xattr(&f, ino, "user.a", "22", 2, XATTR_REPLACE), 0);
    ck_assert_str_eq(get_xattr(ino, "user.a"), "22");
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, "user.b", NULL, 0, 0), 0);
    ck_assert_str_eq(get_xattr(ino, "user.b"), "");
    ck_assert_int_eq(remove_xattr(ino, "user.a"), 0);
    ck_assert(last()->attr[0]->has_xattrs);
    ck_assert_int_eq(remove_xattr(ino, "user.a"), ENODATA);
    ck_assert_int_eq(remove_xattr(ino, "user.b"), 0);
    ck_assert(!last()->attr[0]->has_xattrs);
}
END_TEST

START_TEST(xattr_refuses)
{
    ck_assert_int_eq(meta_fixture_set_xattr(&f, 999, "user.a", "1", 1, 0),
                     ENOENT);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ROOT, "user.a", "1", 1, 3),
                     EINVAL);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ROOT, "system.x", "1", 1, 0),
                     EOPNOTSUPP);
    ck_assert_int_eq(remove_xattr(999, "user.a"), ENOENT);
}
END_TEST

START_TEST(an_inode_has_no_more_xattrs_than_can_be_listed)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");
    char name[16];

    for (unsigned i = 0; i < 256; i++) {
        (void)snprintf(name, sizeof name, "user.%u", i);
        ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, name, "1", 1, 0), 0);
    }
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, "user.x", "1", 1, 0),
                     EDQUOT);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, "user.0", "2", 1, 0), 0);
}
END_TEST

static const struct {
    uint32_t level;
    int n_digits; /* of the names */
    size_t size;  /* of the values */
    unsigned n_max;
} limits[] = {
    { FEATURE_LEVEL_COHERENCE - 1, 4, 1, 256 },
    { FEATURE_LEVEL_COHERENCE, 4, 0, 1024 },
    { FEATURE_LEVEL_COHERENCE, 122, 512, 512 },
    { FEATURE_LEVEL_COHERENCE, 4, 513, 256 },
};

static int set_numbered(int n_digits, unsigned number, size_t size)
{
    static const char value[513];
    char name[256];

    (void)snprintf(name, sizeof name, "user.%0*u", n_digits, number);
    return meta_fixture_set_xattr(&f, ROOT, name, value, size, 0);
}

START_TEST(the_limit_depends_on_the_level_and_on_the_sizes)
{
    int n_digits = limits[_i].n_digits;
    size_t size = limits[_i].size;

    meta_fixture_migrate(&f, limits[_i].level);
    for (unsigned i = 0; i < limits[_i].n_max; i++) {
        ck_assert_int_eq(set_numbered(n_digits, i, size), 0);
    }
    ck_assert_int_eq(set_numbered(n_digits, 9999, size), EDQUOT);
    ck_assert_int_eq(set_numbered(n_digits, 0, size), 0);
    if (size > 512) {
        ck_assert_int_eq(set_numbered(n_digits, 9999, 512), 0);
        ck_assert_int_eq(set_numbered(n_digits, 9999, size), EDQUOT);
    }
}
END_TEST

START_TEST(xattrs_are_listed)
{
    Gabion__GetXattrRequest request = GABION__GET_XATTR_REQUEST__INIT;
    Gabion__GetXattrReply *reply;

    request.ino = meta_fixture_file(&f, ROOT, "a");
    ck_assert_int_eq(meta_read_xattr(f.reader, &request, &reply), 0);
    ck_assert_int_eq(reply->error, 0);
    ck_assert_uint_eq(reply->n_name, 0);
    gabion__get_xattr_reply__free_unpacked(reply, NULL);
    ck_assert_int_eq(
        meta_fixture_set_xattr(&f, request.ino, "user.b", "1", 1, 0), 0);
    ck_assert_int_eq(
        meta_fixture_set_xattr(&f, request.ino, "user.a", "1", 1, 0), 0);
    ck_assert_int_eq(meta_read_xattr(f.reader, &request, &reply), 0);
    ck_assert_uint_eq(reply->n_name, 2);
    ck_assert_mem_eq(reply->name[0].data, "user.a", 6);
    ck_assert_mem_eq(reply->name[1].data, "user.b", 6);
    gabion__get_xattr_reply__free_unpacked(reply, NULL);
}
END_TEST

/* ---------------------------------------------------------------- ACLs */

/* u::rwx,u:1:rwx,g::r-x,m::PERM,o::--- */
static const uint8_t *extended_acl(uint8_t mask)
{
    static uint8_t acl[4 + 5 * 8] = "\2\0\0\0"
                                    "\1\0\7\0\377\377\377\377"
                                    "\2\0\7\0\1\0\0\0"
                                    "\4\0\5\0\377\377\377\377"
                                    "\20\0\0\0\377\377\377\377"
                                    "\40\0\0\0\377\377\377";

    acl[sizeof acl - 1] = 0xff;
    acl[4 + 3 * 8 + 2] = mask;
    return acl;
}
#define EXTENDED_SIZE (4 + 5 * 8)

/* u::rw-,g::r--,o::r-- */
static const uint8_t minimal_acl[4 + 3 * 8] = {
    2,  0, 0, 0,                         /* version */
    1,  0, 6, 0, 0xff, 0xff, 0xff, 0xff, /* owner */
    4,  0, 4, 0, 0xff, 0xff, 0xff, 0xff, /* group */
    32, 0, 4, 0, 0xff, 0xff, 0xff, 0xff, /* others */
};

static int64_t n_xattrs(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM xattr");
}

START_TEST(access_acl_sets_the_mode)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");

    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, ACL_XATTR_ACCESS,
                                            extended_acl(6), EXTENDED_SIZE, 0),
                     0);
    ck_assert_uint_eq(last()->attr[0]->mode, S_IFREG | 0760);
    ck_assert(last()->attr[0]->has_xattrs);
    ck_assert_int_eq(n_xattrs(), 1);
    /* A minimal one is a chmod, and takes the other away. */
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, ACL_XATTR_ACCESS,
                                            minimal_acl, sizeof minimal_acl, 0),
                     0);
    ck_assert_uint_eq(last()->attr[0]->mode, S_IFREG | 0644);
    ck_assert(!last()->attr[0]->has_xattrs);
    ck_assert_int_eq(n_xattrs(), 0);
    ck_assert_str_eq(get_xattr(ino, ACL_XATTR_ACCESS), "-");
}
END_TEST

START_TEST(chmod_moves_the_mask)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");

    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, ACL_XATTR_ACCESS,
                                            extended_acl(6), EXTENDED_SIZE, 0),
                     0);
    ck_assert_int_eq(set_attr(ino, 1, 0710, 0), 0);
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT hex(substr(value, 31, 1)) FROM xattr"),
        1);
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT hex(substr(value, 23, 1)) FROM xattr"),
        5);
}
END_TEST

START_TEST(attributes_may_come_with_a_commit)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    const Gabion__Attr *attr;
    struct meta_commit c;

    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, ACL_XATTR_ACCESS,
                                            extended_acl(6), EXTENDED_SIZE, 0),
                     0);
    set.ino = ino;
    set.valid = 1 | 2 | 4 | 16;
    set.mode = 0710;
    set.uid = 5;
    set.gid = 6;
    set.atime_ns = 7;
    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, ino, NULL, 0, 0);
    c.files[0].set = &set;
    c.files[0].mtime_ns = 8;
    ck_assert_int_eq(meta_commit_run(&c), 0);
    attr = last()->attr[0];
    ck_assert_uint_eq(attr->mode, S_IFREG | 0710);
    ck_assert_uint_eq(attr->uid, 5);
    ck_assert_uint_eq(attr->gid, 6);
    ck_assert_int_eq(attr->atime_ns, 7);
    ck_assert_int_eq(attr->mtime_ns, 8);
    ck_assert_msg(attr->data_version == 1, "no byte has changed");
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT hex(substr(value, 23, 1)) FROM xattr"),
        5);
}
END_TEST

START_TEST(empty_acl_takes_the_acl_away)
{
    uint64_t ino = meta_fixture_directory(&f, ROOT, "a");

    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, ACL_XATTR_DEFAULT,
                                            minimal_acl, sizeof minimal_acl, 0),
                     0);
    ck_assert_int_eq(n_xattrs(), 1);
    ck_assert_uint_eq(last()->attr[0]->mode, S_IFDIR | 0755);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, ACL_XATTR_DEFAULT,
                                            minimal_acl, _i == 0 ? 0 : 4, 0),
                     0);
    ck_assert_int_eq(n_xattrs(), 0);
    ck_assert_int_eq(remove_xattr(ino, ACL_XATTR_DEFAULT), ENODATA);
}
END_TEST

START_TEST(acl_refuses)
{
    uint64_t file = meta_fixture_file(&f, ROOT, "a");
    uint64_t link;

    ck_assert_int_eq(meta_fixture_create(&f, ROOT, "l", S_IFLNK | 0777, &link),
                     0);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, file, ACL_XATTR_DEFAULT,
                                            minimal_acl, sizeof minimal_acl, 0),
                     EACCES);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, file, ACL_XATTR_ACCESS,
                                            minimal_acl, sizeof minimal_acl - 1,
                                            0),
                     EINVAL);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, link, ACL_XATTR_ACCESS,
                                            minimal_acl, sizeof minimal_acl, 0),
                     EOPNOTSUPP);
    ck_assert_int_eq(n_xattrs(), 0);
}
END_TEST

START_TEST(default_acl_is_inherited_instead_of_the_umask)
{
    uint64_t d = meta_fixture_directory(&f, ROOT, "d");
    Gabion__Create create = GABION__CREATE__INIT;

    ck_assert_int_eq(meta_fixture_set_xattr(&f, d, ACL_XATTR_DEFAULT,
                                            extended_acl(7), EXTENDED_SIZE, 0),
                     0);
    create.parent = d;
    create.umask = 077;
    create.mode = S_IFREG | 0664;
    create.name = meta_fixture_bytes("file");
    create.ino = f.next_ino++;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create)->error, 0);
    ck_assert_uint_eq(last()->attr[0]->mode, S_IFREG | 0660);
    ck_assert(last()->attr[0]->has_xattrs);
    ck_assert_int_eq(n_xattrs(), 2);

    create.mode = S_IFDIR | 0777;
    create.name = meta_fixture_bytes("directory");
    create.ino = f.next_ino++;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create)->error, 0);
    ck_assert_uint_eq(last()->attr[0]->mode, S_IFDIR | 0770);
    ck_assert_int_eq(n_xattrs(), 4); /* access and default */

    create.mode = S_IFLNK | 0777;
    create.target = meta_fixture_bytes("x");
    create.name = meta_fixture_bytes("link");
    create.ino = f.next_ino++;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create)->error, 0);
    ck_assert_uint_eq(last()->attr[0]->mode, S_IFLNK | 0777);
    ck_assert_int_eq(n_xattrs(), 4);
}
END_TEST

START_TEST(minimal_default_acl_gives_modes_and_no_access_acl)
{
    uint64_t d = meta_fixture_directory(&f, ROOT, "d");
    Gabion__Create create = GABION__CREATE__INIT;

    ck_assert_int_eq(meta_fixture_set_xattr(&f, d, ACL_XATTR_DEFAULT,
                                            minimal_acl, sizeof minimal_acl, 0),
                     0);
    create.parent = d;
    create.umask = 077;
    create.mode = S_IFREG | 0666;
    create.name = meta_fixture_bytes("file");
    create.ino = f.next_ino++;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create)->error, 0);
    ck_assert_uint_eq(last()->attr[0]->mode, S_IFREG | 0644);
    ck_assert(!last()->attr[0]->has_xattrs);
    ck_assert_int_eq(n_xattrs(), 1);
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_test(tcase, xattrs_are_set_replaced_and_removed);
    tcase_add_test(tcase, xattr_refuses);
    tcase_add_test(tcase, an_inode_has_no_more_xattrs_than_can_be_listed);
    tcase_add_loop_test(tcase, the_limit_depends_on_the_level_and_on_the_sizes,
                        0, (int)(sizeof limits / sizeof *limits));
    tcase_add_test(tcase, xattrs_are_listed);
    tcase_add_test(tcase, access_acl_sets_the_mode);
    tcase_add_test(tcase, chmod_moves_the_mask);
    tcase_add_test(tcase, attributes_may_come_with_a_commit);
    tcase_add_loop_test(tcase, empty_acl_takes_the_acl_away, 0, 2);
    tcase_add_test(tcase, acl_refuses);
    tcase_add_test(tcase, default_acl_is_inherited_instead_of_the_umask);
    tcase_add_test(tcase, minimal_default_acl_gives_modes_and_no_access_acl);
}

int main(void)
{
    return run_apply_suite("apply_xattr", add_tests);
}
