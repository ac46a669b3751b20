#include <errno.h>
#include <string.h>

#include <check.h>

#include "cluster/map/realm_set.h"
#include "cluster/meta/session_number.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/query/meta_read_census.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

static struct meta_fixture f;

static void set_up(void)
{
    meta_fixture_open(&f);
    meta_fixture_migrate(&f, FEATURE_LEVEL_FLOOR);
}

static void tear_down(void)
{
    meta_fixture_close(&f);
}

static void insert(const char *sql)
{
    ck_assert_int_eq(meta_sql_exec(&f.db->writer, sql), 0);
}

/* Returns the policy that was found, or a negative errno. */
static int search(uint32_t width_max, struct realm_set *realms)
{
    Gabion__CensusRequest request = GABION__CENSUS_REQUEST__INIT;
    bool has_ended = false;
    int result = 0;

    request.width_max = width_max;
    if (realms != nullptr) {
        request.realms = (ProtobufCBinaryData){ sizeof *realms, realms->bits };
    }
    while (!has_ended && result == 0) {
        Gabion__CensusReply *reply;

        ck_assert_int_eq(meta_read_census(f.reader, &request, &reply), 0);
        result = reply->error != 0 ? -reply->error : (int)reply->policy;
        has_ended = reply->end;
        request.table = reply->table;
        request.from = reply->from;
        if (realms != nullptr) {
            memcpy(realms, reply->realms.data, sizeof *realms);
        }
        gabion__census_reply__free_unpacked(reply, nullptr);
    }
    return result;
}

START_TEST(realms_are_found_in_every_table_and_slot)
{
    struct realm_set realms = { { 0 } };

    for (uint32_t realm = 1; realm <= 8; realm++) {
        realm_set_add(&realms, realm);
    }
    meta_fixture_open_session(&f, session_number_from(9, 6));
    insert("INSERT INTO inode(ino) VALUES (3 << 41), (9 << 41), ((1023 << 53) "
           "+ (1 << 41)), ((1023 << 53) + (9 << 41));"
           "INSERT INTO old_inode(ino) VALUES ((7 << 53) + (4 << 41) + 5);"
           "INSERT INTO object(session, serial) VALUES (5 << 48, 1), ((6 << "
           "60) + (2 << 48), 1), (0x7fffffffffffffff, 1)");
    ck_assert_int_eq(search(0, &realms), 0);
    for (uint32_t realm = 1; realm <= 8; realm++) {
        ck_assert_int_eq(realm_set_has(&realms, realm), realm > 6);
    }
    ck_assert_int_eq(search(0, nullptr), -EINVAL);
}
END_TEST

START_TEST(policies_are_found_beyond_the_first_step)
{
    const int64_t values[] = { META_CENSUS_ROWS + 1, policy_pack(8, 3) };

    insert("INSERT INTO object(session, serial, k, m) VALUES (1, 1, 1, 2), (1, "
           "2, 2, 1), (1, 3, 2, 4), (1, 4, 4, 1)");
    ck_assert_int_eq(search(5, nullptr), policy_pack(2, 4));
    ck_assert_int_eq(search(6, nullptr), 0);
    ck_assert_int_eq(
        meta_sql_change(
            &f.db->writer,
            "WITH n(i) AS (SELECT 2 UNION SELECT i + 1 FROM n WHERE i < ?1) "
            "INSERT INTO inode(ino, policy) SELECT i, (i = ?1) * ?2 FROM n",
            values, 2),
        0);
    ck_assert_int_eq(search(10, nullptr), policy_pack(8, 3));
    ck_assert_int_eq(search(11, nullptr), 0);
}
END_TEST

/* A leader of release 0.4.0 may have left the search in its third table. */
START_TEST(a_search_of_an_older_leader_continues)
{
    Gabion__CensusRequest request = GABION__CENSUS_REQUEST__INIT;
    Gabion__CensusReply *reply;

    insert("INSERT INTO object(session, serial, k, m) VALUES (1, 1, 2, 4)");
    request.width_max = 5;
    request.table = 2;
    ck_assert_int_eq(meta_read_census(f.reader, &request, &reply), 0);
    ck_assert_uint_eq(reply->policy, policy_pack(2, 4));
    ck_assert(reply->end);
    gabion__census_reply__free_unpacked(reply, nullptr);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_census");
    TCase *tcase = tcase_create("meta_census");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, realms_are_found_in_every_table_and_slot);
    tcase_add_test(tcase, policies_are_found_beyond_the_first_step);
    tcase_add_test(tcase, a_search_of_an_older_leader_continues);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
