/* If the kernel still has an expired entry for a name, it takes an alias only
 * as a reason to drop that entry, and sends the same lookup again
 * (fuse_dentry_revalidate()). So the lookup after an alias gets one too. If it
 * belongs to a later call instead, it merely drops the first alias. */
#include "client/name/rename_guard.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/hash_table.h"
#include "common/thread/lock_guard.h"

#include "client/inode/inode_handover.h"
#include "client/inode/inode_name.h"

/* The threads that are remembered, and the names that this mount has removed.
 */
constexpr unsigned THREADS_MAX = 1024;
constexpr unsigned REMOVALS_MAX = 1024;

/* The allowance for a delay between two steps of one call. */
constexpr int STALL_MS = 5000;

/* The usual limit of that delay, for errors after which the kernel retries. */
constexpr int STEP_MS = 1000;

/* A name that a thread has looked up. */
struct resolved {
    uint64_t hash TRANSIENT;     /* inode_name_hash() */
    uint64_t ino TRANSIENT;      /* 0: the lookup has failed */
    uint64_t sequence TRANSIENT; /* see struct rename_guard */
    int64_t began_ms TRANSIENT;
    bool is_alias TRANSIENT;
    uint64_t parent TRANSIENT;
    char name[NAME_MAX + 1] TRANSIENT; /* if `ino` is not 0 */
};

/* A RENAME_GUARD_MOVE after which the thread has not used the directory. */
struct move {
    uint64_t ino TRANSIENT; /* 0: none */
    uint64_t call_hash TRANSIENT;
    uint64_t sequence TRANSIENT;
    int64_t until_ms TRANSIENT;
};

struct thread {
    struct hash_link link;
    TAILQ_ENTRY(thread) recent_link;
    struct resolved last TRANSIENT;
    int64_t last_ms TRANSIENT;        /* when that has ended */
    struct resolved before TRANSIENT; /* the latest with another name */
    bool repeats_alias TRANSIENT;     /* if `last` is requested again at once */
    uint64_t getattr_sequence TRANSIENT;
    int64_t getattr_ms TRANSIENT;
    struct move move TRANSIENT;
};

struct removal {
    uint64_t hash TRANSIENT;
    uint64_t sequence TRANSIENT;
};

struct rename_guard {
    struct inode_table *inodes TRANSIENT; /* borrowed */
    pthread_mutex_t lock;                 /* guards the rest */
    uint64_t sequence TRANSIENT;          /* counts requests */
    /* The part of `pool` that is in use, by id. */
    struct hash_table threads TRANSIENT;
    /* By their last lookup, oldest first. */
    TAILQ_HEAD(, thread) recent TRANSIENT;
    /* By hash; may be overwritten. */
    struct removal removals[REMOVALS_MAX] TRANSIENT;
    struct thread pool[THREADS_MAX] TRANSIENT;
};

/* What a thread's earlier requests mean for its lookup. A rename walks both
 * paths before it looks up the two names, and sends nothing between those. */
struct history {
    bool repeats_alias;
    struct resolved source; /* the inode's other name, unless its `ino` is 0 */
    bool follows_source;    /* no request has come between */
    int64_t walked_ms;      /* its last request for anything but this name */
    struct move failed;     /* the thread has walked a path since */
};

int rename_guard_new(struct inode_table *inodes,
                     struct rename_guard **ret_guard)
{
    struct rename_guard *guard = calloc(1, sizeof *guard);

    if (guard == nullptr) {
        return -ENOMEM;
    }
    guard->inodes = inodes;
    (void)pthread_mutex_init(&guard->lock, nullptr);
    TAILQ_INIT(&guard->recent);
    *ret_guard = guard;
    return 0;
}

void rename_guard_free(struct rename_guard *guard)
{
    if (guard != nullptr) {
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

    if (thread != nullptr) {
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

    return before->ino == thread->last.ino && !before->is_alias &&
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
    last->is_alias = false;
    last->began_ms = lookup->began_ms;
    thread->last_ms = clock_mono_ms();
    last->sequence = ++guard->sequence;
    if (lookup->inode != nullptr) {
        size_t size = strlen(lookup->name) + 1;

        assert(size <= sizeof last->name);
        last->ino = inode_number(lookup->inode);
        last->parent = lookup->parent;
        memcpy(last->name, lookup->name, size);
    }
}

/* A use proves the move only right after its lookup, and if no other thread has
 * begun another. Otherwise it may come through a descriptor. */
static void note_use_locked(struct rename_guard *guard,
                            struct thread *thread,
                            uint64_t ino)
{
    if (thread->move.ino == ino && thread->last.ino == ino &&
        thread->last.hash == inode_info_of(guard->inodes, ino).name_hash) {
        inode_name_set_moving(guard->inodes, ino, false);
        thread->move.ino = 0;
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
    const struct resolved *before = &thread->before;

    *ret_history =
        (struct history){ .repeats_alias = thread->repeats_alias &&
                                           thread->last.hash == hash };
    thread->repeats_alias = false;
    note_use_locked(guard, thread, lookup->parent);
    set_last_locked(guard, thread, lookup, hash);
    /* The walk of a repeated call can wait for a shard for any time. */
    if ((lookup->began_ms < thread->move.until_ms ||
         thread->move.ino == thread->last.ino) &&
        MAX(before->sequence, thread->getattr_sequence) >
            thread->move.sequence) {
        ret_history->failed = thread->move;
    }
    if (lookup->thread == 0) {
        return; /* the requests are those of many threads */
    }
    ret_history->walked_ms = MAX(before->began_ms, thread->getattr_ms);
    if (has_source_locked(guard, thread)) {
        ret_history->source = *before;
        ret_history->follows_source =
            thread->getattr_sequence < before->sequence;
    }
}

static void record_alias(struct rename_guard *guard,
                         uint32_t id,
                         bool is_repeat)
{
    LOCK_GUARD(&guard->lock);
    struct thread *thread = use_locked(guard, id);

    if (thread->before.ino == thread->last.ino && !thread->before.is_alias) {
        thread->before.ino = 0;
    }
    thread->last.is_alias = true;
    thread->repeats_alias = !is_repeat;
    thread->move.ino = 0;
}

static void record_move(struct rename_guard *guard,
                        const struct rename_guard_lookup *lookup,
                        uint64_t call_hash)
{
    LOCK_GUARD(&guard->lock);
    struct thread *thread = use_locked(guard, lookup->thread);

    thread->move = (struct move){ .ino = inode_number(lookup->inode),
                                  .call_hash = call_hash,
                                  .sequence = guard->sequence,
                                  .until_ms = clock_mono_ms() + STALL_MS };
    inode_name_set_moving(guard->inodes, thread->move.ino, true);
}

void rename_guard_note_getattr(struct rename_guard *guard,
                               uint32_t thread,
                               uint64_t ino)
{
    LOCK_GUARD(&guard->lock);
    struct thread *found = use_locked(guard, thread);

    found->repeats_alias = false;
    found->getattr_sequence = ++guard->sequence;
    found->getattr_ms = clock_mono_ms();
    note_use_locked(guard, found, ino);
}

bool rename_guard_has_just_found(struct rename_guard *guard,
                                 uint32_t thread,
                                 uint64_t ino)
{
    LOCK_GUARD(&guard->lock);
    const struct thread *found = find_locked(guard, thread);

    return found != nullptr && found->last.ino == ino &&
           clock_mono_ms() - found->last_ms < STEP_MS;
}

/* The directory that the thread has found under the name, 0 for its alias, or
 * else `ino`. */
static uint64_t find_in_history(struct rename_guard *guard,
                                uint32_t thread,
                                uint64_t hash,
                                uint64_t ino)
{
    LOCK_GUARD(&guard->lock);
    const struct thread *found = use_locked(guard, thread);
    const struct resolved *old =
        found->last.hash == hash ? &found->last : &found->before;
    const struct removal *removal = removal_locked(guard, hash);

    if (old->hash != hash ||
        (removal->hash == hash && removal->sequence > old->sequence) ||
        !S_ISDIR(inode_info_of(guard->inodes, old->ino).mode)) {
        return ino;
    }
    return old->is_alias ? 0 : old->ino;
}

/* The history misses what the kernel has taken from its cache, and an inode's
 * record misses that its entry was replaced. If the two disagree, the kernel
 * may have either directory in either parent, as after an unconfirmed move. */
uint64_t rename_guard_find_moved(struct rename_guard *guard,
                                 uint32_t thread,
                                 uint64_t parent,
                                 const char *name,
                                 uint64_t ino)
{
    uint64_t hash = inode_name_hash(parent, name);
    uint64_t moved = find_in_history(guard, thread, hash, ino);
    struct inode_info info = inode_info_of(guard->inodes, ino);

    if (S_ISDIR(info.mode) && info.found_in != 0 &&
        (moved == ino) != (info.name_hash == hash)) {
        inode_name_set_moving(guard->inodes, ino, true);
        inode_name_set_moving(guard->inodes, moved, true);
    }
    return moved;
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

/* The kernel has one entry for a directory. If that has the new name already,
 * an alias would only detach the mounts below it. */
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

/* The signs that another mount has renamed the inode. */
struct signs {
    bool
        has_lost_source; /* the thread has found it under a name that is gone */
    bool was_cached; /* the kernel may have taken such a name from its cache */
    int64_t cached_until_ms;
    bool must_move;    /* the kernel may have the directory in another parent */
    bool is_inherited; /* the predecessor may have given it another name */
};

/* The history of the threads does not pass to a successor. */
static bool follows_handover(const struct rename_guard_lookup *lookup,
                             int64_t loaded_ms)
{
    return loaded_ms != 0 && lookup->began_ms < loaded_ms + STALL_MS;
}

static struct signs find_signs(const struct rename_guard_lookup *lookup,
                               const struct history *history,
                               uint64_t hash)
{
    bool must_move = inode_name_must_move(lookup->inode, lookup->parent);
    bool is_known_name =
        inode_info(lookup->inode).name_hash == hash && !must_move;
    int64_t until_ms =
        is_known_name ? 0 : inode_name_take_outdated(lookup->inode);

    return (struct signs){
        .has_lost_source =
            has_lost_source(lookup, &history->source, is_known_name),
        .was_cached = until_ms != 0 && until_ms >= lookup->began_ms - STALL_MS,
        .cached_until_ms = until_ms,
        .must_move = must_move,
        .is_inherited =
            !is_known_name &&
            follows_handover(lookup, inode_loaded_ms(lookup->inode)),
    };
}

/* Programs meet at the kernel's inode of a FIFO or socket, so a mere guess must
 * not give them different ones. */
static bool looks_like_rename(const struct history *history,
                              const struct signs *signs,
                              uint32_t mode)
{
    return !S_ISFIFO(mode) && !S_ISSOCK(mode) &&
           ((signs->has_lost_source && history->follows_source) ||
            (signs->was_cached &&
             signs->cached_until_ms >= history->walked_ms));
}

/* `*ret_call` is set at least for RENAME_GUARD_MOVE. */
static enum rename_guard_verdict decide(
    const struct rename_guard_lookup *lookup,
    const struct history *history,
    uint64_t hash,
    struct system_call *ret_call)
{
    struct signs signs;

    if (history->repeats_alias ||
        (lookup->is_in_alias && S_ISDIR(lookup->attr->mode))) {
        return RENAME_GUARD_ALIAS;
    }
    signs = find_signs(lookup, history, hash);
    if (!signs.has_lost_source && !signs.was_cached && !signs.must_move &&
        !signs.is_inherited) {
        return RENAME_GUARD_PASS;
    }
    *ret_call = lookup->probe(lookup->thread);
    if (ret_call->kind == SYSTEM_CALL_RENAME ||
        (ret_call->kind == SYSTEM_CALL_UNKNOWN &&
         looks_like_rename(history, &signs, lookup->attr->mode))) {
        return RENAME_GUARD_ALIAS;
    }
    if (!signs.must_move) {
        return RENAME_GUARD_PASS;
    }
    /* A move may fail only if the kernel will repeat the call. */
    return ret_call->kind == SYSTEM_CALL_CREATE ||
                   follows_handover(lookup,
                                    inode_inherited_move_ms(lookup->inode)) ||
                   (history->failed.ino != 0 &&
                    history->failed.call_hash == ret_call->hash)
               ? RENAME_GUARD_ALIAS
               : RENAME_GUARD_MOVE;
}

enum rename_guard_verdict rename_guard_check(
    struct rename_guard *guard,
    const struct rename_guard_lookup *lookup)
{
    uint64_t hash = inode_name_hash(lookup->parent, lookup->name);
    struct system_call call = { .kind = SYSTEM_CALL_UNKNOWN };
    enum rename_guard_verdict verdict;
    struct history history;

    record(guard, lookup, hash, &history);
    if (lookup->inode == nullptr) {
        return RENAME_GUARD_PASS;
    }
    verdict = decide(lookup, &history, hash, &call);
    if (verdict == RENAME_GUARD_ALIAS) {
        record_alias(guard, lookup->thread, history.repeats_alias);
        return verdict;
    }
    if (verdict == RENAME_GUARD_MOVE) {
        record_move(guard, lookup, call.hash);
    }
    if (lookup->thread ==
        0) { /* it has no history, so the name counts as cached */
        inode_name_use(lookup->inode, lookup->parent, lookup->stamp);
    }
    return verdict;
}
