#include "fusefs/process/succession.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "fusefs/options/options.h"

#include "client/ledger/ledger.h"

/* Earlier releases refuse this option, and so never mount a second time. */
#define OPTION "--take-over="

/* The path keeps its symbolic links, which an upgrade may change. */
static void begin_origin(struct succession *succession)
{
    struct arena *arena = &succession->arena;
    const char *program = (const char *)getauxval(AT_EXECFN);
    char directory[PATH_MAX];
    Gabion__MountOrigin *origin = SAVED_NEW(arena, mount_origin);

    origin->format = SUCCESSION_FORMAT;
    if (getcwd(directory, sizeof directory) != NULL) {
        origin->directory = arena_strdup(arena, directory);
    }
    origin->program =
        program[0] == '/'
            ? arena_strdup(arena, program)
            : arena_printf(arena, "%s/%s", origin->directory, program);
    succession->origin = origin;
}

static void parse_fds(struct succession *succession, char *list)
{
    for (size_t i = 0; i < SUCCESSION_N_FDS && *list != '\0'; i++) {
        long fd = strtol(list, &list, 10);

        if (fd > STDERR_FILENO && fd <= INT_MAX &&
            fcntl((int)fd, F_SETFD, FD_CLOEXEC) == 0) {
            succession->fds[i] = (int)fd;
        }
        list += *list == ',';
    }
}

int succession_init(struct succession *succession,
                    int argc,
                    char **argv,
                    struct errmsg *msg)
{
    *succession = (struct succession){ .argc = argc, .argv = argv };
    for (size_t i = 0; i < SUCCESSION_N_FDS; i++) {
        succession->fds[i] = -1;
    }
    if (argc < 2 || strncmp(argv[1], OPTION, strlen(OPTION)) != 0) {
        begin_origin(succession);
        return 0;
    }
    parse_fds(succession, argv[1] + strlen(OPTION));
    argv[1] = argv[0];
    succession->argc--;
    succession->argv++;
    succession->is_successor = true;
    succession->origin =
        succession_read(succession->fds[SUCCESSION_ORIGIN],
                        &gabion__mount_origin__descriptor, &succession->arena);
    if (succession->origin == NULL) {
        errmsg_set(msg,
                   "only a running mount can use " OPTION "; see --upgrade");
        return -EINVAL;
    }
    if (succession->origin->format != SUCCESSION_FORMAT) {
        errmsg_set(msg,
                   "this release cannot take over a mount of format %u; mount "
                   "it again",
                   succession->origin->format);
        return -EPROTO;
    }
    return 0;
}

static void keep_conf(struct succession *succession, const char *path)
{
    ProtobufCBinaryData *conf = &succession->origin->conf;
    struct stat status;
    FILE *file = stat(path, &status) == 0 && status.st_size > 0
                     ? fopen(path, "re")
                     : NULL;

    if (file != NULL) {
        conf->data =
            ARENA_NEW(&succession->arena, uint8_t, (size_t)status.st_size);
        conf->len = fread(conf->data, 1, (size_t)status.st_size, file);
        (void)fclose(file);
    }
}

static int parse_with_kept_conf(struct succession *succession,
                                struct options *options,
                                struct errmsg *msg)
{
    const Gabion__MountOrigin *origin = succession->origin;
    int fd = memfd_create("client.conf", MFD_CLOEXEC);
    int rc;

    if (fd < 0) {
        return -errno;
    }
    rc = fd_pwrite_all(fd, origin->conf.data, origin->conf.len, 0);
    if (rc == 0) {
        options_clear(options);
        rc = options_parse_in(
            options, origin->directory,
            arena_printf(&succession->arena, "/proc/self/fd/%d", fd),
            succession->argc, succession->argv, msg);
    }
    (void)close(fd);
    return rc;
}

/* A default identity that is installed later is not for this mount. */
static int apply_default_identity(struct succession *succession,
                                  struct options *options,
                                  struct errmsg *msg)
{
    Gabion__MountOrigin *origin = succession->origin;
    char *found = !succession->is_successor
                      ? options_find_default_identity(options)
                      : NULL;
    int rc = 0;

    if (found != NULL) {
        origin->default_identity = arena_strdup(&succession->arena, found);
        free(found);
    }
    if (origin->default_identity[0] != '\0') {
        rc = options_set_default_identity(options, origin->default_identity);
    }
    if (rc != 0) {
        errmsg_set(msg, "out of memory");
    }
    return rc;
}

int succession_parse_options(struct succession *succession,
                             struct options *options,
                             struct errmsg *msg)
{
    bool is_first = !succession->is_successor;
    int rc = options_parse_in(options,
                              is_first ? NULL : succession->origin->directory,
                              NULL, succession->argc, succession->argv, msg);

    if (rc == 0 && is_first && options->respawn) {
        keep_conf(succession, options_conf_path(options));
    } else if (rc != 0 && !is_first && succession->fds[SUCCESSION_PEER] < 0) {
        rc = parse_with_kept_conf(succession, options, msg);
    }
    return rc != 0 ? rc : apply_default_identity(succession, options, msg);
}

void succession_close_fd(struct succession *succession,
                         enum succession_fd which)
{
    if (succession->fds[which] >= 0) {
        (void)close(succession->fds[which]);
        succession->fds[which] = -1;
    }
}

/* Whether a memfd can grow to this size. RLIMIT_FSIZE applies to it. */
static bool allow_size(size_t size)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_FSIZE, &limit) != 0 || limit.rlim_cur >= size) {
        return true;
    }
    limit.rlim_cur = size;
    return setrlimit(RLIMIT_FSIZE, &limit) == 0;
}

/* Anonymous memory is no file that grows. Only root gets a descriptor of it.
 * Returns that, or -1. */
static int open_anonymous(size_t size)
{
    char *bytes = mmap(NULL, size, PROT_READ | PROT_WRITE,
                       MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    char path[80];
    int fd;

    if (bytes == MAP_FAILED) {
        return -1;
    }
    (void)snprintf(path, sizeof path,
                   "/proc/self/map_files/%" PRIxPTR "-%" PRIxPTR,
                   (uintptr_t)bytes, (uintptr_t)bytes + size);
    fd = open(path, O_RDWR | O_CLOEXEC);
    (void)munmap(bytes, size);
    return fd;
}

int succession_new_file(struct succession *succession, enum succession_fd which)
{
    if (which == SUCCESSION_LEDGER && !allow_size(ledger_capacity())) {
        succession->fds[which] = open_anonymous(ledger_capacity());
        return succession->fds[which] >= 0 ? 0 : -EFBIG;
    }
    succession->fds[which] = memfd_create("gabion", MFD_CLOEXEC);
    return succession->fds[which] >= 0 ? 0 : -errno;
}

int succession_new_socket(struct succession *succession,
                          enum succession_fd which,
                          int *ret_other)
{
    int pair[2];

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) {
        return -errno;
    }
    succession->fds[which] = pair[0];
    *ret_other = pair[1];
    return 0;
}

int succession_write(int fd, const ProtobufCMessage *message)
{
    uint8_t *bytes = malloc(protobuf_c_message_get_packed_size(message));
    int rc = bytes != NULL && ftruncate(fd, 0) == 0
                 ? fd_pwrite_all(fd, bytes,
                                 protobuf_c_message_pack(message, bytes), 0)
                 : -ENOMEM;

    free(bytes);
    return rc;
}

void *succession_read(int fd,
                      const ProtobufCMessageDescriptor *type,
                      struct arena *arena)
{
    struct stat file;
    void *message = NULL;
    void *bytes = fstat(fd, &file) == 0
                      ? mmap(NULL, (size_t)file.st_size, PROT_READ,
                             MAP_SHARED | MAP_POPULATE, fd, 0)
                      : MAP_FAILED;

    if (bytes != MAP_FAILED) {
        message = arena_unpack(arena, type, bytes, (size_t)file.st_size);
        (void)munmap(bytes, (size_t)file.st_size);
    }
    return message;
}

/* The successor also inherits the pipe of fusefs/process/auto_unmount.h. */
int succession_spawn(const struct succession *succession,
                     const char *program,
                     pid_t *ret_pid)
{
    struct arena arena = { 0 };
    char **argv = ARENA_NEW(&arena, char *, (size_t)succession->argc + 2);
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attr;
    sigset_t none;
    int rc = 0;

    memcpy(argv + 1, succession->argv, (size_t)succession->argc * sizeof *argv);
    argv[0] = argv[1];
    argv[1] = arena_strdup(&arena, OPTION);
    (void)sigemptyset(&none);
    (void)posix_spawnattr_init(&attr);
    (void)posix_spawnattr_setsigmask(&attr, &none);
    (void)posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETPGROUP |
                                              POSIX_SPAWN_SETSIGMASK);
    (void)posix_spawn_file_actions_init(&files);
    for (size_t i = 0; rc == 0 && i < SUCCESSION_N_FDS; i++) {
        int fd = succession->fds[i];

        argv[1] = arena_printf(&arena, "%s%s%d", argv[1], i > 0 ? "," : "", fd);
        rc = fd >= 0 ? posix_spawn_file_actions_adddup2(&files, fd, fd) : 0;
    }
    if (rc == 0) {
        rc = posix_spawn(ret_pid, program, &files, &attr, argv, environ);
    }
    (void)posix_spawn_file_actions_destroy(&files);
    (void)posix_spawnattr_destroy(&attr);
    arena_close(&arena);
    return -rc;
}

bool succession_is_connected(const struct succession *succession)
{
    struct pollfd device = { .fd = succession->fds[SUCCESSION_DEVICE] };

    return device.fd >= 0 && poll(&device, 1, 0) <= 0;
}
