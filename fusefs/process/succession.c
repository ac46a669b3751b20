#include "fusefs/process/succession.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/thread/spawn.h"
#include "fusefs/options/changes.h"
#include "fusefs/options/options.h"
#include "fusefs/system/path_walk.h"

#include "client/ledger/ledger.h"

/* Earlier releases refuse this option, and so never mount a second time. */
#define OPTION "--take-over="

/* A ledger has twice the room that its pieces can take (file_record.c). */
constexpr size_t LEDGER_FILE_SIZE_MIN = (size_t)1 << 30;

/* The path keeps its symbolic links, which an upgrade may change. */
static void begin_origin(struct succession *succession)
{
    struct arena *arena = &succession->arena;
    const char *program = (const char *)getauxval(AT_EXECFN);
    char directory[PATH_MAX];
    Gabion__MountOrigin *origin = SAVED_NEW(arena, mount_origin);

    origin->format = SUCCESSION_FORMAT;
    if (getcwd(directory, sizeof directory) != nullptr) {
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
    *succession =
        (struct succession){ .journal_lock = -1, .argc = argc, .argv = argv };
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
    if (succession->origin == nullptr) {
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
                     : nullptr;

    if (file != nullptr) {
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
                      : nullptr;
    int rc = 0;

    if (found != nullptr) {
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
    const char *directory = is_first ? nullptr : succession->origin->directory;
    int rc =
        options_parse_in(options, directory, is_first ? nullptr : "/dev/null",
                         succession->argc, succession->argv, msg);

    if (is_first) {
        if (rc == 0) {
            keep_conf(succession, options_conf_path(options));
        }
    } else if (succession_would_wait(succession, options_conf_path(options))) {
        rc = parse_with_kept_conf(succession, options, msg);
    } else {
        options_clear(options);
        rc = options_parse_in(options, directory, nullptr, succession->argc,
                              succession->argv, msg);
        if (rc != 0 && succession->fds[SUCCESSION_PEER] < 0) {
            rc = parse_with_kept_conf(succession, options, msg);
        }
    }
    if (rc == 0) {
        rc = changes_apply(options, succession->origin->changed_options, msg);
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

/* RLIMIT_FSIZE applies to a memfd. Raise it as far as a ledger can grow, and
 * return whether it allows one. */
static bool allow_ledger(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_FSIZE, &limit) != 0 ||
        limit.rlim_cur >= ledger_capacity()) {
        return true;
    }
    limit.rlim_cur = MIN(limit.rlim_max, ledger_capacity());
    return setrlimit(RLIMIT_FSIZE, &limit) == 0 &&
           limit.rlim_cur >= MIN(ledger_capacity(), LEDGER_FILE_SIZE_MIN);
}

/* Anonymous memory is no file that grows. Only root gets a descriptor of it.
 * Returns that, or -1. */
static int open_anonymous(size_t size)
{
    char *bytes = mmap(nullptr, size, PROT_READ | PROT_WRITE,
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
    if (which == SUCCESSION_LEDGER && !allow_ledger()) {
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

    assert(succession->fds[which] < 0);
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
    int rc = bytes != nullptr && ftruncate(fd, 0) == 0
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
    void *message = nullptr;
    void *bytes = fstat(fd, &file) == 0
                      ? mmap(nullptr, (size_t)file.st_size, PROT_READ,
                             MAP_SHARED | MAP_POPULATE, fd, 0)
                      : MAP_FAILED;

    if (bytes != MAP_FAILED) {
        message = arena_unpack(arena, type, bytes, (size_t)file.st_size);
        (void)munmap(bytes, (size_t)file.st_size);
    }
    return message;
}

void succession_learn_device(struct succession *succession)
{
    struct arena arena = { 0 };
    const Gabion__MountOrigin *origin =
        succession_read(succession->fds[SUCCESSION_ORIGIN],
                        &gabion__mount_origin__descriptor, &arena);

    if (origin != nullptr) {
        succession->origin->device_major = origin->device_major;
        succession->origin->device_minor = origin->device_minor;
    }
    arena_close(&arena);
}

static bool is_in_mount(const struct succession *succession, const char *path)
{
    const Gabion__MountOrigin *origin = succession->origin;

    return path != nullptr &&
           path_walk_enters(
               path, makedev(origin->device_major, origin->device_minor));
}

bool succession_would_wait(const struct succession *succession,
                           const char *path)
{
    assert(succession->is_successor);
    return succession->fds[SUCCESSION_PEER] < 0 &&
           is_in_mount(succession, path);
}

/* Remove the paths into the mount from a variable such as LD_LIBRARY_PATH.
 * Returns NULL if it has no others. */
static char *clean_variable(const struct succession *succession,
                            char *variable,
                            struct arena *arena)
{
    char *rest = arena_strdup(arena, variable);
    const char *name = strsep(&rest, "=");
    char *kept = nullptr;
    bool is_changed = false;

    while (rest != nullptr) {
        const char *path = strsep(&rest, ":");

        if (path[0] == '/' && is_in_mount(succession, path)) {
            is_changed = true;
        } else {
            kept = arena_printf(arena, "%s%c%s", kept != nullptr ? kept : name,
                                kept != nullptr ? ':' : '=', path);
        }
    }
    return is_changed ? kept : variable;
}

static char **clean_environment(const struct succession *succession,
                                struct arena *arena)
{
    size_t n = 0;
    char **variables;

    while (environ[n] != nullptr) {
        n++;
    }
    variables = ARENA_NEW(arena, char *, n + 1);
    n = 0;
    for (char **variable = environ; *variable != nullptr; variable++) {
        variables[n] = clean_variable(succession, *variable, arena);
        n += variables[n] != nullptr;
    }
    return variables;
}

/* The successor also inherits the pipe of fusefs/process/auto_unmount.h. */
int succession_spawn(const struct succession *succession,
                     const char *program,
                     pid_t *ret_pid)
{
    struct arena arena = { 0 };
    const char **argv =
        ARENA_NEW(&arena, const char *, (size_t)succession->argc + 2);
    struct spawn_fd fds[SUCCESSION_N_FDS];
    const struct spawn successor = {
        .argv = argv,
        .program = program,
        .variables = clean_environment(succession, &arena),
        .fds = fds,
        .n_fds = SUCCESSION_N_FDS,
        .flags = POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK,
    };
    int rc;

    assert(succession->fds[SUCCESSION_DEVICE] >= 0 &&
           succession->fds[SUCCESSION_ORIGIN] >= 0);
    memcpy(argv + 1, succession->argv, (size_t)succession->argc * sizeof *argv);
    argv[0] = argv[1];
    argv[1] = OPTION;
    for (size_t i = 0; i < SUCCESSION_N_FDS; i++) {
        int fd = succession->fds[i];

        argv[1] = arena_printf(&arena, "%s%s%d", argv[1], i > 0 ? "," : "", fd);
        fds[i] = (struct spawn_fd){ fd, fd };
    }
    rc = spawn_start(&successor, ret_pid);
    arena_close(&arena);
    return rc;
}

bool succession_is_connected(const struct succession *succession)
{
    struct pollfd device = { .fd = succession->fds[SUCCESSION_DEVICE] };

    return device.fd >= 0 && poll(&device, 1, 0) <= 0;
}
