/* Finds the names that inodes had at a position of the feed: the next name that
 * each has lost since, or else its present one. */
#include <endian.h>

#include "cluster/meta/feed_record.h"
#include "common/sorted.h"
#include "proto/wire.h"
#include "storaged/meta/feed/feed_read.h"
#include "storaged/meta/query/meta_read_internal.h"

/* The directory entries that one request scans. */
#define SCANNED_MAX 262144u

/* The byte before FeedRecord.old_ino in its encoding: field 6, of 64 bits. */
#define OLD_INO_TAG (6 << 3 | 1)

struct search {
    struct meta_reader *reader;
    const struct feed_scope *scope;
    Gabion__ReadFeedNamesReply *reply;
    struct meta_feed_state state;
    size_t n_scanned;
    uint64_t inos[FEED_INODES_MAX]; /* those of the reply, ascending */
};

static bool is_open(const Gabion__FeedName *name)
{
    return name->name.len == 0 && !name->is_top && !name->is_unknown;
}

/* The question for this inode, unless it is answered; or NULL. */
static Gabion__FeedName *find_open(const struct search *search, uint64_t ino)
{
    const uint64_t *found =
        SEARCH(search->inos, search->reply->n_name, by_u64, ino);
    Gabion__FeedName *name =
        found != NULL ? search->reply->name[found - search->inos] : NULL;

    return name != NULL && is_open(name) ? name : NULL;
}

static void set_parent(const struct search *search,
                       Gabion__FeedName *name,
                       uint64_t parent)
{
    name->is_top = !feed_scope_has(search->scope, parent);
    name->parent = name->is_top ? 0 : parent;
}

/* -------------------------------------------------------------- lost names */

/* A test that saves decoding most rows. */
static bool may_have_loss(const struct search *search,
                          const uint8_t *bytes,
                          size_t size)
{
    uint64_t ino;

    for (size_t i = 0; i + sizeof ino < size; i++) {
        if (bytes[i] == OLD_INO_TAG) {
            memcpy(&ino, &bytes[i + 1], sizeof ino);
            if (find_open(search, le64toh(ino)) != NULL) {
                return true;
            }
        }
    }
    return false;
}

static int take_loss(const struct search *search,
                     const Gabion__FeedRecord *record,
                     uint64_t offset)
{
    Gabion__FeedName *name = find_open(search, record->old_ino);

    if (name == NULL || (name->parent != 0 && name->parent != record->parent) ||
        (offset < search->state.reused &&
         feed_scope_is_reused(search->scope, record->parent))) {
        return 0;
    }
    set_parent(search, name, record->parent);
    return name->is_top
               ? 0
               : wire_copy(&name->name, record->name.data, record->name.len);
}

static int search_row(const struct search *search,
                      const Gabion__ReadFeedNamesRequest *request,
                      sqlite3_stmt *rows)
{
    const uint8_t *bytes = sqlite3_column_blob(rows, 1);
    const size_t size = (size_t)sqlite3_column_bytes(rows, 1);
    const uint64_t start = meta_sql_u64(rows, 0) - size;
    Gabion__FeedRow *row;
    int rc = 0;

    if (!may_have_loss(search, bytes, size)) {
        return 0;
    }
    row = gabion__feed_row__unpack(NULL, size, bytes);
    if (row == NULL) {
        return -EBADMSG;
    }
    for (size_t i = 0; rc == 0 && i < row->n_record; i++) {
        size_t at = request->looks_back ? row->n_record - 1 - i : i;

        if (start + at >= request->offset) {
            rc = take_loss(search, row->record[at], start + at);
        }
    }
    gabion__feed_row__free_unpacked(row, NULL);
    return rc;
}

static int search_feed(const struct search *search,
                       const Gabion__ReadFeedNamesRequest *request)
{
    sqlite3_stmt *rows = NULL;
    int rc = meta_sql_query(
        &search->reader->sql,
        request->looks_back
            ? "SELECT * FROM feed WHERE feed.end > ? ORDER BY 1 DESC"
            : "SELECT * FROM feed WHERE feed.end > ? ORDER BY 1",
        SQL_VALUES(request->offset), &rows);

    SQL_FOR_ROWS (rows, &rc) {
        rc = search_row(search, request, rows);
    }
    return rc;
}

/* ----------------------------------------------------------- present names */

/* A transaction may be about to add what is missing. The question then stays
 * open, and the listener repeats it. */
static int give_up(const struct search *search,
                   Gabion__FeedName *name,
                   uint64_t missing_in)
{
    int rc = meta_reader_check_inode(search->reader, missing_in);

    name->is_unknown = rc == 0;
    return rc == -EINPROGRESS ? 0 : rc;
}

static int find_parent(const struct search *search, Gabion__FeedName *name)
{
    struct meta_inode inode = { .nlink = 0 };
    int rc = meta_reader_inode(search->reader, name->ino, &inode);

    if (rc == 0 && inode.nlink > 0 && inode.parent != 0) {
        set_parent(search, name, inode.parent);
        return 0;
    }
    return rc == 0 || rc == -ENOENT ? give_up(search, name, name->ino) : rc;
}

/* Whether one scan answers both questions. */
static bool is_sibling(const Gabion__FeedName *name,
                       const Gabion__FeedName *other)
{
    return name != NULL && is_open(name) && name->parent == other->parent &&
           name->below == other->below;
}

/* The records of further hard links have their names, so those are not meant.
 */
static int take_entry(const struct search *search,
                      Gabion__FeedName *name,
                      sqlite3_stmt *entry)
{
    sqlite3_stmt *link = NULL;
    int rc = meta_sql_query(
        &search->reader->sql,
        "SELECT 1 FROM link WHERE ino = ? AND parent = ? AND name = ?",
        SQL_VALUES(name->ino, name->parent), &link);

    if (rc != 0) {
        return rc;
    }
    (void)sqlite3_bind_value(link, 3, sqlite3_column_value(entry, 2));
    rc = meta_sql_row(link);
    (void)sqlite3_reset(link);
    return rc == -ENOENT ? meta_reader_copy_bytes(&name->name, entry, 2) : rc;
}

static int search_directory(struct search *search, size_t first)
{
    const Gabion__ReadFeedNamesReply *reply = search->reply;
    const Gabion__FeedName model = *reply->name[first];
    uint64_t below = model.below != 0 ? model.below : INT64_MAX;
    sqlite3_stmt *rows = NULL;
    size_t n_open = 0;
    int rc = meta_sql_query(&search->reader->sql,
                            "SELECT cookie, ino, name FROM dentry WHERE"
                            " parent = ? AND cookie < ? ORDER BY cookie DESC",
                            SQL_VALUES(model.parent, below), &rows);

    for (size_t i = first; i < reply->n_name; i++) {
        n_open += is_sibling(reply->name[i], &model);
    }
    SQL_FOR_ROWS_WHILE (rows, &rc,
                        n_open > 0 && search->n_scanned < SCANNED_MAX) {
        Gabion__FeedName *name = find_open(search, meta_sql_u64(rows, 1));

        below = meta_sql_u64(rows, 0);
        search->n_scanned++;
        if (is_sibling(name, &model)) {
            rc = take_entry(search, name, rows);
            n_open -= !is_open(name);
        }
    }
    for (size_t i = first; rc == 0 && n_open > 0 && i < reply->n_name; i++) {
        if (!is_sibling(reply->name[i], &model)) {
            continue;
        }
        if (search->n_scanned < SCANNED_MAX) {
            rc = give_up(search, reply->name[i], model.parent);
        } else {
            reply->name[i]->below = below;
        }
    }
    return rc;
}

static int search_tree(struct search *search)
{
    const Gabion__ReadFeedNamesReply *reply = search->reply;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < reply->n_name; i++) {
        Gabion__FeedName *name = reply->name[i];

        if (is_open(name) && name->parent == 0 &&
            meta_reader_owns(search->reader, name->ino)) {
            rc = find_parent(search, name);
        }
    }
    for (size_t i = 0;
         rc == 0 && i < reply->n_name && search->n_scanned < SCANNED_MAX; i++) {
        const Gabion__FeedName *name = reply->name[i];

        if (is_open(name) && name->parent != 0 &&
            meta_reader_owns(search->reader, name->parent)) {
            rc = search_directory(search, i);
        }
    }
    return rc;
}

/* ---------------------------------------------------------------- requests */

static int fill_names(struct meta_reader *reader,
                      const void *request_ptr,
                      void *search_ptr)
{
    const Gabion__ReadFeedNamesRequest *request = request_ptr;
    struct search *search = search_ptr;
    int rc = feed_read_state(reader, &search->state);

    if (rc == 0) {
        rc = search_feed(search, request);
    }
    return rc != 0 || request->looks_back ? rc : search_tree(search);
}

static int add_question(struct search *search, const Gabion__FeedName *question)
{
    size_t i = search->reply->n_name;
    Gabion__FeedName *name;

    if (i == FEED_INODES_MAX ||
        question->ino <= (i > 0 ? search->inos[i - 1] : 0)) {
        return -EINVAL;
    }
    name = WIRE_ADD(search->reply, name, feed_name);
    if (name == NULL) {
        return -ENOMEM;
    }
    search->inos[i] = name->ino = question->ino;
    name->below = question->below;
    if (!feed_scope_has(search->scope, name->ino)) {
        name->is_top = true;
    } else if (question->parent != 0) {
        set_parent(search, name, question->parent);
    }
    return 0;
}

int feed_read_names(struct meta_reader *reader,
                    const struct feed_scope *scope,
                    const Gabion__ReadFeedNamesRequest *request,
                    Gabion__ReadFeedNamesReply *reply)
{
    struct search search = { .reader = reader, .scope = scope, .reply = reply };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < request->n_name; i++) {
        rc = add_question(&search, request->name[i]);
    }
    return rc != 0
               ? rc
               : meta_reader_run(reader, fill_names, NULL, request, &search);
}
