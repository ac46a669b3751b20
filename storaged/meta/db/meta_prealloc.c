#include "storaged/meta/db/meta_prealloc.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/mix64.h"
#include "storaged/meta/db/meta_db_internal.h"

/* Making room takes a query for each range, so it makes room for several. */
constexpr unsigned RANGES_LEFT_MAX = META_PREALLOC_RANGES_MAX - 32;

/* Where earlier searches have found a hole behind more than HINT_EXTENTS_MIN
 * extents, by a hash of the file and the start of the range. A hint only tells
 * the next search where to begin, so a wrong one changes no result. */
constexpr unsigned HINTS = 4096;
constexpr unsigned HINT_EXTENTS_MIN = 16;
static _Atomic uint64_t hole_hints[HINTS];

struct range {
    uint64_t from;
    uint64_t to; /* the first byte after it */
};

/* One change adds at most one range before the list is shortened again. */
struct ranges {
    struct range items[META_PREALLOC_RANGES_MAX + 1];
    size_t n;
};

/* ------------------------------------------------------------- the column */

static struct range decode(const void *value, size_t index)
{
    struct range range;

    memcpy(&range, (const uint8_t *)value + index * sizeof range, sizeof range);
    return (struct range){ le64toh(range.from), le64toh(range.to) };
}

struct meta_prealloc_span meta_prealloc_span_of(const void *value, size_t size)
{
    size_t n = size / sizeof(struct range);

    if (n == 0) {
        return (struct meta_prealloc_span){ .to = 0 };
    }
    return (struct meta_prealloc_span){ .from = decode(value, 0).from,
                                        .to = decode(value, n - 1).to,
                                        .has_gaps = n > 1 };
}

/* Errors: -EBADMSG the column violates P1 or P3 */
static int decode_all(const void *value, size_t size, struct ranges *ret_ranges)
{
    ret_ranges->n = size / sizeof(struct range);
    if (ret_ranges->n > META_PREALLOC_RANGES_MAX) {
        return -EBADMSG;
    }
    for (size_t i = 0; i < ret_ranges->n; i++) {
        const struct range range = decode(value, i);

        if (range.from >= range.to || range.to > INT64_MAX ||
            (i > 0 && range.from <= ret_ranges->items[i - 1].to)) {
            return -EBADMSG;
        }
        ret_ranges->items[i] = range;
    }
    return 0;
}

static int load(struct meta_sql *sql,
                const struct meta_inode *inode,
                struct ranges *ret_ranges)
{
    const struct meta_prealloc_span *span = &inode->preallocated;
    sqlite3_stmt *row = nullptr;
    int rc;

    ret_ranges->items[0] = (struct range){ span->from, span->to };
    ret_ranges->n = span->to != 0;
    if (!span->has_gaps) {
        return 0;
    }
    rc = meta_sql_query(sql, "SELECT preallocated FROM inode WHERE ino = ?1",
                        SQL_VALUES(inode->ino), &row);
    SQL_FOR_ROWS (row, &rc) {
        const void *value = sqlite3_column_blob(row, 0);

        rc =
            decode_all(value, (size_t)sqlite3_column_bytes(row, 0), ret_ranges);
    }
    return rc;
}

int meta_prealloc_list(struct meta_sql *sql,
                       const struct meta_inode *inode,
                       uint64_t ret_bounds[2 * META_PREALLOC_RANGES_MAX],
                       size_t *ret_n_bounds)
{
    struct ranges ranges;
    int rc = load(sql, inode, &ranges);

    *ret_n_bounds = 0;
    for (size_t i = 0; rc == 0 && i < ranges.n; i++) {
        ret_bounds[(*ret_n_bounds)++] = ranges.items[i].from;
        ret_bounds[(*ret_n_bounds)++] = ranges.items[i].to;
    }
    return rc;
}

static bool has_reservations(const struct meta_db *db)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_DORMANCY;
}

int meta_prealloc_write_reserved(struct meta_db *db,
                                 const struct meta_inode *inode)
{
    if (inode->reserved > inode->unwritten) {
        return -EBADMSG; /* P4 */
    }
    db->has_reserved_news = true;
    return has_reservations(db)
               ? meta_sql_change(
                     &db->writer,
                     "UPDATE inode SET reserved = nullif(?2, 0) WHERE ino = ?1",
                     SQL_VALUES(inode->ino, inode->reserved))
               : 0;
}

bool meta_prealloc_take_news(struct meta_db *db)
{
    return db->has_reserved_news &&
           atomic_exchange(&db->has_reserved_news, false);
}

int meta_prealloc_write_counts(struct meta_db *db,
                               const struct meta_inode *inode)
{
    int rc = meta_sql_change(&db->writer,
                             "UPDATE inode SET unwritten = ?2 WHERE ino = ?1",
                             SQL_VALUES(inode->ino, inode->unwritten));

    return rc != 0 ? rc : meta_prealloc_write_reserved(db, inode);
}

/* The ranges are left in the byte order of the column. `reserved` is left to
 * meta_inode_put(), which needs its old value for the usage. */
static int store(struct meta_db *db,
                 struct meta_inode *inode,
                 struct ranges *ranges)
{
    size_t size = ranges->n * sizeof(struct range);
    sqlite3_stmt *update;
    int rc = meta_sql_query(&db->writer,
                            "UPDATE inode SET unwritten = nullif(?2, 0),"
                            " preallocated = nullif(?3, x'') WHERE ino = ?1",
                            SQL_VALUES(inode->ino, inode->unwritten), &update);

    assert(ranges->n <= META_PREALLOC_RANGES_MAX);
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < ranges->n; i++) {
        ranges->items[i].from = htole64(ranges->items[i].from);
        ranges->items[i].to = htole64(ranges->items[i].to);
    }
    inode->preallocated = meta_prealloc_span_of(ranges->items, size);
    meta_sql_bind_bytes(update, 3, ranges->items, size);
    db->has_reserved_news = true;
    return meta_sql_run(update);
}

/* --------------------------------------------------------------- counting */

static struct range overlap(struct range a, struct range b)
{
    uint64_t from = MAX(a.from, b.from);

    return (struct range){ from, MAX(from, MIN(a.to, b.to)) };
}

/* The extents of the file ?1 that overlap [?2, ?3). */
#define OVERLAPPING_EXTENTS                                    \
    " FROM extent WHERE ino = ?1 AND offset < ?3"              \
    " AND offset + length > ?2 AND offset >= coalesce((SELECT" \
    " max(offset) FROM extent WHERE ino = ?1 AND offset <= ?2), ?2)"

/* Count the bytes of the range that no extent covers. If it includes the whole
 * file, the extents outside it are counted instead, which only cuts have. */
static int count_holes(struct meta_db *db,
                       const struct meta_inode *inode,
                       struct range range,
                       uint64_t *ret_size)
{
    bool is_whole = range.from == 0 && range.to >= MAX(inode->size, 1);
    const struct range counted =
        is_whole ? (struct range){ range.to, INT64_MAX } : range;
    int64_t sum = 0;
    int rc = 0;

    if (counted.from < counted.to && inode->allocated > 0) {
        rc = meta_sql_fetch(
            &db->writer,
            "SELECT coalesce(sum(min(offset + length, ?3) - max(offset, ?2)),"
            " 0)" OVERLAPPING_EXTENTS,
            SQL_VALUES(inode->ino, counted.from, counted.to), &sum);
    }
    *ret_size = range.to - range.from -
                (is_whole ? inode->allocated - (uint64_t)sum : (uint64_t)sum);
    return rc;
}

/* Raise `range->from` to its first byte that no extent covers, or to at least
 * its end. Add the extents before that to `*n_extents`. */
static int skip_data(struct meta_db *db,
                     uint64_t ino,
                     struct range *range,
                     size_t *n_extents)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(&db->writer,
                            "SELECT offset, length" OVERLAPPING_EXTENTS
                            " ORDER BY offset",
                            SQL_VALUES(ino, range->from, range->to), &rows);

    SQL_FOR_ROWS (rows, &rc) {
        if (meta_sql_u64(rows, 0) > range->from) {
            break;
        }
        range->from = meta_sql_u64(rows, 0) + meta_sql_u64(rows, 1);
        ++*n_extents;
    }
    return rc;
}

static int find_hole(struct meta_db *db,
                     uint64_t ino,
                     struct range range,
                     bool *ret_has_hole)
{
    _Atomic uint64_t *hint =
        &hole_hints[mix64(mix64(ino) + range.from) % HINTS];
    uint64_t hinted = *hint;
    uint64_t start =
        hinted > range.from && hinted < range.to ? hinted : range.from;
    struct range rest = { start, range.to };
    size_t n_extents = 0;
    int rc = skip_data(db, ino, &rest, &n_extents);

    if (rc == 0 && rest.from >= rest.to && start > range.from) {
        rest = (struct range){ range.from, start };
        rc = skip_data(db, ino, &rest, &n_extents);
    }
    *ret_has_hole = rest.from < rest.to;
    if (*ret_has_hole && n_extents > HINT_EXTENTS_MIN) {
        *hint = rest.from;
    }
    return rc;
}

/* The preallocated bytes within a range. */
struct count {
    uint64_t all;
    uint64_t unwritten;
};

static int count_within(struct meta_db *db,
                        const struct meta_inode *inode,
                        const struct ranges *ranges,
                        struct range range,
                        struct count *ret_count)
{
    bool has_all = range.from <= inode->preallocated.from &&
                   inode->preallocated.to <= range.to;
    int rc = 0;

    *ret_count = (struct count){ .unwritten = has_all ? inode->unwritten : 0 };
    for (size_t i = 0; rc == 0 && i < ranges->n; i++) {
        const struct range part = overlap(ranges->items[i], range);
        uint64_t size = 0;

        rc = has_all ? 0 : count_holes(db, inode, part, &size);
        ret_count->all += part.to - part.from;
        ret_count->unwritten += size;
    }
    return rc;
}

static bool touches(const struct meta_inode *inode, uint64_t from, uint64_t to)
{
    return from < to && from < inode->preallocated.to &&
           inode->preallocated.from < to;
}

/* ---------------------------------------------------------------- changes */

/* Put `n_new` ranges in the place of those from `first` to before `end`. */
static void replace(struct ranges *ranges,
                    size_t first,
                    size_t end,
                    const struct range *new,
                    size_t n_new)
{
    assert(ranges->n - (end - first) + n_new <= META_PREALLOC_RANGES_MAX + 1);
    memmove(ranges->items + first + n_new, ranges->items + end,
            (ranges->n - end) * sizeof *new);
    memcpy(ranges->items + first, new, n_new * sizeof *new);
    ranges->n = ranges->n - (end - first) + n_new;
}

/* Preallocate the range, and add its holes to `unwritten`. */
static int join(struct meta_db *db,
                struct meta_inode *inode,
                struct ranges *ranges,
                struct range range)
{
    uint64_t next = range.from; /* the first byte that is not counted yet */
    struct range all = range;
    size_t first = 0;
    size_t end;
    uint64_t size;
    int rc = 0;

    while (first < ranges->n && ranges->items[first].to < range.from) {
        first++;
    }
    for (end = first;
         rc == 0 && end < ranges->n && ranges->items[end].from <= range.to;
         end++) {
        const struct range old = ranges->items[end];

        rc = count_holes(db, inode, (struct range){ next, MAX(next, old.from) },
                         &size);
        inode->unwritten += size;
        next = old.to;
        all = (struct range){ MIN(all.from, old.from), MAX(all.to, old.to) };
    }
    if (rc == 0) {
        rc = count_holes(db, inode, (struct range){ next, all.to }, &size);
        inode->unwritten += size;
        replace(ranges, first, end, &all, 1);
    }
    return rc;
}

static struct range smallest_gap(const struct ranges *ranges)
{
    struct range smallest = { 0, UINT64_MAX };

    for (size_t i = 1; i < ranges->n; i++) {
        const struct range gap = { ranges->items[i - 1].to,
                                   ranges->items[i].from };

        if (gap.to - gap.from < smallest.to - smallest.from) {
            smallest = gap;
        }
    }
    return smallest;
}

/* Restore P3, and store the ranges. */
static int finish(struct meta_db *db,
                  struct meta_inode *inode,
                  struct ranges *ranges)
{
    bool is_full = ranges->n > META_PREALLOC_RANGES_MAX;
    int rc = 0;

    if (is_full) {
        size_t n_kept = 0;

        for (size_t i = 0; rc == 0 && i < ranges->n; i++) {
            bool has_hole;

            rc = find_hole(db, inode->ino, ranges->items[i], &has_hole);
            ranges->items[n_kept] = ranges->items[i];
            n_kept += has_hole;
        }
        ranges->n = n_kept;
    }
    while (rc == 0 && is_full && ranges->n > RANGES_LEFT_MAX) {
        rc = join(db, inode, ranges, smallest_gap(ranges));
    }
    return rc != 0 ? rc : store(db, inode, ranges);
}

/* A file whose ranges are all written needs none, unless a cut still has to
 * remove some of those extents. */
static int drop_if_written(struct meta_db *db, struct meta_inode *inode)
{
    int64_t has_cut = 0;
    int rc = 0;

    if (inode->unwritten == 0) {
        rc = meta_sql_fetch(&db->writer,
                            "SELECT EXISTS (SELECT 1 FROM cut WHERE ino = ?1)",
                            SQL_VALUES(inode->ino), &has_cut);
    }
    return rc != 0 || inode->unwritten > 0 || has_cut != 0
               ? rc
               : store(db, inode, &(struct ranges){ .n = 0 });
}

static void reserve(struct meta_inode *inode, uint64_t size)
{
    inode->reserved = MIN(inode->reserved + size, META_RESERVED_MAX);
}

/* These bytes have been written or freed. */
static void use_up(struct meta_inode *inode, uint64_t size)
{
    inode->unwritten -= size;
    inode->reserved -= MIN(inode->reserved, size);
}

/* As join(), and reserve the holes of the range. Those that were preallocated
 * before count as reserved as far as the file's reservation goes. */
static int join_reserved(struct meta_db *db,
                         struct meta_inode *inode,
                         struct ranges *ranges,
                         struct range range)
{
    uint64_t unwritten = inode->unwritten;
    struct count old = { .all = 0 };
    int rc = inode->reserved < unwritten
                 ? count_within(db, inode, ranges, range, &old)
                 : 0;

    if (rc == 0) {
        rc = join(db, inode, ranges, range);
    }
    reserve(inode, inode->unwritten - unwritten + old.unwritten -
                       MIN(old.unwritten, inode->reserved));
    return rc;
}

int meta_prealloc_add(struct meta_db *db,
                      struct meta_inode *inode,
                      uint64_t from,
                      uint64_t to,
                      bool reserves)
{
    const struct range range = { from, to };
    struct ranges ranges;
    int rc;

    assert(from <= to && to <= INT64_MAX);
    if (from == to || meta_db_feature_level(db) < FEATURE_LEVEL_NARROW) {
        return 0;
    }
    rc = load(&db->writer, inode, &ranges);
    if (rc == 0) {
        rc = reserves && has_reservations(db)
                 ? join_reserved(db, inode, &ranges, range)
                 : join(db, inode, &ranges, range);
    }
    if (rc == 0) {
        rc = finish(db, inode, &ranges);
    }
    return rc != 0 ? rc : drop_if_written(db, inode);
}

static void subtract(struct ranges *ranges, struct range range)
{
    for (size_t i = ranges->n; i-- > 0;) {
        const struct range old = ranges->items[i];
        struct range rest[2];
        size_t n_rest = 0;

        if (old.to <= range.from || range.to <= old.from) {
            continue;
        }
        if (old.from < range.from) {
            rest[n_rest++] = (struct range){ old.from, range.from };
        }
        if (range.to < old.to) {
            rest[n_rest++] = (struct range){ range.to, old.to };
        }
        replace(ranges, i, i + 1, rest, n_rest);
    }
}

int meta_prealloc_remove(struct meta_db *db,
                         struct meta_inode *inode,
                         uint64_t from,
                         uint64_t to)
{
    const struct range range = { from, to };
    struct count count = { .all = 0 };
    struct ranges ranges;
    int rc;

    if (!touches(inode, from, to)) {
        return 0;
    }
    rc = load(&db->writer, inode, &ranges);
    if (rc == 0) {
        rc = count_within(db, inode, &ranges, range, &count);
    }
    if (rc != 0 || count.unwritten > inode->unwritten) {
        return rc != 0 ? rc : -EBADMSG;
    }
    use_up(inode, count.unwritten);
    subtract(&ranges, range);
    return finish(db, inode, &ranges);
}

int meta_prealloc_note_trim(struct meta_db *db,
                            struct meta_inode *inode,
                            uint64_t from,
                            uint64_t to)
{
    struct count count = { .all = 0 };
    struct ranges ranges;
    int rc;

    if (!touches(inode, from, to)) {
        return 0;
    }
    rc = load(&db->writer, inode, &ranges);
    if (rc == 0) {
        rc = count_within(db, inode, &ranges, (struct range){ from, to },
                          &count);
    }
    inode->unwritten += count.all - count.unwritten;
    if (has_reservations(db)) {
        reserve(inode, count.all - count.unwritten);
    }
    return rc;
}

int meta_prealloc_note_extent(struct meta_db *db,
                              struct meta_inode *inode,
                              uint64_t from,
                              uint64_t to)
{
    struct ranges ranges;
    uint64_t size = 0;
    int rc;

    if (!touches(inode, from, to)) {
        return 0;
    }
    rc = load(&db->writer, inode, &ranges);
    for (size_t i = 0; rc == 0 && i < ranges.n; i++) {
        const struct range part =
            overlap(ranges.items[i], (struct range){ from, to });

        size += part.to - part.from;
    }
    if (rc != 0 || size > inode->unwritten) {
        return rc != 0 ? rc : -EBADMSG;
    }
    use_up(inode, size);
    return drop_if_written(db, inode);
}
