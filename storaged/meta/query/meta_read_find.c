#include "storaged/meta/query/meta_read_find.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/bisect.h"
#include "common/sorted.h"
#include "proto/wire.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/query/meta_read_repair.h"

/* Rows that one call looks through. */
constexpr int STRETCH = 10000;

/* ----------------------------------------------------------------- objects */

static int add_object(Gabion__ListObjectsReply *reply,
                      const struct meta_stored_object *object)
{
    Gabion__ObjectInfo *info = wire_new(&gabion__object_info__descriptor);
    uint8_t id[OBJECT_ID_SIZE];

    if (info == nullptr) {
        return -ENOMEM;
    }
    reply->object[reply->n_object++] = info;
    reply->marked[reply->n_marked++] = object->is_marked;
    info->size = object->size;
    info->k = object->k;
    info->m = object->m;
    info->unit = object->unit;
    object_id_encode(&object->id, id);
    return wire_copy(&info->id, id, sizeof id);
}

static int list_objects(struct meta_reader *reader,
                        const Gabion__ListObjectsRequest *request,
                        Gabion__ListObjectsReply *reply)
{
    struct meta_stored_object *objects =
        calloc(request->limit, sizeof *objects);
    struct object_id after;
    size_t n = 0;
    int rc;

    reply->object = calloc(request->limit, sizeof(Gabion__ObjectInfo *));
    reply->marked = calloc(request->limit, sizeof *reply->marked);
    if (objects == nullptr || reply->object == nullptr ||
        reply->marked == nullptr) {
        free(objects);
        return -ENOMEM;
    }
    if (request->after.len > 0) {
        object_id_decode(request->after.data, &after);
    }
    rc = meta_read_used_objects(reader, request->with_borrowed,
                                request->after.len > 0 ? &after : nullptr,
                                request->limit, objects, &n);
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = add_object(reply, &objects[i]);
    }
    reply->end = n < request->limit;
    free(objects);
    return rc;
}

int meta_read_objects_list(struct meta_reader *reader,
                           const Gabion__ListObjectsRequest *request,
                           Gabion__ListObjectsReply **ret_reply)
{
    Gabion__ListObjectsReply *reply = malloc(sizeof *reply);
    int rc;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    gabion__list_objects_reply__init(reply);
    rc = list_objects(reader, request, reply);
    if (rc != 0) {
        gabion__list_objects_reply__free_unpacked(reply, nullptr);
        return rc;
    }
    *ret_reply = reply;
    return 0;
}

/* ----------------------------------------------------------------- extents */

/* Place of the object among those that are looked for; -1: it is not. */
static long find_object(const Gabion__FindExtentsRequest *request,
                        const struct object_id *id)
{
    uint8_t bytes[OBJECT_ID_SIZE];
    size_t at;

    object_id_encode(id, bytes);
    at = BISECT(0, request->n_object, i,
                memcmp(request->object[i].data, bytes, sizeof bytes) < 0);
    return at < request->n_object &&
                   memcmp(request->object[at].data, bytes, sizeof bytes) == 0
               ? (long)at
               : -1;
}

/* The epoch of its death and its position follow. */
#define DATED_EXTENTS \
    "SELECT ino, offset, length, session, serial, object_offset, born, "

enum {
    COLUMN_BORN = 6,
    COLUMN_DIED,
    COLUMN_ID
};

static int scan_extents(struct meta_reader *reader,
                        const Gabion__FindExtentsRequest *request,
                        sqlite3_stmt **ret_rows)
{
    const int64_t after[] = { (int64_t)request->ino, (int64_t)request->offset };

    if (request->in_history) {
        return meta_sql_query(
            &reader->sql,
            DATED_EXTENTS "died, id FROM old_extent WHERE id > ?1 ORDER BY id",
            after, 1, ret_rows);
    }
    return meta_sql_query(
        &reader->sql,
        DATED_EXTENTS
        "1 << 62 FROM extent WHERE (ino, offset) > (?1, ?2) ORDER BY 1, 2",
        after, 2, ret_rows);
}

static int add_snapshots(struct meta_reader *reader,
                         sqlite3_stmt *row,
                         Gabion__FoundExtent *extent)
{
    const int64_t values[] = { (int64_t)extent->ino,
                               sqlite3_column_int64(row, COLUMN_BORN),
                               sqlite3_column_int64(row, COLUMN_DIED) };
    int64_t seers[2] = { 0, 0 };
    int rc = meta_sql_fetch(
        &reader->sql,
        "SELECT " HISTORY_FIRST_SEER("?1", "?2", "?3") ", " HISTORY_LAST_SEER(
            "?1", "?2", "?3"),
        values, 3, seers);

    extent->first_snapshot = (uint64_t)seers[0];
    extent->last_snapshot = (uint64_t)seers[1];
    return rc;
}

/* Take over the row's extent if it is wanted. */
static int take_extent(struct meta_reader *reader,
                       sqlite3_stmt *row,
                       const Gabion__FindExtentsRequest *request,
                       Gabion__FindExtentsReply *reply)
{
    struct object_id id = meta_sql_object(row, 3);
    long place = id.session != 0 ? find_object(request, &id) : -1;
    Gabion__FoundExtent *extent;

    reply->ino = meta_sql_u64(row, request->in_history ? COLUMN_ID : 0);
    reply->offset = meta_sql_u64(row, 1);
    if (place < 0) {
        return 0;
    }
    extent = WIRE_ADD(reply, extent, found_extent);
    if (extent == nullptr) {
        return -ENOMEM;
    }
    extent->ino = meta_sql_u64(row, 0);
    extent->offset = reply->offset;
    extent->length = meta_sql_u64(row, 2);
    extent->object = (uint32_t)place;
    extent->object_offset = meta_sql_u64(row, 5);
    return add_snapshots(reader, row, extent);
}

int meta_read_find_extents(struct meta_reader *reader,
                           const Gabion__FindExtentsRequest *request,
                           Gabion__FindExtentsReply **ret_reply)
{
    Gabion__FindExtentsReply *reply = malloc(sizeof *reply);
    sqlite3_stmt *rows = nullptr;
    int rc;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    gabion__find_extents_reply__init(reply);
    rc = scan_extents(reader, request, &rows);
    for (int i = 0; i < STRETCH && rc == 0; i++) {
        rc = meta_sql_row(rows);
        if (rc == 0) {
            rc = take_extent(reader, rows, request, reply);
        }
    }
    (void)sqlite3_reset(rows);
    reply->end = rc == -ENOENT;
    if (rc != 0 && rc != -ENOENT) {
        gabion__find_extents_reply__free_unpacked(reply, nullptr);
        return rc;
    }
    *ret_reply = reply;
    return 0;
}

/* ------------------------------------------------------------------- names */

/* Take over the row's name if it is wanted. */
static int take_name(sqlite3_stmt *row,
                     const Gabion__FindNamesRequest *request,
                     Gabion__FindNamesReply *reply)
{
    uint64_t ino = meta_sql_u64(row, 2);
    Gabion__FoundName *found;

    if (SEARCH(request->ino, request->n_ino, by_u64, ino) == nullptr) {
        return 0;
    }
    found = WIRE_ADD(reply, found, found_name);
    if (found == nullptr) {
        return -ENOMEM;
    }
    found->ino = ino;
    found->parent = meta_sql_u64(row, 0);
    return meta_reader_copy_bytes(&found->name, row, 1);
}

/* Look through a stretch. Errors: -ENOENT it was the last one */
static int look_through_names(sqlite3_stmt *rows,
                              const Gabion__FindNamesRequest *request,
                              Gabion__FindNamesReply *reply)
{
    int rc = 0;

    for (int i = 1; rc == 0; i++) {
        rc = meta_sql_row(rows);
        if (rc == 0) {
            rc = take_name(rows, request, reply);
        }
        if (rc == 0 && i == STRETCH) {
            reply->parent = meta_sql_u64(rows, 0);
            return wire_copy(&reply->name, sqlite3_column_blob(rows, 1),
                             (size_t)sqlite3_column_bytes(rows, 1));
        }
    }
    return rc;
}

static int fill_names(struct meta_reader *reader,
                      const void *request_ptr,
                      void *reply_ptr)
{
    const Gabion__FindNamesRequest *request = request_ptr;
    Gabion__FindNamesReply *reply = reply_ptr;
    sqlite3_stmt *rows = meta_reader_statement(reader, READ_ALL_NAMES,
                                               SQL_VALUES(request->parent));
    int rc;

    meta_sql_bind_bytes(rows, 2, request->name.data, request->name.len);
    rc = look_through_names(rows, request, reply);
    (void)sqlite3_reset(rows);
    reply->end = rc == -ENOENT;
    return rc == -ENOENT ? 0 : rc;
}

int meta_read_find_names(struct meta_reader *reader,
                         const Gabion__FindNamesRequest *request,
                         Gabion__FindNamesReply **ret_reply)
{
    return meta_reader_answer(
        reader, request->snapshot, (struct reader_steps){ fill_names, nullptr },
        request, &gabion__find_names_reply__descriptor, ret_reply);
}

/* ------------------------------------------------------------- directories */

int meta_read_directories(struct meta_reader *reader,
                          uint64_t after,
                          size_t limit,
                          struct meta_directory *ret_directories,
                          size_t *ret_n)
{
    sqlite3_stmt *rows = meta_reader_statement(reader, READ_DIRECTORIES,
                                               SQL_VALUES(after, limit));
    int rc = 0;

    *ret_n = 0;
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        ret_directories[(*ret_n)++] = (struct meta_directory){
            meta_sql_u64(rows, 0),
            meta_sql_u64(rows, 1),
        };
    }
    return rc;
}
