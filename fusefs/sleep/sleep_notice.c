#include "fusefs/sleep/sleep_notice.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <systemd/sd-bus.h>
#include <systemd/sd-login.h>
#include <unistd.h>

#include "common/log.h"

#include "client/ledger/handover_marks.h"

#define LOGIN_NAME      "org.freedesktop.login1"
#define LOGIN_PATH      "/org/freedesktop/login1"
#define LOGIN_INTERFACE "org.freedesktop.login1.Manager"

struct sleep_notice {
    sleep_notice_cb *tell REBUILT;
    void *context REBUILT; /* borrowed */
    int stop_fd REBUILT;   /* owned: readable once the thread must end */
    pthread_t thread;
    /* Only the thread uses these. */
    int lock_fd REBUILT; /* owned; -1: none */
    bool is_imminent REBUILT;
};

static void unlock(struct sleep_notice *notice)
{
    if (notice->lock_fd >= 0) {
        (void)close(notice->lock_fd);
        notice->lock_fd = -1;
    }
}

/* Without the lock, the signal still comes, but delays nothing. */
static int take_lock(sd_bus_message *reply, void *context, sd_bus_error *)
{
    struct sleep_notice *notice = context;
    int fd;

    unlock(notice);
    if (!notice->is_imminent && sd_bus_message_read(reply, "h", &fd) > 0) {
        notice->lock_fd = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    }
    return 0;
}

static int request_lock(sd_bus *bus, struct sleep_notice *notice)
{
    return sd_bus_call_method_async(bus, nullptr, LOGIN_NAME, LOGIN_PATH,
                                    LOGIN_INTERFACE, "Inhibit", take_lock,
                                    notice, "ssss", "sleep", "Gabion",
                                    "A mount must prepare for sleep", "delay");
}

static int on_signal(sd_bus_message *signal, void *context, sd_bus_error *)
{
    struct sleep_notice *notice = context;
    int is_imminent;

    if (sd_bus_message_read(signal, "b", &is_imminent) > 0) {
        notice->is_imminent = is_imminent != 0;
        notice->tell(notice->context, notice->is_imminent);
        unlock(notice);
        if (!notice->is_imminent) {
            (void)request_lock(sd_bus_message_get_bus(signal), notice);
        }
    }
    return 0;
}

/* Returns 0 once the thread must end. */
static int serve(sd_bus *bus, const struct sleep_notice *notice)
{
    struct pollfd fds[] = { { .fd = notice->stop_fd, .events = POLLIN },
                            { .fd = sd_bus_get_fd(bus) } };

    while (fds[0].revents == 0) {
        int rc = sd_bus_process(bus, nullptr);

        if (rc < 0) {
            return rc;
        }
        fds[1].events = (short)sd_bus_get_events(bus);
        (void)poll(fds, 2, rc > 0 ? 0 : -1);
    }
    return 0;
}

static void *run(void *context)
{
    struct sleep_notice *notice = context;
    sd_bus *bus = nullptr;
    sigset_t all;
    int rc;

    (void)pthread_setname_np(pthread_self(), "sleep-notice");
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_BLOCK, &all, nullptr);
    rc = sd_bus_open_system(&bus);
    rc = rc < 0
             ? rc
             : sd_bus_match_signal_async(bus, nullptr, LOGIN_NAME, LOGIN_PATH,
                                         LOGIN_INTERFACE, "PrepareForSleep",
                                         on_signal, nullptr, notice);
    rc = rc < 0 ? rc : request_lock(bus, notice);
    rc = rc < 0 ? rc : serve(bus, notice);
    if (rc < 0) {
        log_debug("no notice of the machine's sleep error=\"%s\"",
                  err_text(rc));
    }
    unlock(notice);
    (void)sd_bus_close_unref(bus);
    return nullptr;
}

int sleep_notice_new(sleep_notice_cb *tell,
                     void *context,
                     struct sleep_notice **ret_notice)
{
    struct sleep_notice *notice;
    uid_t owner;
    int rc;

    if (sd_pid_get_owner_uid(0, &owner) < 0) {
        return -EOPNOTSUPP;
    }
    notice = malloc(sizeof *notice);
    if (notice == nullptr) {
        return -ENOMEM;
    }
    *notice = (struct sleep_notice){ .tell = tell,
                                     .context = context,
                                     .stop_fd = eventfd(0, EFD_CLOEXEC),
                                     .lock_fd = -1 };
    rc = notice->stop_fd >= 0
             ? -pthread_create(&notice->thread, nullptr, run, notice)
             : -errno;
    if (rc != 0) {
        (void)close(notice->stop_fd);
        free(notice);
        return rc;
    }
    *ret_notice = notice;
    return 0;
}

void sleep_notice_free(struct sleep_notice *notice)
{
    if (notice != nullptr) {
        (void)eventfd_write(notice->stop_fd, 1);
        (void)pthread_join(notice->thread, nullptr);
        (void)close(notice->stop_fd);
        free(notice);
    }
}
