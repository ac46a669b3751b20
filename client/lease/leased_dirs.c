#include "client/lease/leased_dirs.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/hash_table.h"

struct leased_dir {
    struct hash_link link; /* in leased_dirs.by_ino */
    uint64_t ino;
};

struct leased_dirs {
    struct name_cache *names; /* borrowed */
    pthread_mutex_t lock; /* guards all that follows; see leased_dirs_lock() */
    struct hash_table by_ino;
};

static struct leased_dir *find_dir(const struct leased_dirs *dirs, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&dirs->by_ino, hash_u64(ino)),
                      struct leased_dir, link);
}

int leased_dirs_add(struct leased_dirs *dirs,
                    uint64_t ino,
                    uint64_t n_names,
                    inode_stamp granted)
{
    struct leased_dir *dir;

    if (find_dir(dirs, ino) != NULL) {
        return -EEXIST;
    }
    dir = calloc(1, sizeof *dir);
    if (dir == NULL ||
        name_cache_lease(dirs->names, ino, n_names, granted) != 0) {
        free(dir);
        return -ENOMEM;
    }
    dir->ino = ino;
    hash_table_insert(&dirs->by_ino, &dir->link, hash_u64(ino));
    return 0;
}

bool leased_dirs_remove(struct leased_dirs *dirs,
                        uint64_t ino,
                        void (*gone)(void *context, uint64_t ino),
                        void *context)
{
    struct leased_dir *dir = find_dir(dirs, ino);

    if (dir == NULL) {
        return false;
    }
    name_cache_release(dirs->names, ino, gone, context);
    hash_table_remove(&dirs->by_ino, &dir->link);
    free(dir);
    return true;
}

void leased_dirs_clear(struct leased_dirs *dirs)
{
    HASH_TABLE_FOR_EACH (link, &dirs->by_ino) {
        (void)leased_dirs_remove(
            dirs, HASH_ENTRY(link, struct leased_dir, link)->ino, NULL, NULL);
    }
    name_cache_discard(dirs->names, NAME_CACHE_ALL);
}

size_t leased_dirs_n_dirs(const struct leased_dirs *dirs)
{
    return dirs->by_ino.n_entries;
}

bool leased_dirs_has(const struct leased_dirs *dirs, uint64_t ino)
{
    return find_dir(dirs, ino) != NULL;
}

size_t leased_dirs_total(const struct leased_dirs *dirs)
{
    return dirs->by_ino.n_entries + name_cache_n_pinned(dirs->names);
}

int leased_dirs_find(const struct leased_dirs *dirs,
                     uint64_t parent,
                     const char *name,
                     struct name_target *ret_target)
{
    struct name_query query = { .parent = parent, .name = name };
    int rc = leased_dirs_has(dirs, parent)
                 ? name_cache_find(dirs->names, &query)
                 : -EREMOTE;

    if (rc == 0) {
        *ret_target = query.target;
    }
    return rc;
}

/* -------------------------------------------------------------------- life */

int leased_dirs_new(struct name_cache *names, struct leased_dirs **ret_dirs)
{
    struct leased_dirs *dirs = calloc(1, sizeof *dirs);

    if (dirs == NULL) {
        return -ENOMEM;
    }
    dirs->names = names;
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
