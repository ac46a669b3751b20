/* Compares the layouts of a file in two snapshots. Bytes that both have are the
 * same unless their extent was born after the older one (history.h, H2, H4). */
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "proto/wire.h"
#include "storaged/meta/query/meta_read_cut.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/snapshot/changes.h"

constexpr int COLUMN_BORN = 6; /* of READ_EXTENTS in a snapshot */

/* Data of a file, or a hole. */
struct span {
    uint64_t start;
    uint64_t end;
    uint64_t born;
    bool is_hole;
};

/* The data that one snapshot has within the page. */
struct side {
    struct span *spans; /* owned, ascending */
    size_t n;
    size_t next;
    struct meta_cut cut; /* the last one that was read */
};

/* Add the parts of an extent that no cut hides. */
static int add_extent(struct meta_reader *reader,
                      uint64_t ino,
                      struct span extent,
                      struct side *side)
{
    int rc = 0;

    for (; rc == 0 && extent.start < extent.end; extent.start = side->cut.end) {
        if (side->cut.end <= extent.start) {
            side->cut = (struct meta_cut){ UINT64_MAX, UINT64_MAX };
            rc = meta_read_cut(reader, ino, extent.start, &side->cut);
            rc = rc == -ENOENT ? 0 : rc;
        }
        if (rc == 0 && extent.start < side->cut.start &&
            (rc = ARRAY_GROW(&side->spans, side->n)) == 0) {
            side->spans[side->n] = extent;
            side->spans[side->n++].end = MIN(extent.end, side->cut.start);
        }
    }
    return rc;
}

/* Read the extents in the reader's view. The limit lowers the page's `*end`. */
static int read_side(struct meta_reader *reader,
                     const Gabion__ChangedRangesRequest *request,
                     struct side *side,
                     uint64_t *end)
{
    sqlite3_stmt *rows = meta_reader_statement(
        reader, READ_EXTENTS,
        SQL_VALUES(request->ino, request->offset, request->limit));
    struct span extent = { 0 };
    uint32_t n = 0;
    int rc = 0;

    SQL_FOR_ROWS_WHILE (rows, &rc, extent.end < *end) {
        extent.start = meta_sql_u64(rows, 0);
        extent.end = extent.start + meta_sql_u64(rows, 1);
        extent.born = meta_sql_u64(rows, COLUMN_BORN);
        if (++n == request->limit) {
            *end = MIN(*end, extent.end);
        }
        rc = add_extent(reader, request->ino, extent, side);
    }
    return rc;
}

/* The span that contains `offset`, which must not decrease between calls. */
static struct span span_at(struct side *side, uint64_t offset)
{
    struct span hole = { offset, UINT64_MAX, 0, true };

    while (side->next < side->n && side->spans[side->next].end <= offset) {
        side->next++;
    }
    if (side->next == side->n) {
        return hole;
    }
    hole.end = side->spans[side->next].start;
    return hole.end > offset ? hole : side->spans[side->next];
}

static int add_range(Gabion__ChangedRangesReply *reply, struct span span)
{
    Gabion__ChangedRange *range =
        reply->n_range > 0 ? reply->range[reply->n_range - 1] : nullptr;

    if (range == nullptr || range->offset + range->length != span.start ||
        range->is_hole != span.is_hole) {
        range = WIRE_ADD(reply, range, changed_range);
        if (range == nullptr) {
            return -ENOMEM;
        }
        range->offset = span.start;
        range->is_hole = span.is_hole;
    }
    range->length = span.end - range->offset;
    return 0;
}

static int fill_ranges(struct meta_reader *reader,
                       const void *request_ptr,
                       void *reply_ptr)
{
    const Gabion__ChangedRangesRequest *request = request_ptr;
    Gabion__ChangedRangesReply *reply = reply_ptr;
    struct side older = { 0 };
    struct side newer = { 0 };
    struct meta_inode inode;
    uint64_t end;
    int rc = meta_reader_inode(reader, request->ino, &inode);

    if (rc != 0) {
        return rc;
    }
    end = inode.size;
    rc = read_side(reader, request, &newer, &end);
    if (rc == 0 && request->older != 0 &&
        (rc = meta_reader_view(reader, request->older)) == 0) {
        rc = meta_reader_covers(reader, request->ino)
                 ? read_side(reader, request, &older, &end)
                 : -EXDEV;
    }
    for (uint64_t offset = request->offset; rc == 0 && offset < end;) {
        struct span before = span_at(&older, offset);
        struct span after = span_at(&newer, offset);

        after.start = offset;
        after.end = MIN(MIN(after.end, before.end), end);
        if (after.is_hole != before.is_hole || after.born > request->older) {
            rc = add_range(reply, after);
        }
        offset = after.end;
    }
    reply->next = end < inode.size ? end : 0;
    free(older.spans);
    free(newer.spans);
    return rc;
}

int changes_ranges(struct meta_reader *reader,
                   const Gabion__ChangedRangesRequest *request,
                   Gabion__ChangedRangesReply **ret_reply)
{
    bool is_valid = request->older < request->newer &&
                    request->offset <= INT64_MAX && request->limit > 0 &&
                    request->limit <= INSPECT_EXTENTS_MAX;

    return meta_reader_answer(
        reader, request->newer,
        (struct reader_steps){ is_valid ? fill_ranges : nullptr, nullptr },
        request, &gabion__changed_ranges_reply__descriptor, ret_reply);
}
