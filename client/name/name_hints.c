#include "client/name/name_hints.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

/* Two places per name; 640 KiB in all. */
#define N_SETS 8192u
#define N_WAYS 2u

struct hint {
    uint64_t parent; /* 0: unused */
    uint64_t hash;   /* of the name */
    uint64_t ino;
    inode_stamp when;
    char *shared; /* owned: the name, if it came with a lease; else NULL */
};

struct name_hints {
    pthread_mutex_t lock;
    struct hint sets[N_SETS][N_WAYS]; /* guarded by lock */
};

int name_hints_new(struct name_hints **ret_hints)
{
    struct name_hints *hints = calloc(1, sizeof *hints);

    if (hints == NULL) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&hints->lock, NULL);
    *ret_hints = hints;
    return 0;
}

void name_hints_free(struct name_hints *hints)
{
    if (hints == NULL) {
        return;
    }
    for (unsigned i = 0; i < N_SETS * N_WAYS; i++) {
        free(hints->sets[i / N_WAYS][i % N_WAYS].shared);
    }
    (void)pthread_mutex_destroy(&hints->lock);
    free(hints);
}

/* 64 bits, so that two names of a directory that share a hash are negligibly
 * rare (FNV-1a, then mixed). */
static uint64_t hash_name(uint64_t parent, const char *name)
{
    uint64_t hash = 0xcbf29ce484222325u ^ parent;

    for (; *name != '\0'; name++) {
        hash = (hash ^ (uint8_t)*name) * 0x100000001b3u;
    }
    hash = (hash ^ hash >> 32) * 0x9e3779b97f4a7c15u;
    return hash ^ hash >> 29;
}

static struct hint *find_locked(struct hint *set,
                                uint64_t parent,
                                uint64_t hash)
{
    for (unsigned way = 0; way < N_WAYS; way++) {
        if (set[way].parent == parent && set[way].hash == hash) {
            return &set[way];
        }
    }
    return NULL;
}

static struct hint *oldest_locked(struct hint *set)
{
    struct hint *oldest = &set[0];

    for (unsigned way = 1; way < N_WAYS; way++) {
        if (set[way].when < oldest->when) {
            oldest = &set[way];
        }
    }
    return oldest;
}

/* Takes `new.shared`. */
static void put(struct name_hints *hints, struct hint new)
{
    struct hint *set = hints->sets[new.hash % N_SETS];
    struct hint *hint;

    (void)pthread_mutex_lock(&hints->lock);
    hint = find_locked(set, new.parent, new.hash);
    if (hint != NULL && hint->when > new.when) {
        free(new.shared);
    } else {
        hint = hint != NULL ? hint : oldest_locked(set);
        free(hint->shared);
        *hint = new;
    }
    (void)pthread_mutex_unlock(&hints->lock);
}

void name_hints_set(struct name_hints *hints,
                    uint64_t parent,
                    const char *name,
                    uint64_t ino,
                    inode_stamp when)
{
    put(hints,
        (struct hint){ parent, hash_name(parent, name), ino, when, NULL });
}

void name_hints_set_shared(struct name_hints *hints,
                           uint64_t parent,
                           const char *name,
                           uint64_t ino,
                           inode_stamp when)
{
    put(hints, (struct hint){ parent, hash_name(parent, name), ino, when,
                              strdup(name) });
}

bool name_hints_get(struct name_hints *hints,
                    uint64_t parent,
                    const char *name,
                    uint64_t *ret_ino)
{
    uint64_t hash = hash_name(parent, name);
    const struct hint *hint;

    (void)pthread_mutex_lock(&hints->lock);
    hint = find_locked(hints->sets[hash % N_SETS], parent, hash);
    if (hint != NULL) {
        *ret_ino = hint->ino;
    }
    (void)pthread_mutex_unlock(&hints->lock);
    return hint != NULL;
}

bool name_hints_get_shared(struct name_hints *hints,
                           uint64_t parent,
                           const char *name,
                           uint64_t *ret_ino,
                           inode_stamp *ret_when)
{
    uint64_t hash = hash_name(parent, name);
    const struct hint *hint;
    bool is_known;

    (void)pthread_mutex_lock(&hints->lock);
    hint = find_locked(hints->sets[hash % N_SETS], parent, hash);
    is_known =
        hint != NULL && hint->shared != NULL && strcmp(hint->shared, name) == 0;
    if (is_known) {
        *ret_ino = hint->ino;
        *ret_when = hint->when;
    }
    (void)pthread_mutex_unlock(&hints->lock);
    return is_known;
}
