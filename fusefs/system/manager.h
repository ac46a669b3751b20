/* The system's service manager, systemd. Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"

#define MANAGER_NAME      "org.freedesktop.systemd1"
#define MANAGER_PATH      "/org/freedesktop/systemd1"
#define MANAGER_INTERFACE "org.freedesktop.systemd1.Manager"

/* How long a mount command waits for a reply. */
#define MANAGER_WAIT_MS 10000

struct sd_bus;

/* Whether systemd runs here, and this process is root. */
bool manager_is_available(void);

/* Connect, with a timeout for each call. The caller releases `*ret_bus` with
 * sd_bus_close_unref(), also after an error. Errors: those of sd-bus */
MUST_CHECK int manager_connect(int64_t timeout_ms, struct sd_bus **ret_bus);

/* Whether the machine is known to be shutting down. Waits a second at most. */
bool manager_is_stopping(void);

/* Whether the name of the thread's unit begins with `prefix`. 0: this one. */
bool manager_is_in_unit(uint32_t tid, const char *prefix);

/* Whether this process is in a unit of that kind. The second returns true if a
 * service's type is unknown. */
bool manager_is_in_mount_unit(void);
bool manager_is_in_forking_service(void);
