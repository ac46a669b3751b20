#include "storaged/sql/free_pages.h"

#include <errno.h>

#include "common/clock.h"
#include "storaged/sql/sql_rebuild.h"

constexpr uint64_t SLACK_MIN = UINT64_C(256) << 10;

/* The limits of a transaction that moves pages, 32 in each round. */
constexpr int MOVE_MS = 10;
constexpr unsigned MOVE_ROUNDS_MAX = 32;

/* The largest content that is rebuilt although its pages could be moved. That
 * takes about a second, during which a new leader could apply nothing. */
constexpr uint64_t REBUILD_SIZE_MAX = UINT64_C(64) << 20;

constexpr int AUTO_VACUUM_INCREMENTAL = 2;

struct usage {
    uint64_t content_size;
    uint64_t free_size;
    bool is_incremental;
};

static int get_usage(struct meta_sql *sql, struct usage *ret_usage)
{
    int64_t page_size = 0;
    int64_t n_pages = 0;
    int64_t n_free = 0;
    int64_t mode = 0;
    int rc = meta_sql_integer(sql, "PRAGMA page_count", &n_pages);

    if (rc == 0) {
        rc = meta_sql_integer(sql, "PRAGMA page_size", &page_size);
    }
    if (rc == 0) {
        rc = meta_sql_integer(sql, "PRAGMA freelist_count", &n_free);
    }
    if (rc == 0) {
        rc = meta_sql_integer(sql, "PRAGMA auto_vacuum", &mode);
    }
    *ret_usage = (struct usage){
        .content_size = (uint64_t)((n_pages - n_free) * page_size),
        .free_size = (uint64_t)(n_free * page_size),
        .is_incremental = mode == AUTO_VACUUM_INCREMENTAL,
    };
    return rc;
}

static int move_pages(struct meta_sql *sql)
{
    int64_t end_ms = clock_mono_ms() + MOVE_MS;
    unsigned n_rounds = 0;
    int rc = meta_sql_exec(sql, "BEGIN IMMEDIATE");

    if (rc != 0) {
        return rc;
    }
    do {
        rc = meta_sql_exec(sql, "PRAGMA incremental_vacuum(32)");
    } while (rc == 0 && ++n_rounds < MOVE_ROUNDS_MAX &&
             clock_mono_ms() < end_ms);
    if (rc == 0) {
        rc = meta_sql_exec(sql, "COMMIT");
    }
    if (sqlite3_get_autocommit(sql->handle) == 0) {
        (void)sqlite3_exec(sql->handle, "ROLLBACK", nullptr, nullptr, nullptr);
    }
    return rc;
}

/* Moving a page searches the list of free pages, so moving all of them takes
 * quadratic time. The rest of a mostly free file is rebuilt instead, which also
 * fills partly empty pages. */
static bool should_rebuild(const struct usage *usage,
                           const struct free_pages_policy *policy)
{
    return usage->content_size <= policy->rebuild_size_max &&
           (!usage->is_incremental ||
            (usage->content_size <= REBUILD_SIZE_MAX &&
             usage->free_size > 2 * usage->content_size));
}

/* The size of free pages that justifies the work. */
static uint64_t slack_of(const struct usage *usage,
                         const struct free_pages_policy *policy)
{
    uint64_t slack = usage->content_size / 100 * policy->slack_percent;

    if (!usage->is_incremental && slack < usage->content_size / 4) {
        slack = usage->content_size / 4;
    }
    return SLACK_MIN + slack;
}

int free_pages_release(struct meta_sql *sql,
                       const struct free_pages_policy *policy,
                       enum free_pages_result *ret_result)
{
    struct usage usage;
    int rc = get_usage(sql, &usage);

    *ret_result = FREE_PAGES_NONE;
    if (rc != 0 || usage.free_size <= slack_of(&usage, policy)) {
        return rc;
    }
    *ret_result = FREE_PAGES_DEFERRED;
    rc = should_rebuild(&usage, policy) ? sql_rebuild(sql) : -ENOSPC;
    if (rc == -ENOSPC && usage.is_incremental) {
        rc = move_pages(sql);
    }
    if (rc == 0) {
        *ret_result = FREE_PAGES_RELEASED;
    }
    return rc == -ENOSPC ? 0 : rc;
}
