/* A client and its parent each hold the FUSE device and the origin of their
 * mount (fusefs/process/succession.h). The parent stands in while a crashed
 * client is being replaced. */
#include "fusefs/process/siblings.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/local_dir.h"
#include "common/thread/process.h"
#include "fusefs/process/succession.h"

/* The ledger has the same name as the origin, but at least this size. */
constexpr int ORIGIN_SIZE_MAX = 1 << 20;

struct search {
    uint64_t cluster;
    sibling_visitor *visit;
    void *context;
};

static int copy_fd(int process, int fd)
{
    int copy = (int)syscall(SYS_pidfd_getfd, process, fd, 0);

    return copy >= 0 ? copy : -errno;
}

int siblings_copy_fd(pid_t pid, int fd)
{
    int process = (int)syscall(SYS_pidfd_open, pid, 0);
    int copy = process >= 0 ? copy_fd(process, fd) : -errno;

    if (process >= 0) {
        (void)close(process);
    }
    return copy;
}

/* -------------------------------------------------------------- one process */

static bool has_client_name(pid_t pid)
{
    char name[32];

    (void)process_read(pid, "comm", name, sizeof name);
    return strcmp(name, "gabion-fusefs\n") == 0 ||
           strcmp(name, "gabion-respawn\n") == 0;
}

/* Any user can give a set-user-ID program that name, so the real id counts. */
static bool has_same_user(pid_t pid)
{
    char status[512];
    char line[48];

    (void)process_read(pid, "status", status, sizeof status);
    (void)snprintf(line, sizeof line, "\nUid:\t%u\t%u\t", (unsigned)getuid(),
                   (unsigned)geteuid());
    return strstr(status, line) != nullptr;
}

/* A parent that has been killed leaves its client to some other process. */
pid_t siblings_find_top(const struct sibling *sibling)
{
    char status[512];
    pid_t parent;

    (void)process_read(sibling->pid, "status", status, sizeof status);
    parent = (pid_t)process_status_number(status, "\nPPid:");
    return has_client_name(parent) ? parent : sibling->pid;
}

/* A kernel without this kind of namespace has no link for either process. */
static bool shares_namespace(pid_t pid, const char *kind)
{
    struct stat namespaces[2] = { { 0 }, { 0 } };
    const pid_t pids[2] = { getpid(), pid };

    for (size_t i = 0; i < 2; i++) {
        char path[64];

        (void)snprintf(path, sizeof path, "/proc/%d/ns/%s", pids[i], kind);
        (void)stat(path, &namespaces[i]);
    }
    return namespaces[0].st_ino == namespaces[1].st_ino;
}

/* The process may truncate the file, so it is not mapped. */
static bool read_origin(int fd,
                        uint64_t cluster,
                        struct mountpoint_line *ret_mount)
{
    const Gabion__MountOrigin *origin = nullptr;
    struct arena arena = { 0 };
    struct stat file;
    bool is_wanted;

    if (fstat(fd, &file) == 0 && file.st_size > 0 &&
        file.st_size < ORIGIN_SIZE_MAX) {
        size_t size = (size_t)file.st_size;
        uint8_t *bytes = ARENA_NEW(&arena, uint8_t, size);

        if (pread(fd, bytes, size, 0) == file.st_size) {
            origin = arena_unpack(&arena, &gabion__mount_origin__descriptor,
                                  bytes, size);
        }
    }
    is_wanted =
        origin != nullptr && origin->format == SUCCESSION_FORMAT &&
        (cluster == SIBLINGS_ANY_CLUSTER || origin->cluster == cluster) &&
        !origin->is_by_descriptor;
    if (is_wanted) {
        ret_mount->device_major = origin->device_major;
        ret_mount->device_minor = origin->device_minor;
        (void)snprintf(ret_mount->path, sizeof ret_mount->path, "%s",
                       origin->mountpoint);
    }
    arena_close(&arena);
    return is_wanted;
}

/* Returns whether the process has a wanted origin. Sets `sibling->device`,
 * which the caller closes in any case. */
static bool read_fds(uint64_t cluster, struct sibling *sibling)
{
    bool has_origin = false;
    char path[64];

    assert(sibling->device < 0);
    (void)snprintf(path, sizeof path, "/proc/%d/fd", sibling->pid);
    LOCAL_DIR(fds, AT_FDCWD, path);
    while (local_dir_next(&fds)) {
        int fd = (int)strtol(fds.name, nullptr, 10);
        char target[32] = "";

        if (readlinkat(fds.fd, fds.name, target, sizeof target - 1) < 0) {
            continue;
        }
        target[strcspn(target, " ")] = '\0'; /* before "(deleted)" */
        if (sibling->device < 0 && strcmp(target, "/dev/fuse") == 0) {
            sibling->device = copy_fd(sibling->process, fd);
        } else if (!has_origin && strcmp(target, "/memfd:gabion") == 0 &&
                   (fd = copy_fd(sibling->process, fd)) >= 0) {
            has_origin = read_origin(fd, cluster, &sibling->mount);
            (void)close(fd);
        }
    }
    return has_origin;
}

/* A device without a filesystem reports an error to poll(2). */
bool siblings_has_ended(const struct sibling *sibling)
{
    struct pollfd polled[] = { { .fd = sibling->process, .events = POLLIN },
                               { .fd = sibling->device } };

    assert(sibling->process >= 0 && sibling->device >= 0);
    return TEMP_FAILURE_RETRY(poll(polled, 2, 0)) > 0;
}

/* The pidfd precedes the checks, so no later process with this id can give a
 * descriptor. */
static void examine(const struct search *search, pid_t pid)
{
    int process = (int)syscall(SYS_pidfd_open, pid, 0);
    struct sibling sibling = { .pid = pid, .process = process, .device = -1 };

    if (process < 0) {
        return;
    }
    if (has_same_user(pid) && shares_namespace(pid, "pid") &&
        shares_namespace(pid, "net") && shares_namespace(pid, "user") &&
        read_fds(search->cluster, &sibling) && sibling.device >= 0 &&
        !siblings_has_ended(&sibling)) {
        sibling.shares_table = shares_namespace(pid, "mnt");
        search->visit(search->context, &sibling);
    }
    if (sibling.device >= 0) {
        (void)close(sibling.device);
    }
    (void)close(process);
}

void siblings_visit(uint64_t cluster, sibling_visitor *visit, void *context)
{
    const struct search search = { cluster, visit, context };
    LOCAL_DIR(processes, AT_FDCWD, "/proc");

    while (local_dir_next(&processes)) {
        pid_t pid = (pid_t)strtol(processes.name, nullptr, 10);

        if (pid > 0 && pid != getpid() && has_client_name(pid)) {
            examine(&search, pid);
        }
    }
}
