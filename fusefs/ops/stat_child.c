#include "fusefs/ops/stat_child.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/thread/lock_guard.h"
#include "fusefs/ops/companion.h"

#include "client/ledger/handover_marks.h"

/* The child's requests wait while the client is handed over. */
constexpr int CHILD_MS = 1000;

/* Each of its calls can be crossed too. */
constexpr int ATTEMPTS = 20;

/* A job is a message with the file, and the writing end of a pipe. The child
 * closes them in that order, so that the file no longer keeps the mount busy
 * when the pipe shows the end of the job. If the message names a process, the
 * file is a pipe with a struct lookup. */
enum {
    JOB_FILE,
    JOB_PIPE,
    JOB_FDS
};

struct lookup {
    bool is_repeated;
    char path[PIPE_BUF - sizeof(bool)]; /* from the process's root */
};

/* The pauses before the attempts of a repeated lookup double from 1 ms on. */
constexpr int REPEATS = 7;

/* The child starts with the first job, and ends with the client. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int child_socket REBUILT = -1;
static pid_t child_pid REBUILT;

uint64_t stat_child_known_size(int fd)
{
    struct statx known;

    return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE,
                 &known) == 0
               ? known.stx_size
               : UINT64_MAX;
}

/* --------------------------------------------------------------- the child */

static void end_job(struct companion_message *job)
{
    for (size_t i = 0; i < job->n_fds; i++) {
        (void)close(job->fds[i]);
    }
    free(job);
}

static void refresh(int file)
{
    struct statx fresh;

    for (int i = 0; i < ATTEMPTS; i++) {
        if (statx(file, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_SIZE,
                  &fresh) != 0 ||
            stat_child_known_size(file) <= fresh.stx_size) {
            break;
        }
    }
}

/* The request for attributes shows the client that the kernel has moved a
 * directory (client/name/rename_guard.h). */
static void look_up(pid_t process, int pipe)
{
    char path[PATH_MAX + 32];
    struct lookup lookup;
    struct statx unused;

    if (read(pipe, &lookup, sizeof lookup) != sizeof lookup) {
        return;
    }
    (void)snprintf(path, sizeof path, "/proc/%d/root%s", process, lookup.path);
    for (int i = 0; i < (lookup.is_repeated ? REPEATS : 1); i++) {
        (void)poll(nullptr, 0, lookup.is_repeated ? 1 << i : 0);
        (void)statx(AT_FDCWD, path, AT_STATX_FORCE_SYNC | AT_NO_AUTOMOUNT,
                    STATX_MODE, &unused);
    }
}

/* A call may wait for another mount, so each job has its own thread. */
static void *run_job(void *argument)
{
    struct companion_message *job = argument;

    if (job->pid != 0) {
        look_up(job->pid, job->fds[JOB_FILE]);
    } else {
        refresh(job->fds[JOB_FILE]);
    }
    end_job(job);
    return nullptr;
}

void stat_child_run(void)
{
    companion_begin(STAT_CHILD_NAME);
    for (;;) {
        struct companion_message *job = malloc(sizeof *job);
        pthread_t thread;

        if (job == nullptr || !companion_receive(STDIN_FILENO, 0, job)) {
            _exit(0);
        }
        if (job->n_fds == JOB_FDS &&
            pthread_create(&thread, nullptr, run_job, job) == 0) {
            (void)pthread_detach(thread);
        } else {
            end_job(job);
        }
    }
}

/* -------------------------------------------------------------- the client */

/* An earlier child, if any, has closed its socket and is about to end. */
static bool start_child_locked(void)
{
    int pair[2];

    if (child_socket >= 0) {
        (void)close(child_socket);
        (void)waitpid(child_pid, nullptr, WNOHANG);
        child_socket = -1;
    }
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) {
        return false;
    }
    if (companion_spawn(STAT_CHILD_NAME, &pair[1], 1, &child_pid) == 0) {
        child_socket = pair[0];
    } else {
        (void)close(pair[0]);
    }
    (void)close(pair[1]);
    return child_socket >= 0;
}

static bool send_job(const struct companion_message *job)
{
    LOCK_GUARD(&lock);
    int rc = child_socket >= 0 ? companion_send(child_socket, job) : -EPIPE;

    if ((rc == -EPIPE || rc == -ECONNRESET) && start_child_locked()) {
        rc = companion_send(child_socket, job);
    }
    return rc == 0;
}

static void await_job(pid_t process, int file, int timeout_ms)
{
    struct companion_message job = { .pid = process, .n_fds = JOB_FDS };
    int ends[2];
    bool is_sent;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return;
    }
    job.fds[JOB_FILE] = file;
    job.fds[JOB_PIPE] = ends[1];
    is_sent = send_job(&job);
    (void)close(ends[1]);
    if (is_sent) {
        (void)poll(&(struct pollfd){ .fd = ends[0] }, 1, timeout_ms);
    }
    (void)close(ends[0]);
}

void stat_child_refresh(int file)
{
    await_job(0, file, CHILD_MS);
}

/* The pipe is empty, so the write does not block. */
static void send_lookup(pid_t process, const char *path, bool is_repeated)
{
    struct lookup lookup = { .is_repeated = is_repeated };
    int ends[2];

    (void)snprintf(lookup.path, sizeof lookup.path, "%s", path);
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return;
    }
    if (write(ends[1], &lookup, sizeof lookup) == sizeof lookup) {
        await_job(process, ends[0], is_repeated ? 0 : CHILD_MS);
    }
    (void)close(ends[0]);
    (void)close(ends[1]);
}

void stat_child_look_up(pid_t process, const char *path)
{
    send_lookup(process, path, false);
}

void stat_child_look_up_later(pid_t process, const char *path)
{
    send_lookup(process, path, true);
}
