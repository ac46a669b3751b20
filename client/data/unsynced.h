/* Objects that are committed but not yet durable, and the files that they
 * belong to. Thread-safe.
 *
 * A file may be closed and freed before its objects are synced, so the entries
 * are keyed by inode number. */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/err.h"

#include "client/data/file_types.h"
#include "client/data/stripe_log.h"

/* All members are private. */
struct unsynced {
    struct file_meta *meta REBUILT; /* borrowed */
    struct objio *objio REBUILT;    /* borrowed */
    pthread_mutex_t lock;           /* guards all below */
    /* Owned, oldest first. */
    TAILQ_HEAD(, unsynced_entry) entries SAVED_AS(object);
    _Atomic size_t count REBUILT;               /* entries */
    _Atomic uint64_t n_lost SAVED_AS(lost_ino); /* see unsynced_n_lost() */
    uint64_t n_added REBUILT;                   /* the number of the last one */
};

/* `meta` and `objio` are borrowed. */
void unsynced_init(struct unsynced *list,
                   struct file_meta *meta,
                   struct objio *objio);
void unsynced_close(struct unsynced *list);

/* Keep the object until it is durable. Errors: -ENOMEM */
MUST_CHECK int unsynced_add(struct unsynced *list,
                            uint64_t ino,
                            struct log_object *object);

bool unsynced_is_empty(struct unsynced *list);

/* How many objects an explicit sync has found to be lost. */
uint64_t unsynced_n_lost(struct unsynced *list);

/* Record that `ino` shares extents of the file `source`, so that syncing either
 * file syncs the unsynced objects of `source`. Errors: -ENOMEM */
MUST_CHECK int unsynced_add_clone(struct unsynced *list,
                                  uint64_t source,
                                  uint64_t ino);

#define UNSYNCED_ALL 0u /* no inode has this number */

/* Sync the objects of one file, or of all files (UNSYNCED_ALL). An object whose
 * blocks are missing is dropped from the list if its file no longer refers to
 * it, because the blocks were then deleted deliberately. Otherwise they are
 * rebuilt from the remaining ones.
 *
 * Stops at the first failure. Unsynced objects stay listed for a retry, except
 * those that can never become durable (-EIO), which are reported once.
 * UNSYNCED_ALL continues after those, and the file's own sync still reports
 * them. Errors: those of object_writer_sync() and get_layout(); -ENOMEM */
MUST_CHECK int unsynced_sync(struct unsynced *list, uint64_t ino);

/* As unsynced_sync(), but also fails for objects whose loss has been reported
 * before, as long as the file refers to them. */
MUST_CHECK int unsynced_sync_strict(struct unsynced *list, uint64_t ino);

/* Background variant of unsynced_sync(), for objects added before `before_ms`
 * (clock_mono_ms()). Objects that fail stay listed, so that unsynced_sync() can
 * report the error. After repeated -EIO, an object is not retried until that
 * call. */
MUST_CHECK int unsynced_write_back(struct unsynced *list, int64_t before_ms);
