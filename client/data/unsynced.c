#include "client/data/unsynced.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"

#include "client/meta/unsaved.h"

/* After this many -EIO failures, background writeback skips an entry. Only an
 * explicit sync retries it. */
#define TRIES_MAX 10u

/* `tries` of an entry whose loss has been reported: only to a sync of all
 * files, or to a sync of its own file. */
#define TRIES_REPORTED_ALL (TRIES_MAX + 1)
#define TRIES_REPORTED     (TRIES_MAX + 2)

struct unsynced_entry {
    TAILQ_ENTRY(unsynced_entry) link;
    uint64_t number REBUILT;                    /* ascends in the list */
    uint64_t ino SAVED_AS(ino);                 /* of the file */
    struct log_object *object SAVED_AS(object); /* counted */
    int64_t since_ms HINT; /* when it was added, clock_mono_ms() */
    unsigned tries HINT;   /* background syncs that failed with -EIO */
};

void unsynced_init(struct unsynced *list,
                   struct file_meta *meta,
                   struct objio *objio)
{
    *list = (struct unsynced){ .meta = meta, .objio = objio };
    (void)pthread_mutex_init(&list->lock, NULL);
    TAILQ_INIT(&list->entries);
}

static void remove_locked(struct unsynced *list, struct unsynced_entry *entry)
{
    TAILQ_REMOVE(&list->entries, entry, link);
    list->count--;
    log_object_unref(entry->object);
    free(entry);
}

void unsynced_close(struct unsynced *list)
{
    struct unsynced_entry *next;

    for (struct unsynced_entry *e = TAILQ_FIRST(&list->entries); e != NULL;
         e = next) {
        next = TAILQ_NEXT(e, link);
        remove_locked(list, e);
    }
    (void)pthread_mutex_destroy(&list->lock);
}

static int add_locked(struct unsynced *list,
                      uint64_t ino,
                      struct log_object *object,
                      int64_t since_ms)
{
    struct unsynced_entry *entry = calloc(1, sizeof *entry);

    if (entry == NULL) {
        return -ENOMEM;
    }
    entry->number = ++list->n_added;
    entry->ino = ino;
    entry->object = log_object_ref(object);
    entry->since_ms = since_ms;
    TAILQ_INSERT_TAIL(&list->entries, entry, link);
    list->count++;
    return 0;
}

int unsynced_add(struct unsynced *list, uint64_t ino, struct log_object *object)
{
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&list->lock);
    return add_locked(list, ino, object, now_ms);
}

bool unsynced_is_empty(struct unsynced *list)
{
    return list->count == 0;
}

static struct unsynced_entry *find_locked(struct unsynced *list,
                                          uint64_t ino,
                                          const struct log_object *object)
{
    struct unsynced_entry *entry = TAILQ_FIRST(&list->entries);

    while (entry != NULL && (entry->object != object || entry->ino != ino)) {
        entry = TAILQ_NEXT(entry, link);
    }
    return entry;
}

int unsynced_add_clone(struct unsynced *list, uint64_t source, uint64_t ino)
{
    int rc = 0;

    LOCK_GUARD(&list->lock);
    for (struct unsynced_entry *e = TAILQ_FIRST(&list->entries);
         e != NULL && rc == 0; e = TAILQ_NEXT(e, link)) {
        if (e->ino == source && find_locked(list, ino, e->object) == NULL) {
            rc = add_locked(list, ino, e->object, e->since_ms);
        }
    }
    return rc;
}

/* ----------------------------------------------------------------- syncing */

/* Errors: -EIO the file's layout names the object; those of get_layout() */
static int check_unused(struct file_meta *meta,
                        uint64_t ino,
                        const struct object_id *id)
{
    struct layout page = { .end = 0 };
    int rc = 0;

    while (rc == 0 && page.end != UINT64_MAX) {
        rc = meta->get_layout(meta, ino, page.end, LAYOUT_PAGE_LONG, &page);
        EXTENT_MAP_FOR_EACH (extent, &page.extents) {
            rc =
                object_id_compare(&extent.source->info.id, id) == 0 ? -EIO : rc;
        }
        extent_map_clear(&page.extents);
    }
    return rc == -ENOENT || rc == -ESTALE ? 0 : rc;
}

/* Returns 0 if the object is durable or the file no longer refers to it. */
static int sync_one(struct unsynced *list,
                    const struct unsynced_entry *entry,
                    enum log_wait wait)
{
    const struct object_id *id = &entry->object->source.info.id;
    int rc;

    do {
        rc = log_object_sync(entry->object, wait);
        rc = rc == -EIO ? check_unused(list->meta, entry->ino, id) : rc;
        if (rc == -EIO && wait == LOG_WAIT_FULL) {
            rc = log_object_rebuild(entry->object);
            /* The shard may have moved the data meanwhile. */
            rc = rc == -EIO ? check_unused(list->meta, entry->ino, id) : rc;
        }
    } while (wait == LOG_WAIT_FULL && objio_must_retry(list->objio, rc));
    return rc;
}

/* Record the result of sync_one(). The files of a pack share its success. */
static void conclude_locked(struct unsynced *list,
                            const struct unsynced_entry *tried,
                            uint64_t ino,
                            enum log_wait wait,
                            int rc)
{
    struct unsynced_entry *next;

    for (struct unsynced_entry *e = TAILQ_FIRST(&list->entries); e != NULL;
         e = next) {
        bool is_tried = e->number == tried->number;

        next = TAILQ_NEXT(e, link);
        if ((is_tried && rc == 0) ||
            (e->object == tried->object && e->object->is_synced)) {
            remove_locked(list, e);
        } else if (is_tried && rc == -EIO && wait == LOG_WAIT_FULL) {
            list->n_lost += e->tries <= TRIES_MAX;
            unsaved_note_loss(list->meta->unsaved, e->ino);
            e->tries =
                ino == UNSYNCED_ALL ? TRIES_REPORTED_ALL : TRIES_REPORTED;
        } else if (is_tried && rc == -EIO && e->tries < TRIES_MAX &&
                   ++e->tries == TRIES_MAX) {
            log_error("cannot sync committed data, the next fsync will retry "
                      "and report the result ino=%#llx",
                      (unsigned long long)e->ino);
        }
    }
}

/* Sync until the first failure, because the others would probably time out too.
 * An entry stays listed meanwhile, so that a concurrent caller also waits for
 * it. Entries that are added during the call are left out. */
static int sync_all(struct unsynced *list,
                    uint64_t ino,
                    int64_t before_ms,
                    unsigned tries_max,
                    enum log_wait wait)
{
    const struct unsynced_entry *next;
    uint64_t last;
    int rc = 0;

    (void)pthread_mutex_lock(&list->lock);
    last = list->n_added;
    next = TAILQ_FIRST(&list->entries);
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): TAILQ_REMOVE updates it */
    while (rc == 0 && next != NULL && next->number <= last) {
        const struct unsynced_entry copy = *next;

        next = TAILQ_NEXT(next, link);
        if ((ino == UNSYNCED_ALL || copy.ino == ino) &&
            copy.since_ms <= before_ms && copy.tries < tries_max) {
            (void)log_object_ref(copy.object);
            (void)pthread_mutex_unlock(&list->lock);
            rc = sync_one(list, &copy, wait);
            (void)pthread_mutex_lock(&list->lock);
            conclude_locked(list, &copy, ino, wait, rc);
            log_object_unref(copy.object);
            next = TAILQ_FIRST(&list->entries);
        }
    }
    (void)pthread_mutex_unlock(&list->lock);
    return rc;
}

uint64_t unsynced_n_lost(struct unsynced *list)
{
    return list->n_lost;
}

int unsynced_sync(struct unsynced *list, uint64_t ino)
{
    unsigned tries_max =
        ino == UNSYNCED_ALL ? TRIES_REPORTED_ALL : TRIES_REPORTED;
    int first_rc = sync_all(list, ino, INT64_MAX, tries_max, LOG_WAIT_FULL);

    for (int rc = first_rc; rc == -EIO && ino == UNSYNCED_ALL;) {
        rc = sync_all(list, ino, INT64_MAX, tries_max, LOG_WAIT_FULL);
    }
    return first_rc;
}

int unsynced_sync_strict(struct unsynced *list, uint64_t ino)
{
    return sync_all(list, ino, INT64_MAX, UINT_MAX, LOG_WAIT_FULL);
}

int unsynced_write_back(struct unsynced *list, int64_t before_ms)
{
    return sync_all(list, UNSYNCED_ALL, before_ms, TRIES_MAX, LOG_WAIT_BRIEF);
}
