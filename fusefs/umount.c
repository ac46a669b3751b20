/* umount.fuse.gabion: the helper that umount(8) runs for a Gabion filesystem.
 *
 * The kernel unmounts without letting FUSE flush first, and gabion-fusefs
 * continues to flush after umount(2) has returned. A system shutdown could stop
 * the network meanwhile. So this helper first requests a flush, and leaves the
 * filesystem mounted if that fails. It then runs umount(8), and waits for
 * gabion-fusefs to exit.
 *
 * With -l or -f it does not flush or wait. */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/config/mountpoint_line.h"
#include "common/err.h"
#include "common/thread/spawn.h"
#include "fusefs/ops/flush_request.h"
#include "fusefs/ops/sync_gate_call.h"
#include "fusefs/system/bdi.h"

/* Exit codes of mount(8). */
enum : int {
    EXIT_USAGE = 1,
    EXIT_SYSTEM = 2,
    EXIT_UMOUNT = 32,
};

/* How long a gate that has been stopped delays the command. */
constexpr int GATE_MS = 10000;

/* The arguments: DIR [-flnrv] [-N NAMESPACE] [-t TYPE]. */
struct arguments {
    const char *dir;  /* borrowed from argv */
    bool skips_flush; /* -l, -f, or -N (another mount namespace) */
};

/* The process that serves the mount. */
struct server {
    int fd;       /* its pidfd; -1: do not wait for it */
    int gate_fd;  /* that of its child GATE_NAME; -1: none */
    int bdi_fd;   /* the filesystem's directory in sysfs; -1: none */
    dev_t device; /* of the filesystem */
};

static bool parse_arguments(int argc,
                            char *const *argv,
                            struct arguments *ret_arguments)
{
    int letter;

    *ret_arguments = (struct arguments){ .dir = nullptr };
    while ((letter = getopt(argc, argv, "flnrvN:t:")) != -1) { /* NOLINT */
        if (letter == '?') {
            return false;
        }
        ret_arguments->skips_flush |= strchr("flN", letter) != nullptr;
    }
    ret_arguments->dir = argv[optind];
    return optind + 1 == argc;
}

/* ------------------------------------------------------------------- before */

/* Returns a pidfd of the client's child GATE_NAME, or -1. */
static int open_gate(int client)
{
    glob_t files = { .gl_pathc = 0 };
    int fd = -1;

    (void)glob("/proc/[1-9]*/stat", GLOB_NOSORT, nullptr, &files); /* NOLINT */
    for (size_t i = 0; i < files.gl_pathc && fd < 0; i++) {
        FILE *file = fopen(files.gl_pathv[i], "re");
        int pid;
        int parent;

        if (file == nullptr) {
            continue;
        }
        /* The kernel has written the numbers. NOLINTNEXTLINE */
        if (fscanf(file, "%d (" GATE_NAME ") %*c %d", &pid, &parent) == 2 &&
            parent == client) {
            fd = (int)syscall(SYS_pidfd_open, pid, 0);
        }
        (void)fclose(file);
    }
    globfree(&files);
    return fd;
}

/* Parse the reply to the flush request. Returns false if it is an error
 * message. */
static bool find_server(const char *reply, struct server *ret_server)
{
    unsigned long long namespace;
    struct stat own = { 0 };
    int pid;

    if (sscanf(reply, FLUSH_REPLY_FORMAT, &pid, &namespace) != 2) { /* NOLINT */
        return false;
    }
    if (stat("/proc/self/ns/pid", &own) == 0 && own.st_ino == namespace) {
        ret_server->fd = (int)syscall(SYS_pidfd_open, pid, 0);
        ret_server->gate_fd = open_gate(pid);
    }
    return true;
}

/* Request the flush, and identify the client process. If the request fails
 * because the client has died or the caller lacks permission, leave the mount
 * to umount(8). Returns whether to unmount. */
static bool save(const char *dir, struct server *ret_server)
{
    char reply[sizeof(struct errmsg)];
    struct statx root;
    ssize_t n = getxattr(dir, FLUSH_REQUEST_XATTR, reply, sizeof reply - 1);

    if (n < 0 || statx(AT_FDCWD, dir, AT_STATX_DONT_SYNC, 0, &root) != 0) {
        return true;
    }
    reply[n] = '\0';
    ret_server->device = makedev(root.stx_dev_major, root.stx_dev_minor);
    ret_server->bdi_fd = bdi_open(ret_server->device);
    if (find_server(reply, ret_server)) {
        return true;
    }
    (void)fprintf(stderr,
                  "umount: %s: %s; it is still mounted ('umount -l' unmounts "
                  "it and may lose the unsaved changes)\n",
                  dir, reply);
    return false;
}

/* -------------------------------------------------------------------- after */

/* Run "umount -i", which calls no helper, with our arguments. Returns its exit
 * code. */
static int unmount(int argc, char **argv)
{
    const char **words = calloc((size_t)argc + 2, sizeof *words);
    int status;

    if (words == nullptr) {
        return EXIT_SYSTEM;
    }
    words[0] = "umount";
    words[1] = "-i";
    memcpy(words + 2, argv + 1, (size_t)argc * sizeof *words);
    status = spawn_run(&(struct spawn){ .argv = words });
    free(words);
    return status >= 0 && WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_SYSTEM;
}

/* The gate keeps the filesystem until it has noticed its last unmount. */
static void await_gate(const struct server *server)
{
    struct pollfd polled = { .fd = server->gate_fd, .events = POLLIN };

    if (server->gate_fd >= 0 && mountpoint_count(server->device) == 0) {
        (void)poll(&polled, 1, GATE_MS);
    }
}

/* If the filesystem is also mounted elsewhere, its client keeps running. */
static bool is_still_mounted(const struct server *server)
{
    return bdi_exists(server->bdi_fd);
}

static void wait_for_end(const struct server *server)
{
    struct pollfd polled = { .fd = server->fd, .events = POLLIN };

    while (poll(&polled, 1, -1) < 0 && errno == EINTR) {
    }
}

/* The mount of a unit lies on a cover (fusefs/unit/cover.h). */
static void remove_cover(const char *dir)
{
    struct mountpoint_line top;

    if (mountpoint_find_of(AT_FDCWD, dir, &top) &&
        strcmp(top.type, MOUNTPOINT_COVER_TYPE) == 0) {
        (void)umount2(dir, MNT_DETACH);
    }
}

int main(int argc, char **argv)
{
    struct arguments arguments;
    struct server server = { .fd = -1, .gate_fd = -1, .bdi_fd = -1 };
    int code;

    if (!parse_arguments(argc, argv, &arguments)) {
        (void)fputs("usage: umount.fuse.gabion DIR [-flnrv]; it is called by "
                    "umount(8)\n",
                    stderr);
        return EXIT_USAGE;
    }
    if (!arguments.skips_flush && !save(arguments.dir, &server)) {
        return EXIT_UMOUNT;
    }
    code = unmount(argc, argv);
    if (code == 0) {
        await_gate(&server);
    }
    if (code == 0 && server.fd >= 0 && !is_still_mounted(&server)) {
        wait_for_end(&server);
    }
    if (code == 0) {
        remove_cover(arguments.dir);
    }
    return code;
}
