#include "fusefs/ops/shrink.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/thread/lock_guard.h"
#include "common/thread/process.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/companion.h"

#include "client/ledger/handover_marks.h"

/* The child's requests wait while the client is handed over. */
#define CHILD_MS 1000

/* Each of its calls can be crossed too. */
#define ATTEMPTS 20

/* A job is a message with the file, and the writing end of a pipe. The child
 * closes them in that order, so that the file no longer keeps the mount busy
 * when the pipe shows the end of the job. */
enum {
    JOB_FILE,
    JOB_PIPE,
    JOB_FDS
};

/* The child starts with the first job, and ends with the client. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int child_socket REBUILT = -1;
static pid_t child_pid REBUILT;

/* Sends no request. UINT64_MAX after an error. */
static uint64_t kernel_size(int fd)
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

/* A stat may wait for another mount, so each job has its own thread. */
static void *run_job(void *argument)
{
    struct companion_message *job = argument;
    struct statx fresh;

    for (int i = 0; i < ATTEMPTS; i++) {
        if (statx(job->fds[JOB_FILE], "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC,
                  STATX_SIZE, &fresh) != 0 ||
            kernel_size(job->fds[JOB_FILE]) <= fresh.stx_size) {
            break;
        }
    }
    end_job(job);
    return NULL;
}

void shrink_run(void)
{
    companion_begin(SHRINK_NAME);
    for (;;) {
        struct companion_message *job = malloc(sizeof *job);
        pthread_t thread;

        if (job == NULL || !companion_receive(STDIN_FILENO, 0, job)) {
            _exit(0);
        }
        if (job->n_fds == JOB_FDS &&
            pthread_create(&thread, NULL, run_job, job) == 0) {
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
    char name[] = SHRINK_NAME;
    int pair[2];

    if (child_socket >= 0) {
        (void)close(child_socket);
        (void)waitpid(child_pid, NULL, WNOHANG);
        child_socket = -1;
    }
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) {
        return false;
    }
    if (companion_spawn(name, &pair[1], 1, &child_pid) == 0) {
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

static void await_job(int file)
{
    struct companion_message job = { .n_fds = JOB_FDS };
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
        (void)poll(&(struct pollfd){ .fd = ends[0] }, 1, CHILD_MS);
    }
    (void)close(ends[0]);
}

/* Most system calls have the descriptor as their first argument. */
static int open_file(const struct fs_shrunk_file *shrunk)
{
    int file = caller_open_file(shrunk->thread);

    if (file >= 0 && process_is_file(file, shrunk->device, shrunk->number)) {
        return file;
    }
    if (file >= 0) {
        (void)close(file);
    }
    return process_open_file((pid_t)shrunk->thread, shrunk->device,
                             shrunk->number);
}

static bool lower(int file, uint64_t size)
{
    uint64_t known = kernel_size(file);

    if (known > size && known != UINT64_MAX) {
        await_job(file);
        known = kernel_size(file);
    }
    return known <= size;
}

enum fs_lowering shrink_kernel_size(const struct fs_shrunk_file *shrunk)
{
    int file = open_file(shrunk);
    bool is_done = file >= 0 && lower(file, shrunk->size);
    struct system_call call;

    if (file >= 0) {
        (void)close(file);
    }
    if (is_done) {
        return FS_LOWERING_DONE;
    }
    call = caller_system_call(shrunk->thread);
    return call.kind == SYSTEM_CALL_SEEK || call.kind == SYSTEM_CALL_UNKNOWN
               ? FS_LOWERING_BY_REPLY
               : FS_LOWERING_BY_READ;
}
