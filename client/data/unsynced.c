#include "client/data/unsynced.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "common/clock.h"
#include "common/log.h"

/* After this many -EIO failures, background writeback skips an entry. Only an
 * explicit sync retries it. */
#define TRIES_MAX 10u

/* `tries` of an entry whose loss has been reported. */
#define TRIES_REPORTED (TRIES_MAX + 1)

struct entry {
    TAILQ_ENTRY(entry) link;
    uint64_t ino;              /* of the file */
    struct log_object *object; /* counted */
    int64_t since_ms;          /* when it was added, clock_mono_ms() */
    unsigned tries;            /* background syncs that failed with -EIO */
};

struct unsynced {
    struct file_meta *meta;      /* borrowed */
    struct objio *objio;         /* borrowed */
    pthread_mutex_t lock;        /* guards all below */
    TAILQ_HEAD(, entry) entries; /* owned, oldest first */
    size_t count;                /* entries */
};

int unsynced_new(struct file_meta *meta,
                 struct objio *objio,
                 struct unsynced **ret_list)
{
    struct unsynced *list = calloc(1, sizeof *list);

    if (list == NULL) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&list->lock, NULL);
    list->meta = meta;
    list->objio = objio;
    TAILQ_INIT(&list->entries);
    *ret_list = list;
    return 0;
}

static void remove_locked(struct unsynced *list, struct entry *entry)
{
    TAILQ_REMOVE(&list->entries, entry, link);
    list->count--;
    log_object_unref(entry->object);
    free(entry);
}

void unsynced_free(struct unsynced *list)
{
    struct entry *next;

    if (list == NULL) {
        return;
    }
    for (struct entry *e = TAILQ_FIRST(&list->entries); e != NULL; e = next) {
        next = TAILQ_NEXT(e, link);
        remove_locked(list, e);
    }
    (void)pthread_mutex_destroy(&list->lock);
    free(list);
}

static int add_locked(struct unsynced *list,
                      uint64_t ino,
                      struct log_object *object,
                      int64_t since_ms)
{
    struct entry *entry = calloc(1, sizeof *entry);

    if (entry == NULL) {
        return -ENOMEM;
    }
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
    int rc;

    (void)pthread_mutex_lock(&list->lock);
    rc = add_locked(list, ino, object, now_ms);
    (void)pthread_mutex_unlock(&list->lock);
    return rc;
}

bool unsynced_is_empty(struct unsynced *list)
{
    bool is_empty;

    (void)pthread_mutex_lock(&list->lock);
    is_empty = list->count == 0;
    (void)pthread_mutex_unlock(&list->lock);
    return is_empty;
}

static struct entry *find_locked(struct unsynced *list,
                                 uint64_t ino,
                                 const struct log_object *object)
{
    struct entry *entry = TAILQ_FIRST(&list->entries);

    while (entry != NULL && (entry->object != object || entry->ino != ino)) {
        entry = TAILQ_NEXT(entry, link);
    }
    return entry;
}

int unsynced_add_clone(struct unsynced *list, uint64_t source, uint64_t ino)
{
    int rc = 0;

    (void)pthread_mutex_lock(&list->lock);
    for (struct entry *e = TAILQ_FIRST(&list->entries); e != NULL && rc == 0;
         e = TAILQ_NEXT(e, link)) {
        if (e->ino == source && find_locked(list, ino, e->object) == NULL) {
            rc = add_locked(list, ino, e->object, e->since_ms);
        }
    }
    (void)pthread_mutex_unlock(&list->lock);
    return rc;
}

/* --------------------------------------------------------------- one entry */

/* A copy of an entry, for syncing it without the lock. */
struct todo {
    uint64_t ino;
    struct log_object *object; /* counted */
};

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
                    const struct todo *todo,
                    enum log_wait wait,
                    bool *ret_unused)
{
    struct object_info info;
    int rc = log_object_sync(todo->object, wait);

    *ret_unused = false;
    if (rc != -EIO) {
        return rc;
    }
    (void)log_object_info(todo->object, &info);
    rc = check_unused(list->meta, todo->ino, &info.id);
    *ret_unused = rc == 0;
    return rc;
}

/* ------------------------------------------------------------ many entries */

static bool is_wanted(const struct entry *entry,
                      uint64_t ino,
                      int64_t before_ms,
                      unsigned tries_max)
{
    return (ino == UNSYNCED_ALL || entry->ino == ino) &&
           entry->since_ms <= before_ms && entry->tries < tries_max;
}

/* List the entries to sync. They stay in the list, so that a concurrent caller
 * also waits for them. */
static int collect(struct unsynced *list,
                   uint64_t ino,
                   int64_t before_ms,
                   unsigned tries_max,
                   struct todo **ret_todos,
                   size_t *ret_n)
{
    struct todo *todos;
    size_t n = 0;

    (void)pthread_mutex_lock(&list->lock);
    todos = calloc(list->count + 1, sizeof *todos);
    if (todos == NULL) {
        (void)pthread_mutex_unlock(&list->lock);
        return -ENOMEM;
    }
    for (struct entry *e = TAILQ_FIRST(&list->entries); e != NULL;
         e = TAILQ_NEXT(e, link)) {
        if (is_wanted(e, ino, before_ms, tries_max)) {
            todos[n].ino = e->ino;
            todos[n++].object = log_object_ref(e->object);
        }
    }
    (void)pthread_mutex_unlock(&list->lock);
    *ret_todos = todos;
    *ret_n = n;
    return 0;
}

static void forget(struct unsynced *list, const struct todo *todo)
{
    struct entry *entry;

    (void)pthread_mutex_lock(&list->lock);
    entry = find_locked(list, todo->ino, todo->object);
    if (entry != NULL) {
        remove_locked(list, entry);
    }
    (void)pthread_mutex_unlock(&list->lock);
}

static void mark_reported(struct unsynced *list, const struct todo *todo)
{
    struct entry *entry;

    (void)pthread_mutex_lock(&list->lock);
    entry = find_locked(list, todo->ino, todo->object);
    if (entry != NULL) {
        entry->tries = TRIES_REPORTED;
    }
    (void)pthread_mutex_unlock(&list->lock);
}

/* Count a failure. Returns whether that was the last attempt. */
static bool count_try(struct unsynced *list, const struct todo *todo)
{
    struct entry *entry;
    bool was_last = false;

    (void)pthread_mutex_lock(&list->lock);
    entry = find_locked(list, todo->ino, todo->object);
    if (entry != NULL && entry->tries < TRIES_MAX) {
        was_last = ++entry->tries == TRIES_MAX;
    }
    (void)pthread_mutex_unlock(&list->lock);
    return was_last;
}

static void forget_durable(struct unsynced *list)
{
    struct entry *next;

    (void)pthread_mutex_lock(&list->lock);
    for (struct entry *e = TAILQ_FIRST(&list->entries); e != NULL; e = next) {
        next = TAILQ_NEXT(e, link);
        if (log_object_is_synced(e->object)) {
            remove_locked(list, e);
        }
    }
    (void)pthread_mutex_unlock(&list->lock);
}

/* Sync until the first failure, because the others would probably time out too.
 * `*ret_failed` is the index of the failed entry, or `n`. */
static int sync_all(struct unsynced *list,
                    const struct todo *todos,
                    size_t n,
                    enum log_wait wait,
                    size_t *ret_failed)
{
    int rc = 0;
    size_t i;

    for (i = 0; i < n; i++) {
        bool is_unused;

        rc = sync_one(list, &todos[i], wait, &is_unused);
        if (rc != 0) {
            break;
        }
        if (is_unused) {
            forget(list, &todos[i]);
        }
    }
    if (n > 0) {
        forget_durable(list);
    }
    *ret_failed = i;
    return rc;
}

static void free_todos(struct todo *todos, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        log_object_unref(todos[i].object);
    }
    free(todos);
}

static int sync_and_report(struct unsynced *list,
                           uint64_t ino,
                           unsigned tries_max)
{
    struct todo *todos = NULL;
    size_t n = 0;
    size_t failed = 0;
    int rc = collect(list, ino, INT64_MAX, tries_max, &todos, &n);

    if (rc != 0) {
        return rc;
    }
    do {
        rc = sync_all(list, todos, n, LOG_WAIT_FULL, &failed);
    } while (objio_must_retry(list->objio, rc));
    if (rc == -EIO) {
        mark_reported(list, &todos[failed]);
    }
    free_todos(todos, n);
    return rc;
}

int unsynced_sync(struct unsynced *list, uint64_t ino)
{
    return sync_and_report(list, ino, TRIES_REPORTED);
}

int unsynced_sync_strict(struct unsynced *list, uint64_t ino)
{
    return sync_and_report(list, ino, UINT_MAX);
}

int unsynced_write_back(struct unsynced *list, int64_t before_ms)
{
    struct todo *todos = NULL;
    size_t n = 0;
    size_t failed = 0;
    int rc = collect(list, UNSYNCED_ALL, before_ms, TRIES_MAX, &todos, &n);

    if (rc != 0) {
        return rc;
    }
    rc = sync_all(list, todos, n, LOG_WAIT_BRIEF, &failed);
    if (rc == -EIO && count_try(list, &todos[failed])) {
        log_error("cannot sync committed data, the next fsync will retry and "
                  "report the result ino=%#llx",
                  (unsigned long long)todos[failed].ino);
    }
    free_todos(todos, n);
    return rc;
}
