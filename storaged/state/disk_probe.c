#include "storaged/state/disk_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"

constexpr int PAGE_BYTES = 4096;
constexpr int LARGE_BYTES = 2 << 20;
constexpr int ATTEMPTS = 3;

/* The number of pages that are tried in turn, and their distance in bytes. */
constexpr unsigned PLACES = 16;
constexpr int PLACE_STRIDE = 65536;

void disk_probe_init(struct disk_probe *probe)
{
    *probe = (struct disk_probe){ .fd = -1 };
}

void disk_probe_close(struct disk_probe *probe)
{
    if (probe->fd >= 0) {
        (void)close(probe->fd);
        probe->fd = -1;
    }
}

/* The lock keeps two probes from opening the same file. */
static int create_file(struct disk_probe *probe, const char *dir)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    int dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc;

    if (dir_fd < 0) {
        return -errno;
    }
    (void)pthread_mutex_lock(&lock);
    probe->fd =
        openat(dir_fd, DISK_PROBE_NAME, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    rc = probe->fd >= 0 ? 0 : -errno;
    (void)unlinkat(dir_fd, DISK_PROBE_NAME, 0);
    (void)pthread_mutex_unlock(&lock);
    (void)close(dir_fd);
    return rc;
}

static int write_and_read(const struct disk_probe *probe)
{
    off_t offset = (off_t)probe->place * PLACE_STRIDE;
    int64_t now_ns = clock_mono_ns();
    uint8_t written[PAGE_BYTES] = { 0 };
    uint8_t found[PAGE_BYTES];
    ssize_t n;

    memcpy(written, &now_ns, sizeof now_ns);
    n = pwrite(probe->fd, written, sizeof written, offset);
    if (n != PAGE_BYTES) {
        return n < 0 ? -errno : -ENOSPC;
    }
    for (off_t i = PAGE_BYTES; probe->is_large && i < LARGE_BYTES && n > 0;
         i += PAGE_BYTES) {
        n = pwrite(probe->fd, written, sizeof written, offset + i);
    }
    if (fdatasync(probe->fd) != 0) {
        return -errno;
    }
    (void)posix_fadvise(probe->fd, 0, 0, POSIX_FADV_DONTNEED);
    n = pread(probe->fd, found, sizeof found, offset);
    if (n < 0) {
        return -errno;
    }
    return n == PAGE_BYTES && memcmp(found, written, sizeof found) == 0 ? 0
                                                                        : -EIO;
}

static bool is_shortage(int rc)
{
    return rc == -ENOSPC || rc == -EDQUOT || rc == -ENOMEM || rc == -EMFILE ||
           rc == -ENFILE;
}

int disk_probe_run(struct disk_probe *probe, const char *dir)
{
    int rc = 0;

    for (int i = 0; i < ATTEMPTS; i++) {
        rc = probe->fd < 0 ? create_file(probe, dir) : 0;
        if (rc == 0) {
            rc = write_and_read(probe);
        }
        /* No account shows the file, and the disk may be nearly full. */
        if (probe->is_large && probe->fd >= 0 &&
            ftruncate(probe->fd,
                      (off_t)probe->place * PLACE_STRIDE + PAGE_BYTES) != 0) {
            disk_probe_close(probe);
        }
        if (rc == 0 || is_shortage(rc)) {
            return 0;
        }
        probe->is_large = false;
        probe->place = (probe->place + 1) % PLACES;
    }
    return rc;
}
