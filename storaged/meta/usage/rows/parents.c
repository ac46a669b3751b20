#include "storaged/meta/usage/rows/parents.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "storaged/meta/db/meta_db_internal.h"

static bool has(const struct meta_inode *inode, uint32_t flag)
{
    return (inode->flags & flag) != 0;
}

static bool is_recorded(const struct meta_db *db, uint64_t parent)
{
    return parent != 0 && meta_db_has_usage(db);
}

static int ignore_missing(int rc)
{
    return rc == -ENOENT ? 0 : rc;
}

/* Errors: -ENOENT no row has changed */
static int change_row(struct meta_db *db,
                      enum usage_statement which,
                      uint64_t ino,
                      struct entry_name entry)
{
    const struct usage_values values = {
        { (int64_t)ino, (int64_t)entry.parent }, entry.name
    };

    return usage_sql_change(&db->usage.sql, which, &values);
}

/* The column `entry` of a link. It points into itself. */
struct link_key {
    ProtobufCBinaryData entry;
    char bytes[sizeof "18446744073709551615/" + NAME_LENGTH_MAX];
};

static void link_key_init(struct link_key *key, struct entry_name entry)
{
    size_t n = (size_t)snprintf(key->bytes, sizeof key->bytes, "%" PRIu64 "/",
                                entry.parent);

    assert(entry.name->len <= NAME_LENGTH_MAX);
    if (entry.name->len > 0) {
        memcpy(key->bytes + n, entry.name->data, entry.name->len);
    }
    key->entry =
        (ProtobufCBinaryData){ n + entry.name->len, (uint8_t *)key->bytes };
}

/* The row may exist. */
static int insert_link(struct meta_db *db,
                       uint64_t ino,
                       struct entry_name entry)
{
    struct link_key key;

    link_key_init(&key, entry);
    entry.name = &key.entry;
    return ignore_missing(change_row(db, USAGE_LINK_INSERT, ino, entry));
}

/* Errors: -ENOENT */
static int delete_link(struct meta_db *db,
                       uint64_t ino,
                       struct entry_name entry)
{
    struct link_key key;
    int rc;

    link_key_init(&key, entry);
    entry.name = &key.entry;
    rc = history_keep(&db->history, HISTORY_LINK,
                      &(struct history_key){ .ino = ino, .name = entry.name });
    return rc != 0 ? rc : change_row(db, USAGE_LINK_DELETE, ino, entry);
}

static int add_to_file(struct meta_db *db,
                       struct meta_inode *inode,
                       struct entry_name entry,
                       bool is_only_name)
{
    if (!has(inode, META_INODE_COUNTED)) {
        inode->flags |= META_INODE_COUNTED;
        inode->parent = entry.parent;
        if (is_only_name) {
            inode->flags |= META_INODE_IMPLIED;
            return 0;
        }
    }
    return insert_link(db, inode->ino, entry);
}

int parents_add(struct meta_db *db,
                struct meta_inode *inode,
                uint64_t parent,
                const ProtobufCBinaryData *name)
{
    if (!is_recorded(db, parent)) {
        return 0;
    }
    if (meta_inode_is_directory(inode)) {
        inode->flags |= META_INODE_COUNTED;
        inode->parent = parent;
        return 0;
    }
    return add_to_file(db, inode, (struct entry_name){ parent, name },
                       inode->nlink == 1);
}

/* Keep `*directory` if a row has a name in it, or else take that of any row, or
 * 0. */
static int find_linked(struct meta_db *db, uint64_t ino, uint64_t *directory)
{
    int64_t found = 0;
    int rc = usage_sql_get(&db->usage.sql, USAGE_LINK_PARENT,
                           USAGE_VALUES((int64_t)ino, (int64_t)*directory), 1,
                           &found);

    *directory = (uint64_t)found;
    return rc;
}

int parents_count_in(struct meta_db *db,
                     struct meta_inode *inode,
                     uint64_t directory)
{
    uint64_t linked = directory;
    int rc = find_linked(db, inode->ino, &linked);

    if (!meta_inode_is_directory(inode) &&
        (linked == directory || inode->parent == directory)) {
        inode->counts_in = linked == directory ? directory : 0;
    }
    return rc;
}

/* Restore P5 after the file has lost a name in `from`, and gained one in `to`
 * unless that is 0. */
static int follow_name(struct meta_db *db,
                       struct meta_inode *inode,
                       uint64_t from,
                       uint64_t to)
{
    int rc;

    if (inode->counts_in != from || from == META_ROOT_INO) {
        return 0;
    }
    rc = find_linked(db, inode->ino, &inode->counts_in);
    return rc == 0 && inode->counts_in != from && to != 0
               ? parents_count_in(db, inode, to)
               : rc;
}

/* Keep the parent if it has another name of the inode, or else take any. */
static int choose_parent(struct meta_db *db, struct meta_inode *inode)
{
    uint64_t parent = inode->parent;
    int rc = inode->nlink > 0 ? find_linked(db, inode->ino, &parent) : 0;

    if (inode->nlink > 0 && parent != 0) {
        inode->parent = parent;
    } else {
        inode->flags &= ~META_INODE_COUNTED;
    }
    return rc;
}

static int drop_from_file(struct meta_db *db,
                          struct meta_inode *inode,
                          struct entry_name entry,
                          bool is_only_name)
{
    bool is_implied = has(inode, META_INODE_IMPLIED);
    int rc;

    if (is_implied && is_only_name) {
        inode->flags &= ~(META_INODE_COUNTED | META_INODE_IMPLIED);
        return 0;
    }
    rc = delete_link(db, inode->ino, entry);
    if (rc == 0 ? is_implied : rc != -ENOENT) {
        return rc;
    }
    /* The flag has kept all offers from being adopted. */
    inode->flags &= ~META_INODE_IMPLIED;
    rc = rare_rows_check(&db->rare, RARE_LINK_OFFER);
    if (rc != 0) {
        return rc == -ENOENT ? choose_parent(db, inode) : rc;
    }
    rc = is_implied ? usage_sql_run(&db->usage.sql, USAGE_OFFER_DELETE_ALL,
                                    USAGE_VALUES((int64_t)inode->ino))
                    : ignore_missing(change_row(db, USAGE_OFFER_DELETE,
                                                inode->ino, entry));
    return rc != 0 ? rc : choose_parent(db, inode);
}

int parents_drop(struct meta_db *db,
                 struct meta_inode *inode,
                 uint64_t parent,
                 const ProtobufCBinaryData *name)
{
    int rc;

    if (!is_recorded(db, parent) || meta_inode_is_directory(inode)) {
        return 0;
    }
    rc = drop_from_file(db, inode, (struct entry_name){ parent, name },
                        inode->nlink == 0);
    return rc != 0 ? rc : follow_name(db, inode, parent, 0);
}

int parents_move(struct meta_db *db,
                 struct meta_inode *inode,
                 struct entry_name from,
                 struct entry_name to)
{
    bool was_parent = inode->parent == from.parent;
    int rc;

    if (!is_recorded(db, from.parent) || meta_inode_is_directory(inode)) {
        return parents_add(db, inode, to.parent, to.name);
    }
    rc = drop_from_file(db, inode, from, inode->nlink == 1);
    if (was_parent && !has(inode, META_INODE_IMPLIED)) {
        inode->parent = to.parent;
    }
    if (rc == 0) {
        rc = add_to_file(db, inode, to, inode->nlink == 1);
    }
    return rc != 0 ? rc : follow_name(db, inode, from.parent, to.parent);
}

/* -------------------------------------------------------------- conversion */

static struct entry_name entry_of(const Gabion__FoundName *name)
{
    return (struct entry_name){ name->parent, &name->name };
}

/* Errors: -ENOENT the inode is gone, or is known to record all its names */
static int get_unconverted(struct meta_db *db,
                           uint64_t ino,
                           struct meta_inode *ret_inode)
{
    int rc = meta_inode_get(db, ino, ret_inode);

    if (rc != 0 || ret_inode->nlink == 0) {
        return rc != 0 ? rc : -ENOENT;
    }
    return has(ret_inode, meta_inode_is_directory(ret_inode)
                              ? META_INODE_COUNTED
                              : META_INODE_IMPLIED)
               ? -ENOENT
               : 0;
}

int parents_offer(struct meta_db *db, const Gabion__FoundName *name)
{
    struct meta_inode inode;
    int rc = get_unconverted(db, name->ino, &inode);

    if (rc == 0) {
        rc = change_row(db, USAGE_OFFER_INSERT, name->ino, entry_of(name));
    }
    return ignore_missing(rc);
}

int parents_withdraw(struct meta_db *db, const Gabion__FoundName *name)
{
    return ignore_missing(
        change_row(db, USAGE_OFFER_DELETE, name->ino, entry_of(name)));
}

/* The link count of a locked inode may not include the name yet. */
int parents_adopt(struct meta_db *db, const Gabion__FoundName *name)
{
    struct meta_inode inode;
    int rc = change_row(db, USAGE_OFFER_DELETE, name->ino, entry_of(name));

    if (rc == 0) {
        rc = get_unconverted(db, name->ino, &inode);
    }
    if (rc != 0) {
        return ignore_missing(rc);
    }
    if (meta_inode_is_directory(&inode)) {
        inode.flags |= META_INODE_COUNTED;
    } else {
        rc = add_to_file(db, &inode, entry_of(name),
                         inode.nlink == 1 &&
                             !meta_lock_on_inode(db, inode.ino, nullptr));
    }
    return rc != 0 ? rc : meta_inode_put_parent(db, &inode);
}

int parents_restart_pass(struct meta_db *db)
{
    return meta_db_has_usage(db)
               ? usage_sql_run(&db->usage.sql, USAGE_PASS_RESTART,
                               USAGE_VALUES(0))
               : 0;
}

int parents_are_exact(struct meta_sql *connection, bool *ret_are)
{
    struct usage_sql sql = { .connection = connection };
    int64_t parent = 0;
    int rc = usage_sql_get(&sql, USAGE_PASS_GET, USAGE_VALUES(0), 1, &parent);

    usage_sql_close(&sql);
    *ret_are = rc == -ENOENT || parent == NAME_PASS_END;
    return ignore_missing(rc);
}
