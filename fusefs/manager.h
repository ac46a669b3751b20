/* The system's service manager, systemd. Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

#define MANAGER_NAME      "org.freedesktop.systemd1"
#define MANAGER_PATH      "/org/freedesktop/systemd1"
#define MANAGER_INTERFACE "org.freedesktop.systemd1.Manager"

struct sd_bus;

/* Connect, with a timeout for each call. The caller releases `*ret_bus` with
 * sd_bus_close_unref(), also after an error. Errors: those of sd-bus */
MUST_CHECK int manager_connect(int64_t timeout_ms, struct sd_bus **ret_bus);

/* Whether the machine is known to be shutting down. Waits a second at most. */
bool manager_is_stopping(void);

/* Whether the name of the thread's unit begins with `prefix`. 0: this one. */
bool manager_is_in_unit(uint32_t tid, const char *prefix);
