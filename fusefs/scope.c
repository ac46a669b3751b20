#include "fusefs/scope.h"

#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-bus.h>
#include <systemd/sd-daemon.h>
#include <systemd/sd-login.h>
#include <unistd.h>

#include "common/clock.h"

/* Unlike the system bus, this socket needs no D-Bus daemon. */
#define MANAGER_ADDRESS "unix:path=/run/systemd/private"

#define WAIT_MS 10000
#define POLL_MS 5

static bool is_in_session(void)
{
    char *unit = NULL;
    bool is = sd_pid_get_unit(0, &unit) >= 0 &&
              (strncmp(unit, "session-", strlen("session-")) == 0 ||
               strncmp(unit, "user@", strlen("user@")) == 0);

    free(unit);
    return is;
}

/* Errors: those of sd-bus */
static int start_scope(const char *description)
{
    char name[64];
    sd_bus *bus = NULL;
    int rc = sd_bus_new(&bus);

    /* The scope outlives this process after an upgrade, so a pid may recur. */
    (void)snprintf(name, sizeof name, "gabion-fusefs-%d-%llx.scope",
                   (int)getpid(), (unsigned long long)clock_mono_ms());
    rc = rc < 0 ? rc : sd_bus_set_address(bus, MANAGER_ADDRESS);
    rc = rc < 0 ? rc
                : sd_bus_set_method_call_timeout(bus, WAIT_MS * UINT64_C(1000));
    rc = rc < 0 ? rc : sd_bus_start(bus);
    if (rc >= 0) {
        /* clang-format off */
        rc = sd_bus_call_method(bus, NULL, "/org/freedesktop/systemd1",
            "org.freedesktop.systemd1.Manager", "StartTransientUnit", NULL,
            NULL, "ssa(sv)a(sa(sv))", name, "fail", 5,
            "Description", "s", description,
            "PIDs", "au", 1, (uint32_t)getpid(),
            "Slice", "s", "system.slice",
            "DefaultDependencies", "b", 0,
            "CollectMode", "s", "inactive-or-failed",
            0);
        /* clang-format on */
    }
    (void)sd_bus_close_unref(bus);
    return rc < 0 ? rc : 0;
}

/* systemd moves the process only when it runs the job. Errors: -ETIMEDOUT */
static int await_move(void)
{
    int64_t deadline_ms = clock_mono_ms() + WAIT_MS;

    while (is_in_session()) {
        if (clock_mono_ms() >= deadline_ms) {
            return -ETIMEDOUT;
        }
        (void)poll(NULL, 0, POLL_MS);
    }
    return 0;
}

int scope_leave_session(const char *mountpoint, struct errmsg *msg)
{
    char description[256];
    int rc;

    if (geteuid() != 0 || sd_booted() <= 0 || !is_in_session()) {
        return 0;
    }
    (void)snprintf(description, sizeof description, "Gabion client for %s",
                   mountpoint);
    for (char *c = description; *c != '\0'; c++) { /* D-Bus requires UTF-8 */
        *c = (char)(*c >= ' ' && *c <= '~' ? *c : '?');
    }
    rc = start_scope(description);
    rc = rc != 0 ? rc : await_move();
    if (rc != 0) {
        errmsg_set(msg, "systemd has not started a scope: %s", err_text(rc));
    }
    return rc;
}
