/* One hash table of names, keyed by directory and name, and one of directories,
 * which are also listed by age; the names of a directory are chained. */
#include "client/lease/leased_dirs.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/hash_table.h"
#include "proto/validate.h"

#include "client/lease/name_filter.h"

/* The cookie after all entries. */
#define COOKIE_END UINT64_MAX

/* Approximate memory of a name in the table. */
#define ENTRY_SIZE 128u

/* A program follows the listing if NEAR_RUN steps in a row have each advanced
 * by at most COOKIES_NEAR. */
#define NEAR_RUN     2u
#define COOKIES_NEAR 64u

/* A scan starts after this many single lookups for each page that it needs. */
#define LOOKUPS_PER_PAGE 2u

struct leased_dir;

struct entry {
    struct hash_link link; /* in leased_dirs.names */
    LIST_ENTRY(entry) dir_link;
    struct leased_dir *dir; /* borrowed */
    struct leased_name what;
    uint64_t cookie; /* 0 unless it was loaded */
    char name[];     /* NUL-terminated */
};

struct leased_dir {
    struct hash_link link; /* in leased_dirs.by_ino */
    TAILQ_ENTRY(leased_dir) age_link;
    LIST_HEAD(, entry) names; /* owned */
    size_t n_names;
    uint64_t ino;
    int64_t used_ms; /* time of the last lookup */
    uint64_t loaded; /* cookies: see leased_dirs.h */
    uint64_t scanned;
    uint64_t n_initial; /* names at the shard when the lease was taken */
    uint64_t n_answers; /* to single lookups */
    uint64_t n_absent;  /* those that found no name */
    struct name_filter filter;
    uint64_t version;       /* changes when a name is removed */
    uint64_t first_version; /* when the lease was taken */
    uint64_t last_stat;     /* cookie; see leased_dirs_note_stat() */
    unsigned n_near;        /* steps in a row that followed the listing */
};

struct leased_dirs {
    pthread_mutex_t lock; /* guards all that follows; see leased_dirs_lock() */
    struct hash_table names; /* by directory and name */
    struct hash_table by_ino;
    TAILQ_HEAD(, leased_dir) by_age; /* owned, oldest first */
    size_t filters_size;             /* bytes of all filters */
    uint64_t last_version;
    struct name_answers answers; /* by leased_dir.first_version */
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

static void drop_filter(struct leased_dirs *dirs, struct leased_dir *dir)
{
    dirs->filters_size -= dir->filter.size;
    name_filter_close(&dir->filter);
}

int leased_dirs_add(struct leased_dirs *dirs, uint64_t ino)
{
    return leased_dirs_add_unscanned(dirs, ino, 0);
}

int leased_dirs_add_unscanned(struct leased_dirs *dirs,
                              uint64_t ino,
                              uint64_t n_names)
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
    dir->loaded = n_names > 0 ? 0 : COOKIE_END;
    dir->scanned = dir->loaded;
    dir->n_initial = n_names;
    dir->version = ++dirs->last_version;
    dir->first_version = dir->version;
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
    drop_filter(dirs, dir);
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
    return dirs->names.n_entries + dirs->filters_size / ENTRY_SIZE;
}

bool leased_dirs_is_complete(const struct leased_dirs *dirs, uint64_t ino)
{
    const struct leased_dir *dir = find_dir(dirs, ino);

    return dir != NULL && dir->loaded == COOKIE_END;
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
        return dir->scanned == COOKIE_END &&
                       !name_filter_may_have(&dir->filter, name)
                   ? -ENOENT
                   : name_answers_find(&dirs->answers, dir->first_version, name,
                                       ret_name);
    }
    *ret_name = entry->what;
    return 0;
}

/* Add a name that is not in the table. Errors: -ENOMEM */
static int add_entry(struct leased_dirs *dirs,
                     struct leased_dir *dir,
                     const char *name,
                     const struct leased_name *what,
                     uint64_t cookie)
{
    size_t size = strlen(name) + 1;
    struct entry *entry = calloc(1, sizeof *entry + size);

    if (entry == NULL) {
        return -ENOMEM;
    }
    entry->dir = dir;
    entry->what = *what;
    entry->cookie = cookie;
    memcpy(entry->name, name, size);
    hash_table_insert(&dirs->names, &entry->link, hash_name(dir->ino, name));
    LIST_INSERT_HEAD(&dir->names, entry, dir_link);
    dir->n_names++;
    return 0;
}

int leased_dirs_put(struct leased_dirs *dirs,
                    uint64_t parent,
                    const char *name,
                    const struct leased_name *what)
{
    struct leased_dir *dir = find_dir(dirs, parent);
    struct entry *entry = find_entry(dirs, parent, name);

    assert(dir != NULL);
    if (entry == NULL) {
        return add_entry(dirs, dir, name, what, 0);
    }
    entry->what = *what;
    return 0;
}

void leased_dirs_unlink(struct leased_dirs *dirs,
                        uint64_t parent,
                        const char *name)
{
    struct leased_dir *dir = find_dir(dirs, parent);
    struct entry *entry = find_entry(dirs, parent, name);

    if (dir != NULL) {
        dir->version = ++dirs->last_version;
        name_answers_remove(&dirs->answers, dir->first_version, name);
    }
    if (entry != NULL) {
        remove_entry(dirs, entry);
    }
}

uint64_t leased_dirs_note_stat(struct leased_dirs *dirs,
                               uint64_t parent,
                               const char *name)
{
    const struct entry *entry = find_entry(dirs, parent, name);
    struct leased_dir *dir;
    bool is_near;

    if (entry == NULL || entry->cookie == 0) {
        return 0;
    }
    dir = entry->dir;
    is_near = dir->last_stat < entry->cookie &&
              entry->cookie - dir->last_stat <= COOKIES_NEAR;
    dir->n_near = is_near ? dir->n_near + 1 : 0;
    dir->last_stat = entry->cookie;
    return dir->n_near >= NEAR_RUN ? entry->cookie : 0;
}

/* ---------------------------------------------------------- single lookups */

uint64_t leased_dirs_version(const struct leased_dirs *dirs, uint64_t ino)
{
    const struct leased_dir *dir = find_dir(dirs, ino);

    return dir != NULL ? dir->version : 0;
}

bool leased_dirs_add_answer(struct leased_dirs *dirs,
                            uint64_t ino,
                            uint64_t version,
                            struct name_answer *answer)
{
    struct leased_dir *dir = find_dir(dirs, ino);
    bool is_absent = answer->what.ino == 0;

    if (dir == NULL ||
        version < (is_absent ? dir->first_version : dir->version)) {
        return false;
    }
    dir->n_answers++;
    dir->n_absent += is_absent;
    answer->lease = dir->first_version;
    name_answers_add(&dirs->answers, answer);
    return true;
}

/* ---------------------------------------------------------------- scanning */

static uint64_t lookups_worth(uint64_t n_names)
{
    return n_names / LEASED_PAGE_NAMES * LOOKUPS_PER_PAGE;
}

/* Pages for the filter spare only the lookups of names that do not exist. */
bool leased_dirs_should_scan(const struct leased_dirs *dirs, uint64_t ino)
{
    const struct leased_dir *dir = find_dir(dirs, ino);

    if (dir == NULL) {
        return false;
    }
    return dir->n_names < LEASED_DIR_NAMES_MAX
               ? dir->n_answers >= lookups_worth(dir->n_initial)
               : dir->n_absent >= lookups_worth(dir->n_initial);
}

bool leased_dirs_plan_scan(const struct leased_dirs *dirs,
                           uint64_t ino,
                           struct leased_scan *ret_scan)
{
    const struct leased_dir *dir = find_dir(dirs, ino);

    if (dir == NULL) {
        return false;
    }
    *ret_scan = (struct leased_scan){
        .ino = ino,
        .after =
            dir->n_names < LEASED_DIR_NAMES_MAX ? dir->loaded : dir->scanned,
        .version = dir->version,
    };
    return ret_scan->after != COOKIE_END;
}

/* Add the entry to the table (`is_loaded`) or to the filter, unless the table
 * has its name, which is then at least as recent. Errors: -ENOMEM */
static int add_scanned(struct leased_dirs *dirs,
                       struct leased_dir *dir,
                       const Gabion__DirEntry *entry,
                       bool is_loaded)
{
    const struct leased_name what = { entry->ino, entry->mode & S_IFMT };
    char name[NAME_LENGTH_MAX + 1];

    memcpy(name, entry->name.data, entry->name.len);
    name[entry->name.len] = '\0';
    if (find_entry(dirs, dir->ino, name) != NULL) {
        return 0;
    }
    if (is_loaded) {
        return add_entry(dirs, dir, name, &what, entry->cookie);
    }
    if (dir->filter.bits == NULL) {
        if (name_filter_init(&dir->filter, dir->n_initial) != 0) {
            return -ENOMEM;
        }
        dirs->filters_size += dir->filter.size;
    }
    name_filter_add(&dir->filter, name);
    return 0;
}

/* A page must not bring back a name that was removed after it was read. That
 * does no harm in the filter, which needs only the same lease. */
void leased_dirs_add_page(struct leased_dirs *dirs,
                          const struct leased_scan *scan,
                          const Gabion__ReadDirReply *page)
{
    struct leased_dir *dir = find_dir(dirs, scan->ino);
    uint64_t last = page->n_entry > 0 ? page->entry[page->n_entry - 1]->cookie
                                      : scan->after;
    bool is_loaded;

    if (dir == NULL || scan->version < dir->first_version ||
        dir->loaded == COOKIE_END) {
        return;
    }
    is_loaded = scan->version == dir->version && scan->after == dir->loaded &&
                dir->n_names < LEASED_DIR_NAMES_MAX;
    for (size_t i = 0; i < page->n_entry; i++) {
        if (add_scanned(dirs, dir, page->entry[i], is_loaded) != 0) {
            return;
        }
    }
    last = page->end ? COOKIE_END : last;
    dir->scanned = MAX(dir->scanned, last);
    dir->loaded = is_loaded ? last : dir->loaded;
    if (dir->loaded == COOKIE_END) {
        drop_filter(dirs, dir);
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
