/* The whole-file ops within one shard, and the content version. */
#include <errno.h>
#include <sys/stat.h>

#include <check.h>
#include <sqlite3.h>

#include "common/feature.h"
#include "common/object/policy.h"
#include "storaged/meta/check/meta_check.h"
#include "tests/lib/whole_fixture.h"
#include "tests/run_suite.h"

constexpr int DRAFT = GABION__PUBLISH_SOURCE__PUBLISH_DRAFT;
constexpr int LINKED = GABION__PUBLISH_SOURCE__PUBLISH_LINKED;

static int64_t count_extras(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM inode_extra");
}

/* ----------------------------------------------------------------- Publish */

START_TEST(a_new_file_appears_complete)
{
    uint64_t ino;
    Gabion__Attr attr;

    ino = whole_file("a");
    ck_assert_uint_eq(f.results.results[0]->n_attr, 2);
    attr = meta_fixture_attr(&f, ino);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "a"), ino);
    ck_assert_uint_eq(attr.mode, S_IFREG | 0640);
    ck_assert_uint_eq(attr.uid, 7);
    ck_assert_uint_eq(attr.gid, 8);
    ck_assert_uint_eq(attr.size, 103);
    ck_assert_int_eq(attr.mtime_ns, f.now_ns);
    ck_assert(!attr.has_xattrs);
    ck_assert_str_eq(meta_commit_layout(&f, ino), "0+100@1:0 100+3=abc");
    ck_assert_str_eq(whole_annotation(ino), "new");
    ck_assert_uint_eq(whole_version(ino), 1);
}
END_TEST

static void migrate_to_shared_objects(void)
{
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;

    migrate.feature_level = FEATURE_LEVEL_SHARED_OBJECTS;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_MIGRATE, &migrate);
}

static bool chmod_reports_annotation(uint64_t ino)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;

    body.ino = ino;
    body.valid = 1;
    return meta_fixture_run(&f, GABION__OP__BODY_SET_ATTR, &body)
        ->attr[0]
        ->has_annotation;
}

START_TEST(attributes_indicate_annotations_after_the_migration)
{
    uint64_t old = whole_file("a");

    ck_assert(!chmod_reports_annotation(old));
    migrate_to_shared_objects();
    ck_assert(!meta_fixture_attr(&f, ROOT).has_annotation);
    ck_assert(meta_fixture_attr(&f, old).has_annotation);
    ck_assert(chmod_reports_annotation(old));
    ck_assert(chmod_reports_annotation(whole_file("b")));
    ck_assert_int_eq(whole_annotate(old, "new", ""), 0);
    ck_assert(!meta_fixture_attr(&f, old).has_annotation);
    ck_assert(!chmod_reports_annotation(old));
}
END_TEST

START_TEST(a_condition_notices_changed_attributes)
{
    Gabion__Condition condition = whole_condition(whole_file("a"), 0);

    migrate_to_shared_objects();
    (void)chmod_reports_annotation(condition.ino);
    condition.attr_version_below = 1;
    ck_assert_int_eq(whole_remove("a", false, &condition), EUCLEAN);
    condition.attr_version_below = 2;
    ck_assert_int_eq(whole_remove("a", false, &condition), 0);
}
END_TEST

START_TEST(the_replaced_file_is_freed_with_its_annotation)
{
    uint64_t old = whole_file("a");
    uint64_t ino = whole_file("a");

    ck_assert_uint_eq(f.results.results[0]->attr[2]->ino, old);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "a"), ino);
    ck_assert_uint_eq(meta_fixture_attr(&f, old).ino, 0);
    ck_assert_int_eq(meta_commit_live(&f, 1), 0);
    ck_assert_int_eq(count_extras(), 1);
}
END_TEST

START_TEST(a_replaced_file_that_is_open_stays_readable)
{
    uint64_t old = whole_file("a");

    f.held_open = true;
    (void)whole_file("a");
    ck_assert_str_eq(whole_annotation(old), "new");
    ck_assert_int_eq(meta_commit_live(&f, 1), 100);
    ck_assert_int_eq(whole_annotate(old, "new", "x"), ENOENT);
    whole_reap(old);
    ck_assert_int_eq(count_extras(), 1);
}
END_TEST

/* Conditions on "a", which is inode 2 at content version 1, and on "none". */
static const struct {
    const char *name;
    uint64_t ino;
    uint64_t content_version;
    const char *annotation;
    unsigned kind;
    bool holds;
} conditions[] = {
    { "a", 0, 0, nullptr, 0, true },     { "none", 0, 0, nullptr, 0, true },
    { "a", 0, 0, nullptr, 1, false },    { "none", 0, 0, nullptr, 1, true },
    { "a", 2, 0, nullptr, 2, true },     { "a", 2, 1, "new", 2, true },
    { "a", 3, 1, nullptr, 2, false },    { "a", 2, 2, nullptr, 2, false },
    { "a", 2, 1, "", 2, false },         { "a", 2, 1, "newer", 2, false },
    { "none", 2, 0, nullptr, 2, false },
};

static Gabion__Condition condition_at(int i)
{
    Gabion__Condition condition =
        whole_condition(conditions[i].ino, conditions[i].content_version);

    condition.kind = (Gabion__ConditionKind)conditions[i].kind;
    if (conditions[i].annotation != nullptr) {
        condition.checks_annotation = true;
        condition.annotation = meta_fixture_bytes(conditions[i].annotation);
    }
    return condition;
}

START_TEST(publish_obeys_its_condition)
{
    struct publish publish;

    ck_assert_uint_eq(whole_file("a"), 2);
    publish_init(&publish, conditions[_i].name);
    publish.condition = condition_at(_i);
    ck_assert_int_eq(publish_run(&publish), conditions[_i].holds ? 0 : EUCLEAN);
    if (!conditions[_i].holds) {
        ck_assert_uint_eq(meta_fixture_resolve(&f, "a"), 2);
        ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM object"),
                         1);
        publish.body.condition = nullptr; /* the objects can still be used */
        ck_assert_int_eq(publish_run(&publish), 0);
    }
    ck_assert_uint_eq(meta_fixture_resolve(&f, conditions[_i].name),
                      publish.body.ino);
}
END_TEST

START_TEST(remove_obeys_its_condition)
{
    Gabion__Condition condition = condition_at(_i);
    bool is_present = conditions[_i].name[0] == 'a';
    int error = is_present ? 0 : ENOENT;

    ck_assert_uint_eq(whole_file("a"), 2);
    ck_assert_int_eq(whole_remove(conditions[_i].name, false, &condition),
                     conditions[_i].holds ? error : EUCLEAN);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "a"),
                      is_present && conditions[_i].holds ? 0 : 2);
}
END_TEST

START_TEST(a_directory_is_not_replaced)
{
    uint64_t directory = meta_fixture_directory(&f, ROOT, "d");
    struct publish publish;

    publish_init(&publish, "d");
    ck_assert_int_eq(publish_run(&publish), EISDIR);
    ck_assert_int_eq(whole_remove("d", false, nullptr), EISDIR);
    publish.body.parent = directory;
    f.held_open = true;
    ck_assert_int_eq(whole_remove("d", true, nullptr), 0);
    ck_assert_int_eq(publish_run(&publish), ENOENT);
}
END_TEST

START_TEST(a_repeated_publish_is_recognized)
{
    struct publish publish;

    publish_init(&publish, "a");
    publish.condition.kind = GABION__CONDITION_KIND__CONDITION_ABSENT;
    ck_assert_int_eq(publish_run(&publish), 0);
    f.sequence--; /* the reply was lost */
    ck_assert_int_eq(publish_run(&publish), 0);
    ck_assert_int_eq(publish_run(&publish), EEXIST);
    f.held_open = true;
    (void)whole_file("a");
    ck_assert_int_eq(publish_run(&publish), EEXIST);
    whole_reap(publish.body.ino);
    ck_assert_int_eq(publish_run(&publish), ESTALE); /* its object is garbage */
}
END_TEST

START_TEST(a_new_file_has_the_policy_of_its_directory)
{
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    uint64_t ino;

    set.ino = ROOT;
    set.valid = 64;
    set.policy = policy_pack(9, 3);
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_SET_ATTR, &set)->error, 0);
    ino = whole_file("a");
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).policy, set.policy);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT ino FROM rewrite"), ino);
}
END_TEST

START_TEST(a_link_keeps_the_file_as_it_is)
{
    uint64_t ino = whole_file("a");
    int64_t mtime_ns = f.now_ns;
    struct publish link;

    (void)whole_file("b");
    publish_init_existing(&link, "b", LINKED, ino);
    link.body.content_version = 2;
    ck_assert_int_eq(publish_run(&link), EIDRM);
    link.body.content_version = 1;
    ck_assert_int_eq(publish_run(&link), 0);
    ck_assert_int_eq(publish_run(&link), EEXIST);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "b"), ino);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).nlink, 2);
    ck_assert_int_eq(meta_fixture_attr(&f, ino).mtime_ns, mtime_ns);
    ck_assert_str_eq(whole_annotation(ino), "new");
}
END_TEST

START_TEST(a_move_needs_the_old_name)
{
    uint64_t ino = whole_file("a");
    struct publish move;

    (void)whole_file("other");
    publish_init_existing(&move, "b", LINKED, ino);
    move.body.from_parent = ROOT;
    move.body.from_name = meta_fixture_bytes("other");
    ck_assert_int_eq(publish_run(&move), EIDRM);
    move.body.from_name = meta_fixture_bytes("a");
    ck_assert_int_eq(publish_run(&move), 0);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "a"), 0);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "b"), ino);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).nlink, 1);
}
END_TEST

/* ------------------------------------------------------------------ drafts */

START_TEST(a_draft_is_published_at_version_one)
{
    uint64_t source = whole_file("source");
    uint64_t ino = whole_draft();
    struct publish publish;

    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 50), 0);
    ck_assert_int_eq(meta_fixture_clone(&f, source, 0, ino, 50, 103), 0);
    ck_assert_str_eq(whole_annotation(ino), "");
    publish_init_existing(&publish, "a", DRAFT, ino);
    ck_assert_int_eq(publish_run(&publish), 0);
    whole_reap(ino);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).size, 153);
    ck_assert_uint_eq(whole_version(ino), 1);
    ck_assert_str_eq(whole_annotation(ino), "new");
}
END_TEST

START_TEST(a_removed_file_is_not_revived)
{
    uint64_t ino = whole_draft();
    struct publish publish;

    publish_init_existing(&publish, "a", DRAFT, ino);
    ck_assert_int_eq(publish_run(&publish), 0);
    f.held_open = true;
    ck_assert_int_eq(whole_remove("a", false, nullptr), 0);
    ck_assert_int_eq(publish_run(&publish), EEXIST);
    publish_init_existing(&publish, "a", LINKED, ino);
    ck_assert_int_eq(publish_run(&publish), EIDRM);
}
END_TEST

/* One op frees at most 8192 extents. */
START_TEST(a_partly_freed_draft_is_not_published)
{
    uint64_t ino = whole_draft();
    struct publish publish;

    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 1), 0);
    for (uint64_t n = 1; n < 16384; n *= 2) {
        ck_assert_int_eq(meta_fixture_clone(&f, ino, 0, ino, n, n), 0);
    }
    publish_init_existing(&publish, "a", DRAFT, ino);
    whole_reap(ino);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).allocated, 8192);
    ck_assert_int_eq(publish_run(&publish), EIDRM);
    whole_reap(ino);
    ck_assert_int_eq(publish_run(&publish), EIDRM);
    ck_assert_int_eq(count_extras(), 0);
}
END_TEST

/* ------------------------------------------------ versions and annotations */

START_TEST(writes_raise_the_content_version)
{
    uint64_t ino = whole_file("a");

    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 10), 0);
    ck_assert_uint_eq(whole_version(ino), 2);
    ck_assert_int_eq(meta_fixture_set_size(&f, ino, 50), 0);
    ck_assert_int_eq(meta_fixture_allocate(&f, ino, 0, 5, 2), 0);
    ck_assert_int_eq(meta_fixture_allocate(&f, ino, 0, 60, 1), 0);
    ck_assert_int_eq(meta_fixture_clone(&f, ino, 10, ino, 30, 5), 0);
    ck_assert_uint_eq(whole_version(ino), 6);
}
END_TEST

START_TEST(other_changes_keep_the_content_version)
{
    uint64_t ino = whole_file("a");

    ck_assert_int_eq(meta_fixture_set_size(&f, ino, 103), 0);
    ck_assert_int_eq(meta_fixture_allocate(&f, ino, 0, 103, 1), 0);
    ck_assert_int_eq(meta_fixture_link(&f, ino, ROOT, "b"), 0);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "a", ROOT, "c", 0), 0);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, ino, "user.a", "", 0, 0), 0);
    ck_assert_int_eq(whole_annotate(ino, "new", "x"), 0);
    ck_assert_uint_eq(whole_version(ino), 1);
}
END_TEST

/* Mounts also set is_copy on conditional writes, which have an end. */
START_TEST(only_a_pure_copy_keeps_the_content_version)
{
    static const struct commit_piece piece = { 100, 3, 1, 0 };
    uint64_t ino = whole_file("a");
    struct meta_commit commit;

    meta_commit_init(&commit, &f, 1);
    meta_commit_add(&commit, ino, &piece, 1, _i == 0 ? 0 : 103);
    commit.files[0].is_copy = true;
    commit.files[0].known_version = 1;
    ck_assert_int_eq(meta_commit_run(&commit), 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).data_version, 2);
    ck_assert_uint_eq(whole_version(ino), _i == 0 ? 1 : 2);
}
END_TEST

/* The second run is that of the shard, which encrypts inline data this way. */
START_TEST(only_the_shard_is_trusted_to_copy_from_level_3)
{
    static const struct commit_piece piece = { 0, 3, 0, 0 };
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;
    uint64_t ino = whole_file("a");
    struct meta_commit commit;

    migrate.feature_level = FEATURE_LEVEL_GRANTS;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_MIGRATE, &migrate);
    meta_commit_init(&commit, &f, 0);
    meta_commit_add(&commit, ino, &piece, 1, 0);
    commit.files[0].is_copy = true;
    commit.files[0].known_version = 1;
    (void)(_i == 0 ? meta_fixture_run : meta_fixture_apply_own)(
        &f, GABION__OP__BODY_COMMIT_WRITES, &commit.body);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).data_version, 2);
    ck_assert_uint_eq(whole_version(ino), _i == 0 ? 2 : 1);
}
END_TEST

START_TEST(the_rewriter_keeps_the_content_version)
{
    Gabion__ClaimObject claim = GABION__CLAIM_OBJECT__INIT;
    Gabion__MoveExtents move = GABION__MOVE_EXTENTS__INIT;
    Gabion__MovedPiece piece = GABION__MOVED_PIECE__INIT;
    Gabion__MovedPiece *pieces = &piece;
    const struct object_id id = { OBJECT_SESSION_SHARD, object_serial(0, 1) };
    uint8_t bytes[OBJECT_ID_SIZE];
    Gabion__ObjectInfo object = meta_fixture_object(&f, 100, bytes);
    struct publish publish;

    publish_init(&publish, "a");
    ck_assert_int_eq(publish_run(&publish), 0);
    claim.number = 1;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_CLAIM_OBJECT, &claim);
    object_id_encode(&id, bytes);
    piece.ino = publish.body.ino;
    piece.length = 100;
    move.object = &object;
    move.old = &publish.content.infos[0].id;
    move.piece = &pieces;
    move.n_old = move.n_piece = 1;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_MOVE_EXTENTS, &move);
    ck_assert_uint_eq(meta_fixture_attr(&f, piece.ino).data_version, 2);
    ck_assert_uint_eq(whole_version(piece.ino), 1);
    ck_assert_str_eq(whole_annotation(piece.ino), "new");
}
END_TEST

START_TEST(a_clone_checks_the_version_of_its_source)
{
    Gabion__Clone clone = GABION__CLONE__INIT;

    clone.source = whole_file("a");
    clone.ino = whole_draft();
    clone.length = 103;
    for (clone.source_version = 2; clone.source_version > 0;
         clone.source_version--) {
        ck_assert_int_eq(
            meta_fixture_run(&f, GABION__OP__BODY_CLONE, &clone)->error,
            clone.source_version == 1 ? 0 : EIDRM);
    }
}
END_TEST

START_TEST(an_annotation_changes_by_compare_and_swap)
{
    Gabion__Annotate body = GABION__ANNOTATE__INIT;
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");

    ck_assert_int_eq(whole_annotate(ino, "x", "one"), EUCLEAN);
    ck_assert_int_eq(whole_annotate(ino, "", "one"), 0);
    ck_assert_int_eq(whole_annotate(ino, "", "two"), EUCLEAN);
    ck_assert_str_eq(whole_annotation(ino), "one");
    body.ino = set.ino = ino;
    body.expected = meta_fixture_bytes("one");
    body.set = &set;
    set.valid = 1;
    set.mode = 0604;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_ANNOTATE, &body)->error, 0);
    ck_assert_str_eq(whole_annotation(ino), "");
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).mode, S_IFREG | 0604);
    ck_assert_int_eq(meta_fixture_attr(&f, ino).ctime_ns, f.now_ns);
}
END_TEST

START_TEST(a_directory_is_created_with_its_presets)
{
    Gabion__DirectoryPresets presets = GABION__DIRECTORY_PRESETS__INIT;
    Gabion__Create create = GABION__CREATE__INIT;
    Gabion__Condition condition;

    presets.annotation = meta_fixture_bytes("bucket");
    presets.sets_policy = true;
    presets.policy = policy_pack(2, 1);
    create.parent = ROOT;
    create.name = meta_fixture_bytes("d");
    create.ino = f.next_ino++;
    create.mode = S_IFDIR | 0755;
    create.presets = &presets;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create)->error, 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, create.ino).policy, presets.policy);
    condition = whole_condition(create.ino, 0);
    condition.checks_annotation = true;
    ck_assert_int_eq(whole_remove("d", true, &condition), EUCLEAN);
    condition.annotation = presets.annotation;
    (void)meta_fixture_file(&f, create.ino, "a");
    ck_assert_int_eq(whole_remove("d", true, &condition), ENOTEMPTY);
    ck_assert_int_eq(meta_fixture_unlink(&f, create.ino, "a", false), 0);
    ck_assert_int_eq(whole_remove("d", true, &condition), 0);
}
END_TEST

/* -------------------------------------------------- leases, levels, checks */

START_TEST(a_lease_of_another_session_blocks_the_ops)
{
    Gabion__TakeLease lease = GABION__TAKE_LEASE__INIT;
    struct publish publish;

    lease.ino = meta_fixture_directory(&f, ROOT, "d");
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &lease)->error, 0);
    meta_fixture_open_session(&f, 2);
    f.session = 2;
    publish_init(&publish, "a");
    publish.body.parent = lease.ino;
    ck_assert_int_eq(publish_run(&publish), EINPROGRESS);
    ck_assert_uint_eq(f.results.results[0]->leased, lease.ino);
    ck_assert_int_eq(whole_annotate(lease.ino, "", "x"), EINPROGRESS);
    ck_assert_int_eq(whole_remove("d", true, nullptr), EINPROGRESS);
}
END_TEST

START_TEST(the_ops_need_the_migration)
{
    Gabion__Op op = GABION__OP__INIT;
    struct publish publish;

    meta_fixture_close(&f);
    meta_fixture_open(&f);
    publish_init(&publish, "a");
    op.body_case = GABION__OP__BODY_PUBLISH;
    op.publish = &publish.body;
    ck_assert_uint_eq(apply_version(&op), 4);
    ck_assert_int_eq(publish_run(&publish), EOPNOTSUPP);
    whole_migrate();
    ck_assert_int_eq(publish_run(&publish), 0);
    ck_assert_str_eq(whole_annotation(publish.body.ino), "new");
    meta_fixture_reopen(&f);
    ck_assert_int_eq(whole_annotate(publish.body.ino, "new", "x"), 0);
}
END_TEST

START_TEST(compression_needs_the_migration)
{
    Gabion__CommitWrites commit = GABION__COMMIT_WRITES__INIT;
    Gabion__ObjectInfo object = GABION__OBJECT_INFO__INIT;
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    Gabion__ObjectInfo *objects = &object;
    Gabion__Op op = GABION__OP__INIT;

    op.body_case = GABION__OP__BODY_SET_ATTR;
    op.set_attr = &set;
    set.valid = 64; /* the policy */
    set.policy = policy_pack(4, 2);
    ck_assert_uint_eq(apply_feature_level(&op), FEATURE_LEVEL_BASE);
    set.policy |= POLICY_COMPRESSED;
    ck_assert_uint_eq(apply_feature_level(&op), FEATURE_LEVEL_WHOLE_FILES);

    op.body_case = GABION__OP__BODY_COMMIT_WRITES;
    op.commit_writes = &commit;
    commit.n_object = 1;
    commit.object = &objects;
    object.unit = 4096;
    ck_assert_uint_eq(apply_feature_level(&op), FEATURE_LEVEL_BASE);
    object.unit |= OBJECT_COMPRESSED;
    ck_assert_uint_eq(apply_feature_level(&op), FEATURE_LEVEL_WHOLE_FILES);
}
END_TEST

static const char *const damage[] = {
    "UPDATE inode_extra SET ino = 99",
    "UPDATE inode_extra SET version_offset = 1",
    "UPDATE inode_extra SET draft = 1",
};

START_TEST(the_consistency_check_covers_the_new_table)
{
    struct meta_findings findings;

    meta_fixture_reach_floor(&f);
    (void)whole_file("a");
    ck_assert_int_eq(
        sqlite3_exec(f.sqlite, damage[_i], nullptr, nullptr, nullptr),
        SQLITE_OK);
    ck_assert_int_eq(meta_check(f.db, nullptr, nullptr, &findings), 0);
    ck_assert_uint_eq(findings.n, 1);
    meta_findings_clear(&findings);
    ck_assert_int_eq(sqlite3_exec(f.sqlite, "DELETE FROM inode_extra", nullptr,
                                  nullptr, nullptr),
                     SQLITE_OK);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_whole");
    TCase *tcase = tcase_create("apply_whole");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, whole_setup, whole_teardown);
    tcase_add_test(tcase, a_new_file_appears_complete);
    tcase_add_test(tcase, attributes_indicate_annotations_after_the_migration);
    tcase_add_test(tcase, a_condition_notices_changed_attributes);
    tcase_add_test(tcase, the_replaced_file_is_freed_with_its_annotation);
    tcase_add_test(tcase, a_replaced_file_that_is_open_stays_readable);
    tcase_add_loop_test(tcase, publish_obeys_its_condition, 0,
                        sizeof conditions / sizeof *conditions);
    tcase_add_loop_test(tcase, remove_obeys_its_condition, 0,
                        sizeof conditions / sizeof *conditions);
    tcase_add_test(tcase, a_directory_is_not_replaced);
    tcase_add_test(tcase, a_repeated_publish_is_recognized);
    tcase_add_test(tcase, a_new_file_has_the_policy_of_its_directory);
    tcase_add_test(tcase, a_link_keeps_the_file_as_it_is);
    tcase_add_test(tcase, a_move_needs_the_old_name);
    tcase_add_test(tcase, a_draft_is_published_at_version_one);
    tcase_add_test(tcase, a_removed_file_is_not_revived);
    tcase_add_test(tcase, a_partly_freed_draft_is_not_published);
    tcase_add_test(tcase, writes_raise_the_content_version);
    tcase_add_test(tcase, other_changes_keep_the_content_version);
    tcase_add_loop_test(tcase, only_a_pure_copy_keeps_the_content_version, 0,
                        2);
    tcase_add_loop_test(tcase, only_the_shard_is_trusted_to_copy_from_level_3,
                        0, 2);
    tcase_add_test(tcase, the_rewriter_keeps_the_content_version);
    tcase_add_test(tcase, a_clone_checks_the_version_of_its_source);
    tcase_add_test(tcase, an_annotation_changes_by_compare_and_swap);
    tcase_add_test(tcase, a_directory_is_created_with_its_presets);
    tcase_add_test(tcase, a_lease_of_another_session_blocks_the_ops);
    tcase_add_test(tcase, the_ops_need_the_migration);
    tcase_add_test(tcase, compression_needs_the_migration);
    tcase_add_loop_test(tcase, the_consistency_check_covers_the_new_table, 0,
                        sizeof damage / sizeof *damage);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
