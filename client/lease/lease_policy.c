/* When to take a lease. One pays off during a *run* of changes. Under
 * contention it does so only if a turn has enough of them. After a turn that
 * did not, or a failed request, the shard makes the next few changes. */
#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/file_flags.h"
#include "common/hash_table.h"
#include "common/thread/backoff.h"

#include "client/lease/leases_internal.h"

/* Changes belong to one run while they are less than this apart. */
constexpr int RUN_MS = 2000;

/* The change of a run at which the lease is taken. The runs of files span all
 * files. Other mounts need the mounted directory for every path. */
constexpr unsigned RUN_MIN = 2;
constexpr unsigned RUN_FILES = 3;
constexpr unsigned RUN_ROOT = 16;
constexpr int RUN_ROOT_MS = 250;

/* A longer run of files is probably a walk, as by chmod -R. Each directory
 * whose attributes the shard had to change would then cost a flush. */
constexpr unsigned RUN_TREE = 16;

/* The changes that make a turn useful; and how many changes do without the
 * lease otherwise, which doubles with each failure. */
constexpr unsigned USEFUL_CHANGES = 4;
constexpr unsigned SKIPS_MIN = 2;
constexpr unsigned SKIPS_MAX = 64;

/* Changes of the credit for taking leases ahead. */
constexpr int CREDIT_USED = 2;
constexpr int CREDIT_RESET = -(int)LEASE_REQUEST_MAX;

/* An inode is contended for this long after a recall or a failure. */
constexpr int CONTENDED_MS = 10000;

/* After a query of a contended file, a mount leases all of it for this long.
 * Writers that also read get further in turns than by recalling each other. */
constexpr int READING_MS = 250;

/* A shard that refuses a range lease this often in the mount's own turn grants
 * none, as while slots move; and the pause before another wait for a turn. */
constexpr unsigned REFUSALS_MAX = 3;
constexpr int TURN_PAUSE_MS = 10;

/* Number of slots in which an inode's record may be. Directories that a program
 * changes in turn must not evict each other. */
constexpr unsigned HISTORY_WAYS = 4;

/* The lease of a file's locks has a record of its own. */
#define LOCKS_OF(ino) ((ino) | UINT64_C(1) << 63)

/* ------------------------------------------------------------------ history */

static int64_t relevant_until(const struct lease_history *seen)
{
    return MAX(seen->changed_ms, seen->contended_until_ms);
}

/* The inode's record. If there is none, one is added, or NULL is returned. */
static struct lease_history *find_locked(struct leases *leases,
                                         uint64_t ino,
                                         bool adds)
{
    struct lease_history *oldest = nullptr;

    for (uint64_t i = 0; i < HISTORY_WAYS; i++) {
        struct lease_history *seen =
            &leases->seen[(hash_u64(ino) + i) % LEASE_HISTORY_SLOTS];

        if (seen->ino == ino) {
            return seen;
        }
        if (oldest == nullptr ||
            relevant_until(seen) < relevant_until(oldest)) {
            oldest = seen;
        }
    }
    if (!adds) {
        return nullptr;
    }
    *oldest = (struct lease_history){ .ino = ino };
    return oldest;
}

enum contention {
    UNCONTENDED,
    IN_TURNS,
    SKIPPED /* the shard is to make this change */
};

/* `counts`: this is the one call for a change. */
static enum contention get_contention(struct leases *leases,
                                      uint64_t ino,
                                      bool counts)
{
    enum contention contention = UNCONTENDED;
    LOCK_GUARD(&leases->lock);
    struct lease_history *seen = find_locked(leases, ino, false);

    if (leases->is_stopping) {
        contention = SKIPPED;
    } else if (seen != nullptr && clock_mono_ms() < seen->contended_until_ms) {
        contention = seen->n_skipped < seen->n_skips ? SKIPPED : IN_TURNS;
        seen->n_skipped += counts && contention == SKIPPED;
    }
    return contention;
}

bool lease_is_contended(struct leases *leases, uint64_t ino)
{
    return get_contention(leases, ino, false) != UNCONTENDED;
}

/* `n_skips` is the minimum; 0 ends the skipping. */
static void set_contended(struct leases *leases, uint64_t ino, uint32_t n_skips)
{
    int64_t now_ms = clock_mono_ms();
    LOCK_GUARD(&leases->lock);
    struct lease_history *seen = find_locked(leases, ino, true);

    seen->n_skips = n_skips > 0 && now_ms < seen->contended_until_ms
                        ? MIN(MAX(2 * seen->n_skips, n_skips), SKIPS_MAX)
                        : n_skips;
    seen->n_skipped = 0;
    seen->contended_until_ms = now_ms + CONTENDED_MS;
    leases->early_until_ms = n_skips > 0 ? 0 : leases->early_until_ms;
}

void lease_back_off(struct leases *leases, uint64_t ino)
{
    set_contended(leases, ino, SKIPS_MAX);
}

static void note_writes_under_locks(struct leases *leases,
                                    const struct lease *lease)
{
    bool was_written =
        lease->kind == LEASE_RANGES &&
        file_store_has_buffered(leases->config.files, lease->ino);

    LOCK_GUARD(&leases->lock);
    find_locked(leases, LOCKS_OF(lease->ino), true)->was_written = was_written;
}

static bool expects_writes_under_locks(struct leases *leases, uint64_t ino)
{
    LOCK_GUARD(&leases->lock);
    const struct lease_history *seen =
        find_locked(leases, LOCKS_OF(ino), false);

    return seen != nullptr && seen->was_written &&
           clock_mono_ms() < seen->contended_until_ms;
}

void lease_note_turn(struct leases *leases, const struct lease *lease)
{
    if (lease->kind == LEASE_FILE || lease->kind == LEASE_UNUSED) {
        (void)lease_ahead_add_credit(
            leases, lease->kind == LEASE_FILE ? LEASE_FILE : LEASE_DIRECTORY,
            CREDIT_RESET);
    }
    if (lease->has_locks) {
        /* A single lock at the shard costs as many ops as a turn. */
        set_contended(leases, LOCKS_OF(lease->ino), 0);
        set_contended(leases, lease->ino, 0);
        note_writes_under_locks(leases, lease);
    } else if (lease->kind != LEASE_NOTHING) {
        set_contended(leases, lease->ino,
                      lease->n_changes < USEFUL_CHANGES ? SKIPS_MIN : 0);
    }
}

/* Count a change of the inode, or with 0 of any file. Returns the length of its
 * run. */
static uint64_t extend_run(struct leases *leases, uint64_t ino)
{
    int64_t now_ms = clock_mono_ms();
    int64_t gap_ms = ino == leases->config.root ? RUN_ROOT_MS : RUN_MS;
    LOCK_GUARD(&leases->lock);
    struct lease_history *seen =
        ino != 0 ? find_locked(leases, ino, true) : &leases->files;

    seen->run_length =
        now_ms - seen->changed_ms < gap_ms ? seen->run_length + 1 : 1;
    seen->changed_ms = now_ms;
    return seen->run_length;
}

/* Returns whether the wish is fulfilled. */
static bool take(struct leases *leases,
                 const struct lease_wish *wish,
                 enum contention contention)
{
    int rc = contention != SKIPPED
                 ? lease_take(leases, wish, contention == IN_TURNS)
                 : -EAGAIN;

    if (rc != 0 && rc != -EAGAIN) {
        set_contended(leases,
                      wish->kind == LEASE_NOTHING ? LOCKS_OF(wish->ino)
                                                  : wish->ino,
                      rc == -EBUSY ? SKIPS_MIN : SKIPS_MAX);
    }
    return rc == 0;
}

/* -------------------------------------------------------------- directories */

/* Whether a directory has just been leased, and no lease wasted since. */
static bool is_in_walk(struct leases *leases)
{
    LOCK_GUARD(&leases->lock);
    return clock_mono_ms() < leases->early_until_ms;
}

static bool take_directory(struct leases *leases,
                           uint64_t directory,
                           enum contention contention)
{
    const struct lease_wish wish = { .ino = directory,
                                     .kind = LEASE_DIRECTORY };
    bool is_new = !leases_has(leases, directory);
    bool is_taken;

    if (file_flags_protect(
            inode_info_of(leases->config.inodes, directory).file_flags)) {
        return false; /* the shard would refuse the lease */
    }
    if (!is_in_walk(leases)) {
        (void)lease_ahead_add_credit(leases, LEASE_DIRECTORY, CREDIT_RESET);
    }
    is_taken = take(leases, &wish, contention);
    if (is_taken && contention == UNCONTENDED) {
        (void)lease_ahead_add_credit(leases, LEASE_DIRECTORY,
                                     is_new ? CREDIT_USED : 0);
        LOCK_GUARD(&leases->lock);
        leases->early_until_ms = clock_mono_ms() + RUN_MS;
    }
    return is_taken;
}

/* A turn must not begin before the program is ready for its next change. */
void leases_note_change(struct leases *leases, uint64_t directory)
{
    if (leases != nullptr &&
        get_contention(leases, directory, true) == UNCONTENDED &&
        extend_run(leases, directory) >=
            (directory == leases->config.root ? RUN_ROOT : RUN_MIN)) {
        (void)take_directory(leases, directory, UNCONTENDED);
    }
}

static bool expects_run(struct leases *leases, uint64_t directory)
{
    bool is_open = inode_info_of(leases->config.inodes, directory).n_open > 0;

    return (is_open || is_in_walk(leases)) && directory != leases->config.root;
}

bool leases_acquire_early(struct leases *leases, uint64_t directory)
{
    enum contention contention;

    if (!leases_are_valid(leases) || leases_has(leases, directory)) {
        return false;
    }
    contention = get_contention(leases, directory, false);
    return (contention != UNCONTENDED || expects_run(leases, directory)) &&
           take_directory(leases, directory, contention);
}

void leases_note_new(struct leases *leases, uint64_t directory)
{
    const struct lease_wish wish = { .ino = directory,
                                     .kind = LEASE_DIRECTORY,
                                     .is_alone = true };

    if (leases != nullptr) {
        (void)take(leases, &wish, get_contention(leases, directory, false));
    }
}

/* -------------------------------------------------------------------- files */

bool leases_cover_files(const struct leases *leases)
{
    return leases != nullptr && !leases->config.is_for_writes_only;
}

void lease_note_file_change(struct leases *leases, uint64_t ino)
{
    if (lease_table_use(leases->table, ino, true)) {
        (void)lease_ahead_add_credit(leases, LEASE_FILE, CREDIT_USED);
    }
}

bool leases_acquire_inode(struct leases *leases, uint64_t ino)
{
    const struct lease_wish wish = { .ino = ino, .kind = LEASE_FILE };
    struct inode_info info;
    uint64_t run_length;

    if (!leases_are_valid(leases)) {
        return false;
    }
    run_length = extend_run(leases, 0);
    if (run_length == 1) {
        (void)lease_ahead_add_credit(leases, LEASE_FILE, CREDIT_RESET);
    }
    info = inode_info_of(leases->config.inodes, ino);
    if (file_flags_protect(info.file_flags)) {
        return false; /* the shard would refuse the lease */
    }
    if (!info.is_owned && S_ISDIR(info.mode)) {
        return run_length > RUN_TREE && ino != leases->config.root &&
               !lease_is_contended(leases, ino) &&
               take_directory(leases, ino, UNCONTENDED);
    }
    if (!info.is_owned &&
        (run_length < RUN_FILES || !leases_cover_files(leases) ||
         info.mode == 0 ||
         !take(leases, &wish, get_contention(leases, ino, true)))) {
        return false;
    }
    lease_note_file_change(leases, ino);
    return true;
}

void leases_acquire_locks(struct leases *leases,
                          uint64_t ino,
                          leases_lock_acquired *taken,
                          void *context)
{
    const struct lease_wish wish = { .ino = ino,
                                     .is_alone = true,
                                     .will_write = expects_writes_under_locks(
                                         leases, ino),
                                     .locks_taken = taken,
                                     .context = context };

    if (!leases->config.is_for_writes_only &&
        extend_run(leases, LOCKS_OF(ino)) >= RUN_MIN) {
        (void)take(leases, &wish, get_contention(leases, LOCKS_OF(ino), true));
    }
}

/* ------------------------------------------------------------------- ranges */

void leases_note_read(struct leases *leases, uint64_t ino)
{
    if (leases != nullptr) {
        LOCK_GUARD(&leases->lock);
        struct lease_history *seen = find_locked(leases, ino, false);

        if (seen != nullptr) {
            seen->read_until_ms = clock_mono_ms() + READING_MS;
        }
    }
}

static size_t count_ranges(struct leases *leases, uint64_t ino)
{
    return lease_table_count_ranges(leases->table, ino,
                                    session_number(leases->config.session));
}

bool leases_is_divided(struct leases *leases, uint64_t ino)
{
    if (leases == nullptr) {
        return false;
    }
    if (count_ranges(leases, ino) > 0) {
        return !lease_table_covers(leases->table, ino,
                                   session_number(leases->config.session),
                                   BYTE_SET_ALL);
    }
    return lease_is_contended(leases, ino);
}

static bool may_divide(struct leases *leases, uint64_t ino)
{
    size_t n_ranges = count_ranges(leases, ino);
    LOCK_GUARD(&leases->lock);
    const struct lease_history *seen = find_locked(leases, ino, false);

    return n_ranges + 1 < LEASE_RANGES_MAX &&
           (seen == nullptr || clock_mono_ms() >= seen->read_until_ms);
}

/* A mount that seems to be alone with the file leases all of it. */
int lease_acquire_range(struct leases *leases,
                        uint64_t ino,
                        struct byte_set bytes,
                        int64_t deadline_ms)
{
    struct backoff backoff = backoff_until(deadline_ms, TURN_PAUSE_MS);
    bool is_holder = lease_table_await_return(
        leases->table, ino, clock_mono_ms() + LEASE_SETTLE_MS);
    enum contention contention = get_contention(leases, ino, true);
    struct lease_wish wish = { .ino = ino,
                               .kind = LEASE_RANGES,
                               .is_brief = contention == SKIPPED };
    bool awaits_turn = contention != UNCONTENDED && !is_holder;

    for (unsigned n_refusals = 0;
         n_refusals < REFUSALS_MAX && !lease_writeback_is_stopped(leases);
         awaits_turn = true) {
        int rc;

        wish.bytes = (awaits_turn || count_ranges(leases, ino) > 0) &&
                             may_divide(leases, ino)
                         ? bytes
                         : BYTE_SET_ALL;
        rc = lease_take_range(leases, &wish, awaits_turn);
        if (rc == -ENOLCK) { /* earlier processes have left too many ranges */
            bytes = BYTE_SET_ALL;
        }
        if (rc == -EBUSY || rc == -ENOLCK) {
            n_refusals += awaits_turn;
            continue;
        }
        if (rc != -EAGAIN) {
            return rc;
        }
        rc = meta_client_is_interrupted(leases->config.meta)
                 ? -EINTR
                 : backoff_wait(&backoff);
        if (rc != 0) {
            return rc;
        }
    }
    return -EBUSY;
}
