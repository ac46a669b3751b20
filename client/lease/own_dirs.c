/* One hash table of names, keyed by directory and name, and one of directories,
 * which are also listed by age; the names of a directory are chained. */
#include "client/lease/own_dirs.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"

#define BUCKETS_MIN 1024u /* a power of two */
#define DIR_BUCKETS 1024u /* likewise */

struct own_dir;

struct entry {
    struct entry *next; /* in the bucket */
    struct own_dir *dir;
    struct entry *previous_name; /* of the directory */
    struct entry *next_name;
    uint64_t hash;
    struct own_name what;
    char name[]; /* NUL-terminated */
};

struct own_dir {
    struct own_dir *next;  /* in the bucket */
    struct own_dir *older; /* in the list */
    struct own_dir *newer;
    struct entry *names; /* owned: the first of a chain */
    size_t n_names;
    uint64_t ino;
    int64_t used_ms; /* when it was asked about last */
};

struct own_dirs {
    pthread_mutex_t lock; /* guards all that follows; see own_dirs_lock() */
    struct entry **buckets;
    size_t n_buckets;
    size_t n_names;
    struct own_dir *dirs[DIR_BUCKETS];
    struct own_dir *oldest;
    struct own_dir *newest;
};

/* ------------------------------------------------------------------ tables */

static uint64_t mix(uint64_t hash)
{
    hash = (hash ^ hash >> 32) * 0x9e3779b97f4a7c15u;
    return hash ^ hash >> 29;
}

static uint64_t hash_name(uint64_t parent, const char *name)
{
    uint64_t hash = mix(parent);

    for (; *name != '\0'; name++) {
        hash = (hash ^ (uint8_t)*name) * 0x100000001b3u;
    }
    return mix(hash);
}

static size_t dir_bucket(uint64_t ino)
{
    return mix(ino) % DIR_BUCKETS;
}

static struct own_dir *find_dir(const struct own_dirs *dirs, uint64_t ino)
{
    struct own_dir *dir = dirs->dirs[dir_bucket(ino)];

    while (dir != NULL && dir->ino != ino) {
        dir = dir->next;
    }
    return dir;
}

/* The place that leads to the entry, or to where it would be. */
static struct entry **find_entry(const struct own_dirs *dirs,
                                 uint64_t parent,
                                 const char *name,
                                 uint64_t hash)
{
    struct entry **link = &dirs->buckets[hash & (dirs->n_buckets - 1)];

    while (*link != NULL &&
           ((*link)->hash != hash || (*link)->dir->ino != parent ||
            strcmp((*link)->name, name) != 0)) {
        link = &(*link)->next;
    }
    return link;
}

/* More buckets for more names; without memory the chains just grow. */
static void grow(struct own_dirs *dirs)
{
    size_t n = dirs->n_buckets * 2;
    struct entry **buckets = calloc(n, sizeof(struct entry *));

    if (buckets == NULL) {
        return;
    }
    for (size_t i = 0; i < dirs->n_buckets; i++) {
        while (dirs->buckets[i] != NULL) {
            struct entry *entry = dirs->buckets[i];

            dirs->buckets[i] = entry->next;
            entry->next = buckets[entry->hash & (n - 1)];
            buckets[entry->hash & (n - 1)] = entry;
        }
    }
    free(dirs->buckets);
    dirs->buckets = buckets;
    dirs->n_buckets = n;
}

static void chain_name(struct entry *entry)
{
    struct own_dir *dir = entry->dir;

    entry->next_name = dir->names;
    if (dir->names != NULL) {
        dir->names->previous_name = entry;
    }
    dir->names = entry;
    dir->n_names++;
}

/* Free the entry that `link` leads to. */
static void remove_entry(struct own_dirs *dirs, struct entry **link)
{
    struct entry *entry = *link;

    assert(entry != NULL);
    *link = entry->next;
    if (entry->next_name != NULL) {
        entry->next_name->previous_name = entry->previous_name;
    }
    if (entry->previous_name != NULL) {
        entry->previous_name->next_name = entry->next_name;
    } else {
        entry->dir->names = entry->next_name;
    }
    entry->dir->n_names--;
    dirs->n_names--;
    free(entry);
}

/* ------------------------------------------------------------- directories */

static void list_dir(struct own_dirs *dirs, struct own_dir *dir)
{
    dir->older = dirs->newest;
    *(dirs->newest != NULL ? &dirs->newest->newer : &dirs->oldest) = dir;
    dirs->newest = dir;
}

static void unlist_dir(struct own_dirs *dirs, struct own_dir *dir)
{
    *(dir->older != NULL ? &dir->older->newer : &dirs->oldest) = dir->newer;
    *(dir->newer != NULL ? &dir->newer->older : &dirs->newest) = dir->older;
}

int own_dirs_add(struct own_dirs *dirs, uint64_t ino)
{
    struct own_dir **bucket = &dirs->dirs[dir_bucket(ino)];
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
    dir->next = *bucket;
    *bucket = dir;
    list_dir(dirs, dir);
    return 0;
}

bool own_dirs_remove(struct own_dirs *dirs,
                     uint64_t ino,
                     void (*gone)(void *context, uint64_t ino),
                     void *context)
{
    struct own_dir *dir = find_dir(dirs, ino);
    struct own_dir **link = &dirs->dirs[dir_bucket(ino)];

    if (dir == NULL) {
        return false;
    }
    while (dir->names != NULL) {
        struct entry *entry = dir->names;

        if (gone != NULL) {
            gone(context, entry->what.ino);
        }
        remove_entry(dirs, find_entry(dirs, ino, entry->name, entry->hash));
    }
    while (*link != dir) {
        link = &(*link)->next;
    }
    *link = dir->next;
    unlist_dir(dirs, dir);
    free(dir);
    return true;
}

uint64_t own_dirs_oldest(const struct own_dirs *dirs)
{
    return dirs->oldest != NULL ? dirs->oldest->ino : 0;
}

uint64_t own_dirs_next_idle(const struct own_dirs *dirs,
                            uint64_t ino,
                            int64_t before_ms)
{
    const struct own_dir *dir = dirs->oldest;

    if (ino != 0) {
        dir = find_dir(dirs, ino);
        assert(dir != NULL);
        dir = dir->newer;
    }

    while (dir != NULL && dir->used_ms >= before_ms) {
        dir = dir->newer;
    }
    return dir != NULL ? dir->ino : 0;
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
    return dirs->n_names;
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
    entry = *find_entry(dirs, parent, name, hash_name(parent, name));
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
    uint64_t hash = hash_name(parent, name);
    struct entry **link = find_entry(dirs, parent, name, hash);
    size_t size = strlen(name) + 1;
    struct entry *entry;

    if (*link != NULL) {
        (*link)->what = *what;
        return 0;
    }
    entry = calloc(1, sizeof *entry + size);
    if (entry == NULL) {
        return -ENOMEM;
    }
    entry->dir = find_dir(dirs, parent);
    assert(entry->dir != NULL);
    entry->hash = hash;
    entry->what = *what;
    memcpy(entry->name, name, size);
    *link = entry;
    chain_name(entry);
    if (++dirs->n_names > dirs->n_buckets) {
        grow(dirs);
    }
    return 0;
}

void own_dirs_take(struct own_dirs *dirs, uint64_t parent, const char *name)
{
    struct entry **link =
        find_entry(dirs, parent, name, hash_name(parent, name));

    if (*link != NULL) {
        remove_entry(dirs, link);
    }
}

/* -------------------------------------------------------------------- life */

int own_dirs_new(struct own_dirs **ret_dirs)
{
    struct own_dirs *dirs = calloc(1, sizeof *dirs);

    if (dirs == NULL) {
        return -ENOMEM;
    }
    dirs->buckets = calloc(BUCKETS_MIN, sizeof(struct entry *));
    if (dirs->buckets == NULL) {
        free(dirs);
        return -ENOMEM;
    }
    dirs->n_buckets = BUCKETS_MIN;
    (void)pthread_mutex_init(&dirs->lock, NULL);
    *ret_dirs = dirs;
    return 0;
}

void own_dirs_free(struct own_dirs *dirs)
{
    if (dirs == NULL) {
        return;
    }
    while (dirs->oldest != NULL) {
        (void)own_dirs_remove(dirs, dirs->oldest->ino, NULL, NULL);
    }
    (void)pthread_mutex_destroy(&dirs->lock);
    free(dirs->buckets);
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
