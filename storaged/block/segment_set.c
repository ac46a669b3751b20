#include "storaged/block/segment_set.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/random.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"
#include "storaged/block/direct_buf.h"
#include "storaged/block/segment_set_internal.h"

/* Segments may use a quarter of the process's file descriptors. */
static unsigned open_files_max(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur < 64) {
        return 16;
    }
    return limit.rlim_cur > 16384 ? 4096 : (unsigned)limit.rlim_cur / 4;
}

void segment_set_init(struct segment_set *set,
                      int dir_fd,
                      uint32_t size_max,
                      struct disk *disk)
{
    struct statfs fs;

    assert(size_max <= SEGMENT_SIZE_MAX &&
           size_max >= record_size(RECORD_PAYLOAD_MAX));
    memset(set, 0, sizeof *set);
    (void)pthread_mutex_init(&set->lock, nullptr);
    (void)pthread_cond_init(&set->rolled, nullptr);
    TAILQ_INIT(&set->reservations);
    TAILQ_INIT(&set->changing);
    TAILQ_INIT(&set->open);
    set->dir_fd = dir_fd;
    set->disk = disk;
    set->size_max = size_max;
    set->n_open_max = open_files_max();
    set->first_unsynced = UINT64_MAX;
    set->first_syncing = UINT64_MAX;
    set->fs_type = fstatfs(dir_fd, &fs) == 0 ? (uint32_t)fs.f_type : 0;
}

bool segment_set_counts_holes(const struct segment_set *set)
{
    return set->fs_type == BTRFS_SUPER_MAGIC;
}

static void set_allocated_locked(struct segment_set *set,
                                 struct segment *segment,
                                 uint64_t allocated,
                                 uint64_t size)
{
    set->allocated -= segment->allocated;
    segment->allocated = segment_set_counts_holes(set) ? size : allocated;
    set->allocated += segment->allocated;
}

static void segment_free(struct segment *segment)
{
    if (segment->fd >= 0) {
        (void)close(segment->fd);
    }
    free(segment);
}

void segment_set_close(struct segment_set *set)
{
    assert(TAILQ_EMPTY(&set->reservations));
    for (size_t i = 0; i < set->n_segments; i++) {
        assert(set->segments[i]->n_users == 0);
        segment_free(set->segments[i]);
    }
    free(set->segments);
    (void)close(set->dir_fd);
    (void)pthread_cond_destroy(&set->rolled);
    (void)pthread_mutex_destroy(&set->lock);
}

static void set_changing_locked(struct segment_set *set,
                                struct segment *segment,
                                bool is_changing)
{
    if (is_changing && !segment->is_changing) {
        TAILQ_INSERT_TAIL(&set->changing, segment, changing_link);
    } else if (!is_changing && segment->is_changing) {
        TAILQ_REMOVE(&set->changing, segment, changing_link);
    }
    segment->is_changing = is_changing;
}

/* Append a new segment to the list. */
static int append_locked(struct segment_set *set,
                         uint64_t number,
                         uint64_t salt,
                         struct segment **ret_segment)
{
    struct segment *segment;

    if (ARRAY_GROW(&set->segments, set->n_segments) < 0) {
        return -ENOMEM;
    }
    segment = calloc(1, sizeof *segment);
    if (segment == nullptr) {
        return -ENOMEM;
    }
    segment->number = number;
    segment->salt = salt;
    segment->fd = -1;
    set->last_number = number;
    set->segments[set->n_segments++] = segment;
    *ret_segment = segment;
    return 0;
}

int segment_set_add(struct segment_set *set, const struct segment_file *file)
{
    uint32_t tail = record_align(file->size);
    struct segment *segment;
    int rc = 0;

    LOCK_GUARD(&set->lock);
    if (set->n_segments > 0 &&
        set->segments[set->n_segments - 1]->number >= file->number) {
        rc = -EEXIST;
    } else {
        rc = append_locked(set, file->number, file->salt, &segment);
    }
    if (rc == 0) {
        set_changing_locked(set, segment, true);
        set_allocated_locked(set, segment, file->allocated, file->size);
        segment->measured = true;
        segment->file_size = file->size;
        segment->tail = tail;
        segment->writeback_end = tail;
        set->dir_dirty = true;
        set->next_trim = file->number;
        set->active = tail < set->size_max ? segment : nullptr;
    }
    return rc;
}

DEFINE_ORDER(by_number, struct segment *, segment, (*segment)->number);

/* Return the segment's element of `set->segments`, or NULL. */
static struct segment **find_locked(const struct segment_set *set,
                                    uint64_t number)
{
    return SEARCH(set->segments, set->n_segments, by_number,
                  &(struct segment){ .number = number });
}

struct segment *segment_set_find(struct segment_set *set, uint64_t number)
{
    struct segment **found;
    struct segment *segment;

    LOCK_GUARD(&set->lock);
    found = find_locked(set, number);
    segment = found != nullptr ? *found : nullptr;
    return segment;
}

static void close_locked(struct segment_set *set, struct segment *segment)
{
    if (segment->fd >= 0) {
        (void)close(segment->fd);
        segment->fd = -1;
        TAILQ_REMOVE(&set->open, segment, open_link);
        set->n_open--;
    }
}

/* Close the least recently used idle files until one more may be opened. A file
 * with unsynced changes stays open, because closing it could lose a write
 * error. */
static void close_idle_locked(struct segment_set *set)
{
    struct segment *segment = TAILQ_FIRST(&set->open);

    while (segment != nullptr && set->n_open >= set->n_open_max) {
        struct segment *next = TAILQ_NEXT(segment, open_link);

        if (segment->n_users == 0 && !segment->dirty &&
            segment != set->active) {
            close_locked(set, segment);
        }
        segment = next;
    }
}

/* Open a segment's file. Returns the descriptor or a negative errno. Releases
 * the lock meanwhile. */
static int open_file_locked(struct segment_set *set,
                            const char *name,
                            int flags)
{
    int fd;

    close_idle_locked(set);
    (void)pthread_mutex_unlock(&set->lock);
    fd = segment_open_file(set->dir_fd, name, flags);
    fd = fd < 0 ? -errno : fd;
    (void)pthread_mutex_lock(&set->lock);
    return fd;
}

static void attach_locked(struct segment_set *set,
                          struct segment *segment,
                          int fd)
{
    if (segment->fd >= 0) { /* another thread was faster */
        (void)close(fd);
        return;
    }
    segment->fd = fd;
    TAILQ_INSERT_TAIL(&set->open, segment, open_link);
    set->n_open++;
}

/* Closing an unlinked file frees its space, so the last user of a removed
 * segment releases the lock meanwhile. */
static void release_locked(struct segment_set *set, struct segment *segment)
{
    assert(segment->n_users > 0);
    segment->n_users--;
    if (!segment->removed || segment->n_users > 0) {
        return;
    }
    if (segment->fd >= 0) {
        TAILQ_REMOVE(&set->open, segment, open_link);
        set->n_open--;
    }
    (void)pthread_mutex_unlock(&set->lock);
    segment_free(segment);
    (void)pthread_mutex_lock(&set->lock);
}

/* Releases the lock meanwhile if the file is closed. */
static int use_locked(struct segment_set *set, struct segment *segment)
{
    segment->n_users++;
    if (segment->fd < 0) {
        char name[SEGMENT_NAME_SIZE];
        int fd;

        segment_name(segment->number, segment->salt, name);
        fd = open_file_locked(set, name, 0);
        if (fd < 0) {
            release_locked(set, segment);
            return fd;
        }
        attach_locked(set, segment, fd);
    }
    TAILQ_REMOVE(&set->open, segment, open_link);
    TAILQ_INSERT_TAIL(&set->open, segment, open_link);
    return 0;
}

int segment_set_use(struct segment_set *set,
                    uint64_t number,
                    struct segment **ret_segment)
{
    struct segment **found;
    struct segment *segment;
    int rc;

    LOCK_GUARD(&set->lock);
    found = find_locked(set, number);
    segment = found != nullptr ? *found : nullptr;
    rc = segment != nullptr ? use_locked(set, segment) : -ENOENT;
    if (rc == 0) {
        *ret_segment = segment;
    }
    return rc;
}

void segment_set_release(struct segment_set *set, struct segment *segment)
{
    LOCK_GUARD(&set->lock);
    release_locked(set, segment);
}

void segment_set_mark_dirty_locked(struct segment_set *set,
                                   struct segment *segment)
{
    assert(segment->fd >= 0);
    if (segment->removed) {
        return;
    }
    set_changing_locked(set, segment, true);
    segment->dirty = true;
    segment->measured = false;
    if (set->dirty_since_ms == 0) {
        set->dirty_since_ms = clock_mono_ms();
    }
}

/* Create a new active segment. Releases the lock meanwhile. */
static int roll_locked(struct segment_set *set)
{
    uint64_t number = set->last_number + 1;
    char name[SEGMENT_NAME_SIZE];
    struct segment *segment;
    uint64_t salt = random_id();
    int fd;
    int rc;

    segment_name(number, salt, name);
    set->is_rolling = true;
    fd = open_file_locked(set, name, O_CREAT | O_EXCL);
    set->is_rolling = false;
    (void)pthread_cond_broadcast(&set->rolled);
    set->last_number = number;
    if (fd < 0) {
        return fd;
    }
    rc = append_locked(set, number, salt, &segment);
    if (rc < 0) {
        (void)close(fd);
        (void)unlinkat(set->dir_fd, name, 0);
        return rc;
    }
    attach_locked(set, segment, fd);
    set_changing_locked(set, segment, true);
    set->active = segment;
    set->dir_dirty = true;
    return 0;
}

/* The number of segments that follow the first with an unsynced record. */
static uint64_t sync_lag_locked(const struct segment_set *set)
{
    uint64_t first = MIN(set->first_unsynced, set->first_syncing);

    assert(first == UINT64_MAX || first <= set->last_number);
    return first != UINT64_MAX ? set->last_number - first : 0;
}

/* Whether a new segment would leave a reservation behind the recent ones. */
static bool has_stalled_write_locked(const struct segment_set *set)
{
    for (const struct reservation *r = TAILQ_FIRST(&set->reservations);
         r != nullptr; r = TAILQ_NEXT(r, link)) {
        if (set->last_number + 1 - r->segment->number >= RECENT_SEGMENTS) {
            return true;
        }
    }
    return false;
}

int segment_set_prepare_locked(struct segment_set *set, uint32_t size)
{
    struct segment *active = set->active;
    int rc = 0;

    if (active != nullptr && !set->is_trimming &&
        set->size_max - active->tail >= size) {
        if (active->fd >= 0) {
            return 0;
        }
        rc = use_locked(set, active);
        if (rc == 0) {
            release_locked(set, active);
        } else if (set->active != active) {
            rc = 0;
        }
    } else if (set->is_rolling || set->is_trimming ||
               has_stalled_write_locked(set)) {
        (void)pthread_cond_wait(&set->rolled, &set->lock);
    } else if (sync_lag_locked(set) + 1 >= RECENT_SEGMENTS) {
        rc = -ERESTART;
    } else {
        rc = roll_locked(set);
        set->is_sync_due = sync_lag_locked(set) >= LAG_SEGMENTS_MAX;
    }
    return rc < 0 ? rc : -EAGAIN;
}

void segment_set_snapshot(struct segment_set *set, struct segment_chain *chain)
{
    uint64_t first_unstable = UINT64_MAX;

    LOCK_GUARD(&set->lock);
    for (struct segment *segment = TAILQ_FIRST(&set->changing);
         segment != nullptr; segment = TAILQ_NEXT(segment, changing_link)) {
        bool is_idle;

        if (!segment->is_in_tx) {
            segment->is_in_tx = true;
            STAILQ_INSERT_TAIL(chain, segment, tx_link);
        }
        segment->completed =
            segment_set_completed_locked(set, segment, &is_idle);
        segment->stable = segment->completed < segment->synced
                              ? segment->completed
                              : segment->synced;
        segment->is_sealed = is_idle && segment != set->active;
        if (segment->unreadable) {
            segment->stable = 0;
            segment->is_sealed = false;
        } else if ((!is_idle || segment->stable < segment->completed) &&
                   segment->number < first_unstable) {
            first_unstable = segment->number;
        }
    }
    /* If recovery scans a block, it must also scan all later records, because
     * they may delete or replace it. */
    for (struct segment *segment = TAILQ_FIRST(&set->changing);
         segment != nullptr; segment = TAILQ_NEXT(segment, changing_link)) {
        if (segment->number > first_unstable) {
            segment->stable = 0;
        }
    }
}

int segment_set_truncate(struct segment_set *set,
                         struct segment *segment,
                         uint32_t tail)
{
    int rc = 0;

    LOCK_GUARD(&set->lock);
    if (ftruncate(segment->fd, (off_t)tail) < 0) {
        rc = -errno;
    } else {
        segment->measured = false;
        segment->file_size = tail;
        segment->tail = tail;
        segment->writeback_end = tail;
    }
    return rc;
}

void segment_set_mark_synced(struct segment_set *set, struct segment *segment)
{
    LOCK_GUARD(&set->lock);
    segment->synced = segment->tail;
}

void segment_set_seal(struct segment_set *set, const struct segment *segment)
{
    LOCK_GUARD(&set->lock);
    if (set->active == segment) {
        set->active = nullptr;
    }
}

void segment_set_mark_unreadable(struct segment_set *set,
                                 struct segment *segment)
{
    LOCK_GUARD(&set->lock);
    segment->unreadable = true;
    if (set->active == segment) {
        set->active = nullptr;
    }
}

int segment_set_erase(struct segment_set *set,
                      struct segment *segment,
                      uint32_t from,
                      uint32_t end)
{
    int rc = segment_erase(set->disk, segment, from, end);

    LOCK_GUARD(&set->lock);
    segment_set_mark_dirty_locked(set, segment);
    return rc;
}

/* A segment that a sync must cover. */
struct sync_target {
    struct segment *segment; /* counted by n_users */
    uint32_t completed;      /* when the sync began */
};

static int collect_dirty(struct segment_set *set,
                         struct sync_target **ret_targets,
                         size_t *ret_n)
{
    struct sync_target *targets;
    struct segment *segment;
    size_t n_dirty = 0;
    size_t n = 0;
    int rc = 0;

    (void)pthread_mutex_lock(&set->lock);
    for (segment = TAILQ_FIRST(&set->changing); segment != nullptr;
         segment = TAILQ_NEXT(segment, changing_link)) {
        n_dirty += segment->dirty;
    }
    targets = calloc(n_dirty + 1, sizeof *targets);
    if (targets == nullptr) {
        rc = -ENOMEM;
    }
    for (segment = TAILQ_FIRST(&set->changing); segment != nullptr && rc == 0;
         segment = TAILQ_NEXT(segment, changing_link)) {
        if (segment->dirty) {
            assert(segment->fd >= 0);
            segment->n_users++;
            segment->dirty = false;
            targets[n].segment = segment;
            targets[n++].completed =
                segment_set_completed_locked(set, segment, nullptr);
        }
    }
    if (rc == 0) {
        set->dirty_since_ms = 0;
        set->first_syncing = MIN(set->first_syncing, set->first_unsynced);
        set->first_unsynced = UINT64_MAX;
    }
    for (size_t i = 0; i < OBJECT_RUNS_MAX; i++) {
        set->runs.entries[i].is_flushed = true;
    }
    (void)pthread_mutex_unlock(&set->lock);
    *ret_targets = targets;
    *ret_n = n;
    return rc;
}

/* ENOMEM from the disk is a failed sync. To the callers, -ENOMEM would mean
 * that nothing was attempted. */
static int sync_file(struct segment_set *set, int fd)
{
    int rc = set->disk->sync(set->disk, fd);

    return rc == -ENOMEM ? -EIO : rc;
}

static int sync_directory(struct segment_set *set)
{
    bool dirty;

    (void)pthread_mutex_lock(&set->lock);
    dirty = set->dir_dirty;
    set->dir_dirty = false;
    (void)pthread_mutex_unlock(&set->lock);
    return dirty ? sync_file(set, set->dir_fd) : 0;
}

int segment_set_sync(struct segment_set *set)
{
    struct sync_target *targets = nullptr;
    size_t n_targets = 0;
    int rc = collect_dirty(set, &targets, &n_targets);
    int sync_rc;

    /* The files can then share a commit of the filesystem's journal. */
    for (size_t i = 1; i < n_targets; i++) {
        (void)sync_file_range(targets[i].segment->fd, 0, 0,
                              SYNC_FILE_RANGE_WRITE);
    }
    for (size_t i = 0; i < n_targets; i++) {
        struct segment *segment = targets[i].segment;

        sync_rc = sync_file(set, segment->fd);
        (void)pthread_mutex_lock(&set->lock);
        if (sync_rc < 0) {
            rc = sync_rc;
        } else if (targets[i].completed > segment->synced) {
            segment->synced = targets[i].completed;
        }
        release_locked(set, segment);
        (void)pthread_mutex_unlock(&set->lock);
    }
    free(targets);
    sync_rc = sync_directory(set);
    if (rc < 0 || sync_rc < 0) {
        return rc < 0 ? rc : sync_rc;
    }
    LOCK_GUARD(&set->lock);
    set->first_syncing = UINT64_MAX;
    set->is_sync_due = sync_lag_locked(set) >= LAG_SEGMENTS_MAX;
    return 0;
}

int64_t segment_set_dirty_ms(struct segment_set *set)
{
    int64_t since;

    (void)pthread_mutex_lock(&set->lock);
    since = set->dirty_since_ms;
    (void)pthread_mutex_unlock(&set->lock);
    return since != 0 ? clock_mono_ms() - since + 1 : 0;
}

int segment_set_remove(struct segment_set *set, struct segment *segment)
{
    char name[SEGMENT_NAME_SIZE];
    int rc = 0;

    segment_name(segment->number, segment->salt, name);
    (void)pthread_mutex_lock(&set->lock);
    assert(segment != set->active && segment->n_runs == 0);
    segment->removed = true;
    segment->n_users++;
    (void)pthread_mutex_unlock(&set->lock);
    if (unlinkat(set->dir_fd, name, 0) < 0 && errno != ENOENT) {
        rc = -errno;
    }
    (void)pthread_mutex_lock(&set->lock);
    segment->removed = rc == 0;
    if (rc == 0) {
        size_t at = (size_t)(find_locked(set, segment->number) - set->segments);

        set_changing_locked(set, segment, false);
        set->allocated -= segment->allocated;
        set->n_segments--;
        memmove(set->segments + at, set->segments + at + 1,
                (set->n_segments - at) * sizeof(struct segment *));
        set->dir_dirty = true;
    }
    release_locked(set, segment);
    (void)pthread_mutex_unlock(&set->lock);
    return rc;
}

static uint64_t measure_locked(struct segment_set *set, struct segment *segment)
{
    char name[SEGMENT_NAME_SIZE];
    struct stat status;

    if (!segment->measured) {
        segment_name(segment->number, segment->salt, name);
        if (fstatat(set->dir_fd, name, &status, 0) == 0) {
            set_allocated_locked(set, segment, (uint64_t)status.st_blocks * 512,
                                 (uint64_t)status.st_size);
            segment->measured = !segment->dirty;
        }
    }
    return segment->allocated;
}

uint64_t segment_set_measure(struct segment_set *set, struct segment *segment)
{
    LOCK_GUARD(&set->lock);
    return measure_locked(set, segment);
}

void segment_set_remeasure(struct segment_set *set, uint64_t number)
{
    struct segment *segment = segment_set_find(set, number);

    (void)pthread_mutex_lock(&set->lock);
    segment->measured = false;
    (void)pthread_mutex_unlock(&set->lock);
    (void)segment_set_measure(set, segment);
}

/* Nothing may be reserved beyond the tail. Releases the lock meanwhile. */
static void free_beyond_tail_locked(struct segment_set *set,
                                    struct segment *segment)
{
    off_t end = direct_align(segment->tail);

    if (use_locked(set, segment) == 0) {
        (void)pthread_mutex_unlock(&set->lock);
        (void)fallocate(segment->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                        end, 8 * (off_t)SEGMENT_SIZE_MAX);
        (void)pthread_mutex_lock(&set->lock);
        segment->measured = false;
        (void)measure_locked(set, segment);
        release_locked(set, segment);
    }
}

/* Returns false if the segment may still grow. Releases the lock meanwhile. */
static bool trim_locked(struct segment_set *set, struct segment *segment)
{
    bool is_idle;

    (void)segment_set_completed_locked(set, segment, &is_idle);
    if (segment == set->active || !is_idle) {
        return false;
    }
    free_beyond_tail_locked(set, segment);
    return true;
}

void segment_set_trim_active(struct segment_set *set)
{
    LOCK_GUARD(&set->lock);
    assert(!set->is_trimming);
    if (set->fs_type == XFS_SUPER_MAGIC && set->active != nullptr &&
        !set->active->dirty && set->active->n_runs == 0 &&
        TAILQ_EMPTY(&set->reservations)) {
        set->is_trimming = true;
        free_beyond_tail_locked(set, set->active);
        set->is_trimming = false;
        (void)pthread_cond_broadcast(&set->rolled);
    }
}

void segment_set_trim(struct segment_set *set)
{
    LOCK_GUARD(&set->lock);
    for (; set->next_trim <= set->last_number; set->next_trim++) {
        struct segment **found = find_locked(set, set->next_trim);

        if (found != nullptr && !trim_locked(set, *found)) {
            break;
        }
    }
}

void segment_set_mark_covered(struct segment_set *set, struct segment *segment)
{
    LOCK_GUARD(&set->lock);
    if (!segment->dirty) {
        (void)measure_locked(set, segment);
        set_changing_locked(set, segment, false);
    }
}

uint64_t segment_set_allocated(struct segment_set *set)
{
    LOCK_GUARD(&set->lock);
    for (struct segment *segment = TAILQ_FIRST(&set->changing);
         segment != nullptr; segment = TAILQ_NEXT(segment, changing_link)) {
        (void)measure_locked(set, segment);
    }
    return set->allocated;
}

static int check_file(const struct segment_set *set,
                      const struct segment *segment,
                      int fd)
{
    uint32_t size = __atomic_load_n(&segment->file_size, __ATOMIC_ACQUIRE);
    char name[SEGMENT_NAME_SIZE];
    struct stat named;
    struct stat opened;

    segment_name(segment->number, segment->salt, name);
    if (fstatat(set->dir_fd, name, &named, 0) < 0) {
        return errno == ENOENT ? -ESTALE : errno == ENOMEM ? 0 : -errno;
    }
    if (fd >= 0 && fstat(fd, &opened) == 0 && opened.st_ino != named.st_ino) {
        return -ESTALE;
    }
    return named.st_size < (off_t)size ? -ESTALE : 0;
}

int segment_set_check_files(struct segment_set *set, size_t n)
{
    int rc = 0;

    (void)pthread_mutex_lock(&set->lock);
    for (size_t i = 0; i < n && i < set->n_segments && rc == 0; i++) {
        struct segment *segment;
        int fd;

        set->next_check = (set->next_check + 1) % set->n_segments;
        segment = set->segments[set->next_check];
        segment->n_users++;
        fd = segment->fd;
        (void)pthread_mutex_unlock(&set->lock);
        rc = check_file(set, segment, fd);
        (void)pthread_mutex_lock(&set->lock);
        rc = segment->removed ? 0 : rc;
        release_locked(set, segment);
    }
    (void)pthread_mutex_unlock(&set->lock);
    return rc;
}
