#include "storaged/meta/query/meta_read_accounts.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/health/object_accounts.h"
#include "common/array.h"
#include "common/feature.h"
#include "common/object/objio.h"
#include "common/object/policy.h"
#include "storaged/meta/db/meta_slots.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/trash/rows/trash_rows.h"
#include "storaged/state/set_aside.h"

/* A page ends with the object at which it has this many objects and extents. */
constexpr unsigned PAGE_ROWS = 8192;

/* At most this many inline extents are examined, and as many old ones. The rest
 * stays metadata. */
constexpr unsigned INLINE_ROWS = 65536;

/* clang-format off */
/* An object counts as kept if a hold would keep it once it died (meta_hold.h). */
static const char objects_query[] =
    "SELECT session, serial, size, k, m, missing, unit,"
    " EXISTS (SELECT 1 FROM kept WHERE session = o.session AND serial = o.serial)"
    " OR EXISTS (SELECT 1 FROM hold WHERE left_ms > 0"
    " AND (sealed IS NULL OR o.born <= sealed)),"
    " EXISTS (SELECT 1 FROM loan WHERE session = o.session AND serial = o.serial)"
    " FROM object o WHERE (session, serial) > (?1, ?2) AND live > 0"
    " ORDER BY session, serial";

/* The bits of enum holder for the extent e of the inode i. The extents of a file
 * without a name die in the epoch in which it has lost the last one. */
#define HOLDERS \
    "iif(i.nlink > 0, 1, iif(i.orphan <> 0, 2, 4)) + 8 * (" \
    HISTORY_LAST_SEER("e.ino", "e.born", "iif(i.nlink > 0, 1 << 62, i.born)") \
    " IS NOT NULL)"

/* The source of a move of slots still accounts for the rows that its target is
 * importing (?3). */
#define IS_COUNTED(ino) " AND (?3 = 0 OR " META_SLOTS_SERVE("meta", ino) ")"

/* The spans of the object (?1, ?2). */
static const char spans_query[] =
    "SELECT object_offset, length, " HOLDERS
    " FROM extent e JOIN inode i ON i.ino = e.ino"
    " WHERE session = ?1 AND serial = ?2 AND session <> 0" IS_COUNTED("e.ino")
    " UNION ALL SELECT object_offset, length, 8 FROM old_extent"
    " WHERE session = ?1 AND serial = ?2 AND session <> 0" IS_COUNTED("ino")
    " AND " HISTORY_LAST_SEER("ino", "born", "died") " IS NOT NULL ORDER BY 1";

/* Sums of the inline data of the trash and of snapshots, with their holders. */
static const char inline_query[] =
    "SELECT sum(e.length), " HOLDERS
    " FROM (SELECT ino, offset FROM inline_data LIMIT ?1) d"
    " CROSS JOIN inode i ON i.ino = d.ino"
    " CROSS JOIN extent e ON e.ino = d.ino AND e.offset = d.offset"
    " WHERE i.nlink = 0 AND i.orphan = 0 GROUP BY 2"
    " UNION ALL SELECT sum(length), 8 FROM (SELECT ino, born, died, length"
    " FROM old_extent INDEXED BY old_extent_inline"
    " WHERE session = 0 AND length > 64 LIMIT ?1)"
    " WHERE " HISTORY_LAST_SEER("ino", "born", "died") " IS NOT NULL";
/* clang-format on */

static_assert(HOLDER_FILE == 1 && HOLDER_REMOVED == 2 && HOLDER_TRASH == 4 &&
              HOLDER_SNAPSHOT == 8);

int meta_read_reserved(
    struct meta_reader *reader,
    struct meta_reserved ret_sums[META_RESERVED_POLICIES_MAX],
    size_t *ret_n)
{
    sqlite3_stmt *rows = nullptr;
    uint32_t level = 0;
    int rc = meta_migrate_read_level(&reader->sql, &level);

    *ret_n = 0;
    if (rc != 0 || level < FEATURE_LEVEL_DORMANCY) {
        return rc;
    }
    rc = meta_sql_query(&reader->sql,
                        "SELECT policy, min(total(reserved), ?1) FROM inode"
                        " INDEXED BY inode_reserved WHERE reserved > 0"
                        " GROUP BY 1 ORDER BY 2 DESC LIMIT ?2",
                        SQL_VALUES(SET_ASIDE_MAX, META_RESERVED_POLICIES_MAX),
                        &rows);
    SQL_FOR_ROWS (rows, &rc) {
        ret_sums[(*ret_n)++] =
            (struct meta_reserved){ (uint32_t)meta_sql_u64(rows, 0),
                                    meta_sql_u64(rows, 1) };
    }
    return rc;
}

struct page {
    struct meta_reader *reader;                 /* borrowed */
    const Gabion__ReadAccountsRequest *request; /* borrowed */
    Gabion__ReadAccountsReply *reply;           /* borrowed */
    bool is_importing;
    size_t n_rows;
    struct object_span *spans; /* owned: of the current object */
    size_t n_spans;
    size_t capacity;
};

/* Spans that touch and have the same holders are joined. */
static int read_spans(struct page *page, const Gabion__ObjectUse *use)
{
    size_t ends[2 * HOLDER_SNAPSHOT] = { 0 }; /* after the last such span */
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(
        &page->reader->sql, spans_query,
        SQL_VALUES(use->session, use->serial, page->is_importing), &rows);

    page->n_spans = 0;
    SQL_FOR_ROWS (rows, &rc) {
        uint32_t from = (uint32_t)meta_sql_u64(rows, 0);
        uint32_t to = from + (uint32_t)meta_sql_u64(rows, 1);
        uint32_t holders = (uint32_t)meta_sql_u64(rows, 2);
        size_t end = ends[holders];

        assert(end == 0 || page->spans != nullptr);
        page->n_rows++;
        if (end > 0 && page->spans[end - 1].to >= from) {
            page->spans[end - 1].to = MAX(page->spans[end - 1].to, to);
            continue;
        }
        rc = ARRAY_RESERVE(&page->spans, &page->capacity, page->n_spans + 1);
        if (rc == 0) {
            page->spans[page->n_spans++] =
                (struct object_span){ from, to, holders };
            ends[holders] = page->n_spans;
        }
    }
    return rc;
}

/* Errors: -ENOMEM */
static int add_shared(struct page *page, const Gabion__ObjectUse *use)
{
    Gabion__ReadAccountsReply *reply = page->reply;
    size_t size = page->n_spans * sizeof *page->spans;
    Gabion__ObjectUse *copy = ARRAY_GROW(&reply->shared, reply->n_shared) == 0
                                  ? malloc(sizeof *copy)
                                  : nullptr;

    if (copy == nullptr) {
        return -ENOMEM;
    }
    *copy = *use;
    reply->shared[reply->n_shared++] = copy;
    if (size == 0) {
        return 0;
    }
    copy->span = malloc(size);
    if (copy->span == nullptr) {
        return -ENOMEM;
    }
    memcpy(copy->span, page->spans, size);
    copy->n_span = size / sizeof *copy->span;
    return 0;
}

static int add_object(struct page *page, sqlite3_stmt *row)
{
    const struct object_id id = meta_sql_object(row, 0);
    const struct objio_policy usual = { .k = page->request->k,
                                        .m = page->request->m };
    int64_t unit = sqlite3_column_int64(row, 6);
    Gabion__ObjectUse use = GABION__OBJECT_USE__INIT;
    int rc;

    use.session = id.session;
    use.serial = id.serial;
    use.size = (uint32_t)meta_sql_u64(row, 2);
    use.k = (uint32_t)meta_sql_u64(row, 3);
    use.m = (uint32_t)meta_sql_u64(row, 4);
    use.missing = (uint32_t)meta_sql_u64(row, 5);
    use.is_narrow = (unit & META_UNIT_NARROW) != 0;
    use.is_compressed = (unit & OBJECT_COMPRESSED) != 0;
    use.is_kept = sqlite3_column_int(row, 7) != 0;
    use.is_borrowed = object_id_shard(&id) != page->reader->db->id.shard;
    rc = read_spans(page, &use);
    if (++page->n_rows >= PAGE_ROWS) {
        page->reply->after_session = id.session;
        page->reply->after_serial = id.serial;
    }
    if (rc != 0 || use.is_borrowed || sqlite3_column_int(row, 8) != 0) {
        return rc != 0 ? rc : add_shared(page, &use);
    }
    object_accounts_add(&use, page->spans, page->n_spans, &usual,
                        use.is_compressed ? page->reply->compressed
                                          : page->reply->plain);
    return 0;
}

static int add_inline(struct meta_reader *reader, uint64_t sizes[ACCOUNTS])
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(&reader->sql, inline_query, SQL_VALUES(INLINE_ROWS),
                            &rows);

    SQL_FOR_ROWS (rows, &rc) {
        uint64_t holders = meta_sql_u64(rows, 1);

        sizes[holders == HOLDER_SNAPSHOT ? ACCOUNT_INLINE_SNAPSHOTS
              : holders == HOLDER_TRASH  ? ACCOUNT_INLINE_TRASH
                                         : ACCOUNT_INLINE_SEVERAL] +=
            meta_sql_u64(rows, 0);
    }
    return rc;
}

static int add_totals(struct page *page)
{
    uint32_t usual = policy_pack(page->request->k, page->request->m);
    struct meta_reserved sums[META_RESERVED_POLICIES_MAX];
    size_t n;
    int rc = meta_read_reserved(page->reader, sums, &n);

    for (size_t i = 0; i < n; i++) {
        uint32_t tier = policy_cold(sums[i].policy);

        tier = policy_k(tier) != 0 ? tier : usual;
        page->reply->reserved +=
            sums[i].size + sums[i].size / policy_k(tier) * policy_m(tier);
    }
    page->reply->has_trash = trash_is_on(page->reader->db);
    return rc != 0 ? rc : add_inline(page->reader, page->reply->plain);
}

static int read_page(struct page *page)
{
    const Gabion__ReadAccountsRequest *request = page->request;
    Gabion__ReadAccountsReply *reply = page->reply;
    Gabion__SlotState *state = nullptr;
    sqlite3_stmt *rows = nullptr;
    int rc = meta_slots_read_state(&page->reader->sql, &state);

    if (rc != 0) {
        return rc;
    }
    page->is_importing = state->phase == GABION__SLOT_PHASE__SLOTS_IMPORTING;
    gabion__slot_state__free_unpacked(state, nullptr);
    reply->plain = calloc(ACCOUNTS, sizeof *reply->plain);
    reply->compressed = calloc(ACCOUNTS, sizeof *reply->compressed);
    if (reply->plain == nullptr || reply->compressed == nullptr) {
        return -ENOMEM;
    }
    reply->n_plain = reply->n_compressed = ACCOUNTS;
    rc = request->after_session == 0 ? add_totals(page) : 0;
    if (rc != 0) {
        return rc;
    }
    rc = meta_sql_query(
        &page->reader->sql, objects_query,
        SQL_VALUES(request->after_session, request->after_serial), &rows);
    SQL_FOR_ROWS_WHILE (rows, &rc, reply->after_session == 0) {
        rc = add_object(page, rows);
    }
    return rc;
}

int meta_read_accounts(struct meta_reader *reader,
                       const Gabion__ReadAccountsRequest *request,
                       Gabion__ReadAccountsReply **ret_reply)
{
    Gabion__ReadAccountsReply *reply = malloc(sizeof *reply);
    struct page page = { .reader = reader, .request = request, .reply = reply };
    int rc = -EINVAL;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    gabion__read_accounts_reply__init(reply);
    if (meta_db_feature_level(reader->db) < FEATURE_LEVEL_DORMANCY) {
        rc = -EOPNOTSUPP;
    } else if (request->k > 0 && request->k <= EC_K_MAX &&
               request->m <= EC_M_MAX) {
        rc = read_page(&page);
    }
    free(page.spans);
    return meta_reader_finish(rc, &reply->base, &reply->error, ret_reply);
}
