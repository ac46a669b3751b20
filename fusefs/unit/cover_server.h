/* The filesystem of a cover (docs/design/units.md). It has only a root, on
 * which calls wait until the real mount lies on top of it. */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "common/err.h"

#include "client/ledger/handover_marks.h"

/* No call waits longer. */
constexpr int COVER_WAIT_MS = 90000;

struct cover_server {
    int device TRANSIENT; /* borrowed: that of the mounted cover */
    /* No call waits beyond this clock_mono_ms(). Any thread may set it. */
    _Atomic int64_t deadline_ms TRANSIENT;
    /* Calls look their paths up again. Any thread may set it. */
    _Atomic bool is_covered TRANSIENT;
    pthread_t thread;
};

/* Mount a cover on `mountpoint`, and return its device or a negative errno. */
int cover_server_mount(const char *source, const char *mountpoint);

/* Serve in a thread, until the filesystem or the process ends.
 * Errors: those of pthread_create(3) */
MUST_CHECK int cover_server_start(struct cover_server *server);
