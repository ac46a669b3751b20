#include "client/inode/atime_writer.h"

#include <errno.h>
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

/* Interval at which access times are sent to the shards. */
#define SAVE_MS 60000

/* The least time between two batches. */
#define PAUSE_MS 20

/* Maximum number of inodes with an unsaved access time. At half of this they
 * are sent immediately; above it, reads are not recorded. */
#define READS_MAX 16384u

/* Inodes per op. Other ops wait while it is applied. */
#define OP_READS_MAX 512u

struct atime_writer {
    struct atime_writer_config config REBUILT;
    struct worker worker;
    pthread_mutex_t lock;    /* guards what follows, except `taken` */
    bool is_started REBUILT; /* with `tiers_only`, at the first read */
    size_t n TRANSIENT;
    struct inode *read[READS_MAX] TRANSIENT;  /* counted */
    struct inode *taken[READS_MAX] TRANSIENT; /* counted: being saved */
};

#define DAY_NS (INT64_C(86400) * 1000000000)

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

static void save(struct atime_writer *times, struct inode **read, size_t n)
{
    while (n > 0) {
        size_t n_shard = gather_shard(times->config.meta, read, n);

        save_shard(times->config.session, read, n_shard);
        for (size_t i = 0; i < n_shard; i++) {
            inode_put(read[i]);
        }
        read += n_shard;
        n -= n_shard;
    }
}

/* A worker_step. */
static int64_t save_all(void *context)
{
    struct atime_writer *times = context;
    size_t n;

    (void)pthread_mutex_lock(&times->lock);
    n = times->n;
    memcpy(times->taken, times->read, n * sizeof(void *));
    times->n = 0;
    (void)pthread_mutex_unlock(&times->lock);
    save(times, times->taken, n);
    return SAVE_MS;
}

/* ------------------------------------------------------------------ reading */

static int start_locked(struct atime_writer *times)
{
    int rc = times->is_started ? 0
                               : worker_start(&times->worker, "atime", save_all,
                                              times, PAUSE_MS);

    times->is_started = rc == 0;
    return rc;
}

/* Queue the inode for the worker. */
static void keep(struct atime_writer *times,
                 struct inode *inode,
                 bool is_urgent)
{
    bool is_kept;

    (void)pthread_mutex_lock(&times->lock);
    is_kept = start_locked(times) == 0 && times->n < READS_MAX &&
              inode_get(times->config.inodes, inode_number(inode),
                        &times->read[times->n]) == 0;
    times->n += is_kept ? 1 : 0;
    if (is_kept && (is_urgent || times->n == READS_MAX / 2)) {
        worker_wake(&times->worker);
    }
    (void)pthread_mutex_unlock(&times->lock);
    if (!is_kept) {
        (void)take_atime(inode);
    }
}

static bool record(struct atime_writer *times,
                   struct inode *inode,
                   uint32_t policy)
{
    int64_t quarter_ms = (int64_t)policy_cold_after_s(policy) * 1000 / 4;
    int64_t interval_ns =
        quarter_ms > 0 ? MIN(quarter_ms * 1000000, DAY_NS) : DAY_NS;
    bool is_kept;

    if ((times->config.tiers_only && !policy_has_tiers(policy)) ||
        !touch_atime(inode, clock_real_ns(),
                     times->config.is_strict ? 0 : interval_ns, &is_kept)) {
        return false;
    }
    if (!is_kept) {
        keep(times, inode, quarter_ms > 0 && quarter_ms < SAVE_MS);
    }
    return true;
}

static uint32_t policy_of_file(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return S_ISREG(inode->attr.mode) ? inode->attr.policy : 0;
}

bool atime_writer_record(struct atime_writer *times, struct inode *inode)
{
    struct inode_info info;

    if (times == NULL) {
        return false;
    }
    info = inode_info(inode);
    return (info.file_flags & FILE_FLAG_NOATIME) == 0 &&
           !(times->config.no_directories && S_ISDIR(info.mode)) &&
           record(times, inode, policy_of_file(inode));
}

void atime_writer_record_use(struct atime_writer *times,
                             struct inode *inode,
                             uint32_t policy)
{
    if (times != NULL && policy_has_tiers(policy)) {
        (void)record(times, inode, policy);
    }
}

/* --------------------------------------------------------------------- life */

int atime_writer_new(const struct atime_writer_config *config,
                     struct atime_writer **ret_times)
{
    struct atime_writer *times = calloc(1, sizeof *times);
    int rc;

    if (times == NULL) {
        return -ENOMEM;
    }
    times->config = *config;
    (void)pthread_mutex_init(&times->lock, NULL);
    rc = config->tiers_only ? 0 : start_locked(times);
    if (rc != 0) {
        atime_writer_free(times);
        return rc;
    }
    *ret_times = times;
    return 0;
}

void atime_writer_wake(struct atime_writer *times)
{
    if (times != NULL) {
        LOCK_GUARD(&times->lock);
        if (times->is_started) {
            worker_wake(&times->worker);
        }
    }
}

void atime_writer_free(struct atime_writer *times)
{
    if (times == NULL) {
        return;
    }
    worker_stop(&times->worker);
    (void)save_all(times);
    (void)pthread_mutex_destroy(&times->lock);
    free(times);
}
