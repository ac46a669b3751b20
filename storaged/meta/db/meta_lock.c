#include "storaged/meta/db/meta_lock.h"

#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "storaged/meta/db/meta_db_internal.h"

/* FNV-1a, never 0. */
static uint64_t hash_name(const ProtobufCBinaryData *name)
{
    uint64_t hash = 0xcbf29ce484222325u;

    for (size_t i = 0; i < name->len; i++) {
        hash = (hash ^ name->data[i]) * 0x100000001b3u;
    }
    return hash != 0 ? hash : 1;
}

static bool is_same_txn(const struct meta_part_id *a,
                        const struct meta_part_id *b)
{
    return b != nullptr && a->coordinator == b->coordinator &&
           a->number == b->number;
}

static bool is_locked(const struct meta_db *db,
                      uint64_t ino,
                      uint64_t hash,
                      const struct meta_part_id *self)
{
    for (size_t i = 0; i < db->locks.n; i++) {
        const struct meta_lock *lock = &db->locks.locks[i];

        if (lock->ino == ino && lock->hash == hash &&
            !is_same_txn(&lock->holder, self)) {
            return true;
        }
    }
    return false;
}

bool meta_lock_on_inode(const struct meta_db *db,
                        uint64_t ino,
                        const struct meta_part_id *self)
{
    return (db->locks.n > 0 && is_locked(db, ino, 0, self)) ||
           (ino != 0 && meta_slots_check(&db->slots, ino) != 0);
}

bool meta_lock_on_name(const struct meta_db *db,
                       uint64_t directory,
                       const ProtobufCBinaryData *name,
                       const struct meta_part_id *self)
{
    return db->locks.n > 0 && is_locked(db, directory, hash_name(name), self);
}

bool meta_lock_below(const struct meta_db *db,
                     uint64_t directory,
                     const struct meta_part_id *self)
{
    for (size_t i = 0; i < db->locks.n; i++) {
        const struct meta_lock *lock = &db->locks.locks[i];

        if (lock->ino == directory && lock->hash != 0 &&
            !is_same_txn(&lock->holder, self)) {
            return true;
        }
    }
    return false;
}

static int add(struct meta_locks *locks, const struct meta_lock *lock)
{
    if (ARRAY_RESERVE(&locks->locks, &locks->capacity, locks->n + 1) != 0) {
        return -ENOMEM;
    }
    locks->locks[locks->n++] = *lock;
    return 0;
}

/* Before a commit that may bring the first lock. */
static void announce(struct meta_locks *locks)
{
    if (atomic_load(&locks->epoch) % 2 == 0) {
        (void)atomic_fetch_add(&locks->epoch, 1);
    }
}

int meta_lock_take(struct meta_db *db,
                   uint64_t ino,
                   const ProtobufCBinaryData *name,
                   const struct meta_part_id *holder)
{
    sqlite3_stmt *insert = meta_db_statement(db, META_LOCK_INSERT);
    struct meta_lock lock = { ino, name != nullptr ? hash_name(name) : 0,
                              *holder };
    int rc;

    if (is_locked(db, lock.ino, lock.hash, nullptr)) {
        return 0;
    }
    announce(&db->locks);
    meta_db_notify_change(db, ino);
    meta_sql_bind(insert, SQL_VALUES(ino, holder->coordinator, holder->number,
                                     holder->part));
    meta_sql_bind_bytes(insert, 5, name != nullptr ? name->data : nullptr,
                        name != nullptr ? name->len : 0);
    rc = meta_sql_run(insert);
    return rc != 0 ? rc : add(&db->locks, &lock);
}

int meta_lock_release(struct meta_db *db, const struct meta_part_id *holder)
{
    size_t n = 0;

    for (size_t i = 0; i < db->locks.n; i++) {
        const struct meta_lock *lock = &db->locks.locks[i];

        if (!is_same_txn(&lock->holder, holder) ||
            lock->holder.part != holder->part) {
            db->locks.locks[n++] = *lock;
        }
    }
    db->locks.n = n;
    return meta_db_run(
        db, META_LOCK_DELETE,
        SQL_VALUES(holder->coordinator, holder->number, holder->part));
}

int meta_locks_load(struct meta_db *db)
{
    sqlite3_stmt *rows = meta_db_statement(db, META_LOCK_ALL);
    int rc = 0;

    db->locks.n = 0;
    SQL_FOR_ROWS (rows, &rc) {
        ProtobufCBinaryData name = { (size_t)sqlite3_column_bytes(rows, 1),
                                     (uint8_t *)(uintptr_t)sqlite3_column_blob(
                                         rows, 1) };
        struct meta_lock lock = {
            .ino = meta_sql_u64(rows, 0),
            .hash = name.len > 0 ? hash_name(&name) : 0,
            .holder = { .coordinator = (uint32_t)sqlite3_column_int64(rows, 2),
                        .number = meta_sql_u64(rows, 3),
                        .part = (uint32_t)sqlite3_column_int64(rows, 4) },
        };

        rc = add(&db->locks, &lock);
        if (rc != 0) {
            return rc;
        }
    }
    if (db->locks.n > 0) {
        announce(&db->locks);
    }
    return rc;
}

void meta_locks_hold(struct meta_locks *locks, bool is_held)
{
    atomic_store(&locks->is_held, is_held);
    if (is_held) {
        announce(locks);
    }
}

void meta_locks_after_commit(struct meta_locks *locks)
{
    if (locks->n == 0 && !atomic_load(&locks->is_held) &&
        atomic_load(&locks->epoch) % 2 != 0) {
        (void)atomic_fetch_add(&locks->epoch, 1);
    }
}

void meta_locks_close(struct meta_locks *locks)
{
    free(locks->locks);
    *locks = (struct meta_locks){ 0 };
}
