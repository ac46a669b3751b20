/* The thread `rpc-idle`, which polls gRPC's sockets while no caller does. A
 * process with a server needs none, because its pollers never pause.
 *
 * Thread-safe. For the rpc_* modules only. */
#pragma once

#include "common/err.h"

struct rpc_long_polls;
struct rpc_standby;
struct rpc_timers;

/* Both arguments are borrowed. Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int rpc_standby_new(struct rpc_timers *timers,
                               struct rpc_long_polls *long_polls,
                               struct rpc_standby **ret_standby);

/* The thread's queue, whose tags are of type struct rpc_event. Borrowed. */
struct grpc_completion_queue *rpc_standby_cq(const struct rpc_standby *standby);

/* Call it after rpc_timers_stop(). This and the following functions do nothing
 * if `standby` is NULL. */
void rpc_standby_free(struct rpc_standby *standby);

/* Between these two calls the calling thread polls on behalf of all threads. */
void rpc_standby_begin_wait(struct rpc_standby *standby);
void rpc_standby_end_wait(struct rpc_standby *standby);

/* Report that a call has failed for lack of a connection. */
void rpc_standby_note_unreachable(struct rpc_standby *standby);

/* Report that a long poll has been listed. */
void rpc_standby_note_long_poll(struct rpc_standby *standby);

/* Check the long polls soon. The caller may hold any lock. */
void rpc_standby_wake(struct rpc_standby *standby);
