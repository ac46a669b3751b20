/* The block index moves to the metadata's disk, and is never used with segments
 * that it does not describe. */
#include <stdio.h>
#include <stdlib.h>

#include <check.h>

#include "storaged/block/index_place.h"
#include "storaged/convert/index_move.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned LENGTH = 1u << 20; /* one block fills a segment */

/* Run a shell command in the data directory. */
static void shell(const char *command)
{
    char line[256];

    (void)snprintf(line, sizeof line, "cd %s && %s", fixture_dir, command);
    ck_assert_msg(system(line) == 0, "%s", command); /* NOLINT: it is fixed */
}

static struct block_store *start(void)
{
    static char blocks[128], index[128];

    (void)snprintf(blocks, sizeof blocks, "%s/blocks", fixture_dir);
    (void)snprintf(index, sizeof index, "%s/" INDEX_PLACE_APART, fixture_dir);
    ck_assert_int_eq(index_move(fixture_dir, nullptr), 0);
    fixture_options.dir = blocks;
    fixture_options.segment_size = 2 * LENGTH;
    fixture_options.index = index_place_is_apart(fixture_dir) ? index : nullptr;
    return fixture_open();
}

static void put(struct block_store *store, uint64_t serial)
{
    struct block_key key = fixture_key(serial, 0, 0);

    ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    ck_assert_int_eq(block_store_sync(store), 0);
}

/* Start and stop the store, which has `n` blocks. Returns whether it still has
 * its first index. */
static bool restart(size_t n)
{
    struct block_store *store = start();
    struct block_info blocks[8];
    uint64_t mark;
    size_t n_found;

    ck_assert_int_eq(block_store_list(store, nullptr, 8, blocks, &n_found), 0);
    ck_assert_uint_eq(n_found, n);
    for (size_t i = 0; i < n; i++) {
        ck_assert_int_eq(fixture_check(store, &blocks[i].key, 0, LENGTH), 0);
    }
    ck_assert_int_eq(block_store_get_variables(store, 1, 1, &mark), 0);
    block_store_close(store);
    return mark != 0;
}

/* A store with one block and a local index, whose node has got an SSD. `killed`
 * is a copy from while it was open. */
static void setup(void)
{
    struct block_store *store;

    fixture_setup();
    shell("mkdir blocks meta");
    store = start();
    ck_assert_int_eq(block_store_set_variables(store, 1, &(uint64_t){ 1 }, 1),
                     0);
    shell("cp -a blocks killed");
    put(store, 1);
    block_store_close(store);
    shell("test -e blocks/index.db && mv meta ssd && ln -s ssd meta");
}

static const char *const before_moves[] = {
    "true",
    "rm blocks/index.db* && mv killed/index.db* blocks",
    /* Interrupted moves. */
    "head -c 5000 blocks/index.db >ssd/index.db && echo x >ssd/index.db-wal",
    "cp blocks/index.db* ssd && echo x >blocks/index-stamp",
};

START_TEST(an_index_moves_without_a_rebuild)
{
    shell(before_moves[_i]);
    ck_assert(restart(1));
    shell("test -e ssd/index.db && ! ls blocks | grep index.db");
    ck_assert(restart(1));
}
END_TEST

START_TEST(an_index_that_cannot_move_stays_in_use)
{
    shell("mkdir ssd/index.db");
    ck_assert(restart(1));
    shell("test -e blocks/index.db && test ! -e blocks/index-stamp");
}
END_TEST

static const struct {
    const char *command;
    size_t n_blocks;
    bool keeps_index;
} changes[] = {
    { "rm ssd/*", 2, false },
    { "rm meta", 2, false },
    { "rm -r ssd && mv last_run/ssd .", 2, false },
    { "rm -r ssd && mv this_run/ssd .", 2, false },
    { "rm -r blocks", 0, false },
    { "rm -r blocks && mv last_run/blocks .", 1, false },
    { "rm blocks/index-stamp", 2, false },
    { ": >blocks/index-stamp", 2, false },
    { "cp this_run/blocks/index-stamp blocks", 2, true }, /* a power failure */
    { "rm -r ssd blocks && mv last_run/* .", 1, true },
    { "mv ssd/index.db* blocks", 2, true },
    { "rm meta && mv ssd meta", 2, true },
};

START_TEST(an_index_is_rebuilt_unless_it_matches_the_segments)
{
    struct block_store *store;

    ck_assert(restart(1));
    shell("mkdir last_run this_run && cp -a blocks ssd last_run");
    store = start();
    shell("cp -a blocks ssd this_run");
    put(store, 2);
    block_store_close(store);
    shell(changes[_i].command);
    ck_assert_int_eq(restart(changes[_i].n_blocks), changes[_i].keeps_index);
}
END_TEST

/* Put stripes from..end-1 of `n` objects in turn, so that each gets a run. */
static void put_stripes(struct block_store *store,
                        uint64_t n,
                        uint32_t from,
                        uint32_t end)
{
    for (uint32_t stripe = from; stripe < end; stripe++) {
        for (uint64_t i = 0; i < n; i++) {
            struct block_key key = fixture_key(10 + i, stripe, 0);

            ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH / 4), 0);
        }
    }
}

static const struct {
    uint64_t n_continued; /* of 3 objects; only the last one extends the file */
    const char *command;
} rollbacks[] = {
    { 3, "cp -a snapshot blocks" },
    { 2, "cp -a --sparse=never snapshot blocks" },
    { 2, "cp -a snapshot blocks && rm -r ssd && mv crashed ssd" },
};

START_TEST(blocks_that_a_rolled_back_disk_lacks_count_as_damaged)
{
    struct block_info blocks[16];
    struct block_store *store;
    size_t n;

    ck_assert(restart(1));
    fixture_options.segment_size = 0;
    store = fixture_open();
    put_stripes(store, 3, 0, 4);
    shell("cp -a blocks snapshot");
    put_stripes(store, rollbacks[_i].n_continued, 4, 6);
    /* Close the runs, and have the index cover them. */
    (void)block_store_next_place(store);
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert_int_eq(block_store_walk(store, 0, true, 16, blocks, &n), 0);
    shell("cp -a ssd crashed");
    block_store_close(store);
    shell("rm -r blocks");
    shell(rollbacks[_i].command);
    store = fixture_open();
    ck_assert_int_eq(block_store_walk(store, 0, true, 16, blocks, &n), 0);
    ck_assert_uint_eq(n, 2 * rollbacks[_i].n_continued);
    ck_assert_uint_eq(block_store_previous_instance(store), 0);
    block_store_close(store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("index_move");
    TCase *tcase = tcase_create("index_move");

    tcase_add_checked_fixture(tcase, setup, fixture_teardown);
    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, an_index_moves_without_a_rebuild, 0,
                        sizeof before_moves / sizeof *before_moves);
    tcase_add_test(tcase, an_index_that_cannot_move_stays_in_use);
    tcase_add_loop_test(tcase,
                        an_index_is_rebuilt_unless_it_matches_the_segments, 0,
                        sizeof changes / sizeof *changes);
    tcase_add_loop_test(tcase,
                        blocks_that_a_rolled_back_disk_lacks_count_as_damaged,
                        0, sizeof rollbacks / sizeof *rollbacks);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
