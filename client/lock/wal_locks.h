/* The locks that SQLite takes on the index of a write-ahead log, the file
 * NAME-shm (UNIX_SHM_BASE and UNIX_SHM_DMS in its os_unix.c). Thread-safe. */
#pragma once

#include "client/lock/file_locks.h"

/* Transactions lock the bytes from the first to just before the second. Each
 * process locks the second for as long as it uses the index. */
#define WAL_TRANSACTION_BYTE 120u
#define WAL_PRESENCE_BYTE    128u

static inline bool wal_locks_covers_presence(const Gabion__LockFile *lock)
{
    return !lock->whole && lock->first <= WAL_PRESENCE_BYTE &&
           lock->last >= WAL_PRESENCE_BYTE;
}

/* Record that the owner of `lock`, which covers WAL_PRESENCE_BYTE and has been
 * granted, is *admitted*: no other mount uses the index. */
void wal_locks_admit(struct file_locks *locks, const Gabion__LockFile *lock);

/* Whether an admitted owner on this mount still holds its lock. */
bool wal_locks_has_admitted(struct file_locks *locks, uint64_t ino);
