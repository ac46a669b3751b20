/* Reads the layouts of files: their extents, and the objects that those refer
 * to. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "proto/stubs.pb-c.h"
#include "proto/wire.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/meta/db/meta_prealloc.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_cut.h"
#include "storaged/meta/query/meta_read_inline.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/query/meta_read_rewrite.h"

constexpr unsigned LAYOUT_MAX = 8192;

/* A layout reply ends after this many inline bytes, to limit the message size.
 */
constexpr unsigned LAYOUT_INLINE_MAX = 1u << 20;

/* Maximum extents of a file whose layout is added to the reply for another
 * file. */
constexpr unsigned ALSO_EXTENTS_MAX = 4;

static int add_extent(struct meta_reader *reader,
                      sqlite3_stmt *row,
                      struct meta_object_tally *objects,
                      Gabion__GetLayoutReply *reply)
{
    Gabion__Extent *extent = WIRE_ADD(reply, extent, extent);
    struct object_id id;
    size_t index;
    int rc;

    if (extent == nullptr) {
        return -ENOMEM;
    }
    extent->offset = meta_sql_u64(row, 0);
    extent->length = meta_sql_u64(row, 1);
    id.session = meta_sql_u64(row, 2);
    id.serial = meta_sql_u64(row, 3);
    if (id.session != 0 || id.serial != 0) {
        extent->object_offset = meta_sql_u64(row, 4);
    }
    if (id.session == 0) {
        extent->stream = id.serial;
        if (sqlite3_column_type(row, 5) != SQLITE_NULL) {
            return meta_reader_copy_bytes(&extent->data, row, 5);
        }
        rc = meta_read_inline_bytes(reader, reply->attr->ino, extent->offset,
                                    &extent->data);
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    rc = meta_object_tally_find(objects, &id, &index);
    extent->object = (uint32_t)index + 1;
    return rc;
}

static int read_object(struct meta_reader *reader,
                       const struct object_id *id,
                       Gabion__ObjectInfo *info)
{
    sqlite3_stmt *row = meta_reader_statement(
        reader, READ_OBJECT, SQL_VALUES(id->session, id->serial));
    uint8_t bytes[OBJECT_ID_SIZE];
    int rc = meta_sql_row(row);

    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    info->size = meta_sql_u64(row, 0);
    info->k = (uint32_t)sqlite3_column_int64(row, 1);
    info->m = (uint32_t)sqlite3_column_int64(row, 2);
    info->unit = (uint32_t)sqlite3_column_int64(row, 3);
    info->is_narrow = (sqlite3_column_int64(row, 3) & META_UNIT_NARROW) != 0;
    info->missing = (uint32_t)sqlite3_column_int64(row, 4);
    (void)sqlite3_reset(row);
    object_id_encode(id, bytes);
    return wire_copy(&info->id, bytes, sizeof bytes);
}

static int add_objects(struct meta_reader *reader,
                       const struct meta_object_tally *objects,
                       Gabion__GetLayoutReply *reply)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < objects->n; i++) {
        Gabion__ObjectInfo *info = WIRE_ADD(reply, object, object_info);

        if (info == nullptr) {
            return -ENOMEM;
        }
        rc = read_object(reader, &objects->changes[i].id, info);
    }
    return rc;
}

/* A page of a layout being read. */
struct page {
    const Gabion__GetLayoutRequest *request; /* borrowed */
    Gabion__GetLayoutReply *reply;           /* borrowed */
    struct meta_object_tally *objects;       /* borrowed: of the extents */
    size_t inline_bytes;
};

/* Reduce the extent to its part in [from, to). */
static void clip(Gabion__Extent *extent, uint64_t from, uint64_t to)
{
    uint64_t skip = from - MIN(from, extent->offset);

    extent->length = MIN(extent->length, to - extent->offset) - skip;
    extent->offset += skip;
    if (extent->object != 0 || extent->stream != 0) {
        extent->object_offset += skip;
    }
    if (skip + extent->length < extent->data.len) {
        extent->data.len = skip + extent->length;
    }
    if (skip > 0 && skip < extent->data.len) {
        extent->data.len -= skip;
        memmove(extent->data.data, extent->data.data + skip, extent->data.len);
    }
}

/* Add the parts in [from, to) of the extents that end after the requested
 * offset. Clears the reply's `end` if one does not fit. */
static int add_range(struct meta_reader *reader,
                     struct page *page,
                     uint64_t from,
                     uint64_t to)
{
    const Gabion__GetLayoutRequest *request = page->request;
    Gabion__GetLayoutReply *reply = page->reply;
    /* One extra row shows whether this is the end. */
    sqlite3_stmt *rows = meta_reader_statement(
        reader, READ_EXTENTS,
        SQL_VALUES(request->ino, MAX(from, request->offset),
                   (int64_t)request->limit + 1));
    int rc = 0;

    SQL_FOR_ROWS (rows, &rc) {
        if (meta_sql_u64(rows, 0) >= to) {
            break;
        }
        if (reply->n_extent == request->limit ||
            page->inline_bytes >= LAYOUT_INLINE_MAX) {
            reply->end = false;
            break;
        }
        rc = add_extent(reader, rows, page->objects, reply);
        if (rc != 0) {
            break;
        }
        clip(reply->extent[reply->n_extent - 1], from, to);
        page->inline_bytes += reply->extent[reply->n_extent - 1]->data.len;
    }
    return rc;
}

/* Add the extents between the file's cuts, from the requested offset on. */
static int add_between_cuts(struct meta_reader *reader, struct page *page)
{
    uint64_t from = page->request->offset;
    int rc = 0;

    while (rc == 0 && page->reply->end && from < INT64_MAX) {
        struct meta_cut cut = { INT64_MAX, INT64_MAX };

        rc = meta_read_cut(reader, page->request->ino, from, &cut);
        if (rc == 0 || rc == -ENOENT) {
            rc =
                from < cut.start ? add_range(reader, page, from, cut.start) : 0;
        }
        from = cut.end;
    }
    return rc;
}

/* Add the extents, up to the limits; their objects are left in `objects`. */
static int add_extents(struct meta_reader *reader,
                       const Gabion__GetLayoutRequest *request,
                       struct meta_object_tally *objects,
                       Gabion__GetLayoutReply *reply)
{
    struct page page = { request, reply, objects, 0 };
    struct meta_cut cut;
    int rc = meta_read_cut(reader, request->ino, 0, &cut);

    reply->end = true;
    if (rc == -ENOENT) {
        return add_range(reader, &page, 0, INT64_MAX);
    }
    return rc != 0 ? rc : add_between_cuts(reader, &page);
}

static int add_preallocated(struct meta_reader *reader,
                            const struct meta_inode *inode,
                            Gabion__GetLayoutReply *reply)
{
    reply->preallocated =
        calloc(META_PREALLOC_RANGES_MAX, 2 * sizeof *reply->preallocated);
    return reply->preallocated != nullptr
               ? meta_prealloc_list(&reader->sql, inode, reply->preallocated,
                                    &reply->n_preallocated)
               : -ENOMEM;
}

int meta_reader_layout(struct meta_reader *reader,
                       const Gabion__GetLayoutRequest *request,
                       const struct meta_inode *inode,
                       Gabion__GetLayoutReply *reply)
{
    struct meta_object_tally objects = { 0 };
    int rc = meta_reader_attr(reader, &reply->attr, inode);

    if (rc == 0 && request->lists_preallocated) {
        rc = add_preallocated(reader, inode, reply);
    }
    if (rc != 0) {
        return rc;
    }
    if (inode->allocated == 0 || request->offset > INT64_MAX) {
        reply->end = true;
        return 0;
    }
    rc = add_extents(reader, request, &objects, reply);
    if (rc == 0) {
        rc = add_objects(reader, &objects, reply);
    }
    meta_object_tally_close(&objects);
    return rc;
}

static int check_return(struct meta_reader *reader,
                        uint64_t ino,
                        Gabion__GetLayoutReply *reply)
{
    struct meta_rewrite_item note = { .ino = 0 };
    int rc = meta_read_rewrite_item(reader, ino - 1, &note);

    reply->has_no_return =
        note.ino != ino || (note.why & META_REWRITE_HOT) == 0;
    return rc == -ENOENT ? 0 : rc;
}

static int fill_layout(struct meta_reader *reader,
                       const void *request_ptr,
                       void *reply_ptr)
{
    const Gabion__GetLayoutRequest *request = request_ptr;
    struct meta_inode inode;
    int rc = meta_reader_inode(reader, request->ino, &inode);

    if (rc == 0 && !S_ISREG(inode.mode)) {
        rc = meta_inode_is_directory(&inode) ? -EISDIR : -EINVAL;
    }
    if (rc == 0 && request->session != 0) { /* jobs want the committed data */
        rc = meta_reader_check_lease(reader, &inode, request->session);
    }
    if (rc == 0 && request->checks_return && request->snapshot == 0) {
        rc = check_return(reader, request->ino, reply_ptr);
    }
    return rc != 0 ? rc
                   : meta_reader_layout(reader, request, &inode, reply_ptr);
}

static int check_layout(struct meta_reader *reader,
                        const void *request_ptr,
                        void *)
{
    const Gabion__GetLayoutRequest *request = request_ptr;

    return meta_reader_check(reader, READ_LOCK_INODE, request->ino, nullptr);
}

static int read_layout(struct meta_reader *reader,
                       const Gabion__GetLayoutRequest *request,
                       Gabion__GetLayoutReply **ret_reply)
{
    bool is_valid = request->limit > 0 && request->limit <= LAYOUT_MAX;

    return meta_reader_answer(
        reader, request->snapshot,
        (struct reader_steps){ is_valid ? fill_layout : nullptr, check_layout },
        request, &gabion__get_layout_reply__descriptor, ret_reply);
}

/* Add the layout of another file, if it is short and readable. Returns its size
 * in bytes. */
static size_t add_also(struct meta_reader *reader,
                       const Gabion__GetLayoutRequest *first,
                       uint64_t ino,
                       Gabion__GetLayoutReply *reply)
{
    ProtobufCBinaryData packed = { 0, nullptr };
    Gabion__GetLayoutReply *other;

    if (read_layout(reader,
                    &GET_LAYOUT_REQUEST(.ino = ino, .limit = ALSO_EXTENTS_MAX,
                                        .session = first->session,
                                        .snapshot = first->snapshot),
                    &other) != 0) {
        return 0;
    }
    (void)meta_reader_take_conflict(reader); /* not worth a recall */
    if (other->error == 0 && other->end) {
        packed.data = malloc(gabion__get_layout_reply__get_packed_size(other));
    }
    if (packed.data != nullptr) {
        packed.len = gabion__get_layout_reply__pack(other, packed.data);
        reply->also[reply->n_also++] = packed;
    }
    gabion__get_layout_reply__free_unpacked(other, nullptr);
    return packed.len;
}

int meta_read_layout(struct meta_reader *reader,
                     const Gabion__GetLayoutRequest *request,
                     Gabion__GetLayoutReply **ret_reply)
{
    Gabion__GetLayoutReply *reply;
    size_t size = 0;
    int rc = read_layout(reader, request, &reply);

    if (rc != 0) {
        return rc;
    }
    if (reply->error == 0 && request->n_also > 0) {
        reply->also = calloc(request->n_also, sizeof *reply->also);
    }
    for (size_t i = 0; reply->also != nullptr && i < request->n_also &&
                       size < LAYOUT_INLINE_MAX;
         i++) {
        size += add_also(reader, request, request->also[i], reply);
    }
    *ret_reply = reply;
    return 0;
}
