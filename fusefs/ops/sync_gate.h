/* Makes syncfs(2) wait for the client where Linux does not pass the call on
 * (docs/design/sync.md).
 *
 * The *gate* is a hidden file. It is *armed* while the kernel has its inode as
 * dirty. Any sync of the filesystem then writes that inode back, with a SETATTR
 * request whose reply it awaits. That request is a *visit*.
 *
 *   S1 While the gate works, a change has its reply only if the gate is armed,
 *      or if a visit has begun since the change was made.
 *   S2 A visit has its reply only when the changes before it are durable.
 *   S3 The gate is armed while a file can be changed through a mapping.
 *
 * Whenever the gate does not work, the saver is eager. Thread-safe. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "common/err.h"

struct fuse_in_header;
struct ops_context;
struct sync_gate;

/* The new gate is unused. It only ends the requests for those of earlier
 * clients. `ops` is borrowed. Errors: -ENOMEM */
MUST_CHECK int sync_gate_new(struct ops_context *ops,
                             struct sync_gate **ret_gate);

/* No request may be read any more. NULL is allowed. */
void sync_gate_free(struct sync_gate *gate);

struct sync_gate_config {
    dev_t device;   /* of the filesystem, which must have a visible mount */
    bool is_lazy;   /* start the child process only after a change */
    bool is_needed; /* there may be unsaved changes already */
    /* Called once, by the gate's thread, when the first test has a result. May
     * be NULL. */
    void (*tested)(void *context);
    void *context; /* borrowed */
};

/* Start the thread. Errors: -EAGAIN; those of eventfd(2) */
MUST_CHECK int sync_gate_start(struct sync_gate *gate,
                               const struct sync_gate_config *config);

/* End the thread and the child, and so their use of the filesystem. That is
 * complete only if requests are still served. NULL is allowed. */
void sync_gate_stop(struct sync_gate *gate);

/* Leave the gate unarmed while this process may be frozen, or no longer. The
 * first waits briefly for that. */
void sync_gate_suspend(struct sync_gate *gate, bool is_suspended);

/* ------------------------------------------ for the channel; NULL is allowed
 */

/* Returns true if the request is taken care of. A visit becomes a SYNCFS. */
bool sync_gate_intercept(struct sync_gate *gate, struct fuse_in_header *header);

/* Whether a request is held that a successor would not know. */
bool sync_gate_is_busy(struct sync_gate *gate);

/* Call before the reply to a change, for S1. `is_write`: its caller has the
 * lock of no directory. `may_wait`: a program has made the request. */
void sync_gate_cover(struct sync_gate *gate, bool is_write, bool may_wait);

/* A file has been closed. */
void sync_gate_note_release(struct sync_gate *gate);

/* --------------------------------------------------------------- for visits */

/* Whether the request that this thread has read last is one. */
bool sync_gate_is_visit(void);

/* The first arms the gate again if S3 needs that, and returns whether to save.
 * The second follows the reply. */
bool sync_gate_begin_visit(struct sync_gate *gate);
void sync_gate_end_visit(struct sync_gate *gate);

/* Whether a visit must stop waiting, because the gate no longer serves. */
bool sync_gate_is_closing(struct sync_gate *gate);

/* Have the kernel write back the mapped pages of a file, and keep them cached.
 * Errors: -ECANCELED the gate does not work; those of open(2) and close(2) */
MUST_CHECK int sync_gate_flush(struct sync_gate *gate, uint64_t node);
