#include "tests/sim/cluster/conduct/remains.h"

#include <stdlib.h>

#include "tests/sim/cluster/audit/database.h"
#include "tests/sim/cluster/conduct/calm.h"
#include "tests/sim/cluster/run/report.h"

/* The slowest jobs scan once a minute, and one can make work for another. */
constexpr int64_t BACKLOG_NS = 200 * SECOND;

/* The state of the cluster, its root and trash, and records that expire later.
 */
#define LASTING                                                               \
    "'cluster_map', 'counter', 'meta', 'feed', 'feed_state', 'way',"          \
    "'crossing', 'history', 'inode', 'dentry', 'usage', 'usage_in', 'quota'," \
    "'trash_total', 'trash_rule', 'trash_undo', 'forgotten', 'tombstone',"    \
    "'gone_session', 'mark', 'refused', 'refused_loan', 'receipt',"           \
    "'receipt_session', 'rewrite', 'journal', 'journal_file', 'journal_lost'"

/* Sums that the product keeps up to date by adding and subtracting. */
static const char *const sums[] = {
    "trash_total WHERE n <> 0 OR size <> 0",
    "usage WHERE bytes <> 0 OR files < 0 OR is_dirty",
    "usage_in WHERE bytes <> 0 OR files < 0",
};

/* design/repair.md, "Rewriting" and "Packing"; design/metadata.md. */
static const char *const backlogs[] = {
    "object WHERE live > 0 AND size > live * 2 AND size - live >= 65536",
    "object WHERE live = 0",
    ("(SELECT 1 FROM inline_data JOIN inode USING (ino) WHERE length(data) > 64"
     " GROUP BY policy, parent HAVING sum(length(data)) >= 2 * 65536)"),
    "rewrite",
    "repair",
    "file_lock",
    "txn",
    "intent",
    "lock",
    "prune",
    "usage WHERE is_dirty",
};

/* The rows that should not exist, as a text for the caller to free, or NULL. */
typedef char *row_search(sqlite3 *database);

/* Describe the first row of the set, or return NULL. */
static char *find_row(sqlite3 *database, const char *set)
{
    char *text = sim_format("SELECT * FROM %s", set);
    sqlite3_stmt *rows = nullptr;
    bool is_found;

    if (sqlite3_prepare_v2(database, text, -1, &rows, nullptr) != SQLITE_OK) {
        sim_fail("audit failed", "%s", sqlite3_errmsg(database));
    }
    is_found = sqlite3_step(rows) == SQLITE_ROW;
    for (int i = 0; is_found && i < sqlite3_column_count(rows); i++) {
        char *longer =
            sim_format("%s; %s=%lld", text, sqlite3_column_name(rows, i),
                       sqlite3_column_int64(rows, i));

        free(text);
        text = longer;
    }
    if (sqlite3_finalize(rows) != SQLITE_OK) {
        sim_fail("audit failed", "%s", sqlite3_errmsg(database));
    }
    if (!is_found) {
        free(text);
        return nullptr;
    }
    return text;
}

static char *find_any(sqlite3 *database, const char *const *sets, size_t n)
{
    char *found = nullptr;

    for (size_t i = 0; i < n && found == nullptr; i++) {
        found = find_row(database, sets[i]);
    }
    return found;
}

static char *find_backlog(sqlite3 *database)
{
    return find_any(database, backlogs, sizeof backlogs / sizeof *backlogs);
}

static char *find_remains(sqlite3 *database)
{
    char *found = find_any(database, sums, sizeof sums / sizeof *sums);
    sqlite3_stmt *tables = nullptr;

    if (sqlite3_prepare_v2(database,
                           "SELECT name FROM sqlite_schema WHERE type = 'table'"
                           " AND name NOT IN (" LASTING ")",
                           -1, &tables, nullptr) != SQLITE_OK) {
        sim_fail("audit failed", "%s", sqlite3_errmsg(database));
    }
    while (found == nullptr && sqlite3_step(tables) == SQLITE_ROW) {
        const char *table = (const char *)sqlite3_column_text(tables, 0);

        found = find_any(database, &table, 1);
    }
    (void)sqlite3_finalize(tables);
    return found;
}

static char *search_shard(unsigned shard, row_search *search)
{
    char *found = nullptr;

    for (unsigned i = 0; found == nullptr && i < sim_cluster.n_nodes; i++) {
        sqlite3 *database = database_of_shard(&sim_cluster.nodes[i], shard);

        found = database != nullptr ? search(database) : nullptr;
        (void)sqlite3_close(database);
    }
    return found;
}

static void await_none(const char *check, row_search *search)
{
    int64_t end_ns = now_ns() + BACKLOG_NS;
    char *found;

    for (unsigned i = 0; i < sim_cluster.n_shards && calm_is_steady(); i++) {
        while ((found = search_shard(i, search)) != nullptr) {
            if (now_ns() > end_ns) {
                sim_fail(check, "in shard %u: %s", i, found);
            }
            free(found);
            thread_sleep(3 * SECOND);
        }
    }
}

void remains_await_jobs(void)
{
    await_none("backlog stays", find_backlog);
}

void remains_await_none(void)
{
    await_none("rows remain", find_remains);
}
