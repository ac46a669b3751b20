/* The share sender and the name pass, while clients and moves act between any
 * two of their calls, and messages are lost, repeated and late. At rest, every
 * total must equal a walk. USAGE_SIM_SEEDS=N runs more seeds. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <check.h>

#include "proto/wire.h"
#include "storaged/convert/name_pass.h"
#include "storaged/meta/check/meta_check_internal.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/usage/share_sender.h"
#include "tests/run_suite.h"
#include "tests/sim/usage/usage_world.h"

constexpr int CHANGE = GABION__OP__BODY_CHANGE_USAGE;

static bool is_calm;
static struct name_pass passes[WORLD_SHARDS];
static Gabion__ChangeUsage *late[WORLD_SHARDS]; /* owned: will arrive again */

static void disturb(void)
{
    while (!is_calm && world_random(2) == 0) {
        world_step();
    }
}

static void release_late(uint32_t shard)
{
    if (late[shard] != nullptr) {
        (void)world_apply(shard, CHANGE, late[shard]);
        gabion__change_usage__free_unpacked(late[shard], nullptr);
        late[shard] = nullptr;
    }
}

static int host_read(void *context, usage_query *query, void *argument)
{
    disturb();
    return usage_read(((struct meta_fixture *)context)->reader, query,
                      argument);
}

static int host_change(void *context, uint32_t shard, Gabion__ChangeUsage *op)
{
    uint64_t fate =
        is_calm || context == &world_shards[shard] ? 0 : world_random(16);
    int rc;

    disturb();
    rc = fate == 1 ? -ETIMEDOUT : world_apply(shard, CHANGE, op);
    if (fate == 1 || fate == 2) {
        release_late(shard);
        late[shard] = wire_clone(&op->base);
    }
    return fate == 3 ? -ETIMEDOUT : rc;
}

/* NULL below the feature level. */
static Gabion__UsageReply *query(const struct meta_fixture *f,
                                 const Gabion__UsageRequest *request)
{
    Gabion__UsageReply empty;
    Gabion__UsageReply *reply;

    gabion__usage_reply__init(&empty);
    if (meta_db_feature_level(f->db) < FEATURE_LEVEL_USAGE) {
        return nullptr;
    }
    reply = wire_clone(&empty.base);
    ck_assert_int_eq(usage_read(f->reader, usage_read_totals,
                                &(struct usage_exchange){ request, reply }),
                     0);
    return reply;
}

static int host_query(void *,
                      uint32_t shard,
                      Gabion__UsageRequest *request,
                      Gabion__UsageReply **ret_reply)
{
    *ret_reply = query(&world_shards[shard], request);
    return *ret_reply != nullptr ? 0 : -EOPNOTSUPP;
}

/* Returns whether the shard had nothing to do. */
static bool run_jobs(uint32_t shard)
{
    struct meta_fixture *f = &world_shards[shard];
    uint16_t map[METADATA_SLOTS];
    const struct usage_host host = { shard,     WORLD_SHARDS, map,        6,
                                     host_read, host_change,  host_query, f };
    uint64_t index = f->index;
    uint64_t n_deliveries = 0;
    int rc;

    memcpy(map, world_slot_shard, sizeof map);
    rc = share_sender_run(&host, &n_deliveries);
    return name_pass_step(&passes[shard], &host) == -EALREADY && rc == 0 &&
           f->index == index;
}

static void come_to_rest(void)
{
    unsigned n_idle = 0;

    is_calm = true;
    world_settle();
    for (uint32_t i = 0; n_idle < WORLD_SHARDS; i++) {
        ck_assert_uint_lt(i, 1000);
        n_idle = run_jobs(i % WORLD_SHARDS) ? n_idle + 1 : 0;
    }
}

/* -------------------------------------------------------------------- walk */

/* Of root, and of the other user. */
struct total {
    uint64_t bytes[2];
    uint64_t files[2];
};

/* By sequence number. */
static bool is_named[WORLD_INODES_MAX];
static bool is_counted[WORLD_INODES_MAX];

static void expect_total(uint64_t directory, const struct total *expected)
{
    Gabion__UsageRequest request = GABION__USAGE_REQUEST__INIT;
    struct total found = { 0 };
    Gabion__UsageReply *reply;

    request.directory = &directory;
    request.n_directory = 1;
    request.by_owner = true;
    reply = query(world_shard_of(directory), &request);
    ck_assert_ptr_nonnull(reply);
    for (size_t i = 0; i < reply->directory[0]->n_owner; i++) {
        const Gabion__OwnerUsage *owner = reply->directory[0]->owner[i];

        found.bytes[owner->uid != 0] += owner->bytes;
        found.files[owner->uid != 0] += owner->files;
    }
    gabion__usage_reply__free_unpacked(reply, nullptr);
    ck_assert_mem_eq(&found, expected, sizeof found);
}

// NOLINTNEXTLINE(misc-no-recursion): the tree is small
static void walk(uint64_t directory, struct total *above)
{
    struct total total = { 0 };
    sqlite3_stmt *rows = nullptr;

    (void)sqlite3_prepare_v2(
        world_shard_of(directory)->sqlite,
        "SELECT DISTINCT ino FROM dentry WHERE parent = ?1", -1, &rows,
        nullptr);
    (void)sqlite3_bind_int64(rows, 1, (int64_t)directory);
    while (sqlite3_step(rows) == SQLITE_ROW) {
        uint64_t ino = (uint64_t)sqlite3_column_int64(rows, 0);
        struct meta_inode inode;

        ck_assert_int_eq(meta_inode_get(world_shard_of(ino)->db, ino, &inode),
                         0);
        is_named[ino_sequence(ino)] = true;
        if (meta_inode_place(&inode) == directory) {
            is_counted[ino_sequence(ino)] = true;
            total.bytes[inode.uid != 0] += inode.allocated + inode.xattr_usage;
            total.files[inode.uid != 0]++;
        }
        if (meta_inode_is_directory(&inode)) {
            walk(ino, &total);
        }
    }
    (void)sqlite3_finalize(rows);
    expect_total(directory, &total);
    for (size_t i = 0; i < 2; i++) {
        above->bytes[i] += total.bytes[i];
        above->files[i] += total.files[i];
    }
}

static uint64_t audit(void)
{
    Gabion__UsageRequest request = GABION__USAGE_REQUEST__INIT;
    uint64_t balance = 0;

    request.audits = true;
    for (uint32_t i = 0; i < WORLD_SHARDS; i++) {
        Gabion__UsageReply *reply = query(&world_shards[i], &request);

        ck_assert(reply != nullptr && reply->applied != 0);
        balance += reply->balance;
        gabion__usage_reply__free_unpacked(reply, nullptr);
    }
    return balance;
}

static void check_at_rest(void)
{
    struct total total = { 0 };

    come_to_rest();
    for (uint32_t i = 0; i < WORLD_SHARDS; i++) {
        release_late(i);
    }
    come_to_rest();
    memset(is_named, 0, sizeof is_named);
    memset(is_counted, 0, sizeof is_counted);
    walk(META_ROOT_INO, &total);
    ck_assert(memcmp(is_named, is_counted, sizeof is_named) == 0);
    ck_assert_uint_gt(total.files[0] + total.files[1], 0);
    ck_assert_uint_eq(audit(), 0);
}

/* ------------------------------------------------------------------- tests */

static void run_for(unsigned n_rounds)
{
    is_calm = false;
    for (unsigned i = 0; i < n_rounds; i++) {
        (void)run_jobs((uint32_t)world_random(WORLD_SHARDS));
    }
}

/* Fill the shards at level 2, and migrate them one by one. */
static void upgrade(uint64_t seed)
{
    memset(passes, 0, sizeof passes);
    world_open(seed);
    for (unsigned i = 0; i < 400; i++) {
        world_step();
    }
    for (uint64_t i = 0; i < WORLD_SHARDS; i++) {
        meta_fixture_migrate(&world_shards[(seed + i) % WORLD_SHARDS],
                             FEATURE_LEVEL_USAGE);
        run_for(5);
    }
}

START_TEST(totals_equal_a_walk_after_an_upgrade_under_load)
{
    upgrade((uint64_t)_i);
    run_for(40);
    check_at_rest();
    for (uint32_t i = 0; i < WORLD_SHARDS; i++) {
        meta_fixture_migrate(&world_shards[i], FEATURE_LEVEL_FULL_USAGE);
    }
    run_for(30);
    check_at_rest();
    world_close();
}
END_TEST

/* The first statement is a delivery that the shard has lost with its log, and
 * the second one that it has made from the lost entries. If `_i` is 1, those
 * followed an earlier recovery, which leapt further. */
START_TEST(a_recovered_shard_brings_the_totals_in_line)
{
    Gabion__Leap leap = GABION__LEAP__INIT;
    struct meta_fixture *f;

    upgrade(1);
    check_at_rest();
    f = world_shard_of(ino_make(1, 0));
    ck_assert_int_eq(
        meta_sql_exec(&f->db->writer,
                      "DELETE FROM usage_in; UPDATE usage SET is_dirty = 1"),
        0);
    ck_assert_int_eq(
        meta_sql_exec(
            &world_shards[0].db->writer,
            "INSERT INTO usage_in VALUES (1, 7, 1, 5, 1, 1, 99999);"
            "INSERT INTO usage VALUES (0, 1, 7, 0, 0, 1, 1, 0, 0, 0)"),
        0);
    come_to_rest();
    ck_assert_uint_ne(audit(), 0);
    if (_i == 1) {
        meta_fixture_migrate(f, FEATURE_LEVEL_COHERENCE);
        ck_assert_int_eq(
            meta_sql_exec(&world_shards[0].db->writer,
                          "UPDATE usage_in SET era = 1 << 36 WHERE slot = 1"),
            0);
    }
    leap.by = 1000;
    ck_assert_int_eq(world_apply(f->id.shard, GABION__OP__BODY_LEAP, &leap), 0);
    check_at_rest();
    world_close();
}
END_TEST

START_TEST(the_rules_find_each_kind_of_damage)
{
    static const char *const damages[][2] = {
        { "DELETE FROM link", "names are recorded" },
        { "UPDATE inode SET mode = mode & 65535", "missing from the usage" },
        { "UPDATE inode SET parent = ino", "has no name in its parent" },
        { "UPDATE inode SET next_cookie = ino", "without a name there" },
        { "UPDATE link SET parent = ino", "recorded name" },
        { "UPDATE usage SET bytes = bytes + 1", "the usage from slot" },
        { "UPDATE usage_in SET files = files + 1", "its total is off" },
        { "UPDATE usage SET up = 9", "not to its parent" },
        { "UPDATE usage_in SET directory = -directory", "has a total" },
    };

    upgrade(2);
    check_at_rest();
    for (size_t i = 0; i < sizeof damages / sizeof *damages; i++) {
        struct meta_findings findings = { 0 };
        bool is_found = false;

        for (uint32_t shard = 0; shard < WORLD_SHARDS; shard++) {
            struct meta_db *db = world_shards[shard].db;

            ck_assert_int_eq(meta_db_begin(db), 0);
            ck_assert_int_eq(meta_sql_exec(&db->writer, damages[i][0]), 0);
            ck_assert_int_eq(meta_check_usage(db->writer.handle, &findings), 0);
            meta_db_rollback(db);
        }
        for (size_t j = 0; j < findings.n_texts; j++) {
            is_found =
                is_found || strstr(findings.texts[j], damages[i][1]) != nullptr;
        }
        meta_findings_clear(&findings);
        ck_assert_msg(is_found, "not found: %s", damages[i][0]);
    }
    world_close();
}
END_TEST

/* The statement leaves what an earlier recovery, which leapt further, has
 * delivered. */
START_TEST(an_upgrade_thaws_the_totals_of_a_second_recovery)
{
    Gabion__Leap leap = GABION__LEAP__INIT;
    struct meta_fixture *f;

    upgrade(1);
    check_at_rest();
    f = world_shard_of(ino_make(1, 0));
    leap.by = UINT64_C(1) << 32;
    ck_assert_int_eq(world_apply(f->id.shard, GABION__OP__BODY_LEAP, &leap), 0);
    check_at_rest();
    ck_assert_int_eq(
        meta_sql_exec(
            &world_shards[0].db->writer,
            "INSERT INTO usage_in VALUES (1, 7, 1, 5, 1, 1 << 36, 99999);"
            "INSERT INTO usage VALUES (0, 1, 7, 0, 0, 1, 1, 0, 0, 0)"),
        0);
    come_to_rest();
    ck_assert_uint_ne(audit(), 0);
    meta_fixture_migrate(f, FEATURE_LEVEL_COHERENCE);
    check_at_rest();
    world_close();
}
END_TEST

int main(void)
{
    const char *seeds =
        getenv("USAGE_SIM_SEEDS"); // NOLINT(concurrency-mt-unsafe)
    Suite *suite = suite_create("usage_sim");
    TCase *tcase = tcase_create("usage_sim");

    tcase_set_timeout(tcase, 300);
    tcase_add_loop_test(tcase, totals_equal_a_walk_after_an_upgrade_under_load,
                        0,
                        seeds != nullptr ? (int)strtol(seeds, nullptr, 10)
                                         : (int)test_sized(4, 32));
    tcase_add_loop_test(tcase, a_recovered_shard_brings_the_totals_in_line, 0,
                        2);
    tcase_add_test(tcase, the_rules_find_each_kind_of_damage);
    tcase_add_test(tcase, an_upgrade_thaws_the_totals_of_a_second_recovery);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
