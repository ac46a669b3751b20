#include "fusefs/process/respawn.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "common/thread/signal_set.h"
#include "fusefs/ops/companion.h"
#include "fusefs/process/guard.h"
#include "fusefs/system/fuseblk.h"

/* The pause before a new client doubles while clients live for less than the
 * longest pause, unless they have served and were killed. */
constexpr int PAUSE_MS_MIN = 100;
constexpr int PAUSE_MS_MAX = 5000;

/* A killed client may be unable to exit until its successor replies to the
 * kernel (fusefs/process/guard.h). It counts as dead after this long. */
constexpr int DYING_MS = 1000;

/* A successor that does not serve after this long is replaced. The time doubles
 * with each such successor, in case the machine is merely slow. */
constexpr int START_MS_MIN = 10000;
constexpr int START_MS_MAX = 600000;

/* How many clients may try to save the changes of a mount that has ended. */
constexpr unsigned LAST_CLIENTS_MAX = 3;

/* An announcement has the descriptors up to the ledger, then the program, then
 * the lock of the journal. A parent of 0.6.0 never closes that one. */
constexpr int N_KEPT = SUCCESSION_LEDGER + 1;

static_assert(N_KEPT + 1 < COMPANION_FDS_MAX, "an announcement is one message");

struct parent {
    struct succession *succession; /* borrowed; NULL: it only waits */
    int socket;
    int program_fd;   /* of the last client that has served; -1: none */
    int journal_lock; /* -1: none */
    pid_t client;
    bool has_served; /* `client` has been announced */
    bool is_stopping;
    int64_t start_by_ms; /* for `client` to serve; 0: no limit */
    bool has_hung;       /* it has missed that, and was killed */
    int status;          /* of the last client, from waitpid(2) */
};

/* /proc may be that of an outer pid namespace, in which the process has another
 * id. Returns 0 or less if it has none there. */
static long id_in_proc(pid_t pid)
{
    int pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
    char text[512] = "";
    const char *line;
    int fd;

    if (pidfd < 0) {
        return errno == ESRCH ? 0 : pid;
    }
    (void)snprintf(text, sizeof text, "/proc/self/fdinfo/%d", pidfd);
    fd = open(text, O_RDONLY | O_CLOEXEC);
    memset(text, 0, sizeof text);
    line = fd >= 0 && read(fd, text, sizeof text - 1) > 0
               ? strstr(text, "\nPid:")
               : nullptr;
    if (fd >= 0) {
        (void)close(fd);
    }
    (void)close(pidfd);
    return line != nullptr ? strtol(line + strlen("\nPid:"), nullptr, 10) : 0;
}

static int open_proc(pid_t pid, const char *name, int flags)
{
    char path[64];

    (void)snprintf(path, sizeof path, "/proc/%ld/%s", id_in_proc(pid), name);
    return open(path, flags | O_CLOEXEC);
}

/* ------------------------------------------------------------ announcements */

int respawn_announce(const struct succession *succession, pid_t pid)
{
    struct companion_message message = { .pid = pid };
    int *fds = message.fds;
    int rc;

    for (enum succession_fd i = 0; i < N_KEPT; i++) {
        assert(succession->fds[i] >= 0);
        fds[i] = succession->fds[i];
    }
    fds[N_KEPT] = open_proc(pid, "exe", O_PATH);
    fds[N_KEPT + 1] = succession->journal_lock;
    message.n_fds = N_KEPT + (fds[N_KEPT] < 0 ? 0 : 1 + (fds[N_KEPT + 1] >= 0));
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
    if (parent->journal_lock >= 0) {
        (void)close(parent->journal_lock);
    }
    parent->program_fd = fds[N_KEPT];
    parent->journal_lock = fds[N_KEPT + 1];
    succession_learn_device(parent->succession);
}

static void read_announcements(struct parent *parent)
{
    struct companion_message message;

    while (companion_receive(parent->socket, MSG_DONTWAIT, &message)) {
        parent->client = message.pid;
        parent->has_served = true;
        parent->start_by_ms = 0;
        if (parent->succession != nullptr && message.n_fds >= N_KEPT) {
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
    const sigset_t set = SIGNAL_SET_BLOCKED(SIGINT, SIGTERM, SIGHUP,
                                            also_child ? SIGCHLD : SIGHUP);
    int signal = sigtimedwait(&set, nullptr, &timeout);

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

/* A process that waits for a request which no client has read can be killed. */
static void kill_if_hung(struct parent *parent)
{
    if (parent->start_by_ms != 0 && clock_mono_ms() >= parent->start_by_ms) {
        assert(!parent->has_served);
        log_error("the new client does not start, and is replaced pid=%d",
                  (int)parent->client);
        (void)kill(parent->client, SIGKILL);
        parent->start_by_ms = 0;
        parent->has_hung = true;
    }
}

/* The guards of earlier clients are children too, so a signal can come at any
 * time. */
static void wait_for_client(struct parent *parent)
{
    int64_t dead_ms = 0;
    pid_t dying = 0;

    assert(parent->client > 0); /* kill(2) would take it for a group */
    while (!reap_client(parent)) {
        int signal = await_signal(DYING_MS, true);
        pid_t checked = parent->client;
        bool has_failed = parent->succession != nullptr && is_dying(checked);

        read_announcements(parent);
        kill_if_hung(parent);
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

[[noreturn]] void respawn_run_waiter(void)
{
    struct parent parent = { .socket = STDIN_FILENO };

    (void)pthread_setname_np(pthread_self(), RESPAWN_WAITER_NAME);
    read_announcements(&parent);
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
    assert(parent->succession->fds[SUCCESSION_LEDGER] >= 0);
    parent->has_served = parent->has_hung = false;
    return succession_spawn(
        parent->succession,
        n_failures % 2 == 0 ? kept : parent->succession->origin->program,
        &parent->client);
}

[[noreturn]] static void supervise(struct parent *parent)
{
    int64_t pause_ms = PAUSE_MS_MIN;
    int64_t start_ms = START_MS_MIN;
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
            parent->start_by_ms = started_ms + start_ms;
            wait_for_client(parent);
        } else if (rc != -ENOMEM && rc != -EAGAIN) {
            parent->status = W_EXITCODE(DAEMON_EXIT_MOUNT, 0);
        }
        n_failures =
            parent->has_served ? 0 : n_failures + !WIFSIGNALED(parent->status);
        start_ms = parent->has_hung ? backoff_next(start_ms, 0, START_MS_MAX)
                   : parent->has_served ? START_MS_MIN
                                        : start_ms;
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
    struct parent parent = { .succession = succession,
                             .program_fd = -1,
                             .journal_lock = -1 };
    int rc;

    assert(succession->fds[SUCCESSION_LEDGER] < 0);
    succession_close_fd(succession, SUCCESSION_PARENT); /* to a mere waiter */
    rc = succession_new_socket(succession, SUCCESSION_PARENT, &parent.socket);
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
        daemon_detach(daemon, has_log_file); /* it closes the peer */
        succession->fds[SUCCESSION_PEER] = -1;
        succession_close_fd(succession, SUCCESSION_STATE);
        supervise(&parent);
    }
    (void)close(parent.socket);
    return daemon_write_pid(daemon, daemon->pid_file, msg);
}
