/* The CPU time that the state machine takes to rename and to remove a file,
 * without and with a snapshot that sees it. Not a test: figures to tune by. */
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

#include "common/feature.h"
#include "storaged/sql/page_cache.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned N_FILES = 4000;
constexpr unsigned BATCH = 100;
constexpr unsigned INLINE_SIZE = 5000;

/* An op with its parts. */
struct change {
    Gabion__Op op;
    char names[2][16];
    Gabion__Create create;
    Gabion__Rename rename;
    Gabion__Unlink unlink;
    Gabion__CommitWrites commit;
    Gabion__FileWrite file, *files;
    Gabion__Extent extent, *extents;
};

static struct meta_fixture f;

static void make_create(struct change *c, uint64_t ino)
{
    gabion__create__init(c->op.create = &c->create);
    c->op.body_case = GABION__OP__BODY_CREATE;
    c->create.parent = META_ROOT_INO;
    c->create.name = meta_fixture_bytes(c->names[0]);
    c->create.ino = ino;
    c->create.mode = S_IFREG | 0644;
}

static void make_write(struct change *c, uint64_t ino)
{
    static uint8_t bytes[INLINE_SIZE];

    gabion__commit_writes__init(c->op.commit_writes = &c->commit);
    gabion__file_write__init(c->files = &c->file);
    gabion__extent__init(c->extents = &c->extent);
    c->op.body_case = GABION__OP__BODY_COMMIT_WRITES;
    c->extent.length = c->file.end = sizeof bytes;
    c->extent.data = (ProtobufCBinaryData){ sizeof bytes, bytes };
    c->file.ino = ino;
    c->file.extent = &c->extents;
    c->commit.file = &c->files;
    c->commit.n_file = c->file.n_extent = 1;
}

static void make_rename(struct change *c, uint64_t)
{
    gabion__rename__init(c->op.rename = &c->rename);
    c->op.body_case = GABION__OP__BODY_RENAME;
    c->rename.parent = c->rename.new_parent = META_ROOT_INO;
    c->rename.name = meta_fixture_bytes(c->names[0]);
    c->rename.new_name = meta_fixture_bytes(c->names[1]);
}

static void make_unlink(struct change *c, uint64_t)
{
    gabion__unlink__init(c->op.unlink = &c->unlink);
    c->op.body_case = GABION__OP__BODY_UNLINK;
    c->unlink.parent = META_ROOT_INO;
    c->unlink.name = meta_fixture_bytes(c->names[1]);
}

static void apply_batch_of(void (*make)(struct change *, uint64_t),
                           unsigned first)
{
    static struct change changes[BATCH];
    Gabion__Batch batch = GABION__BATCH__INIT;
    Gabion__Op *ops[BATCH];

    f.acked = f.sequence;
    for (unsigned i = 0; i < BATCH; i++) {
        struct change *c = &changes[i];

        (void)snprintf(c->names[0], sizeof c->names[0], "new-%u", first + i);
        (void)snprintf(c->names[1], sizeof c->names[1], "file-%u", first + i);
        gabion__op__init(ops[i] = &c->op);
        c->op.session = f.session;
        c->op.sequence = ++f.sequence;
        c->op.acked = f.acked;
        c->op.now_ns = ++f.now_ns;
        make(c, f.next_ino + first + i);
    }
    batch.op = ops;
    batch.n_op = BATCH;
    meta_fixture_apply_batch(&f, &batch);
    ck_assert_int_eq(f.results.results[BATCH - 1]->error, 0);
}

/* Take the snapshot unless it is 0, and change all files. Returns the
 * microseconds for each. */
static double measure(void (*make)(struct change *, uint64_t),
                      uint64_t snapshot)
{
    clock_t start;

    ck_assert(snapshot == 0 ||
              meta_fixture_history(&f, HISTORY_OP(BEGIN_EPOCH), snapshot) == 0);
    start = clock();
    for (unsigned first = 0; first < N_FILES; first += BATCH) {
        apply_batch_of(make, first);
    }
    return (double)(clock() - start) * 1e6 / CLOCKS_PER_SEC / N_FILES;
}

START_TEST(bench)
{
    bool has_snapshots = _i % 2 != 0;
    bool has_data = _i >= 2;

    meta_fixture_open(&f);
    meta_fixture_migrate(&f, FEATURE_LEVEL_MAX);
    printf("%-6s snapshots=%d", has_data ? "inline" : "empty", has_snapshots);
    printf(" create_us=%.1f", measure(make_create, has_snapshots ? 1 : 0));
    if (has_data) {
        printf(" write_us=%.1f", measure(make_write, 0));
    }
    printf(" rename_us=%.1f", measure(make_rename, has_snapshots ? 2 : 0));
    printf(" unlink_us=%.1f\n", measure(make_unlink, has_snapshots ? 3 : 0));
    meta_fixture_close(&f);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("bench_history");
    TCase *tcase = tcase_create("bench_history");

    tcase_set_timeout(tcase, 0);
    tcase_add_loop_test(tcase, bench, 0, 4);
    suite_add_tcase(suite, tcase);
    return page_cache_install(256u << 20) != 0 ? 1 : run_suite(suite);
}
