/* The failure of a command as one line of JSON, for the programs that run it:
 *
 *     {"error":"not_found","message":"directory /home has no quota"}
 *
 * The codes are a promise of docs/monitoring.md. The messages may change. */
#pragma once

#include <stdio.h>

#include "common/err.h"

/* Print the error `rc`. An error without a code of its own counts as -EIO. */
void failure_print(int rc, struct errmsg msg, FILE *file);

/* Return the error of a printed line, and copy its message to `msg`. Any other
 * line is itself the message of -EIO. */
MUST_CHECK int failure_parse(const char *line, struct errmsg *msg);
