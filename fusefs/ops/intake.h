/* Reads the kernel's requests so that another process can take over.
 *
 * With a ledger, read(2) itself stores the start of each request there, so no
 * crash leaves a caller waiting unnoticed. During a *pause*, requests stay in
 * the kernel. A *parked* request is read once more, by this process or the
 * next.
 *
 * SIGUSR1 must interrupt read(2). Thread-safe. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "client/meta/ledger.h"
#include "client/meta/saved.h"

struct intake;

/* `ledger` is borrowed, and may be NULL. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int intake_new(struct ledger *ledger, struct intake **ret_intake);

/* The threads that have read must have ended. NULL is allowed. */
void intake_free(struct intake *intake);

/* As read(2). The thread counts as busy until its next call. `intake` may be
 * NULL here and in the next two functions. */
ssize_t intake_read(struct intake *intake, int fd, void *buf, size_t size);

/* Keep the request that this thread has just read in the ledger, until the
 * result is passed to intake_end() after the reply. */
void *intake_keep(struct intake *intake);
void intake_end(struct intake *intake, void *record);

/* Park a copy of the request. Errors: -ENOMEM */
MUST_CHECK int intake_park(struct intake *intake,
                           const void *request,
                           size_t size);

/* Begin or continue a pause. Returns whether all other threads wait for its
 * end. */
bool intake_pause(struct intake *intake);
void intake_resume(struct intake *intake);

/* List the parked requests, during a pause. */
void intake_save(struct intake *intake,
                 struct arena *arena,
                 Gabion__SavedMount *saved);
