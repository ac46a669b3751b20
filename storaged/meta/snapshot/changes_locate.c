/* The names of inodes in a snapshot. An inode has one name in its `parent`, and
 * rows of `link` for the others (storaged/meta/usage/rows/parents.h). */

#include "common/sorted.h"
#include "proto/wire.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/snapshot/changes.h"
#include "storaged/meta/snapshot/changes_sql.h"

constexpr unsigned QUERIES_MAX = 4096;

/* A reply takes no further query after this many locations or scanned entries.
 */
constexpr unsigned LOCATIONS_MAX = 4096;
constexpr unsigned SCANNED_MAX = 262144;

/* A file with more names is reported as if its parents were unknown, because
 * they might not fit into a reply. */
constexpr unsigned NAMES_MAX = 4096;

/* Both select a location in the snapshot ?1. */
static const char links[] =
    SEEN_ROWS("?1", "ino, parent, name", "link", "ino = ?2");
static const char entries[] =
    SEEN_ROWS("?1",
              "ino, parent, name",
              "dentry",
              "parent = ?2 AND ino BETWEEN ?3 AND ?4");

/* `row` has the name, or is NULL. */
static int add_location(Gabion__LocateReply *reply,
                        uint64_t ino,
                        uint64_t parent,
                        sqlite3_stmt *row)
{
    Gabion__Location *location = WIRE_ADD(reply, location, location);

    if (location == nullptr) {
        return -ENOMEM;
    }
    location->ino = ino;
    location->parent = parent;
    return row != nullptr ? meta_reader_copy_bytes(&location->name, row, 2) : 0;
}

static int locate_inode(struct meta_reader *reader,
                        const struct meta_inode *inode,
                        Gabion__LocateReply *reply)
{
    int64_t n_left = meta_inode_is_directory(inode)
                         ? inode->ino != META_ROOT_INO
                         : inode->nlink;
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(&reader->sql, links,
                            SQL_VALUES(reader->snapshot, inode->ino), &rows);

    SQL_FOR_ROWS_WHILE (rows, &rc, n_left <= NAMES_MAX) {
        rc = add_location(reply, inode->ino, meta_sql_u64(rows, 1), rows);
        n_left--;
    }
    if (rc == 0 && n_left > 0) {
        rc = add_location(reply, inode->ino, n_left == 1 ? inode->parent : 0,
                          nullptr);
    }
    return rc;
}

/* Add the entries that refer to `n` ascending inodes. */
static int search_directory(struct meta_reader *reader,
                            uint64_t parent,
                            const uint64_t *inos,
                            size_t n,
                            Gabion__LocateReply *reply)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(
        &reader->sql, entries,
        SQL_VALUES(reader->snapshot, parent, inos[0], inos[n - 1]), &rows);

    /* The client lists the tree if a name is left out. */
    SQL_FOR_ROWS_WHILE (rows, &rc,
                        reply->n_location < LOCATIONS_MAX + NAMES_MAX) {
        uint64_t ino = meta_sql_u64(rows, 0);

        if (SEARCH(inos, n, by_u64, ino) != nullptr) {
            rc = add_location(reply, ino, parent, rows);
        }
    }
    return rc;
}

/* The number of queries from `first` on that are served together. */
static uint32_t run_length(const Gabion__LocateRequest *request, uint32_t first)
{
    uint32_t end = first + 1;

    while (end < request->n_parent &&
           request->parent[end] == request->parent[first] &&
           request->ino[end] > request->ino[end - 1]) {
        end++;
    }
    return end - first;
}

static int fill_locations(struct meta_reader *reader,
                          const void *request_ptr,
                          void *reply_ptr)
{
    const Gabion__LocateRequest *request = request_ptr;
    Gabion__LocateReply *reply = reply_ptr;
    const uint64_t *own =
        request->n_parent > 0 ? request->parent : request->ino;
    uint64_t n_scanned = 0;
    int rc = 0;

    while (rc == 0 && reply->n_done < request->n_ino &&
           reply->n_location < LOCATIONS_MAX && n_scanned < SCANNED_MAX) {
        uint32_t first = reply->n_done;
        struct meta_inode inode;

        reply->n_done += run_length(request, first);
        rc = meta_reader_inode(reader, own[first], &inode);
        if (rc == 0 && request->n_parent > 0) {
            n_scanned += inode.size;
            rc = search_directory(reader, inode.ino, &request->ino[first],
                                  reply->n_done - first, reply);
        } else if (rc == 0) {
            rc = locate_inode(reader, &inode, reply);
        }
        rc = rc == -ENOENT || rc == -EXDEV ? 0 : rc;
    }
    return rc;
}

int changes_locate(struct meta_reader *reader,
                   const Gabion__LocateRequest *request,
                   Gabion__LocateReply **ret_reply)
{
    bool is_valid =
        request->snapshot != 0 && request->n_ino <= QUERIES_MAX &&
        (request->n_parent == 0 || request->n_parent == request->n_ino);

    return meta_reader_answer(
        reader, request->snapshot,
        (struct reader_steps){ is_valid ? fill_locations : nullptr, nullptr },
        request, &gabion__locate_reply__descriptor, ret_reply);
}
