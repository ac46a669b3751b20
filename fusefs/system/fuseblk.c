#include "fusefs/system/fuseblk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <linux/loop.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/checksum.h"
#include "common/log.h"
#include "fusefs/ops/channel.h"
#include "fusefs/system/mountpoint.h"

/* Linux 6.18 has protocol 7.45. */
constexpr unsigned FUSEBLK_SYNCS_MINOR = 45;

/* Another process may take a free loop device first, and the kernel frees that
 * of an unmounted filesystem with a delay. */
constexpr unsigned LOOP_ATTEMPTS_MAX = 200;
static const struct timespec loop_pause = { .tv_nsec = 10 * 1000000L };

/* Other programs get the lowest free numbers. The highest of these is valid
 * even with loop.max_part=31. NFS handles depend on both values. */
constexpr unsigned STABLE_FIRST = 1024;
constexpr unsigned STABLE_COUNT = 31744;

constexpr int LOOP_PATH_SIZE = 32;

/* ---------------------------------------------------------------- the kernel
 */

/* The kernel lists its capabilities only in the INIT request of a mount. */
static int read_init(int device, struct fuse_init_in *ret_init)
{
    char number[16];
    const char *const options[] = { "fd",       number,    "rootmode",
                                    "40000",    "user_id", "0",
                                    "group_id", "0",       nullptr };
    uint8_t request[FUSE_MIN_READ_BUFFER] = { 0 };
    int root;
    int rc;

    (void)snprintf(number, sizeof number, "%d", device);
    root = mountpoint_open_private("fuse", options);
    if (root < 0) {
        return root;
    }
    rc = read(device, request, sizeof request) >= 0 ? 0 : -errno;
    memcpy(ret_init, request + sizeof(struct fuse_in_header), sizeof *ret_init);
    (void)close(root);
    return rc;
}

bool fuseblk_gets_syncfs(uint32_t minor)
{
    return minor >= FUSEBLK_SYNCS_MINOR;
}

int fuseblk_is_needed(bool *ret_is_needed, struct errmsg *msg)
{
    struct fuse_init_in init = { 0 };
    int device = open("/dev/fuse", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    int rc = device >= 0 ? read_init(device, &init) : -errno;

    if (device >= 0) {
        (void)close(device);
    }
    if (rc != 0) {
        errmsg_set(msg, "%s",
                   rc == -EPERM ? "that needs a mount by root" : err_text(rc));
        return rc;
    }
    if (!fuseblk_gets_syncfs(init.minor)) {
        errmsg_set(msg, "that needs Linux 6.18 or later");
        return -EOPNOTSUPP;
    }
    *ret_is_needed = (init.flags2 & CHANNEL_HAS_SYNCFS) == 0;
    return 0;
}

/* ---------------------------------------------------------------- the device
 */

unsigned fuseblk_stable_number(uint64_t cluster, const char *mountpoint)
{
    return STABLE_FIRST + checksum_extend_crc32c((uint32_t)cluster, mountpoint,
                                                 strlen(mountpoint)) %
                              STABLE_COUNT;
}

/* Returns the number of a loop device that exists, or -1 with errno set. */
static int find_loop(int control, unsigned wanted)
{
    if (wanted == 0) {
        return ioctl(control, LOOP_CTL_GET_FREE);
    }
    return ioctl(control, LOOP_CTL_ADD, wanted) >= 0 || errno == EEXIST
               ? (int)wanted
               : -1;
}

/* Returns a descriptor, or a negative errno. */
static int take_loop(int control,
                     unsigned wanted,
                     int file,
                     char ret_path[LOOP_PATH_SIZE])
{
    const struct loop_config config = { .fd = (uint32_t)file,
                                        .info.lo_flags = LO_FLAGS_AUTOCLEAR };
    int number = find_loop(control, wanted);
    int fd;

    if (number < 0) {
        return -errno;
    }
    (void)snprintf(ret_path, LOOP_PATH_SIZE, "/dev/loop%d", number);
    fd = open(ret_path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    if (ioctl(fd, LOOP_CONFIGURE, &config) != 0) {
        int rc = -errno;

        (void)close(fd);
        return rc;
    }
    return fd;
}

/* Returns a descriptor of a new, empty loop device, or a negative errno. */
static int open_loop(unsigned wanted, char ret_path[LOOP_PATH_SIZE])
{
    int control = open("/dev/loop-control", O_RDWR | O_CLOEXEC);
    int file = control >= 0 ? memfd_create("gabion", MFD_CLOEXEC) : -1;
    int fd = file >= 0 ? take_loop(control, wanted, file, ret_path) : -errno;

    for (unsigned i = 1;
         i < LOOP_ATTEMPTS_MAX && (fd == -EBUSY || fd == -ENXIO ||
                                   (fd == -ENOENT && wanted != 0 && file >= 0));
         i++) {
        (void)nanosleep(&loop_pause, nullptr);
        fd = take_loop(control, wanted, file, ret_path);
    }
    if (file >= 0) {
        (void)close(file);
    }
    if (control >= 0) {
        (void)close(control);
    }
    return fd;
}

bool fuseblk_stays_busy(unsigned number)
{
    char path[64];

    (void)snprintf(path, sizeof path, "/sys/block/loop%u/loop", number);
    for (unsigned i = 0; i < LOOP_ATTEMPTS_MAX; i++) {
        if (access(path, F_OK) != 0) {
            return false;
        }
        (void)nanosleep(&loop_pause, nullptr);
    }
    return true;
}

void fuseblk_remove(unsigned number)
{
    int control = open("/dev/loop-control", O_RDWR | O_CLOEXEC);

    if (control < 0) {
        return;
    }
    for (unsigned i = 0;
         i < LOOP_ATTEMPTS_MAX && ioctl(control, LOOP_CTL_REMOVE, number) < 0 &&
         errno == EBUSY;
         i++) {
        (void)nanosleep(&loop_pause, nullptr);
    }
    (void)close(control);
}

/* ---------------------------------------------------------------- the source
 */

/* Hosts that do not fit in a file name are left out. */
static int set_source(struct fuseblk *blk,
                      const char *source,
                      const char *subdir)
{
    const char *end = strstr(source, ":/");

    if (end != nullptr && end - source >= NAME_MAX) {
        end = memrchr(source, ',', NAME_MAX);
    }
    return end != nullptr && snprintf(blk->source, sizeof blk->source,
                                      "%.*s:%s%s", (int)(end - source), source,
                                      *subdir != '\0' ? "/" : "",
                                      subdir) < (int)sizeof blk->source
               ? 0
               : -ENAMETOOLONG;
}

/* Change to a private directory in which the source leads to `device`. */
static int link_source(struct fuseblk *blk, const char *device)
{
    int dir = mountpoint_open_private("tmpfs", nullptr);
    int rc = 0;

    if (dir < 0) {
        return dir;
    }
    for (char *slash = strchr(blk->source, '/'); slash != nullptr;
         slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        (void)mkdirat(dir, blk->source, 0700); /* or else the link fails */
        *slash = '/';
    }
    blk->old_cwd_fd = open(".", O_PATH | O_CLOEXEC);
    if (blk->old_cwd_fd < 0 || symlinkat(device, dir, blk->source) != 0 ||
        fchdir(dir) != 0) {
        rc = -errno;
    }
    (void)close(dir);
    return rc;
}

/* ---------------------------------------------------------------------- life
 */

/* Unmounting a fuseblk filesystem waits for the client. If a killed client is
 * the last process of its mount namespace, the kernel unmounts before it has
 * released the client's files, so the client would wait for itself. A
 * descriptor that is never closed keeps the namespace until that release. */
int fuseblk_pin_namespace(void)
{
    /* cppcheck-suppress leakReturnValNotUsed ; open until the process ends */
    return open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC) >= 0 ? 0 : -errno;
}

int fuseblk_init(struct fuseblk *blk,
                 unsigned number,
                 const char *source,
                 const char *subdir,
                 struct errmsg *msg)
{
    char device[LOOP_PATH_SIZE] = "";
    int rc;

    blk->old_cwd_fd = -1;
    blk->device_fd = open_loop(number, device);
    if (blk->device_fd == -EBUSY && number != 0) {
        errmsg_set(msg,
                   "its device %s is in use; stop the programs that still use "
                   "an earlier mount, such as the NFS server",
                   device);
        return -EBUSY;
    }
    if (blk->device_fd < 0) {
        errmsg_set(msg, "cannot create a loop device: %s",
                   err_text(blk->device_fd));
        return blk->device_fd;
    }
    rc = set_source(blk, source, subdir);
    rc = rc != 0 ? rc : link_source(blk, device);
    rc = rc != 0 ? rc : fuseblk_pin_namespace();
    if (rc != 0) {
        errmsg_set(msg, "cannot prepare a fuseblk mount: %s", err_text(rc));
        fuseblk_close(blk);
    }
    return rc;
}

int fuseblk_find_number(unsigned major, unsigned minor, unsigned *ret_number)
{
    char path[64];
    char target[PATH_MAX] = "";
    const char *name;

    (void)snprintf(path, sizeof path, "/sys/dev/block/%u:%u", major, minor);
    name = readlink(path, target, sizeof target - 1) > 0
               ? strstr(target, "/loop")
               : nullptr;
    if (name == nullptr) {
        return -ENODEV;
    }
    *ret_number = (unsigned)strtoul(name + strlen("/loop"), nullptr, 10);
    return 0;
}

int fuseblk_init_again(struct fuseblk *blk,
                       unsigned number,
                       const char *source,
                       const char *subdir)
{
    char device[LOOP_PATH_SIZE];
    int rc = set_source(blk, source, subdir);

    blk->old_cwd_fd = blk->device_fd = -1;
    (void)snprintf(device, sizeof device, "/dev/loop%u", number);
    rc = rc != 0 ? rc : link_source(blk, device);
    if (rc != 0) {
        fuseblk_close(blk);
    }
    return rc;
}

void fuseblk_close(struct fuseblk *blk)
{
    if (blk->old_cwd_fd >= 0) {
        if (fchdir(blk->old_cwd_fd) != 0) {
            log_debug("cannot restore the working directory error=%s",
                      err_text(errno));
        }
        (void)close(blk->old_cwd_fd);
    }
    if (blk->device_fd >= 0) {
        (void)close(blk->device_fd);
    }
}
