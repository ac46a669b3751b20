#include <errno.h>
#include <stdlib.h>

#include "storaged/meta/db/meta_range_lease.h"
#include "storaged/meta/query/meta_read_internal.h"

/* NULL when out of memory. */
static Gabion__LockFile *lock_of_row(sqlite3_stmt *row,
                                     const Gabion__LockFile *wanted)
{
    Gabion__LockFile *lock = malloc(sizeof *lock);

    if (lock != nullptr) {
        gabion__lock_file__init(lock);
        lock->ino = wanted->ino;
        lock->whole = wanted->whole;
        lock->owner = meta_sql_u64(row, 1);
        lock->type = (uint32_t)sqlite3_column_int64(row, 2);
        lock->first = meta_sql_u64(row, 3);
        lock->last = meta_sql_u64(row, 4);
        lock->pid = (uint32_t)sqlite3_column_int64(row, 5);
    }
    return lock;
}

int meta_reader_check_lock_lease(struct meta_reader *reader,
                                 uint64_t ino,
                                 uint64_t session)
{
    uint64_t holder;
    int rc = meta_reader_integer(reader, READ_FILE_LOCK_LEASE,
                                 SQL_VALUES(ino, session), &holder);

    if (rc == 0) {
        reader->leased =
            (struct meta_lease_conflict){ .ino = ino, .holder = holder };
        return -EINPROGRESS;
    }
    return rc == -ENOENT ? 0 : rc;
}

/* The holder of a file lease may have granted locks that the shard lacks. */
static int check_file_lease(struct meta_reader *reader,
                            uint64_t ino,
                            uint64_t session)
{
    struct meta_inode inode;
    int rc = meta_reader_inode(reader, ino, &inode);

    if (rc != 0 || meta_inode_is_directory(&inode) ||
        inode.lease == META_LEASE_RANGES) {
        return rc == -ENOENT ? 0 : rc;
    }
    return meta_reader_check_lease(reader, &inode, session);
}

static int fill(struct meta_reader *reader,
                enum reader_statement which,
                const Gabion__FindLockRequest *request,
                Gabion__FindLockReply *reply)
{
    const Gabion__LockFile *wanted = request->lock;
    sqlite3_stmt *row = meta_reader_statement(
        reader, which,
        SQL_VALUES(wanted->ino, wanted->whole, request->session, wanted->owner,
                   wanted->first, wanted->last, wanted->type));
    int rc = meta_sql_row(row);

    if (rc != 0) {
        return rc;
    }
    reply->session = meta_sql_u64(row, 0);
    reply->lock = lock_of_row(row, wanted);
    (void)sqlite3_reset(row);
    return reply->lock != nullptr ? 0 : -ENOMEM;
}

static int find(struct meta_reader *reader,
                const void *request_ptr,
                void *reply)
{
    const Gabion__FindLockRequest *request = request_ptr;
    int rc = meta_slots_check(&reader->slots, request->lock->ino);

    if (rc == 0) {
        rc = meta_reader_check_lock_lease(reader, request->lock->ino,
                                          request->session);
    }
    if (rc == 0) {
        rc = check_file_lease(reader, request->lock->ino, request->session);
    }
    if (rc == 0) {
        rc = fill(reader, READ_FILE_LOCK, request, reply);
    }
    if (rc == -ENOENT && request->lock->waits) {
        rc = fill(reader, READ_LOCK_WAIT, request, reply);
    }
    return rc == -ENOENT ? 0 : rc;
}

int meta_read_file_lock(struct meta_reader *reader,
                        const Gabion__FindLockRequest *request,
                        Gabion__FindLockReply **ret_reply)
{
    Gabion__FindLockReply *reply = malloc(sizeof *reply);
    int rc;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    gabion__find_lock_reply__init(reply);
    rc = meta_reader_run(reader, find, nullptr, request, reply);
    if (rc != 0 && rc != -EINPROGRESS) {
        gabion__find_lock_reply__free_unpacked(reply, nullptr);
        return rc;
    }
    reply->error = -rc;
    *ret_reply = reply;
    return 0;
}

int meta_read_lock_count(struct meta_reader *reader,
                         uint64_t session,
                         uint64_t *ret_n)
{
    return meta_reader_integer(reader, READ_LOCK_COUNT, SQL_VALUES(session),
                               ret_n);
}
