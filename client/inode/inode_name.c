#include "client/inode/inode_name.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/database_name.h"

#include "client/inode/inode_impl.h"

uint64_t inode_name_hash(uint64_t parent, const char *name)
{
    return hash_buffer(parent, name, strlen(name)) | 1u;
}

static struct inode *find_locked(struct inode_table *table,
                                 uint64_t parent,
                                 const char *name)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &table->names,
                               inode_name_hash(parent, name) >> 1) {
        struct inode *inode = HASH_ENTRY(link, struct inode, name.link);

        if (inode->found_in == parent && strcmp(inode->name.text, name) == 0) {
            return inode;
        }
    }
    return nullptr;
}

uint64_t inode_name_find(struct inode_table *table,
                         uint64_t parent,
                         const char *name)
{
    LOCK_GUARD(&table->lock);
    const struct inode *inode = find_locked(table, parent, name);

    return inode != nullptr ? inode->ino : 0;
}

uint64_t inode_name_find_directory(struct inode_table *table,
                                   uint64_t parent,
                                   const char *name)
{
    LOCK_GUARD(&table->lock);
    const struct inode *inode = find_locked(table, parent, name);

    return inode != nullptr && S_ISDIR(inode->attr.mode) &&
                   inode->lookups > 0 && !inode->name.may_go
               ? inode->ino
               : 0;
}

void inode_name_let_go(struct inode_table *table,
                       uint64_t parent,
                       const char *name)
{
    LOCK_GUARD(&table->lock);
    struct inode *inode = find_locked(table, parent, name);

    if (inode != nullptr) {
        inode->name.may_go = true;
    }
}

void inode_name_unindex_locked(struct inode *inode)
{
    if (inode->name.is_indexed) {
        inode->name.is_indexed = false;
        hash_table_remove(&inode->table->names, &inode->name.link);
    }
}

bool inode_name_is_lost_locked(const struct inode *inode)
{
    return !inode->name.is_indexed;
}

static void drop_locked(struct inode_table *table,
                        uint64_t parent,
                        const char *name)
{
    struct inode *inode = find_locked(table, parent, name);

    if (inode != nullptr) {
        inode_name_unindex_locked(inode);
        inode_update_ledger_locked(inode);
    }
}

void inode_name_drop(struct inode_table *table,
                     uint64_t parent,
                     const char *name)
{
    LOCK_GUARD(&table->lock);
    drop_locked(table, parent, name);
}

bool inode_name_drop_older(struct inode *inode, int64_t since_ms)
{
    LOCK_GUARD(&inode->table->lock);
    if (inode->name.set_ms >= since_ms) {
        return false;
    }
    inode_name_unindex_locked(inode);
    inode_update_ledger_locked(inode);
    return true;
}

static void set_locked(struct inode *inode,
                       uint64_t parent,
                       const char *name,
                       bool is_lost)
{
    const struct database_name file = database_name_parse(name);
    bool is_index = file.role == DATABASE_SQLITE_WAL_INDEX;
    uint64_t old_hash = inode->name.hash;
    bool was_indexed = inode->name.is_indexed;

    inode_name_unindex_locked(inode);
    if (inode->name.text == nullptr || strcmp(inode->name.text, name) != 0) {
        free(inode->name.text);
        inode->name.text = strndup(name, NAME_MAX);
    }
    inode->found_in = parent;
    inode->name.may_go = false;
    inode->name.hash = inode_name_hash(parent, name);
    if (is_index || file.role == DATABASE_SQLITE_WAL) {
        inode->name.is_wal_index = is_index;
        inode->name.database =
            (uint32_t)hash_buffer(parent, name, file.stem_length) | 1u;
    }
    if (!is_lost && inode->name.text != nullptr) {
        drop_locked(inode->table, parent, name);
        hash_table_insert(&inode->table->names, &inode->name.link,
                          inode->name.hash >> 1);
        inode->name.is_indexed = true;
        inode->name.set_ms = clock_mono_ms();
    }
    if (inode->name.hash != old_hash || inode->name.is_indexed != was_indexed) {
        inode_update_ledger_locked(inode);
    }
}

void inode_name_set(struct inode *inode, uint64_t parent, const char *name)
{
    LOCK_GUARD(&inode->table->lock);
    set_locked(inode, parent, name, false);
}

void inode_name_restore(struct inode *inode,
                        uint64_t parent,
                        const char *name,
                        bool is_lost)
{
    LOCK_GUARD(&inode->table->lock);
    inode->table->may_inherit_move = true;
    set_locked(inode, parent, name, is_lost);
}

struct file_origin inode_name_origin(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    struct file_origin origin = { .uid = inode->attr.uid,
                                  .gid = inode->attr.gid,
                                  .policy = inode->attr.policy };

    if (inode->name.text != nullptr) {
        origin.parent = inode->found_in;
        memcpy(origin.name, inode->name.text, strlen(inode->name.text) + 1);
    }
    return origin;
}

void inode_name_set_origin(struct inode *inode, struct file *file)
{
    const struct file_origin origin = inode_name_origin(inode);

    file_set_origin(file, &origin);
}

static void cover_locked(struct inode *inode, uint64_t ino, inode_stamp stamp)
{
    const struct inode *leased = inode_find_locked(inode->table, ino);

    inode->name.covered_by = ino;
    inode->name.is_exclusive =
        leased != nullptr && inode_is_owned_locked(leased);
    inode->name.stamp = inode->name.is_exclusive ? leased->owned : stamp;
}

void inode_name_move(struct inode_table *table,
                     uint64_t ino,
                     uint64_t parent,
                     const char *name)
{
    LOCK_GUARD(&table->lock);
    struct inode *inode = inode_find_locked(table, ino);

    if (inode != nullptr) {
        set_locked(inode, parent, name, false);
        cover_locked(inode, parent, table->clock);
    }
}

void inode_name_use_locked(struct inode *inode,
                           uint64_t parent,
                           inode_stamp stamp,
                           int64_t until_ms)
{
    struct inode_name *name = &inode->name;
    bool has_several =
        name->covered_by != parent && clock_mono_ms() < name->used_until_ms;

    cover_locked(inode, has_several ? inode->ino : parent, stamp);
    name->used_until_ms = until_ms;
}

void inode_name_use(struct inode *inode, uint64_t parent, inode_stamp stamp)
{
    LOCK_GUARD(&inode->table->lock);
    inode_name_use_locked(inode, parent, stamp,
                          clock_mono_ms() + KERNEL_LATE_MS);
}

static bool is_covered_locked(const struct inode *inode)
{
    inode_stamp stamp = inode->name.stamp;
    const struct inode *leased =
        inode_find_locked(inode->table, inode->name.covered_by);

    if (leased == nullptr) {
        return false;
    }
    if (inode->name.is_exclusive) {
        return inode_is_owned_locked(leased) && leased->owned == stamp;
    }
    return inode_has_lease_locked(leased, stamp) &&
           (leased->owned <= stamp || inode_is_owned_locked(leased));
}

int64_t inode_name_take_outdated(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    int64_t until_ms = inode->name.used_until_ms;

    if (until_ms == 0 || is_covered_locked(inode)) {
        return 0;
    }
    inode->name.used_until_ms = 0;
    return until_ms;
}

bool inode_name_must_move(struct inode *inode, uint64_t parent)
{
    LOCK_GUARD(&inode->table->lock);
    return S_ISDIR(inode->attr.mode) && inode->found_in != 0 &&
           (inode->found_in != parent || inode->name.is_moving);
}

void inode_name_set_moving(struct inode_table *table,
                           uint64_t ino,
                           bool is_moving)
{
    LOCK_GUARD(&table->lock);
    struct inode *inode = inode_find_locked(table, ino);

    if (inode != nullptr) {
        inode->name.is_moving = is_moving;
        inode_update_ledger_locked(inode);
    }
}

void inode_name_doubt_inherited(struct inode_table *table,
                                uint64_t hash,
                                uint64_t other_hash)
{
    LOCK_GUARD(&table->lock);
    if (!table->may_inherit_move) {
        return;
    }
    table->may_inherit_move = false;
    HASH_TABLE_FOR_EACH (link, &table->inodes) {
        struct inode *inode = HASH_ENTRY(link, struct inode, link);

        if (S_ISDIR(inode->attr.mode) &&
            (inode->name.hash == hash || inode->name.hash == other_hash)) {
            inode->name.is_moving = true;
            inode_update_ledger_locked(inode);
        }
    }
}

void inode_name_path(struct inode_table *table,
                     uint64_t ino,
                     char *ret_path,
                     size_t size)
{
    LOCK_GUARD(&table->lock);
    const struct inode *inode = inode_find_locked(table, ino);
    size_t start = size;

    assert(size > NAME_MAX);
    memcpy(ret_path, "?", sizeof "?");
    while (inode != nullptr && inode->name.text != nullptr &&
           strlen(inode->name.text) < start) {
        size_t length = strlen(inode->name.text);

        ret_path[start - 1] = start == size ? '\0' : '/';
        start -= length + 1;
        memcpy(ret_path + start, inode->name.text, length);
        inode = inode_find_locked(table, inode->found_in);
    }
    memmove(ret_path, ret_path + start, size - start);
}

/* -------------------------------------------------------------------- LMDB */

static const char *text_of(const struct inode *inode)
{
    return inode != nullptr && inode->name.text != nullptr ? inode->name.text
                                                           : "";
}

bool inode_name_is_lmdb_lock(struct inode_table *table, uint64_t ino)
{
    LOCK_GUARD(&table->lock);
    const char *name = text_of(inode_find_locked(table, ino));

    return database_name_parse(name).role == DATABASE_LMDB_LOCK;
}

bool inode_name_is_lmdb_data_of(struct inode_table *table,
                                uint64_t data,
                                uint64_t lock)
{
    LOCK_GUARD(&table->lock);
    const struct inode *data_inode = inode_find_locked(table, data);
    const struct inode *lock_inode = inode_find_locked(table, lock);

    if (data_inode == nullptr || lock_inode == nullptr ||
        data_inode->found_in != lock_inode->found_in) {
        return false;
    }
    return database_name_belongs_to(text_of(lock_inode), DATABASE_LMDB_LOCK,
                                    text_of(data_inode));
}

/* ------------------------------------------------------------------ SQLite */

bool inode_name_is_wal_of(struct inode_table *table,
                          uint64_t log,
                          uint64_t index)
{
    LOCK_GUARD(&table->lock);
    const struct inode *log_inode = inode_find_locked(table, log);
    const struct inode *index_inode = inode_find_locked(table, index);

    return log_inode != nullptr && !log_inode->name.is_wal_index &&
           index_inode != nullptr && index_inode->name.is_wal_index &&
           log_inode->name.database == index_inode->name.database;
}

static bool is_journal_locked(struct inode_table *table,
                              uint64_t parent,
                              const char *name,
                              uint64_t database)
{
    const struct inode *inode = inode_find_locked(table, database);
    const char *stem = inode != nullptr ? inode->name.text : nullptr;

    return name != nullptr && stem != nullptr && inode->found_in == parent &&
           database_name_belongs_to(name, DATABASE_SQLITE_JOURNAL, stem);
}

bool inode_name_is_journal(struct inode_table *table,
                           uint64_t parent,
                           const char *name,
                           uint64_t database)
{
    LOCK_GUARD(&table->lock);
    return is_journal_locked(table, parent, name, database);
}

bool inode_name_is_journal_of(struct inode_table *table,
                              uint64_t journal,
                              uint64_t database)
{
    LOCK_GUARD(&table->lock);
    const struct inode *inode = inode_find_locked(table, journal);

    return inode != nullptr && is_journal_locked(table, inode->found_in,
                                                 inode->name.text, database);
}
