#include "fusefs/ops/caller.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "common/hash_table.h"
#include "common/text/match.h"
#include "common/thread/process.h"

#define SIGNAL_BIT(number) (UINT64_C(1) << ((number)-1))

/* Signals whose default action does not end the process; see signal(7). */
constexpr uint64_t HARMLESS = SIGNAL_BIT(SIGCHLD) | SIGNAL_BIT(SIGCONT) |
                              SIGNAL_BIT(SIGURG) | SIGNAL_BIT(SIGWINCH) |
                              SIGNAL_BIT(SIGSTOP) | SIGNAL_BIT(SIGTSTP) |
                              SIGNAL_BIT(SIGTTIN) | SIGNAL_BIT(SIGTTOU);

/* The kernel's PF_IO_WORKER, PF_FORKNOEXEC and PF_SIGNALED, in the flags of
 * /proc/TID/stat. */
constexpr unsigned FLAG_IO_WORKER = 0x10;
constexpr unsigned FLAG_FORKED = 0x40;
constexpr unsigned FLAG_SIGNALED = 0x400;

/* Fields of /proc/TID/stat between the command name and these. */
constexpr int FIELDS_BEFORE_PARENT = 1;
constexpr int FIELDS_BEFORE_FLAGS = 6;

/* /proc/TID/syscall has the call's number, its arguments and the stack pointer,
 * but only once the thread has gone to sleep. */
constexpr int CALL_ARGUMENTS = 6;
constexpr int SLEEP_POLL_NS = 200000;
constexpr int SLEEP_POLLS = 4000;

/* Calls that older headers lack. All architectures use these numbers. */
constexpr int CALL_FCHMODAT2 = 452;
constexpr int CALL_SETXATTRAT = 463;
constexpr int CALL_REMOVEXATTRAT = 466;

/* RWF_APPEND, and RWF_NOAPPEND of Linux 6.9, in this argument of pwritev2(2).
 */
constexpr int WRITE_FLAGS_INDEX = 5;
constexpr unsigned WRITE_APPENDS = 0x10;
constexpr unsigned WRITE_OVERWRITES = 0x20;

/* The columns of the lines "Uid:" and "Gid:". */
enum {
    ID_REAL,
    ID_EFFECTIVE,
    ID_SAVED,
    ID_FILES,
    ID_KINDS
};

/* The part of /proc/TID/status that matters here. */
struct status {
    uint64_t pending; /* signals for the thread or for its process */
    uint64_t handled; /* signals that are blocked, ignored or caught */
    bool has_memory;  /* false for the kernel's threads, and exiting ones */
    bool has_capabilities;
    uint32_t uids[ID_KINDS], gids[ID_KINDS]; /* valid if `has_memory` */
};

static void parse_ids(const char *text, uint32_t ret_ids[ID_KINDS])
{
    for (int i = 0; i < ID_KINDS; i++) {
        char *end;
        uint32_t id = (uint32_t)strtoul(text, &end, 10);

        ret_ids[i] = end != text ? id : UINT32_MAX;
        text = end;
    }
}

static void parse_line(const char *line, struct status *status)
{
    const char *value = line + strcspn(line, "\t");

    if (text_starts_with(line, "SigPnd:") ||
        text_starts_with(line, "ShdPnd:")) {
        status->pending |= strtoull(value, nullptr, 16);
    } else if (text_starts_with(line, "SigBlk:") ||
               text_starts_with(line, "SigIgn:") ||
               text_starts_with(line, "SigCgt:")) {
        status->handled |= strtoull(value, nullptr, 16);
    } else if (text_starts_with(line, "VmSize:")) {
        status->has_memory = true;
    } else if (text_starts_with(line, "CapPrm:")) {
        status->has_capabilities = strtoull(value, nullptr, 16) != 0;
    } else if (text_starts_with(line, "Uid:")) {
        parse_ids(value, status->uids);
    } else if (text_starts_with(line, "Gid:")) {
        parse_ids(value, status->gids);
    }
}

static bool read_status(uint32_t tid, struct status *ret_status)
{
    FILE *file = process_open((pid_t)tid, "status");
    char *line = nullptr;
    size_t capacity = 0;
    bool is_read = false;

    *ret_status = (struct status){ .has_memory = false };
    if (file == nullptr) {
        return false;
    }
    while (getline(&line, &capacity, file) > 0) {
        parse_line(line, ret_status);
        is_read = true;
    }
    free(line);
    (void)fclose(file);
    return is_read;
}

/* Returns `fallback` if the flags cannot be read. Reading "stat" blocks while
 * execve(2) replaces the program, which may itself wait for this mount. */
static unsigned long read_field(uint32_t tid,
                                int n_before,
                                unsigned long fallback)
{
    char text[256];
    const char *field;

    (void)process_read((pid_t)tid, "stat", text, sizeof text);
    field = strrchr(text, ')');
    for (int i = 0; field != nullptr && i <= n_before; i++) {
        field = strchr(field + 1, ' ');
    }
    return field != nullptr ? strtoul(field, nullptr, 10) : fallback;
}

static unsigned long read_flags(uint32_t tid, unsigned long fallback)
{
    return read_field(tid, FIELDS_BEFORE_FLAGS, fallback);
}

/* The kernel turns most fatal signals into a pending SIGKILL for every thread,
 * but not those that dump core, nor those sent while another one is pending. */
enum caller_state caller_state(uint32_t tid)
{
    struct status status;

    if (!read_status(tid, &status)) {
        return CALLER_UNKNOWN;
    }
    if ((status.pending & ~status.handled & ~HARMLESS) != 0) {
        return CALLER_KILLED;
    }
    if (status.has_memory) {
        return CALLER_RUNNING;
    }
    return (read_flags(tid, 0) & FLAG_SIGNALED) != 0 ? CALLER_KILLED
                                                     : CALLER_EXITING;
}

static enum system_call_kind classify(long number)
{
    switch (number) {
#ifdef SYS_rename
    case SYS_rename:
#endif
#ifdef SYS_renameat
    case SYS_renameat:
#endif
    case SYS_renameat2:
        return SYSTEM_CALL_RENAME;
#ifdef SYS_mkdir
    case SYS_mkdir:
    case SYS_mknod:
    case SYS_symlink:
    case SYS_link:
#endif
    case SYS_mkdirat:
    case SYS_mknodat:
    case SYS_symlinkat:
    case SYS_linkat:
    case SYS_bind:
        return SYSTEM_CALL_CREATE;
    case SYS_sync:
        return SYSTEM_CALL_SYNC;
    case SYS_lseek:
        return SYSTEM_CALL_SEEK;
#ifdef SYS_chown
    case SYS_chown:
    case SYS_lchown:
#endif
    case SYS_fchown:
    case SYS_fchownat:
        return SYSTEM_CALL_CHOWN;
    case SYS_write:
    case SYS_writev:
    case SYS_pwrite64:
    case SYS_pwritev:
    case SYS_pwritev2:
        return SYSTEM_CALL_WRITE;
    default:
        return SYSTEM_CALL_OTHER;
    }
}

struct call {
    char text[256];
    long number;
    uint64_t arguments[CALL_ARGUMENTS];
};

/* Threads of the kernel and of io_uring have no stack pointer, and programs
 * with one of 32 bits may number their calls differently. */
static bool parse_call(struct call *call)
{
    char *end;

    call->number = strtol(call->text, &end, 10);
    for (int i = 0; i < CALL_ARGUMENTS; i++) {
        call->arguments[i] = strtoull(end, &end, 16);
    }
    return strtoull(end, nullptr, 16) > UINT32_MAX;
}

/* Returns whether the thread's system call is known. */
static bool read_call(uint32_t tid, struct call *ret_call)
{
    FILE *file = process_open((pid_t)tid, "syscall");
    char *text = ret_call->text;

    if (file == nullptr) {
        return false;
    }
    for (int i = 0; i < SLEEP_POLLS; i++) {
        ssize_t n = pread(fileno(file), text, sizeof ret_call->text - 1, 0);

        text[n > 0 ? n : 0] = '\0';
        if (!text_starts_with(text, "running")) {
            break;
        }
        (void)nanosleep(&(struct timespec){ .tv_nsec = SLEEP_POLL_NS },
                        nullptr);
    }
    (void)fclose(file);
    return parse_call(ret_call);
}

static enum system_call_kind classify_call(const struct call *call)
{
    uint64_t flags =
        call->number == SYS_pwritev2 ? call->arguments[WRITE_FLAGS_INDEX] : 0;

    if ((flags & WRITE_APPENDS) != 0) {
        return SYSTEM_CALL_APPEND;
    }
    return (flags & WRITE_OVERWRITES) != 0 ? SYSTEM_CALL_OVERWRITE
                                           : classify(call->number);
}

struct system_call caller_system_call(uint32_t tid)
{
    struct call call = { .number = 0 };

    if (!read_call(tid, &call)) {
        return (struct system_call){ .kind = SYSTEM_CALL_UNKNOWN };
    }
    return (struct system_call){ classify_call(&call),
                                 hash_buffer(0, call.text, strlen(call.text)) };
}

bool caller_is_visible(uint32_t tid)
{
    struct call call = { .number = 0 };

    return read_call(tid, &call);
}

int caller_open_file(uint32_t tid)
{
    struct call call = { .number = 0 };
    char path[64];

    if (!read_call(tid, &call)) {
        return -1;
    }
    (void)snprintf(path, sizeof path, "/proc/%u/fd/%u", tid,
                   (unsigned)call.arguments[0]);
    return open(path, O_PATH | O_CLOEXEC);
}

enum path_use {
    PATH_CREATED,
    PATH_MOVED, /* like PATH_CREATED, and it follows the path of a source */
    PATH_OPENED,
    PATH_REMOVED,
    PATH_EXAMINED
};

/* Where a system call has its path. Its directory, if any, comes just before.
 */
struct path_argument {
    long number;
    enum path_use use;
    unsigned index;
    bool has_directory;
};

static const struct path_argument path_arguments[] = {
#ifdef SYS_mkdir
    { SYS_mkdir, PATH_CREATED, 0, false },
    { SYS_mknod, PATH_CREATED, 0, false },
    { SYS_creat, PATH_CREATED, 0, false },
    { SYS_symlink, PATH_CREATED, 1, false },
    { SYS_link, PATH_MOVED, 1, false },
    { SYS_rename, PATH_MOVED, 1, false },
    { SYS_open, PATH_OPENED, 0, false },
    { SYS_unlink, PATH_REMOVED, 0, false },
    { SYS_stat, PATH_EXAMINED, 0, false },
    { SYS_lstat, PATH_EXAMINED, 0, false },
#endif
#ifdef SYS_renameat
    { SYS_renameat, PATH_MOVED, 3, true },
#endif
    { SYS_renameat2, PATH_MOVED, 3, true },
    { SYS_mkdirat, PATH_CREATED, 1, true },
    { SYS_mknodat, PATH_CREATED, 1, true },
    { SYS_symlinkat, PATH_CREATED, 2, true },
    { SYS_linkat, PATH_MOVED, 3, true },
    { SYS_openat, PATH_OPENED, 1, true },
    { SYS_openat2, PATH_OPENED, 1, true },
    { SYS_unlinkat, PATH_REMOVED, 1, true },
    { SYS_newfstatat, PATH_EXAMINED, 1, true },
    { SYS_statx, PATH_EXAMINED, 1, true },
};

/* Read up to `size` bytes of the thread's memory. Returns their number. */
static size_t read_memory(uint32_t tid,
                          uint64_t address,
                          void *ret_bytes,
                          size_t size)
{
    FILE *file = process_open((pid_t)tid, "mem");
    ssize_t n = 0;

    if (file != nullptr) {
        n = pread(fileno(file), ret_bytes, size, (off_t)address);
        (void)fclose(file);
    }
    return n > 0 ? (size_t)n : 0;
}

/* The flags follow the path. openat2(2) has their address there. */
/* Whether an open(2) whose path is the argument `index` has one of the flags.
 */
static bool opens_with(uint32_t tid,
                       const struct call *call,
                       unsigned index,
                       uint64_t wanted)
{
    uint64_t flags = call->arguments[index + 1];

    return (call->number != SYS_openat2 ||
            read_memory(tid, flags, &flags, sizeof flags) == sizeof flags) &&
           (flags & wanted) != 0;
}

/* Read the thread's call. Returns NULL unless it is in that table. */
static const struct path_argument *read_path_call(uint32_t tid,
                                                  struct call *ret_call)
{
    size_t n = sizeof path_arguments / sizeof *path_arguments;

    if (!read_call(tid, ret_call)) {
        return nullptr;
    }
    for (size_t i = 0; i < n; i++) {
        if (path_arguments[i].number == ret_call->number) {
            return &path_arguments[i];
        }
    }
    return nullptr;
}

bool caller_opens_to_write(uint32_t tid)
{
    struct call call = { .number = 0 };
    const struct path_argument *found = read_path_call(tid, &call);

    return found != nullptr && found->use == PATH_OPENED &&
           opens_with(tid, &call, found->index, O_WRONLY | O_RDWR);
}

bool caller_uses_entry(uint32_t tid)
{
    struct call call = { .number = 0 };
    const struct path_argument *found = read_path_call(tid, &call);

    return found != nullptr && found->use != PATH_EXAMINED &&
           found->use != PATH_REMOVED &&
           (found->use != PATH_OPENED ||
            !opens_with(tid, &call, found->index, O_DIRECTORY));
}

static bool read_path(uint32_t tid, uint64_t address, char ret_path[PATH_MAX])
{
    size_t n = read_memory(tid, address, ret_path, PATH_MAX);

    return memchr(ret_path, '\0', n) != nullptr;
}

bool caller_walk(uint32_t tid, struct caller_walk *ret_walk)
{
    struct call call = { .number = 0 };
    const struct path_argument *found = read_path_call(tid, &call);

    if (found == nullptr) {
        return false;
    }
    ret_walk->changes =
        found->use == PATH_OPENED
            ? opens_with(tid, &call, found->index, O_CREAT | O_WRONLY | O_RDWR)
            : found->use != PATH_EXAMINED;
    ret_walk->n_paths = found->use == PATH_MOVED ? 2 : 1;
    return read_path(tid, call.arguments[found->index], ret_walk->paths[0]) &&
           (found->use != PATH_MOVED ||
            read_path(tid,
                      call.arguments[found->index - 1 - found->has_directory],
                      ret_walk->paths[1]));
}

bool caller_path(uint32_t tid, struct caller_path *ret_path)
{
    struct call call = { .number = 0 };
    const struct path_argument *found = read_path_call(tid, &call);

    if (found == nullptr) {
        return false;
    }
    ret_path->is_created = found->use == PATH_CREATED ||
                           found->use == PATH_MOVED ||
                           (found->use == PATH_OPENED &&
                            opens_with(tid, &call, found->index, O_CREAT));
    ret_path->is_exclusive =
        found->use == PATH_OPENED
            ? ret_path->is_created &&
                  opens_with(tid, &call, found->index, O_EXCL)
            : classify(call.number) == SYSTEM_CALL_CREATE;
    ret_path->directory =
        found->has_directory ? (int)call.arguments[found->index - 1] : AT_FDCWD;
    return read_path(tid, call.arguments[found->index], ret_path->text);
}

bool caller_directory(uint32_t tid, char ret_path[PATH_MAX])
{
    char link[64];
    ssize_t n;

    (void)snprintf(link, sizeof link, "/proc/%u/cwd", tid);
    n = readlink(link, ret_path, PATH_MAX - 1);
    ret_path[n > 0 ? n : 0] = '\0';
    return n > 0;
}

static bool uses_real_ids(const struct call *call)
{
    switch (call->number) {
#ifdef SYS_access
    case SYS_access:
#endif
    case SYS_faccessat:
        return true;
    case SYS_faccessat2:
        return (call->arguments[3] & AT_EACCESS) == 0;
    default:
        return false;
    }
}

static bool can_change_ids(const struct status *status)
{
    for (int i = 0; i < ID_KINDS; i++) {
        if (status->uids[i] != status->uids[ID_FILES] ||
            status->gids[i] != status->gids[ID_FILES]) {
            return true;
        }
    }
    return status->has_capabilities || status->uids[ID_FILES] == 0;
}

/* The threads of nfsd borrow the IDs of others. Those of io_uring show the IDs
 * that their program had when they began. access(2) uses the real IDs, which in
 * a set-ID program have fewer rights. */
bool caller_ids(uint32_t tid, uint32_t *ret_uid, uint32_t *ret_gid)
{
    struct status status;
    struct call call = { .number = 0 };
    int kind = ID_FILES;

    if (!read_status(tid, &status) || !status.has_memory ||
        (can_change_ids(&status) &&
         (read_flags(tid, FLAG_IO_WORKER) & FLAG_IO_WORKER) != 0)) {
        return false;
    }
    if (status.uids[ID_REAL] != status.uids[ID_FILES] ||
        status.gids[ID_REAL] != status.gids[ID_FILES]) {
        if (read_call(tid, &call)) {
            kind = uses_real_ids(&call) ? ID_REAL : ID_FILES;
        } else if (status.uids[ID_REAL] != 0) {
            return false;
        }
    }
    *ret_uid = status.uids[kind];
    *ret_gid = status.gids[kind];
    return true;
}

static bool can_cause_copy_up(long number)
{
    switch (number) {
#ifdef SYS_open
    case SYS_open:
    case SYS_creat:
    case SYS_chmod:
    case SYS_chown:
    case SYS_lchown:
    case SYS_utimes:
    case SYS_futimesat:
    case SYS_unlink:
    case SYS_rmdir:
#endif
#ifdef SYS_utime
    case SYS_utime:
#endif
    case SYS_openat:
    case SYS_openat2:
    case SYS_truncate:
    case SYS_fchmod:
    case SYS_fchmodat:
    case SYS_fchown:
    case SYS_fchownat:
    case SYS_utimensat:
    case SYS_unlinkat:
    case SYS_setxattr:
    case SYS_lsetxattr:
    case SYS_fsetxattr:
    case SYS_removexattr:
    case SYS_lremovexattr:
    case SYS_fremovexattr:
    case CALL_FCHMODAT2:
    case CALL_SETXATTRAT:
    case CALL_REMOVEXATTRAT:
        return true;
    default:
        return classify(number) == SYSTEM_CALL_RENAME ||
               classify(number) == SYSTEM_CALL_CREATE;
    }
}

bool caller_is_copying_up(uint32_t tid)
{
    struct call call = { .number = 0 };

    return read_call(tid, &call) && can_cause_copy_up(call.number);
}

bool caller_shares_user_namespace(uint32_t tid)
{
    FILE *file = process_open((pid_t)tid, "ns/user");
    struct stat theirs;
    struct stat own;
    bool is_same;

    if (file == nullptr) {
        return false;
    }
    is_same = fstat(fileno(file), &theirs) == 0 &&
              stat("/proc/self/ns/user", &own) == 0 &&
              theirs.st_ino == own.st_ino;
    (void)fclose(file);
    return is_same;
}

void caller_program(uint32_t tid, char ret_name[CALLER_PROGRAM_SIZE])
{
    (void)process_read((pid_t)tid, "comm", ret_name, CALLER_PROGRAM_SIZE);
    ret_name[strcspn(ret_name, "\n")] = '\0';
}

bool caller_is_forked(uint32_t tid)
{
    return (read_flags(tid, 0) & FLAG_FORKED) != 0;
}

uint32_t caller_parent(uint32_t tid)
{
    return (uint32_t)read_field(tid, FIELDS_BEFORE_PARENT, 0);
}

bool caller_has_forked_child(uint32_t tid)
{
    char name[32];
    FILE *file;
    bool has = false;

    (void)snprintf(name, sizeof name, "task/%u/children", tid);
    file = process_open((pid_t)tid, name);
    if (file == nullptr) {
        return false;
    }
    while (!has && fscanf(file, "%20s", name) == 1) {
        has = caller_is_forked((uint32_t)strtoul(name, nullptr, 10));
    }
    (void)fclose(file);
    return has;
}

bool caller_is_umount(uint32_t tid)
{
    char name[CALLER_PROGRAM_SIZE];

    caller_program(tid, name);
    return strcmp(name, "umount") == 0;
}
