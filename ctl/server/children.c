#include "ctl/server/children.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/supervisor.h"
#include "common/text/match.h"
#include "ctl/server/subprocess.h"

constexpr int PAUSE_MS_MIN = 500;
constexpr int PAUSE_MS_MAX = 32000;

int children_init(struct children *children, bool is_verbose)
{
    *children = (struct children){
        .signals = subprocess_watch_signals(),
        .is_verbose = is_verbose,
    };
    return children->signals >= 0 ? 0 : children->signals;
}

void children_close(struct children *children)
{
    children_stop(children, children->list, children->n);
    (void)close(children->signals);
}

void children_add(struct children *children, struct child *child)
{
    assert(children->n < CHILDREN_MAX && child->pid == 0);
    assert(child->main != nullptr);
    for (size_t i = 0; i < children->n; i++) {
        assert(children->list[i] != child);
    }
    child->output = -1;
    children->list[children->n++] = child;
}

/* ------------------------------------------------------------------ output */

/* A line that lacks the time and level of common/log.h counts as an error. */
static void relay_message(const struct children *children, struct child *child)
{
    enum log_level level = LOG_ERROR;
    const char *text = child->line;
    char name[sizeof "error"];
    int start = 0;

    if (sscanf(text, "%*[-0-9T:.]Z %5s %n", name, &start) == 1 &&
        log_level_parse(name, &level) == 0) {
        text += start;
    }
    bool is_routine = level == LOG_WARN || text_starts_with(text, "audit ")
                          ? children->is_quiet
                          : level == LOG_INFO;

    if (level == LOG_ERROR) {
        child->n_errors++;
        errmsg_set(&child->last_error, "%s", text);
    }
    if (children->is_verbose || !is_routine) {
        (void)fprintf(stderr, "[%s] %s\n", child->name, child->line);
    }
}

static void relay_line(const struct children *children, struct child *child)
{
    child->line[child->line_size] = '\0';
    child->line_size = 0;
    if (strcmp(child->line, SUPERVISOR_READY) == 0) {
        child->is_ready = true;
        child->is_down = false;
    } else if (strcmp(child->line, SUPERVISOR_DOWN) == 0) {
        child->is_down = true;
    } else {
        relay_message(children, child);
    }
}

static void close_output(struct child *child)
{
    if (child->output >= 0) {
        (void)close(child->output);
        child->output = -1;
    }
}

/* Returns whether there was any output. */
static bool relay(const struct children *children, struct child *child)
{
    char bytes[4096];
    ssize_t n = child->output >= 0
                    ? subprocess_read(child->output, bytes, sizeof bytes)
                    : 0;

    for (ssize_t i = 0; i < n; i++) {
        if (bytes[i] != '\n') {
            child->line[child->line_size++] = bytes[i];
        }
        if (bytes[i] == '\n' || child->line_size == sizeof child->line - 1) {
            relay_line(children, child);
        }
    }
    if (n == 0) {
        close_output(child);
    }
    return n > 0;
}

/* -------------------------------------------------------------- life cycle */

static void handle_end(struct child *child, int status)
{
    int64_t now_ms = clock_mono_ms();

    close_output(child);
    child->pid = 0;
    child->status = status;
    child->n_ends++;
    child->is_down = true;
    if (child->name == nullptr || child->start_ms == INT64_MAX) {
        child->start_ms = INT64_MAX;
        return;
    }
    if (child->is_restarting) {
        child->is_restarting = false;
        return;
    }
    if (child->pause_ms == 0 || now_ms - child->start_ms > PAUSE_MS_MAX) {
        child->pause_ms = PAUSE_MS_MIN;
    } else if (child->pause_ms < PAUSE_MS_MAX) {
        child->pause_ms *= 2;
    }
    child->start_ms = now_ms + child->pause_ms;
    (void)fprintf(stderr, "[%s] ended with %s %d\n", child->name,
                  WIFEXITED(status) ? "status" : "signal",
                  WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
}

static void start(struct child *child)
{
    assert(child->output < 0);
    child->start_ms = clock_mono_ms();
    child->pid = subprocess_start(child, &child->output);
    if (child->pid < 0) {
        handle_end(child, W_EXITCODE(EXIT_FAILURE, 0));
    }
}

/* As pid 1, the process also inherits children that are not in the list. */
static void reap(struct children *children)
{
    int status;
    pid_t pid;

    while ((pid = subprocess_reap(&status)) > 0) {
        for (size_t i = 0; i < children->n; i++) {
            if (children->list[i]->pid == pid) {
                while (relay(children, children->list[i])) {
                }
                handle_end(children->list[i], status);
            }
        }
    }
}

/* Errors: -EINTR a new signal requests the end */
static int handle_event(struct children *children)
{
    struct pollfd fds[CHILDREN_MAX + 1] = { { children->signals, POLLIN, 0 } };
    int signo;
    int rc = 0;

    for (size_t i = 0; i < children->n; i++) {
        struct child *child = children->list[i];

        if (child->pid == 0 && child->start_ms <= clock_mono_ms()) {
            start(child);
        }
        fds[i + 1] = (struct pollfd){ child->output, POLLIN, 0 };
    }
    subprocess_poll(fds, children->n + 1, PAUSE_MS_MIN);
    for (size_t i = 0; i < children->n; i++) {
        if (fds[i + 1].revents != 0) {
            (void)relay(children, children->list[i]);
        }
    }
    while ((signo = subprocess_next_signal(children->signals)) != 0) {
        if (signo == SIGHUP) {
            children->has_hangup = true;
        } else if (signo != SIGCHLD) {
            rc = -EINTR;
        }
    }
    reap(children);
    children->is_ending |= rc != 0;
    return rc;
}

int children_poll(struct children *children)
{
    return children->is_ending ? -EINTR : handle_event(children);
}

/* Returns whether any of the children is running. */
static bool signal_all(struct child *const *list, size_t n, int signo)
{
    bool is_running = false;

    for (size_t i = 0; i < n; i++) {
        list[i]->start_ms = INT64_MAX;
        if (list[i]->pid > 0) {
            subprocess_signal(list[i]->pid, signo);
            is_running = true;
        }
    }
    return is_running;
}

void children_stop(struct children *children,
                   struct child *const *list,
                   size_t n)
{
    int signo = SIGTERM;

    while (signal_all(list, n, signo)) {
        signo = handle_event(children) != 0 ? SIGKILL : 0;
    }
    /* From the end, because `list` may be the one that shrinks. */
    for (; n > 0; n--) {
        children_abandon(children, list[n - 1]);
    }
}

void children_abandon(struct children *children, struct child *child)
{
    for (size_t i = 0; i < children->n; i++) {
        if (children->list[i] == child) {
            (void)signal_all(&child, 1, SIGKILL);
            close_output(child);
            child->pid = 0;
            children->list[i] = children->list[--children->n];
            return;
        }
    }
}

void children_restart(struct child *child)
{
    if (child->pid > 0 && !child->is_restarting) {
        child->is_restarting = true;
        subprocess_signal(child->pid, SIGTERM);
    }
}
