/* Purges incomplete and deleted claims in the background. Thread-safe. */
#pragma once

#include "common/thread/worker.h"

#include "csi/call/call.h"

/* Several, so that a large claim does not hold up the others. */
constexpr int REMOVER_THREADS = 4;

/* Zero-initialize it. It runs until the process ends. */
struct remover {
    struct remover_thread {
        struct worker worker;
        const struct driver *driver; /* borrowed */
    } threads[REMOVER_THREADS];
};

/* Errors: -EAGAIN a thread cannot be created */
MUST_CHECK int remover_start(struct remover *remover,
                             const struct driver *driver);

/* There may be a new pending record. */
void remover_wake(struct remover *remover);
