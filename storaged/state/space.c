#include "storaged/state/space.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "storaged/state/set_aside.h"

/* How long the free space figure is cached. */
constexpr int CACHE_MS = 200;

/* Nodes on one filesystem would each spend the whole budget, and thus what is
 * set aside. So while anything is, a smaller budget is not cached. */
constexpr uint64_t SHARED_BUDGET_MIN = UINT64_C(4) << 30;

/* What is set aside needs this fraction more for headers and metadata. */
constexpr unsigned OVERHEAD_DIVISOR = 128;

/* Other puts that are in flight can overdraw it, so its own puts may use this
 * fraction of the reserve. That is half of what makes_room allows. */
constexpr unsigned OVERDRAFT_DIVISOR = 8;

/* Small synced writes also grow the write-ahead logs, by up to this much. */
constexpr uint64_t LOGS_SIZE = UINT64_C(6) << 20;

static uint64_t above(uint64_t bytes, uint64_t floor)
{
    return bytes > floor ? bytes - floor : 0;
}

/* On a small disk, the overdraft does not cover the logs. */
static uint64_t room_for_logs(const struct space *space, uint64_t granted)
{
    return MIN(granted, above(LOGS_SIZE, space->reserve / OVERDRAFT_DIVISOR));
}

int space_measure(struct space *space, struct space_usage *ret_figures)
{
    struct statvfs fs;
    uint64_t kept = space->reserve - space->reserve / 4;
    uint64_t granted = set_aside_total(space->aside);
    uint64_t aside = granted + room_for_logs(space, granted);
    uint64_t free_bytes;

    if (fstatvfs(space->fd, &fs) < 0) {
        return -errno;
    }
    free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
    ret_figures->total = (uint64_t)fs.f_blocks * fs.f_frsize;
    ret_figures->available =
        above(free_bytes, space->reserve + aside + aside / OVERHEAD_DIVISOR);
    ret_figures->headroom = above(free_bytes, kept);
    ret_figures->reserved =
        aside > 0 ? above(free_bytes,
                          space->reserve - space->reserve / OVERDRAFT_DIVISOR)
                  : 0;
    ret_figures->is_overdrawn = granted > above(free_bytes, space->reserve);
    return 0;
}

static int refresh_locked(struct space *space,
                          int64_t now_ms,
                          uint64_t *ret_headroom)
{
    struct space_usage figures = { 0 };
    int rc = space_measure(space, &figures);

    *ret_headroom = figures.headroom;
    if (rc == 0) {
        space->budget = figures.available;
        space->refreshed_ms = now_ms;
    }
    return rc;
}

int space_init(struct space *space, int fd, uint64_t reserve)
{
    uint64_t headroom;

    space->fd = fd;
    space->reserve = reserve;
    space->aside = nullptr;
    (void)pthread_mutex_init(&space->lock, nullptr);
    return refresh_locked(space, clock_mono_ms(), &headroom);
}

void space_close(struct space *space)
{
    (void)pthread_mutex_destroy(&space->lock);
}

int space_take(struct space *space, uint64_t size, bool makes_room)
{
    int64_t now_ms = clock_mono_ms();
    uint64_t headroom = 0;
    int rc = 0;

    LOCK_GUARD(&space->lock);
    if (space->budget < size || now_ms - space->refreshed_ms > CACHE_MS ||
        (space->aside != nullptr && space->aside->total > 0 &&
         space->budget < SHARED_BUDGET_MIN + space->aside->total)) {
        rc = refresh_locked(space, now_ms, &headroom);
    }
    if (rc == 0 && space->budget >= size) {
        space->budget -= size;
    } else if (rc == 0 && (!makes_room || headroom < size)) {
        rc = -ENOSPC;
    }
    return rc;
}

uint64_t space_available(struct space *space)
{
    uint64_t bytes = 0;

    if (space_take(space, 0, false) == 0) {
        (void)pthread_mutex_lock(&space->lock);
        bytes = space->budget;
        (void)pthread_mutex_unlock(&space->lock);
    }
    return bytes;
}

/* FNV-1a. */
static uint64_t hash_bytes(uint64_t hash, const void *bytes, size_t size)
{
    const uint8_t *at = bytes;

    for (size_t i = 0; i < size; i++) {
        hash = (hash ^ at[i]) * 0x100000001b3u;
    }
    return hash;
}

/* A machine without a machine id is identified by its boot id. */
static uint64_t hash_machine(uint64_t hash)
{
    static const char *const paths[] = { "/etc/machine-id",
                                         "/proc/sys/kernel/random/boot_id" };

    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        char text[64];
        int fd = open(paths[i], O_RDONLY | O_CLOEXEC);
        ssize_t n = fd >= 0 ? read(fd, text, sizeof text) : -1;

        if (fd >= 0) {
            (void)close(fd);
        }
        if (n > 0) {
            return hash_bytes(hash, text, (size_t)n);
        }
    }
    return hash;
}

int space_identity(int fd, uint64_t *ret_identity)
{
    uint64_t hash = hash_machine(0xcbf29ce484222325u);
    struct statfs fs;
    struct stat status;

    if (fstat(fd, &status) < 0 || fstatfs(fd, &fs) < 0) {
        return -errno;
    }
    hash = hash_bytes(hash, &status.st_dev, sizeof status.st_dev);
    hash = hash_bytes(hash, &fs.f_fsid, sizeof fs.f_fsid);
    *ret_identity = hash != 0 ? hash : 1;
    return 0;
}
