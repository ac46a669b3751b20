#include "storaged/meta/query/meta_read_range.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/name_filter.h"
#include "proto/wire.h"
#include "storaged/meta/query/meta_read_internal.h"

/* Even a range with few names has room for those that the mount adds. */
constexpr unsigned FILTER_SIZE_MIN = 64;

struct scan {
    struct meta_reader *reader;           /* borrowed */
    const Gabion__LookupRequest *request; /* borrowed */
    size_t limit;
    size_t n;
    uint32_t hashes[NAME_FILTER_RANGE_MAX];
};

static sqlite3_stmt *select_names(const struct scan *scan,
                                  enum reader_statement which)
{
    const Gabion__LookupRequest *request = scan->request;
    sqlite3_stmt *rows =
        meta_reader_statement(scan->reader, which, SQL_VALUES(request->parent));

    meta_sql_bind_bytes(rows, 2, request->name.data, request->name.len);
    return rows;
}

static ProtobufCBinaryData name_of(sqlite3_stmt *row)
{
    const void *bytes = sqlite3_column_blob(row, 0);

    return wire_bytes(bytes, (size_t)sqlite3_column_bytes(row, 0));
}

static bool is_before(ProtobufCBinaryData a, ProtobufCBinaryData b)
{
    size_t length = MIN(a.len, b.len);
    int order = length > 0 ? memcmp(a.data, b.data, length) : 0;

    return order < 0 || (order == 0 && a.len < b.len);
}

static void add_name(struct scan *scan, ProtobufCBinaryData name)
{
    assert(scan->n < scan->limit);
    scan->hashes[scan->n++] = name_filter_hash(name.data, name.len);
}

/* Spend up to half of the limit on earlier names. */
static int scan_down(struct scan *scan, ProtobufCBinaryData *ret_first)
{
    sqlite3_stmt *rows = select_names(scan, READ_NAMES_BEFORE);
    int rc = 0;

    SQL_FOR_ROWS_WHILE (rows, &rc, ret_first->len == 0) {
        const ProtobufCBinaryData name = name_of(rows);

        add_name(scan, name);
        if (2 * scan->n >= scan->limit ||
            is_before(name, scan->request->range_first)) {
            rc = name.len > 0 ? wire_copy(ret_first, name.data, name.len)
                              : -EBADMSG;
        }
    }
    return rc;
}

static int scan_up(struct scan *scan, ProtobufCBinaryData *ret_end)
{
    const ProtobufCBinaryData end = scan->request->range_end;
    sqlite3_stmt *rows = select_names(scan, READ_NAMES_AFTER);
    int rc = 0;

    SQL_FOR_ROWS_WHILE (rows, &rc, ret_end->len == 0) {
        const ProtobufCBinaryData name = name_of(rows);

        if (scan->n < scan->limit && (end.len == 0 || is_before(name, end))) {
            add_name(scan, name);
        } else {
            rc = wire_copy(ret_end, name.data, name.len);
        }
    }
    return rc;
}

static int make_filter(const struct scan *scan, ProtobufCBinaryData *ret_filter)
{
    size_t size = MAX(scan->n * NAME_FILTER_BYTES_PER_NAME, FILTER_SIZE_MIN);
    uint8_t *filter = calloc(size, 1);

    if (filter == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < scan->n; i++) {
        name_filter_add(filter, size, scan->hashes[i]);
    }
    *ret_filter = (ProtobufCBinaryData){ size, filter };
    return 0;
}

int meta_read_range(struct meta_reader *reader,
                    const Gabion__LookupRequest *request,
                    Gabion__AttrReply *reply)
{
    struct scan scan = { .reader = reader,
                         .request = request,
                         .limit =
                             MIN(request->range_limit, NAME_FILTER_RANGE_MAX) };
    int rc = meta_reader_check_inode(reader, request->parent);

    if (rc == 0 && scan.limit > 0) {
        rc = scan_down(&scan, &reply->first_name);
    }
    if (rc == 0) {
        rc = scan_up(&scan, &reply->next_name);
    }
    if (rc == 0 && scan.limit > 0) {
        rc = make_filter(&scan, &reply->name_filter);
    }
    return rc == -EINPROGRESS ? -ENOENT : rc;
}
