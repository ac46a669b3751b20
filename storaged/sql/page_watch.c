#include "storaged/sql/page_watch.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "common/thread/lock_guard.h"
#include "storaged/sql/page_vfs.h"

struct page_watch {
    LIST_ENTRY(page_watch) link;
    page_watch_cb *damaged;
    void *context;        /* borrowed, for damaged */
    char given[PATH_MAX]; /* the path as the owner names it */
    char path[PATH_MAX];  /* without symbolic links */
};

/* Guards `watches`, and is held while a callback runs. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static LIST_HEAD(, page_watch) watches;

int page_watch_new(const char *path,
                   page_watch_cb *damaged,
                   void *context,
                   struct page_watch **ret_watch)
{
    struct page_watch *watch;

    if (strlen(path) >= PATH_MAX) {
        return -ENAMETOOLONG;
    }
    watch = calloc(1, sizeof *watch);
    if (watch == nullptr) {
        return -ENOMEM;
    }
    memcpy(watch->given, path, strlen(path) + 1);
    if (page_vfs_full_path(path, watch->path) != 0) {
        /* Opening the database will fail too, and report the cause. */
        memcpy(watch->path, path, strlen(path) + 1);
    }
    watch->damaged = damaged;
    watch->context = context;
    (void)pthread_mutex_lock(&lock);
    LIST_INSERT_HEAD(&watches, watch, link);
    (void)pthread_mutex_unlock(&lock);
    *ret_watch = watch;
    return 0;
}

void page_watch_free(struct page_watch *watch)
{
    if (watch == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&lock);
    LIST_REMOVE(watch, link);
    (void)pthread_mutex_unlock(&lock);
    free(watch);
}

static struct page_watch *find_locked(const char *full_path)
{
    struct page_watch *watch = LIST_FIRST(&watches);

    while (watch != nullptr && strcmp(watch->path, full_path) != 0) {
        watch = LIST_NEXT(watch, link);
    }
    return watch;
}

bool page_watch_next(const char *directory, char path[PATH_MAX])
{
    size_t length = strlen(directory);
    const char *next = nullptr;
    const struct page_watch *w;

    (void)pthread_mutex_lock(&lock);
    LIST_FOREACH (w, &watches, link) {
        if (strncmp(w->given, directory, length) == 0 &&
            w->given[length] == '/' && strcmp(w->given, path) > 0 &&
            (next == nullptr || strcmp(w->given, next) < 0)) {
            next = w->given;
        }
    }
    if (next != nullptr) {
        memcpy(path, next, strlen(next) + 1);
    }
    (void)pthread_mutex_unlock(&lock);
    return next != nullptr;
}

bool page_watch_exists(const char *full_path)
{
    LOCK_GUARD(&lock);
    return find_locked(full_path) != nullptr;
}

void page_watch_notify(const char *full_path, const char *why)
{
    const struct page_watch *watch;

    LOCK_GUARD(&lock);
    watch = find_locked(full_path);
    if (watch != nullptr) {
        watch->damaged(watch->context, why);
    }
}
