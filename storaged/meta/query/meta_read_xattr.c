/* Reading extended attributes. */
#include <errno.h>
#include <stdlib.h>

#include "proto/stubs.pb-c.h"
#include "storaged/meta/query/meta_read_internal.h"

/* Limits on the xattrs of an inode that are added to the reply for another one:
 * their number, and the bytes of all values. */
constexpr unsigned ALSO_XATTRS_MAX = 16;
constexpr unsigned ALSO_BYTES_MAX = 4096;

static int list_xattrs(struct meta_reader *reader,
                       const struct meta_inode *inode,
                       ProtobufCBinaryData **names,
                       size_t *n_names)
{
    sqlite3_stmt *rows;
    int rc = 0;

    if (inode->n_xattrs == 0) {
        return 0;
    }
    *names = calloc(inode->n_xattrs, sizeof(ProtobufCBinaryData));
    if (*names == nullptr) {
        return -ENOMEM;
    }
    rows =
        meta_reader_statement(reader, READ_XATTR_NAMES, SQL_VALUES(inode->ino));
    while (*n_names < inode->n_xattrs && (rc = meta_sql_row(rows)) == 0) {
        rc = meta_reader_copy_bytes(&(*names)[(*n_names)++], rows, 0);
        if (rc != 0) {
            break;
        }
    }
    (void)sqlite3_reset(rows);
    return rc == -ENOENT ? -EBADMSG : rc; /* fewer than n_xattrs */
}

/* Errors: -ENOENT no row; -EFBIG the value is in the other table */
static int read_row(struct meta_reader *reader,
                    enum reader_statement which,
                    uint64_t ino,
                    const ProtobufCBinaryData *name,
                    ProtobufCBinaryData *value)
{
    sqlite3_stmt *row = meta_reader_statement(reader, which, SQL_VALUES(ino));
    int rc;

    meta_sql_bind_bytes(row, 2, name->data, name->len);
    rc = meta_sql_row(row);
    if (rc == 0) {
        rc = sqlite3_column_type(row, 0) != SQLITE_NULL
                 ? meta_reader_copy_bytes(value, row, 0)
                 : -EFBIG;
        (void)sqlite3_reset(row);
    }
    return rc;
}

static int read_value(struct meta_reader *reader,
                      uint64_t ino,
                      const ProtobufCBinaryData *name,
                      ProtobufCBinaryData *value)
{
    int rc = read_row(reader, READ_XATTR, ino, name, value);

    if (rc != -EFBIG) {
        return rc == -ENOENT ? -ENODATA : rc;
    }
    rc = read_row(reader, READ_XATTR_VALUE, ino, name, value);
    return rc == -ENOENT || rc == -EFBIG ? -EBADMSG : rc;
}

static int fill_xattr(struct meta_reader *reader,
                      const void *request_ptr,
                      void *reply_ptr)
{
    const Gabion__GetXattrRequest *request = request_ptr;
    Gabion__GetXattrReply *reply = reply_ptr;
    struct meta_inode inode;
    int rc = meta_reader_inode(reader, request->ino, &inode);

    if (rc == 0) {
        rc = meta_reader_check_lease(reader, &inode, request->session);
    }
    if (rc != 0) {
        return rc;
    }
    if (request->name.len == 0) {
        return list_xattrs(reader, &inode, &reply->name, &reply->n_name);
    }
    return read_value(reader, request->ino, &request->name, &reply->value);
}

static int check_xattr(struct meta_reader *reader,
                       const void *request_ptr,
                       void *)
{
    const Gabion__GetXattrRequest *request = request_ptr;

    return meta_reader_check(reader, READ_LOCK_INODE, request->ino, nullptr);
}

/* Errors: -E2BIG they exceed the limits; those of reading one xattr */
static int fill_all(struct meta_reader *reader,
                    const void *request_ptr,
                    void *reply_ptr)
{
    const Gabion__GetXattrRequest *request = request_ptr;
    Gabion__InodeXattrs *all = reply_ptr;
    struct meta_inode inode;
    size_t size = 0;
    int rc = meta_reader_inode(reader, request->ino, &inode);

    if (rc == 0) {
        rc = meta_reader_check_lease(reader, &inode, request->session);
    }
    if (rc != 0) {
        return rc;
    }
    if (inode.n_xattrs > ALSO_XATTRS_MAX) {
        return -E2BIG;
    }
    all->value = calloc(ALSO_XATTRS_MAX, sizeof *all->value);
    rc = all->value != nullptr
             ? list_xattrs(reader, &inode, &all->name, &all->n_name)
             : -ENOMEM;
    for (size_t i = 0; rc == 0 && i < all->n_name; i++) {
        all->n_value++;
        rc = read_value(reader, inode.ino, &all->name[i], &all->value[i]);
        size += all->value[i].len;
        rc = size > ALSO_BYTES_MAX ? -E2BIG : rc;
    }
    return rc;
}

/* Add all xattrs of an inode, if they are small and readable. */
static void add_also(struct meta_reader *reader,
                     const Gabion__GetXattrRequest *first,
                     uint64_t ino,
                     Gabion__GetXattrReply *reply)
{
    Gabion__GetXattrRequest request =
        GET_XATTR_REQUEST(.ino = ino, .session = first->session,
                          .snapshot = first->snapshot);
    Gabion__InodeXattrs *all = malloc(sizeof *all);

    if (all == nullptr) {
        return;
    }
    gabion__inode_xattrs__init(all);
    all->ino = ino;
    if (meta_reader_run_in(reader, request.snapshot, fill_all, check_xattr,
                           &request, all) == 0) {
        reply->also[reply->n_also++] = all;
    } else {
        gabion__inode_xattrs__free_unpacked(all, nullptr);
    }
    (void)meta_reader_take_conflict(reader); /* not worth a recall */
}

int meta_read_xattr(struct meta_reader *reader,
                    const Gabion__GetXattrRequest *request,
                    Gabion__GetXattrReply **ret_reply)
{
    Gabion__GetXattrReply *reply = malloc(sizeof *reply);
    int rc;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    gabion__get_xattr_reply__init(reply);
    rc = meta_reader_run_in(reader, request->snapshot, fill_xattr, check_xattr,
                            request, reply);
    if (rc == 0 && request->n_also > 0) {
        reply->also = calloc(request->n_also, sizeof(Gabion__InodeXattrs *));
    }
    for (size_t i = 0; reply->also != nullptr && i < request->n_also; i++) {
        add_also(reader, request, request->also[i], reply);
    }
    return meta_reader_finish(rc, &reply->base, &reply->error, ret_reply);
}
