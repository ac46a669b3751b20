/* gRPC as Gabion sets it up: life cycle, log, clock, channel arguments.
 *
 * For the rpc_* modules only: gRPC stays inside them. */
#pragma once

#include <stdint.h>

#include <grpc/grpc.h>
#include <grpc/support/time.h>

/* The metadata key with which a server signals that it has accepted a
 * stream. */
#define RPC_STREAM_ACCEPTED_KEY "gabion-welcome"

/* See rpc_probe.h. */
#define RPC_PROBE_METHOD "/gabion.Rpc/Probe"

/* See common/rpc/path/relay.c. These take their parameters in a header. */
#define RPC_FORWARD_METHOD "/gabion.Rpc/Forward"
#define RPC_DELIVER_METHOD "/gabion.Rpc/Deliver"
#define RPC_ECHO_METHOD    "/gabion.Rpc/Echo"
#define RPC_HEADER_KEY     "gabion-relay"
constexpr int RPC_HEADER_SIZE = 256;

/* How many calls a server accepts at a time on one connection. */
constexpr int RPC_CONCURRENT_CALLS_MAX = 128;

/* Initialise gRPC, or add a reference to it. Its log goes to log_debug(). */
void rpc_grpc_ref(void);

/* Drop a reference to gRPC. Dropping the last one stops gRPC's threads before
 * this returns. */
void rpc_grpc_unref(void);

/* Convert `mono_ms` (clock_mono_ms()) to a gRPC deadline. INT64_MAX: none. */
gpr_timespec rpc_deadline(int64_t mono_ms);

/* Create a call of `method`, a static string. The deadline is only sent to the
 * server: rpc_channel.c enforces it on this side. */
grpc_call *rpc_grpc_call(grpc_channel *channel,
                         grpc_completion_queue *cq,
                         const char *method,
                         int64_t deadline_ms);

/* Whether a call that ended with `status` shows that the server responds. */
bool rpc_status_is_reply(grpc_status_code status);

/* Shut down a completion queue, discard its events and destroy it. */
void rpc_cq_free(grpc_completion_queue *cq);

/* Arguments of the channel for small calls, of the channel for blocks, and of a
 * server. */
extern const grpc_channel_args rpc_args_control;
extern const grpc_channel_args rpc_args_data;
extern const grpc_channel_args rpc_args_server;
