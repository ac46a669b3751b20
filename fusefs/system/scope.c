#include "fusefs/system/scope.h"

#include <assert.h>
#include <errno.h>
#include <glob.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <systemd/sd-bus.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/thread/process.h"
#include "fusefs/system/manager.h"
#include "fusefs/system/mountpoint.h"

#define SCOPE_PREFIX "gabion-fusefs-"

constexpr int POLL_MS = 5;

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

bool scope_is_service(void)
{
    return manager_is_available() && manager_is_in_service(0) &&
           shares_mounts_with_manager();
}

bool scope_is_own(void)
{
    return manager_is_in_unit(0, SCOPE_PREFIX);
}

/* Returns a negative errno after an error. */
static int describe_scope(sd_bus_message *call,
                          const struct process_set *processes,
                          const char *mountpoint)
{
    char description[256];
    char name[64];
    int rc;

    /* The scope outlives its first process after an upgrade, so a pid may
     * recur. */
    (void)snprintf(name, sizeof name, SCOPE_PREFIX "%d-%llx.scope",
                   (int)processes->threads[0],
                   (unsigned long long)clock_mono_ms());
    (void)snprintf(description, sizeof description, "Gabion client for %s",
                   mountpoint);
    for (char *c = description; *c != '\0'; c++) { /* D-Bus requires UTF-8 */
        *c = (char)(*c >= ' ' && *c <= '~' ? *c : '?');
    }
    rc = sd_bus_message_append(call, "ss", name, "fail");
    rc = rc < 0 ? rc : sd_bus_message_open_container(call, 'a', "(sv)");
    /* clang-format off */
    rc = rc < 0 ? rc : sd_bus_message_append(call, "(sv)(sv)(sv)(sv)",
        "Description", "s", description,
        "Slice", "s", "system.slice",
        "DefaultDependencies", "b", 0,
        "CollectMode", "s", "inactive-or-failed");
    /* clang-format on */
    for (size_t i = 0; rc >= 0 && i < processes->n; i++) {
        rc = sd_bus_message_append(call, "(sv)", "PIDs", "au", 1,
                                   (uint32_t)processes->threads[i]);
    }
    rc = rc < 0 ? rc : sd_bus_message_close_container(call);
    return rc < 0 ? rc : sd_bus_message_append(call, "a(sa(sv))", 0);
}

/* Errors: those of sd-bus */
static int start_scope(const struct process_set *processes,
                       const char *mountpoint)
{
    sd_bus_message *call = nullptr;
    sd_bus *bus;
    int rc = manager_connect(MANAGER_WAIT_MS, &bus);

    if (rc == 0) {
        rc = sd_bus_message_new_method_call(bus, &call, MANAGER_NAME,
                                            MANAGER_PATH, MANAGER_INTERFACE,
                                            "StartTransientUnit");
    }
    rc = rc < 0 ? rc : describe_scope(call, processes, mountpoint);
    rc = rc < 0 ? rc : sd_bus_call(bus, call, 0, nullptr, nullptr);
    (void)sd_bus_message_unref(call);
    (void)sd_bus_close_unref(bus);
    return rc < 0 ? rc : 0;
}

/* systemd moves the processes only when it runs the job.
 * Errors: -ETIMEDOUT; those of sd-bus */
static int move(const struct process_set *processes, const char *mountpoint)
{
    int64_t deadline_ms;
    int rc;

    assert(processes->n > 0);
    rc = start_scope(processes, mountpoint);
    deadline_ms = clock_mono_ms() + MANAGER_WAIT_MS;
    while (rc == 0 &&
           !manager_is_in_unit((uint32_t)processes->threads[0], SCOPE_PREFIX)) {
        rc = clock_mono_ms() < deadline_ms ? 0 : -ETIMEDOUT;
        (void)poll(nullptr, 0, POLL_MS);
    }
    return rc;
}

int scope_enter(const char *mountpoint, struct errmsg *msg)
{
    pid_t self = getpid();
    int rc;

    if (!manager_is_available() || !must_leave()) {
        return 0;
    }
    rc = move(&(struct process_set){ &self, 1 }, mountpoint);
    if (rc != 0) {
        errmsg_set(msg, "systemd has not started a scope: %s", err_text(rc));
    }
    return rc;
}

/* A process belongs to the thread that has started it. */
static void add_children_of_threads(struct process_set *family, pid_t process)
{
    glob_t lists = { .gl_pathc = 0 };
    char text[64];

    (void)snprintf(text, sizeof text, "/proc/%d/task/*/children", (int)process);
    (void)glob(text, GLOB_NOSORT, nullptr, &lists); /* NOLINT: no tilde */
    for (size_t i = 0; i < lists.gl_pathc; i++) {
        FILE *list = fopen(lists.gl_pathv[i], "re");

        while (list != nullptr && fscanf(list, "%20s", text) == 1) {
            process_set_add_family(family, (pid_t)strtol(text, nullptr, 10));
        }
        if (list != nullptr) {
            (void)fclose(list);
        }
    }
    globfree(&lists);
}

/* Move those of the family that are in a service. */
static int move_family(pid_t top, const char *mountpoint)
{
    struct process_set family = { .n = 0 };
    size_t n_kept = 0;
    int rc;

    process_set_add_family(&family, top);
    rc = family.n > 0 ? 0 : -ESRCH;
    for (size_t i = 0; i < family.n; i++) {
        add_children_of_threads(&family, family.threads[i]);
    }
    for (size_t i = 0; i < family.n; i++) {
        if (manager_is_in_service(family.threads[i])) {
            family.threads[n_kept++] = family.threads[i];
        }
    }
    if (n_kept > 0) {
        rc = move(&(struct process_set){ family.threads, n_kept }, mountpoint);
    }
    process_set_free(&family);
    return rc;
}

int scope_move_out_of_service(pid_t top, const char *mountpoint)
{
    int rc;

    assert(top > 0);
    if (!manager_is_available() || !manager_is_in_service(top)) {
        return 0;
    }
    rc = move_family(top, mountpoint);
    if (rc == 0) { /* a process may have started meanwhile */
        (void)move_family(top, mountpoint);
    }
    return rc;
}
