/* The parts of a reply are read in separate transactions. If a directory
 * changes between them, the reply grants no lease on it, and the change comes
 * after the reported version. */
#include "storaged/meta/query/meta_read_names.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "cluster/validate/validate.h"
#include "proto/wire.h"
#include "storaged/meta/query/meta_read_internal.h"

/* Entries of each directory of a subtree. */
constexpr unsigned SUBTREE_PAGE = 512;

/* ----------------------------------------------------------------- changes */

/* Errors: -ERANGE there are too many; -ENOMEM */
static int add_changed(void *context, const char *name)
{
    Gabion__ReadDirReply *reply = context;
    Gabion__DirEntry *entry;

    if (reply->n_changed == DIR_CHANGES_MAX) {
        return -ERANGE;
    }
    entry = WIRE_ADD(reply, changed, dir_entry);
    if (entry == nullptr) {
        return -ENOMEM;
    }
    entry->name =
        (ProtobufCBinaryData){ strlen(name), (uint8_t *)strdup(name) };
    return entry->name.data != nullptr ? 0 : -ENOMEM;
}

/* Fill in the present state of a changed name. */
static int resolve(struct meta_reader *reader,
                   const Gabion__ReadDirRequest *request,
                   Gabion__DirEntry *entry)
{
    sqlite3_stmt *row =
        meta_reader_statement(reader, READ_ENTRY, SQL_VALUES(request->ino));
    struct meta_inode inode;
    int rc;

    meta_sql_bind_bytes(row, 2, entry->name.data, entry->name.len);
    rc = meta_sql_row(row);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    entry->ino = meta_sql_u64(row, 0);
    entry->mode = (uint32_t)sqlite3_column_int64(row, 1);
    entry->cookie = meta_sql_u64(row, 2);
    (void)sqlite3_reset(row);
    if (!request->plus || !meta_reader_owns(reader, entry->ino)) {
        return 0;
    }
    rc = meta_reader_check_inode(reader, entry->ino);
    if (rc == 0) {
        rc = meta_reader_inode(reader, entry->ino, &inode);
    }
    if (rc == 0 && !meta_reader_is_leased(&inode, request->session)) {
        rc = meta_reader_attr(reader, &entry->attr, &inode);
    }
    return rc == -EINPROGRESS || rc == -ENOENT ? 0 : rc;
}

static int resolve_all(struct meta_reader *reader,
                       const void *request_ptr,
                       void *reply_ptr)
{
    const Gabion__ReadDirRequest *request = request_ptr;
    Gabion__ReadDirReply *reply = reply_ptr;
    struct meta_inode directory;
    int rc = meta_reader_inode(reader, request->ino, &directory);

    if (rc == 0) {
        reply->next_cookie = directory.next_cookie;
        rc = meta_reader_check_inode(reader, request->ino);
    }
    for (size_t i = 0; rc == 0 && i < reply->n_changed; i++) {
        rc = resolve(reader, request, reply->changed[i]);
    }
    return rc;
}

static int add_changes(struct meta_reader *reader,
                       const Gabion__ReadDirRequest *request,
                       Gabion__ReadDirReply *reply)
{
    int rc = name_log_read(&reader->db->names, request->ino, request->since,
                           add_changed, reply);

    if (rc == 0 && reply->n_changed > 0) {
        rc = meta_reader_run(reader, resolve_all, nullptr, request, reply);
    }
    reply->has_changes = rc == 0;
    while (rc != 0 && reply->n_changed > 0) {
        gabion__dir_entry__free_unpacked(reply->changed[--reply->n_changed],
                                         nullptr);
    }
    return rc == -ERANGE ? 0 : rc;
}

/* ---------------------------------------------------------------- subtrees */

/* The directories that are still to be listed; the next one is last. */
struct walk {
    size_t n;
    uint64_t inos[DIRS_ALSO_MAX + 2 * SUBTREE_ENTRIES_MAX];
};

/* A confined client may not read another realm. */
static void push_subdirectories(struct walk *walk,
                                uint64_t parent,
                                const Gabion__ReadDirReply *page)
{
    for (size_t i = page->n_entry; i-- > 0;) {
        const Gabion__DirEntry *entry = page->entry[i];

        if (S_ISDIR(entry->mode) && entry->attr != nullptr &&
            ino_realm(entry->ino) == ino_realm(parent) &&
            walk->n < sizeof walk->inos / sizeof *walk->inos) {
            walk->inos[walk->n++] = entry->ino;
        }
    }
}

/* The first page of a directory, or NULL if it cannot be read at once. */
static Gabion__ReadDirReply *read_ahead(struct meta_reader *reader,
                                        Gabion__ReadDirRequest request,
                                        uint64_t ino)
{
    Gabion__ReadDirReply *page;

    request.ino = ino;
    request.after = 0;
    request.limit = SUBTREE_PAGE;
    request.plus = true;
    if (meta_read_dir(reader, &request, &page) != 0) {
        return nullptr;
    }
    (void)meta_reader_take_conflict(reader); /* not worth a recall */
    if (page->error != 0) {
        gabion__read_dir_reply__free_unpacked(page, nullptr);
        return nullptr;
    }
    return page;
}

/* The last page may exceed the limit. Errors: -ENOMEM */
static int add_subtree(struct meta_reader *reader,
                       const Gabion__ReadDirRequest *request,
                       Gabion__ReadDirReply *reply)
{
    size_t limit = MIN(request->subtree_limit, SUBTREE_ENTRIES_MAX);
    struct walk *walk = malloc(sizeof *walk);

    reply->subtree =
        calloc(limit / SUBTREE_DIR_COST + 1, sizeof(Gabion__ReadDirReply *));
    if (walk == nullptr || reply->subtree == nullptr) {
        free(walk);
        return -ENOMEM;
    }
    walk->n = 0;
    for (size_t i = MIN(request->n_also, DIRS_ALSO_MAX); i-- > 0;) {
        walk->inos[walk->n++] = request->also[i];
    }
    push_subdirectories(walk, request->ino, reply);
    for (size_t n = 0; n < limit && walk->n > 0; n += SUBTREE_DIR_COST) {
        uint64_t ino = walk->inos[--walk->n];
        Gabion__ReadDirReply *page = read_ahead(reader, *request, ino);

        if (page != nullptr) {
            page->version = reply->version;
            reply->subtree[reply->n_subtree++] = page;
            push_subdirectories(walk, ino, page);
            n += page->n_entry;
        }
    }
    free(walk);
    return 0;
}

int meta_read_names(struct meta_reader *reader,
                    const Gabion__ReadDirRequest *request,
                    Gabion__ReadDirReply **ret_reply)
{
    uint64_t version = request->wants_version && request->snapshot == 0
                           ? name_log_version(&reader->db->names)
                           : 0;
    Gabion__ReadDirReply *reply;
    int rc = meta_read_dir(reader, request, &reply);

    if (rc != 0) {
        return rc;
    }
    rc = -reply->error;
    reply->version = version;
    if (rc == 0 && version != 0 && request->since != 0) {
        rc = add_changes(reader, request, reply);
    }
    if (rc == 0 && request->subtree_limit > 0) {
        rc = add_subtree(reader, request, reply);
    }
    return meta_reader_finish(rc, &reply->base, &reply->error, ret_reply);
}
