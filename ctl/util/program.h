/* Runs other programs. */
#pragma once

#include "common/err.h"

/* Execute Gabion's program `name`. It is searched beside this one, in `folder`
 * of a build directory, and then in PATH. Returns only after a failure. */
void program_exec(const char *folder, const char *name, char *const *argv);

/* Run the program `argv[0]` from PATH, and wait for it. Its stderr is
 * `error_fd`, unless that is -1.
 * Errors: -EIO it has failed; those of posix_spawn(3), described in `msg` */
MUST_CHECK int program_run(const char *const *argv,
                           int error_fd,
                           struct errmsg *msg);

/* Run `systemctl VERB UNIT`. `unit` is a name or a file, and may be NULL.
 * Errors, described in `msg`: those of program_run() */
int program_systemctl(const char *verb, const char *unit, struct errmsg *msg);
