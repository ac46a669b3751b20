/* What a program reports to `gabion server`, if that runs it. Each state is one
 * line on stderr, so it keeps its order among the lines of the log. */
#pragma once

#include <stdio.h>
#include <stdlib.h>

#define SUPERVISOR_VARIABLE "GABION_SUPERVISED"

#define SUPERVISOR_READY "{\"state\":\"ready\"}"
#define SUPERVISOR_DOWN  "{\"state\":\"down\"}" /* until it is ready again */

/* Returns whether there is a supervisor to report to. */
static inline bool supervisor_report(const char *state)
{
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no thread sets any */
    return getenv(SUPERVISOR_VARIABLE) != nullptr &&
           fprintf(stderr, "%s\n", state) > 0;
}
