#include "fusefs/sleep/sleep_gate.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/fanotify.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "common/log.h"
#include "common/thread/signal_set.h"
#include "fusefs/ops/caller.h"

#define STATE_PATH "/sys/power/state"

/* The file lists the states that the machine supports. */
bool sleep_gate_is_needed(void)
{
    int fd = access(STATE_PATH, W_OK) == 0
                 ? open(STATE_PATH, O_RDONLY | O_CLOEXEC)
                 : -1;
    char first = '\n';
    bool is = fd >= 0 && read(fd, &first, 1) == 1 && first != '\n';

    if (fd >= 0) {
        (void)close(fd);
    }
    return is;
}

/* -------------------------------------------------------------------- lease */

/* The end of a lease resets its signal and owner. SIGURG is harmless by
 * default. Errors: -EAGAIN a program has the file open for writing; -EINVAL */
static int take_lease(int fd)
{
    const struct f_owner_ex owner = { F_OWNER_TID, gettid() };

    return fcntl(fd, F_SETOWN_EX, &owner) == 0 &&
                   fcntl(fd, F_SETSIG, SIGURG) == 0 &&
                   fcntl(fd, F_SETLEASE, F_RDLCK) == 0
               ? 0
               : -errno;
}

static int begin_with_lease(struct sleep_gate *gate)
{
    const sigset_t set = SIGNAL_SET(SIGURG);
    int rc;

    gate->leased_fd = open(STATE_PATH, O_RDONLY | O_CLOEXEC);
    rc = gate->leased_fd >= 0 ? take_lease(gate->leased_fd) : -errno;
    if (rc == -EAGAIN) {
        gate->state = SLEEP_GATE_PASSED;
    } else if (rc != 0) {
        return rc;
    }
    gate->event_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    return gate->event_fd >= 0 ? 0 : -errno;
}

static void update_lease(struct sleep_gate *gate)
{
    struct signalfd_siginfo info;

    while (read(gate->event_fd, &info, sizeof info) > 0) {
    }
    if (gate->state == SLEEP_GATE_PASSED && take_lease(gate->leased_fd) == 0) {
        gate->state = SLEEP_GATE_IDLE;
    } else if (gate->state == SLEEP_GATE_IDLE &&
               fcntl(gate->leased_fd, F_GETLEASE) != F_RDLCK) {
        gate->state = SLEEP_GATE_CLOSED;
    }
}

/* ----------------------------------------------------------------- fanotify */

static int begin_with_fanotify(struct sleep_gate *gate)
{
    gate->event_fd = fanotify_init(FAN_CLASS_CONTENT | FAN_REPORT_TID |
                                       FAN_CLOEXEC | FAN_NONBLOCK,
                                   O_RDONLY | O_CLOEXEC);
    return gate->event_fd >= 0 && fanotify_mark(gate->event_fd, FAN_MARK_ADD,
                                                FAN_OPEN_PERM | FAN_CLOSE_WRITE,
                                                AT_FDCWD, STATE_PATH) == 0
               ? 0
               : -errno;
}

/* Closes `fd`. */
static void allow_open(const struct sleep_gate *gate, int fd)
{
    const struct fanotify_response response = { fd, FAN_ALLOW };

    if (write(gate->event_fd, &response, sizeof response) < 0) {
        log_debug("cannot reply to fanotify error=%s", err_text(errno));
    }
    (void)close(fd);
}

/* Events are read one by one, and a change of state ends the call. The caller
 * thus sees every state. */
static void update_fanotify(struct sleep_gate *gate)
{
    enum sleep_gate_state before = gate->state;
    struct fanotify_event_metadata event;

    while (gate->state == before &&
           read(gate->event_fd, &event, sizeof event) == sizeof event) {
        if ((event.mask & FAN_OPEN_PERM) == 0) {
            gate->state =
                before == SLEEP_GATE_PASSED ? SLEEP_GATE_IDLE : before;
            (void)close(event.fd);
        } else if (before != SLEEP_GATE_CLOSED &&
                   caller_opens_to_write((uint32_t)event.pid)) {
            gate->state = SLEEP_GATE_CLOSED;
            gate->held_fd = event.fd;
        } else {
            allow_open(gate, event.fd);
        }
    }
}

/* --------------------------------------------------------------------- both */

int sleep_gate_init(struct sleep_gate *gate)
{
    int rc;

    *gate = (struct sleep_gate){ SLEEP_GATE_IDLE, -1, -1, -1 };
    rc = begin_with_lease(gate);
    if (rc != 0) {
        sleep_gate_close(gate);
        rc = begin_with_fanotify(gate);
    }
    if (rc != 0) {
        sleep_gate_close(gate);
    }
    return rc;
}

void sleep_gate_close(struct sleep_gate *gate)
{
    const int fds[] = { gate->held_fd, gate->leased_fd, gate->event_fd };

    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++) {
        if (fds[i] >= 0) {
            (void)close(fds[i]);
        }
    }
    *gate = (struct sleep_gate){ SLEEP_GATE_IDLE, -1, -1, -1 };
}

void sleep_gate_update(struct sleep_gate *gate)
{
    (gate->leased_fd >= 0 ? update_lease : update_fanotify)(gate);
    assert((gate->held_fd >= 0) ==
           (gate->leased_fd < 0 && gate->state == SLEEP_GATE_CLOSED));
}

void sleep_gate_pass(struct sleep_gate *gate)
{
    assert(gate->state == SLEEP_GATE_CLOSED);
    if (gate->leased_fd >= 0) {
        (void)fcntl(gate->leased_fd, F_SETLEASE, F_UNLCK);
    } else {
        allow_open(gate, gate->held_fd);
        gate->held_fd = -1;
    }
    gate->state = SLEEP_GATE_PASSED;
}
