/* The inodes of a large shard are counted in portions. */
#include <stdlib.h>

#include <check.h>

#include "proto/stubs.pb-c.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/query/meta_read_slots.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

START_TEST(the_portions_count_each_inode_once)
{
    Gabion__ShardStatsRequest request =
        SHARD_STATS_REQUEST(.by_slot = true, .count_from = 1);
    uint64_t counts[METADATA_SLOTS] = { 0 };
    struct meta_fixture f = { 0 };
    unsigned n_portions = 0;

    meta_fixture_open(&f);
    ck_assert_int_eq(
        meta_sql_exec(&f.db->writer,
                      "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL"
                      " SELECT i + 1 FROM s LIMIT 70000) INSERT INTO"
                      " inode(ino) SELECT (1022 + i % 2 << 53) + i FROM s"),
        0);
    while (request.count_from != 0 && n_portions++ < 10) {
        Gabion__ShardStatsReply reply;

        gabion__shard_stats_reply__init(&reply);
        ck_assert_int_eq(meta_read_slot_stats(f.reader, &request, &reply), 0);
        for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
            counts[slot] += reply.slot_inodes[slot];
        }
        request.count_from = reply.count_next;
        free(reply.slot_inodes);
    }
    ck_assert_uint_eq(n_portions, 3);
    ck_assert_uint_eq(counts[0], 1);
    ck_assert_uint_eq(counts[1022], 35000);
    ck_assert_uint_eq(counts[1023], 35000);
    meta_fixture_close(&f);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slot_stats");
    TCase *tcase = tcase_create("slot_stats");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, the_portions_count_each_inode_once);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
