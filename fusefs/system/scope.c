#include "fusefs/system/scope.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/stat.h>
#include <systemd/sd-bus.h>
#include <unistd.h>

#include "common/clock.h"
#include "fusefs/system/manager.h"
#include "fusefs/system/mountpoint.h"

#define SCOPE_PREFIX "gabion-fusefs-"

#define POLL_MS 5

static bool shares_mounts_with_manager(void)
{
    struct stat own;
    struct stat manager;

    return stat("/proc/self/ns/mnt", &own) == 0 &&
           stat("/proc/1/ns/mnt", &manager) == 0 &&
           own.st_ino == manager.st_ino;
}

/* A service with a namespace of its own takes its mounts with it. One of the
 * type "forking" may have the client as its main process. */
static bool must_leave(void)
{
    if (manager_is_in_unit(0, "session-") || manager_is_in_unit(0, "user@")) {
        return true;
    }
    if (manager_is_in_mount_unit() || !shares_mounts_with_manager()) {
        return false;
    }
    return mountpoint_is_automounter() ||
           (mountpoint_is_helper() && !manager_is_in_forking_service());
}

bool scope_is_own(void)
{
    return manager_is_in_unit(0, SCOPE_PREFIX);
}

/* Errors: those of sd-bus */
static int start_scope(const char *description)
{
    char name[64];
    sd_bus *bus;
    int rc = manager_connect(MANAGER_WAIT_MS, &bus);

    /* The scope outlives this process after an upgrade, so a pid may recur. */
    (void)snprintf(name, sizeof name, SCOPE_PREFIX "%d-%llx.scope",
                   (int)getpid(), (unsigned long long)clock_mono_ms());
    if (rc == 0) {
        /* clang-format off */
        rc = sd_bus_call_method(bus, MANAGER_NAME, MANAGER_PATH,
            MANAGER_INTERFACE, "StartTransientUnit", NULL,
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
    int64_t deadline_ms = clock_mono_ms() + MANAGER_WAIT_MS;

    while (!scope_is_own()) {
        if (clock_mono_ms() >= deadline_ms) {
            return -ETIMEDOUT;
        }
        (void)poll(NULL, 0, POLL_MS);
    }
    return 0;
}

int scope_enter(const char *mountpoint, struct errmsg *msg)
{
    char description[256];
    int rc;

    if (!manager_is_available() || !must_leave()) {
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
