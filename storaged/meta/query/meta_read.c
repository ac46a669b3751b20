/* Reads attributes, directories and symbolic links. */
#include "storaged/meta/query/meta_read.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "proto/wire.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/query/meta_read_range.h"

constexpr unsigned READ_DIR_MAX = 4096;

/* -------------------------------------------------------------- attributes */

/* Set the attributes of a lookup result. For an inode that another session
 * has leased, only the number and type are current. */
static int set_found(struct meta_reader *reader,
                     Gabion__Attr **attr,
                     const struct meta_inode *inode,
                     uint64_t session)
{
    struct meta_inode bare = { .ino = inode->ino,
                               .mode = inode->mode & S_IFMT };

    return meta_reader_attr(
        reader, attr, meta_reader_is_leased(inode, session) ? &bare : inode);
}

/* The fast path: look up a local inode with one statement. `*ret_cookie` is set
 * whenever the name exists. Errors: -ENOENT the name or its inode was not
 * found, or the directory is leased to another session */
static int lookup_name(struct meta_reader *reader,
                       const Gabion__LookupRequest *request,
                       struct meta_inode *ret_inode,
                       uint64_t *ret_cookie)
{
    sqlite3_stmt *row =
        meta_reader_statement(reader, READ_LOOKUP, SQL_VALUES(request->parent));
    uint64_t lease; /* of the parent */
    int rc;

    meta_sql_bind_bytes(row, 2, request->name.data, request->name.len);
    rc = meta_sql_row(row);
    if (rc == 0) {
        lease = meta_sql_u64(row, 0);
        *ret_cookie = meta_sql_u64(row, 1);
        if ((lease != 0 && lease != request->session) ||
            sqlite3_column_type(row, 2) == SQLITE_NULL) {
            rc = -ENOENT; /* take the slow path */
        } else {
            meta_inode_from_row(row, 2, ret_inode);
        }
        (void)sqlite3_reset(row);
    }
    return rc;
}

/* Look up a name whose inode may be in another shard. In that case only its
 * number and type are returned. */
static int lookup_entry(struct meta_reader *reader,
                        const Gabion__LookupRequest *request,
                        struct meta_inode *ret_inode)
{
    int rc =
        meta_reader_entry(reader, request->parent, &request->name, ret_inode);

    if (rc != 0 || !meta_reader_owns(reader, ret_inode->ino)) {
        return rc;
    }
    rc = meta_reader_inode(reader, ret_inode->ino, ret_inode);
    return rc == -ENOENT ? -EBADMSG : rc;
}

/* Go from a directory to its parent, of which only the number is known when it
 * is another shard's. */
static int get_parent(struct meta_reader *reader, struct meta_inode *inode)
{
    uint64_t parent = inode->parent;

    if (parent == 0) { /* it has been removed */
        return -ENOENT;
    }
    if (meta_reader_owns(reader, parent)) {
        return meta_reader_inode(reader, parent, inode);
    }
    *inode = (struct meta_inode){ .ino = parent, .mode = S_IFDIR };
    return 0;
}

/* A mount that has only a file's number looks up "." in it. That fails, but
 * first waits for the lease of the file's directory, through which another
 * mount may own the file. A directory in another shard gives no ownership. */
static int lookup_in_file(struct meta_reader *reader,
                          const Gabion__LookupRequest *request,
                          struct meta_inode *inode)
{
    int rc =
        wire_is_text(&request->name, ".") ? get_parent(reader, inode) : -ENOENT;

    if (rc == 0) {
        rc = meta_reader_check_lease(reader, inode, request->session);
    }
    return rc == 0 || rc == -ENOENT ? -ENOTDIR : rc;
}

/* The slow path: missing names, "." and "..", remote inodes, leases and locks.
 */
static int lookup_in_transaction(struct meta_reader *reader,
                                 const void *request_ptr,
                                 void *reply_ptr)
{
    const Gabion__LookupRequest *request = request_ptr;
    Gabion__AttrReply *reply = reply_ptr;
    struct meta_inode inode;
    int rc = meta_reader_inode(reader, request->parent, &inode);

    if (rc == 0 && !meta_inode_is_directory(&inode)) {
        return lookup_in_file(reader, request, &inode);
    }
    if (rc == 0) {
        rc = meta_reader_check_lease(reader, &inode, request->session);
    }
    if (rc == 0 && wire_is_text(&request->name, "..")) {
        rc = get_parent(reader, &inode);
    } else if (rc == 0 && !wire_is_text(&request->name, ".")) {
        bool wants_next = request->wants_next && inode.lease != 0;

        rc = lookup_entry(reader, request, &inode);
        if (rc == -ENOENT && wants_next) {
            return meta_read_range(reader, request, reply);
        }
    }
    return rc != 0 ? rc
                   : set_found(reader, &reply->attr, &inode, request->session);
}

static int check_lookup(struct meta_reader *reader,
                        const void *request_ptr,
                        void *reply_ptr)
{
    const Gabion__LookupRequest *request = request_ptr;
    const Gabion__AttrReply *reply = reply_ptr;
    int rc =
        meta_reader_check(reader, READ_LOCK_INODE, request->parent, nullptr);

    if (rc == 0) {
        rc = meta_reader_check(reader, READ_LOCK_NAME, request->parent,
                               &request->name);
    }
    return rc == 0 && reply->attr != nullptr
               ? meta_reader_check_inode(reader, reply->attr->ino)
               : rc;
}

int meta_read_lookup(struct meta_reader *reader,
                     const Gabion__LookupRequest *request,
                     Gabion__AttrReply **ret_reply)
{
    Gabion__AttrReply *reply = wire_new(&gabion__attr_reply__descriptor);
    struct meta_inode inode;
    uint64_t epoch;
    int rc;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    epoch = meta_reader_epoch(reader);
    rc = request->snapshot == 0
             ? lookup_name(reader, request, &inode, &reply->cookie)
             : -ENOENT;
    if (rc == 0 && meta_reader_saw_no_locks(reader, epoch)) {
        rc = set_found(reader, &reply->attr, &inode, request->session);
    } else if (rc == 0 || rc == -ENOENT) {
        rc =
            meta_reader_run_in(reader, request->snapshot, lookup_in_transaction,
                               check_lookup, request, reply);
    }
    return meta_reader_finish(rc, &reply->base, &reply->error, ret_reply);
}

static int fill_attr(struct meta_reader *reader,
                     const void *request_ptr,
                     void *reply_ptr)
{
    const Gabion__GetAttrRequest *request = request_ptr;
    Gabion__AttrReply *reply = reply_ptr;
    const struct byte_set bytes =
        request->awaits_turn && request->awaited != nullptr
            ? byte_set_decode(request->awaited)
            : BYTE_SET_ALL;
    struct meta_inode inode;
    int rc = byte_set_is_valid(bytes)
                 ? meta_reader_inode(reader, request->ino, &inode)
                 : -EINVAL;

    if (rc == 0) {
        rc = meta_reader_check_bytes(reader, &inode, request->session, bytes);
    }
    return rc != 0 ? rc : meta_reader_attr(reader, &reply->attr, &inode);
}

static int check_attr(struct meta_reader *reader,
                      const void *request_ptr,
                      void *)
{
    const Gabion__GetAttrRequest *request = request_ptr;

    return meta_reader_check_inode(reader, request->ino);
}

/* Other inodes are not worth a recall. */
static int fill_also(struct meta_reader *reader,
                     const void *request_ptr,
                     void *reply_ptr)
{
    const Gabion__GetAttrRequest *request = request_ptr;
    Gabion__AttrReply *reply = reply_ptr;
    int rc = 0;

    reply->also = calloc(request->n_also, sizeof(Gabion__Attr *));
    if (reply->also == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; (rc == 0 || rc == -ENOENT) && i < request->n_also; i++) {
        struct meta_inode inode;

        rc = meta_reader_owns(reader, request->also[i])
                 ? meta_reader_inode(reader, request->also[i], &inode)
                 : -ENOENT;
        if (rc == 0 && !meta_reader_is_leased(&inode, request->session)) {
            rc = meta_reader_attr(reader, &reply->also[reply->n_also], &inode);
            reply->n_also += rc == 0;
        }
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Omit the inodes that transactions have locked. */
static int check_also(struct meta_reader *reader, const void *, void *reply_ptr)
{
    Gabion__AttrReply *reply = reply_ptr;
    size_t n = 0;
    int first_rc = 0;

    for (size_t i = 0; i < reply->n_also; i++) {
        int rc = meta_reader_check_inode(reader, reply->also[i]->ino);

        if (rc == 0) {
            reply->also[n++] = reply->also[i];
        } else {
            gabion__attr__free_unpacked(reply->also[i], nullptr);
            first_rc = first_rc != 0 || rc == -EINPROGRESS ? first_rc : rc;
        }
    }
    reply->n_also = n;
    return first_rc;
}

int meta_read_attr(struct meta_reader *reader,
                   const Gabion__GetAttrRequest *request,
                   Gabion__AttrReply **ret_reply)
{
    Gabion__AttrReply *reply = wire_new(&gabion__attr_reply__descriptor);
    struct meta_inode inode;
    uint64_t epoch;
    int rc;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    epoch = meta_reader_epoch(reader);
    rc = request->snapshot == 0
             ? meta_reader_inode(reader, request->ino, &inode)
             : -ENOENT;
    if (rc == -ENOENT ||
        (rc == 0 && (inode.lease == META_LEASE_RANGES ||
                     !meta_reader_saw_no_locks(reader, epoch)))) {
        rc = meta_reader_run_in(reader, request->snapshot, fill_attr,
                                check_attr, request, reply);
    } else if (rc == 0) {
        rc = meta_reader_check_lease(reader, &inode, request->session);
        if (rc == 0) {
            rc = meta_reader_attr(reader, &reply->attr, &inode);
        }
    }
    if (rc == 0 && request->awaits_turn) {
        rc = meta_reader_check_lock_lease(reader, request->ino,
                                          request->session);
    }
    if (rc == 0 && request->n_also > 0) {
        rc = meta_reader_run_in(reader, request->snapshot, fill_also,
                                check_also, request, reply);
    }
    return meta_reader_finish(rc, &reply->base, &reply->error, ret_reply);
}

/* ------------------------------------------------------------- directories */

static int add_entry(struct meta_reader *reader,
                     sqlite3_stmt *row,
                     const Gabion__ReadDirRequest *request,
                     Gabion__ReadDirReply *reply)
{
    Gabion__DirEntry *entry = WIRE_ADD(reply, entry, dir_entry);
    struct meta_inode inode;
    int rc;

    if (entry == nullptr) {
        return -ENOMEM;
    }
    entry->ino = meta_sql_u64(row, 1);
    entry->cookie = meta_sql_u64(row, 2);
    entry->mode = (uint32_t)sqlite3_column_int64(row, 3);
    rc = meta_reader_copy_bytes(&entry->name, row, 0);
    if (rc != 0 || !request->plus || !meta_reader_owns(reader, entry->ino) ||
        sqlite3_column_type(row, 4) == SQLITE_NULL) {
        return rc;
    }
    meta_inode_from_row(row, 4, &inode);
    return meta_reader_is_leased(&inode, request->session)
               ? 0
               : meta_reader_attr(reader, &entry->attr, &inode);
}

static int fill_dir(struct meta_reader *reader,
                    const void *request_ptr,
                    void *reply_ptr)
{
    const Gabion__ReadDirRequest *request = request_ptr;
    Gabion__ReadDirReply *reply = reply_ptr;
    sqlite3_stmt *rows;
    struct meta_inode inode;
    int rc = meta_reader_inode(reader, request->ino, &inode);

    if (rc != 0 || !meta_inode_is_directory(&inode)) {
        return rc != 0 ? rc : -ENOTDIR;
    }
    rc = meta_reader_check_lease(reader, &inode, request->session);
    if (rc != 0) {
        return rc;
    }
    reply->next_cookie = inode.next_cookie;
    if ((request->plus && request->after == 0) || request->wants_version) {
        rc = meta_reader_attr(reader, &reply->attr, &inode);
    }
    if (rc != 0 || request->after > INT64_MAX || inode.size == 0) {
        reply->end = true;
        return rc;
    }
    /* One extra row shows whether this is the end. */
    rows = meta_reader_statement(
        reader, request->plus ? READ_DIR_PLUS : READ_DIR,
        SQL_VALUES(request->ino, request->after, (int64_t)request->limit + 1));
    while ((rc = meta_sql_row(rows)) == 0 && reply->n_entry < request->limit) {
        rc = add_entry(reader, rows, request, reply);
        if (rc != 0) {
            break;
        }
    }
    reply->end = rc == -ENOENT;
    (void)sqlite3_reset(rows);
    return rc == -ENOENT ? 0 : rc;
}

/* Attributes of entries that are about to change are left out. */
static int check_dir(struct meta_reader *reader,
                     const void *request_ptr,
                     void *reply_ptr)
{
    const Gabion__ReadDirRequest *request = request_ptr;
    Gabion__ReadDirReply *reply = reply_ptr;
    int rc = meta_reader_check_inode(reader, request->ino);

    for (size_t i = 0; rc == 0 && i < reply->n_entry; i++) {
        Gabion__DirEntry *entry = reply->entry[i];

        if (entry->attr == nullptr) {
            continue;
        }
        rc = meta_reader_check_inode(reader, entry->ino);
        if (rc == -EINPROGRESS) {
            gabion__attr__free_unpacked(entry->attr, nullptr);
            entry->attr = nullptr;
            rc = 0;
        }
    }
    return rc;
}

int meta_read_dir(struct meta_reader *reader,
                  const Gabion__ReadDirRequest *request,
                  Gabion__ReadDirReply **ret_reply)
{
    bool is_valid = request->limit > 0 && request->limit <= READ_DIR_MAX;

    return meta_reader_answer(
        reader, request->snapshot,
        (struct reader_steps){ is_valid ? fill_dir : nullptr, check_dir },
        request, &gabion__read_dir_reply__descriptor, ret_reply);
}

static int fill_link(struct meta_reader *reader,
                     const void *request_ptr,
                     void *reply_ptr)
{
    const Gabion__ReadLinkRequest *request = request_ptr;
    Gabion__ReadLinkReply *reply = reply_ptr;
    sqlite3_stmt *row;
    struct meta_inode inode;
    int rc = meta_reader_inode(reader, request->ino, &inode);

    if (rc != 0 || !S_ISLNK(inode.mode)) {
        return rc != 0 ? rc : -EINVAL;
    }
    row = meta_reader_statement(reader, READ_SYMLINK, SQL_VALUES(request->ino));
    rc = meta_sql_row(row);
    if (rc == 0) {
        rc = meta_reader_copy_bytes(&reply->target, row, 0);
        (void)sqlite3_reset(row);
    }
    return rc == -ENOENT ? -EBADMSG : rc;
}

static int check_link(struct meta_reader *reader,
                      const void *request_ptr,
                      void *)
{
    const Gabion__ReadLinkRequest *request = request_ptr;

    return meta_reader_check(reader, READ_LOCK_INODE, request->ino, nullptr);
}

int meta_read_link(struct meta_reader *reader,
                   const Gabion__ReadLinkRequest *request,
                   Gabion__ReadLinkReply **ret_reply)
{
    return meta_reader_answer(reader, request->snapshot,
                              (struct reader_steps){ fill_link, check_link },
                              request, &gabion__read_link_reply__descriptor,
                              ret_reply);
}
