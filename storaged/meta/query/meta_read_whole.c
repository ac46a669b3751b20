#include "storaged/meta/query/meta_read_whole.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/name_order.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/query/meta_read_retention.h"

/* The columns of READ_INFO and READ_BY_NAME that precede those of the inode. */
enum column {
    COLUMN_VERSION_OFFSET,
    COLUMN_ANNOTATION,
    COLUMN_NAME, /* from here on READ_BY_NAME only */
    COLUMN_ENTRY_INO,
    COLUMN_ENTRY_TYPE
};

/* Upper bound for the encoded size of an object extent and its object. */
constexpr unsigned EXTENT_SIZE = 96;

/* The most elements of InodeInfo.link, and the same bound for each. */
constexpr unsigned LINKS_LISTED_MAX = 1024;
constexpr unsigned LINK_SIZE = 288;

/* -------------------------------------------------------------- InodeInfo */

/* Free all that the message says about the inode. The name is kept. */
static void info_clear(Gabion__InodeInfo *info)
{
    ProtobufCBinaryData name = info->name;

    gabion__attr__free_unpacked(info->attr, nullptr);
    gabion__get_layout_reply__free_unpacked(info->layout, nullptr);
    free(info->annotation.data);
    free(info->retention);
    for (size_t i = 0; i < info->n_link; i++) {
        gabion__found_name__free_unpacked(info->link[i], nullptr);
    }
    free(info->link);
    gabion__inode_info__init(info);
    info->name = name;
}

static int set_partial(Gabion__InodeInfo *info, uint64_t ino, uint32_t mode)
{
    const struct meta_inode inode = { .ino = ino, .mode = mode & S_IFMT };

    info->attr = meta_inode_attr(&inode);
    return info->attr != nullptr ? 0 : -ENOMEM;
}

/* `inode` has been read from `row`. An `annotation_max` of 0 is no limit. */
static int set_complete(Gabion__InodeInfo *info,
                        const struct meta_inode *inode,
                        sqlite3_stmt *row,
                        uint32_t annotation_max)
{
    size_t size = (size_t)sqlite3_column_bytes(row, COLUMN_ANNOTATION);

    info->attr = meta_inode_attr(inode);
    if (info->attr == nullptr) {
        return -ENOMEM;
    }
    info->content_version =
        inode->data_version - meta_sql_u64(row, COLUMN_VERSION_OFFSET);
    info->is_annotation_cut = annotation_max != 0 && size > annotation_max;
    size = info->is_annotation_cut ? annotation_max : size;
    return wire_copy(&info->annotation,
                     sqlite3_column_blob(row, COLUMN_ANNOTATION), size);
}

static bool is_complete(const Gabion__InodeInfo *info)
{
    return info->attr != nullptr && info->attr->data_version != 0;
}

/* Check that the session may read the entries of `ino`. Errors: -ENOENT,
 * -ENOTDIR, -EINPROGRESS */
static int check_directory(struct meta_reader *reader,
                           uint64_t ino,
                           uint64_t session)
{
    struct meta_inode inode;
    int rc = meta_reader_inode(reader, ino, &inode);

    if (rc != 0 || !meta_inode_is_directory(&inode)) {
        return rc != 0 ? rc : -ENOTDIR;
    }
    return inode.nlink > 0 ? meta_reader_check_lease(reader, &inode, session)
                           : -ENOENT;
}

/* ----------------------------------------------------------------- Inspect */

static int add_layout(struct meta_reader *reader,
                      const Gabion__InodeQuery *query,
                      const struct meta_inode *inode,
                      Gabion__InodeInfo *info)
{
    info->layout = malloc(sizeof *info->layout);
    if (info->layout == nullptr) {
        return -ENOMEM;
    }
    gabion__get_layout_reply__init(info->layout);
    return meta_reader_layout(reader,
                              &GET_LAYOUT_REQUEST(.ino = inode->ino,
                                                  .offset = query->offset,
                                                  .limit = query->n_extents),
                              inode, info->layout);
}

/* `row` has the name, or is NULL. */
static int add_link(Gabion__InodeInfo *info, uint64_t parent, sqlite3_stmt *row)
{
    Gabion__FoundName *link = wire_new(&gabion__found_name__descriptor);

    if (link == nullptr) {
        return -ENOMEM;
    }
    link->parent = parent;
    info->link[info->n_link++] = link;
    return row != nullptr ? meta_reader_copy_bytes(&link->name, row, 1) : 0;
}

/* See storaged/meta/usage/rows/parents.h. */
static int add_links(struct meta_reader *reader,
                     const struct meta_inode *inode,
                     Gabion__InodeInfo *info)
{
    sqlite3_stmt *rows = nullptr;
    int rc = 0;

    if ((inode->flags & META_INODE_COUNTED) == 0 || reader->snapshot != 0) {
        return 0;
    }
    info->link = calloc(LINKS_LISTED_MAX, sizeof(Gabion__FoundName *));
    if (info->link == nullptr) {
        return -ENOMEM;
    }
    if ((inode->flags & META_INODE_IMPLIED) != 0) {
        rc = add_link(info, inode->parent, nullptr);
    }
    if (rc == 0) {
        rc = meta_sql_query(
            &reader->sql, "SELECT parent, name FROM link WHERE ino = ? LIMIT ?",
            SQL_VALUES(inode->ino, LINKS_LISTED_MAX - 1), &rows);
    }
    SQL_FOR_ROWS (rows, &rc) {
        rc = add_link(info, meta_sql_u64(rows, 0), rows);
    }
    return rc;
}

/* Describe the inode `ino` of this shard, which the query has led to. */
static int inspect_inode(struct meta_reader *reader,
                         uint64_t session,
                         const Gabion__InodeQuery *query,
                         uint64_t ino,
                         Gabion__InodeInfo *info)
{
    sqlite3_stmt *row =
        meta_reader_statement(reader, READ_INFO, SQL_VALUES(ino));
    struct meta_inode inode;
    int rc = meta_reader_check_home(reader, ino);

    if (rc == 0) {
        rc = meta_sql_row(row);
    }
    if (rc != 0) {
        return rc;
    }
    meta_inode_from_row(row, COLUMN_ANNOTATION + 1, &inode);
    if (query->name.len > 0 && meta_reader_is_leased(&inode, session)) {
        rc = set_partial(info, ino, inode.mode);
    } else {
        rc = meta_reader_check_lease(reader, &inode, session);
        rc = rc != 0 ? rc : set_complete(info, &inode, row, 0);
        rc = rc != 0 ? rc : meta_read_retention(reader, &inode, info);
        info->n_xattrs = inode.n_xattrs;
    }
    (void)sqlite3_reset(row);
    if (rc == 0 && query->wants_names && S_ISREG(inode.mode)) {
        rc = add_links(reader, &inode, info);
    }
    if (query->writer != 0) {
        info->foreign_data_version =
            meta_inode_foreign_version(&inode.last_write, query->writer);
        info->foreign_attr_version =
            meta_inode_foreign_version(&inode.last_set, query->writer);
    }
    return rc == 0 && query->n_extents > 0 && S_ISREG(inode.mode) &&
                   is_complete(info)
               ? add_layout(reader, query, &inode, info)
               : rc;
}

static int inspect_name(struct meta_reader *reader,
                        uint64_t session,
                        const Gabion__InodeQuery *query,
                        Gabion__InodeInfo *info)
{
    struct meta_inode entry;
    int rc = check_directory(reader, query->ino, session);

    if (rc == 0) {
        rc = meta_reader_entry(reader, query->ino, &query->name, &entry);
    }
    if (rc != 0) {
        return rc;
    }
    if (!meta_reader_owns(reader, entry.ino)) {
        return set_partial(info, entry.ino, entry.mode);
    }
    rc = inspect_inode(reader, session, query, entry.ino, info);
    return rc == -ENOENT ? -EBADMSG : rc;
}

/* Record the outcome of a query. Returns what remains as the outcome of the
 * request: a failure of the database, or -EINPROGRESS for a sole query, which
 * makes the request wait. */
static int end_query(const Gabion__InspectRequest *request,
                     Gabion__InodeInfo *info,
                     int rc)
{
    if (rc == -EINPROGRESS && request->n_query > 1) {
        rc = -EAGAIN;
    }
    if (rc != -ENOENT && rc != -ENOTDIR && rc != -EAGAIN) {
        return rc;
    }
    info_clear(info);
    info->error = -rc;
    return 0;
}

static size_t estimate_size(const Gabion__InodeInfo *info)
{
    size_t size = info->annotation.len + info->n_link * LINK_SIZE;

    for (size_t i = 0; info->layout != nullptr && i < info->layout->n_extent;
         i++) {
        size += EXTENT_SIZE + info->layout->extent[i]->data.len;
    }
    return size;
}

static int fill_inspect(struct meta_reader *reader,
                        const void *request_ptr,
                        void *reply_ptr)
{
    const Gabion__InspectRequest *request = request_ptr;
    Gabion__InspectReply *reply = reply_ptr;
    size_t size = 0;
    int rc = 0;

    reply->info = calloc(request->n_query, sizeof(Gabion__InodeInfo *));
    if (reply->info == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; rc == 0 && i < request->n_query; i++) {
        const Gabion__InodeQuery *query = request->query[i];
        Gabion__InodeInfo *info = wire_new(&gabion__inode_info__descriptor);

        if (info == nullptr) {
            return -ENOMEM;
        }
        reply->info[reply->n_info++] = info;
        if (size >= META_WHOLE_REPLY_SIZE) {
            rc = -EAGAIN;
        } else if (query->name.len > 0) {
            rc = inspect_name(reader, request->session, query, info);
        } else {
            rc = inspect_inode(reader, request->session, query, query->ino,
                               info);
        }
        rc = end_query(request, info, rc);
        size += estimate_size(info);
    }
    return rc;
}

static int check_query(struct meta_reader *reader,
                       const Gabion__InodeQuery *query,
                       const Gabion__InodeInfo *info)
{
    int rc = meta_reader_check(reader, READ_LOCK_INODE, query->ino, nullptr);

    if (rc == 0 && query->name.len > 0) {
        rc =
            meta_reader_check(reader, READ_LOCK_NAME, query->ino, &query->name);
    }
    return rc == 0 && is_complete(info)
               ? meta_reader_check_inode(reader, info->attr->ino)
               : rc;
}

static int check_inspect(struct meta_reader *reader,
                         const void *request_ptr,
                         void *reply_ptr)
{
    const Gabion__InspectRequest *request = request_ptr;
    Gabion__InspectReply *reply = reply_ptr;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < reply->n_info; i++) {
        rc = check_query(reader, request->query[i], reply->info[i]);
        rc = end_query(request, reply->info[i], rc);
    }
    return rc;
}

int meta_read_inspect(struct meta_reader *reader,
                      const Gabion__InspectRequest *request,
                      Gabion__InspectReply **ret_reply)
{
    return meta_reader_answer(
        reader, request->snapshot,
        (struct reader_steps){ fill_inspect, check_inspect }, request,
        &gabion__inspect_reply__descriptor, ret_reply);
}

/* -------------------------------------------------------------- ListByName */

/* Step to the next entry. Errors: -ENOENT no further name has the prefix */
static int next_entry(sqlite3_stmt *rows, const ProtobufCBinaryData *prefix)
{
    int rc = meta_sql_row(rows);

    if (rc != 0 || prefix->len == 0) {
        return rc;
    }
    return (size_t)sqlite3_column_bytes(rows, COLUMN_NAME) >= prefix->len &&
                   memcmp(sqlite3_column_blob(rows, COLUMN_NAME), prefix->data,
                          prefix->len) == 0
               ? 0
               : -ENOENT;
}

static int add_entry(struct meta_reader *reader,
                     sqlite3_stmt *row,
                     const Gabion__ListByNameRequest *request,
                     Gabion__ListByNameReply *reply)
{
    Gabion__InodeInfo *info = wire_new(&gabion__inode_info__descriptor);
    struct meta_inode inode; /* all 0 if it is on another shard */
    int rc;

    if (info == nullptr) {
        return -ENOMEM;
    }
    reply->entry[reply->n_entry++] = info;
    rc = meta_reader_copy_bytes(&info->name, row, COLUMN_NAME);
    if (rc != 0) {
        return rc;
    }
    meta_inode_from_row(row, COLUMN_ENTRY_TYPE + 1, &inode);
    if (inode.ino != 0 && meta_reader_owns(reader, inode.ino) &&
        !meta_reader_is_leased(&inode, request->session)) {
        rc = set_complete(info, &inode, row, request->annotation_max);
        return rc != 0 ? rc : meta_read_retention(reader, &inode, info);
    }
    return set_partial(info, meta_sql_u64(row, COLUMN_ENTRY_INO),
                       (uint32_t)sqlite3_column_int64(row, COLUMN_ENTRY_TYPE));
}

static int fill_list(struct meta_reader *reader,
                     const void *request_ptr,
                     void *reply_ptr)
{
    const Gabion__ListByNameRequest *request = request_ptr;
    Gabion__ListByNameReply *reply = reply_ptr;
    const ProtobufCBinaryData *start =
        name_order_compare(&request->from, &request->prefix) > 0
            ? &request->from
            : &request->prefix;
    sqlite3_stmt *rows;
    size_t size = 0;
    int rc = check_directory(reader, request->ino, request->session);

    if (rc == 0 && request->wants_directory) {
        const Gabion__InodeQuery plain = GABION__INODE_QUERY__INIT;

        reply->directory = wire_new(&gabion__inode_info__descriptor);
        rc = reply->directory != nullptr
                 ? inspect_inode(reader, request->session, &plain, request->ino,
                                 reply->directory)
                 : -ENOMEM;
    }
    if (rc != 0) {
        return rc;
    }
    reply->entry = calloc(request->limit, sizeof(Gabion__InodeInfo *));
    if (reply->entry == nullptr) {
        return -ENOMEM;
    }
    rows =
        meta_reader_statement(reader, READ_BY_NAME, SQL_VALUES(request->ino));
    meta_sql_bind_bytes(rows, 2, start->data, start->len);
    /* One extra row shows whether this is the end. */
    while ((rc = next_entry(rows, &request->prefix)) == 0 &&
           reply->n_entry < request->limit && size < META_WHOLE_REPLY_SIZE) {
        rc = add_entry(reader, rows, request, reply);
        if (rc != 0) {
            break;
        }
        size += estimate_size(reply->entry[reply->n_entry - 1]);
    }
    reply->end = rc == -ENOENT;
    (void)sqlite3_reset(rows);
    return rc == -ENOENT ? 0 : rc;
}

/* An entry whose inode is about to change becomes partial. */
static int check_entry(struct meta_reader *reader, Gabion__InodeInfo *info)
{
    uint64_t ino = info->attr->ino;
    uint32_t mode = info->attr->mode;
    int rc = meta_reader_check_inode(reader, ino);

    if (rc != -EINPROGRESS) {
        return rc;
    }
    info_clear(info);
    return set_partial(info, ino, mode);
}

static int check_list(struct meta_reader *reader,
                      const void *request_ptr,
                      void *reply_ptr)
{
    const Gabion__ListByNameRequest *request = request_ptr;
    Gabion__ListByNameReply *reply = reply_ptr;
    int rc = meta_reader_check_inode(reader, request->ino);

    for (size_t i = 0; rc == 0 && i < reply->n_entry; i++) {
        if (is_complete(reply->entry[i])) {
            rc = check_entry(reader, reply->entry[i]);
        }
    }
    return rc;
}

int meta_read_list_by_name(struct meta_reader *reader,
                           const Gabion__ListByNameRequest *request,
                           Gabion__ListByNameReply **ret_reply)
{
    return meta_reader_answer(reader, request->snapshot,
                              (struct reader_steps){ fill_list, check_list },
                              request, &gabion__list_by_name_reply__descriptor,
                              ret_reply);
}
