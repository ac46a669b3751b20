/* A lock is one byte of the file claims/.locks, at a hash of its key. It
 * belongs to an open file description, so it excludes the threads of this
 * process as it does a controller on another machine, and a killed process
 * leaves none. */
#include "csi/call/call.h"

#include <assert.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "cli/local_path.h"
#include "common/clock.h"
#include "common/config/mountpoint_line.h"
#include "common/crypto/digest.h"
#include "common/thread/backoff.h"

#define LOCKS CLAIMS "/.locks"
constexpr int LOCK_WAIT_MS = 3000;
constexpr int LOCK_POLL_MS = 50;

void call_init(struct call *call, const struct driver *driver)
{
    *call = (struct call){ .driver = driver, .directory = -1, .locks = -1 };
}

void call_close(struct call *call)
{
    arena_close(&call->arena);
}

int call_fail_system(struct call *call,
                     int error,
                     const char *verb,
                     const char *path)
{
    assert(error > 0);
    if (error == ENOTCONN || error == ECONNABORTED) {
        return CALL_FAIL(call, -EHOSTUNREACH,
                         "cannot %s %s: the client of the mount has ended",
                         verb, path);
    }
    errmsg_set(&call->msg, "cannot %s %s: %s", verb, path,
               strerrordesc_np(error));
    if (error == ENOSPC || error == EDQUOT) {
        return -ENOSPC;
    }
    return error == ETIMEDOUT || error == EHOSTUNREACH ? -EHOSTUNREACH : -EIO;
}

int call_require(struct call *call, const char *field, const char *value)
{
    return value[0] != '\0' ? 0
                            : CALL_FAIL(call, -EINVAL, "%s is missing", field);
}

static void close_kept(void *fd)
{
    (void)close(*(int *)fd);
}

int call_keep(struct call *call, int fd)
{
    if (fd >= 0) {
        int *kept = ARENA_NEW(&call->arena, int, 1);

        *kept = fd;
        arena_defer(&call->arena, close_kept, kept);
    }
    return fd;
}

/* This examines the descriptor and not its path, which may meanwhile lead to
 * another mount. */
static bool is_on_gabion(int fd)
{
    struct mountpoint_line line;

    return mountpoint_find_of(fd, "", &line) && mountpoint_is_gabion(&line);
}

int call_enter(struct call *call)
{
    const char *path = call->driver->directory;
    int fd = call_keep(call, open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    struct local_path local;

    if (fd < 0 && errno != ENOENT) {
        return call_fail_system(call, errno, "open", path);
    }
    if (fd < 0 || !is_on_gabion(fd) ||
        local_path_translate(path, &local, nullptr) != 0 ||
        local.hosts[0] == '\0') {
        return CALL_FAIL(call, -EBUSY,
                         "%s is not a directory on a Gabion mount: start the "
                         "mount of this machine",
                         path);
    }
    call->directory = fd;
    call->hosts = arena_strdup(&call->arena, local.hosts);
    call->cluster_path =
        arena_strdup(&call->arena, local.path[1] != '\0' ? local.path : "");
    return 0;
}

int call_check_mounted(struct call *call)
{
    assert(call->directory >= 0);
    return is_on_gabion(call->directory)
               ? 0
               : CALL_FAIL(call, -EHOSTUNREACH, "%s was unmounted meanwhile",
                           call->driver->directory);
}

int call_open(struct call *call, const char *path)
{
    struct open_how how = {
        .flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC,
        .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV,
    };
    int fd;

    assert(call->directory >= 0);
    fd = call_keep(call, (int)syscall(SYS_openat2, call->directory, path, &how,
                                      sizeof how));
    if (fd >= 0) {
        return fd;
    }
    if (errno == ENOENT || errno == ENOTDIR || errno == ELOOP ||
        errno == EXDEV) {
        return CALL_FAIL(
            call, -ENOENT, "%s/%s %s", call->driver->directory, path,
            errno == ENOENT ? "does not exist"
                            : "is a file, or has a link or mount in its path");
    }
    return call_fail_system(call, errno, "open", path);
}

/* Returns 0 or a positive errno. */
static int set_lock(const struct call *call, const char *key, short type)
{
    struct flock lock = { .l_type = type, .l_whence = SEEK_SET, .l_len = 1 };
    uint8_t digest[DIGEST_SHA256_SIZE];

    if (digest_compute(DIGEST_SHA256, key, strlen(key), digest) != 0) {
        return ENOMEM;
    }
    for (size_t i = 0; i < sizeof lock.l_start - 1; i++) {
        lock.l_start = lock.l_start << 8 | digest[i];
    }
    return fcntl(call->locks, F_OFD_SETLK, &lock) == 0 ? 0 : errno;
}

static int open_locks(struct call *call)
{
    if (mkdirat(call->directory, CLAIMS, 0700) != 0 && errno != EEXIST) {
        return call_fail_system(call, errno, "create", CLAIMS);
    }
    call->locks = call_keep(
        call, openat(call->directory, LOCKS,
                     O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
    return call->locks >= 0 ? 0 : call_fail_system(call, errno, "open", LOCKS);
}

int call_lock(struct call *call, const char *key, bool waits)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + LOCK_WAIT_MS, LOCK_POLL_MS);
    int rc = call->locks >= 0 ? 0 : open_locks(call);
    int error;

    if (rc != 0) {
        return rc;
    }
    do {
        error = set_lock(call, key, F_WRLCK);
    } while (error == EAGAIN && waits && backoff_wait(&backoff) == 0);
    if (error == EAGAIN) {
        return CALL_FAIL(call, -EAGAIN, "an operation on %s is in progress",
                         key);
    }
    return error == 0 ? 0 : call_fail_system(call, error, "lock", key);
}

void call_unlock(struct call *call, const char *key)
{
    assert(call->locks >= 0);
    (void)set_lock(call, key, F_UNLCK); /* otherwise it ends with the call */
}

void *call_new_message(struct call *call,
                       const ProtobufCMessageDescriptor *type)
{
    void *message = arena_alloc(&call->arena, type->sizeof_message);

    protobuf_c_message_init(type, message);
    return message;
}
