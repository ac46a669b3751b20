/* Background work ends. A cluster that no program uses comes to *rest*: for
 * some seconds its processes send only periodic requests, change no file, and
 * hardly run. */
#pragma once

#include "tests/sim/cluster/os/thread.h"

/* Wait for that, or fail the run. No fault or program may be active. */
void rest_await(void);

/* The current thread of a process passes a point. */
void rest_note_point(enum point point);

/* Any client sends a request. */
void rest_note_request(const char *method);
