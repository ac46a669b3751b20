#include "client/inode/atime_writer.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/file_flags.h"
#include "common/log.h"
#include "common/object/policy.h"
#include "common/thread/worker.h"

#include "client/inode/inode_impl.h"
#include "client/inode/inode_pages.h"
#include "client/inode/inode_use.h"

/* Interval at which access times are sent to the shards. */
constexpr int SAVE_MS = 60000;

/* The same for the files in use while their hot tier is full. That is less than
 * the age at which the shards evict data (tier_scan.c). */
constexpr int PRESSED_MS = 2000;

/* The least time between two batches. */
constexpr int PAUSE_MS = 20;

/* Maximum number of inodes with an unsaved access time. At half of this they
 * are sent immediately; above it, reads are not recorded. */
constexpr unsigned READS_MAX = 16384;

/* Inodes per op. Other ops wait while it is applied. */
constexpr unsigned OP_READS_MAX = 512;

struct atime_writer {
    struct atime_writer_config config REBUILT;
    struct worker worker;
    pthread_mutex_t lock;            /* guards what follows, except `taken` */
    _Atomic bool is_started REBUILT; /* with `tiers_only`, at the first open */
    bool is_urgent TRANSIENT;
    int64_t saved_ms TRANSIENT;
    _Atomic uint32_t era HINT; /* rises while a hot tier is full */
    _Atomic bool was_full HINT;
    _Atomic bool is_following HINT; /* files with tiers may be open */
    size_t n TRANSIENT;
    struct inode *read[READS_MAX] TRANSIENT;  /* counted */
    struct inode *taken[READS_MAX] TRANSIENT; /* counted: being saved */
};

constexpr uint64_t MIB = UINT64_C(1) << 20;
constexpr int64_t DAY_MS = INT64_C(86400) * 1000;

/* The latest known access time, from any mount. */
static int64_t atime_locked(const struct inode *inode)
{
    bool is_newer = inode->read_ns > inode->attr.ctime_ns &&
                    inode->read_ns > inode->attr.atime_ns;

    return is_newer ? inode->read_ns : inode->attr.atime_ns;
}

static bool is_due_locked(const struct inode *inode,
                          int64_t now_ns,
                          int64_t interval_ns)
{
    int64_t atime_ns = atime_locked(inode);

    return inode->attr_state == ATTR_UNKNOWN ||
           atime_ns <= inode->attr.mtime_ns ||
           atime_ns <= inode->attr.ctime_ns || now_ns - atime_ns >= interval_ns;
}

/* Record a read of the inode at `now_ns` (clock_real_ns()). Returns whether it
 * updates the access time: if `interval_ns` is 0, or if the inode has not been
 * read since its last change or for that long. `*ret_unsaved`: an earlier
 * update is still waiting for take_atime(), which returns the time of the
 * latest update. */
static bool touch_atime(struct inode *inode,
                        int64_t now_ns,
                        int64_t interval_ns,
                        bool *ret_unsaved)
{
    LOCK_GUARD(&inode->table->lock);
    bool counts = interval_ns == 0 || is_due_locked(inode, now_ns, interval_ns);

    *ret_unsaved = inode->is_read_unsaved;
    if (counts) {
        inode->read_ns = now_ns;
        inode->is_read_unsaved = true;
    }
    return counts;
}

static int64_t take_atime(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->is_read_unsaved = false;
    return inode->read_ns;
}

/* ------------------------------------------------------------------- saving */

/* Move the inodes of the first one's shard to the front, at most OP_READS_MAX.
 * Returns how many they are. */
static size_t gather_shard(const struct meta_client *meta,
                           struct inode **read,
                           size_t n)
{
    uint32_t shard = meta_client_shard(meta, inode_number(read[0]));
    size_t n_found = 1;

    for (size_t i = 1; i < n && n_found < OP_READS_MAX; i++) {
        if (meta_client_shard(meta, inode_number(read[i])) == shard) {
            struct inode *found = read[i];

            read[i] = read[n_found];
            read[n_found++] = found;
        }
    }
    return n_found;
}

/* Send the access times of one shard. A failure loses only these times. */
static void save_shard(struct session *session, struct inode **read, size_t n)
{
    uint64_t inos[OP_READS_MAX];
    int64_t times[OP_READS_MAX];
    Gabion__NoteReads body = GABION__NOTE_READS__INIT;
    Gabion__Op op = session_op(&body.base);
    struct session_result result;
    int rc;

    for (size_t i = 0; i < n; i++) {
        inos[i] = inode_number(read[i]);
        times[i] = take_atime(read[i]);
    }
    body.n_ino = n;
    body.ino = inos;
    body.n_atime_ns = n;
    body.atime_ns = times;
    rc = session_submit(session, inode_number(read[0]), &op, &result);
    session_result_clear(&result);
    if (rc != 0) {
        log_debug("cannot save access times inodes=%zu error=%s", n,
                  err_text(rc));
    }
}

/* A file would only push other data out of a tier that is too small for it. */
static bool take_return(const struct atime_writer_config *config,
                        struct inode *inode)
{
    struct inode_use use;

    (void)pthread_mutex_lock(&inode->table->lock);
    use = inode->use;
    inode->use.return_policy = 0;
    (void)pthread_mutex_unlock(&inode->table->lock);
    return use.return_policy != 0 &&
           config->examine_tier(config->context, use.return_policy,
                                (uint64_t)use.return_mib * MIB) ==
               HOT_TIER_HAS_ROOM;
}

/* Send those of one shard's files back to their hot tiers that are due. */
static void return_shard(const struct atime_writer_config *config,
                         struct inode **read,
                         size_t n)
{
    uint64_t inos[OP_READS_MAX];
    int64_t times[OP_READS_MAX];
    Gabion__NoteReads body = GABION__NOTE_READS__INIT;
    Gabion__Op op = session_op(&body.base);
    struct session_result result;
    size_t n_due = 0;

    for (size_t i = 0; i < n; i++) {
        if (take_return(config, read[i])) {
            inos[n_due] = inode_number(read[i]);
            times[n_due++] = inode_info(read[i]).read_ns;
        }
    }
    body.ino = inos;
    body.atime_ns = times;
    body.n_ino = body.n_atime_ns = n_due;
    body.tier = GABION__TIER__TIER_HOT;
    if (n_due > 0) {
        int rc = session_submit(config->session, inos[0], &op, &result);

        session_result_clear(&result);
        if (rc != 0) {
            log_debug("cannot return files to the hot tier error=%s",
                      err_text(rc));
        }
    }
}

static void save(struct atime_writer *times, struct inode **read, size_t n)
{
    while (n > 0) {
        size_t n_shard = gather_shard(times->config.meta, read, n);

        save_shard(times->config.session, read, n_shard);
        return_shard(&times->config, read, n_shard);
        for (size_t i = 0; i < n_shard; i++) {
            inode_put(read[i]);
        }
        read += n_shard;
        n -= n_shard;
    }
}

static void save_all(struct atime_writer *times)
{
    size_t n;

    (void)pthread_mutex_lock(&times->lock);
    n = times->n;
    memcpy(times->taken, times->read, n * sizeof(void *));
    times->n = 0;
    times->is_urgent = false;
    (void)pthread_mutex_unlock(&times->lock);
    times->saved_ms = clock_mono_ms();
    save(times, times->taken, n);
}

static bool is_urgent(struct atime_writer *times)
{
    LOCK_GUARD(&times->lock);
    return times->is_urgent;
}

static int64_t follow_open_files(struct atime_writer *times);

/* A worker_step. */
static int64_t step(void *context)
{
    struct atime_writer *times = context;
    int64_t pause_ms = follow_open_files(times);

    if (is_urgent(times) || clock_mono_ms() - times->saved_ms >= SAVE_MS) {
        save_all(times);
    }
    return MAX(MIN(pause_ms, times->saved_ms + SAVE_MS - clock_mono_ms()),
               PAUSE_MS);
}

/* ------------------------------------------------------------------ reading */

static int start_locked(struct atime_writer *times)
{
    int rc = times->is_started
                 ? 0
                 : worker_start(&times->worker, "atime", step, times, PAUSE_MS);

    times->is_started = rc == 0;
    return rc;
}

/* Queue the inode for the worker. */
static void keep(struct atime_writer *times, struct inode *inode)
{
    bool is_kept;

    (void)pthread_mutex_lock(&times->lock);
    is_kept = start_locked(times) == 0 && times->n < READS_MAX &&
              inode_get(times->config.inodes, inode_number(inode),
                        &times->read[times->n]) == 0;
    times->n += is_kept ? 1 : 0;
    if (is_kept && times->n == READS_MAX / 2) {
        times->is_urgent = true;
        worker_wake(&times->worker);
    }
    (void)pthread_mutex_unlock(&times->lock);
    if (!is_kept) {
        (void)take_atime(inode);
    }
}

/* Update the access time to `read_ns` if it is `interval_ms` older. */
static bool renew(struct atime_writer *times,
                  struct inode *inode,
                  int64_t read_ns,
                  int64_t interval_ms,
                  bool is_due_now)
{
    bool is_kept;

    if (!touch_atime(inode, read_ns, interval_ms * 1000000, &is_kept)) {
        return false;
    }
    if (!is_kept) {
        keep(times, inode);
    }
    if (is_due_now) {
        atime_writer_wake(times);
    }
    return true;
}

static bool keeps_times_of(const struct atime_writer *times, uint32_t policy)
{
    return !__atomic_load_n(&times->config.tiers_only, __ATOMIC_RELAXED) ||
           policy_has_tiers(policy);
}

static int64_t quarter_ms_of(uint32_t policy)
{
    return (int64_t)policy_cold_after_s(policy) * 1000 / 4;
}

static int64_t interval_ms_of(uint32_t policy, bool is_strict)
{
    int64_t quarter_ms = quarter_ms_of(policy);

    return is_strict ? 0 : quarter_ms > 0 ? MIN(quarter_ms, DAY_MS) : DAY_MS;
}

static bool record_at(struct atime_writer *times,
                      struct inode *inode,
                      int64_t read_ns,
                      uint32_t policy,
                      bool is_strict)
{
    int64_t quarter_ms = quarter_ms_of(policy);

    return keeps_times_of(times, policy) &&
           renew(times, inode, read_ns, interval_ms_of(policy, is_strict),
                 quarter_ms > 0 && quarter_ms < SAVE_MS);
}

static bool record(struct atime_writer *times,
                   struct inode *inode,
                   uint32_t policy,
                   bool is_strict)
{
    return record_at(times, inode, clock_real_ns(), policy, is_strict);
}

static uint32_t policy_of_file(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return S_ISREG(inode->attr.mode) ? inode->attr.policy : 0;
}

static bool has_atime(const struct atime_writer *times, struct inode *inode)
{
    struct inode_info info;

    if (times == nullptr) {
        return false;
    }
    info = inode_info(inode);
    return (info.file_flags & FILE_FLAG_NOATIME) == 0 &&
           !(times->config.no_directories && S_ISDIR(info.mode));
}

/* Returns the time of the open, or 0 if no read is expected. */
static int64_t end_expectation(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    int64_t opened_ns = inode->opened_ns;

    inode->opened_ns = 0;
    return opened_ns > inode->read_ns ? opened_ns : 0;
}

bool atime_writer_record(struct atime_writer *times, struct inode *inode)
{
    (void)end_expectation(inode);
    return has_atime(times, inode) &&
           record(times, inode, policy_of_file(inode), times->config.is_strict);
}

bool atime_writer_is_due(struct atime_writer *times, struct inode *inode)
{
    uint32_t policy = policy_of_file(inode);

    if (!has_atime(times, inode) || !keeps_times_of(times, policy)) {
        return false;
    }
    LOCK_GUARD(&inode->table->lock);
    return times->config.is_strict ||
           is_due_locked(inode, clock_real_ns(),
                         interval_ms_of(policy, false) * 1000000);
}

bool atime_writer_expect_read(struct atime_writer *times, struct inode *inode)
{
    if (!atime_writer_is_due(times, inode)) {
        return false;
    }
    LOCK_GUARD(&inode->table->lock);
    inode->opened_ns = clock_real_ns();
    return true;
}

void atime_writer_confirm_read(struct atime_writer *times, struct inode *inode)
{
    if (end_expectation(inode) != 0) {
        (void)atime_writer_record(times, inode);
    }
}

bool atime_writer_assume_read(struct atime_writer *times, struct inode *inode)
{
    int64_t opened_ns = end_expectation(inode);

    return opened_ns != 0 && has_atime(times, inode) &&
           record_at(times, inode, opened_ns, policy_of_file(inode),
                     times->config.is_strict);
}

/* -------------------------------------------------------------------- tiers */

static bool is_full(struct atime_writer *times, uint32_t policy)
{
    bool is = times->config.examine_tier(times->config.context, policy, 0) ==
              HOT_TIER_FULL;

    if (atomic_exchange(&times->was_full, is) != is && is) {
        times->era++;
    }
    return is;
}

/* Keep a file hot that is open or often read, or bring it back. */
static void favour(struct atime_writer *times,
                   struct inode *inode,
                   const Gabion__Attr *attr)
{
    if (is_full(times, attr->policy)) {
        (void)renew(times, inode, clock_real_ns(), PRESSED_MS, true);
    } else if (attr->size > 0 && inode_use_claim_return(inode, times->era)) {
        (void)pthread_mutex_lock(&inode->table->lock);
        inode->use.return_policy = attr->policy;
        inode->use.return_mib =
            (uint32_t)MIN(howmany(attr->size, MIB), UINT32_MAX);
        (void)pthread_mutex_unlock(&inode->table->lock);
        (void)renew(times, inode, clock_real_ns(), 0, true);
    }
}

static bool has_users(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode->pages.n_users > 0;
}

/* The time since the file was last read or changed. */
static int64_t unused_ms(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    int64_t used_ns = MAX(atime_locked(inode), inode->attr.ctime_ns);

    return clock_real_ns() / 1000000 - used_ns / 1000000;
}

/* The mount sees neither reads from the page cache nor accesses to a mapping,
 * so being open counts as use. With O_NOATIME, only being held open does. */
static void follow_open_file(struct atime_writer *times,
                             struct inode *inode,
                             const Gabion__Attr *attr)
{
    bool is_held = inode_use_is_held(inode);

    if ((attr->file_flags & FILE_FLAG_NOATIME) != 0 ||
        (!is_held && !has_users(inode))) {
        return;
    }
    if (unused_ms(inode) >= interval_ms_of(attr->policy, false)) {
        (void)renew(times, inode, clock_real_ns(), 0, true);
    }
    if (is_held || is_full(times, attr->policy)) {
        favour(times, inode, attr);
    }
}

/* Returns the time until that is due again. */
static int64_t follow_open_files(struct atime_writer *times)
{
    int64_t pause_ms = SAVE_MS;
    uint64_t *inos;
    size_t n;

    times->is_following = false;
    n = inode_pages_list_tiered(times->config.inodes, &inos);
    for (size_t i = 0; i < n; i++) {
        struct inode *inode = inode_find(times->config.inodes, inos[i]);

        if (inode != nullptr) {
            const Gabion__Attr attr = inode_last_attr(inode);

            follow_open_file(times, inode, &attr);
            pause_ms = MIN(MIN(pause_ms, PRESSED_MS),
                           interval_ms_of(attr.policy, false));
        }
        inode_put(inode);
    }
    free(inos);
    if (pause_ms < SAVE_MS) {
        times->is_following = true;
    }
    return pause_ms;
}

static void follow(struct atime_writer *times,
                   struct inode *inode,
                   const Gabion__Attr *attr,
                   struct file_access access)
{
    if (inode_use_note_read(inode, access.offset, access.size, access.counts)) {
        favour(times, inode, attr);
    }
}

void atime_writer_follow(struct atime_writer *times,
                         struct inode *inode,
                         struct file_access access)
{
    if (times == nullptr) {
        return;
    }
    if (!times->is_started) { /* the file may get tiers while it is open */
        LOCK_GUARD(&times->lock);
        (void)start_locked(times);
    }
    if (!policy_has_tiers(policy_of_file(inode))) {
        return;
    }
    const Gabion__Attr attr = inode_last_attr(inode);

    access.counts = access.counts && (attr.file_flags & FILE_FLAG_NOATIME) == 0;
    follow(times, inode, &attr, access);
    if (!atomic_exchange(&times->is_following, true)) {
        LOCK_GUARD(&times->lock);
        if (start_locked(times) == 0) {
            worker_wake(&times->worker);
        }
    }
}

void atime_writer_record_use(struct atime_writer *times,
                             struct inode *inode,
                             const Gabion__Attr *attr,
                             struct file_access access)
{
    if (times != nullptr && policy_has_tiers(attr->policy)) {
        (void)record(times, inode, attr->policy, times->config.is_strict);
        follow(times, inode, attr, access);
    }
}

/* --------------------------------------------------------------------- life */

int atime_writer_new(const struct atime_writer_config *config,
                     struct atime_writer **ret_times)
{
    struct atime_writer *times = calloc(1, sizeof *times);
    int rc;

    if (times == nullptr) {
        return -ENOMEM;
    }
    times->config = *config;
    times->saved_ms = clock_mono_ms();
    (void)pthread_mutex_init(&times->lock, nullptr);
    rc = config->tiers_only ? 0 : start_locked(times);
    if (rc != 0) {
        atime_writer_free(times);
        return rc;
    }
    *ret_times = times;
    return 0;
}

void atime_writer_record_all(struct atime_writer *times)
{
    if (times != nullptr) {
        __atomic_store_n(&times->config.tiers_only, false, __ATOMIC_RELAXED);
    }
}

void atime_writer_wake(struct atime_writer *times)
{
    if (times != nullptr) {
        LOCK_GUARD(&times->lock);
        times->is_urgent = true;
        if (times->is_started) {
            worker_wake(&times->worker);
        }
    }
}

void atime_writer_free(struct atime_writer *times)
{
    if (times == nullptr) {
        return;
    }
    worker_stop(&times->worker);
    save_all(times);
    (void)pthread_mutex_destroy(&times->lock);
    free(times);
}
