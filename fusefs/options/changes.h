/* The options that a remount can change. It hands the mount to a new process,
 * as an upgrade does. The changes are lines as from option_list_describe(), and
 * take precedence over the arguments of the mount's first process. */
#pragma once

#include <sys/types.h>

#include "common/memory/arena.h"
#include "fusefs/options/options.h"

/* Whether only the client uses the option with this name. */
bool changes_are_possible(const char *name);

/* Errors, described in `msg`: -EINVAL; -ENOMEM */
MUST_CHECK int changes_apply(struct options *options,
                             const char *changes,
                             struct errmsg *msg);

/* Get the changes from a descriptor of another thread. Returns NULL if that is
 * in another mount namespace: a container must not choose the log file. */
const char *changes_read(pid_t thread, int fd, struct arena *arena);
