/* The history is also the index of changes. An inode has changed between two
 * snapshots if the row that the older one sees has died before the newer one.
 * That includes each directory whose entries have changed. Its new entries have
 * cookies that it had not yet used in the older snapshot. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/memory/arena.h"
#include "proto/annotation.pb-c.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/snapshot/changes.h"
#include "storaged/meta/snapshot/changes_sql.h"
#include "storaged/meta/snapshot/rows/history_tables.h"

constexpr unsigned ROWS_MAX = 4096;

/* In all queries, ?1 is the older snapshot, and ?2 the newer one. */
/* clang-format off */

#define EXTRA(snapshot, column, none) \
    "coalesce((" SEEN_ROWS(snapshot, column, "inode_extra", "ino = ?3") ")," none ")"
#define INODE(snapshot) \
    "(" SEEN_ROWS(snapshot, "mode & 0xffffffff AS mode, nlink, uid, gid, size," \
                  " mtime, policy, n_xattrs, data_version, next_cookie", \
                  "inode", "ino = ?3") ")"

/* For the inode ?3: the columns of enum comparison. */
static const char compare_inode[] =
    "SELECT a.mode, a.next_cookie,"
    " a.size <> b.size OR a.data_version - " EXTRA("?1", "version_offset", "0")
    " <> b.data_version - " EXTRA("?2", "version_offset", "0") ","
    " (a.mode, a.uid, a.gid, a.mtime, a.policy, a.n_xattrs) <>"
    " (b.mode, b.uid, b.gid, b.mtime, b.policy, b.n_xattrs)"
    " OR EXISTS (SELECT 1 FROM old_xattr WHERE ino = ?3 AND born <= ?1"
    " AND +died > ?1 AND +died <= ?2),"
    EXTRA("?1", "annotation", "x''") " <> " EXTRA("?2", "annotation", "x''")
    " FROM " INODE("?1") " a, " INODE("?2") " b"
    " WHERE a.nlink > 0 AND b.nlink > 0";

static const char both_annotations[] =
    "SELECT " EXTRA("?1", "annotation", "x''") "," EXTRA("?2", "annotation", "x''");

/* The entries of ?3 after the cookie ?4 that only one snapshot sees. ?5 is the
 * first new cookie. */
static const char changed_entries[] =
    "SELECT cookie, name FROM old_dentry WHERE parent = ?3 AND cookie > ?4"
    " AND cookie < ?5 AND born <= ?1 AND +died > ?1 AND +died <= ?2 UNION ALL "
    SEEN_ROWS("?2", "cookie, name", "dentry",
              "parent = ?3 AND cookie > max(?4, ?5 - 1)") " ORDER BY 1";

/* The name ?3 in the directory ?2, in the snapshot ?1. */
static const char find_entry[] =
    SEEN_ROWS("?1", "ino, type", "dentry", "parent = ?2 AND name = ?3");

/* Has a row if the inode ?2 has META_INODE_HAS_RETENTION in the snapshot ?1. */
static const char find_lock[] =
    SEEN_ROWS("?1", "1", "inode", "ino = ?2 AND mode >> 32 & 2");

/* Has a row, with its type, if the inode ?3 has two values of the expression. */
#define DIFFERS(value) \
    "SELECT a.type FROM (" \
    SEEN_ROWS("?1", "mode & 0xf000 AS type, " value " AS v", "inode", "ino = ?3") \
    ") a, (" SEEN_ROWS("?2", value " AS v", "inode", "ino = ?3") ") b" \
    " WHERE a.v <> b.v"

static_assert(32 + META_INODE_PIN_SHIFT == 48 && S_IFREG == 0x8000, "find_set_lock");
static const char find_set_lock[] = DIFFERS("mode >> 48") " AND a.type = 0x8000";
static const char find_set_attr[] = DIFFERS("coalesce(attr_version, 0)");

/* clang-format on */

enum comparison {
    COMPARED_MODE,
    COMPARED_NEXT_COOKIE,
    COMPARED_DATA,
    COMPARED_ATTR,
    COMPARED_ANNOTATION,
    COMPARED_COLUMNS
};

/* A page being filled. All pointers are borrowed. */
struct page {
    struct meta_reader *reader;
    Gabion__ChangesReply *reply;
    int64_t older;
    int64_t newer;
    struct slot_set slots;
    Gabion__ChangeScope scope;
    Gabion__ChangeCursor cursor;
    uint32_t n_left; /* rows to examine */
    bool is_full;
};

/* Set `*ret_ino` and `*ret_type`, unless the snapshot lacks the entry. */
static int read_entry(struct page *page,
                      int64_t snapshot,
                      const Gabion__EntryChange *entry,
                      uint64_t *ret_ino,
                      uint32_t *ret_type)
{
    sqlite3_stmt *row;
    int rc = meta_sql_query(&page->reader->sql, find_entry,
                            SQL_VALUES(snapshot, entry->parent), &row);

    if (rc != 0) {
        return rc;
    }
    meta_sql_bind_bytes(row, 3, entry->name.data, entry->name.len);
    rc = meta_sql_row(row);
    if (rc == 0) {
        *ret_ino = meta_sql_u64(row, 0);
        *ret_type = (uint32_t)sqlite3_column_int64(row, 1);
        (void)sqlite3_reset(row);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* A name that was removed and created again is listed for its old cookie. */
static int add_entry(struct page *page,
                     int64_t parent,
                     sqlite3_stmt *row,
                     bool has_new_cookie)
{
    Gabion__ChangesReply *reply = page->reply;
    Gabion__EntryChange *entry = malloc(sizeof *entry);
    int rc;

    if (entry == nullptr) {
        return -ENOMEM;
    }
    gabion__entry_change__init(entry);
    entry->parent = (uint64_t)parent;
    rc = meta_reader_copy_bytes(&entry->name, row, 1);
    if (rc == 0) {
        rc = read_entry(page, page->older, entry, &entry->older_ino,
                        &entry->older_type);
    }
    if (rc == 0) {
        rc = read_entry(page, page->newer, entry, &entry->newer_ino,
                        &entry->newer_type);
    }
    if (rc == 0 && entry->older_ino != entry->newer_ino &&
        (entry->older_ino == 0 || !has_new_cookie) &&
        (rc = ARRAY_GROW(&reply->entry, reply->n_entry)) == 0) {
        reply->entry[reply->n_entry++] = entry;
    } else {
        gabion__entry_change__free_unpacked(entry, nullptr);
    }
    return rc;
}

static int add_entries(struct page *page, int64_t parent, int64_t next_cookie)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(&page->reader->sql, changed_entries,
                            SQL_VALUES(page->older, page->newer, parent,
                                       page->cursor.cookie, next_cookie),
                            &rows);

    SQL_FOR_ROWS_WHILE (rows, &rc, !page->is_full) {
        int64_t cookie = sqlite3_column_int64(rows, 0);

        page->cursor.cookie = (uint64_t)cookie;
        page->is_full = --page->n_left == 0;
        rc = add_entry(page, parent, rows, cookie >= next_cookie);
    }
    return rc;
}

static int append(Gabion__ChangesReply *reply, Gabion__InodeChange change)
{
    if (ARRAY_GROW(&reply->inode, reply->n_inode) != 0 ||
        (reply->inode[reply->n_inode] = malloc(sizeof change)) == nullptr) {
        return -ENOMEM;
    }
    *reply->inode[reply->n_inode++] = change;
    return 0;
}

/* The annotation in a column, without what a gateway notes for itself: the
 * progress of lifecycle rules, and the MD5 of a file. */
static ProtobufCBinaryData without_notes(struct arena *arena,
                                         sqlite3_stmt *row,
                                         int column)
{
    const void *stored = sqlite3_column_blob(row, column);
    size_t size = (size_t)sqlite3_column_bytes(row, column);
    Gabion__S3__Annotation *annotation =
        arena_unpack(arena, &gabion__s3__annotation__descriptor, stored, size);
    ProtobufCBinaryData bytes;

    if (annotation != nullptr && annotation->file_md5 != nullptr) {
        annotation->file_md5 = nullptr;
        if (annotation->object == nullptr) {
            gabion__s3__annotation__init(annotation);
        }
    } else if (annotation != nullptr && annotation->bucket != nullptr &&
               annotation->bucket->lifecycle != nullptr) {
        annotation->bucket->lifecycle->pass_s = 0;
        annotation->bucket->lifecycle->phase = 0;
        annotation->bucket->lifecycle->cursor.len = 0;
    } else {
        return (ProtobufCBinaryData){
            size, (uint8_t *)arena_copy(arena, size > 0 ? stored : "", size)
        };
    }
    bytes.data = arena_alloc(
        arena, gabion__s3__annotation__get_packed_size(annotation) + 1);
    bytes.len = gabion__s3__annotation__pack(annotation, bytes.data);
    return bytes;
}

/* For an inode whose stored annotations differ. */
static int compare_annotations(struct page *page,
                               int64_t ino,
                               int64_t *ret_differs)
{
    sqlite3_stmt *row;
    int rc = meta_sql_query(&page->reader->sql, both_annotations,
                            SQL_VALUES(page->older, page->newer, ino), &row);

    if (rc == 0 && (rc = meta_sql_row(row)) == 0) {
        struct arena arena = { 0 };
        ProtobufCBinaryData a = without_notes(&arena, row, 0);
        ProtobufCBinaryData b = without_notes(&arena, row, 1);

        *ret_differs = a.len != b.len || memcmp(a.data, b.data, a.len) != 0;
        arena_close(&arena);
        (void)sqlite3_reset(row);
    }
    return rc;
}

static int add_inode(struct page *page, int64_t ino)
{
    Gabion__InodeChange change = GABION__INODE_CHANGE__INIT;
    int64_t found[COMPARED_COLUMNS];
    int rc = meta_sql_fetch(&page->reader->sql, compare_inode,
                            SQL_VALUES(page->older, page->newer, ino), found);

    if (rc == 0 && found[COMPARED_ANNOTATION] != 0) {
        rc = compare_annotations(page, ino, &found[COMPARED_ANNOTATION]);
    }
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    change.ino = (uint64_t)ino;
    change.type = (uint32_t)found[COMPARED_MODE] & S_IFMT;
    change.has_other_data = S_ISREG(change.type) && found[COMPARED_DATA] != 0;
    change.has_other_attr =
        found[COMPARED_ATTR] != 0 || found[COMPARED_ANNOTATION] != 0;
    if (page->cursor.cookie == 0 &&
        (change.has_other_data || change.has_other_attr)) {
        rc = append(page->reply, change);
    }
    return rc == 0 && S_ISDIR(change.type)
               ? add_entries(page, ino, found[COMPARED_NEXT_COOKIE])
               : rc;
}

static int add_lock(struct page *page, int64_t ino)
{
    Gabion__InodeChange change = GABION__INODE_CHANGE__INIT;
    int64_t unused;
    int rc = meta_sql_fetch(&page->reader->sql, find_lock,
                            SQL_VALUES(page->newer, ino), &unused);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    change.ino = (uint64_t)ino;
    change.type = S_IFREG;
    return append(page->reply, change);
}

/* `query` is one of DIFFERS(). */
static int add_if_different(struct page *page, const char *query, int64_t ino)
{
    Gabion__InodeChange change = GABION__INODE_CHANGE__INIT;
    int64_t type;
    int rc = meta_sql_fetch(&page->reader->sql, query,
                            SQL_VALUES(page->older, page->newer, ino), &type);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    change.ino = (uint64_t)ino;
    change.type = (uint32_t)type;
    return append(page->reply, change);
}

static int examine(struct page *page, int64_t ino)
{
    if (!slot_set_has(&page->slots, ino_slot((uint64_t)ino)) ||
        !meta_reader_covers(page->reader, (uint64_t)ino)) {
        return 0;
    }
    switch (page->scope) {
    case GABION__CHANGE_SCOPE__SCOPE_CONTENTS:
        return add_inode(page, ino);
    case GABION__CHANGE_SCOPE__SCOPE_SET_LOCKS:
        return add_if_different(page, find_set_lock, ino);
    case GABION__CHANGE_SCOPE__SCOPE_SET_ATTRS:
        return add_if_different(page, find_set_attr, ino);
    default:
        return add_lock(page, ino);
    }
}

/* The first part of SCOPE_ALL_LOCKS, in which the cursor's `row` is an inode.
 * The history then adds the freed files, so each run has the same result. */
static int add_live_locks(struct page *page)
{
    sqlite3_stmt *rows = nullptr;
    int rc =
        meta_sql_query(&page->reader->sql,
                       "SELECT ino FROM retention WHERE ino > ?1 ORDER BY ino",
                       SQL_VALUES(page->cursor.row), &rows);

    SQL_FOR_ROWS_WHILE (rows, &rc, !page->is_full) {
        page->cursor.row = meta_sql_u64(rows, 0);
        page->is_full = --page->n_left == 0;
        rc = examine(page, (int64_t)page->cursor.row);
    }
    page->cursor.row = page->is_full ? page->cursor.row : 0;
    return rc;
}

static int add_inodes(struct page *page)
{
    Gabion__ChangeCursor *cursor = &page->cursor;
    int64_t last = page->scope == GABION__CHANGE_SCOPE__SCOPE_ALL_LOCKS
                       ? INT64_MAX
                       : page->newer;
    sqlite3_stmt *rows = nullptr;
    int rc =
        meta_sql_query(&page->reader->sql, history_tables[HISTORY_INODE].scan,
                       SQL_VALUES(MAX((int64_t)cursor->died, page->older + 1),
                                  cursor->row - 1, last),
                       &rows);

    SQL_FOR_ROWS_WHILE (rows, &rc, !page->is_full) {
        int64_t ino = sqlite3_column_int64(rows, 3);

        cursor->died = meta_sql_u64(rows, 0);
        cursor->row = meta_sql_u64(rows, 1);
        if (sqlite3_column_int64(rows, 2) <= page->older) {
            rc = examine(page, ino);
        }
        if (!page->is_full) {
            cursor->row++;
            cursor->cookie = 0;
            page->is_full = --page->n_left == 0;
        }
    }
    return rc;
}

/* Let the reader cover the realms that both snapshots cover. */
static int view_both(struct meta_reader *reader,
                     const Gabion__ChangesRequest *request)
{
    uint64_t realms[OBJECT_REALMS_MAX / 64];
    int rc = meta_reader_view(reader, request->older);

    memcpy(realms, reader->realms, sizeof realms);
    if (rc == 0) {
        rc = meta_reader_view(reader, request->newer);
    }
    for (size_t i = 0; i < sizeof realms / sizeof *realms; i++) {
        reader->realms[i] &= realms[i];
    }
    return rc;
}

static int fill_page(struct meta_reader *reader,
                     const void *request_ptr,
                     void *reply_ptr)
{
    const Gabion__ChangesRequest *request = request_ptr;
    struct page page = { .reader = reader,
                         .reply = reply_ptr,
                         .older = (int64_t)request->older,
                         .newer = (int64_t)request->newer,
                         .scope = request->scope,
                         .cursor = GABION__CHANGE_CURSOR__INIT,
                         .n_left = MIN(request->limit, ROWS_MAX) };
    int rc = 0;

    memcpy(&page.slots, request->slots.data, sizeof page.slots);
    if (request->cursor != nullptr) {
        page.cursor.died = request->cursor->died;
        page.cursor.row = request->cursor->row;
        page.cursor.cookie = request->cursor->cookie;
    }
    for (unsigned slot = 0; rc == 0 && slot < METADATA_SLOTS; slot++) {
        if (slot_set_has(&page.slots, slot) &&
            !meta_slots_serve(&reader->slots, ino_make(slot, 1))) {
            rc = -ERR_SLOT_MOVED;
        }
    }
    if (rc == 0) {
        rc = view_both(reader, request);
    }
    if (rc == 0 && page.scope == GABION__CHANGE_SCOPE__SCOPE_ALL_LOCKS &&
        page.cursor.died == 0) {
        rc = add_live_locks(&page);
    }
    if (rc == 0) {
        rc = add_inodes(&page);
    }
    if (rc != 0 || !page.is_full) {
        return rc;
    }
    page.reply->next = malloc(sizeof page.cursor);
    if (page.reply->next == nullptr) {
        return -ENOMEM;
    }
    *page.reply->next = page.cursor;
    return 0;
}

int changes_list(struct meta_reader *reader,
                 const Gabion__ChangesRequest *request,
                 Gabion__ChangesReply **ret_reply)
{
    bool is_valid =
        request->older > 0 &&
        (request->older < request->newer ||
         (request->older == request->newer &&
          request->scope == GABION__CHANGE_SCOPE__SCOPE_ALL_LOCKS)) &&
        request->newer <= INT64_MAX && request->limit > 0 &&
        (unsigned)request->scope <= GABION__CHANGE_SCOPE__SCOPE_SET_ATTRS &&
        request->slots.len == sizeof(struct slot_set);

    return meta_reader_answer(
        reader, 0,
        (struct reader_steps){ is_valid ? fill_page : nullptr, nullptr },
        request, &gabion__changes_reply__descriptor, ret_reply);
}
