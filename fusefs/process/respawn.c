#include "fusefs/process/respawn.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "fusefs/ops/companion.h"
#include "fusefs/process/guard.h"
#include "fusefs/system/fuseblk.h"

/* The pause before a new client doubles while clients live for less than the
 * longest pause, unless they have served and were killed. */
#define PAUSE_MS_MIN 100
#define PAUSE_MS_MAX 5000

/* A killed client may be unable to exit until its successor replies to the
 * kernel (fusefs/process/guard.h). It counts as dead after this long. */
#define DYING_MS 1000

/* How many clients may try to save the changes of a mount that has ended. */
#define LAST_CLIENTS_MAX 3u

/* An announcement has the descriptors up to the ledger, then the program. */
#define N_KEPT (SUCCESSION_LEDGER + 1)

static_assert(N_KEPT < COMPANION_FDS_MAX, "an announcement is one message");

struct parent {
    struct succession *succession; /* borrowed; NULL: it only waits */
    int socket;
    int program_fd; /* of the last client that has served; -1: none */
    pid_t client;
    bool has_served; /* `client` has been announced */
    bool is_stopping;
    int status; /* of the last client, from waitpid(2) */
};

static int open_proc(pid_t pid, const char *name, int flags)
{
    char path[64];

    (void)snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, name);
    return open(path, flags | O_CLOEXEC);
}

/* ------------------------------------------------------------ announcements */

int respawn_announce(const struct succession *succession, pid_t pid)
{
    struct companion_message message = { .pid = pid };
    int *fds = message.fds;
    int rc;

    if (succession->fds[SUCCESSION_PARENT] < 0) {
        return 0;
    }
    memcpy(fds, succession->fds, N_KEPT * sizeof *fds);
    fds[N_KEPT] = open_proc(pid, "exe", O_PATH);
    if (fds[SUCCESSION_LEDGER] >= 0) {
        message.n_fds = N_KEPT + (fds[N_KEPT] >= 0);
    }
    rc = companion_send(succession->fds[SUCCESSION_PARENT], &message);
    if (fds[N_KEPT] >= 0) {
        (void)close(fds[N_KEPT]);
    }
    return rc == -EPIPE || rc == -ECONNRESET ? 0 : rc;
}

static void keep_fds(struct parent *parent, const int *fds)
{
    for (enum succession_fd i = 0; i < N_KEPT; i++) {
        succession_close_fd(parent->succession, i);
        parent->succession->fds[i] = fds[i];
    }
    if (parent->program_fd >= 0) {
        (void)close(parent->program_fd);
    }
    parent->program_fd = fds[N_KEPT];
}

static void read_announcements(struct parent *parent)
{
    struct companion_message message;

    while (companion_receive(parent->socket, MSG_DONTWAIT, &message)) {
        parent->client = message.pid;
        parent->has_served = true;
        if (parent->succession != NULL && message.n_fds > 0) {
            keep_fds(parent, message.fds);
        }
        if (parent->is_stopping) {
            (void)kill(parent->client, SIGTERM);
        }
    }
}

/* ------------------------------------------------------------------ waiting */

/* Returns a signal that ends the mount, or else 0 or less. */
static int await_signal(int64_t timeout_ms, bool also_child)
{
    const struct timespec timeout = { timeout_ms / 1000,
                                      timeout_ms % 1000 * 1000000 };
    sigset_t set;
    int signal;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGHUP);
    if (also_child) {
        (void)sigaddset(&set, SIGCHLD);
    }
    (void)pthread_sigmask(SIG_BLOCK, &set, NULL);
    signal = sigtimedwait(&set, NULL, &timeout);
    return signal != SIGCHLD ? signal : 0;
}

/* A client announces its successor before it exits. */
static bool reap_client(struct parent *parent)
{
    pid_t pid;

    do {
        pid = waitpid(-1, &parent->status, WNOHANG);
        read_announcements(parent);
    } while (pid > 0 && pid != parent->client);
    return pid != 0;
}

static bool is_dying(pid_t pid)
{
    int fd = open_proc(pid, "status", O_RDONLY);
    bool is = fd >= 0 && guard_is_dying(fd);

    if (fd >= 0) {
        (void)close(fd);
    }
    return is;
}

/* The guards of earlier clients are children too, so a signal can come at any
 * time. */
static void wait_for_client(struct parent *parent)
{
    int64_t dead_ms = 0;
    pid_t dying = 0;

    while (!reap_client(parent)) {
        int signal = await_signal(DYING_MS, true);
        pid_t checked = parent->client;
        bool has_failed = parent->succession != NULL && is_dying(checked);

        read_announcements(parent);
        if (signal > 0) {
            parent->is_stopping = true;
            (void)kill(parent->client, signal);
        } else if (signal < 0 && parent->is_stopping) {
            (void)kill(parent->client, SIGTERM); /* it may be a new one */
        }
        if (!has_failed || checked != parent->client) {
            dying = 0;
        } else if (dying != checked) {
            dying = checked;
            dead_ms = clock_mono_ms() + DYING_MS;
        } else if (clock_mono_ms() >= dead_ms) {
            if (!reap_client(parent)) {
                parent->status = SIGKILL;
            }
            return;
        }
    }
}

[[noreturn]] static void exit_like_client(const struct parent *parent)
{
    _exit(WIFEXITED(parent->status) ? WEXITSTATUS(parent->status)
                                    : DAEMON_EXIT_MOUNT);
}

/* The child's program comes first, because the libraries of this one may have
 * been removed. */
[[noreturn]] void respawn_become_waiter(int socket, pid_t child)
{
    char program[32];

    (void)snprintf(program, sizeof program, "/proc/%d/exe", (int)child);
    (void)dup2(socket, STDIN_FILENO);
    (void)execl(program, RESPAWN_WAITER_NAME, NULL);
    (void)execl("/proc/self/exe", RESPAWN_WAITER_NAME, NULL);
    log_error("cannot wait for the new process error=\"%s\"", err_text(errno));
    _exit(DAEMON_EXIT_MOUNT);
}

[[noreturn]] void respawn_run_waiter(void)
{
    struct parent parent = { .socket = STDIN_FILENO };

    (void)pthread_setname_np(pthread_self(), RESPAWN_WAITER_NAME);
    wait_for_client(&parent);
    exit_like_client(&parent);
}

/* --------------------------------------------------------------- respawning */

/* The program that has served is known to work, unlike one that has replaced it
 * on disk. But its libraries may be gone, so the two take turns. */
static int start_successor(struct parent *parent, unsigned n_failures)
{
    char kept[32];

    (void)snprintf(kept, sizeof kept, "/proc/self/fd/%d", parent->program_fd);
    parent->has_served = false;
    return succession_spawn(
        parent->succession,
        n_failures % 2 == 0 ? kept : parent->succession->origin->program,
        &parent->client);
}

[[noreturn]] static void supervise(struct parent *parent)
{
    int64_t pause_ms = PAUSE_MS_MIN;
    unsigned n_failures = 0;
    unsigned n_last = 0;

    wait_for_client(parent);
    if (!parent->has_served) {
        exit_like_client(parent);
    }
    while (n_last < LAST_CLIENTS_MAX &&
           (WIFSIGNALED(parent->status) ||
            (n_failures == 1 &&
             WEXITSTATUS(parent->status) != DAEMON_EXIT_INTERRUPTED))) {
        parent->is_stopping |= await_signal(pause_ms, false) > 0;
        n_last +=
            parent->is_stopping || !succession_is_connected(parent->succession);

        int64_t started_ms = clock_mono_ms();
        int rc = start_successor(parent, n_failures);

        if (rc == 0) {
            wait_for_client(parent);
        } else if (rc != -ENOMEM && rc != -EAGAIN) {
            parent->status = W_EXITCODE(DAEMON_EXIT_MOUNT, 0);
        }
        n_failures =
            parent->has_served ? 0 : n_failures + !WIFSIGNALED(parent->status);
        pause_ms = clock_mono_ms() - started_ms >= PAUSE_MS_MAX ||
                           (parent->has_served && parent->status == SIGKILL)
                       ? PAUSE_MS_MIN
                       : backoff_next(pause_ms, 0, PAUSE_MS_MAX);
    }
    exit_like_client(parent);
}

int respawn_start(struct daemon *daemon,
                  struct succession *succession,
                  bool has_log_file,
                  struct errmsg *msg)
{
    struct parent parent = { .succession = succession, .program_fd = -1 };
    int rc =
        succession_new_socket(succession, SUCCESSION_PARENT, &parent.socket);

    if (rc == 0) {
        (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
        parent.client = fork();
        rc = parent.client >= 0 ? 0 : -errno;
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot fork: %s", err_text(rc));
        return rc;
    }
    if (parent.client > 0) {
        (void)pthread_setname_np(pthread_self(), "gabion-respawn");
        (void)fuseblk_pin_namespace();
        daemon_detach(daemon, has_log_file);
        supervise(&parent);
    }
    (void)close(parent.socket);
    return daemon_write_pid(daemon, daemon->pid_file, msg);
}
