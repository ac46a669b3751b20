/* The system's service manager, systemd. Thread-safe. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "common/err.h"

#define MANAGER_NAME      "org.freedesktop.systemd1"
#define MANAGER_PATH      "/org/freedesktop/systemd1"
#define MANAGER_INTERFACE "org.freedesktop.systemd1.Manager"

/* How long a mount command waits for a reply. */
constexpr int MANAGER_WAIT_MS = 10000;

struct sd_bus;

/* Whether systemd runs here, and this process is root. */
bool manager_is_available(void);

/* Connect, with a timeout for each call. The caller releases `*ret_bus` with
 * sd_bus_close_unref(), also after an error. Errors: those of sd-bus */
MUST_CHECK int manager_connect(int64_t timeout_ms, struct sd_bus **ret_bus);

/* As manager_connect(), but no step waits for more than a second. */
MUST_CHECK int manager_connect_briefly(struct sd_bus **ret_bus);

/* As manager_connect(), to the manager of this process's user. */
MUST_CHECK int manager_connect_user(struct sd_bus **ret_bus);

enum manager_state {
    MANAGER_UNKNOWN,
    MANAGER_INITIALIZING, /* the boot has not reached basic.target */
    MANAGER_STARTING,     /* the rest of the boot */
    MANAGER_RUNNING,
    MANAGER_STOPPING,
};

/* Both wait a second at most. */
enum manager_state manager_get_state(void);
bool manager_is_stopping(void);

/* Tell it that this service has started. */
void manager_notify_ready(void);

/* Whether the name of the thread's unit begins with `prefix`. 0: this one. */
bool manager_is_in_unit(uint32_t tid, const char *prefix);

/* Whether the thread is systemd's own, or belongs to one of its generators. */
bool manager_has_thread(uint32_t tid);

/* Whether the process is in a service. 0: this one. */
bool manager_is_in_service(pid_t pid);

/* Whether this process is in a unit of that kind. The last returns true if a
 * service's type is unknown. */
bool manager_is_in_mount_unit(void);
bool manager_is_in_forking_service(void);
