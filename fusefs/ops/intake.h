/* Reads the kernel's requests so that another process can take over.
 *
 * With a ledger, read(2) itself stores each request there, so a successor can
 * repeat it. During a *pause*, requests stay in the kernel. A *parked* request
 * is read once more, by this process or the next.
 *
 * SIGUSR1 must interrupt read(2). Thread-safe. */
#pragma once

#include <sys/types.h>

#include "fusefs/ops/spill.h"

#include "client/ledger/ledger.h"
#include "client/ledger/saved.h"

struct fuse_in_header;
struct inflight;
struct intake;

/* `ledger` is borrowed, and may be NULL. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int intake_new(struct ledger *ledger, struct intake **ret_intake);

/* Let the requests in progress take about `limit` bytes
 * (fusefs/ops/request_budget.h). Call before any thread reads, and only with a
 * ledger. Errors: those of spill_new() */
MUST_CHECK int intake_limit(struct intake *intake,
                            uint64_t limit,
                            spill_opener *open_file,
                            void *context);

/* The threads that have read must have ended. NULL is allowed. */
void intake_free(struct intake *intake);

/* As read(2), but see intake_write_data(). The thread counts as busy until its
 * next call. `intake` may be NULL here and in intake_end(). */
ssize_t intake_read(struct intake *intake, int fd, void *buf, size_t size);

/* Count the memory of the request that this thread has just read into `buf`,
 * which has `size` bytes. The data of a WRITE may be set aside, and a crash
 * then makes it fail. `intake` may be NULL here and in the next function. */
void intake_admit(struct intake *intake, void *buf, size_t size);

/* Wait for the memory of that request. Call before serving a READ or WRITE,
 * once libfuse no longer counts on the thread to read. Errors: -EINTR the
 * request is abandoned; those of spill_get() */
MUST_CHECK int intake_await_room(struct intake *intake,
                                 struct inflight *inflight);

/* The bytes of the WRITE that this thread has just read, which libfuse expects
 * at `data`. With a ledger they are elsewhere. Valid until the reply. */
const void *intake_write_data(const void *data);

/* Threads read requests in the kernel's order, and can then overtake each
 * other. For that order to be known, a thread must say when it has *noted* the
 * request that it has read, wherever that is needed. */
void intake_noted(struct intake *intake, uint64_t unique);

/* Wait until all that the kernel has queued before this request is noted. */
void intake_await_earlier(struct intake *intake, uint64_t unique);

/* If no request waits to be read, wait until all are noted, and return true.
 * Otherwise leave the other threads a moment to read. */
bool intake_drain(struct intake *intake, int fd);

/* The request has its reply. */
void intake_end(struct intake *intake, uint64_t unique);

/* Read a request into the ledger; copy one there; erase one, with its steps.
 * These need no intake, and the last two accept NULL. */
ssize_t intake_receive(struct ledger *ledger, int fd, void *buf, size_t size);
void intake_record(struct ledger *ledger, const struct fuse_in_header *header);
void intake_erase(struct ledger *ledger, uint64_t unique);

/* Park a copy of the request. A WRITE must be a record of the ledger, where its
 * data stays. Errors: -ENOMEM */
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
