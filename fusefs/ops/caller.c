#include "fusefs/ops/caller.h"

#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "common/hash_table.h"
#include "common/thread/process.h"

#define SIGNAL_BIT(number) (UINT64_C(1) << ((number)-1))

/* Signals whose default action does not end the process; see signal(7). */
#define HARMLESS                                                        \
    (SIGNAL_BIT(SIGCHLD) | SIGNAL_BIT(SIGCONT) | SIGNAL_BIT(SIGURG) |   \
     SIGNAL_BIT(SIGWINCH) | SIGNAL_BIT(SIGSTOP) | SIGNAL_BIT(SIGTSTP) | \
     SIGNAL_BIT(SIGTTIN) | SIGNAL_BIT(SIGTTOU))

/* The kernel's PF_IO_WORKER and PF_SIGNALED, in the flags of /proc/TID/stat. */
#define FLAG_IO_WORKER 0x10u
#define FLAG_SIGNALED  0x400u

/* Fields of /proc/TID/stat between the command name and the flags. */
#define FIELDS_BEFORE_FLAGS 6

/* /proc/TID/syscall has the call's number, its arguments and the stack pointer,
 * but only once the thread has gone to sleep. */
#define CALL_ARGUMENTS 6
#define SLEEP_POLL_NS  200000
#define SLEEP_POLLS    4000

/* Calls that older headers lack. All architectures use these numbers. */
#define CALL_FCHMODAT2     452
#define CALL_SETXATTRAT    463
#define CALL_REMOVEXATTRAT 466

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

static bool has_key(const char *line, const char *key)
{
    return strncmp(line, key, strlen(key)) == 0;
}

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

    if (has_key(line, "SigPnd:") || has_key(line, "ShdPnd:")) {
        status->pending |= strtoull(value, NULL, 16);
    } else if (has_key(line, "SigBlk:") || has_key(line, "SigIgn:") ||
               has_key(line, "SigCgt:")) {
        status->handled |= strtoull(value, NULL, 16);
    } else if (has_key(line, "VmSize:")) {
        status->has_memory = true;
    } else if (has_key(line, "CapPrm:")) {
        status->has_capabilities = strtoull(value, NULL, 16) != 0;
    } else if (has_key(line, "Uid:")) {
        parse_ids(value, status->uids);
    } else if (has_key(line, "Gid:")) {
        parse_ids(value, status->gids);
    }
}

static bool read_status(uint32_t tid, struct status *ret_status)
{
    FILE *file = process_open((pid_t)tid, "status");
    char *line = NULL;
    size_t capacity = 0;
    bool is_read = false;

    *ret_status = (struct status){ .has_memory = false };
    if (file == NULL) {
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
static unsigned long read_flags(uint32_t tid, unsigned long fallback)
{
    FILE *file = process_open((pid_t)tid, "stat");
    char text[256] = "";
    const char *field;

    if (file == NULL) {
        return fallback;
    }
    text[fread(text, 1, sizeof text - 1, file)] = '\0';
    (void)fclose(file);
    field = strrchr(text, ')');
    for (int i = 0; field != NULL && i <= FIELDS_BEFORE_FLAGS; i++) {
        field = strchr(field + 1, ' ');
    }
    return field != NULL ? strtoul(field, NULL, 10) : fallback;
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
    return strtoull(end, NULL, 16) > UINT32_MAX;
}

/* Returns whether the thread's system call is known. */
static bool read_call(uint32_t tid, struct call *ret_call)
{
    FILE *file = process_open((pid_t)tid, "syscall");
    char *text = ret_call->text;

    if (file == NULL) {
        return false;
    }
    for (int i = 0; i < SLEEP_POLLS; i++) {
        ssize_t n = pread(fileno(file), text, sizeof ret_call->text - 1, 0);

        text[n > 0 ? n : 0] = '\0';
        if (!has_key(text, "running")) {
            break;
        }
        (void)nanosleep(&(struct timespec){ .tv_nsec = SLEEP_POLL_NS }, NULL);
    }
    (void)fclose(file);
    return parse_call(ret_call);
}

struct system_call caller_system_call(uint32_t tid)
{
    struct call call = { .number = 0 };

    if (!read_call(tid, &call)) {
        return (struct system_call){ .kind = SYSTEM_CALL_UNKNOWN };
    }
    return (struct system_call){ classify(call.number),
                                 hash_buffer(0, call.text, strlen(call.text)) };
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

    if (file == NULL) {
        return false;
    }
    is_same = fstat(fileno(file), &theirs) == 0 &&
              stat("/proc/self/ns/user", &own) == 0 &&
              theirs.st_ino == own.st_ino;
    (void)fclose(file);
    return is_same;
}

bool caller_is_umount(uint32_t tid)
{
    FILE *file = process_open((pid_t)tid, "comm");
    char name[16] = "";

    if (file != NULL) {
        name[fread(name, 1, sizeof name - 1, file)] = '\0';
        (void)fclose(file);
    }
    return strcmp(name, "umount\n") == 0;
}
