/* The systemd unit of a mount point, which is absolute and canonical. No query
 * of the system's manager waits for more than a second or two. Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* Its TimeoutSec=; INT64_MAX if it has none; 0 if that is not known. */
int64_t manager_unit_timeout_ms(const char *mountpoint);

/* Whether it is known to be inactive after a start, without a failure and
 * without a job. */
bool manager_unit_is_stopped(const char *mountpoint);

/* Whether it is known to be stopping. */
bool manager_unit_is_stopping(const char *mountpoint);

/* Whether it or its gabion-network@.target is ordered after a unit that has a
 * job. Also true if systemd is too busy to reply. */
bool manager_unit_waits(const char *mountpoint);

/* Have its start run now, although its own file orders it after other units.
 *
 * Errors: -EAGAIN      it waits for another mount
 *         -ETIMEDOUT   systemd is busy
 *         -EINPROGRESS its start is running, or about to
 *         -EALREADY    no start is waiting, or that depends on a condition, or
 *                      other units wait for it
 *         those of sd-bus */
MUST_CHECK int manager_unit_hasten(const char *mountpoint);

/* Start the units again that require it and have failed. This waits for a busy
 * systemd. */
void manager_unit_revive_dependents(const char *mountpoint);

/* Whether this process is in that unit of a user's manager. */
bool manager_unit_is_of_user(const char *mountpoint);

/* Have that manager unmount when it exits. It would otherwise kill the client.
 * Errors: those of sd-bus */
MUST_CHECK int manager_unit_end_with_user(const char *mountpoint);
