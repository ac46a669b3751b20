/* What leads from shard to shard: lists of it (meta_crossings), and whether
 * contradictions are found in them (ctl/fsck/crossings), as the oracle does. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>
#include <sqlite3.h>

#include "cluster/validate/validate.h"
#include "storaged/meta/check/meta_crossings.h"
#include "tests/lib/cluster_oracle.h"
#include "tests/lib/crossing_lists.h"
#include "tests/run_suite.h"

#define SHARDS  4u
#define SLOTS   256u /* of a shard */
#define CLUSTER 0x4711u

/* Inodes, as SQL: the shard and a number. */
#define INO(shard, number) "(" #shard " * 256 << 53 | " #number ")"
#define A                  INO(1, 5)
#define B                  INO(2, 5)
#define C                  INO(2, 6)
#define D                  INO(3, 5)
#define FILE_1             INO(1, 7)
#define FILE_2             INO(3, 7)

#define ROOT_HAS_ONE "UPDATE inode SET nlink = 3, size = 1, next_cookie = 9;"
#define DIRECTORY(ino, nlink, size, parent)                               \
    "INSERT INTO inode VALUES (" ino ", 16877, " nlink ", 0, 0, 0, " size \
    ", 0, 1, 1, 1, 1, 0, " parent ", 9, 0, 0, 0);"
#define REGULAR(ino, nlink)                            \
    "INSERT INTO inode VALUES (" ino ", 33188, " nlink \
    ", 0, 0, 0, 0, 0, 1, 1, 1, 1, 0, 0, 1, 0, 0, 0);"
#define NAME(parent, name, ino, type, cookie)                           \
    "INSERT INTO dentry VALUES (" parent ", '" name "', " ino ", " type \
    ", " cookie ");"

/* /a /a/b /a/b/c /a/b/c/d: three times over a border; a file with a name on
 * either side of one, a file whose only name is elsewhere. */
static const char *const tree[SHARDS] = {
    ROOT_HAS_ONE NAME("1", "a", A, "16384", "1"),
    DIRECTORY(A, "3", "3", "1") REGULAR(FILE_1, "2")
        NAME(A, "b", B, "16384", "1") NAME(A, "one", FILE_1, "32768", "2")
            NAME(A, "two", FILE_2, "32768", "3"),
    DIRECTORY(B, "3", "2", A) DIRECTORY(C, "3", "1", B)
        NAME(B, "c", C, "16384", "1") NAME(B, "one", FILE_1, "32768", "2")
            NAME(C, "d", D, "16384", "1"),
    DIRECTORY(D, "2", "0", C) REGULAR(FILE_2, "1"),
};

struct world {
    char directory[64];
    char paths[SHARDS][96];
    struct meta_db *dbs[SHARDS];
    struct meta_reader *readers[SHARDS];
    sqlite3 *sqlite[SHARDS];
    struct crossings *crossings;
};

static struct world w;

static void run_sql(uint32_t shard, const char *sql)
{
    char *why = NULL;
    int code = sqlite3_exec(w.sqlite[shard], sql, NULL, NULL, &why);

    ck_assert_msg(code == SQLITE_OK, "%s: %s", why, sql);
}

static void setup(void)
{
    (void)strcpy(w.directory, "/tmp/gabion-crossings-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(w.directory));
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct meta_shard_id id = { i, i * SLOTS, (i + 1) * SLOTS - 1 };

        (void)snprintf(w.paths[i], sizeof w.paths[i], "%s/%u.db", w.directory,
                       i);
        ck_assert_int_eq(
            meta_db_create(w.paths[i], CLUSTER, &id, 1, NULL, NULL), 0);
        ck_assert_int_eq(
            meta_db_open(w.paths[i], CLUSTER, &id, &w.dbs[i], NULL), 0);
        ck_assert_int_eq(meta_reader_open(w.dbs[i], &w.readers[i]), 0);
        ck_assert_int_eq(sqlite3_open(w.paths[i], &w.sqlite[i]), SQLITE_OK);
        run_sql(i, tree[i]);
    }
    ck_assert_int_eq(crossings_new(&w.crossings), 0);
}

static void teardown(void)
{
    char command[128];

    crossings_free(w.crossings);
    for (uint32_t i = 0; i < SHARDS; i++) {
        (void)sqlite3_close(w.sqlite[i]);
        meta_reader_close(w.readers[i]);
        meta_db_close(w.dbs[i]);
    }
    (void)snprintf(command, sizeof command, "rm -r %s", w.directory);
    ck_assert_int_eq(system(command), 0);
}

static struct meta_reader *reader_of(void *context, uint64_t ino)
{
    (void)context;
    return w.readers[(ino >> META_SLOT_SHIFT) / SLOTS];
}

/* One round; whether it is settled. */
static bool compare(void)
{
    bool is_settled;

    crossings_begin(w.crossings);
    for (uint32_t i = 0; i < SHARDS; i++) {
        crossing_lists_add(w.crossings, w.dbs[i]);
    }
    ck_assert(crossing_lists_end(w.crossings, reader_of, NULL));
    ck_assert_int_eq(crossings_end_round(w.crossings, &is_settled), 0);
    return is_settled;
}

static void expect_finding(const char *text)
{
    struct errmsg said = { "" };

    for (size_t i = 0; i < crossings_n_findings(w.crossings); i++) {
        crossings_describe(w.crossings, i, &said);
        if (strstr(said.text, text) != NULL) {
            return;
        }
    }
    ck_abort_msg("not found: %s; but: %s", text, said.text);
}

static uint64_t n_findings_of_oracle(void)
{
    struct meta_findings findings;
    uint64_t n;

    ck_assert_int_eq(cluster_oracle(w.dbs, SHARDS, &findings), 0);
    n = findings.n;
    meta_findings_clear(&findings);
    return n;
}

START_TEST(a_sound_tree_is_sound_at_once)
{
    ck_assert_uint_eq(n_findings_of_oracle(), 0);
    ck_assert(compare());
    ck_assert_uint_eq(crossings_n_findings(w.crossings), 0);
}
END_TEST

static const struct {
    uint32_t shard;
    const char *sql;
    const char *finding;
} damages[] = {
    { 3, "DELETE FROM inode WHERE ino = " FILE_2, "missing inode" },
    { 3, "DELETE FROM inode WHERE ino = " D, "missing inode" },
    { 1, "UPDATE dentry SET type = 40960 WHERE ino = " FILE_2,
      "entry has type" },
    { 1, "UPDATE inode SET nlink = 3 WHERE ino = " FILE_1,
      "nlink 3, but 2 entries in all shards" },
    { 1, "UPDATE inode SET nlink = 1 WHERE ino = " FILE_1,
      "nlink 1, but 2 entries in all shards" },
    { 1, "DELETE FROM dentry WHERE ino = " FILE_2,
      "nlink 1, but 0 entries in all shards" },
    { 0, NAME("1", "again", B, "16384", "5"), "but 2 entries in other shards" },
    { 0, NAME("1", "again", C, "16384", "5"), "but 1 entries in other shards" },
    { 1, "DELETE FROM dentry WHERE ino = " B, "but 0 entries in other shards" },
    { 2, "UPDATE inode SET parent = 1 WHERE ino = " B,
      "parent 1, but 1 entries in other shards" },
};

START_TEST(each_contradiction_is_found)
{
    run_sql(damages[_i].shard, damages[_i].sql);
    ck_assert_uint_gt(n_findings_of_oracle(), 0);
    ck_assert_msg(!compare(), "one look is not enough");
    ck_assert(compare());
    expect_finding(damages[_i].finding);
}
END_TEST

/* b lies in d, which lies below b. */
START_TEST(a_ring_through_shards_is_found)
{
    run_sql(1, "DELETE FROM dentry WHERE ino = " B);
    run_sql(2, "UPDATE inode SET parent = " D " WHERE ino = " B);
    run_sql(3, NAME(D, "b", B, "16384", "1"));
    ck_assert_uint_gt(n_findings_of_oracle(), 0);
    ck_assert(!compare());
    ck_assert(compare());
    ck_assert_uint_eq(crossings_n_findings(w.crossings), 1);
    expect_finding("unreachable from the root");
}
END_TEST

START_TEST(what_has_vanished_is_no_finding)
{
    run_sql(1, "DELETE FROM dentry WHERE ino = " FILE_2);
    ck_assert(!compare());
    run_sql(1, NAME(A, "two", FILE_2, "32768", "4"));
    ck_assert(compare());
    ck_assert_uint_eq(crossings_n_findings(w.crossings), 0);
}
END_TEST

/* Names that change give the inode another ctime, and a name that comes back
 * another cookie. */
static const struct {
    uint32_t shard;
    const char *damage;
    const char *change;
} restless[] = {
    { 3, "UPDATE inode SET nlink = 2 WHERE ino = " FILE_2,
      "UPDATE inode SET ctime = ctime + 1 WHERE ino = " FILE_2 },
    { 1, "UPDATE dentry SET ino = ino + 1 WHERE ino = " FILE_2,
      "UPDATE dentry SET cookie = cookie + 1 WHERE name = 'two'" },
};

START_TEST(what_goes_on_changing_is_looked_at_for_long)
{
    run_sql(restless[_i].shard, restless[_i].damage);
    for (unsigned i = 1; i < CROSSINGS_ROUNDS; i++) {
        ck_assert_msg(!compare(), "round %u", i);
        run_sql(restless[_i].shard, restless[_i].change);
    }
    ck_assert(compare());
    ck_assert_uint_gt(crossings_n_findings(w.crossings), 0);
}
END_TEST

/* A transaction is about to give the file its name. */
START_TEST(what_a_transaction_changes_is_passed_over)
{
    Gabion__TxnPrepare prepare = GABION__TXN_PREPARE__INIT;
    Gabion__TxnStep step = GABION__TXN_STEP__INIT;
    Gabion__TxnStep *steps[] = { &step };
    uint8_t packed[64];
    char hex[2 * sizeof packed + 1];
    char sql[256];
    size_t size;

    step.kind = 1; /* name */
    step.ino = 1;
    step.new_ino = ((uint64_t)3 * SLOTS << META_SLOT_SHIFT) | 7;
    prepare.step = steps;
    prepare.n_step = 1;
    size = gabion__txn_prepare__pack(&prepare, packed);
    for (size_t i = 0; i < size; i++) {
        (void)snprintf(hex + 2 * i, 3, "%02x", packed[i]);
    }
    run_sql(1, "DELETE FROM dentry WHERE ino = " FILE_2);
    (void)snprintf(sql, sizeof sql,
                   "INSERT INTO intent VALUES (2, 1, 0, x'%s')", hex);
    run_sql(0, sql);
    ck_assert(compare());
    ck_assert_uint_eq(crossings_n_findings(w.crossings), 0);
}
END_TEST

/* Half of the names have gone elsewhere. */
START_TEST(long_lists_come_in_pages)
{
    struct meta_crossings *list;
    Gabion__ListCrossingsReply *page;

    run_sql(0, "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL"
               " SELECT i + 1 FROM n WHERE i < 10000) INSERT INTO dentry"
               " SELECT 1, printf('f%d', i), (i % 2 * 256 << 53) + 1000 + i,"
               " 32768, 100 + i FROM n");
    ck_assert_int_eq(meta_crossings_new(w.dbs[0], NULL, NULL, &list), 0);
    ck_assert_int_eq(meta_crossings_page(list, 0, &page), 0);
    ck_assert_uint_eq(page->n_name, META_CROSSINGS_PAGE);
    ck_assert_uint_eq(page->next, META_CROSSINGS_PAGE);
    gabion__list_crossings_reply__free_unpacked(page, NULL);
    ck_assert_int_eq(meta_crossings_page(list, META_CROSSINGS_PAGE, &page), 0);
    ck_assert_uint_eq(page->n_name, 5001 - META_CROSSINGS_PAGE);
    ck_assert_uint_eq(page->next, 0);
    gabion__list_crossings_reply__free_unpacked(page, NULL);
    meta_crossings_free(list);
}
END_TEST

/* --------------------------------------------------------------- their form */

/* A page in form, of which a test spoils one thing. */
struct page {
    Gabion__ListCrossingsReply reply;
    Gabion__CrossingName name;
    Gabion__CrossingInode inode;
    Gabion__CrossingName *names[1];
    Gabion__CrossingInode *inodes[1];
    uint64_t busy[1];
};

static void fill_page(struct page *page)
{
    gabion__list_crossings_reply__init(&page->reply);
    gabion__crossing_name__init(&page->name);
    gabion__crossing_inode__init(&page->inode);
    page->names[0] = &page->name;
    page->inodes[0] = &page->inode;
    page->busy[0] = 1;
    page->name.ino = INT64_MAX;
    page->name.parent = 1;
    page->name.type = S_IFDIR;
    page->inode.ino = 7;
    page->inode.type = S_IFREG;
    page->reply.name = page->names;
    page->reply.n_name = 1;
    page->reply.inode = page->inodes;
    page->reply.n_inode = 1;
    page->reply.busy = page->busy;
    page->reply.n_busy = 1;
    page->reply.next = 101;
}

START_TEST(a_page_out_of_form_is_refused)
{
    struct page page;
    const struct {
        void *field;
        uint64_t value;
        size_t size;
    } wrong[] = {
        { &page.name.ino, 0, 8 },
        { &page.name.ino, 1ull << 63, 8 },
        { &page.name.parent, 0, 8 },
        { &page.name.type, 0, 4 },
        { &page.name.type, S_IFREG | 1, 4 },
        { &page.name.cookie, 1ull << 63, 8 },
        { &page.name.top, 1ull << 63, 8 },
        { &page.inode.ino, 0, 8 },
        { &page.inode.type, 3 << 12, 4 },
        { &page.inode.parent, 1ull << 63, 8 },
        { &page.busy[0], 0, 8 },
        { &page.reply.next, 100, 8 },
        { &page.reply.error, 4096, 4 },
        { &page.reply.error, UINT32_MAX, 4 },
    };
    struct errmsg msg = { "" };

    fill_page(&page);
    ck_assert_int_eq(validate_crossings(&page.reply, 100, &msg), 0);
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        fill_page(&page);
        memcpy(wrong[i].field, &wrong[i].value, wrong[i].size);
        ck_assert_msg(validate_crossings(&page.reply, 100, &msg) == -EINVAL,
                      "%zu", i);
        ck_assert_str_ne(msg.text, "");
    }
}
END_TEST

static bool yes(void *context)
{
    (void)context;
    return true;
}

START_TEST(a_list_can_be_stopped)
{
    struct meta_crossings *list;

    run_sql(0, "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL"
               " SELECT i + 1 FROM n WHERE i < 100000) INSERT INTO dentry"
               " SELECT 1, printf('f%d', i), 1000 + i, 32768, 100 + i FROM n");
    ck_assert_int_eq(meta_crossings_new(w.dbs[0], yes, NULL, &list),
                     -ECANCELED);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("crossings");
    TCase *tcase = tcase_create("crossings");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, a_sound_tree_is_sound_at_once);
    tcase_add_loop_test(tcase, each_contradiction_is_found, 0,
                        (int)(sizeof damages / sizeof damages[0]));
    tcase_add_test(tcase, a_ring_through_shards_is_found);
    tcase_add_test(tcase, what_has_vanished_is_no_finding);
    tcase_add_loop_test(tcase, what_goes_on_changing_is_looked_at_for_long, 0,
                        (int)(sizeof restless / sizeof restless[0]));
    tcase_add_test(tcase, what_a_transaction_changes_is_passed_over);
    tcase_add_test(tcase, long_lists_come_in_pages);
    tcase_add_test(tcase, a_list_can_be_stopped);
    tcase_add_test(tcase, a_page_out_of_form_is_refused);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
