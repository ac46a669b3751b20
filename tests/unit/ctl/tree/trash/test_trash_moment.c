/* Which entries of /t return from the trash. */
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/trash_key.h"
#include "cluster/meta/trash_series.h"
#include "ctl/tree/trash/trash_moment.h"
#include "proto/wire.h"
#include "tests/run_suite.h"

constexpr int64_t MS_NS = 1000000;
constexpr unsigned ENTRIES_MAX = 6;
#define HISTORY "/t/.gabion-s3/versions/"

struct row {
    /* + returns, d directory, o S3 object, t taken, l its database is live; a
     * leading digit is the number of an inode with several entries; A and B are
     * programs */
    const char *flags;
    const char *path;
    int written_ms, series_ms, removed_ms;
};

/* clang-format off */
static const struct {
    const char *claim;
    struct row rows[ENTRIES_MAX];
} cases[] = {
    { "rm -r is one removal, however slow, and also during writes",
      { { "", "/t/old", 1, 8, 8 }, { "+", "/t/a", 1, 9, 9 },
        { "+", "/t/log", 40000, 9, 50000 }, { "+d", "/t", 1, 9, 50001 } } },
    { "commands in a row are one removal, up to a pause",
      { { "", "/t/old", 1, 5, 5 }, { "+", "/t/a", 1, 4000, 4000 },
        { "+", "/t/b", 1, 5000, 5000 } } },
    { "another program's removals are another moment",
      { { "A", "/t/done", 1, 5, 5 }, { "+B", "/t/a", 1, 6, 6 },
        { "+B", "/t/b", 1, 7, 7 } } },
    { "also if that program is still at work",
      { { "A", "/t/done", 1, 5, 5 }, { "+B", "/t/a", 1, 6, 6 },
        { "+A", "/t/b", 1, 5, 7 }, { "+B", "/t/c", 1, 6, 8 } } },
    { "or is a gateway",
      { { "o", "/t/done", 1, 0, 5 }, { "+B", "/t/a", 1, 6, 6 } } },
    { "rmdir completes the removal before it",
      { { "B", "/t/done", 1, 4, 4 }, { "+A", "/t/a", 1, 5, 5 },
        { "+dB", "/t", 1, 6, 6 } } },
    { "but not one in another directory",
      { { "A", "/t/a", 1, 5, 5 }, { "+dB", "/t/d", 1, 6, 6 } } },
    { "a write separates removals",
      { { "", "/t/a", 1, 5, 5 }, { "+", "/t/b", 6, 7, 7 } } },
    { "so does a replacement",
      { { "", "/t/old", 1, 0, 4 }, { "", "/t/a", 1, 0, 5 },
        { "+", "/t/a", 2, 0, 7 } } },
    { "a later replacement hides no removal",
      { { "+", "/t/a", 1, 5, 5 }, { "t", "/t/b", 6, 0, 7 } } },
    { "a committed journal stays, also in the same series",
      { { "", "/t/db-journal", 2, 5, 5 }, { "+", "/t/db", 3, 5, 6 } } },
    { "journals and locks stay without series too",
      { { "", "/t/db-journal", 2, 0, 5 }, { "", "/t/index.lock", 2, 0, 5 },
        { "+", "/t/db", 3, 0, 6 } } },
    { "a hot journal returns",
      { { "+", "/t/db", 3, 5, 5 }, { "+", "/t/db-journal", 2, 6, 6 } } },
    { "so does one that a crash has left",
      { { "+", "/t/db-journal", 2, 90000, 90000 },
        { "+", "/t/db", 3, 90000, 90001 } } },
    { "a log and a lock return with their series",
      { { "+", "/t/Cargo.lock", 2, 5, 5 }, { "+", "/t/db-wal", 4, 5, 6 },
        { "+", "/t/db", 3, 5, 7 } } },
    { "the work of other programs hides no removal",
      { { "+", "/t/a", 1, 5, 5 }, { "l", "/t/db-journal", 6, 7, 7 },
        { "", "/t/index.lock", 8, 9, 9 } } },
    { "a purged key gets its latest version",
      { { "+o", "/t/k", 2, 0, 5 }, { "1+o", HISTORY "k e", 1, 0, 6 },
        { "1o", "/t/k", 1, 0, 7 } } },
    { "a purged key stays behind its delete marker",
      { { "+o", HISTORY "k d", 2, 0, 5 }, { "1+o", HISTORY "k e", 1, 0, 6 },
        { "1o", "/t/k", 1, 0, 7 } } },
};
/* clang-format on */

static bool has(const struct row *row, char flag)
{
    return strchr(row->flags, flag) != nullptr;
}

START_TEST(one_moment_returns)
{
    const struct row *rows = cases[_i].rows;
    const ProtobufCBinaryData name = wire_text("unused");
    struct trash_candidate candidates[ENTRIES_MAX];
    Gabion__TrashEntry entries[ENTRIES_MAX];
    Gabion__Attr attrs[ENTRIES_MAX];
    uint8_t key[TRASH_KEY_MAX];
    struct arena arena = { 0 };
    struct trash_tree tree = { &arena, "/t", candidates, 0 };
    struct trash_period period;

    for (size_t i = 0; rows[i].path != nullptr; i = ++tree.n) {
        const struct row *row = &rows[i];

        attrs[i] = (Gabion__Attr){ .mode = has(row, 'd') ? S_IFDIR : S_IFREG,
                                   .atime_ns = row->written_ms * MS_NS,
                                   .mtime_ns = row->written_ms * MS_NS,
                                   .ctime_ns = row->removed_ms * MS_NS,
                                   .has_annotation = has(row, 'o') };
        entries[i] =
            (Gabion__TrashEntry){ .ino = has(row, '1') ? 1 : 10 + i,
                                  .key = trash_key(2, &name, key),
                                  .removed_ns = row->removed_ms * MS_NS,
                                  .series_ns = row->series_ms * MS_NS,
                                  .attr = &attrs[i] };
        if (has(row, 'A') || has(row, 'B')) {
            entries[i].series_ns =
                trash_series_of(entries[i].series_ns, has(row, 'A'));
        }
        if (strcmp(row->path, tree.top) == 0) {
            entries[i].ino = trash_key_parent(&entries[i].key);
        }
        candidates[i] =
            (struct trash_candidate){ .entry = &entries[i],
                                      .path = row->path,
                                      .is_taken = has(row, 't'),
                                      .has_live_database = has(row, 'l') };
    }
    trash_moment_prepare(&tree);
    ck_assert(trash_moment_find(&tree, &period));
    trash_moment_choose(&tree, period);
    for (size_t i = 0; i < tree.n; i++) {
        ck_assert_msg((candidates[i].verdict == TRASH_RETURNS) ==
                          has(&rows[candidates[i].entry - entries], '+'),
                      "%s: %s", cases[_i].claim, candidates[i].path);
    }
    arena_close(&arena);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("trash_moment");
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, one_moment_returns, 0,
                        sizeof cases / sizeof cases[0]);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
