#include "common/thread/job_local.h"

#include <errno.h>
#include <stdlib.h>

#include "common/thread/lock_guard.h"

struct job_value {
    struct job_local *local; /* borrowed */
    void *value;
    LIST_ENTRY(job_value) of_local;
    LIST_ENTRY(job_value) of_worker;
};

/* Guards all lists of values. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* The values of the shared worker that this thread runs, or NULL. */
static thread_local struct job_values *adopted;

int job_local_init(struct job_local *local, void (*release)(void *value))
{
    local->release = release;
    LIST_INIT(&local->values);
    return pthread_key_create(&local->key, release) == 0 ? 0 : -ENOMEM;
}

static void remove_locked(struct job_value *entry)
{
    LIST_REMOVE(entry, of_local);
    LIST_REMOVE(entry, of_worker);
    free(entry);
}

void job_local_close(struct job_local *local)
{
    struct job_value *next;

    (void)pthread_mutex_lock(&lock);
    for (struct job_value *entry = LIST_FIRST(&local->values); entry != nullptr;
         entry = next) {
        next = LIST_NEXT(entry, of_local);
        remove_locked(entry);
    }
    (void)pthread_mutex_unlock(&lock);
    (void)pthread_key_delete(local->key);
}

void *job_local_get(const struct job_local *local)
{
    const struct job_value *entry;
    void *value = nullptr;

    if (adopted == nullptr) {
        return pthread_getspecific(local->key);
    }
    LOCK_GUARD(&lock);
    LIST_FOREACH (entry, adopted, of_worker) {
        value = entry->local == local ? entry->value : value;
    }
    return value;
}

int job_local_set(struct job_local *local, void *value)
{
    struct job_value *entry;

    if (adopted == nullptr) {
        return pthread_setspecific(local->key, value) == 0 ? 0 : -ENOMEM;
    }
    entry = malloc(sizeof *entry);
    if (entry == nullptr) {
        return -ENOMEM;
    }
    *entry = (struct job_value){ .local = local, .value = value };
    LOCK_GUARD(&lock);
    LIST_INSERT_HEAD(&local->values, entry, of_local);
    LIST_INSERT_HEAD(adopted, entry, of_worker);
    return 0;
}

void job_local_adopt(struct job_values *values)
{
    adopted = values;
}

/* Returns false if no value is left. */
static bool release_oldest(struct job_values *values)
{
    void (*release)(void *value) = nullptr;
    struct job_value *oldest = nullptr;
    struct job_value *entry;
    void *value = nullptr;

    (void)pthread_mutex_lock(&lock);
    LIST_FOREACH (entry, values, of_worker) {
        oldest = entry;
    }
    if (oldest != nullptr) {
        release = oldest->local->release;
        value = oldest->value;
        remove_locked(oldest);
    }
    (void)pthread_mutex_unlock(&lock);
    if (release != nullptr) {
        release(value);
    }
    return release != nullptr;
}

void job_local_release_all(struct job_values *values)
{
    struct job_values *own = adopted;

    adopted = values;
    while (release_oldest(values)) {
    }
    adopted = own;
}
