/* A mount on top of the cover needs the lock of its root, so no call may wait
 * while it has that lock. With `default_permissions`, and attributes that are
 * never cached, the kernel sends GETATTR before it takes the lock. Only that
 * request and STATFS wait, and all others fail at once. */
#include "fusefs/unit/cover_server.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <linux/fuse.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/thread/process.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/channel.h"
#include "fusefs/system/mountpoint.h"

/* How often the waiting calls are examined. */
constexpr int TICK_MS = 100;

/* The kernel takes no smaller limit, and no file can be written anyway. */
constexpr unsigned WRITE_SIZE_MAX = 4096;

struct waiter {
    uint64_t unique;
    uint32_t thread;
    int64_t deadline_ms;
    bool has_signal;
};

struct waiters {
    struct waiter *all; /* owned */
    size_t n;
};

int cover_server_mount(const char *source, const char *mountpoint)
{
    int device = open("/dev/fuse", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    char options[128];

    if (device < 0) {
        return -errno;
    }
    (void)snprintf(options, sizeof options,
                   "fd=%d,rootmode=40000,user_id=0,group_id=0,allow_other,"
                   "default_permissions",
                   device);
    if (mount(source, mountpoint, MOUNTPOINT_COVER_TYPE, MS_NOSUID | MS_NODEV,
              options) != 0) {
        int rc = -errno;

        (void)close(device);
        return rc;
    }
    return device;
}

/* The programs that examine mount points, or prepare the mount namespace of a
 * service, which may be the one that starts the network. systemd names such a
 * process "(PROGRAM)". */
static bool manages_mounts(uint32_t thread)
{
    static const char *const patterns[] = {
        "systemd*\n", "(*)\n",     "mount*\n",      "umount*\n",  "gabion-*\n",
        "df\n",       "findmnt\n", "fusermount*\n", "realpath\n",
    };
    char name[32];
    bool is_found = false;

    (void)process_read((pid_t)thread, "comm", name, sizeof name);
    for (size_t i = 0; i < sizeof patterns / sizeof *patterns; i++) {
        is_found = is_found || fnmatch(patterns[i], name, 0) == 0;
    }
    return is_found;
}

static void reply(int device, uint64_t unique, void *body, size_t size)
{
    struct fuse_out_header header = { .len = (uint32_t)(sizeof header + size),
                                      .unique = unique };
    const struct iovec parts[] = { { &header, sizeof header }, { body, size } };

    (void)!writev(device, parts, 2);
}

static void reply_synthetic(int device, const struct fuse_in_header *request)
{
    struct fuse_attr_out attr = {
        .attr = { .ino = FUSE_ROOT_ID, .mode = S_IFDIR | 0755, .nlink = 2 }
    };
    struct fuse_statfs_out space = { .st = { .bsize = 4096, .namelen = 255 } };

    if (request->opcode == FUSE_GETATTR) {
        reply(device, request->unique, &attr, sizeof attr);
    } else {
        reply(device, request->unique, &space, sizeof space);
    }
}

static void note_signal(struct waiters *waiters, uint64_t unique)
{
    for (size_t i = 0; i < waiters->n; i++) {
        waiters->all[i].has_signal |= waiters->all[i].unique == unique;
    }
}

static void dispatch(int device,
                     const struct fuse_in_header *request,
                     struct waiters *waiters)
{
    struct fuse_init_out init = { .major = FUSE_KERNEL_VERSION,
                                  .minor = FUSE_KERNEL_MINOR_VERSION,
                                  .max_write = WRITE_SIZE_MAX };
    uint64_t interrupted;

    switch (request->opcode) {
    case FUSE_INIT:
        reply(device, request->unique, &init, sizeof init);
        break;
    case FUSE_INTERRUPT:
        memcpy(&interrupted, request + 1, sizeof interrupted);
        note_signal(waiters, interrupted);
        break;
    case FUSE_GETATTR:
    case FUSE_STATFS:
        if (manages_mounts(request->pid)) {
            reply_synthetic(device, request);
        } else if (ARRAY_GROW(&waiters->all, waiters->n) == 0) {
            waiters->all[waiters->n++] = (struct waiter){
                .unique = request->unique,
                .thread = request->pid,
                .deadline_ms = clock_mono_ms() + COVER_WAIT_MS,
            };
        } else {
            channel_reply(device, request->unique, -ENOMEM);
        }
        break;
    default:
        channel_reply(device, request->unique, -EHOSTDOWN);
    }
}

/* The error with which the call ends now, or 0. After ESTALE, the kernel looks
 * the path up again. */
static int outcome(const struct cover_server *server,
                   const struct waiter *waiter)
{
    int64_t now_ms = clock_mono_ms();

    if (server->is_covered) {
        return -ESTALE;
    }
    if (waiter->has_signal && caller_state(waiter->thread) != CALLER_RUNNING) {
        return -EINTR;
    }
    return now_ms >= waiter->deadline_ms || now_ms >= server->deadline_ms
               ? -EHOSTDOWN
               : 0;
}

static void release(const struct cover_server *server, struct waiters *waiters)
{
    size_t n_kept = 0;

    for (size_t i = 0; i < waiters->n; i++) {
        int rc = outcome(server, &waiters->all[i]);

        if (rc != 0) {
            channel_reply(server->device, waiters->all[i].unique, rc);
        } else {
            waiters->all[n_kept++] = waiters->all[i];
        }
    }
    waiters->n = n_kept;
}

/* The kernel fails a request that does not fit in the buffer. */
static void *serve(void *context)
{
    const struct cover_server *server = context;
    struct pollfd polled = { .fd = server->device, .events = POLLIN };
    struct waiters waiters = { .n = 0 };
    union {
        struct fuse_in_header header;
        char bytes[FUSE_MIN_READ_BUFFER];
    } request;

    while (poll(&polled, 1, waiters.n > 0 ? TICK_MS : -1) < 0 ||
           (polled.revents & POLLERR) == 0) {
        if (read(server->device, &request, sizeof request) > 0) {
            dispatch(server->device, &request.header, &waiters);
        }
        release(server, &waiters);
    }
    free(waiters.all);
    return nullptr;
}

int cover_server_start(struct cover_server *server)
{
    assert(server->device >= 0 && !server->is_covered);
    return -pthread_create(&server->thread, nullptr, serve, server);
}
