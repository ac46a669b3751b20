/* If the kernel still has an expired entry for the new name, it takes a refusal
 * only as a reason to drop that entry, and sends the same lookup again
 * (fuse_dentry_revalidate()). That one must be refused too, whereas the same
 * lookup in a repeated call must pass. A repeated call first checks the
 * directory's permissions, which inode_name_watch_walks() makes visible. */
#include "client/name/rename_guard.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/hash_table.h"
#include "common/thread/lock_guard.h"

#include "client/inode/inode_name.h"

/* The threads that are remembered, and the names that this mount has removed.
 */
#define THREADS_MAX  1024u
#define REMOVALS_MAX 1024u

/* The allowance for a delay between two steps of one call. */
#define STALL_MS 5000

/* A name that a thread has looked up. */
struct resolved {
    uint64_t hash;     /* inode_name_hash() */
    uint64_t ino;      /* 0: the lookup has failed or was refused */
    uint64_t sequence; /* see struct rename_guard */
    uint64_t parent;
    char name[NAME_MAX + 1]; /* if `ino` is not 0 */
};

/* The arguments of inode_name_watch_walks(). */
struct walk_watch {
    uint64_t directory; /* 0: none */
    int64_t until_ms;
};

struct thread {
    struct hash_link link;
    TAILQ_ENTRY(thread) recent_link;
    struct resolved last;
    struct resolved before;           /* the latest with another name */
    enum rename_guard_verdict repeat; /* if `last` is requested again at once */
    uint64_t refused_hash;            /* until the repeated call gets there */
    int64_t refused_ms;               /* of the last refusal; 0: none */
    bool has_missed;                  /* its last lookup has failed */
    struct walk_watch watch;          /* needed until its next lookup */
};

struct removal {
    uint64_t hash;
    uint64_t sequence;
};

struct rename_guard {
    struct inode_table *inodes;  /* borrowed */
    pthread_mutex_t lock;        /* guards the rest */
    uint64_t sequence;           /* counts lookups and removals */
    struct hash_table threads;   /* the part of `pool` that is in use, by id */
    TAILQ_HEAD(, thread) recent; /* by their last lookup, oldest first */
    struct removal removals[REMOVALS_MAX]; /* by hash; may be overwritten */
    struct thread pool[THREADS_MAX];
};

/* What a thread's earlier requests mean for its lookup. */
struct history {
    enum rename_guard_verdict repeat;
    bool is_retry;    /* the call is repeated because of this name */
    bool was_refused; /* the call may have been repeated because of any name */
    struct resolved source;  /* by rule 1, unless its `ino` is 0 */
    struct walk_watch watch; /* that this lookup ends */
};

int rename_guard_new(struct inode_table *inodes,
                     struct rename_guard **ret_guard)
{
    struct rename_guard *guard = calloc(1, sizeof *guard);

    if (guard == NULL) {
        return -ENOMEM;
    }
    guard->inodes = inodes;
    (void)pthread_mutex_init(&guard->lock, NULL);
    TAILQ_INIT(&guard->recent);
    *ret_guard = guard;
    return 0;
}

void rename_guard_free(struct rename_guard *guard)
{
    if (guard != NULL) {
        hash_table_close(&guard->threads);
        (void)pthread_mutex_destroy(&guard->lock);
        free(guard);
    }
}

/* ----------------------------------------------------------------- history */

static struct thread *find_locked(struct rename_guard *guard, uint32_t id)
{
    return HASH_ENTRY(hash_table_find(&guard->threads, hash_u64(id)),
                      struct thread, link);
}

static struct thread *add_locked(struct rename_guard *guard, uint32_t id)
{
    struct thread *thread;

    if (guard->threads.n_entries < THREADS_MAX) {
        thread = &guard->pool[guard->threads.n_entries];
    } else {
        thread = TAILQ_FIRST(&guard->recent);
        TAILQ_REMOVE(&guard->recent, thread, recent_link);
        hash_table_remove(&guard->threads, &thread->link);
        memset(thread, 0, sizeof *thread);
    }
    hash_table_insert(&guard->threads, &thread->link, hash_u64(id));
    return thread;
}

static struct thread *use_locked(struct rename_guard *guard, uint32_t id)
{
    struct thread *thread = find_locked(guard, id);

    if (thread != NULL) {
        TAILQ_REMOVE(&guard->recent, thread, recent_link);
    } else {
        thread = add_locked(guard, id);
    }
    TAILQ_INSERT_TAIL(&guard->recent, thread, recent_link);
    return thread;
}

static struct removal *removal_locked(struct rename_guard *guard, uint64_t hash)
{
    return &guard->removals[(hash >> 1) % REMOVALS_MAX];
}

static bool has_source_locked(struct rename_guard *guard,
                              const struct thread *thread)
{
    const struct resolved *before = &thread->before;
    const struct removal *removal = removal_locked(guard, before->hash);

    return before->ino == thread->last.ino &&
           (removal->hash != before->hash ||
            removal->sequence < before->sequence);
}

static void set_last_locked(struct rename_guard *guard,
                            struct thread *thread,
                            const struct rename_guard_lookup *lookup,
                            uint64_t hash)
{
    struct resolved *last = &thread->last;

    if (last->hash != hash) {
        thread->before = *last;
    }
    last->hash = hash;
    last->ino = 0;
    last->sequence = ++guard->sequence;
    if (lookup->inode != NULL) {
        size_t size = strlen(lookup->name) + 1;

        assert(size <= sizeof last->name);
        last->ino = inode_number(lookup->inode);
        last->parent = lookup->parent;
        memcpy(last->name, lookup->name, size);
    }
}

/* Record the lookup as passed. */
static void record(struct rename_guard *guard,
                   const struct rename_guard_lookup *lookup,
                   uint64_t hash,
                   struct history *ret_history)
{
    LOCK_GUARD(&guard->lock);
    struct thread *thread = use_locked(guard, lookup->thread);

    /* A missing name ends the call, unless that lookup has only checked an
     * expired entry and the next one finds the name. */
    if (thread->has_missed &&
        (lookup->inode == NULL || thread->last.hash != hash)) {
        thread->refused_hash = 0;
    }
    thread->has_missed = lookup->inode == NULL;
    ret_history->repeat =
        thread->last.hash == hash ? thread->repeat : RENAME_GUARD_PASS;
    ret_history->was_refused = thread->refused_ms != 0 &&
                               lookup->began_ms - thread->refused_ms < STALL_MS;
    ret_history->is_retry =
        ret_history->was_refused && thread->refused_hash == hash;
    ret_history->source.ino = 0;
    ret_history->watch = thread->watch;
    thread->watch.directory = 0;
    set_last_locked(guard, thread, lookup, hash);
    if (lookup->thread != 0 && has_source_locked(guard, thread)) {
        ret_history->source = thread->before;
    }
    thread->repeat = RENAME_GUARD_PASS;
    if (lookup->inode != NULL && thread->refused_hash == hash) {
        thread->refused_hash = 0;
    }
}

/* Correct the record of a lookup that has not passed. */
static void record_verdict(struct rename_guard *guard,
                           const struct rename_guard_lookup *lookup,
                           enum rename_guard_verdict verdict,
                           bool is_repeat)
{
    const struct walk_watch watch = { lookup->parent,
                                      clock_mono_ms() + STALL_MS };
    struct thread *thread;

    inode_name_watch_walks(guard->inodes, watch.directory, watch.until_ms);
    LOCK_GUARD(&guard->lock);
    thread = use_locked(guard, lookup->thread);
    thread->watch = watch;
    thread->before.ino = 0;
    thread->last.ino = 0;
    thread->repeat = is_repeat ? RENAME_GUARD_PASS : verdict;
    if (verdict == RENAME_GUARD_REFUSE) {
        thread->refused_hash = thread->last.hash;
        thread->refused_ms = clock_mono_ms();
    }
}

void rename_guard_note_getattr(struct rename_guard *guard, uint32_t thread)
{
    LOCK_GUARD(&guard->lock);
    struct thread *found = find_locked(guard, thread);

    if (found != NULL) {
        found->repeat = RENAME_GUARD_PASS;
    }
}

void rename_guard_note_removal(struct rename_guard *guard,
                               uint64_t parent,
                               const char *name)
{
    uint64_t hash = inode_name_hash(parent, name);

    LOCK_GUARD(&guard->lock);
    *removal_locked(guard, hash) = (struct removal){ hash, ++guard->sequence };
}

/* ---------------------------------------------------------------- verdicts */

/* Rule 1. The kernel has one entry for a directory. If that has the new name
 * already, a refusal would only detach the mounts below it. */
static bool has_lost_source(const struct rename_guard_lookup *lookup,
                            const struct resolved *source,
                            bool is_known_name)
{
    if (source->ino == 0) {
        return false;
    }
    if (S_ISDIR(lookup->attr->mode)) {
        return !is_known_name;
    }
    return lookup->attr->nlink == 1 ||
           !lookup->has_name(lookup->context, source->parent, source->name,
                             source->ino);
}

/* Rule 2 makes no allowance in a call that may have been repeated already,
 * because several directories of its path may have been moved. */
static enum rename_guard_verdict decide(
    const struct rename_guard_lookup *lookup,
    const struct history *history,
    uint64_t hash)
{
    int64_t since_ms = lookup->began_ms - (history->was_refused ? 0 : STALL_MS);
    bool is_known_name = inode_info(lookup->inode).name_hash == hash;
    bool was_cached =
        !is_known_name && inode_name_take_outdated(lookup->inode, since_ms);

    if (history->repeat != RENAME_GUARD_PASS) {
        return history->repeat;
    }
    if (has_lost_source(lookup, &history->source, is_known_name)) {
        return history->is_retry ? RENAME_GUARD_ALIAS : RENAME_GUARD_REFUSE;
    }
    return was_cached && !history->is_retry ? RENAME_GUARD_REFUSE
                                            : RENAME_GUARD_PASS;
}

enum rename_guard_verdict rename_guard_check(
    struct rename_guard *guard,
    const struct rename_guard_lookup *lookup)
{
    uint64_t hash = inode_name_hash(lookup->parent, lookup->name);
    enum rename_guard_verdict verdict;
    struct history history;

    record(guard, lookup, hash, &history);
    if (history.watch.directory != 0) {
        inode_name_unwatch_walks(guard->inodes, history.watch.directory,
                                 history.watch.until_ms);
    }
    if (lookup->inode == NULL) {
        return RENAME_GUARD_PASS;
    }
    verdict = decide(lookup, &history, hash);
    if (verdict != RENAME_GUARD_PASS) {
        record_verdict(guard, lookup, verdict,
                       history.repeat != RENAME_GUARD_PASS);
    } else if (lookup->thread == 0) { /* rule 2 stands in for rule 1 */
        inode_name_use(lookup->inode, lookup->parent, lookup->stamp);
    }
    return verdict;
}
