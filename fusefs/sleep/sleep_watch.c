#include "fusefs/sleep/sleep_watch.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "fusefs/sleep/sleep_gate.h"
#include "fusefs/sleep/sleep_hold.h"

constexpr int POLL_MS = 10;

/* The mount is quiet once this many polls in a row have found no request. */
constexpr unsigned QUIET_POLLS = 10;

/* The longest delay of the sleep. It outlasts a call that gets no reply within
 * the default of `timeout=`. The kernel ends a lease's delay after 45 s. */
constexpr int DRAIN_MS = 40000;

/* The longest hold after that, apart from the sleep, which this clock skips. A
 * hook may be waiting for a program that is held. */
constexpr int HOLD_MS = 30000;

/* How often to check on a program that keeps the file open for longer. */
constexpr int LINGER_MS = 1000;

struct sleep_watch {
    struct inflight *inflight REBUILT; /* borrowed */
    struct sleep_gate gate REBUILT;    /* only the thread uses it */
    int stop_fd REBUILT; /* owned: readable once the thread must end */
    pthread_t thread;
    sem_t has_begun REBUILT;
    int rc REBUILT; /* of sleep_gate_init(), once `has_begun` is posted */
};

/* Wait for an event, and update the gate. Returns false if the thread must end.
 */
static bool await_event(struct sleep_watch *watch, int timeout_ms)
{
    struct pollfd fds[] = { { .fd = watch->stop_fd, .events = POLLIN },
                            { .fd = watch->gate.event_fd, .events = POLLIN } };

    (void)poll(fds, 2, timeout_ms);
    sleep_gate_update(&watch->gate);
    return fds[0].revents == 0;
}

static void await_quiet(struct sleep_watch *watch)
{
    int64_t deadline_ms = clock_mono_ms() + DRAIN_MS;
    unsigned n_quiet = 0;

    while (n_quiet < QUIET_POLLS && await_event(watch, POLL_MS)) {
        n_quiet = inflight_oldest_ms(watch->inflight) < 0 ? n_quiet + 1 : 0;
        if (clock_mono_ms() >= deadline_ms) {
            log_warn("a program still waits for the cluster, which may keep "
                     "the machine from sleeping");
            return;
        }
    }
}

static void await_waking(struct sleep_watch *watch)
{
    int64_t deadline_ms = clock_mono_ms() + HOLD_MS;

    while (watch->gate.state == SLEEP_GATE_PASSED &&
           clock_mono_ms() < deadline_ms && await_event(watch, POLL_MS)) {
    }
}

static void serve_sleep(struct sleep_watch *watch)
{
    struct sleep_hold hold;
    int rc = sleep_hold_begin(&hold, watch->inflight);

    if (rc != 0) {
        log_warn("cannot prepare for the machine's sleep error=\"%s\"",
                 err_text(rc));
        sleep_gate_pass(&watch->gate);
        return;
    }
    await_quiet(watch);
    sleep_gate_pass(&watch->gate);
    await_waking(watch);
    sleep_hold_end(&hold);
}

static void *run(void *context)
{
    struct sleep_watch *watch = context;
    sigset_t all;
    int rc;

    (void)pthread_setname_np(pthread_self(), "sleep");
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_BLOCK, &all, nullptr);
    rc = watch->rc = sleep_gate_init(&watch->gate);
    (void)sem_post(&watch->has_begun);
    while (rc == 0 &&
           await_event(watch,
                       watch->gate.state == SLEEP_GATE_IDLE ? -1 : LINGER_MS)) {
        while (watch->gate.state == SLEEP_GATE_CLOSED) {
            serve_sleep(watch);
        }
    }
    sleep_gate_close(&watch->gate);
    return nullptr;
}

int sleep_watch_new(struct inflight *inflight, struct sleep_watch **ret_watch)
{
    struct sleep_watch *watch;
    int rc;

    assert(inflight != nullptr);
    if (!sleep_gate_is_needed()) {
        return -EOPNOTSUPP;
    }
    watch = calloc(1, sizeof *watch);
    if (watch == nullptr) {
        return -ENOMEM;
    }
    watch->inflight = inflight;
    watch->stop_fd = eventfd(0, EFD_CLOEXEC);
    (void)sem_init(&watch->has_begun, 0, 0);
    rc = watch->stop_fd >= 0
             ? -pthread_create(&watch->thread, nullptr, run, watch)
             : -errno;
    if (rc != 0) {
        (void)close(watch->stop_fd);
        free(watch);
        return rc;
    }
    (void)TEMP_FAILURE_RETRY(sem_wait(&watch->has_begun));
    rc = watch->rc;
    if (rc != 0) {
        sleep_watch_free(watch);
        return rc;
    }
    *ret_watch = watch;
    return 0;
}

void sleep_watch_free(struct sleep_watch *watch)
{
    if (watch != nullptr) {
        (void)eventfd_write(watch->stop_fd, 1);
        (void)pthread_join(watch->thread, nullptr);
        (void)sem_destroy(&watch->has_begun);
        (void)close(watch->stop_fd);
        free(watch);
    }
}
