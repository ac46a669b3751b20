#include "storaged/access/callers.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cluster/map/cluster_admins.h"
#include "cluster/map/cluster_reuse.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/thread/lock_guard.h"

/* Twice the number of clients that a cluster can have. */
constexpr unsigned ENTRIES_MAX = 4096;

struct callers {
    pthread_mutex_t lock;          /* guards what follows */
    struct callers_entry *entries; /* owned: one for each name */
    size_t n;
};

/* Make room at the end: remove the entry with this name or, from a full table,
 * the one that was noted longest ago. */
static void remove_locked(struct callers *callers, const char *name)
{
    size_t i = 0;

    while (i < callers->n && strcmp(callers->entries[i].name, name) != 0) {
        i++;
    }
    i = i == ENTRIES_MAX ? 0 : i;
    if (i < callers->n) {
        callers->n--;
        memmove(&callers->entries[i], &callers->entries[i + 1],
                (callers->n - i) * sizeof *callers->entries);
    }
}

void callers_note(struct callers *callers,
                  const struct role *role,
                  const struct certificate *certificate)
{
    struct callers_entry entry = { .role = *role, .certificate = *certificate };

    (void)snprintf(entry.name, sizeof entry.name, "%s/%s",
                   role->kind == ROLE_ADMIN ? "admin" : "client", role->name);
    LOCK_GUARD(&callers->lock);
    remove_locked(callers, entry.name);
    if (ARRAY_GROW(&callers->entries, callers->n) == 0) {
        callers->entries[callers->n++] = entry;
    }
}

static bool is_removed(const struct cluster_map *map,
                       const struct callers_entry *entry)
{
    const struct role *role = &entry->role;

    if (role->kind == ROLE_ADMIN) {
        return cluster_admins_is_revoked(map, role->name,
                                         entry->certificate.serial);
    }
    return cluster_reuse_is_removed(map, role->id) ||
           (cluster_reuse_is_confined(role->id) &&
            cluster_map_client(map, role->id) == nullptr);
}

struct callers_entry *callers_list(struct callers *callers,
                                   const struct cluster_map *map,
                                   size_t *ret_n)
{
    int64_t now_s = clock_real_s();
    struct callers_entry *list;

    *ret_n = 0;
    LOCK_GUARD(&callers->lock);
    list = calloc(callers->n + 1, sizeof *list);
    for (size_t i = 0; list != nullptr && i < callers->n; i++) {
        const struct callers_entry *entry = &callers->entries[i];

        if (entry->certificate.ends_s > now_s && !is_removed(map, entry)) {
            list[(*ret_n)++] = *entry;
        }
    }
    return list;
}

int callers_new(struct callers **ret_callers)
{
    struct callers *callers = calloc(1, sizeof *callers);

    if (callers == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&callers->lock, nullptr);
    *ret_callers = callers;
    return 0;
}

void callers_free(struct callers *callers)
{
    if (callers != nullptr) {
        (void)pthread_mutex_destroy(&callers->lock);
        free(callers->entries);
        free(callers);
    }
}
