/* The period in which a program writes under the locks of one open file: its
 * flock(2) lock and its exclusive fcntl(2) locks. Thread-safe. */
#pragma once

#include <pthread.h>

#include "client/file/file.h"
#include "client/ledger/saved.h"
#include "client/lock/lock_ranges.h"

/* All members are private. */
struct lock_scope {
    pthread_mutex_t lock;
    struct lock_range *ranges SAVED_AS(scope);        /* owned */
    struct file_writer writer SAVED_AS(scope_thread); /* if there are ranges */
};

void lock_scope_init(struct lock_scope *scope);
void lock_scope_close(struct lock_scope *scope);

/* Record a request of `writer` that has succeeded. */
void lock_scope_set(struct lock_scope *scope,
                    const Gabion__LockFile *lock,
                    struct file_writer writer);

/* Whether the request releases or downgrades one of the locks. NULL
 * releases all. If so,
 * `ret_writer` identifies the writes that were made under them. */
bool lock_scope_is_ended_by(struct lock_scope *scope,
                            const Gabion__LockFile *lock,
                            struct file_writer *ret_writer);

/* List the requests from which another process can rebuild the scope. */
void lock_scope_save(struct lock_scope *scope,
                     struct arena *arena,
                     Gabion__SavedHandle *saved);
