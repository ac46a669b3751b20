/* How whole-file ops and reads grant and recall shared leases. */
#include <errno.h>

#include <check.h>

#include "common/feature.h"
#include "storaged/meta/query/meta_read_whole.h"
#include "storaged/meta/session/lease_rules.h"
#include "tests/lib/whole_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned WRITER = 1; /* the fixture's session */
constexpr unsigned READER = 2;
constexpr unsigned THIRD = 3;

static struct shared_leases *leases;
static uint64_t directory;
static uint64_t file;

static int64_t frozen_clock(void)
{
    return 1000;
}

static void setup(void)
{
    struct meta_observer observer;

    whole_setup();
    directory = meta_fixture_directory(&f, ROOT, "d");
    file = whole_file("a");
    ck_assert_int_eq(shared_leases_new(frozen_clock, &leases), 0);
    ck_assert_int_eq(shared_leases_lead(leases, 1, nullptr, 0), 0);
    for (uint64_t session = WRITER; session <= THIRD; session++) {
        shared_leases_open(leases, session);
    }
    observer = lease_rules_observer(leases);
    meta_db_observe(f.db, &observer);
}

static void teardown(void)
{
    whole_teardown();
    shared_leases_free(leases);
}

/* A shard cannot be checked during a move. */
static void teardown_unchecked(void)
{
    meta_fixture_close(&f);
    shared_leases_free(leases);
}

/* Look up a name in the root. Returns the number of leases granted. */
static int inspect_in(uint64_t snapshot, uint64_t session, const char *name)
{
    Gabion__InspectRequest request = GABION__INSPECT_REQUEST__INIT;
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery *queries = &query;
    Gabion__InspectReply *reply;
    int n;

    query.ino = ROOT;
    query.name = meta_fixture_bytes(name);
    request.session = session;
    request.snapshot = snapshot;
    request.query = &queries;
    request.n_query = 1;
    shared_leases_commit(leases);
    ck_assert_int_eq(meta_read_inspect(f.reader, &request, &reply), 0);
    (void)lease_rules_read(leases, shared_leases_commit_seq(leases),
                           &request.base, &reply->base);
    n = reply->info[0]->is_parent_shared + reply->info[0]->attr->is_shared;
    gabion__inspect_reply__free_unpacked(reply, nullptr);
    return n;
}

static int inspect(uint64_t session, const char *name)
{
    return inspect_in(0, session, name);
}

static void list_root(uint64_t session)
{
    Gabion__ListByNameRequest request = GABION__LIST_BY_NAME_REQUEST__INIT;
    Gabion__ListByNameReply *reply;

    request.session = session;
    request.ino = ROOT;
    request.limit = 10;
    ck_assert_int_eq(meta_read_list_by_name(f.reader, &request, &reply), 0);
    (void)lease_rules_read(leases, shared_leases_commit_seq(leases),
                           &request.base, &reply->base);
    gabion__list_by_name_reply__free_unpacked(reply, nullptr);
}

static bool is_reply_held(uint64_t session)
{
    uint64_t ticket = 0;

    return shared_leases_check(leases, session, &ticket) == -EAGAIN;
}

START_TEST(files_are_read_and_published_without_leases)
{
    ck_assert_int_eq(inspect(READER, "a"), 0);
    list_root(READER);
    (void)whole_file("a");
    ck_assert(!f.results.results[0]->attr[0]->is_shared);
    ck_assert(!is_reply_held(WRITER));
}
END_TEST

START_TEST(an_annotation_recalls_the_lease_on_its_directory)
{
    ck_assert_int_eq(inspect(READER, "d"), 2);
    ck_assert_int_eq(whole_annotate(directory, "", "x"), 0);
    ck_assert(is_reply_held(WRITER));
}
END_TEST

START_TEST(publishing_recalls_the_lease_on_the_replaced_file)
{
    ck_assert(shared_leases_grant(leases, READER, file, SHARED_LEASES_NOW));
    (void)whole_file("a");
    ck_assert(is_reply_held(WRITER));
}
END_TEST

START_TEST(a_read_of_a_change_waits_for_its_recalls)
{
    ck_assert(shared_leases_grant(leases, READER, file, SHARED_LEASES_NOW));
    ck_assert_int_eq(whole_annotate(file, "new", "x"), 0);
    ck_assert(!is_reply_held(THIRD));
    if (_i == 0) {
        (void)inspect(THIRD, "a");
    } else {
        list_root(THIRD);
    }
    ck_assert(is_reply_held(THIRD));
}
END_TEST

START_TEST(the_reply_to_a_freeze_waits_for_all_leases)
{
    struct shared_leases_recalled recalled;

    ck_assert_int_eq(inspect(READER, "d"), 2);
    ck_assert(!is_reply_held(OBJECT_SESSION_SHARD));
    meta_fixture_freeze(&f, 5);
    for (uint64_t session = WRITER; session <= THIRD; session++) {
        ck_assert(session > READER || is_reply_held(OBJECT_SESSION_SHARD));
        ck_assert_int_eq(
            shared_leases_list_recalled(leases, session, &recalled), 0);
        ck_assert(session != READER || recalled.is_all);
        shared_leases_acknowledge(leases, session, recalled.number);
    }
    ck_assert(!is_reply_held(OBJECT_SESSION_SHARD));
}
END_TEST

START_TEST(reading_a_snapshot_grants_no_lease)
{
    meta_fixture_migrate(&f, FEATURE_LEVEL_HISTORY);
    ck_assert_int_eq(meta_fixture_history(&f, HISTORY_OP(BEGIN_EPOCH), 1), 0);
    ck_assert_int_eq(inspect_in(1, READER, "d"), 0);
    ck_assert_int_eq(inspect(READER, "d"), 2);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lease_rules");
    TCase *tcase = tcase_create("lease_rules");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, reading_a_snapshot_grants_no_lease);
    tcase_add_test(tcase, files_are_read_and_published_without_leases);
    tcase_add_test(tcase, an_annotation_recalls_the_lease_on_its_directory);
    tcase_add_test(tcase, publishing_recalls_the_lease_on_the_replaced_file);
    tcase_add_loop_test(tcase, a_read_of_a_change_waits_for_its_recalls, 0, 2);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("moves");
    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown_unchecked);
    tcase_add_test(tcase, the_reply_to_a_freeze_waits_for_all_leases);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
