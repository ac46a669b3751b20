/* One hash table of names, keyed by directory and name, and one of directories,
 * which are also listed by age; the names of a directory are chained. */
#include "client/lease/own_dirs.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "common/clock.h"
#include "common/hash_table.h"

struct own_dir;

struct entry {
    struct hash_link link; /* in own_dirs.names */
    LIST_ENTRY(entry) dir_link;
    struct own_dir *dir; /* borrowed */
    struct own_name what;
    char name[]; /* NUL-terminated */
};

struct own_dir {
    struct hash_link link; /* in own_dirs.by_ino */
    TAILQ_ENTRY(own_dir) age_link;
    LIST_HEAD(, entry) names; /* owned */
    size_t n_names;
    uint64_t ino;
    int64_t used_ms; /* time of the last lookup */
};

struct own_dirs {
    pthread_mutex_t lock;    /* guards all that follows; see own_dirs_lock() */
    struct hash_table names; /* by directory and name */
    struct hash_table by_ino;
    TAILQ_HEAD(, own_dir) by_age; /* owned, oldest first */
};

/* ------------------------------------------------------------------ tables */

static uint64_t hash_name(uint64_t parent, const char *name)
{
    return hash_buffer(parent, name, strlen(name));
}

static struct own_dir *find_dir(const struct own_dirs *dirs, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&dirs->by_ino, hash_u64(ino)),
                      struct own_dir, link);
}

static struct entry *find_entry(const struct own_dirs *dirs,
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

static void remove_entry(struct own_dirs *dirs, struct entry *entry)
{
    hash_table_remove(&dirs->names, &entry->link);
    LIST_REMOVE(entry, dir_link);
    entry->dir->n_names--;
    free(entry);
}

/* ------------------------------------------------------------- directories */

int own_dirs_add(struct own_dirs *dirs, uint64_t ino)
{
    struct own_dir *dir;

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

bool own_dirs_remove(struct own_dirs *dirs,
                     uint64_t ino,
                     void (*gone)(void *context, uint64_t ino),
                     void *context)
{
    struct own_dir *dir = find_dir(dirs, ino);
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

void own_dirs_clear(struct own_dirs *dirs)
{
    HASH_TABLE_FOR_EACH (link, &dirs->by_ino) {
        (void)own_dirs_remove(dirs, HASH_ENTRY(link, struct own_dir, link)->ino,
                              NULL, NULL);
    }
}

uint64_t own_dirs_oldest(const struct own_dirs *dirs)
{
    return TAILQ_EMPTY(&dirs->by_age) ? 0 : TAILQ_FIRST(&dirs->by_age)->ino;
}

uint64_t own_dirs_next_idle(const struct own_dirs *dirs,
                            uint64_t ino,
                            int64_t before_ms)
{
    const struct own_dir *dir = TAILQ_FIRST(&dirs->by_age);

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

size_t own_dirs_n_dirs(const struct own_dirs *dirs)
{
    return dirs->by_ino.n_entries;
}

bool own_dirs_has(const struct own_dirs *dirs, uint64_t ino)
{
    return find_dir(dirs, ino) != NULL;
}

size_t own_dirs_count(const struct own_dirs *dirs, uint64_t ino)
{
    const struct own_dir *dir = find_dir(dirs, ino);

    assert(dir != NULL);
    return dir->n_names;
}

size_t own_dirs_total(const struct own_dirs *dirs)
{
    return dirs->names.n_entries;
}

/* ------------------------------------------------------------------- names */

int own_dirs_find(const struct own_dirs *dirs,
                  uint64_t parent,
                  const char *name,
                  struct own_name *ret_name)
{
    struct own_dir *dir = find_dir(dirs, parent);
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

int own_dirs_put(struct own_dirs *dirs,
                 uint64_t parent,
                 const char *name,
                 const struct own_name *what)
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

void own_dirs_take(struct own_dirs *dirs, uint64_t parent, const char *name)
{
    struct entry *entry = find_entry(dirs, parent, name);

    if (entry != NULL) {
        remove_entry(dirs, entry);
    }
}

/* -------------------------------------------------------------------- life */

int own_dirs_new(struct own_dirs **ret_dirs)
{
    struct own_dirs *dirs = calloc(1, sizeof *dirs);

    if (dirs == NULL) {
        return -ENOMEM;
    }
    TAILQ_INIT(&dirs->by_age);
    (void)pthread_mutex_init(&dirs->lock, NULL);
    *ret_dirs = dirs;
    return 0;
}

void own_dirs_free(struct own_dirs *dirs)
{
    if (dirs == NULL) {
        return;
    }
    own_dirs_clear(dirs);
    hash_table_close(&dirs->names);
    hash_table_close(&dirs->by_ino);
    (void)pthread_mutex_destroy(&dirs->lock);
    free(dirs);
}

void own_dirs_lock(struct own_dirs *dirs)
{
    (void)pthread_mutex_lock(&dirs->lock);
}

void own_dirs_unlock(struct own_dirs *dirs)
{
    (void)pthread_mutex_unlock(&dirs->lock);
}
