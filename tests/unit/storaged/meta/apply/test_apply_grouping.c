/* The writer saves work across the ops of an entry. The results and the tables
 * must be the same as with an entry and a commit for each op. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "common/mix64.h"
#include "storaged/meta/db/meta_cut.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "tests/lib/meta_commit.h"
#include "tests/run_suite.h"

constexpr unsigned N_OPS = 400;
constexpr unsigned N_EXTENTS = META_CUT_ROWS_MAX + 100;
constexpr unsigned SET_SIZE = 8;

struct step {
    Gabion__Op op;
    Gabion__Create create;
    Gabion__DirectoryPresets presets;
    Gabion__Link link;
    Gabion__Unlink unlink;
    Gabion__Rename rename;
    Gabion__SetAttr set_attr;
};

static struct meta_fixture single;
static struct meta_fixture grouped;
static struct step steps[N_OPS];
static uint64_t dice;

static uint64_t roll(uint64_t n)
{
    return mix64(++dice) % n;
}

static ProtobufCBinaryData any_name(void)
{
    static const char *const names[] = { "a", "b", "c", "d", "old" };

    return meta_fixture_bytes(names[roll(sizeof names / sizeof *names)]);
}

/* Returns a file that gets a cut when it is emptied. */
static uint64_t open_shard(struct meta_fixture *f, bool has_trash)
{
    static Gabion__Extent extents[N_EXTENTS];
    static Gabion__Extent *pointers[N_EXTENTS];
    Gabion__ChangeTrash trash = GABION__CHANGE_TRASH__INIT;
    struct meta_commit commit;
    uint64_t ino;

    meta_fixture_open(f);
    meta_fixture_migrate(f, FEATURE_LEVEL_TRASH);
    trash.turns_on = has_trash;
    ck_assert_int_eq(
        meta_fixture_apply_own(f, GABION__OP__BODY_CHANGE_TRASH, &trash)->error,
        0);
    (void)meta_fixture_file(f, META_ROOT_INO, "old");
    ino = meta_fixture_file(f, META_ROOT_INO, "fragmented");
    meta_commit_init(&commit, f, 1);
    commit.infos[0].size = (uint64_t)N_EXTENTS * 2;
    meta_commit_add(&commit, ino, nullptr, 0, commit.infos[0].size);
    for (uint64_t i = 0; i < N_EXTENTS; i++) {
        gabion__extent__init(&extents[i]);
        extents[i].offset = extents[i].object_offset = i * 2;
        extents[i].length = 1;
        extents[i].object = 1;
        pointers[i] = &extents[i];
    }
    commit.files[0].extent = pointers;
    commit.files[0].n_extent = N_EXTENTS;
    ck_assert_int_eq(meta_commit_run(&commit), 0);
    return ino;
}

/* A file, or a directory with an annotation. */
static void choose_create(struct step *step)
{
    bool is_directory = roll(4) == 0;

    gabion__directory_presets__init(&step->presets);
    step->presets.annotation = any_name();
    gabion__create__init(&step->create);
    step->create.parent = META_ROOT_INO;
    step->create.name = any_name();
    step->create.ino = single.next_ino++;
    step->create.mode = is_directory ? S_IFDIR : S_IFREG;
    step->create.presets = is_directory ? &step->presets : nullptr;
    step->op.create = &step->create;
}

static void choose_body(struct step *step, uint64_t fragmented)
{
    switch (step->op.body_case) {
    case GABION__OP__BODY_LINK:
        gabion__link__init(step->op.link = &step->link);
        step->link.ino = single.next_ino - 1 - roll(2);
        step->link.parent = META_ROOT_INO;
        step->link.name = any_name();
        break;
    case GABION__OP__BODY_UNLINK:
        gabion__unlink__init(step->op.unlink = &step->unlink);
        step->unlink.parent = META_ROOT_INO;
        step->unlink.name = any_name();
        step->unlink.directory = roll(3) == 0;
        break;
    case GABION__OP__BODY_RENAME:
        gabion__rename__init(step->op.rename = &step->rename);
        step->rename.parent = step->rename.new_parent = META_ROOT_INO;
        step->rename.name = any_name();
        step->rename.new_name = any_name();
        break;
    case GABION__OP__BODY_SET_ATTR:
        gabion__set_attr__init(step->op.set_attr = &step->set_attr);
        step->set_attr.ino = fragmented;
        step->set_attr.valid = SET_SIZE;
        step->set_attr.size = roll(2) * N_EXTENTS * 2;
        break;
    default:
        choose_create(step);
    }
}

static void choose_op(struct step *step, uint64_t fragmented)
{
    static const Gabion__Op__BodyCase kinds[] = {
        GABION__OP__BODY_CREATE,   GABION__OP__BODY_LINK,
        GABION__OP__BODY_UNLINK,   GABION__OP__BODY_RENAME,
        GABION__OP__BODY_SET_ATTR,
    };

    gabion__op__init(&step->op);
    step->op.session = single.session;
    step->op.sequence = ++single.sequence;
    step->op.acked = single.sequence > 100 ? single.sequence - 100 : 0;
    step->op.now_ns = ++single.now_ns;
    step->op.body_case = kinds[roll(sizeof kinds / sizeof *kinds)];
    choose_body(step, fragmented);
}

static void check_same_result(const Gabion__OpResult *a,
                              const Gabion__OpResult *b)
{
    uint8_t packed[2][1024];
    size_t size = gabion__op_result__pack(a, packed[0]);

    ck_assert_uint_eq(gabion__op_result__pack(b, packed[1]), size);
    ck_assert_mem_eq(packed[0], packed[1], size);
}

static void check_same_count(const char *query)
{
    ck_assert_msg(meta_fixture_query(&single, query) ==
                      meta_fixture_query(&grouped, query),
                  "%s", query);
}

static void check_same_tables(void)
{
    char *expected = meta_fixture_dump(&single);
    char *found = meta_fixture_dump(&grouped);

    ck_assert(strcmp(expected, found) == 0);
    free(expected);
    free(found);
    check_same_count("SELECT count(*) FROM cut");
    check_same_count("SELECT count(*) FROM inode_extra");
    check_same_count("SELECT count(*) FROM link");
    check_same_count("SELECT count(*) FROM trash");
}

/* One op in eight is a retry of an earlier one. */
START_TEST(one_entry_does_what_many_do)
{
    Gabion__Batch batch = GABION__BATCH__INIT;
    Gabion__Op *ops[N_OPS];
    uint64_t fragmented = open_shard(&single, _i % 4 == 3);

    ck_assert_uint_eq(open_shard(&grouped, _i % 4 == 3), fragmented);
    dice = (uint64_t)_i << 32;
    for (size_t i = 0; i < N_OPS; i++) {
        choose_op(&steps[i], fragmented);
        ops[i] = i > 0 && roll(8) == 0 ? ops[roll(i)] : &steps[i].op;
    }
    batch.version = APPLY_VERSION;
    batch.op = ops;
    batch.n_op = N_OPS;
    meta_fixture_apply_batch(&grouped, &batch);
    for (size_t i = 0; i < N_OPS; i++) {
        batch.op = &ops[i];
        batch.n_op = 1;
        meta_fixture_apply_batch(&single, &batch);
        check_same_result(single.results.results[0],
                          grouped.results.results[i]);
    }
    check_same_tables();
    meta_fixture_check_and_close(&single);
    meta_fixture_check_and_close(&grouped);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_grouping");
    TCase *tcase = tcase_create("apply_grouping");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, one_entry_does_what_many_do, 0, 8);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
