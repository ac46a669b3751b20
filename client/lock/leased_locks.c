/* Files whose locks this mount has leased. It grants their locks locally, as
 * the kernel does for a local file, without any RPC.
 *
 * A file's first lock finds no entry in leased_locks_set_locked(), so
 * file_locks_set() calls leased_locks_acquire(). That adds an entry in the
 * state CHANGING, for which other requests wait, and asks the shard for the
 * lease. taken() makes the entry LEASED. This lock and all later ones then only
 * change its `ranges`, and the ledger.
 *
 * When another mount requests a lock, the shard recalls the lease.
 * file_locks_recalled() waits briefly for a moment without locks (DRAINING). It
 * then registers the remaining locks at the shard, and the requests that wait
 * for them (CHANGING), and removes the entry. held_locks.c has the locks from
 * then on. The same happens to a file with very many locks.
 * A lease without locks also ends at the last close, or after a while.
 *
 * The locks of an owned file are covered (client/lease/lease_locks.h), and need
 * no lease. Its entry is LEASED from the start, and ends with its last lock,
 * unless the locks have got a lease meanwhile.
 *
 * The mutex is released during RPCs. Only the thread that has made an entry
 * CHANGING may change its ranges or free it.
 *
 * What can go wrong:
 *
 * - The lease is refused, or arrives for a session that has ended. The entry is
 *   removed, and the caller requests its lock from the shard.
 * - The registration fails. The entry becomes LEASED again, and the next
 *   attempt first releases whatever the shard has got.
 * - The shard refuses covered locks permanently. They are lost, as below.
 * - The session expires. leased_locks_session_lost_locked() passes the locks to
 *   lost_locks.c, which fences the file. If another thread is working on the
 *   entry, that thread finds `is_lost` and removes it. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/log.h"

#include "client/lock/file_locks_internal.h"

/* Maximum number of leased files. */
constexpr unsigned LEASED_FILES_MAX = 1024;

/* A file with this many ranges leaves its locks to the shard, which enforces
 * the limit. The shard must always accept those that the mount has granted. It
 * keeps 4,096 rows for a file, including the lease and the requests that wait.
 */
constexpr unsigned LEASED_RANGES_MAX = 1024;

/* A lease is given up after one to two times this long without a lock. */
constexpr int UNUSED_MS = 3750;

/* How long a recall waits for a moment without locks, in which the lease can
 * pass directly to the next mount; and how long if mounts take turns. */
constexpr int DRAIN_MS = 10;
constexpr int DRAIN_IN_TURNS_MS = 50;

/* Mounts take turns at a file once one has had this many grants, less than
 * RUN_MS apart. */
constexpr unsigned RUN_FOR_TURNS = 8;
constexpr int RUN_MS = 1000;

static const struct state_machine machine = {
    "lock_lease",
    { [LOCKS_CHANGING] = { "changing", STATE_BIT(LOCKS_LEASED) },
      [LOCKS_LEASED] = { "leased", STATE_BIT(LOCKS_DRAINING) |
                                       STATE_BIT(LOCKS_CHANGING) },
      [LOCKS_DRAINING] = { "draining", STATE_BIT(LOCKS_CHANGING) } }
};

struct leased_file *leased_locks_peek_locked(struct file_locks *locks,
                                             uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&locks->own, hash_u64(ino)),
                      struct leased_file, link);
}

struct leased_file *leased_locks_find_locked(struct file_locks *locks,
                                             uint64_t ino)
{
    struct leased_file *file;

    while ((file = leased_locks_peek_locked(locks, ino)) != nullptr &&
           (file->state == LOCKS_CHANGING ||
            (file->state == LOCKS_DRAINING && file->ranges == nullptr))) {
        lock_waits_pause_locked(locks);
    }
    return file;
}

/* Returns whether the locks were covered, and have no lease. */
static bool end_cover_locked(struct file_locks *locks, struct leased_file *file)
{
    bool was_covered = file->is_covered;

    file->is_covered = false;
    return was_covered &&
           leases_end_lock_cover(locks->config.leases, file->ino);
}

static void remove_locked(struct file_locks *locks, struct leased_file *file)
{
    assert(file->state != LOCKS_DRAINING); /* a recall is waiting on it */
    (void)end_cover_locked(locks, file);
    hash_table_remove(&locks->own, &file->link);
    lock_ranges_clear(&file->ranges);
    file_locks_record_locked(locks, file->ino);
    free(file);
    (void)pthread_cond_broadcast(&locks->changed);
}

/* After a failed registration, the shard may have locks that the next attempt
 * must release, so the entry stays. */
void leased_locks_changed_locked(struct file_locks *locks,
                                 struct leased_file *file)
{
    lock_waits_wake_locked(locks, file->ino);
    if (file->is_covered && file->ranges == nullptr &&
        file->state == LOCKS_LEASED) {
        if (held_first(locks, file->ino) == nullptr &&
            end_cover_locked(locks, file)) {
            remove_locked(locks, file);
            return;
        }
        worker_wake_in(&locks->retrier, UNUSED_MS);
    }
    file_locks_record_locked(locks, file->ino);
}

bool leased_locks_is_alone_locked(const struct file_locks *locks, uint64_t ino)
{
    for (const struct file_lock_wait *wait = TAILQ_FIRST(&locks->waits);
         wait != nullptr; wait = TAILQ_NEXT(wait, link)) {
        if (wait->lock.ino == ino && wait->is_queued) {
            return false;
        }
    }
    return locks->n_abandoned == 0 && held_first(locks, ino) == nullptr &&
           leases_exclude_locks(locks->config.leases, ino);
}

/* Add an entry for the file if its locks can be covered, or return NULL. */
static struct leased_file *cover_locked(struct file_locks *locks, uint64_t ino)
{
    struct leased_file *file = leased_locks_is_alone_locked(locks, ino)
                                   ? malloc(sizeof *file)
                                   : nullptr;

    if (file == nullptr ||
        !leases_begin_lock_cover(locks->config.leases, ino)) {
        free(file);
        return nullptr;
    }
    *file = (struct leased_file){ .ino = ino,
                                  .state = LOCKS_LEASED,
                                  .is_covered = true };
    hash_table_insert(&locks->own, &file->link, hash_u64(ino));
    return file;
}

/* Whether a lock blocks the request, or an earlier request that can be granted.
 */
static bool is_blocked_locked(const struct file_locks *locks,
                              const struct leased_file *file,
                              const Gabion__LockFile *lock)
{
    assert(file->state != LOCKS_CHANGING && lock->type != FILE_LOCK_NONE);
    for (const struct file_lock_wait *wait = TAILQ_FIRST(&locks->waits);
         wait != nullptr && &wait->lock != lock;
         wait = TAILQ_NEXT(wait, link)) {
        const struct lock_range wanted = { .lock = wait->lock };

        if (wait->lock.ino == lock->ino &&
            lock_ranges_find(&wanted, lock) != nullptr &&
            lock_ranges_find(file->ranges, &wait->lock) == nullptr) {
            return true;
        }
    }
    return lock_ranges_find(file->ranges, lock) != nullptr;
}

static bool is_full(const struct leased_file *file)
{
    size_t n = 0;

    for (const struct lock_range *range = file->ranges; range != nullptr;
         range = range->next) {
        n++;
    }
    return n >= LEASED_RANGES_MAX;
}

static int give_up_locked(struct file_locks *locks, struct leased_file *file);

/* Whether the request can add a range. An unlock may cut one in two. */
static bool may_add(const Gabion__LockFile *lock)
{
    return lock->type != FILE_LOCK_NONE ||
           (!lock->whole && lock->first > 0 && lock->last < INT64_MAX);
}

int leased_locks_set_locked(struct file_locks *locks,
                            const Gabion__LockFile *lock,
                            struct file_lock_holder *holder,
                            struct file_lock_grant *ret_view)
{
    struct leased_file *file = leased_locks_find_locked(locks, lock->ino);
    int rc;

    file = file != nullptr ? file : cover_locked(locks, lock->ino);
    if (file == nullptr) {
        return -ERR_NEEDS_SHARD;
    }
    if (file->state == LOCKS_LEASED && may_add(lock) && is_full(file)) {
        rc = give_up_locked(locks, file);
        return rc != 0 ? rc : -ERR_NEEDS_SHARD;
    }
    if (lock->type != FILE_LOCK_NONE) {
        if (is_blocked_locked(locks, file, lock)) {
            if (file->ranges == nullptr) { /* an earlier request is ready */
                leased_locks_changed_locked(locks, file);
            }
            return -EBUSY;
        }
        if (file->view.attr.ino != 0) {
            if (ret_view == nullptr) {
                return -ERR_NEEDS_SHARD;
            }
            *ret_view = file->view;
            file->view.attr.ino = 0;
        }
        leases_note_use(locks->config.leases, lock->ino, true);
    }
    file->used_ms = clock_mono_ms();
    holder->has_locks = true;
    rc = lock_ranges_set(&file->ranges, lock, holder);
    leased_locks_changed_locked(locks, file);
    return rc;
}

/* ------------------------------------------------------------------ taking */

static struct lock_run *get_run_locked(struct file_locks *locks, uint64_t ino)
{
    struct lock_run *run = &locks->runs[hash_u64(ino) % LOCK_RUNS];

    if (run->ino != ino || clock_mono_ms() - run->last_ms >= RUN_MS) {
        *run = (struct lock_run){ .ino = ino };
    }
    return run;
}

void leased_locks_extend_run_locked(struct file_locks *locks,
                                    uint64_t ino,
                                    bool has_waited)
{
    struct lock_run *run = get_run_locked(locks, ino);

    *run =
        (struct lock_run){ ino, run->length + 1, clock_mono_ms(), has_waited };
}

/* While the file has a queue, only the request at its head can get the lease.
 */
static bool may_lease_locked(struct file_locks *locks,
                             const Gabion__LockFile *lock)
{
    const struct lock_run *run = get_run_locked(locks, lock->ino);

    for (const struct file_lock_wait *wait = TAILQ_FIRST(&locks->waits);
         wait != nullptr; wait = TAILQ_NEXT(wait, link)) {
        if (wait->lock.ino == lock->ino && wait->is_queued) {
            return &wait->lock == lock && run->length >= RUN_FOR_TURNS;
        }
    }
    return !run->has_waited;
}

void leased_locks_release_locked(struct file_locks *locks,
                                 struct leased_file *file,
                                 bool is_urgent)
{
    assert(file->state == LOCKS_LEASED && file->ranges == nullptr);
    (void)end_cover_locked(locks, file);
    state_move(&machine, &file->state, LOCKS_CHANGING);
    (void)pthread_mutex_unlock(&locks->lock);
    leases_release_locks(locks->config.leases, file->ino, is_urgent);
    (void)pthread_mutex_lock(&locks->lock);
    assert(file->state == LOCKS_CHANGING && file->ranges == nullptr);
    remove_locked(locks, file);
}

/* Give up the lease of any file that has had no lock after `until_ms`. Returns
 * whether there was one. */
static bool abandon_one_locked(struct file_locks *locks, int64_t until_ms)
{
    HASH_TABLE_FOR_EACH (link, &locks->own) {
        struct leased_file *file = HASH_ENTRY(link, struct leased_file, link);

        if (file->ranges == nullptr && file->state == LOCKS_LEASED &&
            file->used_ms <= until_ms) {
            leased_locks_release_locked(locks, file, false);
            return true;
        }
    }
    return false;
}

int64_t leased_locks_trim_locked(struct file_locks *locks)
{
    int64_t now_ms = clock_mono_ms();

    if (now_ms >= locks->trim_due_ms) {
        locks->trim_due_ms = now_ms + UNUSED_MS;
        while (abandon_one_locked(locks, now_ms - UNUSED_MS)) {
        }
    }
    return locks->own.n_entries > 0 ? locks->trim_due_ms - now_ms
                                    : WORKER_NO_TIMER;
}

/* Add an entry for a lease that is about to be requested. Returns NULL if the
 * file cannot be leased now. */
static struct leased_file *add_locked(struct file_locks *locks, uint64_t ino)
{
    struct leased_file *file;

    if (leased_locks_peek_locked(locks, ino) != nullptr ||
        locks->own.n_entries >= LEASED_FILES_MAX ||
        held_first(locks, ino) != nullptr) {
        return nullptr;
    }
    file = calloc(1, sizeof *file);
    if (file != nullptr) {
        file->ino = ino;
        hash_table_insert(&locks->own, &file->link, hash_u64(ino));
    }
    return file;
}

/* The context of taken(). */
struct taking {
    struct file_locks *locks;
    struct leased_file *file; /* stays while it is changing */
    bool is_taken;
};

/* leases_lock_acquired */
static void taken(void *context,
                  uint64_t session,
                  inode_stamp request_stamp,
                  const Gabion__Attr *attr)
{
    struct taking *taking = context;
    struct file_locks *locks = taking->locks;

    LOCK_GUARD(&locks->lock);
    assert(!taking->is_taken && taking->file->ranges == nullptr);
    if (session_is_current(locks->config.session, session)) {
        taking->is_taken = true;
        taking->file->view.request_stamp = request_stamp;
        taking->file->view.attr = *attr;
        taking->file->used_ms = clock_mono_ms();
        taking->file->is_lost = false;
        worker_wake_in(&locks->retrier, UNUSED_MS);
        state_move(&machine, &taking->file->state, LOCKS_LEASED);
        lock_waits_unqueue_locked(locks, attr->ino);
        (void)pthread_cond_broadcast(&locks->changed);
    }
}

bool leased_locks_acquire(struct file_locks *locks,
                          const Gabion__LockFile *lock)
{
    struct taking taking = { .locks = locks };

    assert(lock->type != FILE_LOCK_NONE);
    if (locks->config.leases == nullptr) {
        return false;
    }
    (void)pthread_mutex_lock(&locks->lock);
    if (locks->own.n_entries >= LEASED_FILES_MAX) {
        (void)abandon_one_locked(locks, INT64_MAX);
    }
    taking.file =
        may_lease_locked(locks, lock) ? add_locked(locks, lock->ino) : nullptr;
    (void)pthread_mutex_unlock(&locks->lock);
    if (taking.file == nullptr) {
        return false;
    }
    leases_acquire_locks(locks->config.leases, lock->ino, taken, &taking);
    if (!taking.is_taken) {
        LOCK_GUARD(&locks->lock);
        remove_locked(locks, taking.file);
    }
    return taking.is_taken;
}

/* ------------------------------------------------------------------ giving */

/* Record that the shard has the lock. Errors: -ENOMEM */
static int record_held_locked(struct file_locks *locks,
                              const Gabion__LockFile *lock,
                              struct file_lock_holder *holder)
{
    struct held *held = held_get_locked(locks, lock, holder);

    if (held != nullptr) {
        held->is_held = true;
        held_admit_locked(locks, lock); /* granted under the lease */
    }
    return held != nullptr ? 0 : -ENOMEM;
}

/* Release all this mount's locks on the file at the shard. Errors: -EAGAIN the
 * shard could not be notified */
static int release_held_locked(struct file_locks *locks, uint64_t ino)
{
    struct held *held = held_first(locks, ino);

    while (held != nullptr) {
        if (!held->is_held) {
            held = held_next(held);
        } else if (held_release_locked(locks, ino, held->owner, held->whole) ==
                   0) {
            held = held_first(locks, ino); /* a close may have freed `held` */
        } else {
            return -EAGAIN;
        }
    }
    return 0;
}

/* Register all locks of the file at the shard, replacing any from an earlier
 * attempt. */
static int register_locked(struct file_locks *locks,
                           const struct leased_file *file)
{
    int rc = release_held_locked(locks, file->ino);

    for (const struct lock_range *range = file->ranges;
         range != nullptr && rc == 0; range = range->next) {
        assert(file->state == LOCKS_CHANGING); /* so `range` stays valid */
        rc = record_held_locked(locks, &range->lock, range->holder);
        if (rc == 0) {
            (void)pthread_mutex_unlock(&locks->lock);
            rc = held_submit(locks, &range->lock, true, nullptr);
            (void)pthread_mutex_lock(&locks->lock);
        }
    }
    return rc;
}

/* Queue the requests that those locks block, ahead of the mount that has
 * recalled the lease. One that fails queues itself later. */
static void register_waits_locked(struct file_locks *locks,
                                  const struct leased_file *file)
{
    struct file_lock_wait *wait = TAILQ_FIRST(&locks->waits);
    int rc = -EBUSY;

    while (wait != nullptr && rc == -EBUSY) {
        const Gabion__LockFile lock = wait->lock;

        if (lock.ino != file->ino || wait->is_queued ||
            lock_ranges_find(file->ranges, &lock) == nullptr) {
            wait = TAILQ_NEXT(wait, link);
            continue;
        }
        /* It is granted only if the session, with its locks, ends meanwhile. */
        wait->is_queued = true;
        (void)pthread_mutex_unlock(&locks->lock);
        rc = held_submit(locks, &lock, true, nullptr);
        (void)pthread_mutex_lock(&locks->lock);
        if (rc == 0) {
            rc = record_held_locked(locks, &lock, wait->holder);
        }
        assert(file->state == LOCKS_CHANGING); /* so `wait` has not ended */
        wait = TAILQ_NEXT(wait, link);
    }
}

/* Fence the holders of the file's locks. */
static void lose_locked(struct file_locks *locks, struct leased_file *file)
{
    for (const struct lock_range *range = file->ranges; range != nullptr;
         range = range->next) {
        lost_locks_add_locked(locks, &range->lock, range->holder);
    }
    file->is_lost = true;
    file_locks_record_locked(locks, file->ino);
}

/* Covered locks can never be registered if the file's creation was lost, or if
 * the shard has a conflicting lock in spite of L8. They must
 * not keep the lease of a whole directory from being returned. */
static bool is_hopeless(const struct leased_file *file, int rc)
{
    return file->is_covered && !file->is_lost &&
           (rc == -ENOENT || rc == -EBUSY);
}

/* Leave the file's locks to the shard without a recall. One that comes
 * meanwhile waits until they are registered. Errors: those of held_submit() */
static int give_up_locked(struct file_locks *locks, struct leased_file *file)
{
    uint64_t ino = file->ino;
    int rc;

    state_move(&machine, &file->state, LOCKS_CHANGING);
    file->is_registering = true;
    rc = register_locked(locks, file);
    if (rc == 0) {
        register_waits_locked(locks, file);
    }
    file->is_registering = false;
    (void)pthread_cond_broadcast(&locks->changed);
    if (rc == 0 && !file->is_lost && !end_cover_locked(locks, file)) {
        (void)pthread_mutex_unlock(&locks->lock);
        leases_release_locks(locks->config.leases, ino, true);
        (void)pthread_mutex_lock(&locks->lock);
    }
    if (rc == 0 || file->is_lost) {
        remove_locked(locks, file);
    } else {
        state_move(&machine, &file->state, LOCKS_LEASED);
    }
    lock_waits_wake_locked(locks, ino);
    return rc;
}

int file_locks_recalled(struct file_locks *locks, uint64_t ino)
{
    int rc = 0;
    LOCK_GUARD(&locks->lock);
    struct leased_file *file;

    /* The returns of several leases may need the same covered locks. */
    while ((file = leased_locks_peek_locked(locks, ino)) != nullptr &&
           (file->is_covered || file->is_registering) &&
           file->state != LOCKS_LEASED) {
        lock_waits_pause_locked(locks);
    }
    if (file != nullptr && file->state == LOCKS_LEASED) {
        int64_t until_ms = clock_mono_ms() +
                           (get_run_locked(locks, ino)->length >= RUN_FOR_TURNS
                                ? DRAIN_IN_TURNS_MS
                                : DRAIN_MS);

        state_move(&machine, &file->state, LOCKS_DRAINING);
        while (file->ranges != nullptr &&
               clock_cond_wait(&locks->changed, &locks->lock, until_ms)) {
        }
        state_move(&machine, &file->state, LOCKS_CHANGING);
        /* An abandoned wait can block these locks until it is withdrawn. */
        bool has_places = locks->n_abandoned > 0;

        rc = register_locked(locks, file);
        if (rc == 0) {
            register_waits_locked(locks, file);
        } else if (!has_places && is_hopeless(file, rc)) {
            log_warn("the shard refuses a granted lock ino=%#llx error=%s",
                     (unsigned long long)ino, err_text(rc));
            lose_locked(locks, file);
            rc = 0;
        }
        if (rc == 0 || file->is_lost) {
            remove_locked(locks, file);
        } else {
            state_move(&machine, &file->state, LOCKS_LEASED);
        }
        leased_locks_extend_run_locked(locks, ino, false);
        lock_waits_wake_locked(locks, ino);
    }
    return rc;
}

/* --------------------------------------------------------------------- end */

/* An entry that is changing stays; the thread that changes it will detect the
 * loss. */
void leased_locks_session_lost_locked(struct file_locks *locks)
{
    HASH_TABLE_FOR_EACH (link, &locks->own) {
        struct leased_file *file = HASH_ENTRY(link, struct leased_file, link);

        lose_locked(locks, file);
        if (file->state == LOCKS_LEASED) {
            remove_locked(locks, file);
        } else if (file->state == LOCKS_DRAINING) {
            lock_ranges_clear(&file->ranges);
        }
    }
}

void leased_locks_free(struct file_locks *locks)
{
    HASH_TABLE_FOR_EACH (link, &locks->own) {
        struct leased_file *file = HASH_ENTRY(link, struct leased_file, link);

        file->is_covered = false; /* the leases may have been freed */
        remove_locked(locks, file);
    }
    hash_table_close(&locks->own);
}
