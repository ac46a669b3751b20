/* One hash table of names, keyed by directory and name, and one of directories,
 * which are also listed by age; the names of a directory are chained. */
#include "client/lease/leased_dirs.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "common/clock.h"
#include "common/hash_table.h"

struct leased_dir;

struct entry {
    struct hash_link link; /* in leased_dirs.names */
    LIST_ENTRY(entry) dir_link;
    struct leased_dir *dir; /* borrowed */
    struct leased_name what;
    char name[]; /* NUL-terminated */
};

struct leased_dir {
    struct hash_link link; /* in leased_dirs.by_ino */
    TAILQ_ENTRY(leased_dir) age_link;
    LIST_HEAD(, entry) names; /* owned */
    size_t n_names;
    uint64_t ino;
    int64_t used_ms; /* time of the last lookup */
};

struct leased_dirs {
    pthread_mutex_t lock; /* guards all that follows; see leased_dirs_lock() */
    struct hash_table names; /* by directory and name */
    struct hash_table by_ino;
    TAILQ_HEAD(, leased_dir) by_age; /* owned, oldest first */
};

/* ------------------------------------------------------------------ tables */

static uint64_t hash_name(uint64_t parent, const char *name)
{
    return hash_buffer(parent, name, strlen(name));
}

static struct leased_dir *find_dir(const struct leased_dirs *dirs, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&dirs->by_ino, hash_u64(ino)),
                      struct leased_dir, link);
}

static struct entry *find_entry(const struct leased_dirs *dirs,
                                uint64_t parent,
                                const char *name)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &dirs->names, hash_name(parent, name)) {
        struct entry *entry = HASH_ENTRY(link, struct entry, link);

        if (entry->dir->ino == parent && strcmp(entry->name, name) == 0) {
            return entry;
        }
    }
    return NULL;
}

static void remove_entry(struct leased_dirs *dirs, struct entry *entry)
{
    hash_table_remove(&dirs->names, &entry->link);
    LIST_REMOVE(entry, dir_link);
    entry->dir->n_names--;
    free(entry);
}

/* ------------------------------------------------------------- directories */

int leased_dirs_add(struct leased_dirs *dirs, uint64_t ino)
{
    struct leased_dir *dir;

    if (find_dir(dirs, ino) != NULL) {
        return -EEXIST;
    }
    dir = calloc(1, sizeof *dir);
    if (dir == NULL) {
        return -ENOMEM;
    }
    dir->ino = ino;
    dir->used_ms = clock_mono_ms();
    hash_table_insert(&dirs->by_ino, &dir->link, hash_u64(ino));
    TAILQ_INSERT_TAIL(&dirs->by_age, dir, age_link);
    return 0;
}

bool leased_dirs_remove(struct leased_dirs *dirs,
                        uint64_t ino,
                        void (*gone)(void *context, uint64_t ino),
                        void *context)
{
    struct leased_dir *dir = find_dir(dirs, ino);
    struct entry *next;

    if (dir == NULL) {
        return false;
    }
    for (struct entry *entry = LIST_FIRST(&dir->names); entry != NULL;
         entry = next) {
        next = LIST_NEXT(entry, dir_link);
        if (gone != NULL) {
            gone(context, entry->what.ino);
        }
        remove_entry(dirs, entry);
    }
    hash_table_remove(&dirs->by_ino, &dir->link);
    TAILQ_REMOVE(&dirs->by_age, dir, age_link);
    free(dir);
    return true;
}

void leased_dirs_clear(struct leased_dirs *dirs)
{
    HASH_TABLE_FOR_EACH (link, &dirs->by_ino) {
        (void)leased_dirs_remove(
            dirs, HASH_ENTRY(link, struct leased_dir, link)->ino, NULL, NULL);
    }
}

uint64_t leased_dirs_oldest(const struct leased_dirs *dirs)
{
    return TAILQ_EMPTY(&dirs->by_age) ? 0 : TAILQ_FIRST(&dirs->by_age)->ino;
}

uint64_t leased_dirs_next_idle(const struct leased_dirs *dirs,
                               uint64_t ino,
                               int64_t before_ms)
{
    const struct leased_dir *dir = TAILQ_FIRST(&dirs->by_age);

    if (ino != 0) {
        dir = find_dir(dirs, ino);
        assert(dir != NULL);
        dir = TAILQ_NEXT(dir, age_link);
    }
    while (dir != NULL && dir->used_ms >= before_ms) {
        dir = TAILQ_NEXT(dir, age_link);
    }
    return dir != NULL ? dir->ino : 0;
}

size_t leased_dirs_n_dirs(const struct leased_dirs *dirs)
{
    return dirs->by_ino.n_entries;
}

bool leased_dirs_has(const struct leased_dirs *dirs, uint64_t ino)
{
    return find_dir(dirs, ino) != NULL;
}

size_t leased_dirs_count(const struct leased_dirs *dirs, uint64_t ino)
{
    const struct leased_dir *dir = find_dir(dirs, ino);

    assert(dir != NULL);
    return dir->n_names;
}

size_t leased_dirs_total(const struct leased_dirs *dirs)
{
    return dirs->names.n_entries;
}

/* ------------------------------------------------------------------- names */

int leased_dirs_find(const struct leased_dirs *dirs,
                     uint64_t parent,
                     const char *name,
                     struct leased_name *ret_name)
{
    struct leased_dir *dir = find_dir(dirs, parent);
    const struct entry *entry;

    if (dir == NULL) {
        return -EREMOTE;
    }
    dir->used_ms = clock_mono_ms();
    entry = find_entry(dirs, parent, name);
    if (entry == NULL) {
        return -ENOENT;
    }
    *ret_name = entry->what;
    return 0;
}

int leased_dirs_put(struct leased_dirs *dirs,
                    uint64_t parent,
                    const char *name,
                    const struct leased_name *what)
{
    struct entry *entry = find_entry(dirs, parent, name);
    size_t size = strlen(name) + 1;

    if (entry != NULL) {
        entry->what = *what;
        return 0;
    }
    entry = calloc(1, sizeof *entry + size);
    if (entry == NULL) {
        return -ENOMEM;
    }
    entry->dir = find_dir(dirs, parent);
    assert(entry->dir != NULL);
    entry->what = *what;
    memcpy(entry->name, name, size);
    hash_table_insert(&dirs->names, &entry->link, hash_name(parent, name));
    LIST_INSERT_HEAD(&entry->dir->names, entry, dir_link);
    entry->dir->n_names++;
    return 0;
}

void leased_dirs_unlink(struct leased_dirs *dirs,
                        uint64_t parent,
                        const char *name)
{
    struct entry *entry = find_entry(dirs, parent, name);

    if (entry != NULL) {
        remove_entry(dirs, entry);
    }
}

/* -------------------------------------------------------------------- life */

int leased_dirs_new(struct leased_dirs **ret_dirs)
{
    struct leased_dirs *dirs = calloc(1, sizeof *dirs);

    if (dirs == NULL) {
        return -ENOMEM;
    }
    TAILQ_INIT(&dirs->by_age);
    (void)pthread_mutex_init(&dirs->lock, NULL);
    *ret_dirs = dirs;
    return 0;
}

void leased_dirs_free(struct leased_dirs *dirs)
{
    if (dirs == NULL) {
        return;
    }
    leased_dirs_clear(dirs);
    hash_table_close(&dirs->names);
    hash_table_close(&dirs->by_ino);
    (void)pthread_mutex_destroy(&dirs->lock);
    free(dirs);
}

void leased_dirs_lock(struct leased_dirs *dirs)
{
    (void)pthread_mutex_lock(&dirs->lock);
}

void leased_dirs_unlock(struct leased_dirs *dirs)
{
    (void)pthread_mutex_unlock(&dirs->lock);
}
