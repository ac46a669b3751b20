#include "ctl/notify/notify_shell.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/fd_io.h"
#include "common/memory/arena.h"
#include "common/thread/backoff.h"
#include "common/thread/spawn.h"

constexpr int POLL_MS = 20;
#define SUBJECT "GABION_SUBJECT="
#define HEALTH  "GABION_HEALTH="

static char **make_environment(struct arena *arena, const struct notice *notice)
{
    size_t n_inherited = 0;
    size_t n = 0;
    char **list;

    while (environ[n_inherited] != nullptr) {
        n_inherited++;
    }
    list = ARENA_NEW(arena, char *, n_inherited + 3);
    list[n++] = arena_printf(arena, SUBJECT "%s", notice->subject.text);
    list[n++] = arena_printf(arena, HEALTH "%s", notice->health);
    for (size_t i = 0; i < n_inherited; i++) {
        if (strncmp(environ[i], SUBJECT, strlen(SUBJECT)) != 0 &&
            strncmp(environ[i], HEALTH, strlen(HEALTH)) != 0) {
            list[n++] = environ[i];
        }
    }
    return list;
}

/* The input is a file in memory: a pipe would block if the command did not read
 * it, and the disks may be full or dead. The process gets a group of its own,
 * and none of the caller's signal settings or further descriptors. */
static int start(const char *command,
                 const struct notice *notice,
                 pid_t *ret_pid)
{
    struct arena arena = { 0 };
    const char *const argv[] = { "sh", "-c", command, nullptr };
    const char *text =
        arena_printf(&arena, "%s\n\n%s", notice->subject.text,
                     notice->details != nullptr ? notice->details : "");
    int input = memfd_create("notice", MFD_CLOEXEC);
    int rc = input >= 0 ? fd_pwrite_all(input, text, strlen(text), 0) : -errno;
    const struct spawn shell = {
        .argv = argv,
        .program = NOTIFY_SHELL,
        .variables = make_environment(&arena, notice),
        .fds = &(struct spawn_fd){ input, STDIN_FILENO },
        .n_fds = 1,
        .close_from = STDERR_FILENO + 1,
        .flags =
            POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF,
    };

    rc = rc != 0 ? rc : spawn_start(&shell, ret_pid);
    if (input >= 0) {
        (void)close(input);
    }
    arena_close(&arena);
    return rc;
}

/* Returns whether the process has ended in time. */
static bool reap(pid_t pid, int64_t timeout_ms, int *ret_status)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + timeout_ms, POLL_MS);

    while (waitpid(pid, ret_status, WNOHANG) == 0) {
        if (backoff_wait(&backoff) != 0) {
            return false;
        }
    }
    return true;
}

int notify_shell_run(const char *command,
                     const struct notice *notice,
                     int64_t timeout_ms,
                     struct errmsg *msg)
{
    int status = 0;
    pid_t pid = 0;
    int rc = start(command, notice, &pid);

    if (rc != 0) {
        errmsg_set(msg, "cannot run " NOTIFY_SHELL ": %s", err_exec_text(rc));
        return rc;
    }
    if (!reap(pid, timeout_ms, &status)) {
        (void)kill(-pid, SIGKILL);
        (void)reap(pid, timeout_ms, &status); /* it may hang on a dead disk */
        errmsg_set(msg, "the notification command has timed out");
        return -EIO;
    }
    if (status != 0) {
        errmsg_set(msg, "the notification command has ended with %s %d",
                   WIFEXITED(status) ? "status" : "signal",
                   WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
        return -EIO;
    }
    return 0;
}
