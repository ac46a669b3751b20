/* The runner (ctl/server/disk_steps.h) of nodes that are units. The command
 * itself makes their changes, and completes an interrupted one when it is
 * repeated. Errors are described in `msg`. */
#pragma once

#include "ctl/disk/disk_machine.h"

/* Check the operands before anything is changed, and connect. `old` is the disk
 * to replace, or NULL. `*ret_is_resumed` is whether an interrupted command has
 * assigned the first new disk already.
 * Errors: -ENOENT the old disk is no node's; those of host_setup_check() and
 * disk_machine_connect() */
MUST_CHECK int disk_units_prepare(struct disk_machine *machine,
                                  const struct server_disk *old,
                                  bool *ret_is_resumed,
                                  struct errmsg *msg);

/* disk_steps_run() for `node`, which is 0 for a new one.
 * Errors: also -EHOSTUNREACH no certificate was issued; those of host_setup.h
 */
MUST_CHECK int disk_units_apply(struct disk_machine *machine,
                                uint32_t change,
                                uint32_t node,
                                struct server_disk *new,
                                struct errmsg *msg);
