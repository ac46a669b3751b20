/* The systemd services of a host's nodes: instances of gabion-storaged@. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "common/err.h"

/* Write the drop-in with which the service of `node` waits for its directories
 * to be mounted, and may write to them. The paths have passed
 * host_disks_resolve(); `metadata` may be NULL.
 *
 * Errors, described in `msg`: those of mkdir(2) and fd_replace_file() */
MUST_CHECK int host_service_allow(uint32_t node,
                                  const char *data,
                                  const char *metadata,
                                  struct errmsg *msg);

/* Whether systemd manages this machine. */
bool host_service_has_systemd(void);

/* If this process is a service with Type=notify, report that it has started.
 * Further calls are harmless. */
void host_service_report_ready(void);

/* Enable the services of the `n` nodes from `first` on, and start them or start
 * them again. Returns when they are ready.
 *
 * Errors, described in `msg`: -EIO systemctl has failed; those of
 * posix_spawn(3) */
MUST_CHECK int host_service_start(uint32_t first,
                                  uint32_t n,
                                  struct errmsg *msg);

/* Errors: those of host_service_start() */
MUST_CHECK int host_service_stop(uint32_t node, struct errmsg *msg);

/* Print `systemctl VERB` for these services, as an indented line. */
void host_service_print_command(const char *verb,
                                uint32_t first,
                                uint32_t n,
                                FILE *file);
