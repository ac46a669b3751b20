#include "client/lock/lock_scope.h"

#include "common/log.h"
#include "common/thread/lock_guard.h"

#include "client/lock/file_locks.h"

void lock_scope_init(struct lock_scope *scope)
{
    *scope = (struct lock_scope){ .ranges = nullptr };
    (void)pthread_mutex_init(&scope->lock, nullptr);
}

void lock_scope_close(struct lock_scope *scope)
{
    lock_ranges_clear(&scope->ranges);
    (void)pthread_mutex_destroy(&scope->lock);
}

void lock_scope_set(struct lock_scope *scope,
                    const Gabion__LockFile *lock,
                    struct file_writer writer)
{
    Gabion__LockFile range = *lock;

    if (!range.whole && range.type == FILE_LOCK_SHARED) {
        range.type = FILE_LOCK_NONE;
    }
    LOCK_GUARD(&scope->lock);
    if (scope->ranges == nullptr) {
        scope->writer = writer;
    } else if (range.type != FILE_LOCK_NONE) {
        scope->writer.thread = writer.thread;
    }
    if (lock_ranges_set(&scope->ranges, &range, nullptr) != 0) {
        log_error("out of memory: an unlock may not wait for the nodes "
                  "ino=%#llx",
                  (unsigned long long)lock->ino);
    }
}

bool lock_scope_is_ended_by(struct lock_scope *scope,
                            const Gabion__LockFile *lock,
                            struct file_writer *ret_writer)
{
    LOCK_GUARD(&scope->lock);
    *ret_writer = scope->writer;
    if (lock == nullptr) {
        return scope->ranges != nullptr;
    }
    return lock->type != FILE_LOCK_EXCLUSIVE &&
           lock_ranges_replaces(scope->ranges, lock);
}

void lock_scope_save(struct lock_scope *scope,
                     struct arena *arena,
                     Gabion__SavedHandle *saved)
{
    LOCK_GUARD(&scope->lock);
    saved->scope_thread = scope->writer.thread;
    for (const struct lock_range *range = scope->ranges; range != nullptr;
         range = range->next) {
        *SAVED_ADD(arena, saved, scope, lock_file) = range->lock;
        saved->scope[saved->n_scope - 1]->base.n_unknown_fields = 0;
    }
}
