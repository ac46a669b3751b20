/* Finds the names that inodes had at a position of the feed: the next name that
 * each has lost since, or else its present one. Of a file with hard links, only
 * the implied name is meant. The question lists its other names at that
 * position, and the feed shows those that it has gained since. */
#include <assert.h>
#include <endian.h>
#include <sys/param.h>

#include "cluster/meta/feed_record.h"
#include "cluster/validate/validate.h"
#include "common/checksum.h"
#include "common/sorted.h"
#include "proto/wire.h"
#include "storaged/meta/feed/feed_read.h"
#include "storaged/meta/query/meta_read_internal.h"

/* The directory entries that one request scans. */
constexpr unsigned SCANNED_MAX = 262144;

/* The bytes before these fields of 64 bits in an encoded FeedRecord. */
constexpr int INO_TAG = 4 << 3 | 1;
constexpr int OLD_INO_TAG = 6 << 3 | 1;

/* The start of an encoded RECORD_SLOTS. */
#define SLOTS_TAG "\x08\x03"

constexpr unsigned OTHERS_MAX = 256;

/* FeedName.other takes all of `struct others` to a slot's next shard. The top
 * byte of each value tells what it is. */
constexpr unsigned PAYLOAD_BYTES = 7;
constexpr unsigned KIND_SHIFT = 8 * PAYLOAD_BYTES;

enum other_kind {
    OTHER_HASH,
    OTHER_INCOMPLETE,
    OTHER_GAINED, /* the next bytes of `first_gained`, padded with zeros */
};

/* The names of a file in one directory that are not its implied one. */
struct others {
    uint64_t *hashes; /* owned */
    size_t n;
    ProtobufCBinaryData first_gained; /* owned; may be empty */
    bool are_incomplete; /* they may lack one that a RECORD_LINK names */
};

struct search {
    struct meta_reader *reader;
    const struct feed_scope *scope;
    Gabion__ReadFeedNamesReply *reply;
    struct meta_feed_state state;
    size_t n_scanned;
    struct others *others;          /* owned: for each of `inos` */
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
        found != nullptr ? search->reply->name[found - search->inos] : nullptr;

    assert(name == nullptr || name->ino == ino);
    return name != nullptr && is_open(name) ? name : nullptr;
}

static void set_parent(const struct search *search,
                       Gabion__FeedName *name,
                       uint64_t parent)
{
    assert(is_open(name));
    name->is_top = !feed_scope_has(search->scope, parent);
    name->parent = name->is_top ? 0 : parent;
}

/* -------------------------------------------------------------- hard links */

static struct others *others_of(const struct search *search, uint64_t ino)
{
    const uint64_t *found =
        SEARCH(search->inos, search->reply->n_name, by_u64, ino);

    assert(found != nullptr);
    return &search->others[found - search->inos];
}

static int add_hash(struct others *others, uint64_t hash)
{
    int rc = ARRAY_GROW(&others->hashes, others->n);

    if (rc == 0 && others->n < OTHERS_MAX) {
        others->hashes[others->n++] = hash;
    }
    return rc;
}

static int add_other(struct others *others, const void *name, size_t size)
{
    return add_hash(others, checksum_crc32c(name, size));
}

/* Returns whether the name was among them. */
static bool remove_other(struct others *others, const void *name, size_t size)
{
    const uint64_t hash = checksum_crc32c(name, size);

    for (size_t i = 0; i < others->n; i++) {
        if (others->hashes[i] == hash) {
            others->hashes[i] = others->hashes[--others->n];
            return true;
        }
    }
    return false;
}

static bool is_hidden(const struct search *search,
                      const Gabion__FeedRecord *record,
                      uint64_t offset)
{
    return offset < search->state.reused &&
           feed_scope_is_reused(search->scope, record->parent);
}

static int take_gain(const struct search *search,
                     const Gabion__FeedRecord *record)
{
    const bool is_link = record->kind == GABION__RECORD_KIND__RECORD_LINK;
    const ProtobufCBinaryData *text = &record->name;
    Gabion__FeedName *name = find_open(
        search, is_link && record->ino == 0 ? record->old_ino : record->ino);
    struct others *others;
    int rc;

    if (name == nullptr || name->parent == 0) {
        return 0;
    }
    others = others_of(search, name->ino);
    others->are_incomplete |= is_link;
    if (record->kind != GABION__RECORD_KIND__RECORD_ENTRY ||
        record->parent != name->parent) {
        return 0;
    }
    if ((record->flags & RECORD_IS_NEW) != 0 || S_ISDIR(record->type)) {
        return wire_copy(&name->name, text->data, text->len);
    }
    rc = add_other(others, text->data, text->len);
    return rc != 0 || others->first_gained.len > 0
               ? rc
               : wire_copy(&others->first_gained, text->data, text->len);
}

/* A shard that has both records of the loss goes by that of the entry. */
static bool loses_other(const struct search *search,
                        const Gabion__FeedRecord *record)
{
    struct others *others = others_of(search, record->old_ino);

    if (record->kind == GABION__RECORD_KIND__RECORD_LINK) {
        return others->n > 0 || others->are_incomplete;
    }
    others->are_incomplete = true;
    return remove_other(others, record->name.data, record->name.len);
}

/* -------------------------------------------------------------- lost names */

/* A test that saves decoding most rows. */
static bool may_have_answer(const struct search *search,
                            const uint8_t *bytes,
                            size_t size)
{
    uint64_t ino;

    for (size_t i = 0; i + sizeof ino < size; i++) {
        if (bytes[i] == OLD_INO_TAG || bytes[i] == INO_TAG) {
            memcpy(&ino, &bytes[i + 1], sizeof ino);
            if (find_open(search, le64toh(ino)) != nullptr) {
                return true;
            }
        }
    }
    return memmem(bytes, size, SLOTS_TAG, strlen(SLOTS_TAG)) != nullptr;
}

static int take_arrival(Gabion__ReadFeedNamesReply *reply,
                        Gabion__FeedRecord **record)
{
    int rc = ARRAY_GROW(&reply->arrival, reply->n_arrival);

    if (rc == 0) {
        reply->arrival[reply->n_arrival++] = *record;
        *record = nullptr;
    }
    return rc;
}

static int take_loss(const struct search *search,
                     const Gabion__FeedRecord *record)
{
    Gabion__FeedName *name = find_open(search, record->old_ino);

    if (name == nullptr ||
        (name->parent != 0 && name->parent != record->parent) ||
        loses_other(search, record)) {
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

    if (!may_have_answer(search, bytes, size)) {
        return 0;
    }
    row = gabion__feed_row__unpack(nullptr, size, bytes);
    if (row == nullptr) {
        return -EBADMSG;
    }
    for (size_t i = 0; rc == 0 && i < row->n_record; i++) {
        size_t at = request->looks_back ? row->n_record - 1 - i : i;

        if (start + at < request->offset ||
            is_hidden(search, row->record[at], start + at)) {
            continue;
        }
        if (row->record[at]->kind == GABION__RECORD_KIND__RECORD_SLOTS) {
            rc = take_arrival(search->reply, &row->record[at]);
            continue;
        }
        rc = take_loss(search, row->record[at]);
        if (rc == 0 && !request->looks_back) {
            rc = take_gain(search, row->record[at]);
        }
    }
    gabion__feed_row__free_unpacked(row, nullptr);
    return rc;
}

static int search_feed(const struct search *search,
                       const Gabion__ReadFeedNamesRequest *request)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(
        &search->reader->sql,
        request->looks_back ? "SELECT * FROM feed WHERE feed.end BETWEEN ? + 1 "
                              "AND ? ORDER BY 1 DESC"
                            : "SELECT * FROM feed WHERE feed.end BETWEEN ? + 1 "
                              "AND ? ORDER BY 1",
        SQL_VALUES(request->offset,
                   request->end != 0 ? request->end : INT64_MAX),
        &rows);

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
    const ProtobufCBinaryData *gained =
        &others_of(search, name->ino)->first_gained;
    int rc;

    assert(is_open(name));
    if (gained->len > 0) { /* the position precedes the file's arrival */
        return wire_copy(&name->name, gained->data, gained->len);
    }
    rc = meta_reader_check_inode(search->reader, missing_in);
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
    return name != nullptr && is_open(name) && name->parent == other->parent &&
           name->below == other->below;
}

/* A question lists only as many hard links as a change has records. */
static int take_entry(const struct search *search,
                      Gabion__FeedName *name,
                      sqlite3_stmt *entry)
{
    sqlite3_stmt *link = nullptr;
    int rc = meta_sql_query(
        &search->reader->sql,
        "SELECT 1 FROM link WHERE ino = ? AND parent = ? AND name = ?",
        SQL_VALUES(name->ino, name->parent), &link);

    assert(is_open(name) && name->parent != 0);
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
    sqlite3_stmt *rows = nullptr;
    size_t n_open = 0;
    int rc = meta_sql_query(&search->reader->sql,
                            "SELECT cookie, ino, name FROM dentry WHERE"
                            " parent = ? AND cookie < ? ORDER BY cookie DESC",
                            SQL_VALUES(model.parent, below), &rows);

    for (size_t i = first; i < reply->n_name; i++) {
        n_open += is_sibling(reply->name[i], &model);
    }
    assert(n_open > 0);
    SQL_FOR_ROWS_WHILE (rows, &rc,
                        n_open > 0 && search->n_scanned < SCANNED_MAX) {
        Gabion__FeedName *name = find_open(search, meta_sql_u64(rows, 1));

        below = meta_sql_u64(rows, 0);
        search->n_scanned++;
        if (is_sibling(name, &model) &&
            !remove_other(others_of(search, name->ino),
                          sqlite3_column_blob(rows, 2),
                          (size_t)sqlite3_column_bytes(rows, 2))) {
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
    return rc != 0 || request->looks_back || request->end != 0
               ? rc
               : search_tree(search);
}

static int pack_value(Gabion__FeedName *name,
                      enum other_kind kind,
                      uint64_t payload)
{
    int rc = ARRAY_GROW(&name->other, name->n_other);

    assert(payload >> KIND_SHIFT == 0);
    if (rc == 0) {
        name->other[name->n_other++] = (uint64_t)kind << KIND_SHIFT | payload;
    }
    return rc;
}

static int pack_others(const struct others *others, Gabion__FeedName *name)
{
    const ProtobufCBinaryData *gained = &others->first_gained;
    int rc = others->are_incomplete ? pack_value(name, OTHER_INCOMPLETE, 0) : 0;

    for (size_t i = 0; rc == 0 && i < others->n; i++) {
        rc = pack_value(name, OTHER_HASH, others->hashes[i]);
    }
    for (size_t at = 0; rc == 0 && at < gained->len; at += PAYLOAD_BYTES) {
        uint64_t bytes = 0;

        memcpy(&bytes, &gained->data[at], MIN(PAYLOAD_BYTES, gained->len - at));
        rc = pack_value(name, OTHER_GAINED, le64toh(bytes));
    }
    return rc;
}

static int unpack_others(struct others *others,
                         const Gabion__FeedName *question)
{
    char gained[NAME_LENGTH_MAX + PAYLOAD_BYTES] = "";
    size_t size = 0;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < question->n_other; i++) {
        const uint64_t kind = question->other[i] >> KIND_SHIFT;
        const uint64_t bytes = htole64(question->other[i]);

        if (kind == OTHER_HASH) {
            rc = add_hash(others, question->other[i]);
        } else if (kind == OTHER_INCOMPLETE) {
            others->are_incomplete = true;
        } else if (kind == OTHER_GAINED && size < NAME_LENGTH_MAX) {
            memcpy(&gained[size], &bytes, PAYLOAD_BYTES);
            size += PAYLOAD_BYTES;
        } else {
            rc = -EINVAL;
        }
    }
    size = strnlen(gained, NAME_LENGTH_MAX);
    return rc != 0 || size == 0
               ? rc
               : wire_copy(&others->first_gained, gained, size);
}

static int add_others(struct others *others, const Gabion__FeedName *question)
{
    const ProtobufCBinaryData *list = &question->name;
    int rc = unpack_others(others, question);

    for (size_t i = 0, start = 0; rc == 0 && i < list->len; i++) {
        if (list->data[i] == '/') {
            rc = add_other(others, &list->data[start], i - start);
            start = i + 1;
        }
    }
    return rc;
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
    if (name == nullptr) {
        return -ENOMEM;
    }
    search->inos[i] = name->ino = question->ino;
    name->below = question->below;
    if (!feed_scope_has(search->scope, name->ino)) {
        name->is_top = true;
    } else if (question->parent != 0) {
        set_parent(search, name, question->parent);
    }
    return add_others(&search->others[i], question);
}

int feed_read_names(struct meta_reader *reader,
                    const struct feed_scope *scope,
                    const Gabion__ReadFeedNamesRequest *request,
                    Gabion__ReadFeedNamesReply *reply)
{
    struct search search = { .reader = reader, .scope = scope, .reply = reply };
    int rc = 0;

    assert(reply->n_name == 0);
    search.others = calloc(MIN(request->n_name, FEED_INODES_MAX) + 1,
                           sizeof *search.others);
    if (search.others == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; rc == 0 && i < request->n_name; i++) {
        rc = add_question(&search, request->name[i]);
    }
    if (rc == 0) {
        rc = meta_reader_run(reader, fill_names, nullptr, request, &search);
    }
    for (size_t i = 0; i < reply->n_name; i++) {
        const Gabion__FeedName *name = reply->name[i];

        assert((name->name.len > 0) + name->is_top + name->is_unknown <= 1);
        if (rc == 0 && request->end != 0) {
            rc = pack_others(&search.others[i], reply->name[i]);
        }
        free(search.others[i].hashes);
        free(search.others[i].first_gained.data);
    }
    free(search.others);
    return rc;
}
