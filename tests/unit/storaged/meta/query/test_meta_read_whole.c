/* Inspect and ListByName. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/query/meta_read_whole.h"
#include "tests/lib/whole_fixture.h"
#include "tests/run_suite.h"

static Gabion__InodeQuery query_of(uint64_t ino, const char *name)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;

    query.ino = ino;
    query.name = meta_fixture_bytes(name);
    query.n_extents = 10;
    return query;
}

static const Gabion__InspectReply *inspect(uint64_t ino, const char *name)
{
    Gabion__InodeQuery query = query_of(ino, name);

    return whole_inspect(&query, 1);
}

static Gabion__ListByNameRequest list_request(uint64_t ino)
{
    Gabion__ListByNameRequest request = GABION__LIST_BY_NAME_REQUEST__INIT;

    request.ino = ino;
    request.limit = 100;
    return request;
}

/* The caller frees the reply. */
static Gabion__ListByNameReply *list(const Gabion__ListByNameRequest *request)
{
    Gabion__ListByNameReply *reply;

    ck_assert_int_eq(validate_list_by_name(request, nullptr), 0);
    ck_assert_int_eq(meta_read_list_by_name(f.reader, request, &reply), 0);
    ck_assert_int_eq(validate_list_by_name_reply(request, reply, nullptr), 0);
    return reply;
}

/* The names, each followed by "?" if the entry is partial, and by a space. Then
 * "..." if there are more, or the error. Valid until the next call. */
static const char *describe(const Gabion__ListByNameRequest *request)
{
    static char text[256];
    Gabion__ListByNameReply *reply = list(request);
    FILE *out = fmemopen(text, sizeof text, "w");

    ck_assert_ptr_nonnull(out);
    text[0] = '\0';
    for (size_t i = 0; reply->error == 0 && i < reply->n_entry; i++) {
        const Gabion__InodeInfo *info = reply->entry[i];

        (void)fprintf(out, "%.*s%s ", (int)info->name.len, info->name.data,
                      info->attr->data_version == 0 ? "?" : "");
    }
    if (reply->error != 0 || !reply->end) {
        (void)fputs(reply->error != 0 ? strerrorname_np(reply->error) : "...",
                    out);
    }
    ck_assert_int_eq(fclose(out), 0);
    gabion__list_by_name_reply__free_unpacked(reply, nullptr);
    return text;
}

static const char *describe_all(uint64_t ino)
{
    Gabion__ListByNameRequest request = list_request(ino);

    return describe(&request);
}

/* Prepare a step of another shard's transaction, which takes a lock. */
static void prepare(enum txn_step kind, uint64_t ino, const char *name)
{
    Gabion__TxnPrepare body = GABION__TXN_PREPARE__INIT;
    Gabion__TxnStep step = GABION__TXN_STEP__INIT;
    Gabion__TxnStep *steps = &step;

    step.kind = kind;
    step.ino = ino;
    step.name = meta_fixture_bytes(name);
    step.new_ino = REMOTE_INO;
    step.new_type = S_IFREG;
    body.coordinator = 5;
    body.number = 1;
    body.step = &steps;
    body.n_step = 1;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_TXN_PREPARE, &body)->error,
        0);
}

static void commit(void)
{
    Gabion__TxnFinish body = GABION__TXN_FINISH__INIT;

    body.coordinator = 5;
    body.number = 1;
    body.commit = true;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_TXN_FINISH, &body);
}

static void publish_large(const char *name)
{
    static uint8_t annotation[ANNOTATION_SIZE_MAX];
    struct publish publish;

    publish_init(&publish, name);
    publish.properties.annotation =
        (ProtobufCBinaryData){ sizeof annotation, annotation };
    ck_assert_int_eq(publish_run(&publish), 0);
}

/* ----------------------------------------------------------------- Inspect */

START_TEST(one_query_returns_all_of_a_small_file)
{
    uint64_t ino = whole_file("a");
    const Gabion__InodeInfo *info = inspect(ROOT, "a")->info[0];

    ck_assert_uint_eq(info->attr->ino, ino);
    ck_assert_uint_eq(info->content_version, 1);
    ck_assert_uint_eq(info->annotation.len, 3);
    ck_assert(info->layout->end);
    ck_assert_uint_eq(info->layout->n_object, 1);
    ck_assert_uint_eq(info->layout->n_extent, 2);
    ck_assert_mem_eq(info->layout->extent[1]->data.data, "abc", 3);
}
END_TEST

START_TEST(queries_are_independent)
{
    uint64_t ino = whole_file("a");
    Gabion__InodeQuery queries[] = { query_of(ROOT, "b"), query_of(ino, "b"),
                                     query_of(ino + 1, ""), query_of(ino, ""),
                                     query_of(ino, "") };
    const Gabion__InspectReply *reply;

    queries[3].n_extents = 0;
    queries[4].offset = 100;
    reply = whole_inspect(queries, 5);
    ck_assert_int_eq(reply->info[0]->error, ENOENT);
    ck_assert_int_eq(reply->info[1]->error, ENOTDIR);
    ck_assert_int_eq(reply->info[2]->error, ENOENT);
    ck_assert_ptr_null(reply->info[3]->layout);
    ck_assert_uint_eq(reply->info[4]->layout->n_extent, 1);
}
END_TEST

START_TEST(a_locked_name_blocks_only_its_query)
{
    Gabion__InodeQuery queries[] = { query_of(ROOT, "a"), query_of(ROOT, "b") };
    const Gabion__InspectReply *reply;

    (void)whole_file("a");
    prepare(TXN_STEP_NAME, ROOT, "b");
    ck_assert_int_eq(inspect(ROOT, "b")->error, EINPROGRESS);
    ck_assert_str_eq(describe_all(ROOT), "EINPROGRESS");
    reply = whole_inspect(queries, 2);
    ck_assert_int_eq(reply->info[0]->error, 0);
    ck_assert_int_eq(reply->info[1]->error, EAGAIN);
    commit();
    reply = inspect(ROOT, "b");
    ck_assert_uint_eq(reply->info[0]->attr->ino, REMOTE_INO);
    ck_assert_uint_eq(reply->info[0]->attr->data_version, 0);
    ck_assert_str_eq(describe_all(ROOT), "a b? ");
}
END_TEST

START_TEST(a_locked_inode_is_not_shown)
{
    uint64_t ino = whole_file("a");

    prepare(TXN_STEP_LINK, ino, "");
    ck_assert_int_eq(inspect(ROOT, "a")->error, EINPROGRESS);
    ck_assert_int_eq(inspect(ino, "")->error, EINPROGRESS);
    ck_assert_str_eq(describe_all(ROOT), "a? ");
}
END_TEST

START_TEST(a_leased_directory_is_recalled_before_it_is_read)
{
    Gabion__TakeLease lease = GABION__TAKE_LEASE__INIT;

    lease.ino = meta_fixture_directory(&f, ROOT, "d");
    (void)meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &lease);
    ck_assert_uint_eq(inspect(ROOT, "d")->info[0]->attr->data_version, 0);
    ck_assert_str_eq(describe_all(ROOT), "d? ");
    ck_assert_uint_eq(meta_reader_take_conflict(f.reader).ino, 0);
    ck_assert_int_eq(inspect(lease.ino, "")->error, EINPROGRESS);
    ck_assert_uint_eq(meta_reader_take_conflict(f.reader).ino, lease.ino);
    ck_assert_int_eq(inspect(lease.ino, "a")->error, EINPROGRESS);
    ck_assert_str_eq(describe_all(lease.ino), "EINPROGRESS");
    f.reads_as = f.session;
    ck_assert_int_eq(inspect(lease.ino, "")->error, 0);
}
END_TEST

/* -------------------------------------------------------------- ListByName */

static const struct {
    const char *from;
    const char *prefix;
    uint32_t limit;
    const char *names;
} listings[] = {
    { "", "", 9, "B a a.b ab b \xff " },
    { "", "", 2, "B a ..." },
    { "a", "", 2, "a a.b ..." },
    { "a/", "", 9, "ab b \xff " },
    { "", "a", 3, "a a.b ab " },
    { "a.b", "a", 1, "a.b ..." },
    { "b", "a", 9, "" },
    { "", "abc", 9, "" },
    { "", "\xff", 1, "\xff " },
};

START_TEST(names_are_listed_in_byte_order)
{
    static const char *const names[] = { "b", "\xff", "ab", "a", "B", "a.b" };
    Gabion__ListByNameRequest request =
        list_request(meta_fixture_directory(&f, ROOT, "d"));

    (void)meta_fixture_file(&f, meta_fixture_directory(&f, ROOT, "e"), "x");
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        (void)meta_fixture_file(&f, request.ino, names[i]);
    }
    request.from = meta_fixture_bytes(listings[_i].from);
    request.prefix = meta_fixture_bytes(listings[_i].prefix);
    request.limit = listings[_i].limit;
    ck_assert_str_eq(describe(&request), listings[_i].names);
}
END_TEST

START_TEST(only_an_existing_directory_is_listed)
{
    uint64_t ino = meta_fixture_directory(&f, ROOT, "d");

    ck_assert_str_eq(describe_all(whole_file("a")), "ENOTDIR");
    f.held_open = true;
    ck_assert_int_eq(whole_remove("d", true, nullptr), 0);
    ck_assert_str_eq(describe_all(ino), "ENOENT");
}
END_TEST

/* The steps of SQLite's virtual machine for one page from "a". */
static int cost_of_page(void)
{
    Gabion__ListByNameRequest request = list_request(ROOT);

    request.from = meta_fixture_bytes("a");
    request.limit = 1;
    ck_assert_str_eq(describe(&request), "a ...");
    return sqlite3_stmt_status(f.reader->sql.statements[READ_BY_NAME],
                               SQLITE_STMTSTATUS_VM_STEP, true);
}

START_TEST(a_page_costs_the_same_in_a_larger_directory)
{
    char name[8];
    int cost;

    (void)whole_file("a");
    (void)whole_file("b");
    cost = cost_of_page();
    for (int i = 0; i < 50; i++) {
        (void)snprintf(name, sizeof name, "%c%d", i % 2 == 0 ? 'A' : 'c', i);
        (void)whole_file(name);
    }
    ck_assert_int_gt(cost, 0);
    ck_assert_int_eq(cost_of_page(), cost);
}
END_TEST

START_TEST(large_annotations_end_a_reply_early)
{
    Gabion__InodeQuery queries[] = { query_of(ROOT, "a"), query_of(ROOT, "b"),
                                     query_of(ROOT, "c") };
    Gabion__ListByNameRequest request = list_request(ROOT);
    Gabion__ListByNameReply *reply;

    publish_large("a");
    publish_large("b");
    (void)whole_file("c");
    ck_assert_int_eq(whole_inspect(queries, 3)->info[2]->error, EAGAIN);
    ck_assert_str_eq(describe(&request), "a b ...");
    request.annotation_max = 3;
    reply = list(&request);
    ck_assert_uint_eq(reply->n_entry, 3);
    ck_assert_uint_eq(reply->entry[0]->annotation.len, 3);
    ck_assert(reply->entry[0]->is_annotation_cut);
    ck_assert_mem_eq(reply->entry[2]->annotation.data, "new", 3);
    ck_assert(!reply->entry[2]->is_annotation_cut);
    gabion__list_by_name_reply__free_unpacked(reply, nullptr);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_read_whole");
    TCase *tcase = tcase_create("meta_read_whole");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, whole_setup, whole_teardown);
    tcase_add_test(tcase, one_query_returns_all_of_a_small_file);
    tcase_add_test(tcase, queries_are_independent);
    tcase_add_test(tcase, a_locked_name_blocks_only_its_query);
    tcase_add_test(tcase, a_locked_inode_is_not_shown);
    tcase_add_test(tcase, a_leased_directory_is_recalled_before_it_is_read);
    tcase_add_loop_test(tcase, names_are_listed_in_byte_order, 0,
                        sizeof listings / sizeof *listings);
    tcase_add_test(tcase, only_an_existing_directory_is_listed);
    tcase_add_test(tcase, a_page_costs_the_same_in_a_larger_directory);
    tcase_add_test(tcase, large_annotations_end_a_reply_early);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
