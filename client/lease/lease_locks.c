/* A file can be disowned at any moment, but other mounts reach it only when a
 * lease of its shard is returned, or when it gets another name. Both are
 * preceded by lease_locks_secure() (L8). */
#include "client/lease/lease_locks.h"

#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

#include "common/array.h"
#include "common/clock.h"

#include "client/lease/leases_internal.h"

/* Each file with covered locks can delay a recall by one op. */
constexpr unsigned COVERED_MAX = 64;

/* ----------------------------------------------------------------- covering */

/* The index of the file, or `covered->n`. */
static size_t find_locked(const struct covered_locks *covered, uint64_t ino)
{
    size_t i = 0;

    while (i < covered->n && covered->inos[i] != ino) {
        i++;
    }
    return i;
}

static int add_locked(struct covered_locks *covered, uint64_t ino)
{
    int rc = ARRAY_GROW(&covered->inos, covered->n);

    assert(find_locked(covered, ino) == covered->n);
    if (rc == 0) {
        covered->inos[covered->n++] = ino;
    }
    return rc;
}

/* Returns whether the file was listed. */
static bool remove_locked(struct covered_locks *covered, uint64_t ino)
{
    size_t i = find_locked(covered, ino);

    if (i == covered->n) {
        return false;
    }
    covered->inos[i] = covered->inos[--covered->n];
    return true;
}

static bool is_covered(struct covered_locks *covered, uint64_t ino)
{
    LOCK_GUARD(&covered->lock);
    return find_locked(covered, ino) < covered->n;
}

/* A removed file stays owned after the lease of its directory has ended,
 * although another mount can restore it from the trash. */
static bool is_private(const struct leases *leases, uint64_t ino)
{
    struct inode_info info = inode_info_of(leases->config.inodes, ino);

    return info.is_owned && S_ISREG(info.mode) &&
           (info.has_file_lease || info.n_links > 0);
}

void leases_acquire_for_lock(struct leases *leases, uint64_t ino)
{
    if (leases != nullptr && !lease_is_contended(leases, ino)) {
        (void)leases_acquire_inode(leases, ino);
    }
}

bool leases_exclude_locks(struct leases *leases, uint64_t ino)
{
    return leases != nullptr && is_private(leases, ino);
}

/* Either this finds the file disowned, or next_exposed() finds it listed. */
static bool try_add(struct leases *leases, uint64_t ino)
{
    struct covered_locks *covered = &leases->covered;

    LOCK_GUARD(&covered->lock);
    return covered->n < COVERED_MAX && is_private(leases, ino) &&
           add_locked(covered, ino) == 0;
}

bool leases_begin_lock_cover(struct leases *leases, uint64_t ino)
{
    if (!leases_exclude_locks(leases, ino) ||
        lease_table_is_returning(leases->table, ino) || !try_add(leases, ino)) {
        return false;
    }
    lease_note_file_change(leases, ino);
    return true;
}

int leases_load_lock_cover(struct leases *leases, uint64_t ino)
{
    LOCK_GUARD(&leases->covered.lock);
    return add_locked(&leases->covered, ino);
}

void lease_locks_note_unlock(struct leases *leases, uint64_t ino)
{
    leases->covered.n_unlocks[meta_client_shard(leases->config.meta, ino)]++;
}

bool leases_end_lock_cover(struct leases *leases, uint64_t ino)
{
    lease_locks_note_unlock(leases, ino);
    LOCK_GUARD(&leases->covered.lock);
    return remove_locked(&leases->covered, ino);
}

bool leases_has_new_file(const struct leases *leases, int64_t since_ms)
{
    return leases != nullptr && leases->file_granted_ms > since_ms;
}

bool lease_locks_may_cross(struct leases *leases,
                           uint64_t ino,
                           uint64_t directory)
{
    const struct covered_locks *covered = &leases->covered;
    uint32_t shard = meta_client_shard(leases->config.meta, ino);

    if (is_covered(&leases->covered, ino)) {
        return false;
    }
    if (covered->n_handed_over[shard] != covered->n_unlocks[shard]) {
        lease_locks_note_unlock(leases, directory);
    }
    return true;
}

/* ----------------------------------------------------------------- securing */

/* A file of the shard that has covered locks and is no longer private, or 0. */
static uint64_t next_exposed(struct leases *leases, uint32_t shard)
{
    struct covered_locks *covered = &leases->covered;

    LOCK_GUARD(&covered->lock);
    for (size_t i = 0; i < covered->n; i++) {
        uint64_t ino = covered->inos[i];

        if (meta_client_shard(leases->config.meta, ino) == shard &&
            !is_private(leases, ino)) {
            return ino;
        }
    }
    return 0;
}

/* Replace the cover by a lease of the locks. The caller is taking or returning
 * `lease`. Errors: those of session_submit() */
static int request_lease(struct leases *leases, struct lease *lease)
{
    struct session *session = leases->config.session;
    Gabion__TakeLease body = GABION__TAKE_LEASE__INIT;
    Gabion__Op op = session_op(&body.base);
    struct session_result result;
    int rc;

    body.ino = lease->ino;
    op.slots_version = meta_client_slots_version(leases->config.meta) + 1;
    rc = session_submit_batch(session, lease->ino, &op, 1, &result);
    session_result_clear(&result);
    LOCK_GUARD(&leases->covered.lock);
    lease->had_locks = true;
    if (rc == 0 && session_is_current(session, op.session) &&
        remove_locked(&leases->covered, lease->ino)) {
        lease->has_locks = true;
    } else if (lease->kind == LEASE_NOTHING) {
        lease->kind = LEASE_UNUSED;
    }
    return rc;
}

/* Errors: -EBUSY another thread keeps the file's lease; those of
 * request_lease() */
static int take_lease(struct leases *leases,
                      const struct lease_batch *batch,
                      uint64_t ino)
{
    uint32_t shard = meta_client_shard(leases->config.meta, ino);
    struct lease *lease;
    int rc;

    for (size_t i = 0; batch != nullptr && i < batch->n; i++) {
        if (batch->leases[i]->ino == ino) {
            return request_lease(leases, batch->leases[i]);
        }
    }
    lease = lease_table_begin_take(leases->table, ino, shard,
                                   clock_mono_ms() + LEASE_SETTLE_MS);
    if (lease == nullptr) {
        return -EBUSY;
    }
    inode_table_use_term(leases->config.inodes, shard); /* L6 */
    rc = is_covered(&leases->covered, ino) ? request_lease(leases, lease) : 0;
    lease_settle(leases, lease);
    return rc;
}

/* The next holder of a lock must see all that was done under it (W5). If two
 * threads finish out of order, the next call merely flushes again. */
static int hand_over(struct leases *leases, uint32_t shard)
{
    struct covered_locks *covered = &leases->covered;
    uint64_t n_unlocks = covered->n_unlocks[shard];
    int rc = n_unlocks != covered->n_handed_over[shard]
                 ? file_store_hand_over(leases->config.files, 0)
                 : 0;

    if (rc == 0) {
        covered->n_handed_over[shard] = n_unlocks;
    }
    return rc;
}

int lease_locks_secure(struct leases *leases,
                       uint32_t shard,
                       const struct lease_batch *batch)
{
    uint64_t ino;
    int rc = 0;

    while (rc == 0 && (ino = next_exposed(leases, shard)) != 0) {
        rc = take_lease(leases, batch, ino);
        if (!file_error_is_transient(rc)) {
            rc = is_covered(&leases->covered, ino)
                     ? leases->config.recalled(leases->config.context, ino)
                     : 0;
        }
    }
    return rc != 0 ? rc : hand_over(leases, shard);
}
