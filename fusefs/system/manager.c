#include "fusefs/system/manager.h"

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

#define QUERY_MS 1000

bool manager_is_available(void)
{
    return geteuid() == 0 && sd_booted() > 0;
}

int manager_connect(int64_t timeout_ms, struct sd_bus **ret_bus)
{
    int rc;

    *ret_bus = NULL;
    if (geteuid() == 0) {
        rc = sd_bus_new(ret_bus);
        rc = rc < 0 ? rc : sd_bus_set_address(*ret_bus, PRIVATE_ADDRESS);
        rc = rc < 0 ? rc : sd_bus_start(*ret_bus);
    } else {
        rc = sd_bus_open_system(ret_bus);
    }
    rc = rc < 0 ? rc
                : sd_bus_set_method_call_timeout(*ret_bus,
                                                 (uint64_t)timeout_ms * 1000);
    return rc < 0 ? rc : 0;
}

/* When all units have stopped, systemd replaces itself by systemd-shutdown,
 * which signals the remaining processes and has no socket. */
static bool is_in_last_phase(void)
{
    FILE *file = process_open(1, "comm");
    char name[32];
    bool is = file != NULL && fgets(name, sizeof name, file) != NULL &&
              strcmp(name, "systemd-shutdow\n") == 0;

    if (file != NULL) {
        (void)fclose(file);
    }
    return is;
}

/* A call would wait for the handshake without regard to its timeout. */
static bool await_handshake(sd_bus *bus)
{
    int rc = 1;

    while (rc > 0 && sd_bus_is_ready(bus) <= 0) {
        rc = sd_bus_process(bus, NULL);
        rc = rc != 0 ? rc : sd_bus_wait(bus, QUERY_MS * UINT64_C(1000));
    }
    return rc > 0;
}

bool manager_is_stopping(void)
{
    sd_bus *bus = NULL;
    char *state = NULL;
    bool is = sd_booted() > 0 && manager_connect(QUERY_MS, &bus) == 0 &&
              await_handshake(bus) &&
              sd_bus_get_property_string(bus, MANAGER_NAME, MANAGER_PATH,
                                         MANAGER_INTERFACE, "SystemState", NULL,
                                         &state) >= 0 &&
              strcmp(state, "stopping") == 0;

    free(state);
    (void)sd_bus_close_unref(bus);
    return is || is_in_last_phase();
}

bool manager_is_in_unit(uint32_t tid, const char *prefix)
{
    char *unit = NULL;
    bool is = sd_pid_get_unit((pid_t)tid, &unit) >= 0 &&
              strncmp(unit, prefix, strlen(prefix)) == 0;

    free(unit);
    return is;
}

/* The name of this process's unit if it has that suffix, or NULL. The caller
 * frees it. */
static char *own_unit(const char *suffix)
{
    char *unit = NULL;
    const char *dot =
        sd_pid_get_unit(0, &unit) >= 0 ? strrchr(unit, '.') : NULL;

    if (dot != NULL && strcmp(dot, suffix) == 0) {
        return unit;
    }
    free(unit);
    return NULL;
}

bool manager_is_in_mount_unit(void)
{
    char *unit = own_unit(".mount");
    bool is = unit != NULL;

    free(unit);
    return is;
}

bool manager_is_in_forking_service(void)
{
    char *unit = own_unit(".service");
    sd_bus *bus = NULL;
    char *path = NULL;
    char *type = NULL;
    bool is = unit != NULL &&
              (sd_bus_path_encode(MANAGER_PATH "/unit", unit, &path) < 0 ||
               manager_connect(MANAGER_WAIT_MS, &bus) != 0 ||
               sd_bus_get_property_string(bus, MANAGER_NAME, path,
                                          MANAGER_NAME ".Service", "Type", NULL,
                                          &type) < 0 ||
               strcmp(type, "forking") == 0);

    free(type);
    free(path);
    free(unit);
    (void)sd_bus_close_unref(bus);
    return is;
}
