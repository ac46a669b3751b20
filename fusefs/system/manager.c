#include "fusefs/system/manager.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-bus.h>
#include <systemd/sd-daemon.h>
#include <systemd/sd-login.h>
#include <unistd.h>

#include "common/thread/process.h"

/* Unlike the system bus, this socket needs no D-Bus daemon. It admits only
 * root. */
#define PRIVATE_ADDRESS "unix:path=/run/systemd/private"

constexpr int QUERY_MS = 1000;

bool manager_is_available(void)
{
    return geteuid() == 0 && sd_booted() > 0;
}

static int connect_to(const char *address, sd_bus **ret_bus)
{
    int rc = sd_bus_new(ret_bus);

    rc = rc < 0 ? rc : sd_bus_set_address(*ret_bus, address);
    return rc < 0 ? rc : sd_bus_start(*ret_bus);
}

int manager_connect(int64_t timeout_ms, struct sd_bus **ret_bus)
{
    int rc;

    *ret_bus = nullptr;
    rc = geteuid() == 0 ? connect_to(PRIVATE_ADDRESS, ret_bus)
                        : sd_bus_open_system(ret_bus);
    rc = rc < 0 ? rc
                : sd_bus_set_method_call_timeout(*ret_bus,
                                                 (uint64_t)timeout_ms * 1000);
    return rc < 0 ? rc : 0;
}

/* user@.service gives every user this runtime directory. */
int manager_connect_user(struct sd_bus **ret_bus)
{
    char address[64];
    int rc;

    *ret_bus = nullptr;
    (void)snprintf(address, sizeof address,
                   "unix:path=/run/user/%u/systemd/private",
                   (unsigned)geteuid());
    rc = connect_to(address, ret_bus);
    return rc < 0 ? rc : 0;
}

/* When all units have stopped, systemd replaces itself by systemd-shutdown,
 * which signals the remaining processes and has no socket. */
static bool is_in_last_phase(void)
{
    char name[32];

    (void)process_read(1, "comm", name, sizeof name);
    return strcmp(name, "systemd-shutdow\n") == 0;
}

/* A call would wait for the handshake without regard to its timeout. */
static bool await_handshake(sd_bus *bus)
{
    int rc = 1;

    while (rc > 0 && sd_bus_is_ready(bus) <= 0) {
        rc = sd_bus_process(bus, nullptr);
        rc = rc != 0 ? rc : sd_bus_wait(bus, QUERY_MS * UINT64_C(1000));
    }
    return rc > 0;
}

int manager_connect_briefly(struct sd_bus **ret_bus)
{
    int rc = manager_connect(QUERY_MS, ret_bus);

    return rc != 0 || await_handshake(*ret_bus) ? rc : -ETIMEDOUT;
}

enum manager_state manager_get_state(void)
{
    static const char *const names[] = {
        [MANAGER_INITIALIZING] = "initializing",
        [MANAGER_STARTING] = "starting",
        [MANAGER_STOPPING] = "stopping",
    };
    enum manager_state state = MANAGER_UNKNOWN;
    sd_bus *bus = nullptr;
    char *name = nullptr;

    if (sd_booted() > 0 && manager_connect_briefly(&bus) == 0 &&
        sd_bus_get_property_string(bus, MANAGER_NAME, MANAGER_PATH,
                                   MANAGER_INTERFACE, "SystemState", nullptr,
                                   &name) >= 0) {
        state = MANAGER_RUNNING;
        for (unsigned i = 0; i < sizeof names / sizeof *names; i++) {
            if (names[i] != nullptr && strcmp(name, names[i]) == 0) {
                state = (enum manager_state)i;
            }
        }
    }
    free(name);
    (void)sd_bus_close_unref(bus);
    return state == MANAGER_UNKNOWN && is_in_last_phase() ? MANAGER_STOPPING
                                                          : state;
}

bool manager_is_stopping(void)
{
    return manager_get_state() == MANAGER_STOPPING;
}

void manager_notify_ready(void)
{
    (void)sd_notify(0, "READY=1");
}

bool manager_is_in_unit(uint32_t tid, const char *prefix)
{
    char *unit = nullptr;
    bool is = sd_pid_get_unit((pid_t)tid, &unit) >= 0 &&
              strncmp(unit, prefix, strlen(prefix)) == 0;

    free(unit);
    return is;
}

/* A shell that enters a container can be in that scope too, but it has another
 * session. */
bool manager_has_thread(uint32_t tid)
{
    return tid != 0 && getsid((pid_t)tid) == 1 &&
           manager_is_in_unit(tid, "init.scope");
}

/* The name of the process's unit if it has that suffix, or NULL. The caller
 * frees it. */
static char *unit_of(pid_t pid, const char *suffix)
{
    char *unit = nullptr;
    const char *dot =
        sd_pid_get_unit(pid, &unit) >= 0 ? strrchr(unit, '.') : nullptr;

    if (dot != nullptr && strcmp(dot, suffix) == 0) {
        return unit;
    }
    free(unit);
    return nullptr;
}

static bool is_in_kind(pid_t pid, const char *suffix)
{
    char *unit = unit_of(pid, suffix);
    bool is = unit != nullptr;

    free(unit);
    return is;
}

bool manager_is_in_mount_unit(void)
{
    return is_in_kind(0, ".mount");
}

bool manager_is_in_service(pid_t pid)
{
    return is_in_kind(pid, ".service");
}

bool manager_is_in_forking_service(void)
{
    char *unit = unit_of(0, ".service");
    sd_bus *bus = nullptr;
    char *path = nullptr;
    char *type = nullptr;
    bool is = unit != nullptr &&
              (sd_bus_path_encode(MANAGER_PATH "/unit", unit, &path) < 0 ||
               manager_connect(MANAGER_WAIT_MS, &bus) != 0 ||
               sd_bus_get_property_string(bus, MANAGER_NAME, path,
                                          MANAGER_NAME ".Service", "Type",
                                          nullptr, &type) < 0 ||
               strcmp(type, "forking") == 0);

    free(type);
    free(path);
    free(unit);
    (void)sd_bus_close_unref(bus);
    return is;
}
